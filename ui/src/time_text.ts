// Parsing and formatting of times and durations. Times are relative or absolute, in any time zone.

import { fromWallMs, wallMs, type Zone } from './zone';

const UNITS: Record<string, number> = {
  ms: 1,
  s: 1e3,
  m: 60e3,
  h: 3_600e3,
  d: 86_400e3,
  w: 7 * 86_400e3,
  y: 365 * 86_400e3,
};

/** Parses a duration such as `1h30m` into milliseconds, or returns undefined. */
export function durationMs(text: string): number | undefined {
  if (!/^(\d+(\.\d+)?(ms|[smhdwy]))+$/.test(text)) return undefined;
  let total = 0;
  for (const [, count, unit] of text.matchAll(/(\d+(?:\.\d+)?)(ms|[smhdwy])/g)) {
    total += Number(count) * (UNITS[unit ?? ''] ?? 0);
  }
  return total;
}

/** Formats milliseconds as a duration: `5400000` becomes `1h30m`. */
export function durationText(ms: number): string {
  let left = Math.round(ms);
  if (left < 1e3) return `${left}ms`;
  let text = '';
  for (const unit of ['d', 'h', 'm', 's']) {
    const size = UNITS[unit] ?? 1;
    const count = Math.floor(left / size);
    left -= count * size;
    if (count > 0) text += `${count}${unit}`;
  }
  return text;
}

/** The calendar units of Grafana's time expressions that are whole months. */
const MONTHS: Record<string, number> = { M: 1, Q: 3, y: 12 };

/** Where weeks and fiscal years begin. */
export interface Calendar {
  /** 0 is Sunday. */
  weekStart: number;
  /** 0 is January. */
  fiscalMonth: number;
}

const USUAL: Calendar = { weekStart: 1, fiscalMonth: 0 };

/**
 * Applies `change` to the wall-clock time in a zone, and returns the resulting time. `change` must use the
 * UTC methods of its date.
 */
function changed(ms: number, zone: Zone, change: (date: Date) => void): number {
  const date = new Date(wallMs(ms, zone));
  change(date);
  return fromWallMs(date.getTime(), zone);
}

/**
 * Adds months. A day that the new month lacks becomes its last day: one month before 31 March is the last day
 * of February.
 */
function addMonths(date: Date, months: number) {
  const day = date.getUTCDate();
  date.setUTCMonth(date.getUTCMonth() + months);
  if (date.getUTCDate() !== day) date.setUTCDate(0);
}

/**
 * Returns the first millisecond of the calendar unit in which `ms` lies, or the last one if `up` is set. The
 * units `fQ` and `fy` are the fiscal quarter and year.
 */
function rounded(ms: number, unit: string, zone: Zone, up: boolean, calendar: Calendar): number {
  const size = UNITS[unit] ?? 0;
  // When daylight saving time ends, a wall-clock hour occurs twice. So these units are rounded by arithmetic,
  // and not through the wall-clock time.
  if ('smh'.includes(unit)) return ms - (wallMs(ms, zone) % size) + (up ? size - 1 : 0);
  const months = MONTHS[unit.slice(-1)];
  const start = changed(ms, zone, (date) => {
    date.setUTCHours(0, 0, 0, 0);
    const [month, day] = [date.getUTCMonth(), date.getUTCDate()];
    const first = unit.startsWith('f') ? calendar.fiscalMonth : 0;
    if (months) date.setUTCMonth(month - ((month - first + 12) % months) + (up ? months : 0), 1);
    else if (unit === 'w')
      date.setUTCDate(day - ((date.getUTCDay() - calendar.weekStart + 7) % 7) + (up ? 7 : 0));
    else if (up) date.setUTCDate(day + 1);
  });
  return start - (up ? 1 : 0);
}

/** As in Grafana, whole days, weeks and months keep the time of day across a change of daylight saving time. */
function moved(ms: number, amount: string, direction: number, zone: Zone): number {
  const [, count = '', unit = ''] = /^(\d*)([dwMQy])$/.exec(amount) ?? [];
  if (!unit) return ms + direction * (durationMs(amount.replace(/^\D/, '1$&')) ?? 0);
  const [times, months] = [direction * Number(count || 1), MONTHS[unit]];
  return changed(ms, zone, (date) =>
    months ? addMonths(date, times * months) : date.setTime(date.getTime() + times * (UNITS[unit] ?? 0)),
  );
}

/** The length of a text is limited, because `timeMs` calls itself for each operation in it. */
const MAX_TIME_LENGTH = 100;
/** The year 9999. Later times can't be written in RFC 3339. */
const MAX_TIME_MS = 253_402e9;

