// The requests of dashboards: for stored files, for the values of variables, and for the data of panels.

import { type ApiResponse, get, type Labels, type Params, request, withParams } from '../api';
import { type Ast, childrenOf } from '../ast';
import type { Sampling } from '../intervals';
import { getLabels, getLabelValues, MAX_PAGE_LINES, requestLoki, searchLines } from '../logs/requests';
import type { Dashboard, DashboardReport } from '../openapi';
import { requestQuery } from '../query';
import { samplingOf } from '../sampling';
import type { Span } from '../time';
import { type TraceMetrics, traceMetricsUrl, traceSeriesOf } from '../trace_metrics';
import { count, plural } from '../units';
import type { Frame } from './frame';
import { frameOfLines, labelQueryOf, samplesRequestOf } from './loki';
import { patternOf } from './patterns';
import type { LineQuery, Query, SampleQuery } from './queries';
import { messageOf } from './read';
import { type ApiResult, type ApiSeries, framesOf, type Result, resultOf, seriesLine } from './results';
import { MAX_OPTIONS } from './variables';

/**
 * The maximum length of a selector in a GET request. The route for label values accepts no POST, so a longer
 * selector is sent to the route for series instead.
 */
const MAX_GET_LENGTH = 2_000;
const MAX_SERIES = 100_000;

export type Summary = Dashboard;

export type Report = DashboardReport;

export type Stored = Required<Omit<Dashboard, 'classic'>> & Pick<Dashboard, 'classic'>;

/**
 * Returns the text that is shown and edited. For a file in the schema V2, that is the node's conversion to
 * the Classic schema.
 */
export const shownText = ({ classic, json }: Stored) => classic ?? json;

const pathOf = (uid: string) => `dashboards/${encodeURIComponent(uid)}`;

export const listDashboards = (signal?: AbortSignal) => get<Summary[]>('dashboards', {}, { signal });

export const getDashboard = (uid: string, signal?: AbortSignal) => get<Stored>(pathOf(uid), {}, { signal });

/** The dashboard as it is stored now. It is undefined if it was deleted. */
export const findDashboard = (uid: string) =>
  getDashboard(uid).catch((error) => {
    if (error.status === 404) return undefined;
    throw error;
  });

export const getVersion = (uid: string, revision: string | number, signal?: AbortSignal) =>
  get<Stored>(pathOf(uid), { revision }, { signal });

export const listVersions = (uid: string, signal?: AbortSignal) =>
  get<Summary[]>(`${pathOf(uid)}/versions`, {}, { signal });

export const checkDashboard = (text: string) => get<Report>('dashboard_check', {}, { method: 'POST', text });

/**
 * Saves a dashboard. Fails with status 409 unless the stored dashboard has this revision. Revision 0 means
 * that the dashboard must not exist yet.
 */
export async function saveDashboard(text: string, revision: number): Promise<Stored> {
  const saved = await get<Omit<Stored, 'json'>>('dashboards', { revision }, { method: 'POST', text });
  return { ...saved, json: text };
}

export const deleteDashboard = (uid: string) => request(withParams(pathOf(uid), {}), { method: 'DELETE' });

async function read<T>(path: string, params: Params, signal: AbortSignal): Promise<ApiResponse<T>> {
  return (await requestQuery(path, params, { signal })).json();
}

const rangeOf = ({ fromMs, toMs }: Span) => ({ start: Math.floor(fromMs / 1e3), end: Math.ceil(toMs / 1e3) });

/**
 * Formats each series as `name{labels} value milliseconds`. A variable's regular expression is applied to
 * this text.
 */
function resultLines({ resultType, result }: ApiResult): string[] {
  if (resultType === 'scalar' || resultType === 'string') return [result[1]];
  return (result as ApiSeries[]).map(
    ({ metric, value = [0, ''] }) => `${seriesLine(metric)} ${value[1]} ${Math.round(value[0] * 1e3)}`,
  );
}

