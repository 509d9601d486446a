// Points in time, in the patterns of moment.js that dashboards use.

import { pad } from '../../time_text';
import { offsetMs, type Zone } from '../../zone';

const MONTHS = 'January February March April May June July August September October November December';
const DAYS = 'Sunday Monday Tuesday Wednesday Thursday Friday Saturday';
const TOKENS = /\[[^\]]{0,100}\]|YYYY|YY|M{1,4}|Do|DD?|d{3,4}|HH?|hh?|mm?|ss?|S{1,3}|ZZ?|[aAXx]/g;

export const ISO = 'YYYY-MM-DD HH:mm:ss';

export const INVALID = 'Invalid date';
export const isInvalid = (ms: number) => Number.isNaN(new Date(ms).getTime());

export function dateText(ms: number, pattern: string, zone: Zone): string {
  const offset = offsetMs(ms, zone) / 60e3;
  const date = new Date(ms + offset * 60e3);
  if (isInvalid(date.getTime())) return INVALID;
  const [day, hour] = [date.getUTCDate(), date.getUTCHours()];
  const numbers: Record<string, number> = {
    M: date.getUTCMonth() + 1,
    D: day,
    H: hour,
    h: hour % 12 || 12,
    m: date.getUTCMinutes(),
    s: date.getUTCSeconds(),
    X: Math.floor(ms / 1e3),
    x: Math.floor(ms),
  };
  const month = MONTHS.split(' ')[date.getUTCMonth()] ?? '';
  const weekday = DAYS.split(' ')[date.getUTCDay()] ?? '';
  const ahead = `${offset < 0 ? '-' : '+'}${pad(Math.floor(Math.abs(offset) / 60))}:${pad(Math.abs(offset) % 60)}`;
  const words: Record<string, string> = {
    YYYY: pad(date.getUTCFullYear(), 4),
    YY: pad(date.getUTCFullYear() % 100),
    MMMM: month,
    MMM: month.slice(0, 3),
    dddd: weekday,
    ddd: weekday.slice(0, 3),
    Do: `${day}${(Math.floor(day / 10) !== 1 && ['th', 'st', 'nd', 'rd'][day % 10]) || 'th'}`,
    a: hour < 12 ? 'am' : 'pm',
    A: hour < 12 ? 'AM' : 'PM',
    Z: ahead,
    ZZ: ahead.replace(':', ''),
  };
  return pattern.replace(TOKENS, (token) => {
    if (token[0] === '[') return token.slice(1, -1);
    if (token[0] === 'S') return pad(date.getUTCMilliseconds(), 3).slice(0, token.length);
    return words[token] ?? pad(numbers[token.charAt(0)] ?? 0, token.length);
  });
}

/** Each unit has its length in seconds, and the count from which the next unit is used. */
const RELATIVE = [
  ['a minute', 'minutes', 60, 45],
  ['an hour', 'hours', 3_600, 22],
  ['a day', 'days', 86_400, 26],
  ['a month', 'months', 2_629_746, 11],
  ['a year', 'years', 31_556_952, Infinity],
] as const;

/** `3 hours ago` or `in a day`. */
export function fromNow(ms: number, nowMs: number): string {
  if (isInvalid(ms)) return INVALID;
  const seconds = Math.abs(ms - nowMs) / 1e3;
  const [one, many, size] = RELATIVE.find((unit) => Math.round(seconds / unit[2]) < unit[3]) ?? RELATIVE[4];
  const count = Math.round(seconds / size);
  const length = seconds < 45 ? 'a few seconds' : count <= 1 ? one : `${count} ${many}`;
  return ms > nowMs ? `in ${length}` : `${length} ago`;
}
