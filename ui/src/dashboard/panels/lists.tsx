// The panels that list alerts and dashboards. They have no queries, and send their own requests to the node.

import { fetchSummary, stateOf } from '../../alerts';
import { ErrorMessage, StatusIcon } from '../../components';
import { LabelList } from '../../labels';
import { literal } from '../../logs/logql';
import { matchersFor, matchersText } from '../../matchers';
import { useRequest } from '../../query';
import { useStore } from '../../store';
import { lengthText } from '../../time';
import { count, plural } from '../../units';
import { now, urlOf, useUrlState } from '../../url_state';
import { matching, useStarred } from '../catalogue';
import { number, object, text } from '../read';
import { listDashboards } from '../requests';
import { clamp, cutNote, strings } from './options';
import { Note, type ViewProps } from './parts';

const MAX_ITEMS = 100;

/**
 * Converts the panel's options into the API's filters. As in Grafana, the alert name is a case-insensitive
 * substring match.
 */
function filtersOf({ options, context }: ViewProps) {
  const { firing = true, pending = true } = object(options['stateFilter']);
  const name = context.interpolate(text(options['alertName'])).trim();
  const labels = context.interpolate(text(options['alertInstanceLabelFilter']), 'regex').trim();
  const value = `(?is).*${literal(name)}.*`;
  const ofName = name && matchersText([{ name: 'alertname', value, isRegex: true, isEqual: true }]);
  const filter = [ofName, labels].map((part) => part.replace(/^\{|,?\s*\}$/g, '')).filter(Boolean);
  return {
    filter: filter.length > 0 ? `{${filter.join(', ')}}` : undefined,
    state: Object.entries({ firing, pending }).flatMap(([state, isOn]) => (isOn ? [state] : [])),
  };
}

export function AlertList(view: ViewProps) {
  const nowMs = useStore(now);
  const filters = filtersOf(view);
  const limit = clamp(number(view.options['maxItems']) || 20, 1, MAX_ITEMS);
  const { data, error } = useRequest(JSON.stringify([filters, limit, nowMs]), (signal) =>
    fetchSummary({ ...filters, limit_alerts: limit }, signal),
  );
  // Show only the error, because an outdated list would be mistaken for the current state.
  if (error) return <ErrorMessage error={error} />;
  if (!data) return <div class="placeholder" />;
  const { alerts, matched } = filters.state.length > 0 ? data : { alerts: [], matched: 0 };
  if (view.options['viewMode'] === 'stat')
    return (
      <a class="dash-count" href={urlOf('alerts', { filter: filters.filter })} data-value={matched}>
        <b>{count(matched)}</b> {matched === 1 ? 'alert' : 'alerts'}
      </a>
    );
  if (matched === 0) return <p class="dp-empty">No alerts match.</p>;
  return (
    <>
      <ul class="dash-items dp-scroll">
        {alerts.map((alert) => {
          const { alertname = 'unnamed', ...labels } = alert.labels;
          const state = alert.urgency === 'pending' ? 'pending' : 'firing';
          const handled = alert.acknowledgement
            ? ', acknowledged'
            : alert.routing?.silenced
              ? ', silenced'
              : '';
          return (
            <li key={alert.fingerprint}>
              <StatusIcon state={stateOf(alert)} />
              <a href={urlOf('alerts', { filter: matchersText(matchersFor(alert.labels)) })}>
                <bdi>{alertname}</bdi>
              </a>
              <span class="faint">
                {state} for {lengthText(nowMs - Date.parse(alert.activeAt))}
                {handled}
              </span>
              {Object.keys(labels).length > 0 && <LabelList labels={labels} max={40} />}
            </li>
          );
        })}
      </ul>
      <Note text={cutNote(alerts.length, matched, 'alerts')} />
    </>
  );
}

export function DashboardList({ options, context }: ViewProps) {
  const { params } = useUrlState();
  const { data, error } = useRequest('dashboards', listDashboards);
  const starred = useStarred();
  if (error) return <ErrorMessage error={error} />;
  if (!data) return <div class="placeholder" />;
  const filter = {
    search: context.interpolate(text(options['query'])),
    tags: strings(options['tags']).map((tag) => context.interpolate(tag)),
  };
  const searched = new Set(options['showSearch'] === true ? matching(data, filter) : []);
  const found = data.filter(
    (one) => searched.has(one) || (options['showStarred'] !== false && starred.includes(one.uid)),
  );
  const shown = found.slice(0, clamp(number(options['maxItems']) || 10, 1, MAX_ITEMS));
  const names = [...params.keys()].filter(
    (name) => options['includeVars'] === true && name.startsWith('var-'),
  );
  const kept = {
    ...Object.fromEntries(names.map((name) => [name, params.getAll(name)])),
    ...(options['keepTime'] !== true && { from: undefined, to: undefined }),
  };
  if (found.length === 0) return <p class="dp-empty">None of {plural(data.length, 'dashboard')} matches.</p>;
  return (
    <>
      <ul class="dash-items dp-scroll">
        {shown.map(({ uid, title }) => (
          <li key={uid}>
            <a href={urlOf('dashboards', { uid, ...kept })}>
              <bdi>{title}</bdi>
            </a>
          </li>
        ))}
      </ul>
      <Note text={cutNote(shown.length, found.length, 'dashboards')} />
    </>
  );
}
