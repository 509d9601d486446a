// Measures the time between the samples of the series that a selector matches.
//
// The interval is measured from the samples, because no other source also covers pushed series, recording
// rules and targets that are gone. A few series are listed for each job, and only some of them are read, so
// the cost doesn't grow with the number of series.

import { type ApiResponse, type Labels, type Params, shownTenant } from './api';
import { nodeNow } from './clock';
import { type Filter, withFilters } from './dashboard/filters';
import type { Grid } from './matrix';
import { gridOf, LOCAL, requestQuery } from './query';
import { type Counts, intervalsIn } from './sample_counts';
import type { Span } from './time';

/** The maximum number of series that one request lists. */
const MAX_LISTED = 100;
/**
 * The maximum number of requests that list series. Each request lists the jobs that the earlier ones have not
 * reached.
 */
const MAX_LISTINGS = 4;
/** The maximum number of series whose samples are counted. */
const MAX_COUNTED = 16;
/** The shortest time range that is measured. A shorter range may have too few samples of a slow series. */
const MIN_RANGE_MS = 3_600e3;
/** Samples are counted in at most this many windows. */
const WINDOWS = 240;
const MIN_WINDOW_S = 15;
/** The timeout of the measuring queries. It is short, because charts wait for the measurement. */
const TIMEOUT = '5s';

const MAX_CACHED = 1_000;
const KEPT_MS = 600_000;
/**
 * How long an empty or failed measurement is cached. The selector may get its first samples soon, and a
 * failure may pass.
 */
const KEPT_UNKNOWN_MS = 120_000;
/**
 * Time ranges share a cached result unless their lengths or their ends differ by about this many windows or
 * more.
 */
const TOLERANCE_WINDOWS = 40;

export interface SeriesIntervals {
  /** The intervals that were found, in no order. */
  foundMs: number[];
  /** Whether a series that wasn't measured may be faster than these. */
  isPartial: boolean;
}

type Read = <T>(path: string, params: Params) => Promise<T>;

const jobOf = (labels: Labels) => labels['job'] ?? '';

/** Lists some series of each job. Series of one job usually share an interval. */
async function listSeries(selector: string, { start, step, count }: Grid, read: Read) {
  const range = { start: start - step, end: start + step * (count - 1) };
  const listed: Labels[] = [];
  for (let listing = 0; listing < MAX_LISTINGS; listing++) {
    const jobs = [...new Set(listed.map(jobOf))];
    const filters = jobs.length > 0 ? [{ key: 'job', operator: '!=|', values: jobs }] : [];
    const match = withFilters(selector, filters, false);
    const found = await read<Labels[]>('series', { 'match[]': match, ...range, limit: MAX_LISTED });
    listed.push(...found);
    if (found.length < MAX_LISTED) return { listed, hasAllJobs: true };
  }
  return { listed, hasAllJobs: false };
}

/** Takes the same number of series from each job and metric, evenly spaced, because neighbours are often alike. */
function chooseSeries(listed: Labels[]) {
  if (listed.length <= MAX_COUNTED) return { chosen: listed, hasAllGroups: true };
  const groups = new Map<string, Labels[]>();
  for (const labels of listed) {
    const key = JSON.stringify([jobOf(labels), labels['__name__']]);
    groups.set(key, [...(groups.get(key) ?? []), labels]);
  }
  const share = Math.max(1, Math.floor(MAX_COUNTED / groups.size));
  const chosen = [...groups.values()].flatMap((group) => {
    const length = Math.min(share, group.length);
    const spacing = (group.length - 1) / Math.max(1, length - 1);
    return Array.from({ length }, (_, at) => group[Math.round(at * spacing)] ?? {});
  });
  return { chosen: chosen.slice(0, MAX_COUNTED), hasAllGroups: groups.size <= MAX_COUNTED };
}

