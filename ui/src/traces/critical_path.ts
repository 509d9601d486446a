// The critical path of a trace: at each moment, the one span that the root is waiting for.

import type { Interval, SpanNode, Tree } from './tree';

/** For each span, the intervals in which the span itself is on the path, and not one of its children. */
export type CriticalPath = Map<SpanNode, Interval[]>;

const rank = ({ detached }: SpanNode) => [undefined, 'missing parent', 'cycle'].indexOf(detached);
const byStart = (a: SpanNode, b: SpanNode) => a.start - b.start || (a.key < b.key ? -1 : 1);

/**
 * Finds the critical path as Jaeger does, by walking back from a span's end. The child that ends last is on
 * the path. Before it comes the last child that ended before it began, and so on. A child counts only while
 * its parent runs. `quorate traces show` computes the same path.
 */
export function criticalPathOf({ roots }: Tree): CriticalPath {
  const path: CriticalPath = new Map();
  const visits = [...roots]
    .sort((a, b) => rank(a) - rank(b) || b.span.durationNs - a.span.durationNs || byStart(a, b))
    .slice(0, 1)
    .map((node) => ({ node, start: node.start, end: node.end }));
  for (let visit = visits.pop(); visit; visit = visits.pop()) {
    const { node: parent, start, end } = visit;
    const children = parent.children
      .map((node) => ({ node, start: Math.max(node.start, start), end: Math.min(node.end, end) }))
      .sort((a, b) => b.end - a.end || byStart(a.node, b.node));
    const own: Interval[] = [];
    let cursor = end;
    for (const child of children) {
      if (child.start >= child.end || child.end > cursor) continue;
      if (child.end < cursor) own.push({ start: child.end, end: cursor });
      visits.push(child);
      cursor = child.start;
    }
    if (start < cursor) own.push({ start, end: cursor });
    path.set(parent, own.reverse());
  }
  return path;
}