/** Runs the query of a variable: one of Grafana's four functions, or a series selector. */
export async function variableValues(query: string, span: Span, signal: AbortSignal): Promise<string[]> {
  const limit = MAX_OPTIONS + 1;
  const names = async <T = string>(path: string, selector = '') => {
    const match = /^(\{\s*\})?$/.test(selector) ? undefined : selector;
    return (await read<T[]>(path, { 'match[]': match, ...rangeOf(span), limit }, signal)).data;
  };
  const [, name, inside = ''] =
    /^(label_values|label_names|metrics|query_result)\s*\((.*)\)$/s.exec(query) ?? [];
  const argument = inside.trim();
  switch (name) {
    case 'label_values': {
      const comma = argument.lastIndexOf(',');
      const label = argument
        .slice(comma + 1)
        .trim()
        .replace(/^"(.*)"$/, '$1');
      // The label is part of the request's path, where an empty name, `.` or `..` would lead to another
      // route.
      if (/^\.{0,2}$/.test(label)) throw new Error('label_values() needs the name of a label.');
      const selector = argument.slice(0, Math.max(0, comma)).trim();
      if (encodeURIComponent(selector).length < MAX_GET_LENGTH)
        return names(`label/${encodeURIComponent(label)}/values`, selector);
      const { data } = await read<Labels[]>(
        'series',
        { 'match[]': selector, ...rangeOf(span), limit: MAX_SERIES + 1 },
        signal,
      );
      if (data.length > MAX_SERIES)
        throw new Error(`Its selector matches more than ${count(MAX_SERIES)} series. Select fewer values.`);
      return [...new Set(data.flatMap((labels) => labels[label] ?? []))].sort();
    }
    case 'label_names':
      return names('labels', argument.includes('{') ? argument : argument && `{__name__=~".*${argument}.*"}`);
    case 'metrics': {
      const pattern = patternOf(`/${argument}/`);
      const all = await read<string[]>('label/__name__/values', rangeOf(span), signal);
      return all.data.filter((metric) => pattern.test(metric));
    }
    case 'query_result':
      return resultLines(
        (await read<ApiResult>('query', { query: argument, time: span.toMs / 1e3, limit }, signal)).data,
      );
    default:
      return query ? (await names<Labels>('series', query)).map(seriesLine) : [];
  }
}

/** Runs the query of a Loki variable, and returns the variable's values. */
export async function lokiValues(query: string, span: Span, signal: AbortSignal): Promise<string[]> {
  if (!query) return [];
  const { label, selector } = labelQueryOf(query);
  // The variable that names the label may have no value.
  if (label === '') return [];
  const { names, warnings } = await (label
    ? getLabelValues(label, span, selector, { signal })
    : getLabels(span, selector, { signal }));
  // A warning means that the list is incomplete. Fail, because a query with all of the listed values would
  // miss lines.
  if (warnings.length > 0) throw new Error(warnings.join(' '));
  return names;
}

export interface PanelData {
  /** The queries as they were sent. */
  queries: Query[];
  frames: Frame[];
  errors: string[];
  warnings: string[];
  /** Says which log queries have reached their limit of lines. */
  cuts: string[];
}

function requestOf({ expr: query, at, maxSeries: limit }: SampleQuery): [string, Params] {
  if (typeof at === 'number') return ['query', { query, time: at / 1e3, limit }];
  const endMs = at.startMs + (at.count - 1) * at.stepMs;
  return ['query_range', { query, start: at.startMs / 1e3, end: endMs / 1e3, step: at.stepMs / 1e3, limit }];
}

interface Fetched {
  data: ApiResult;
  notes: string[];
  isCut: boolean;
}

async function fetchPromQl(query: SampleQuery, signal: AbortSignal): Promise<Fetched> {
  const [path, params] = requestOf(query);
  const notes: string[] = [];
  const response = await requestQuery(path, params, { signal });
  const { data, warnings = [] }: ApiResponse<ApiResult> = await response.json();
  const isCut = response.headers.has('Quorate-Truncated');
  // If the result is truncated, drop the last warning, which reports the same as `isCut`.
  return { data, notes: [...notes, ...(isCut ? warnings.slice(0, -1) : warnings)], isCut };
}

async function fetchTraceQl(
  { expr: query, at, traced, maxSeries }: SampleQuery,
  signal: AbortSignal,
): Promise<Fetched> {
  const isRange = typeof at !== 'number';
  const endMs = isRange ? at.startMs + (at.count - 1) * at.stepMs : at;
  const startMs = isRange ? at.startMs : (traced?.fromMs ?? 0);
  const steps = isRange && { step: at.stepMs / 1e3, exemplars: traced?.exemplars };
  const params = { query, start: startMs / 1e3, end: endMs / 1e3, ...steps };
  const response = await request(traceMetricsUrl(isRange ? 'query_range' : 'query', params), { signal });
  const body: TraceMetrics = await response.json();
  const result = traceSeriesOf(body, endMs);
  // The API treats a limit of 0 as its default limit, so the exemplars are removed here.
  if (traced?.exemplars === 0) for (const series of result) series.exemplars = [];
  const data = { resultType: isRange ? 'matrix' : 'vector', result } as ApiResult;
  return { data, notes: body.message ? [body.message] : [], isCut: result.length > maxSeries };
}