/** A query with one result for each chosen series: its number of samples in each window. */
function countingQuery(chosen: Labels[], listed: Labels[], windowS: number): string {
  // Each selector requires the labels that its series lacks to be empty. Otherwise it would also match series
  // that have additional labels.
  const names = [...new Set(listed.flatMap(Object.keys))];
  const terms = chosen.map((labels, at) => {
    const values = new Map(Object.entries(labels));
    const filters = names.map((key): Filter => ({ key, operator: '=', values: [values.get(key) ?? ''] }));
    const counted = `max(count_over_time(${withFilters('{}', filters, false)}[${windowS}s]))`;
    return `label_replace(${counted}, "sampled_series", "${at}", "", "")`;
  });
  return terms.join(' or ');
}

async function measure(selector: string, grid: Grid, tenant: string): Promise<SeriesIntervals> {
  const read: Read = async <T>(path: string, params: Params) => {
    const response = await requestQuery(path, { ...params, ...LOCAL, timeout: TIMEOUT }, { tenant });
    return ((await response.json()) as ApiResponse<T>).data;
  };
  const { listed, hasAllJobs } = await listSeries(selector, grid, read);
  if (listed.length === 0) return { foundMs: [], isPartial: false };
  const { chosen, hasAllGroups } = chooseSeries(listed);
  const { start, step, count } = grid;
  const { result } = await read<{ result: { values: [number, string][] }[] }>('query_range', {
    query: countingQuery(chosen, listed, step),
    start,
    end: start + step * (count - 1),
    step,
  });
  const measured = result.map(({ values }) => {
    const counts: Counts = values.map(([endS, samples]) => ({ endS, samples: Number(samples) }));
    const intervalsS = intervalsIn(counts, step);
    const total = counts.reduce((sum, { samples }) => sum + samples, 0);
    return { intervalsS, isUnknown: intervalsS.length === 0 && total > 1 };
  });
  return {
    foundMs: [...new Set(measured.flatMap(({ intervalsS }) => intervalsS))].map((seconds) => seconds * 1e3),
    isPartial: !hasAllJobs || !hasAllGroups || measured.some(({ isUnknown }) => isUnknown),
  };
}

interface Entry {
  untilMs: number;
  result: Promise<SeriesIntervals>;
}

const cache = new Map<string, Entry>();

function remember(key: string, result: Promise<SeriesIntervals>) {
  const entry = { untilMs: Date.now() + KEPT_UNKNOWN_MS, result };
  // A map keeps the order of insertion, so its first entry is the oldest.
  cache.delete(key);
  cache.set(key, entry);
  const [oldest = ''] = cache.keys();
  if (cache.size > MAX_CACHED) cache.delete(oldest);
  result.then(
    ({ foundMs }) => {
      if (foundMs.length > 0) entry.untilMs = Date.now() + KEPT_MS;
    },
    (error) => {
      // Don't cache the failure if the node was unreachable or the login had expired, because the selector
      // wasn't the cause.
      if (error.status === 0 || error.needsLogin) entry.untilMs = 0;
    },
  );
}

/** The intervals of a selector's series in a time range. Panels and refreshes share the result. */
export function seriesIntervals(selector: string, span: Span): Promise<SeriesIntervals> {
  const nowMs = nodeNow();
  const toMs = Math.min(span.toMs, nowMs);
  const fromMs = Math.min(span.fromMs, toMs - MIN_RANGE_MS);
  const steps = gridOf({ fromMs, toMs }, WINDOWS, MIN_WINDOW_S);
  // One more window holds the newest samples.
  const grid = { ...steps, count: steps.count + 1 };
  const tenant = shownTenant();
  const roughly = (ms: number) => Math.round(ms / (TOLERANCE_WINDOWS * grid.step * 1e3));
  // The key uses the age of the range's end instead of its time, because the age stays the same while a
  // relative range moves with the clock.
  const key = JSON.stringify([tenant, selector, grid.step, roughly(toMs - fromMs), roughly(nowMs - toMs)]);
  const entry = cache.get(key);
  if (entry && Date.now() < entry.untilMs) return entry.result;
  const result = measure(selector, grid, tenant);
  remember(key, result);
  return result;
}