/**
 * Parses `now`, `2026-12-21 14:05`, `14:05`, or seconds or milliseconds since 1970. Operations may follow as in Grafana:
 * `now-6h`, `now-1M`, `now-1d/d`. With `isEnd`, `/d` means the end of the day instead of its start.
 */
export function timeMs(
  text: string,
  nowMs: number,
  zone: Zone,
  isEnd = false,
  calendar = USUAL,
): number | undefined {
  const trimmed = text.trim();
  if (trimmed.length > MAX_TIME_LENGTH) return undefined;
  const [, base, unit, sign, amount = ''] =
    /^(.+?)\s*(?:\/([smhdwM]|f?[Qy])|([+-])\s*(\d*[smhdwMQy]|(?:\d+(?:\.\d+)?(?:ms|[smhdwy]))+))$/.exec(
      trimmed,
    ) ?? [];
  if (base) {
    const from = timeMs(base.replace(/\|\|$/, ''), nowMs, zone, isEnd, calendar);
    if (from === undefined) return undefined;
    const ms = unit
      ? rounded(from, unit, zone, isEnd, calendar)
      : moved(from, amount, sign === '-' ? -1 : 1, zone);
    return ms >= 0 && ms <= MAX_TIME_MS ? ms : undefined;
  }
  if (trimmed === 'now') return nowMs;
  if (/^\d{9,13}(\.\d+)?$/.test(trimmed)) return Number(trimmed) * (Number(trimmed) >= 1e11 ? 1 : 1e3);
  const clock = /^(\d{1,2}):(\d{2})(?::(\d{2}))?$/.exec(trimmed);
  const day = clock ? dayText(nowMs, zone) : '';
  const full = clock
    ? `${day}T${trimmed.padStart(trimmed.length === 4 || trimmed.length === 7 ? trimmed.length + 1 : 0, '0')}`
    : trimmed;
  // Grafana's links may have dates and times without separators, so the separators are inserted.
  const iso = full
    .replace(' ', 'T')
    .replace(/^(\d{4})(\d\d)(\d\d)(?=T|$)/, '$1-$2-$3')
    .replace(/T(\d\d)(\d\d)(\d\d)$/, 'T$1:$2:$3');
  if (!/^\d{4}-\d{2}-\d{2}/.test(iso)) return undefined;
  const hasZone = /(Z|[+-]\d{2}:?\d{2})$/.test(iso.slice(10));
  const whole = iso.length === 10 ? `${iso}T00:00` : iso;
  const parsed = hasZone ? Date.parse(whole) : fromWallMs(Date.parse(`${whole}Z`), zone);
  if (Number.isNaN(parsed)) return undefined;
  // A time of day that is still in the future means yesterday.
  return clock && parsed > nowMs ? parsed - 86_400e3 : parsed;
}

export interface Span {
  fromMs: number;
  toMs: number;
}

/** Parses a time range, or returns undefined if it is invalid or empty. */
export function spanOf(
  from: string,
  to: string,
  nowMs: number,
  zone: Zone,
  calendar = USUAL,
): Span | undefined {
  const toMs = timeMs(to, nowMs, zone, true, calendar);
  const fromMs = timeMs(from, nowMs, zone, false, calendar);
  if (fromMs === undefined || toMs === undefined || fromMs >= toMs) return undefined;
  return { fromMs, toMs };
}

export const pad = (value: number, digits = 2) => String(value).padStart(digits, '0');

function parts(ms: number, zone: Zone) {
  const date = new Date(wallMs(ms, zone));
  return {
    day: `${date.getUTCFullYear()}-${pad(date.getUTCMonth() + 1)}-${pad(date.getUTCDate())}`,
    minute: `${pad(date.getUTCHours())}:${pad(date.getUTCMinutes())}`,
    second: pad(date.getUTCSeconds()),
  };
}

export function dayText(ms: number, zone: Zone): string {
  return parts(ms, zone).day;
}

export function clockText(ms: number, zone: Zone): string {
  const { minute, second } = parts(ms, zone);
  return `${minute}:${second}`;
}

/** Formats a time so that `timeMs` can parse it again. */
export function timeText(ms: number, zone: Zone): string {
  const { day, minute, second } = parts(ms, zone);
  return `${day} ${minute}${second === '00' ? '' : `:${second}`}`;
}

/** A length of time in its largest unit: `3 hours`. */
export function lengthText(ms: number): string {
  for (const [unit, name] of [
    ['d', 'day'],
    ['h', 'hour'],
    ['m', 'minute'],
  ] as const) {
    const count = Math.floor(ms / (UNITS[unit] ?? 1));
    if (count > 0) return `${count} ${name}${count === 1 ? '' : 's'}`;
  }
  return 'less than a minute';
}
