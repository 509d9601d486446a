// Converts the response of a range query into the data of a chart and its table. Large responses are converted in a
// worker.

import type { Labels } from './api';
import type { HistogramSample, Sample, Series } from './openapi';
import { isDrawn, isListed, type SeriesSelection } from './selection';
import { BUCKET, bucketBoundsOf, type TracedSeries, type TraceMetrics, traceSeriesOf } from './trace_metrics';
import type { Exemplar } from './traces/exemplars';

/** The steps of a range query, in seconds. */
export interface Grid {
  start: number;
  step: number;
  count: number;
}

/** A value that is not finite, and the index of its step. */
interface NonFinite {
  at: number;
  value: 'NaN' | '+Inf' | '-Inf';
}

export interface Line {
  labels: Labels;
  /** The value at each step. A value is null if there is no sample, or if the sample can't be drawn. */
  values: (number | null)[];
  nonFinite: NonFinite[];
}

/** The summary statistics of a series. They are NaN if it has no finite value. */
export interface Row {
  labels: Labels;
  last: number;
  min: number;
  mean: number;
  max: number;
  /** The time of `last`, if the series has had no value since well before the last step. */
  endedMs?: number | undefined;
  /** The series' index in `lines`, if it is drawn. */
  line?: number;
}

/** The number of observations in each bucket at each step. */
export interface Heatmap {
  /** Upper bounds of the rows, in order. */
  bounds: number[];
  /** The counts, indexed by row and then by step. */
  cells: (number | null)[][];
}

/** A summary of the series that are not drawn, with one value for each step. */
export interface Rest {
  min: (number | null)[];
  max: (number | null)[];
  /** The sum of the positive values. */
  above: number[];
  /** The sum of the negative values. */
  below: number[];
}

export interface Matrix {
  grid: Grid;
  lines: Line[];
  rows: Row[];
  rest?: Rest;
  heat?: Heatmap;
  /** The exemplars of the drawn series of a TraceQL metrics query. PromQL's exemplars need a separate request. */
  exemplars?: Exemplar[];
  notes: string[];
}

export type NativeHistogram = HistogramSample[1];

interface Full extends Line, Row {
  peak: number;
  exemplars: Exemplar[];
}

/**
 * The maximum number of points in a chart. With more, the chart would redraw too slowly to follow the
 * pointer.
 */
const MAX_POINTS = 100_000;

/**
 * A series counts as ended if its last value is at least this much older than the last step. In a shorter
 * gap, newer samples may still be in transit.
 */
const ENDED_S = 60;

function read(series: TracedSeries, grid: Grid): Full {
  const values: (number | null)[] = new Array(grid.count).fill(null);
  const nonFinite: NonFinite[] = [];
  let [min, max, sum, numbers, last] = [Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY, 0, 0, Number.NaN];
  let lastAt = grid.count - 1;
  // Lines and tables show the count of a native histogram.
  const counts = (series.histograms ?? []).map(([time, { count }]): Sample => [time, count]);
  for (const [time, text] of series.values ?? counts) {
    const at = Math.round((time - grid.start) / grid.step);
    if (at < 0 || at >= grid.count) continue;
    const value =
      text === '+Inf' ? Number.POSITIVE_INFINITY : text === '-Inf' ? Number.NEGATIVE_INFINITY : Number(text);
    last = value;
    lastAt = at;
    if (!Number.isFinite(value)) {
      nonFinite.push({ at, value: Number.isNaN(value) ? 'NaN' : value > 0 ? '+Inf' : '-Inf' });
      continue;
    }
    values[at] = value;
    numbers++;
    sum += value;
    if (value < min) min = value;
    if (value > max) max = value;
  }
  const known = numbers > 0;
  return {
    labels: series.metric,
    values,
    nonFinite,
    last,
    endedMs:
      (grid.count - 1 - lastAt) * grid.step >= ENDED_S ? (grid.start + lastAt * grid.step) * 1e3 : undefined,
    min: known ? min : Number.NaN,
    mean: known ? sum / numbers : Number.NaN,
    max: known ? max : Number.NaN,
    exemplars: series.exemplars ?? [],
    peak: known ? max : Number.NEGATIVE_INFINITY,
  };
}

export function restOf(lines: Pick<Line, 'values'>[], count: number): Rest {
  const above: number[] = new Array(count).fill(0);
  const below: number[] = new Array(count).fill(0);
  const min: (number | null)[] = new Array(count).fill(null);
  const max: (number | null)[] = new Array(count).fill(null);
  for (const { values } of lines) {
    for (let at = 0; at < count; at++) {
      const value = values[at] ?? null;
      if (value === null) continue;
      const [low, high] = [min[at] ?? null, max[at] ?? null];
      if (low === null || value < low) min[at] = value;
      if (high === null || value > high) max[at] = value;
      const sums = value < 0 ? below : above;
      sums[at] = (sums[at] ?? 0) + value;
    }
  }
  return { min, max, above, below };
}

