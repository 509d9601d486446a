// Addresses of the Logs view.

import type { Span } from '../time_text';
import { urlOf } from '../url_state';

/** A time range as the URL has it, such as `now-1h`. */
interface WrittenSpan {
  from: string;
  to: string;
}

const iso = (seconds: number) => new Date(Math.max(0, seconds) * 1e3).toISOString().replace('.000', '');

/** The Logs view with a query. Without a time range, it keeps that of the current view. */
export function logsUrl(query: string, range?: Span | WrittenSpan): string {
  if (!range) return urlOf('logs', { query });
  if ('from' in range) return urlOf('logs', { query, from: range.from, to: range.to });
  const [from, to] = [iso(Math.floor(range.fromMs / 1e3)), iso(Math.ceil(range.toMs / 1e3))];
  return urlOf('logs', { query, from, to });
}
