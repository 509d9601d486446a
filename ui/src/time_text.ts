// Parsing and formatting of times and durations. Times are relative or absolute, in the browser's time zone or UTC.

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

/** `5400000` as `1h30m`. */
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

/** The setters and getters of `Date` for one time zone. */
const zoned = (date: Date, utc: boolean) => {
  const zone = utc ? 'UTC' : '';
  type Field = 'Month' | 'Date' | 'Hours' | 'Minutes' | 'Seconds' | 'Milliseconds';
  return {
    get: (field: Field | 'Day') => date[`get${zone}${field}`](),
    set: (field: Field, value: number) => date[`set${zone}${field}`](value),
  };
};

/** Adds months. 31 March less a month is the last day of February. */
function addMonths(ms: number, months: number, utc: boolean): number {
  const date = new Date(ms);
  const { get, set } = zoned(date, utc);
  const day = get('Date');
  set('Month', get('Month') + months);
  return get('Date') === day ? date.getTime() : set('Date', 0);
}

/** The first millisecond of the calendar unit in which `ms` lies, or its last one. A week starts on Monday. */
function rounded(ms: number, unit: string, utc: boolean, up: boolean): number {
  const date = new Date(ms);
  const { get, set } = zoned(date, utc);
  const clock = ['Milliseconds', 'Seconds', 'Minutes', 'Hours'] as const;
  const within = 'smh'.indexOf(unit);
  for (const field of within < 0 ? clock : clock.slice(0, within + 1)) set(field, 0);
  const months = MONTHS[unit];
  if (months) {
    set('Date', 1);
    set('Month', get('Month') - (get('Month') % months) + (up ? months : 0));
  } else if (unit === 'w') set('Date', get('Date') - ((get('Day') + 6) % 7) + (up ? 7 : 0));
  else if (up && unit === 'd') set('Date', get('Date') + 1);
  else if (up) date.setTime(date.getTime() + (UNITS[unit] ?? 0));
  return date.getTime() - (up ? 1 : 0);
}

/** `timeMs` calls itself for each operation in a text. */
const MAX_TIME_LENGTH = 100;
/** The year 9999. Later times can't be written in RFC 3339. */
const MAX_TIME_MS = 253_402e9;

/**
 * Parses `now`, `2026-12-21 14:05`, `14:05`, or seconds or milliseconds since 1970. Operations may follow as in Grafana:
 * `now-6h`, `now-1M`, `now-1d/d`. With `isEnd`, `/d` means the end of the day instead of its start.
 */
export function timeMs(text: string, nowMs: number, utc: boolean, isEnd = false): number | undefined {
  const trimmed = text.trim();
  if (trimmed.length > MAX_TIME_LENGTH) return undefined;
  const [, base, unit, sign, amount = ''] =
    /^(.+?)\s*(?:\/([smhdwMQy])|([+-])\s*(\d+[MQ]|(?:\d+(?:\.\d+)?(?:ms|[smhdwy]))+))$/.exec(trimmed) ?? [];
  if (base) {
    const from = timeMs(base, nowMs, utc, isEnd);
    if (from === undefined) return undefined;
    const direction = sign === '-' ? -1 : 1;
    const months = /^\d+[MQy]$/.test(amount) && Number.parseInt(amount, 10) * (MONTHS[amount.slice(-1)] ?? 0);
    let ms = from + direction * (durationMs(amount) ?? 0);
    if (unit) ms = rounded(from, unit, utc, isEnd);
    else if (months) ms = addMonths(from, direction * months, utc);
    return ms >= 0 && ms <= MAX_TIME_MS ? ms : undefined;
  }
  if (trimmed === 'now') return nowMs;
  if (/^\d{9,13}(\.\d+)?$/.test(trimmed)) return Number(trimmed) * (Number(trimmed) >= 1e11 ? 1 : 1e3);
  const clock = /^(\d{1,2}):(\d{2})(?::(\d{2}))?$/.exec(trimmed);
  const day = clock ? dayText(nowMs, utc) : '';
  const full = clock
    ? `${day}T${trimmed.padStart(trimmed.length === 4 || trimmed.length === 7 ? trimmed.length + 1 : 0, '0')}`
    : trimmed;
  const iso = full.replace(' ', 'T');
  if (!/^\d{4}-\d{2}-\d{2}/.test(iso)) return undefined;
  const hasZone = /(Z|[+-]\d{2}:?\d{2})$/.test(iso.slice(10));
  const whole = iso.length === 10 ? `${iso}T00:00` : iso;
  const parsed = Date.parse(hasZone || !utc ? whole : `${whole}Z`);
  if (Number.isNaN(parsed)) return undefined;
  // A time of day that is still in the future means yesterday.
  return clock && parsed > nowMs ? parsed - 86_400e3 : parsed;
}

export interface Span {
  fromMs: number;
  toMs: number;
}

/** Parses a time range, or returns undefined if it is invalid or empty. */
export function spanOf(from: string, to: string, nowMs: number, utc: boolean): Span | undefined {
  const toMs = timeMs(to, nowMs, utc, true);
  const fromMs = timeMs(from, nowMs, utc);
  if (fromMs === undefined || toMs === undefined || fromMs >= toMs) return undefined;
  return { fromMs, toMs };
}

export const pad = (value: number, digits = 2) => String(value).padStart(digits, '0');

function parts(ms: number, utc: boolean) {
  const date = new Date(utc ? ms : ms - new Date(ms).getTimezoneOffset() * 60e3);
  return {
    day: `${date.getUTCFullYear()}-${pad(date.getUTCMonth() + 1)}-${pad(date.getUTCDate())}`,
    minute: `${pad(date.getUTCHours())}:${pad(date.getUTCMinutes())}`,
    second: pad(date.getUTCSeconds()),
  };
}

export function dayText(ms: number, utc: boolean): string {
  return parts(ms, utc).day;
}

export function clockText(ms: number, utc: boolean): string {
  const { minute, second } = parts(ms, utc);
  return `${minute}:${second}`;
}

/** Formats a time so that `timeMs` can parse it again. */
export function timeText(ms: number, utc: boolean): string {
  const { day, minute, second } = parts(ms, utc);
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
