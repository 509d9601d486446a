// Requests for alerts, acknowledgements and silences, and the types of their responses.

import { ApiError, get, type Params, request } from './api';
import { OWN_NAME } from './caller';
import type { State } from './components';
import type {
  Acknowledged,
  AlertSummary,
  Silence as StoredSilence,
  SummaryAlert,
  SummaryGroup,
} from './openapi';

export type Alert = SummaryAlert;

export type Group = SummaryGroup;

export type Summary = AlertSummary;

export interface Silence extends StoredSilence {
  /** The `ETag` is present only if the silence was fetched by its id. */
  etag?: string | undefined;
}

/** The maximum number of alerts that the node lists in one response. */
export const MAX_LISTED = 1_000;
/** The maximum number of fingerprints that the node acknowledges in one request. */
const MAX_ACKNOWLEDGED = 10_000;
const EVERY_ALERT = 'alertname=~"(?s).*"';

/** Lists alerts by severity, and then the newest first. */
export const fetchSummary = (params: Params, signal?: AbortSignal) =>
  get<Summary>('alert_summary', { sort: 'severity', ...params }, { signal });

export function stateOf({ urgency, labels }: Alert): State {
  if (urgency === 'critical') return 'bad';
  if (urgency === 'expected') return 'good';
  return urgency === 'firing' && !/^(info|informational|debug)$/i.test(labels['severity'] ?? '')
    ? 'warn'
    : 'unknown';
}

/** Whether the alert fires, and nobody has taken care of it. */
export const isUnhandled = ({ urgency, routing, acknowledgement }: Alert) =>
  !!routing && !acknowledgement && (urgency === 'critical' || urgency === 'firing');

/**
 * Returns the name under which the user makes changes. If the user is logged in, the node uses the login's
 * name instead.
 */
export const ownName = () => localStorage.getItem(OWN_NAME) || 'web UI';

/**
 * Acknowledges alerts, or removes their acknowledgement if `isOn` is false. Somebody else's acknowledgement
 * is replaced only if `takesOver` is set. Without a `duration`, the timeout of the alert's route applies.
 */
export async function setAcknowledged(
  alerts: string[] | { filter: string[] },
  isOn: boolean,
  { comment = '', duration = '', takesOver = false } = {},
): Promise<Acknowledged> {
  const selection = Array.isArray(alerts) ? { fingerprints: alerts } : alerts;
  const how = { comment, ifUnacknowledged: !takesOver, ...(duration && { duration }) };
  const body = { ...selection, by: ownName(), ...(isOn && how) };
  const verb = `${isOn ? '' : 'un'}acknowledge`;
  const response = await request(`./api/v1/alerts/${verb}`, { method: 'POST', body }).catch((error) => {
    // Without a quorum, the node can't know whether the change will still be committed, so the message says
    // that the outcome is uncertain.
    if (error instanceof ApiError && (error.status === 0 || error.status >= 500))
      error.message = `Not confirmed, so don’t count on it being ${verb}d: ${error.message}`;
    throw error;
  });
  return (await response.json()).data;
}

export interface Changed {
  /** The fingerprints that were sent to the node. The list is empty if matchers selected the alerts. */
  fingerprints: string[];
  /** The number of alerts that changed. The others had resolved, or somebody else changed them first. */
  changed: number;
  /** Whether more alerts pass the filters. */
  hasMore: boolean;
}

/**
 * Returns whether the change should select its alerts by matchers. That is so if the matchers of `filters`
 * alone select the right alerts, and there are too many alerts for one list.
 */
async function isForMatchers({ filter, search, receiver }: Params, state: Params[string], isOn: boolean) {
  if (search || receiver || state !== (isOn ? 'unhandled' : 'acknowledged')) return false;
  const matched = async (state: Params[string]) =>
    (await fetchSummary({ filter, state, limit_alerts: 0 })).matched;
  // Matchers would also acknowledge muted alerts, which would then not escalate when their silence ends.
  return (await matched(state)) > MAX_LISTED && !(isOn && (await matched(['silenced', 'inhibited'])) > 0);
}

/**
 * Acknowledges all alerts that pass `filters`, or removes their acknowledgement if `isOn` is false. If
 * matchers can't select the alerts, they are listed in batches, and each batch costs the node as much as
 * listing all alerts of the tenant.
 */
