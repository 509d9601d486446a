// Addresses of the Logs view.

import type { Span } from '../time_text';
import { urlOf } from '../url_state';

/** The margin around a span, because lines are written a little before and after it, and clocks differ. */
const AROUND_SPAN_MS = 60_000;

/** A time range as the URL has it, such as `now-1h`. */
interface WrittenSpan {
  from: string;
  to: string;
}

const iso = (seconds: number) => new Date(Math.max(0, seconds) * 1e3).toISOString().replace('.000', '');

/** Without a time range, a link keeps that of the current view. */
export function rangeParams(range: Span | WrittenSpan | undefined) {
  if (!range) return {};
  if ('from' in range) return { from: range.from, to: range.to };
  return { from: iso(Math.floor(range.fromMs / 1e3)), to: iso(Math.ceil(range.toMs / 1e3)) };
}

/** The Logs view with a query. */
export const logsUrl = (query: string, range?: Span | WrittenSpan) =>
  urlOf('logs', { query, ...rangeParams(range) });

/** The lines of a trace, or of one of its spans, in the order in which they were written. */
export function logsUrlOfTrace(
  ids: { trace: string; span?: string; service?: string },
  during: Span,
): string {
  const range = { fromMs: during.fromMs - AROUND_SPAN_MS, toMs: during.toMs + AROUND_SPAN_MS };
  return urlOf('logs', { ...ids, order: 'oldest', ...rangeParams(range) });
}
