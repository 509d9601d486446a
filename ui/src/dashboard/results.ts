// Shapes the results of a panel's queries into frames, as Grafana's data sources do.

import type { Labels } from '../api';
import type { Series as ApiSeries, HistogramSample, QueryResult, Sample } from '../openapi';
import { BUCKET, bucketBoundsOf, type TracedSeries } from '../trace_metrics';
import { type Field, type Frame, nameOf } from './frame';
import type { SampleQuery } from './queries';
import { grouped } from './transformations/columns';

const MAX_BUCKETS = 500;

export type { ApiSeries };
export type ApiResult = QueryResult;

interface Series extends Pick<Field, 'exemplars'> {
  labels: Labels;
  timesMs: number[];
  values: (number | null)[];
}

export interface Result {
  query: SampleQuery;
  series: Series[];
}

const parsed = (value: string) => Number(value.replace(/inf(inity)?/i, 'Infinity'));

/**
 * Returns a function that builds a series from samples. For a range query, the series has a value or null at
 * every step.
 */
function seriesMaker({ at }: SampleQuery): (labels: Labels, samples: Sample[]) => Series {
  if (typeof at === 'number')
    return (labels, samples) => ({
      labels,
      timesMs: samples.map(([seconds]) => Math.round(seconds * 1e3)),
      values: samples.map(([, value]) => parsed(value)),
    });
  const timesMs = Array.from({ length: at.count }, (_, step) => at.startMs + step * at.stepMs);
  return (labels, samples) => {
    const values: Series['values'] = new Array(at.count).fill(null);
    for (const [seconds, value] of samples) {
      const step = Math.round((seconds * 1e3 - at.startMs) / at.stepMs);
      if (step >= 0 && step < at.count) values[step] = parsed(value);
    }
    return { labels, timesMs, values };
  };
}

/** The samples of each bucket of a native histogram, by ascending upper bound. */
function bucketsOf(histograms: HistogramSample[]): [le: string, Sample[]][] {
  // Lower bounds become buckets too. Buckets are named only by their upper bounds, so a bucket would
  // otherwise seem to extend down over the empty buckets below it.
  const bounds = new Set(
    histograms.flatMap(([, { buckets = [] }]) => buckets.flatMap(([, low, high]) => [low, high])),
  );
  bounds.delete('-Inf');
  const counts = histograms.map(
    ([seconds, { buckets = [] }]) =>
      [seconds, new Map(buckets.map(([, , high, count]) => [high, count]))] as const,
  );
  return [...bounds]
    .sort((a, b) => parsed(a) - parsed(b))
    .map((le) => [le, counts.map(([seconds, byBound]) => [seconds, byBound.get(le) ?? '0'])]);
}

/** Sorts the buckets of each classic histogram, and turns their cumulative counts into counts per bucket. */
function deaccumulated(all: Series[]): Series[] {
  const histograms = new Map<string, Series[]>();
  for (const series of all) {
    const key = JSON.stringify({ ...series.labels, le: undefined });
    histograms.set(key, [...(histograms.get(key) ?? []), series]);
  }
  const bound = ({ labels }: Series) => parsed(labels['le'] ?? '');
  return [...histograms.values()].flatMap((buckets) =>
    buckets
      .sort((a, b) => bound(a) - bound(b))
      .map((series, index) => {
        const below = buckets[index - 1]?.values;
        const own = (value: number | null, step: number) => {
          const count = value === null ? null : value - (below?.[step] ?? 0);
          // Rates of equal counts can differ by rounding errors, so a tiny difference counts as zero.
          return below && count !== null && count < 1e-9 ? 0 : count;
        };
        return { ...series, values: series.values.map(own) };
      }),
  );
}

/** Names the buckets of TraceQL's histograms by `le`, and adds the empty ones between them. */
function tracedBuckets(all: Series[], make: ReturnType<typeof seriesMaker>): Series[] {
  return bucketBoundsOf(all.map(({ labels }) => labels)).flatMap((bound) => {
    const found = all.filter(({ labels }) => Number(labels[BUCKET]) === bound);
    return (found.length > 0 ? found : [make({}, [])]).map(
      ({ labels: { [BUCKET]: _, ...labels }, ...rest }) => ({
        ...rest,
        labels: { ...labels, le: String(bound) },
      }),
    );
  });
}

/** Reads the response to a query. Throws if a panel can't show it. */
export function resultOf(query: SampleQuery, data: ApiResult, isHeatmap: boolean): Result {
  const make = seriesMaker(query);
  if (data.resultType === 'string') throw new Error('The query returns a string. A panel needs numbers.');
  const all = (
    data.resultType === 'scalar' ? [{ metric: {}, value: data.result }] : data.result
  ) as TracedSeries[];
  const floats: Series[] = [];
  const buckets: Series[] = [];
  for (const { metric, value, values, histogram, histograms, exemplars } of all.slice(0, query.maxSeries)) {
    const native = histogram ? [histogram] : histograms;
    if (!native)
      floats.push({ ...make(metric, value ? [value] : (values ?? [])), ...(exemplars && { exemplars }) });
    else if (!isHeatmap && query.format !== 'heatmap')
      throw new Error('The query returns native histograms. Use a heatmap, or histogram_quantile().');
    else for (const [le, samples] of bucketsOf(native)) buckets.push(make({ ...metric, le }, samples));
    if (buckets.length > MAX_BUCKETS)
      throw new Error(`The histograms have more than ${MAX_BUCKETS} buckets. Aggregate them with sum().`);
  }
  if (query.traced && (isHeatmap || query.format === 'heatmap')) buckets.push(...tracedBuckets(floats, make));
  if (buckets.length > 0) return { query: { ...query, format: 'heatmap' }, series: buckets };
  return { query, series: query.format === 'heatmap' ? deaccumulated(floats) : floats };
}

