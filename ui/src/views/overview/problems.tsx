// The overview's list of what is wrong in the user's systems. Each row links to where it can be handled.

import type { ComponentChildren } from 'preact';
import type { Counts } from '../../alert_counts';
import { fetchSummary, stateOf } from '../../alerts';
import type { ApiError } from '../../api';
import { nodeNow } from '../../clock';
import { ErrorMessage, type State, StatusIcon } from '../../components';
import { matchersFor, matchersText } from '../../matchers';
import { usePolled } from '../../polling';
import { query } from '../../query';
import type { SilentHost } from '../../silent_hosts';
import { lengthText } from '../../time';
import { count, plural } from '../../units';
import { urlOf } from '../../url_state';

const POLL_MS = 15_000;
const MAX_ALERT_NAMES = 5;
/** The maximum number of rows for each kind of problem other than alerts. The tiles show the totals. */
const MAX_SHOWN = 3;

interface RowProps {
  state: State;
  href: string;
  name: string;
  /** What is wrong, in a few words. */
  what: string;
  children?: ComponentChildren;
}

function Row({ state, href, name, what, children }: RowProps) {
  return (
    <li>
      <StatusIcon state={state} />
      <a href={href}>
        <bdi>{name}</bdi>
      </a>
      <span>{what}</span>
      <bdi class="faint">{children}</bdi>
    </li>
  );
}

function More({ href, left, thing }: { href: string; left: number; thing: string }) {
  if (left <= 0) return null;
  return (
    <li class="rest">
      <a href={href}>{plural(left, `more ${thing}`)}</a>
    </li>
  );
}

function NotLoaded({ what, error }: { what: string; error: ApiError | undefined }) {
  if (!error) return <li class="faint loading">Loading {what}…</li>;
  return (
    <li>
      <ErrorMessage error={error} />
    </li>
  );
}

export function FailingReceivers({ counts: { failingReceivers } }: { counts: Counts }) {
  return (
    <>
      {failingReceivers.slice(0, MAX_SHOWN).map(({ receiver, integration, alerts, lastError }) => (
        <Row
          key={`${receiver} ${integration}`}
          state="bad"
          href={urlOf('alerts', { receiver, state: 'retrying' })}
          name={`Receiver ${receiver}`}
          what={`${integration} fails for ${plural(alerts, 'alert')}`}
        >
          {lastError}
        </Row>
      ))}
      <More
        href={urlOf('alerts', { state: 'retrying' })}
        left={failingReceivers.length - MAX_SHOWN}
        thing="failing integration"
      />
    </>
  );
}

function AlertsAndRules({ counts }: { counts: Counts }) {
  const params = { group_by: 'alertname', limit_per_group: 1, limit_alerts: MAX_ALERT_NAMES };
  const { data, error } = usePolled(
    POLL_MS,
    `${counts.firing} ${counts.unhandled} ${counts.failingRules}`,
    (signal) => fetchSummary({ ...params, state: ['unhandled', 'acknowledged'] }, signal),
  );
  if (error || !data) return <NotLoaded what="alerts" error={error} />;
  const groups = data.groups ?? [];
  return (
    <>
      {groups.map(({ value, matched, alerts: [alert] }) => {
        if (!alert || alert.urgency === 'expected') return null;
        const { labels, annotations, acknowledgement, activeAt } = alert;
        const age = lengthText(nodeNow() - Date.parse(activeAt));
        const what = [
          labels['severity'],
          matched > 1 ? `${count(matched)} alerts` : `for ${age}`,
          acknowledgement && `acknowledged by ${acknowledgement.by}`,
        ];
        return (
          <Row
            key={value}
            state={stateOf(alert)}
            href={urlOf('alerts', { filter: matchersText(matchersFor({ alertname: value })) })}
            name={value || 'unnamed'}
            what={what.filter(Boolean).join(' · ')}
          >
            {annotations['summary'] ?? annotations['description']}
          </Row>
        );
      })}
      <More
        href={urlOf('alerts')}
        left={counts.unhandled + counts.acknowledged - groups.reduce((sum, { matched }) => sum + matched, 0)}
        thing="alert"
      />
      <FailingReceivers counts={counts} />
      {data.failingRules.slice(0, MAX_SHOWN).map(({ name, group, lastError }, at) => (
        <Row
          key={at}
          state="bad"
          href={urlOf('rules', { search: name })}
          name={`Rule ${name}`}
          what={`fails in group ${group}`}
        >
          {lastError}
        </Row>
      ))}
      <More href={urlOf('rules')} left={counts.failingRules - MAX_SHOWN} thing="failing rule" />
    </>
  );
}

interface TargetsProps {
  down: number;
  /** The jobs that Quorate scrapes itself. The Targets view knows no others. */
  scrapePools: string[];
}

function Targets({ down, scrapePools }: TargetsProps) {
  const { data: points, error } = usePolled(POLL_MS, `down ${down}`, (signal) =>
    query(`topk(${MAX_SHOWN}, up == 0)`, nodeNow(), { signal }),
  );
  if (error || !points) return <NotLoaded what="targets" error={error} />;
  return (
    <>
      {points.map(({ labels: { job = '', instance = '' } }, at) => {
        const href = scrapePools.includes(job)
          ? urlOf('targets', { search: instance })
          : urlOf('explore', { q: `up${matchersText(matchersFor({ job, instance }))}` });
        return (
          <Row key={at} state="warn" href={href} name={`Target ${instance}`} what={`is down in job ${job}`} />
        );
      })}
      <More href={urlOf('explore', { q: 'up == 0' })} left={down - points.length} thing="target" />
    </>
  );
}

export function Problems(props: {
  counts: Counts | undefined;
  targets: TargetsProps | undefined;
  silent: SilentHost[];
}) {
  const { counts, targets, silent } = props;
  return (
    <ul class="problems" aria-label="Problems">
      {counts && <AlertsAndRules counts={counts} />}
      {!!targets?.down && <Targets {...targets} />}
      {silent.slice(0, MAX_SHOWN).map(({ instance, silentForMs }) => (
        <Row
          key={instance}
          state="warn"
          href={urlOf('hosts', { from: 'now-1d', to: undefined, search: instance })}
          name={`Host ${instance}`}
          what={`has been silent for ${lengthText(silentForMs)}`}
        />
      ))}
      <More href={urlOf('hosts')} left={silent.length - MAX_SHOWN} thing="silent host" />
    </ul>
  );
}
