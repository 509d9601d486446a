// Questions in PromQL, and components that show their answers.

import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { ApiError, type Ask, ask, get, type Labels, type Params, round, withParams } from './api';
import { fromText, type Grid, type Matrix, type Wanted } from './matrix';
import type { Picked } from './picked';
import { useStore } from './store';
import type { Span } from './time';
import type { Job } from './worker';

/** Answers above this size are read by the worker. */
const LARGE_BYTES = 512 << 10;
/** Above it, a question is sent as a form. */
const LONG_ADDRESS = 4_000;
const MOST_STEPS = 1_000;
const STEPS_S = [
  1, 2, 5, 10, 15, 20, 30, 60, 120, 300, 600, 900, 1_800, 3_600, 7_200, 14_400, 43_200, 86_400,
];

/**
 * Steps for a chart so many pixels wide. They are multiples of the step, so that a later question has the same ones and
 * the node needn't work them out again.
 */
export function gridOf({ fromMs, toMs }: Span, widthPx: number, leastStepS = 1): Grid {
  const [from, to] = [fromMs / 1e3, toMs / 1e3];
  const least = Math.max(leastStepS, (to - from) / Math.max(60, Math.min(MOST_STEPS - 1, widthPx)));
  const step = STEPS_S.find((size) => size >= least) ?? Math.ceil(least / 86_400) * 86_400;
  const start = Math.ceil(from / step) * step;
  return { start, step, count: Math.max(1, Math.floor((to - start) / step) + 1) };
}

let worker: Worker | undefined;
let jobs = 0;
const pending = new Map<number, { resolve: (matrix: Matrix) => void; reject: (error: Error) => void }>();

function byWorker(bytes: ArrayBuffer, grid: Grid, wanted: Wanted): Promise<Matrix> {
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

/** How fresh the answers are that charts get: those of this node, also while there is no majority. */
export const LOCAL = { read: 'local' };

export interface RangeOptions extends Ask {
  /** More parameters. */
  with?: Params;
  picked?: Picked;
  /** How many series have all their values; others have figures alone. */
  most?: number;
}

/** More lines can't be told apart. */
const MOST_LINES = 100;

export async function queryRange(query: string, grid: Grid, options: RangeOptions = {}): Promise<Matrix> {
  const { start, step, count } = grid;
  const params = { query, start, end: start + step * (count - 1), step, ...options.with };
  const response = await askLong('query_range', params, options);
  const bytes = await response.arrayBuffer();
  const wanted = { most: options.most ?? MOST_LINES, ...options.picked };
  const matrix =
    bytes.byteLength > LARGE_BYTES
      ? await byWorker(bytes, grid, wanted)
      : fromText(new TextDecoder().decode(bytes), grid, wanted);
  return { ...matrix, staleMs: staleMsOf(response) };
}

function staleMsOf({ headers }: Response): number {
  const report: { shards?: { staleness_ms?: number }[] } = JSON.parse(
    headers.get('Quorate-Read-Report') ?? '{}',
  );
  return Math.max(0, ...(report.shards ?? []).map((shard) => shard.staleness_ms ?? 0));
}

/** Addresses have a bound, also in proxies. */
function askLong(path: string, params: Params, options: Ask): Promise<Response> {
  const address = withParams(path, params);
  if (address.length < LONG_ADDRESS) return ask(address, options);
  const form = new URLSearchParams(address.slice(address.indexOf('?')));
  return ask(`./api/v1/${path}`, { ...options, method: 'POST', form });
}

export interface Point {
  labels: Labels;
  value: number;
}

interface Instant {
  resultType: string;
  result: { metric: Labels; value?: [number, string] }[] | [number, string];
}

const number = (text: string) => Number(text.replace('Inf', 'Infinity'));

/** An expression's values at one moment. */
export async function query(
  expression: string,
  timeMs: number,
  options: RangeOptions = {},
): Promise<Point[]> {
  const params = { query: expression, time: timeMs / 1e3, ...options.with };
  const answer = await get<Instant>('query', params, options);
  if (answer.resultType === 'scalar') {
    const [, value] = answer.result as [number, string];
    return [{ labels: {}, value: number(value) }];
  }
  const series = answer.result as { metric: Labels; value?: [number, string] }[];
  return series.flatMap(({ metric, value }) => (value ? [{ labels: metric, value: number(value[1]) }] : []));
}

export interface Loaded<T> {
  /** The last answer; it stays while the next one is on its way. */
  data?: T;
  error?: ApiError;
  loading: boolean;
}

/** Asks when `key` changes, and stops asking when the component goes. An undefined key asks nothing. */
export function useAnswer<T>(key: string | undefined, fetch: (signal: AbortSignal) => Promise<T>): Loaded<T> {
  const [state, setState] = useState<Loaded<T>>({ loading: key !== undefined });
  const asked = useStore(round);
  const latest = useRef(fetch);
  latest.current = fetch;
  // At once: the node works while the browser paints.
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
        // What was there stays on screen, next to the error.
        setState((before) => ({ ...before, error: known, loading: false }));
      },
    );
    return () => stop.abort();
  }, [key, asked]);
  return state;
}
