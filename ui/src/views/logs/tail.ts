// Follows the lines of a query as they arrive. It keeps its position, so a pause or a failure leaves no gap.

import { useMemo } from 'preact/hooks';
import { ApiError } from '../../api';
import { nodeNow } from '../../clock';
import { type Line, sizeOf } from '../../logs/lines';
import { followLines } from '../../logs/requests';
import { usePolled } from '../../polling';

/**
 * A tail keeps only its newest lines. These constants limit their number, and their total length in
 * characters.
 */
export const MAX_TAIL_LINES = 10_000;
const MAX_SIZE = 32 << 20;
const POLL_MS = 500;
const FIRST = { lines: 100, ms: 15 * 60e3 };
/**
 * If this many responses in a row say that more lines are waiting, the tail skips ahead to the newest lines.
 */
const MAX_RESPONSES_BEHIND = 20;

interface Tail {
  /** The lines, with the most recently arrived first. */
  lines?: Line[];
  position?: string | undefined;
  responsesBehind: number;
  /** When and why the tail last started again. */
  gap?: { atMs: number; reason: string };
}

function newest(lines: Line[]): Line[] {
  let size = 0;
  const end = lines.findIndex((line, at) => {
    size += sizeOf(line);
    return at === MAX_TAIL_LINES || size > MAX_SIZE;
  });
  return end < 0 ? lines : lines.slice(0, end);
}

function startAgain(tail: Tail, reason: string) {
  tail.position = undefined;
  tail.gap = { atMs: nodeNow(), reason };
}

async function advance(tail: Tail, query: string, signal: AbortSignal) {
  if (tail.position && tail.responsesBehind >= MAX_RESPONSES_BEHIND)
    startAgain(tail, 'more lines had arrived than this view can follow');
  const { position } = tail;
  const from = position ? { position } : { sinceMs: nodeNow() - FIRST.ms, limit: FIRST.lines };
  const arrived = await followLines(query, from, { signal }).catch((error) => {
    if (position && error instanceof ApiError && error.status === 400) startAgain(tail, error.message);
    throw error;
  });
  // Discard the response of an aborted request, because another request may already be running from the same
  // position.
  signal.throwIfAborted();
  const before = position ? (tail.lines ?? []) : [];
  tail.lines = arrived.lines.length > 0 ? newest(arrived.lines.reverse().concat(before)) : before;
  tail.position = arrived.position;
  tail.responsesBehind = arrived.hasMore ? tail.responsesBehind + 1 : 0;
}

export function useTail(query: string, isPaused: boolean) {
  const tail = useMemo((): Tail & { refused?: ApiError } => ({ responsesBehind: 0 }), [query]);
  const everyMs = tail.responsesBehind > 0 ? 0 : POLL_MS;
  const { error } = usePolled(everyMs, isPaused || tail.refused ? undefined : query, async (signal) => {
    const isFirst = !tail.position;
    await advance(tail, query, signal).catch((error) => {
      if (signal.aborted) throw error;
      // After an error, poll at the normal interval. If the node has rejected the query itself, stop polling.
      tail.responsesBehind = 0;
      if (isFirst && error instanceof ApiError && error.status === 400) tail.refused = error;
      throw error;
    });
  });
  return { lines: tail.lines, gap: tail.gap, refused: tail.refused, error: tail.refused ? undefined : error };
}
