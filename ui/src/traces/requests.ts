// Requests for traces. Searches use Tempo's API, and everything else uses Jaeger's.

import { request } from '../api';
import type { TempoSpanSet, TempoTrace } from '../openapi';
import type { Span as TimeSpan } from '../time';
import { traceIdOf } from './ids';
import { type Attribute, type ResourceSpans, spansOf, unixMs, unixNs, valueText } from './otlp';
import { treeOf } from './tree';

/** The list shows at most this many of a trace's matched spans. */
const MAX_MATCHED = 5;

export interface MatchedSpan {
  id: string;
  name: string;
  durationNs: number;
  /** The span's values that the query names, selects, groups by or aggregates. */
  values: [key: string, value: string][];
}

export interface Summary {
  id: string;
  service: string;
  name: string;
  startMs: number;
  durationMs: number;
  /** The trace's services. The service with the most spans comes first. */
  services: string[];
  spans: number;
  errors: number;
  matched: MatchedSpan[];
  /** The number of further matched spans. */
  moreMatched: number;
}

async function json<T>(path: string, params: Record<string, string>, signal: AbortSignal) {
  const search = String(new URLSearchParams(params));
  const response = await request(search ? `${path}?${search}` : path, { signal });
  return (await response.json()) as Partial<T> & { warnings?: string[] };
}

function matchedOf(sets: TempoSpanSet[]): Pick<Summary, 'matched' | 'moreMatched'> {
  // The rows are shared evenly among the groups of `by`, so each group gets one row before any group gets a
  // second.
  const each = Math.max(1, Math.floor(MAX_MATCHED / sets.length));
  const matched = sets.slice(0, MAX_MATCHED).flatMap((set) =>
    set.spans.slice(0, each).map((span) => ({
      id: span.spanID,
      name: span.name,
      durationNs: Number(span.durationNanos),
      values: ([...set.attributes, ...span.attributes] as Attribute[]).map(
        ({ key = '', value }): [string, string] => [key, valueText(value)],
      ),
    })),
  );
  return { matched, moreMatched: sets.reduce((sum, set) => sum + set.matched, 0) - matched.length };
}

function summaryOf(trace: TempoTrace): Summary {
  const stats = Object.entries(trace.serviceStats ?? {});
  stats.sort(([, a], [, b]) => (b.spanCount ?? 0) - (a.spanCount ?? 0));
  return {
    id: traceIdOf(trace.traceID ?? '') ?? '',
    service: trace.rootServiceName ?? '',
    name: trace.rootTraceName ?? '',
    startMs: unixMs(unixNs(trace.startTimeUnixNano)),
    durationMs: trace.durationMs ?? 0,
    services: stats.map(([name]) => name),
    spans: stats.reduce((sum, [, { spanCount = 0 }]) => sum + spanCount, 0),
    errors: stats.reduce((sum, [, { errorCount = 0 }]) => sum + errorCount, 0),
    ...matchedOf(trace.spanSets ?? []),
  };
}

export async function searchTraces(
  q: string,
  { fromMs, toMs }: TimeSpan,
  limit: number,
  signal: AbortSignal,
) {
  const [start, end] = [Math.max(0, Math.floor(fromMs / 1e3)), Math.ceil(toMs / 1e3)];
  const params = { q, start: String(start), end: String(end), limit: String(limit) };
  const found = await json<{ traces: TempoTrace[] }>('./tempo/api/search', params, signal);
  return { traces: (found.traces ?? []).map(summaryOf), warnings: found.warnings ?? [] };
}

export interface Names {
  names: string[];
  warnings: string[];
}

export async function getServices(signal: AbortSignal): Promise<Names> {
  const found = await json<{ services: string[] }>('./jaeger/api/v3/services', {}, signal);
  return { names: found.services ?? [], warnings: found.warnings ?? [] };
}

export async function getOperations(service: string, signal: AbortSignal): Promise<Names> {
  const found = await json<{ operations: { name?: string }[] }>(
    './jaeger/api/v3/operations',
    { service },
    signal,
  );
  // The response repeats a name for each kind of span, so duplicates are removed.
  const names = [...new Set(found.operations?.map(({ name = '' }) => name))];
  return { names, warnings: found.warnings ?? [] };
}

export async function getTrace(id: string, signal: AbortSignal) {
  const found = await json<{ result: { resourceSpans?: ResourceSpans[] } }>(
    `./jaeger/api/v3/traces/${id}`,
    {},
    signal,
  );
  const resourceSpans = found.result?.resourceSpans ?? [];
  return { resourceSpans, tree: treeOf(spansOf(resourceSpans)), warnings: found.warnings ?? [] };
}
