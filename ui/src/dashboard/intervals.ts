// Grafana's arithmetic of times: relative times, the step of a query, and the built-in variables that follow from them.

import { DEFAULT_SCRAPE_MS, intervalValues, rateIntervalMs } from '../intervals';
import { type Calendar, type Span, timeMs } from '../time_text';
import type { Zone } from '../zone';

const [SECOND, MINUTE, HOUR, DAY] = [1e3, 60e3, 3_600e3, 86_400e3];
const UNITS_MS = { y: 365 * DAY, M: 30 * DAY, w: 7 * DAY, d: DAY, h: HOUR, m: MINUTE, s: SECOND, ms: 1 };
type TimeUnit = keyof typeof UNITS_MS;

/** The maximum number of steps that the API accepts in a range query. */
const MAX_STEPS = 11_000;

/** Parses `1m`, `1m30s`, `30` (seconds) or the older `>1m`. */
export function intervalMs(text: string): number | undefined {
  const given = text.trim().replace(/^[<>]/, '');
  if (/^\d{1,9}$/.test(given)) return Number(given) * SECOND;
  if (!/^(\d{1,9}(\.\d{1,9})?(ms|[smhdwMy])){1,7}$/.test(given)) return undefined;
  const parts = Array.from(given.matchAll(/([\d.]+)(ms|\D)/g));
  return parts.reduce((sum, [, count, unit]) => sum + Number(count) * UNITS_MS[unit as TimeUnit], 0);
}

/** Rounds down to the largest unit, as Grafana does for the option `auto` of a variable. */
export function intervalText(ms: number): string {
  const unit = (['y', 'd', 'h', 'm', 's'] as const).find((unit) => ms >= UNITS_MS[unit]) ?? 'ms';
  return `${Math.max(1, Math.floor(ms / UNITS_MS[unit]))}${unit}`;
}

const ROUND_MS = [
  ...[10, 20, 50, 100, 200, 500],
  ...[1, 2, 5, 10, 15, 20, 30].map((count) => count * SECOND),
  ...[1, 2, 5, 10, 15, 20, 30].map((count) => count * MINUTE),
  ...[1, 2, 3, 6].map((count) => count * HOUR),
];
/**
 * For long intervals, Grafana uses this table instead of rounding to the nearest interval. Each pair is an
 * upper limit and the interval to use below that limit.
 */
const LONG_MS = [
  [9 * HOUR, 6 * HOUR],
  [DAY, 12 * HOUR],
  [7 * DAY, DAY],
  [21 * DAY, 7 * DAY],
  [42 * DAY, 30 * DAY],
] as const;

export function roundInterval(ms: number): number {
  const nearest = ROUND_MS.find((size, index) => ms < (size + (ROUND_MS[index + 1] ?? -size)) / 2);
  return nearest ?? LONG_MS.find(([limit]) => ms < limit)?.[1] ?? UNITS_MS.y;
}

export interface Resolution {
  maxDataPoints: number;
  /** The panel's minimum interval. */
  panelMs?: number | undefined;
  /** The query's minimum step, which also counts as its scrape interval. */
  queryMs?: number | 'rate' | undefined;
  factor?: number | undefined;
  /** The interval of the panel's fastest series, if it was measured. */
  leastStepMs?: number | undefined;
  /** The interval of the query's slowest series, if it was measured. */
  slowestMs?: number | undefined;
}

