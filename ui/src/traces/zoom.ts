// The part of a trace that its waterfall shows.

import { clamp } from '../clamp';
import type { Interval } from './tree';

const MIN_LENGTH_NS = 1_000;

/** Moves and stretches a view until it lies within the trace and is long enough. */
export function fitted({ start, end }: Interval, durationNs: number): Interval {
  const length = Math.round(Math.min(durationNs, Math.max(MIN_LENGTH_NS, end - start)));
  const from = Math.round(clamp((start + end - length) / 2, 0, durationNs - length));
  return { start: from, end: from + length };
}

/** Reads `START-END` in nanoseconds. Any other text stands for the whole trace. */
export function viewOf(text: string, durationNs: number): Interval {
  const [, start = 0, end = durationNs] = /^(\d{1,20})-(\d{1,20})$/.exec(text) ?? [];
  return fitted({ start: Number(start), end: Number(end) }, durationNs);
}

/**
 * Returns the part of a view between two fractions of its length. The fractions may be below 0 or above 1.
 */
export const partOf = ({ start, end }: Interval, from: number, to: number): Interval => ({
  start: start + (end - start) * from,
  end: start + (end - start) * to,
});

/** Returns half of a view, centred on the visible part of `focus`. */
export function halved(view: Interval, focus: Interval): Interval {
  const [start, end] = [Math.max(view.start, focus.start), Math.min(view.end, focus.end)];
  const quarter = (view.end - view.start) / 4;
  const wanted = start <= end ? (start + end) / 2 : view.start + 2 * quarter;
  const middle = clamp(wanted, view.start + quarter, view.end - quarter);
  return { start: middle - quarter, end: middle + quarter };
}

/** The parts of intervals that a view shows, counted from its start. */
export const within = (intervals: Interval[], view: Interval): Interval[] =>
  intervals
    // An interval that only touches an edge of the view is dropped, because it would be drawn as if it ran
    // within the view.
    .filter(({ start, end }) =>
      start < end ? start < view.end && end > view.start : start >= view.start && end <= view.end,
    )
    .map(({ start, end }) => ({
      start: Math.max(start, view.start) - view.start,
      end: Math.min(end, view.end) - view.start,
    }));
