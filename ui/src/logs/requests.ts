// Requests of Loki's API.

import { type ApiResponse, type RequestOptions, request } from '../api';
import type { Grid, Matrix } from '../matrix';
import type { QueryResult } from '../openapi';
import { MAX_URL_LENGTH, matrixOf, type Point, pointsOf, type RangeOptions } from '../query';
import type { Span } from '../time_text';
import { inOrder, type Line, linesOf, nsOf, type Order, type Stream } from './lines';

/** The maximum number of lines that the node returns in one response. */
export const MAX_PAGE_LINES = 10_000;

/** A time range that excludes its end. */
export interface ExactSpan {
  startNs: bigint;
  endNs: bigint;
}

type Params = Record<string, string | number | undefined>;

/**
 * Formats a time in nanoseconds for the API. The API would read a number of up to 10 digits as seconds, so
 * such a small time is sent as 0.
 */
const timeParam = (ns: bigint) => (ns < 10_000_000_000n ? '0' : String(ns));

function rangeOf(span: Span | ExactSpan): Params {
  const [start, end] = 'startNs' in span ? [span.startNs, span.endNs] : [nsOf(span.fromMs), nsOf(span.toMs)];
  return { start: timeParam(start), end: timeParam(end) };
}

/**
 * Requests a path below `/loki/api/v1`. Servers and proxies limit the length of URLs, so long parameters are
 * sent as a POST form.
 */
export function requestLoki(path: string, params: Params, options: RequestOptions = {}): Promise<Response> {
  const form = new URLSearchParams();
  for (const [name, value] of Object.entries(params)) if (value !== undefined) form.set(name, String(value));
  const all = { ...options, headers: { 'X-Loki-Response-Encoding-Flags': 'categorize-labels' } };
  const url = `./loki/api/v1/${path}`;
  const search = String(form);
  if (search.length < MAX_URL_LENGTH) return request(`${url}?${search}`, all);
  return request(url, { ...all, method: 'POST', form });
}

async function json<T>(path: string, params: Params, options: RequestOptions) {
  return (await (await requestLoki(path, params, options)).json()) as ApiResponse<T>;
}

export interface LineSearch {
  query: string;
  span: Span | ExactSpan;
  limit: number;
  /** The default is `newest-first`. */
  order?: Order;
  /** The cursor `next` from the previous page, which must have had the same query, span and order. */
  cursor?: string | undefined;
}

export interface Page {
  lines: Line[];
  /** The cursor of the next page, if more lines may follow. */
  next: string | undefined;
  warnings: string[];
}

/** Runs a log query. */
export async function searchLines(search: LineSearch, options: RequestOptions = {}): Promise<Page> {
  const { query, span, limit, order = 'newest-first', cursor } = search;
  const direction = order === 'newest-first' ? 'backward' : 'forward';
  const { data, warnings = [] } = await json<{ resultType: string; result: Stream[]; nextCursor?: string }>(
    'query_range',
    { query, ...rangeOf(span), limit, direction, cursor },
    options,
  );
  if (data.resultType !== 'streams') throw new Error('This query returns samples, and not lines.');
  return { lines: inOrder(linesOf(data.result), order), next: data.nextCursor, warnings };
}

/** Runs a metric query. The response has the form of Prometheus's. The grid starts at a multiple of its step. */
export function requestLogRange(query: string, grid: Grid, options: RangeOptions = {}): Promise<Response> {
  const { start, step, count } = grid;
  const range = rangeOf({ fromMs: start * 1e3, toMs: (start + step * (count - 1)) * 1e3 });
  return requestLoki('query_range', { query, ...range, step }, options);
}

/** Runs a metric query for a chart. */
export async function queryLogRange(query: string, grid: Grid, options: RangeOptions = {}): Promise<Matrix> {
  return matrixOf(await requestLogRange(query, grid, options), grid, options);
}

/** Runs a metric query at one time. */
export async function queryLogInstant(
  query: string,
  timeMs: number,
  options: RequestOptions = {},
): Promise<Point[]> {
  return pointsOf((await json<QueryResult>('query', { query, time: timeParam(nsOf(timeMs)) }, options)).data);
}

export interface Names {
  names: string[];
  warnings: string[];
}

async function names(path: string, span: Span, query: string | undefined, options: RequestOptions) {
  const { data, warnings = [] } = await json<string[] | undefined>(
    path,
    { ...rangeOf(span), query },
    options,
  );
  return { names: data ?? [], warnings };
}

/**
 * Returns the label names of the streams that match `selector`, or of all streams if there is no selector.
 */
export const getLabels = (span: Span, selector?: string, options: RequestOptions = {}): Promise<Names> =>
  names('labels', span, selector || undefined, options);

export const getLabelValues = (
  name: string,
  span: Span,
  selector?: string,
  options: RequestOptions = {},
): Promise<Names> => names(`label/${encodeURIComponent(name)}/values`, span, selector || undefined, options);

export interface Arrived {
  /** The lines, in the order in which they arrived. */
  lines: Line[];
  position: string;
  /** Whether more lines are waiting. */
  hasMore: boolean;
}

/**
 * Returns the newest lines since a time, or the lines that have arrived after a position. Loki's `tail` route
 * is not used, because a browser can't send a credential or a tenant with a WebSocket.
 */
export async function followLines(
  query: string,
  from: { sinceMs: number; limit: number } | { position: string },
  options: RequestOptions = {},
): Promise<Arrived> {
  const params = 'position' in from ? from : { start: timeParam(nsOf(from.sinceMs)), limit: from.limit };
  const { data } = await json<{ streams: Stream[]; position: string; hasMore: boolean }>(
    'follow',
    { query, ...params },
    options,
  );
  return { lines: linesOf(data.streams), position: data.position, hasMore: data.hasMore };
}

export interface Pattern {
  /** `<_>` stands for the parts that vary. */
  pattern: string;
  /** Each sample is a time in Unix seconds and a number of lines. */
  samples: [number, number][];
}

export async function getPatterns(query: string, span: Span, stepS: number, options: RequestOptions = {}) {
  const { data, warnings = [] } = await json<Pattern[]>(
    'patterns',
    { query, ...rangeOf(span), step: stepS },
    options,
  );
  return { patterns: data, warnings };
}
