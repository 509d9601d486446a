// Parsing and formatting of times and durations. Times are relative or absolute, in the browser's time zone or UTC.

import { ROUTES } from './routes';
import { Store, useStore } from './store';
import { now, setParams, useUrlState } from './url_state';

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

/** Parses `now`, `2026-12-21 14:05` or `14:05`, optionally plus or minus a duration, as in `now-6h`. */
export function timeMs(text: string, nowMs: number, utc: boolean): number | undefined {
  const trimmed = text.trim();
  const moved = /^(.+?)\s*([+-])\s*((?:\d+(?:\.\d+)?(?:ms|[smhdwy]))+)$/.exec(trimmed);
  if (moved) {
    const from = timeMs(moved[1] ?? '', nowMs, utc);
    const by = durationMs(moved[3] ?? '');
    return from === undefined || by === undefined ? undefined : from + (moved[2] === '-' ? -by : by);
  }
  if (trimmed === 'now') return nowMs;
  if (/^\d{9,13}(\.\d+)?$/.test(trimmed)) return Number(trimmed) * (trimmed.length > 11 ? 1 : 1e3);
  const clock = /^(\d{1,2}):(\d{2})(?::(\d{2}))?$/.exec(trimmed);
  const day = clock ? dayText(nowMs, utc) : '';
  const full = clock
    ? `${day}T${trimmed.padStart(trimmed.length === 4 || trimmed.length === 7 ? trimmed.length + 1 : 0, '0')}`
    : trimmed;
  const iso = full.replace(' ', 'T');
  if (!/^\d{4}-\d{2}-\d{2}/.test(iso)) return undefined;
  const zoned = /(Z|[+-]\d{2}:?\d{2})$/.test(iso.slice(10));
  const whole = iso.length === 10 ? `${iso}T00:00` : iso;
  const parsed = Date.parse(zoned || !utc ? whole : `${whole}Z`);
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
  const toMs = timeMs(to, nowMs, utc);
  const fromMs = timeMs(from, nowMs, utc);
  if (fromMs === undefined || toMs === undefined || fromMs >= toMs) return undefined;
  return { fromMs, toMs };
}

const pad = (value: number, digits = 2) => String(value).padStart(digits, '0');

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

export interface TimeRange extends Span {
  /** The start as it is written in the URL. */
  from: string;
  to: string;
  utc: boolean;
}

/** Overrides the route's time range and refresh interval while it is set. The URL overrides both. */
export const viewDefaults = new Store<{ from?: string; to?: string; refresh?: string } | undefined>(
  undefined,
);

/** A view that has a time range sets this to false while it shows nothing that depends on it. */
export const timeControls = new Store(true);

/** The time range of all charts in the view. */
export function useTimeRange(): TimeRange {
  const { view, params } = useUrlState();
  const nowMs = useStore(now);
  const utc = params.get('tz') === 'utc';
  const defaults = useStore(viewDefaults);
  const from = params.get('from') ?? defaults?.from ?? ROUTES[view].from ?? 'now-1h';
  // The default end belongs to the default start: `from=now-1h` alone always means the last hour.
  const to = params.get('to') ?? (params.has('from') ? undefined : defaults?.to) ?? 'now';
  const span = spanOf(from, to, nowMs, utc) ?? { fromMs: nowMs - 3_600e3, toMs: nowMs };
  return { ...span, from, to, utc };
}

/** Changes the time range. This adds a history entry, so the Back button undoes it. */
export function zoomTo({ fromMs, toMs }: Span) {
  // Zoom in no further than 10 s.
  const grow = Math.max(0, (10e3 - (toMs - fromMs)) / 2);
  const iso = (ms: number) => new Date(Math.round(ms / 1e3) * 1e3).toISOString().replace('.000', '');
  setParams({ from: iso(fromMs - grow), to: iso(toMs + grow) });
}
