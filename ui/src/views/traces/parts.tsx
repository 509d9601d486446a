// What the search, the trace and the service map share.

import { shortened } from '../../series';
import { FIELDS } from '../../traces/traceql';
import { formatValue } from '../../units';
import { urlOf, urlState } from '../../url_state';

/** Longer names are shortened. The sender chooses the names, so they can have any length. */
const MAX_NAME_LENGTH = 200;

export function Name({ text }: { text: string }) {
  return text ? <bdi>{shortened(text, MAX_NAME_LENGTH)}</bdi> : <span class="faint">unnamed</span>;
}

export const nanosText = (ns: number) =>
  ns !== 0 && Math.abs(ns) < 1e3 ? `${ns} ns` : formatValue(ns / 1e9, 'seconds');

export const skewText = (ns: number) =>
  `at least ${nanosText(Math.abs(ns))} ${ns < 0 ? 'behind' : 'ahead of'}`;

/** The API reports the duration of a trace in whole milliseconds. */
export const millisText = (ms: number) => (ms > 0 ? formatValue(ms / 1e3, 'seconds') : '< 1 ms');

/** A URL of this view that keeps the search, so that a trace can lead back to it. */
export function withSearch(more: Record<string, string> = {}): string {
  const { params } = urlState();
  const kept = [...FIELDS, 'q', 'limit', 'brief'].map((name) => [name, params.getAll(name)]);
  return urlOf('traces', { ...Object.fromEntries(kept), ...more });
}
