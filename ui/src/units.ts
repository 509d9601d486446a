// Values with their units, short enough for an axis.

import { byPowers, bySizes, magnitude, rounded, type Scaled, type Size } from './scaling';
import { traceFunctionOf } from './trace_metrics';

export type Unit = 'plain' | 'bytes' | 'bytes/s' | 'seconds' | 'ratio' | '/s' | 'time';

export const isBytes = (unit: Unit) => unit === 'bytes' || unit === 'bytes/s';

const LARGE = ['', 'k', 'M', 'G', 'T', 'P', 'E'];
const BINARY = [' B', ' KiB', ' MiB', ' GiB', ' TiB', ' PiB', ' EiB'];
const SECONDS: Size[] = [
  [' µs', 1e-6],
  [' ms', 1e-3],
  [' s', 1],
  [' min', 60, 120],
  [' h', 3_600, 7_200],
  [' d', 86_400, 172_800],
];

/** The significant digits of a value, unless more are asked for. */
const PRECISION = 3;
/** A double has no more reliable digits than this. */
const MAX_PRECISION = 15;

/**
 * Writes an amount with `precision` significant digits and no trailing zeros. An amount below `least` gets an
 * exponent.
 */
function written([amount, name]: Scaled, precision: number, least = 1e-3): string {
  if (amount !== 0 && Math.abs(amount) < least)
    return amount.toExponential(precision - 2).replace(/\.?0*e/, 'e') + name;
  return rounded(amount, Math.max(0, precision - 1 - magnitude(amount || 1))) + name;
}

/** Formats a value with its unit, rounded to `precision` significant digits. */
export function formatValue(value: number, unit: Unit = 'plain', precision = PRECISION): string {
  if (Number.isNaN(value)) return 'NaN';
  if (!Number.isFinite(value)) return value > 0 ? '+Inf' : '−Inf';
  const text = shown(value, unit, precision);
  return text.startsWith('-') ? `−${text.slice(1)}` : text;
}

function shown(value: number, unit: Unit, precision: number): string {
  switch (unit) {
    case 'bytes':
      return written(byPowers(value, 1024, BINARY), precision);
    case 'bytes/s':
      return `${shown(value, 'bytes', precision)}/s`;
    case 'seconds':
      return written(bySizes(value, SECONDS), precision);
    case 'ratio': {
      // A tiny share is rounded to 0 %.
      const percent = Math.abs(value) < 0.01 ? rounded(value * 100, precision - 1) : value * 100;
      return written([percent, ' %'], precision, 0);
    }
    case '/s':
      // One event per hour is a common rate, so small rates are written without an exponent.
      return `${written(byPowers(value, 1000, LARGE), precision, 1e-6)}/s`;
    case 'time': {
      // `toJSON` returns null for a date that is out of range.
      const date = new Date(value * 1e3).toJSON()?.slice(0, precision > PRECISION ? 19 : 16);
      return date?.replace('T', ' ') ?? shown(value, 'plain', precision);
    }
    default:
      return written(byPowers(value, 1000, LARGE), precision);
  }
}

/**
 * Formats a rate per second, minute, hour or day. It uses the first of these units in which the rate is at
 * least 1.
 */
export function rateText(perSecond: number): string {
  const units = [
    ['s', 1],
    ['min', 60],
    ['h', 3_600],
  ] as const;
  const [name, seconds] = units.find(([, size]) => perSecond === 0 || perSecond * size >= 0.9995) ?? [
    'day',
    86_400,
  ];
  return `${formatValue(perSecond * seconds)}/${name}`;
}

/** A value with all its digits, as PromQL reads it. */
export const exactValue = (value: number) => String(value).replace(/^I/, '+I').replace('inity', '');

/** The labels of an axis, with as many digits as it takes to tell them apart. */
export function tickTexts(ticks: number[], unit: Unit): string[] {
  for (let precision = PRECISION; precision <= MAX_PRECISION; precision++) {
    const texts = ticks.map((tick) => formatValue(tick, unit, precision));
    if (new Set(texts).size === ticks.length) return texts;
  }
  return ticks.map(exactValue);
}

/**
 * Matches the names of histograms whose unit is seconds. The latency of spans is listed separately, because
 * Tempo's name for it lacks the unit.
 */
const IN_SECONDS = /_seconds|traces_spanmetrics_latency/;

/** The unit of what a TraceQL metrics query aggregates. As in Tempo, some functions leave some durations in nanoseconds. */
function operandUnitOf({ name, operand }: { name: string; operand: string }): Unit {
  const hasBuckets = /^(quantile|histogram)/.test(name);
  const isOtherDuration = /^(trace:duration|traceDuration|event:timeSinceStart)$/.test(operand);
  return /^(span:)?duration$/.test(operand) || (hasBuckets && isOtherDuration) ? 'seconds' : 'plain';
}

/** Guesses the unit of a query's values from the metric names in it. */
export function unitOf(expression: string, response: { heat?: unknown; rows: { max: number }[] }): Unit {
  const traced = traceFunctionOf(expression);
  if (traced?.name === 'rate') return '/s';
  if (traced) return /^(histogram|compare)/.test(traced.name) ? 'plain' : operandUnitOf(traced);
  const isRate = /\b(i?rate|deriv)\s*\(/.test(expression);
  // A histogram's name tells the unit of its bounds; its values are counts.
  if (response.heat) return isRate ? '/s' : 'plain';
  const isCount = /^\s*(count|group|absent|changes|resets)\b/.test(expression);
  if (isCount || /[*/]/.test(expression.replace(/"[^"]*"|\[[^\]]*\]/g, ''))) return 'plain';
  if (/histogram_quantile/.test(expression)) return IN_SECONDS.test(expression) ? 'seconds' : 'plain';
  if (/_bytes(_total|_sum|_bucket)?\b/.test(expression)) return isRate ? 'bytes/s' : 'bytes';
  if (/_ratio\b/.test(expression)) return 'ratio';
  // A boot time is a timestamp, but a response time and an age are durations. Only the values tell them apart.
  if (/_time(stamp)?_seconds\b/.test(expression) && response.rows.some(({ max }) => max > 1e8)) return 'time';
  if (/_seconds(_total|_sum)?\b/.test(expression)) return isRate ? 'plain' : 'seconds';
  return isRate ? '/s' : 'plain';
}

/** Guesses the unit of a histogram's bucket bounds. */
export function boundUnitOf(expression: string): Unit {
  const traced = traceFunctionOf(expression);
  if (traced) return operandUnitOf(traced);
  if (IN_SECONDS.test(expression)) return 'seconds';
  return /_bytes/.test(expression) ? 'bytes' : 'plain';
}

/** Formats a count, with a thousands separator that can't be mistaken for a decimal point. */
export function count(value: number): string {
  return String(Math.round(value)).replace(/\B(?=(\d{3})+$)/g, ' ');
}

/** `1 node`, `2 nodes`. */
export function plural(value: number, one: string, more = `${one}s`): string {
  return `${count(value)} ${value === 1 ? one : more}`;
}
