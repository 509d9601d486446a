// Grafana's arithmetic of times: relative times, the step of a query, and the built-in variables that follow from them.

import type { Span } from '../time';

const [SECOND, MINUTE, HOUR, DAY] = [1e3, 60e3, 3_600e3, 86_400e3];
const UNITS_MS = { y: 365 * DAY, M: 30 * DAY, w: 7 * DAY, d: DAY, h: HOUR, m: MINUTE, s: SECOND, ms: 1 };
type TimeUnit = keyof typeof UNITS_MS;

/** What Grafana assumes unless a data source or a query says otherwise. */
export const SCRAPE_INTERVAL_MS = 15 * SECOND;
/** The API refuses a range query with more steps. */
const MAX_STEPS = 11_000;

/** Parses `1m`, `1m30s`, `30` (seconds) or the older `>1m`. */
export function intervalMs(text: string): number | undefined {
  const given = text.trim().replace(/^[<>]/, '');
  if (/^\d{1,9}$/.test(given)) return Number(given) * SECOND;
  if (!/^(\d{1,9}(\.\d{1,9})?(ms|[smhdwMy])){1,7}$/.test(given)) return undefined;
  const parts = Array.from(given.matchAll(/([\d.]+)(ms|\D)/g));
  return parts.reduce((sum, [, count, unit]) => sum + Number(count) * UNITS_MS[unit as TimeUnit], 0);
}

/** Rounds down to the largest unit, as Grafana does for `$__interval`. */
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
/** From half a day on, Grafana doesn't take the nearest interval. Each pair is a limit and the interval below it. */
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
  /** The least interval of the panel. */
  panelMs?: number | undefined;
  /** The least step of the query, which also counts as its scrape interval. */
  queryMs?: number | 'rate' | undefined;
  factor?: number | undefined;
}

export interface Intervals {
  stepMs: number;
  rateMs: number;
}

export function intervalsOf({ fromMs, toMs }: Span, resolution: Resolution): Intervals {
  const { maxDataPoints, panelMs, queryMs, factor = 1 } = resolution;
  const exactMs = (toMs - fromMs) / maxDataPoints;
  const ofPanelMs = Math.max(roundInterval(exactMs), panelMs || SCRAPE_INTERVAL_MS);
  const givenMs = queryMs === 'rate' ? undefined : queryMs;
  const leastMs = givenMs || ofPanelMs;
  const safeMs = Math.ceil((toMs - fromMs) / (MAX_STEPS - 2) / SECOND) * SECOND;
  const stepMs = Math.max(exactMs < leastMs ? leastMs : roundInterval(exactMs), safeMs);
  const scrapeMs = givenMs || SCRAPE_INTERVAL_MS;
  const rateMs = Math.max((queryMs === 'rate' ? stepMs : ofPanelMs) + scrapeMs, 4 * scrapeMs);
  return { stepMs: Math.round(queryMs === 'rate' ? rateMs : stepMs * factor), rateMs: Math.round(rateMs) };
}

/** The values of the built-in variables. */
export function builtIns({ fromMs, toMs }: Span, { stepMs, rateMs }: Intervals) {
  const rangeS = Math.round((toMs - fromMs) / SECOND);
  return {
    __from: fromMs,
    __to: toMs,
    __range: `${rangeS}s`,
    __range_s: rangeS,
    __range_ms: toMs - fromMs,
    __interval: intervalText(stepMs),
    __interval_ms: stepMs,
    __auto: intervalText(stepMs),
    __rate_interval: rateMs % SECOND === 0 ? `${rateMs / SECOND}s` : `${rateMs}ms`,
    __rate_interval_ms: rateMs,
  };
}

/** How far the clock of the time zone is ahead of UTC. */
export const zoneOffsetMs = (ms: number, utc: boolean) =>
  utc ? 0 : -new Date(ms).getTimezoneOffset() * MINUTE;

/** Applies a change to the date as a clock in the time zone shows it. */
function onCalendar(ms: number, utc: boolean, change: (date: Date) => void): number {
  const date = new Date(ms + zoneOffsetMs(ms, utc));
  change(date);
  return date.getTime() - zoneOffsetMs(date.getTime() - zoneOffsetMs(ms, utc), utc);
}

