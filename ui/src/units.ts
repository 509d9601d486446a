// Values with their units, short enough for an axis.

export type Unit = 'plain' | 'bytes' | 'bytes/s' | 'seconds' | 'ratio' | '/s' | 'time';

const LARGE = ['', 'k', 'M', 'G', 'T', 'P', 'E'];
const BINARY = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB', 'EiB'];

/** Formats with three significant digits and no trailing zeros. */
function digits(value: number): string {
  const indexes = Math.max(0, 2 - Math.floor(Math.log10(Math.max(1, Math.abs(value)))));
  const text = value.toFixed(indexes);
  return text.includes('.') ? text.replace(/\.?0+$/, '') : text;
}

function scaled(value: number, base: number, names: string[], gap: string): string {
  const power = Math.min(names.length - 1, Math.floor(Math.log(Math.abs(value)) / Math.log(base) + 1e-9));
  if (power <= 0) return `${small(value)}${names[0] ? gap + names[0] : ''}`;
  return `${digits(value / base ** power)}${gap}${names[power]}`;
}

function small(value: number): string {
  const size = Math.abs(value);
  if (size === 0 || size >= 1) return digits(value);
  if (size >= 1e-3) return String(Number(value.toPrecision(3)));
  return value.toExponential(1).replace('.0e', 'e');
}

function seconds(value: number): string {
  const size = Math.abs(value);
  if (size === 0) return '0 s';
  if (size < 1e-3) return `${digits(value * 1e6)} µs`;
  if (size < 1) return `${digits(value * 1e3)} ms`;
  if (size < 120) return `${digits(value)} s`;
  if (size < 7_200) return `${digits(value / 60)} min`;
  if (size < 172_800) return `${digits(value / 3_600)} h`;
  return `${digits(value / 86_400)} d`;
}

/** Formats a value with its unit. */
export function formatValue(value: number, unit: Unit = 'plain'): string {
  if (Number.isNaN(value)) return 'NaN';
  if (!Number.isFinite(value)) return value > 0 ? '+Inf' : '−Inf';
  const text = shown(value, unit);
  return text.startsWith('-') ? `−${text.slice(1)}` : text;
}

function shown(value: number, unit: Unit): string {
  switch (unit) {
    case 'bytes':
      return value === 0 ? '0 B' : scaled(value, 1024, BINARY, ' ');
    case 'bytes/s':
      return value === 0 ? '0 B/s' : `${scaled(value, 1024, BINARY, ' ')}/s`;
    case 'seconds':
      return seconds(value);
    case 'ratio':
      return `${digits(value * 100)} %`;
    case '/s':
      return value === 0 ? '0/s' : `${scaled(value, 1000, LARGE, '')}/s`;
    case 'time':
      // `toJSON` returns null for a date that is out of range.
      return new Date(value * 1e3).toJSON()?.slice(0, 16).replace('T', ' ') ?? shown(value, 'plain');
    default:
      return value === 0 ? '0' : scaled(value, 1000, LARGE, '');
  }
}

/** Histograms of seconds. The latency of spans has Tempo's name, which lacks the unit. */
const IN_SECONDS = /_seconds|traces_spanmetrics_latency/;

/** Guesses the unit of a query's values from the metric names in it. */
export function unitOf(expression: string, response: { heat?: unknown; rows: { max: number }[] }): Unit {
  const isRate = /\b(i?rate|deriv)\s*\(/.test(expression);
  // A histogram's name tells the unit of its bounds; its values are counts.
  if (response.heat) return isRate ? '/s' : 'plain';
  const isCount = /^\s*(count|group|absent|changes|resets)\b/.test(expression);
  if (isCount || /[*/]/.test(expression.replace(/"[^"]*"|\[[^\]]*\]/g, ''))) return 'plain';
  if (/histogram_quantile/.test(expression)) return IN_SECONDS.test(expression) ? 'seconds' : 'plain';
  if (/_bytes(_total|_sum|_bucket)?\b/.test(expression)) return isRate ? 'bytes/s' : 'bytes';
  if (/_ratio\b/.test(expression)) return 'ratio';
  if (/_timestamp_seconds/.test(expression)) return 'time';
  // A boot time is a timestamp, but a response time is a duration. Only the values tell them apart.
  if (/_time_seconds\b/.test(expression) && response.rows.some(({ max }) => max > 1e8)) return 'time';
  if (/_seconds(_total|_sum)?\b/.test(expression)) return isRate ? 'plain' : 'seconds';
  return isRate ? '/s' : 'plain';
}

/** Guesses the unit of a histogram's bucket bounds. */
export function boundUnitOf(expression: string): Unit {
  if (IN_SECONDS.test(expression)) return 'seconds';
  return /_bytes/.test(expression) ? 'bytes' : 'plain';
}

/** With a thousands separator that can't be taken for a decimal point. */
export function count(value: number): string {
  return String(Math.round(value)).replace(/\B(?=(\d{3})+$)/g, ' ');
}

/** `1 node`, `2 nodes`. */
export function plural(value: number, one: string, more = `${one}s`): string {
  return `${count(value)} ${value === 1 ? one : more}`;
}