/** The step of a query, and the values of the built-in variables for durations. */
export function intervalsOf({ fromMs, toMs }: Span, resolution: Resolution) {
  const { maxDataPoints, panelMs, queryMs, factor = 1, leastStepMs = 0, slowestMs = 0 } = resolution;
  const rangeMs = toMs - fromMs;
  const exactMs = rangeMs / maxDataPoints;
  const ofPanelMs = Math.max(roundInterval(exactMs), panelMs || Math.max(DEFAULT_SCRAPE_MS, leastStepMs));
  const givenMs = queryMs === 'rate' ? undefined : queryMs;
  const leastMs = givenMs || ofPanelMs;
  const safeMs = Math.ceil(rangeMs / (MAX_STEPS - 2) / SECOND) * SECOND;
  const plainMs = Math.max(exactMs < leastMs ? leastMs : roundInterval(exactMs), safeMs);
  // The query's minimum step counts as the scrape interval, unless the measured interval is longer. The
  // measurement wins then, because a file's author can't know how often these series get a sample.
  const scrapeMs = Math.round(Math.max(givenMs || DEFAULT_SCRAPE_MS, slowestMs));
  const rateStepMs = Math.round(queryMs === 'rate' ? plainMs : ofPanelMs);
  const stepMs = queryMs === 'rate' ? rateIntervalMs(rateStepMs, scrapeMs) : Math.round(plainMs * factor);
  // As in Grafana, the rate interval is based on the panel's step, and `$__interval` is based on the query's
  // step.
  const { __interval = '', __interval_ms = '' } = intervalValues({ stepMs, rangeMs });
  const ofPanel = intervalValues({ stepMs: rateStepMs, rangeMs, scrapeMs });
  return { stepMs, values: { ...ofPanel, __interval, __interval_ms, __auto: __interval } };
}

/**
 * Returns the step and the duration variables of a Loki query. No scrape interval limits the step. A given
 * step is exact, and `$__auto` follows it.
 */
export function lokiIntervalsOf({ fromMs, toMs }: Span, resolution: Resolution, isInstant: boolean) {
  const { maxDataPoints, panelMs = 0, queryMs, factor = 1 } = resolution;
  const rangeMs = toMs - fromMs;
  const ofPanelMs = Math.round(Math.max(roundInterval(rangeMs / maxDataPoints), panelMs));
  // Leave room for three more steps, because the steps extend beyond both ends of the range.
  const safeMs = rangeMs / (MAX_STEPS - 3);
  const givenMs = queryMs === 'rate' ? undefined : queryMs;
  const stepMs = Math.ceil(givenMs ? givenMs * factor : Math.max(ofPanelMs * factor, safeMs));
  const values = intervalValues({ stepMs: ofPanelMs, rangeMs });
  const __auto = intervalValues({ stepMs, rangeMs })[isInstant ? '__range' : '__interval'] ?? '';
  return { stepMs, values: { ...values, __auto, __from: fromMs, __to: toMs } };
}

/** Matches the built-in variables that depend on the step. Their values are known only within a query. */
export const STEP_VARIABLE = /^__((rate_)?interval(_ms)?|auto)$/;

/** The values of all built-in variables of a time range. */
export const builtIns = (span: Span, resolution: Resolution) => ({
  ...intervalsOf(span, resolution).values,
  __from: span.fromMs,
  __to: span.toMs,
});

export interface DashboardTime extends Span {
  zone: Zone;
  calendar?: Calendar | undefined;
  /** The current time, if the range moves with the clock. */
  nowMs?: number | undefined;
}

/**
 * Returns the time range of a panel with `timeFrom` and `timeShift`, and a text that describes it to the
 * user. Throws if either setting is invalid.
 */
export function panelSpan(time: DashboardTime, timeFrom: string, timeShift: string): [Span, string] {
  const { nowMs, zone, calendar } = time;
  let { fromMs, toMs } = time;
  const notes: string[] = [];
  const valid = (ms: number | undefined, key: string, given: string) => {
    if (ms === undefined)
      throw new Error(`The panel’s ${key} “${given}” is invalid. Use one like 1h or 1d/d.`);
    return ms;
  };
  // As in Grafana, zooming in overrides `timeFrom`.
  if (timeFrom && nowMs !== undefined) {
    const from = timeFrom.startsWith('now') ? timeFrom : `now-${timeFrom}`;
    fromMs = valid(timeMs(from, nowMs, zone, false, calendar), 'timeFrom', timeFrom);
    toMs = nowMs;
    notes.push(from === timeFrom ? from : `last ${timeFrom}`);
  }
  if (timeShift) {
    fromMs = valid(timeMs(`now-${timeShift}`, fromMs, zone, false, calendar), 'timeShift', timeShift);
    toMs = valid(timeMs(`now-${timeShift}`, toMs, zone, true, calendar), 'timeShift', timeShift);
    notes.push(`${timeShift} earlier`);
  }
  return [
    { fromMs: valid(fromMs < toMs ? fromMs : undefined, 'timeFrom', timeFrom), toMs },
    notes.join(', '),
  ];
}
