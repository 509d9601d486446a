// Makes of a range query's answer what is drawn and listed. Runs in a worker if the answer is large.

import type { Labels } from './api';
import { isDrawn, isListed, type Picked } from './picked';

/** Steps of a chart: seconds since 1970. */
export interface Grid {
  start: number;
  step: number;
  count: number;
}

/** A value that is no number, at its step. */
export interface Odd {
  at: number;
  value: 'NaN' | '+Inf' | '-Inf';
}

export interface Line {
  labels: Labels;
  /** By step; null where there is no sample, or none that can be drawn. */
  values: (number | null)[];
  odd: Odd[];
}

/** A series in numbers. NaN if it has none. */
export interface Row {
  labels: Labels;
  last: number;
  min: number;
  mean: number;
  max: number;
  /** Its place among the lines, if it is drawn. */
  line?: number;
}

/** How many observations fell between which bounds, at each step. */
export interface Heat {
  /** Upper bounds of the rows, in order. */
  bounds: number[];
  /** By row, then by step. */
  cells: (number | null)[][];
}

export interface Matrix {
  grid: Grid;
  lines: Line[];
  rows: Row[];
  /** What the series that aren't drawn reach from and to. */
  rest?: { min: (number | null)[]; max: (number | null)[] };
  heat?: Heat;
  notes: string[];
  /** How far the replicas that were read may be behind their leaders. */
  staleMs?: number;
}

type Sample = [number, string];
interface NativeHistogram {
  count: string;
  sum: string;
  buckets?: [number, string, string, string][];
}
export interface Series {
  metric: Labels;
  values?: Sample[];
  histograms?: [number, NativeHistogram][];
}

interface Full extends Line, Row {
  peak: number;
}

/** Most points of a chart: beyond it, drawing takes too long to follow a hand. */
const MOST_POINTS = 100_000;

function read(series: Series, grid: Grid): Full {
  const values: (number | null)[] = new Array(grid.count).fill(null);
  const odd: Odd[] = [];
  let [min, max, sum, numbers, last] = [Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY, 0, 0, Number.NaN];
  // As a line and in a table, a native histogram is its count.
  const counts = (series.histograms ?? []).map(([time, { count }]): Sample => [time, count]);
  for (const [time, text] of series.values ?? counts) {
    const at = Math.round((time - grid.start) / grid.step);
    if (at < 0 || at >= grid.count) continue;
    const value =
      text === '+Inf' ? Number.POSITIVE_INFINITY : text === '-Inf' ? Number.NEGATIVE_INFINITY : Number(text);
    last = value;
    if (!Number.isFinite(value)) {
      odd.push({ at, value: Number.isNaN(value) ? 'NaN' : value > 0 ? '+Inf' : '-Inf' });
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
    odd,
    last,
    min: known ? min : Number.NaN,
    mean: known ? sum / numbers : Number.NaN,
    max: known ? max : Number.NaN,
    peak: known ? max : Number.NEGATIVE_INFINITY,
  };
}

/** The lowest and highest value of many series at each step. */
function band(lines: Line[], count: number): NonNullable<Matrix['rest']> {
  const min: (number | null)[] = new Array(count).fill(null);
  const max: (number | null)[] = new Array(count).fill(null);
  for (const { values } of lines) {
    for (let at = 0; at < count; at++) {
      const value = values[at] ?? null;
      if (value === null) continue;
      const [low, high] = [min[at] ?? null, max[at] ?? null];
      if (low === null || value < low) min[at] = value;
      if (high === null || value > high) max[at] = value;
    }
  }
  return { min, max };
}

/** Cumulative buckets of one histogram: series that differ in `le` alone. */
function classicHeat(lines: Line[], count: number): Heat | undefined {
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

/** Native histograms, all series together. */
function nativeHeat(all: Series[], grid: Grid): Heat | undefined {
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

export interface Wanted extends Picked {
  /** How many series are drawn. Those with the highest peaks are. */
  most: number;
}

function reduce(result: Series[], grid: Grid, notes: string[], wanted: Wanted): Matrix {
  const listed = result.filter(({ metric }) => isListed(metric, wanted));
  const all = listed.map((series) => read(series, grid));
  const heat =
    nativeHeat(
      listed.filter(({ metric }) => isDrawn(metric, wanted)),
      grid,
    ) ?? classicHeat(all, grid.count);
  const drawable = Math.max(1, Math.min(wanted.most, Math.floor(MOST_POINTS / grid.count)));
  if (all.length > drawable) all.sort((a, b) => b.peak - a.peak);
  const picked = all.filter(({ labels }) => isDrawn(labels, wanted));
  const drawn = new Set(picked.slice(0, drawable));
  // Lines that are left out keep their places, and so the others their colours.
  const lines = all.filter((line, at) => at < drawable || drawn.has(line));
  const rows = all.map((line): Row => {
    const { labels, last, min, mean, max } = line;
    return { labels, last, min, mean, max, ...(drawn.has(line) ? { line: lines.indexOf(line) } : {}) };
  });
  return {
    grid,
    lines: lines.map((line) => (drawn.has(line) ? line : { labels: line.labels, values: [], odd: [] })),
    rows,
    notes,
    ...(picked.length > drawable ? { rest: band(picked.slice(drawable), grid.count) } : {}),
    ...(heat ? { heat } : {}),
  };
}

interface RangeAnswer {
  data: { result: Series[] };
  warnings?: string[];
  infos?: string[];
}

export function fromText(text: string, grid: Grid, wanted: Wanted): Matrix {
  const answer = JSON.parse(text) as RangeAnswer;
  return reduce(answer.data.result, grid, [...(answer.warnings ?? []), ...(answer.infos ?? [])], wanted);
}