/** Builds a heatmap from a classic histogram: cumulative series that differ only in `le`. */
function classicHeatmap(lines: Line[], count: number): Heatmap | undefined {
  if (lines.length < 3) return undefined;
  const rest = ({ le: _, ...others }: Labels) => JSON.stringify(Object.entries(others).sort());
  const first = rest(lines[0]?.labels ?? {});
  if (!lines.every((line) => line.labels['le'] !== undefined && rest(line.labels) === first))
    return undefined;
  const bound = (line: Line) =>
    line.labels['le'] === '+Inf' ? Number.POSITIVE_INFINITY : Number(line.labels['le']);
  const sorted = [...lines].sort((a, b) => bound(a) - bound(b));
  const cells = sorted.map((line, row) => {
    const below = sorted[row - 1]?.values;
    return Array.from({ length: count }, (_, at) => {
      const value = line.values[at] ?? null;
      return value === null ? null : Math.max(0, value - (below?.[at] ?? 0));
    });
  });
  return { bounds: sorted.map(bound), cells };
}

/** Builds a heatmap from the sum of all native histograms. */
function nativeHeatmap(all: Series[], grid: Grid): Heatmap | undefined {
  const rows = new Map<number, (number | null)[]>();
  for (const series of all) {
    for (const [time, { buckets }] of series.histograms ?? []) {
      const at = Math.round((time - grid.start) / grid.step);
      if (at < 0 || at >= grid.count) continue;
      for (const [, , upper, count] of buckets ?? []) {
        const bound = Number(upper.replace('Inf', 'Infinity'));
        const row = rows.get(bound) ?? new Array(grid.count).fill(null);
        rows.set(bound, row);
        row[at] = (row[at] ?? 0) + Number(count);
      }
    }
  }
  if (rows.size === 0) return undefined;
  const sorted = [...rows].sort(([a], [b]) => a - b);
  return { bounds: sorted.map(([bound]) => bound), cells: sorted.map(([, row]) => row) };
}

/** Builds a heatmap from the sum of the histograms of TraceQL. */
function traceHeatmap(lines: Line[], count: number): Heatmap | undefined {
  const bounds = bucketBoundsOf(lines.map(({ labels }) => labels));
  const cells = bounds.map(
    (bound) =>
      restOf(
        lines.filter(({ labels }) => Number(labels[BUCKET]) === bound),
        count,
      ).above,
  );
  return bounds.length > 0 ? { bounds, cells } : undefined;
}

export interface MatrixOptions extends SeriesSelection {
  /** The maximum number of series to draw. Those with the highest peaks are chosen. */
  max: number;
  /** Marks the series with the label `query`, to tell them from those of other queries in the same chart. */
  tag?: string | undefined;
}

/**
 * Returns the series that pass the filter. If a tag is added, a series' own label `query` becomes
 * `exported_query`, as in a scrape.
 */
export function listedOf(result: Series[], { tag, ...selection }: Omit<MatrixOptions, 'max'>): Series[] {
  const tagged = ({ metric: { query, ...rest }, ...samples }: Series): Series => ({
    ...samples,
    metric: { query: tag ?? '', ...rest, ...(query ? { exported_query: query } : {}) },
  });
  return (tag ? result.map(tagged) : result).filter(({ metric }) => isListed(metric, selection));
}

function reduce(result: Series[], grid: Grid, notes: string[], wanted: MatrixOptions): Matrix {
  const listed = listedOf(result, wanted);
  const all = listed.map((series) => read(series, grid));
  const heat =
    nativeHeatmap(
      listed.filter(({ metric }) => isDrawn(metric, wanted)),
      grid,
    ) ??
    classicHeatmap(all, grid.count) ??
    traceHeatmap(all, grid.count);
  const drawable = Math.max(1, Math.min(wanted.max, Math.floor(MAX_POINTS / grid.count)));
  if (all.length > drawable) all.sort((a, b) => b.peak - a.peak);
  const selection = all.filter(({ labels }) => isDrawn(labels, wanted));
  const drawn = new Set(selection.slice(0, drawable));
  // Hidden lines keep their index, so that the others keep their colours.
  const lines = all.filter((line, at) => at < drawable || drawn.has(line));
  const rows = all.map((line): Row => {
    const { labels, last, endedMs, min, mean, max } = line;
    return {
      labels,
      last,
      endedMs,
      min,
      mean,
      max,
      ...(drawn.has(line) ? { line: lines.indexOf(line) } : {}),
    };
  });
  const exemplars = [...drawn].flatMap((line) => line.exemplars).sort((a, b) => b.value - a.value);
  return {
    grid,
    lines: lines.map((line) => (drawn.has(line) ? line : { labels: line.labels, values: [], nonFinite: [] })),
    rows,
    notes,
    ...(selection.length > drawable ? { rest: restOf(selection.slice(drawable), grid.count) } : {}),
    ...(heat ? { heat } : {}),
    ...(exemplars.length > 0 ? { exemplars } : {}),
  };
}

interface RangeResponse {
  data: { result: Series[] };
  warnings?: string[];
  infos?: string[];
}

/** Reads the response to a range query of PromQL or TraceQL. */
export function resultIn(text: string): { result: Series[]; notes: string[] } {
  const response = JSON.parse(text) as RangeResponse | TraceMetrics;
  if ('series' in response)
    return { result: traceSeriesOf(response), notes: response.message ? [response.message] : [] };
  return { result: response.data.result, notes: [...(response.warnings ?? []), ...(response.infos ?? [])] };
}

export function fromText(text: string, grid: Grid, wanted: MatrixOptions): Matrix {
  const { result, notes } = resultIn(text);
  return reduce(result, grid, notes, wanted);
}