function added(ms: number, count: number, unit: TimeUnit, utc: boolean): number {
  if (UNITS_MS[unit] < DAY) return ms + count * UNITS_MS[unit];
  return onCalendar(ms, utc, (date) => {
    const day = date.getUTCDate();
    if (unit === 'd' || unit === 'w') date.setUTCDate(day + count * (unit === 'w' ? 7 : 1));
    else {
      date.setUTCMonth(date.getUTCMonth() + count * (unit === 'y' ? 12 : 1));
      // The month is shorter than the one that the date came from.
      if (date.getUTCDate() !== day) date.setUTCDate(0);
    }
  });
}

function startOf(ms: number, unit: TimeUnit, utc: boolean): number {
  return onCalendar(ms, utc, (date) => {
    const size = Math.min(DAY, UNITS_MS[unit]);
    date.setTime(Math.floor(date.getTime() / size) * size);
    // Weeks start on Monday.
    if (unit === 'w') date.setUTCDate(date.getUTCDate() - ((date.getUTCDay() + 6) % 7));
    if (unit === 'M' || unit === 'y') date.setUTCMonth(unit === 'y' ? 0 : date.getUTCMonth(), 1);
  });
}

/** Applies steps such as `-1d/d` to a time. For the end of a range, `/d` rounds to the end of the day. */
function shifted(ms: number, steps: string, utc: boolean, isEnd: boolean): number | undefined {
  if (!/^(([+-]\d{0,6}|\/)[smhdwMy]){0,8}$/.test(steps)) return undefined;
  let time = ms;
  for (const [, sign, count, letter] of steps.matchAll(/([+/-])(\d*)(.)/g)) {
    const unit = letter as TimeUnit;
    if (sign !== '/') time = added(time, Number(`${sign}${count || 1}`), unit, utc);
    else time = isEnd ? added(startOf(time, unit, utc), 1, unit, utc) - 1 : startOf(time, unit, utc);
  }
  return Number.isNaN(time) ? undefined : time;
}

/** Parses a time of a file: a date, or one like `now-1d/d`. */
export function fileTimeMs(text: string, nowMs: number, utc: boolean, isEnd: boolean): number | undefined {
  if (text.startsWith('now')) return shifted(nowMs, text.slice(3), utc, isEnd);
  return Date.parse(text) || undefined;
}

export interface DashboardTime extends Span {
  utc: boolean;
  /** Whether the range moves with the clock. */
  isRelative: boolean;
}

/** The range of a panel with `timeFrom` and `timeShift`, and the words that tell the reader. Throws if one is invalid. */
export function panelSpan(time: DashboardTime, timeFrom: string, timeShift: string): [Span, string] {
  let { fromMs, toMs }: Partial<Span> = time;
  const notes: string[] = [];
  const valid = (ms: number | undefined, key: string, given: string) => {
    if (ms === undefined)
      throw new Error(`The panel’s ${key} “${given}” is invalid. Use one like 1h or 1d/d.`);
    return ms;
  };
  // As in Grafana, zooming in overrides `timeFrom`.
  if (timeFrom && time.isRelative) {
    const from = timeFrom.startsWith('now') ? timeFrom : `now-${timeFrom}`;
    fromMs = valid(fileTimeMs(from, time.toMs, time.utc, false), 'timeFrom', timeFrom);
    // `now/d` is today, and `now-1d/d` is yesterday.
    if (/^now[^/]*\/.$/.test(from)) toMs = fileTimeMs(from, time.toMs, time.utc, true) ?? toMs;
    notes.push(from === timeFrom ? from : `last ${timeFrom}`);
  }
  if (timeShift) {
    fromMs = valid(shifted(fromMs, `-${timeShift}`, time.utc, false), 'timeShift', timeShift);
    toMs = valid(shifted(toMs, `-${timeShift}`, time.utc, true), 'timeShift', timeShift);
    notes.push(`${timeShift} earlier`);
  }
  return [
    { fromMs: valid(fromMs < toMs ? fromMs : undefined, 'timeFrom', timeFrom), toMs },
    notes.join(', '),
  ];
}