async function fetchLogQl(query: SampleQuery, signal: AbortSignal): Promise<Fetched> {
  const response = await requestLoki(...samplesRequestOf(query), { signal });
  const { data, warnings = [] }: ApiResponse<ApiResult> = await response.json();
  return {
    data,
    notes: warnings,
    isCut: data.resultType !== 'scalar' && data.result.length > query.maxSeries,
  };
}

/** Runs a log query. Returns no frame if there are no lines. */
async function fetchLines({ refId, expr: query, search }: LineQuery, signal: AbortSignal) {
  const limit = Math.min(MAX_PAGE_LINES, search.limit);
  const { lines, next, warnings } = await searchLines({ query, ...search, limit }, { signal });
  const end = search.order === 'oldest-first' ? 'oldest' : 'newest';
  return {
    frames: lines.length > 0 ? [frameOfLines(refId, query, lines)] : [],
    warnings,
    cut: next ? `Query ${refId} is limited to its ${end} ${plural(lines.length, 'line')}.` : undefined,
  };
}

/** The queries of a panel, before and after the sample intervals of their series are measured. */
export interface PanelQueries {
  /** The queries with the default scrape interval. */
  queries: Query[];
  span: Span;
  adapted: (sampling: Sampling) => Query[];
}

/** Measures the sample intervals of the series of the PromQL queries. */
function measured({ queries, span }: PanelQueries): Promise<Sampling> {
  const ofMetrics = queries.flatMap((query) =>
    query.isLogQl || query.traced ? [] : [{ id: query.refId, expr: query.expr, usesStep: !!query.usesStep }],
  );
  return samplingOf(ofMetrics, span);
}

/** Runs the queries of a panel. If one query fails, the results of the others are still returned. */
export async function panelData(
  wanted: PanelQueries,
  isHeatmap: boolean,
  signal: AbortSignal,
): Promise<PanelData> {
  const sampling = await measured(wanted);
  let queries: Query[];
  try {
    queries = wanted.adapted(sampling);
  } catch (error) {
    // With the measured durations filled in, the queries can exceed their maximum length.
    return { queries: wanted.queries, frames: [], errors: [messageOf(error)], warnings: [], cuts: [] };
  }
  const errors = new Map<string, string[]>();
  const warnings = new Set(sampling.notes);
  const cuts: string[] = [];
  const run = async (query: Query): Promise<Result | Frame[]> => {
    try {
      if ('search' in query) {
        const found = await fetchLines(query, signal);
        for (const note of found.warnings) warnings.add(note);
        if (found.cut) cuts.push(found.cut);
        return found.frames;
      }
      const fetchSamples = query.isLogQl ? fetchLogQl : query.traced ? fetchTraceQl : fetchPromQl;
      const { data, notes, isCut } = await fetchSamples(query, signal);
      const cut = `Query ${query.refId} has more than ${count(query.maxSeries)} series; the others are left out.`;
      for (const note of isCut ? [...notes, cut] : notes) warnings.add(note);
      return resultOf(query, data, isHeatmap);
    } catch (error) {
      errors.set(messageOf(error), [...(errors.get(messageOf(error)) ?? []), query.refId]);
      return 'search' in query ? [] : { query, series: [] };
    }
  };
  const results = await Promise.all(queries.map(run));
  const frames = [
    ...framesOf(results.flatMap((result) => (Array.isArray(result) ? [] : result))),
    ...results.flatMap((result) => (Array.isArray(result) ? result : [])),
  ];
  const failures = Array.from(
    errors,
    ([message, refIds]) => `Query ${[...new Set(refIds)].sort().join(', ')}: ${message}`,
  );
  return { queries, frames, errors: failures, warnings: [...warnings], cuts: cuts.sort() };
}

const metricsIn = (node: Ast): string[] => [
  ...(node.name ? [node.name] : []),
  ...childrenOf(node).flatMap(metricsIn),
];

/** Looks for a metric in the first few queries that has no series in the time range, and returns its name. */
export async function missingMetric(
  queries: Query[],
  span: Span,
  signal: AbortSignal,
): Promise<string | undefined> {
  const trees = await Promise.all(
    queries
      .filter((query) => !query.isLogQl && !query.traced)
      .slice(0, 3)
      .map(({ expr }) => read<Ast>('parse_query', { query: expr }, signal)),
  );
  const names = [...new Set(trees.flatMap(({ data }) => metricsIn(data)))].slice(0, 10);
  if (names.length === 0) return undefined;
  const { data } = await read<string[]>(
    'label/__name__/values',
    { 'match[]': names, ...rangeOf(span) },
    signal,
  );
  return names.find((name) => !data.includes(name));
}
