// Converts intervals to whole steps of a timeline. A bar then has few parts, however many spans its row stands for.

import type { Interval } from './tree';

function joined(intervals: Interval[]): Interval[] {
  const all: Interval[] = [];
  for (const { start, end } of [...intervals].sort((a, b) => a.start - b.start)) {
    const last = all.at(-1);
    if (last && start <= last.end) last.end = Math.max(last.end, end);
    else all.push({ start, end });
  }
  return all;
}

/** Gives each interval at least one step, so that none is invisible. */
export function touchedSteps(intervals: Interval[], durationNs: number, steps: number): Interval[] {
  const scale = steps / Math.max(1, durationNs);
  return joined(
    intervals.map((interval) => {
      const start = Math.min(steps - 1, Math.round(interval.start * scale));
      return { start, end: Math.max(start + 1, Math.round(interval.end * scale)) };
    }),
  );
}

/** The steps that are at least half covered, so that many brief intervals don't look like one long one. */
export function coveredSteps(intervals: Interval[], durationNs: number, steps: number): Interval[] {
  const scale = steps / Math.max(1, durationNs);
  const shares = new Map<number, number>();
  for (const interval of joined(intervals)) {
    const [start, end] = [interval.start * scale, Math.min(steps, interval.end * scale)];
    for (let step = Math.floor(start); step < end; step++)
      shares.set(step, (shares.get(step) ?? 0) + Math.min(end, step + 1) - Math.max(start, step));
  }
  return joined([...shares].flatMap(([start, share]) => (share >= 0.5 ? [{ start, end: start + 1 }] : [])));
}
