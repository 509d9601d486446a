// Queries for metrics, and the hook that loads data for components.

import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import {
  ApiError,
  get,
  type Labels,
  type Params,
  type RequestOptions,
  refreshCount,
  request,
  withParams,
} from './api';
import { fromText, type Grid, type Matrix, type MatrixOptions } from './matrix';
import type { QueryResult } from './openapi';
import type { SeriesSelection } from './selection';
import { useStore } from './store';
import type { Span } from './time';
import { isTraceMetrics, traceMetricsUrl } from './trace_metrics';
import type { Job } from './worker';

/** Larger responses are parsed in the worker. */
const LARGE_BYTES = 512 << 10;
/** A query with a longer URL is sent as a POST form. */
export const MAX_URL_LENGTH = 4_000;
const MAX_STEPS = 1_000;
const STEPS_S = [
  1, 2, 5, 10, 15, 20, 30, 60, 120, 300, 600, 900, 1_800, 3_600, 7_200, 14_400, 43_200, 86_400,
];

/**
 * Chooses the steps for a chart of the given width. They are aligned to multiples of the step, so that the node can
 * serve a later query from its query cache.
 */
export function gridOf({ fromMs, toMs }: Span, widthPx: number, minStepS = 1): Grid {
  const [from, to] = [fromMs / 1e3, toMs / 1e3];
  const least = Math.max(minStepS, (to - from) / Math.max(60, Math.min(MAX_STEPS - 1, widthPx)));
  const step = STEPS_S.find((size) => size >= least) ?? Math.ceil(least / 86_400) * 86_400;
  const start = Math.ceil(from / step) * step;
  return { start, step, count: Math.max(1, Math.floor((to - start) / step) + 1) };
}

let worker: Worker | undefined;
let jobs = 0;
const pending = new Map<number, { resolve: (matrix: Matrix) => void; reject: (error: Error) => void }>();

function byWorker(bytes: ArrayBuffer, grid: Grid, wanted: MatrixOptions): Promise<Matrix> {
  if (!worker) {
    worker = new Worker(new URL('./worker.ts', import.meta.url), { type: 'module' });
    worker.onmessage = ({ data }: MessageEvent<{ id: number; matrix: Matrix; error?: string }>) => {
      const job = pending.get(data.id);
      pending.delete(data.id);
      if (data.error) job?.reject(new Error(data.error));
      else job?.resolve(data.matrix);
    };
    worker.onerror = () => {
      for (const { reject } of pending.values())
        reject(new Error('worker.js could not be loaded; try again'));
      pending.clear();
      worker = undefined;
    };
  }
  const id = ++jobs;
  const job: Job = { id, bytes, grid, wanted };
  worker.postMessage(job, [bytes]);
  return new Promise((resolve, reject) => pending.set(id, { resolve, reject }));
}

/** The built-in charts always read the local replicas, so that they never wait for a leader or an election. */
export const LOCAL = { read: 'local' };

export interface RangeOptions extends RequestOptions {
  /** More parameters. */
  with?: Params;
  selection?: SeriesSelection;
  /** The maximum number of series that keep all their values. The others keep only summary statistics. */
  max?: number;
  /** The value of a label `query` that is added to each series. */
  tag?: string | undefined;
}

/** The maximum number of lines in a chart. More lines couldn't be distinguished. */
export const MAX_LINES = 100;

export function requestRange(query: string, grid: Grid, options: RangeOptions): Promise<Response> {
  const { start, step, count } = grid;
  const params = { query, start, end: start + step * (count - 1), step, ...options.with };
  if (!isTraceMetrics(query)) return requestQuery('query_range', params, options);
  return request(traceMetricsUrl('query_range', params), options);
}

export async function queryRange(query: string, grid: Grid, options: RangeOptions = {}): Promise<Matrix> {
  return matrixOf(await requestRange(query, grid, options), grid, options);
}

/** Reads the response to a range query in any language. */
export async function matrixOf(response: Response, grid: Grid, options: RangeOptions = {}): Promise<Matrix> {
  const bytes = await response.arrayBuffer();
  const wanted = { max: options.max ?? MAX_LINES, tag: options.tag, ...options.selection };
  if (bytes.byteLength > LARGE_BYTES) return byWorker(bytes, grid, wanted);
  return fromText(new TextDecoder().decode(bytes), grid, wanted);
}

/** Servers and proxies limit the length of URLs, so long queries are sent by POST. */
export function requestQuery(path: string, params: Params, options: RequestOptions): Promise<Response> {
  const url = withParams(path, params);
  if (url.length < MAX_URL_LENGTH) return request(url, options);
  const form = new URLSearchParams(url.slice(url.indexOf('?')));
  return request(`./api/v1/${path}`, { ...options, method: 'POST', form });
}

export interface Point {
  labels: Labels;
  value: number;
}

const number = (text: string) => Number(text.replace('Inf', 'Infinity'));

/** Runs an instant query. */
export async function query(
  expression: string,
  timeMs: number,
  options: RangeOptions = {},
): Promise<Point[]> {
  const params = { query: expression, time: timeMs / 1e3, ...options.with };
  return pointsOf(await get<QueryResult>('query', params, options));
}

/** Reads the result of an instant query. */
export function pointsOf(response: QueryResult): Point[] {
  if (response.resultType === 'scalar') {
    const [, value] = response.result as [number, string];
    return [{ labels: {}, value: number(value) }];
  }
  const series = response.result as { metric: Labels; value?: [number, string] }[];
  return series.flatMap(({ metric, value }) => (value ? [{ labels: metric, value: number(value[1]) }] : []));
}

export interface Loaded<T> {
  /** The last result. It is kept while the next request is running. */
  data?: T;
  error?: ApiError;
  loading: boolean;
}

/** Calls `fetch` whenever `key` changes, and aborts it on unmount. An undefined key fetches nothing. */
export function useRequest<T>(
  key: string | undefined,
  fetch: (signal: AbortSignal) => Promise<T>,
): Loaded<T> {
  const [state, setState] = useState<Loaded<T>>({ loading: key !== undefined });
  const requested = useStore(refreshCount);
  const latest = useRef(fetch);
  latest.current = fetch;
  // A layout effect sends the request before the browser paints.
  useLayoutEffect(() => {
    if (key === undefined) return setState({ loading: false });
    const stop = new AbortController();
    setState((before) => (before.loading ? before : { ...before, loading: true }));
    latest.current(stop.signal).then(
      (data) => {
        if (!stop.signal.aborted) setState({ data, loading: false });
      },
      (error) => {
        if (stop.signal.aborted) return;
        const known = error instanceof ApiError ? error : new ApiError(0, String(error?.message ?? error));
        // Keep the previous result on screen next to the error.
        setState((before) => ({ ...before, error: known, loading: false }));
      },
    );
    return () => stop.abort();
  }, [key, requested]);
  return state;
}
