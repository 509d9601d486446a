// Rules and alerts as Prometheus tells them, silences as Alertmanager does.

import { ask, get, type Labels } from './api';

export interface Alert {
  labels: Labels;
  annotations: Labels;
  state: 'firing' | 'pending' | 'inactive';
  activeAt: string;
  /** Alerts that others send have none. */
  value?: string;
}

export interface Rule {
  type: 'alerting' | 'recording';
  name: string;
  query: string;
  /** What it sets, in place of what the series have. */
  labels?: Labels;
  health: string;
  lastError?: string;
  /** Seconds. */
  duration?: number;
  state?: Alert['state'];
  alerts?: Alert[];
}

export interface RuleGroup {
  name: string;
  file: string;
  interval: number;
  rules: Rule[];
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

/** What Alertmanager knows of an alert: who is to be told, and what silences it. */
export interface Told {
  labels: Labels;
  annotations: Labels;
  startsAt: string;
  receivers: { name: string }[];
  status: { state: string; silencedBy: string[]; inhibitedBy: string[] };
}

const MANAGER = './alertmanager/api/v2';

/** What happened to an alert or to a group of them. */
export interface AlertEvent {
  time: string;
  kind: string;
  /** Of a notification: the route, a colon, and the labels of the group. */
  subject: string;
  receiver: string;
  detail: string;
}

/** Rules, alerts, silences, and what happened in the last day, the newest first. */
export async function everything(signal: AbortSignal) {
  const managed = async <T>(path: string) =>
    (await (await ask(`${MANAGER}/${path}`, { signal })).json()) as T;
  const [{ groups }, silences, told, events] = await Promise.all([
    get<{ groups: RuleGroup[] }>('rules', {}, { signal }),
    managed<Silence[]>('silences'),
    managed<Told[]>('alerts'),
    get<AlertEvent[]>('alert_events', { start: Math.floor(Date.now() / 1e3) - 86_400 }, { signal }),
  ]);
  return { groups, silences, told, events };
}

/** The last try to tell a receiver of the alert's group since the alert fires. */
export function deliveryOf(told: Told, receiver: string, events: AlertEvent[]): AlertEvent | undefined {
  const isItsGroup = (key: string) => {
    const pairs = key.slice(key.lastIndexOf('}:{')).matchAll(/([\w.]+)=("(?:[^"\\]|\\.)*")/g);
    return [...pairs].every(([, name = '', value]) => JSON.stringify(told.labels[name]) === value);
  };
  return events.find(
    (event) =>
      event.receiver === receiver &&
      (event.kind === 'notified' || event.kind === 'failed') &&
      Date.parse(event.time) >= Date.parse(told.startsAt) &&
      isItsGroup(event.subject),
  );
}

/** Silences alerts with exactly these labels. */
export async function silence(labels: Labels, forMs: number) {
  const matchers: Matcher[] = Object.entries(labels).map(([name, value]) => ({
    name,
    value,
    isRegex: false,
    isEqual: true,
  }));
  const body = {
    matchers,
    startsAt: new Date().toISOString(),
    endsAt: new Date(Date.now() + forMs).toISOString(),
    createdBy: 'the page',
    comment: 'Silenced on the page',
  };
  await ask(`${MANAGER}/silences`, { method: 'POST', body });
}

export async function endSilence(id: string) {
  await ask(`${MANAGER}/silence/${encodeURIComponent(id)}`, { method: 'DELETE' });
}

/** `rate(x[5m]) > 3` as what is drawn and the line that it crossed. Comparisons inside of brackets are no threshold. */
export function thresholdOf(expression: string): { query: string; threshold?: number } {
  const found = /^([\s\S]+?)\s*(?:>=|<=|==|!=|>|<)\s*(-?\d+(?:\.\d+)?(?:e[+-]?\d+)?)\s*$/i.exec(expression);
  const query = found?.[1] ?? '';
  const depth = [...query.replace(/"(?:[^"\\]|\\.)*"/g, '')].reduce(
    (sum, sign) => sum + ('([{'.includes(sign) ? 1 : ')]}'.includes(sign) ? -1 : 0),
    0,
  );
  // After `and`, `or` or `unless`, the number bounds something else than what is drawn.
  if (!found || depth !== 0 || /\s(and|or|unless)\s/i.test(query)) return { query: expression };
  return { query, threshold: Number(found[2]) };
}

export const keyOf = (labels: Labels) => JSON.stringify(Object.entries(labels).sort());
