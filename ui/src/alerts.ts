// Requests for alerts, rules and silences, and the types of their responses.

import { get, type Labels, type Params, request } from './api';

/** The state of an alert's notification to one integration of a receiver. */
export interface Delivery {
  receiver: string;
  integration: string;
  state: 'pending' | 'delivered' | 'retrying' | 'muted';
  /** The last error, or why it is muted. */
  detail: string;
  /** When it was delivered, or when it is due. */
  time?: string;
}

export interface Routing {
  silenced: boolean;
  inhibited: boolean;
  receivers: string[];
  deliveries: Delivery[];
}

export interface Alert {
  labels: Labels;
  annotations: Labels;
  urgency: 'critical' | 'firing' | 'suppressed' | 'pending' | 'expected';
  activeAt: string;
  /** Missing for alerts that were posted to the API. `labels` are the labels that the rule sets. */
  rule?: { query: string; labels: Labels; value: string };
  /** Missing for pending alerts. */
  routing?: Routing;
}

export interface Counts {
  firing: number;
  critical: number;
  pending: number;
  retrying: number;
  rules: number;
  failingRules: number;
}

export interface Summary {
  counts: Counts;
  /** How many alerts pass the filters; only the most urgent are listed. */
  matched: number;
  alerts: Alert[];
  failingRules: { name: string; group: string; file: string; lastError: string }[];
}

export interface RuleGroup {
  name: string;
  file: string;
  interval: number;
  rules: { name: string; query: string; health: string; lastError?: string }[];
}

export interface Matcher {
  name: string;
  value: string;
  isRegex: boolean;
  isEqual?: boolean;
}

export interface Silence {
  id: string;
  matchers: Matcher[];
  startsAt: string;
  endsAt: string;
  createdBy: string;
  comment: string;
  status: { state: 'active' | 'pending' | 'expired' };
}

const ALERTMANAGER_API = './alertmanager/api/v2';

/** Fetches the summary of the alerts that match `filters`, and the silences that have not expired. */
export async function fetchAlerts(filters: Params, signal: AbortSignal) {
  const [summary, silences] = await Promise.all([
    get<Summary>('alert_summary', filters, { signal }),
    request(`${ALERTMANAGER_API}/silences?expired=false`, { signal }).then(
      (response) => response.json() as Promise<Silence[]>,
    ),
  ]);
  return { summary, silences };
}

export const fetchRuleGroups = (signal: AbortSignal) =>
  get<{ groups: RuleGroup[] }>('rules', { exclude_alerts: 'true' }, { signal });

/** The matchers for alerts with these labels. */
export const matchersFor = (labels: Labels): Matcher[] =>
  Object.entries(labels).map(([name, value]) => ({ name, value, isRegex: false, isEqual: true }));

export const matchersText = (matchers: Matcher[]) =>
  matchers
    .map(
      ({ name, value, isRegex, isEqual }) =>
        `${name}${isEqual === false ? (isRegex ? '!~' : '!=') : isRegex ? '=~' : '='}${JSON.stringify(value)}`,
    )
    .join(' ');

/**
 * Parses Alertmanager's `{a="b", c=~d}`. Returns undefined if any matcher is invalid, because a silence without that
 * matcher would match more alerts.
 */
export function parseMatchers(text: string): Matcher[] | undefined {
  const inner = text.trim().replace(/^\{|\}$/g, '');
  const quoted = String.raw`"(?:[^"\\]|\\[^])*"`;
  const one = new RegExp(
    String.raw`\s*(${quoted}|[^\s"=!,]+)\s*(=~|!~|!=|=)\s*(${quoted}\s*|[^",]*)(?:,\s*|$)`,
    'y',
  );
  const unquoted = (part: string) =>
    part.startsWith('"')
      ? part.slice(1, -1).replace(/\\(["\\n])/g, (_, sign) => (sign === 'n' ? '\n' : sign))
      : part;
  const matchers: Matcher[] = [];
  while (one.lastIndex < inner.length) {
    const [, name, operator = '', value = ''] = one.exec(inner) ?? [];
    if (name === undefined) return undefined;
    matchers.push({
      name: unquoted(name),
      value: unquoted(value.trim()),
      isRegex: operator.endsWith('~'),
      isEqual: operator.startsWith('='),
    });
  }
  return matchers.length > 0 ? matchers : undefined;
}

export async function silence(matchers: Matcher[], forMs: number, comment = 'Silenced in the web UI') {
  const body = {
    matchers,
    startsAt: new Date().toISOString(),
    endsAt: new Date(Date.now() + forMs).toISOString(),
    // The node replaces this with the name of the authenticated user, if there is one.
    createdBy: 'web UI',
    comment,
  };
  await request(`${ALERTMANAGER_API}/silences`, { method: 'POST', body });
}

export async function expireSilence(id: string) {
  await request(`${ALERTMANAGER_API}/silence/${encodeURIComponent(id)}`, { method: 'DELETE' });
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
  // After `and`, `or` or `unless`, the number applies to a different operand than the one that is drawn.
  if (!found || depth !== 0 || /\s(and|or|unless)\s/i.test(query)) return { query: expression };
  return { query, threshold: Number(found[2]) };
}

export const keyOf = (labels: Labels) => JSON.stringify(Object.entries(labels).sort());
