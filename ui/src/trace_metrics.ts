// TraceQL metrics queries: how they are recognised and requested, and their results in the shape of PromQL's.

import type { Labels } from './api';
import type {
  Sample,
  Series,
  TempoInstantSeriesResponse,
  TempoRangeSeries,
  TempoRangeSeriesResponse,
} from './openapi';
import type { Exemplar } from './traces/exemplars';
import { traceIdOf } from './traces/ids';

/** The label with the upper bound of a bucket of `histogram_over_time`. Its counts are not cumulative. */
export const BUCKET = '__bucket';
/** The label of a series of `quantile_over_time`. */
const QUANTILE = 'p';
/**
 * The number of steps of a TraceQL query. Each step counts the spans in it, so steps shorter than Tempo's
 * default would show mostly noise.
 */
export const TRACE_STEPS = 240;

export type TraceMetrics = TempoRangeSeriesResponse | TempoInstantSeriesResponse;
export type TracedSeries = Series & { exemplars?: Exemplar[] };

/** Matches a string or a comment. The closing quote of a string may be missing. */
const STRING_OR_COMMENT = /"(?:[^"\\]|\\[\s\S])*"?|'(?:[^'\\]|\\[\s\S])*'?|`[^`]*`?|(?:#|\/\/).*/g;

/** A query without its strings and comments. */
export const codeOf = (query: string) => query.replace(STRING_OR_COMMENT, ' ');

/**
 * The function of a TraceQL metrics query and its first argument. PromQL has `|` only in strings and comments.
 * `quorate dashboards check` applies the same rule.
 */
export function traceFunctionOf(query: string): { name: string; operand: string } | undefined {
  const [, name, operand = ''] =
    /\|\s*(rate|compare|[a-z]+_over_time)\s*\(\s*([\w:.]*)/.exec(codeOf(query)) ?? [];
  return name ? { name, operand } : undefined;
}

export const isTraceMetrics = (query: string) => !!traceFunctionOf(query);

/** The times of a query, in seconds. An instant query has no step. */
interface Range {
  start: number;
  end: number;
  step?: number;
}

/**
 * Returns the URL of a TraceQL metrics query. `params` are those that PromQL's route of the same name takes.
 */
export function traceMetricsUrl(path: string, params: Record<string, unknown> & Range): string {
  // Tempo's API refuses an empty time range, so the range is made at least one step long.
  const start = Math.min(params.start, params.end - (params.step ?? 0));
  const given = Object.entries({ ...params, start }).flatMap(([name, value]) =>
    value === undefined ? [] : [[name === 'query' ? 'q' : name, String(value)]],
  );
  return `./tempo/api/metrics/${path}?${new URLSearchParams(given)}`;
}

const labelsOf = (labels: TempoRangeSeries['labels']): Labels =>
  Object.fromEntries(labels.map(({ key, value }) => [key, String(Object.values(value)[0] ?? '')]));

const sampleOf = (ms: number, value: number | string): Sample => [
  ms / 1e3,
  String(value)
    .replace(/^Infinity/, '+Inf')
    .replace('inity', ''),
];

/**
 * Converts the series of a response to the shape of PromQL's. `endMs` is the time of an instant query, whose
 * response has no timestamps.
 */
export function traceSeriesOf({ series }: TraceMetrics, endMs = 0): TracedSeries[] {
  return series.map((one) => {
    const metric = labelsOf(one.labels);
    if ('value' in one) return { metric, value: sampleOf(endMs, one.value) };
    const exemplars = one.exemplars.map(({ labels, value, timestampMs }) => ({
      labels: metric,
      value: Number(value),
      atMs: Number(timestampMs),
      traceId: traceIdOf(labelsOf(labels)['trace:id'] ?? ''),
    }));
    // As in Tempo, a quantile is 0 only for a step without spans. Such samples are removed, because a chart
    // would show a drop.
    const samples = one.samples.filter(({ value }) => !(QUANTILE in metric && value === 0));
    return {
      metric,
      values: samples.map(({ timestampMs, value }) => sampleOf(Number(timestampMs), value)),
      exemplars,
    };
  });
}

/**
 * Returns the bounds of a histogram's buckets, each twice the previous one. The bounds of empty buckets are
 * included, although those have no series.
 */
export function bucketBoundsOf(all: Labels[]): number[] {
  const given = all.map((labels) => Number(labels[BUCKET]));
  if (given.length === 0 || !given.every((bound) => bound > 0 && Number.isFinite(bound))) return [];
  const [low, high] = [Math.min(...given), Math.max(...given)];
  return Array.from({ length: Math.round(Math.log2(high / low)) + 1 }, (_, at) => low * 2 ** at);
}
