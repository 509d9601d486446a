// The critical path of a trace: at each moment, the one span that the root is waiting for.

import type { Interval, SpanNode, Tree } from './tree';

/** The intervals in which each span is on the path itself, and not through a child. */
export type CriticalPath = Map<SpanNode, Interval[]>;

interface Visit extends Interval {
  node?: SpanNode;
  children: SpanNode[];
}

/**
 * Walks back from the end of each span, always into the child that ends last. A child counts only while its parent
 * runs, so work that outlives the request is not on the path.
 */
export function criticalPathOf({ roots, durationNs }: Tree): CriticalPath {
  const path: CriticalPath = new Map();
  // A span with a missing parent belongs somewhere below the real root, if there is one.
  const real = roots.filter(({ detached }) => !detached);
  const visits: Visit[] = [{ start: 0, end: durationNs, children: real.length > 0 ? real : roots }];
  for (let visit = visits.pop(); visit; visit = visits.pop()) {
    const own: Interval[] = [];
    let cursor = visit.end;
    for (const child of [...visit.children].sort((a, b) => b.end - a.end)) {
      const [start, end] = [Math.max(child.start, visit.start), Math.min(child.end, cursor)];
      if (start >= end) continue;
      if (end < cursor) own.push({ start: end, end: cursor });
      visits.push({ node: child, children: child.children, start, end });
      cursor = start;
    }
    if (visit.start < cursor) own.push({ start: visit.start, end: cursor });
    if (visit.node) path.set(visit.node, own.reverse());
  }
  return path;
}
