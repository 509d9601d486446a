// Arranges the spans of a trace as a tree. Nothing here recurses, because a trace can be as deep as it has spans.

import type { Span } from './otlp';

/** Nanoseconds since the start of the trace. */
export interface Interval {
  start: number;
  end: number;
}

export interface SpanNode extends Interval {
  span: Span;
  /** A key that is unique in the trace: the span's id, with a number if earlier spans have the same id. */
  key: string;
  parent: SpanNode | undefined;
  /** The children, sorted by their start. */
  children: SpanNode[];
  /** The reason why the span is a root although it names a parent. */
  detached?: 'missing parent' | 'cycle';
  /** Whether the span is a server span that has the id of its client span, as in Zipkin. */
  isShared?: boolean;
  /**
   * The smallest offset between the span's clock and its parent's that explains the span's times. The offset
   * is negative if the span's clock is behind.
   */
  skewNs?: number;
  /** The time in which none of the span's children ran. */
  ownNs: number;
  isFailed: boolean;
  hasFailedDescendant: boolean;
}

export interface Tree {
  roots: SpanNode[];
  /** All spans, by start. */
  byKey: Map<string, SpanNode>;
  startUnixNs: bigint;
  durationNs: number;
  /** The failed spans. Those without a failed descendant come first, because errors spread upwards from them. */
  errors: SpanNode[];
}

/** The parts of a span in which none of its children ran. */
export function ownIntervals({ start, end, children }: SpanNode): Interval[] {
  const own: Interval[] = [];
  let cursor = start;
  for (const child of children) {
    if (child.start >= end) break;
    if (child.start > cursor) own.push({ start: cursor, end: child.start });
    cursor = Math.max(cursor, child.end);
  }
  if (cursor < end) own.push({ start: cursor, end });
  return own;
}

export const lengthOf = (intervals: Interval[]) =>
  intervals.reduce((sum, { start, end }) => sum + (end - start), 0);

function nodesOf(spans: Span[], startUnixNs: bigint): Map<string, SpanNode> {
  const byKey = new Map<string, SpanNode>();
  const uses = new Map<string, number>();
  for (const span of spans) {
    const use = (uses.get(span.id) ?? 0) + 1;
    uses.set(span.id, use);
    const key = use === 1 ? span.id : `${span.id}-${use}`;
    const start = Number(span.startUnixNs - startUnixNs);
    byKey.set(key, {
      ...{ span, key, start, end: start + span.durationNs, parent: undefined, children: [], ownNs: 0 },
      ...{ isFailed: span.status === 'error', hasFailedDescendant: false },
    });
  }
  return byKey;
}

/**
 * Gives each span its parent. If several spans have the same id, the first one gets the children. As in
 * Jaeger, a server span that shares its client's id goes between the client and the children. If there are
 * several such server spans, the last one gets the children.
 */
function linkParents(nodes: SpanNode[], byKey: Map<string, SpanNode>) {
  const withIds = (kind: string) =>
    nodes.flatMap((node) => (node.span.kind === kind ? [[node.span.id, node] as const] : []));
  const [clients, servers] = [new Map(withIds('client').reverse()), new Map(withIds('server'))];
  for (const node of nodes) {
    const { id, parentId, kind } = node.span;
    if (kind === 'server' && clients.has(id)) {
      node.parent = clients.get(id);
      node.isShared = true;
    } else if (parentId !== undefined) {
      node.parent = (clients.has(parentId) && servers.get(parentId)) || byKey.get(parentId);
      if (!node.parent) node.detached = 'missing parent';
    }
  }
}

/** Some SDKs read the clock in whole milliseconds. */
const MIN_SKEW_NS = 2e6;
/** Skew below this share of the trace's duration is ignored, because it doesn't change the picture. */
const MIN_SKEW_SHARE = 0.01;

/**
 * Returns the clock skew that a span's times imply. A span may outlast its parent, but can't begin before it,
 * and a server span can't begin after its client has received the response.
 */
function skewOf({ span, start, parent }: SpanNode): number {
  // A consumer may have been waiting before the message was sent.
  if (!parent || span.kind === 'consumer') return 0;
  const isCall = parent.span.kind === 'client' && span.kind === 'server';
  if (!isCall && parent.span.service === span.service) return 0;
  if (start < parent.start) return start - parent.start;
  return isCall && !parent.isFailed ? Math.max(0, start - parent.end) : 0;
}

/** Makes the earliest span of each cycle of parents a root. */
function breakCycles(nodes: SpanNode[]) {
  const walkOf = new Map<SpanNode, number>();
  for (const [walk, first] of nodes.entries()) {
    let node: SpanNode | undefined = first;
    for (; node && !walkOf.has(node); node = node.parent) walkOf.set(node, walk);
    // The walk has found a cycle only if it stopped at a span that it had already visited itself.
    if (!node || walkOf.get(node) !== walk) continue;
    let earliest = node;
    for (let other = node.parent; other && other !== node; other = other.parent)
      if (other.start < earliest.start) earliest = other;
    earliest.parent = undefined;
    earliest.detached = 'cycle';
  }
}

export function treeOf(unsorted: Span[]): Tree {
  const spans = [...unsorted].sort(
    (a, b) => Number(a.startUnixNs - b.startUnixNs) || b.durationNs - a.durationNs,
  );
  const startUnixNs = spans[0]?.startUnixNs ?? 0n;
  const byKey = nodesOf(spans, startUnixNs);
  const nodes = [...byKey.values()];
  linkParents(nodes, byKey);
  breakCycles(nodes);
  const roots: SpanNode[] = [];
  for (const node of nodes) (node.parent?.children ?? roots).push(node);
  roots.sort((a, b) => Number(!!a.detached) - Number(!!b.detached));
  let durationNs = 0;
  for (const node of nodes) {
    node.ownNs = lengthOf(ownIntervals(node));
    durationNs = Math.max(durationNs, node.end);
  }
  for (const node of nodes) {
    const skewNs = skewOf(node);
    if (Math.abs(skewNs) >= Math.max(MIN_SKEW_NS, durationNs * MIN_SKEW_SHARE)) node.skewNs = skewNs;
  }
  const errors = nodes.filter(({ isFailed }) => isFailed);
  for (const failed of errors)
    for (let above = failed.parent; above && !above.hasFailedDescendant; above = above.parent)
      above.hasFailedDescendant = true;
  errors.sort((a, b) => Number(a.hasFailedDescendant) - Number(b.hasFailedDescendant) || a.end - b.end);
  return { roots, byKey, startUnixNs, durationNs, errors };
}