export async function setAllAcknowledged(
  filters: Params,
  isOn: boolean,
  onProgress: (changed: number) => void,
): Promise<Changed> {
  const wantedState = isOn ? 'unhandled' : 'acknowledged';
  const state = (filters['state'] ?? 'firing') === 'firing' ? wantedState : filters['state'];
  if (await isForMatchers(filters, state, isOn)) {
    const { changed } = await setAcknowledged({ filter: [String(filters['filter'] ?? EVERY_ALERT)] }, isOn);
    return { fingerprints: [], changed, hasMore: false };
  }
  const result: Changed = { fingerprints: [], changed: 0, hasMore: true };
  while (result.hasMore && result.fingerprints.length + MAX_LISTED <= MAX_ACKNOWLEDGED) {
    const { alerts, matched } = await fetchSummary({ ...filters, state, limit_alerts: MAX_LISTED });
    const wanted = alerts.filter((alert) => (isOn ? isUnhandled(alert) : alert.acknowledgement));
    const fingerprints = wanted.map(({ fingerprint }) => fingerprint);
    result.hasMore = matched > alerts.length;
    if (fingerprints.length === 0) break;
    result.changed += (await setAcknowledged(fingerprints, isOn)).changed;
    result.fingerprints.push(...fingerprints);
    onProgress(result.changed);
  }
  return result;
}

async function alertmanager<T>(path: string, signal?: AbortSignal): Promise<T> {
  return (await request(`./alertmanager/api/v2/${path}`, { signal })).json();
}

export const fetchReceivers = (signal: AbortSignal) => alertmanager<{ name: string }[]>('receivers', signal);

export const fetchSilences = (withExpired: boolean, signal: AbortSignal) =>
  alertmanager<Silence[]>(`silences?expired=${withExpired}`, signal);

export async function fetchSilence(id: string, signal?: AbortSignal): Promise<Silence> {
  const response = await request(`./alertmanager/api/v2/silence/${encodeURIComponent(id)}`, { signal });
  return { ...(await response.json()), etag: response.headers.get('ETag') ?? undefined };
}

type PostedSilence = Pick<Silence, 'matchers' | 'startsAt' | 'endsAt' | 'comment' | 'etag'> & {
  id?: string | undefined;
};

/**
 * Creates a silence, or changes the silence with the given id. The change fails if somebody else has changed
 * the silence since it was fetched.
 */
export async function saveSilence({ id, matchers, startsAt, endsAt, comment, etag }: PostedSilence) {
  const body = { id, matchers, startsAt, endsAt, comment, createdBy: ownName() };
  const post = (ifMatch?: string) =>
    request('./alertmanager/api/v2/silences', { method: 'POST', body, ifMatch });
  await post(etag).catch((error) => {
    if (error.status === 412)
      throw new ApiError(412, 'Somebody else has changed this silence. Open it again.');
    // A cluster has no revisions until its upgrade is finalized, so retry without the `ETag`.
    if (etag && error.code === 'disabled') return post();
    throw error;
  });
}

export async function expireSilence(id: string) {
  await request(`./alertmanager/api/v2/silence/${encodeURIComponent(id)}`, { method: 'DELETE' });
}

/**
 * Splits `rate(x[5m]) > 3` into the query to draw and its threshold. A comparison inside brackets is not a threshold.
 */
export function thresholdOf(expression: string): { query: string; threshold?: number } {
  const found = /^([\s\S]+?)\s*(?:>=|<=|==|!=|>|<)\s*(-?\d+(?:\.\d+)?(?:e[+-]?\d+)?)\s*$/i.exec(expression);
  const query = found?.[1] ?? '';
  const depth = [...query.replace(/"(?:[^"\\]|\\.)*"/g, '')].reduce(
    (sum, sign) => sum + ('([{'.includes(sign) ? 1 : ')]}'.includes(sign) ? -1 : 0),
    0,
  );
  // With `and`, `or` or `unless`, the comparison applies only to the last operand, so its number is not a
  // threshold for the whole query.
  if (!found || depth !== 0 || /\s(and|or|unless)\s/i.test(query)) return { query: expression };
  return { query, threshold: Number(found[2]) };
}
