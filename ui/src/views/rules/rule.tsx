// A row of the Rules view, and what it shows when it is opened.

import { ErrorMessage, type State, StatusIcon } from '../../components';
import { selectorOf } from '../../default_query';
import { LabelList } from '../../labels';
import { logsUrl } from '../../logs/links';
import type { RuleGroups } from '../../openapi';
import { useApi } from '../../status/load';
import { Ago, Flag, Fold, Problem } from '../../status/parts';
import { durationText } from '../../time';
import { count, exactValue, formatValue } from '../../units';
import { urlOf } from '../../url_state';
import type { Group, ListedRule } from './groups';

/** The maximum number of alerts that are listed for a rule. The Alerts view shows the others. */
const MAX_ALERTS = 20;

const HEALTH: Record<ListedRule['health'], [State, string]> = {
  ok: ['good', 'healthy'],
  err: ['bad', 'failing'],
  unknown: ['unknown', 'not evaluated yet'],
};

interface RuleProps {
  group: Group;
  rule: ListedRule;
}

/** The view that runs the expression of a rule. */
function expressionLink({ group, rule }: RuleProps) {
  return group.language === 'logql'
    ? { href: logsUrl(rule.query), title: 'Open in Logs' }
    : { href: urlOf('explore', { q: rule.query }), title: 'Open in Explore' };
}

/**
 * Loads and shows the alerts of one rule. The list of rules is loaded without alerts, because there may be a
 * million of them.
 */
function RuleAlerts({ group, rule, total }: RuleProps & { total: number }) {
  const { data, error } = useApi<RuleGroups>('rules', {
    'file[]': group.file,
    'rule_group[]': group.name,
    'rule_name[]': rule.name,
    limit_alerts: MAX_ALERTS,
    language: group.language,
  });
  if (error) return <ErrorMessage error={error} />;
  if (!data) return <span class="faint loading">Loading…</span>;
  const alerts = data.data.groups[0]?.rules[rule.nth]?.alerts ?? [];
  return (
    <ul class="raised">
      {alerts.map(({ labels: { alertname: _, ...labels }, state, activeAt, value }, at) => (
        <li key={at}>
          <Flag state={state === 'firing' ? 'bad' : 'warn'}>{state}</Flag> <LabelList labels={labels} />{' '}
          <span class="faint">
            value {exactValue(Number(value.replace('Inf', 'Infinity')))}, began{' '}
            <Ago time={activeAt} nowMs={data.nowMs} />
          </span>
        </li>
      ))}
      <li>
        <a href={urlOf('alerts', { filter: `{alertname=${JSON.stringify(rule.name)}}` })}>
          {total > alerts.length ? `Show all ${count(total)} in Alerts` : 'Show in Alerts'}
        </a>
      </li>
    </ul>
  );
}

function RuleDetails({ group, rule }: RuleProps) {
  const { name, query, labels, annotations = {}, duration, keepFiringFor, totals } = rule;
  const total = (totals?.firing ?? 0) + (totals?.pending ?? 0);
  const isAlerting = rule.type === 'alerting';
  const history = isAlerting ? selectorOf('ALERTS', { alertname: name }) : selectorOf(name, {});
  const facts = [
    ['For', duration && durationText(duration * 1e3)],
    ['Keep firing for', keepFiringFor && durationText(keepFiringFor * 1e3)],
    ['Labels', Object.keys(labels).length > 0 && <LabelList key="labels" labels={labels} />],
    ...Object.entries(annotations),
    ['Alerts', total > 0 && <RuleAlerts key="alerts" {...{ group, rule, total }} />],
  ] as const;
  return (
    <dl class="particulars">
      <dt>Expression</dt>
      <dd>
        <pre>{query}</pre>
      </dd>
      <dt>Explore</dt>
      <dd class="links">
        <a href={expressionLink({ group, rule }).href}>The expression</a>
        <a href={urlOf('explore', { q: history })}>{isAlerting ? 'When it fired' : 'The recorded series'}</a>
      </dd>
      {facts.flatMap(([title, value], at) =>
        value ? [<dt key={`t${at}`}>{title}</dt>, <dd key={`d${at}`}>{value}</dd>] : [],
      )}
    </dl>
  );
}

export function AlertCounts({ firing = 0, pending = 0 }: { firing?: number; pending?: number }) {
  return (
    <>
      {firing > 0 && <Flag state="bad">{count(firing)} firing</Flag>}
      {pending > 0 && <Flag state="warn">{count(pending)} pending</Flag>}
    </>
  );
}

export function RuleRow({ group, rule }: RuleProps) {
  const [state, health] = HEALTH[rule.health];
  const summary = (
    <>
      <StatusIcon state={state} label={health} />
      <span class="what">
        <b>
          <bdi>{rule.name}</bdi>
        </b>
        {rule.health === 'err' && <Flag state="bad">failing</Flag>}
        <AlertCounts {...rule.totals} />
      </span>
      <span class="when">
        {rule.type},{' '}
        {rule.health === 'unknown' ? health : `took ${formatValue(rule.evaluationTime, 'seconds')}`}
      </span>
    </>
  );
  return (
    <li>
      <Fold summary={summary} content={() => <RuleDetails {...{ group, rule }} />} />
      <a class="expression-link" {...expressionLink({ group, rule })}>
        {rule.query}
      </a>
      {rule.lastError && <Problem>{rule.lastError}</Problem>}
    </li>
  );
}