/** Writes a series as PromQL selects it. */
function selectorOf({ __name__: name = '', ...labels }: Labels): string {
  const pairs = Object.entries(labels).map(([label, value]) => `${label}=${JSON.stringify(value)}`);
  return name && pairs.length === 0 ? name : `${name}{${pairs.sort().join(', ')}}`;
}

/** Writes a series for a variable. Nothing is escaped, so that a regular expression extracts the labels' real values. */
export function seriesLine({ __name__: name = '', ...labels }: Labels): string {
  const pairs = Object.keys(labels)
    .sort()
    .map((label) => `${label}="${labels[label]}"`);
  return `${name}{${pairs.join()}}`;
}

const labelOf = (labels: Labels, name: string) => (Object.hasOwn(labels, name) ? (labels[name] ?? '') : '');

/** Fills in `{{label}}`. */
export const withLabels = (template: string, labels: Labels) =>
  template.replace(/\{\{(.{1,200}?)\}\}/g, (_, label: string) => labelOf(labels, label.trim()));

function legendOf({ legend, expr, format, isLogQl }: SampleQuery, labels: Labels): string | undefined {
  if (format === 'heatmap' && labels['le']) return labels['le'];
  if (legend === '__auto' && Object.keys(labels).length > 0) return undefined;
  const name = legend && legend !== '__auto' ? withLabels(legend, labels) : selectorOf(labels);
  return name === '{}' && (!isLogQl || legend) ? expr : name || undefined;
}

function seriesFrame(query: SampleQuery, { labels, timesMs, values, exemplars }: Series): Frame {
  const name = labels['__name__'] ?? 'Value';
  return {
    refId: query.refId,
    fields: [
      { name: 'Time', type: 'time', values: timesMs },
      {
        name,
        type: 'number',
        values,
        labels,
        displayName: legendOf(query, labels),
        ...(exemplars && { exemplars }),
      },
    ],
  };
}

/**
 * Names each series that has a metric name by the labels in which the query's series differ. A query's only
 * series is named by all its labels.
 */
function nameAutomatically(own: Frame[], all: Frame[]) {
  const named = own.flatMap((frame) => {
    const field = frame.fields[1];
    return field?.labels?.['__name__'] ? [{ frame, field, labels: field.labels }] : [];
  });
  const isCommon = ([name, value]: [string, string]) =>
    own.length > 1 && named.every(({ labels }) => labels[name] === value);
  const common = new Map(Object.entries(named[0]?.labels ?? {}).filter(isCommon));
  for (const { frame, field, labels } of named) {
    const differing = Object.fromEntries(Object.entries(labels).filter(([name]) => !common.has(name)));
    // An instant and a range query of one target return the same series twice, and then no label differs.
    const shown = Object.keys(differing).length > 0 ? differing : labels;
    field.displayName ??= nameOf({ ...field, name: 'Value', labels: shown }, frame, all);
  }
}

/** A row for each sample, with a column for each label. */
function tableFrame(refId: string, all: Series[], valueName: string, isSorted: boolean): Frame {
  const rows = all
    .flatMap(({ labels, timesMs, values }) =>
      values.flatMap((value, step) =>
        value === null ? [] : [{ labels, value, timeMs: timesMs[step] ?? 0 }],
      ),
    )
    .sort((a, b) => a.timeMs - b.timeMs);
  const names = new Set(all.flatMap(({ labels }) => Object.keys(labels).sort()));
  const column = (name: string): Field => ({
    name,
    type: 'string',
    values: rows.map(({ labels }) => labelOf(labels, name)),
  });
  return {
    refId,
    fields: [
      { name: 'Time', type: 'time', values: rows.map(({ timeMs }) => timeMs) },
      ...(isSorted ? [...names].sort() : [...names]).map(column),
      { name: valueName, type: 'number', values: rows.map(({ value }) => value) },
    ],
  };
}

/** The frames of a panel: first its series, then its buckets, then its tables. There are none if no query returned anything. */
export function framesOf(results: Result[]): Frame[] {
  if (results.every(({ series }) => series.length === 0)) return [];
  const frames: Frame[] = [];
  const automatic: Frame[] = [];
  const tables = new Map<string, Series[]>();
  const place = ({ query }: Result) => Number(query.format === 'heatmap');
  for (const { query, series } of [...results].sort((a, b) => place(a) - place(b))) {
    if (query.format === 'table') tables.set(query.refId, [...(tables.get(query.refId) ?? []), ...series]);
    else {
      const own = series.map((one) => seriesFrame(query, one));
      frames.push(...own);
      if (query.legend === '__auto') automatic.push(...own);
    }
  }
  for (const own of grouped(automatic, ({ refId }) => refId).values()) nameAutomatically(own, frames);
  // Loki's data source sorts the labels of a table, and always names its values after the query.
  const ofLoki = new Set(results.filter(({ query }) => query.isLogQl).map(({ query }) => query.refId));
  const isAlone = [...tables.keys()].filter((refId) => !ofLoki.has(refId)).length === 1;
  for (const [refId, series] of tables) {
    const isLogQl = ofLoki.has(refId);
    if (isLogQl && series.length === 0) continue;
    frames.push(tableFrame(refId, series, isAlone && !isLogQl ? 'Value' : `Value #${refId}`, isLogQl));
  }
  return frames;
}
