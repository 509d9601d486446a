// The rows of a waterfall: spans in the order of their tree, with similar siblings folded into one row.

import type { SpanNode } from './tree';

/** The minimum number of similar siblings that are folded into one row. */
export const MIN_FOLDED = 5;

export interface Row {
  /** The key of the row's span. The key of a fold is that of its first span, with a prefix. */
  key: string;
  /** The row's span, or the first span of a fold. */
  node: SpanNode;
  /** All spans of a fold. */
  folded?: SpanNode[];
  depth: number;
  parent: Row | undefined;
  /** Whether the row is open, or undefined if it has no rows below it. */
  isOpen: boolean | undefined;
}

/** The keys of rows that differ from their default: spans start open, and folds start closed. */
export type Toggled = ReadonlySet<string>;

const foldKey = (first: SpanNode) => `fold-${first.key}`;

/** Spans with errors are folded separately, so that they can't hide among the others. */
const likeness = ({ span, isFailed, hasFailedDescendant, detached, skewNs }: SpanNode) =>
  JSON.stringify([span.service, span.name, span.kind, isFailed, hasFailedDescendant, detached, !skewNs]);

/** Finds the folds among siblings, and maps each folded span to its fold. */
function foldsOf(siblings: SpanNode[]): Map<SpanNode, SpanNode[]> {
  const folds = new Map<SpanNode, SpanNode[]>();
  if (siblings.length < MIN_FOLDED) return folds;
  const groups = new Map<string, SpanNode[]>();
  for (const node of siblings) {
    const key = likeness(node);
    const group = groups.get(key) ?? [];
    groups.set(key, group);
    group.push(node);
    folds.set(node, group);
  }
  for (const [node, group] of folds) if (group.length < MIN_FOLDED) folds.delete(node);
  return folds;
}

function rowsBelow(parent: Row | undefined, nodes: SpanNode[], toggled: Toggled): Row[] {
  const depth = parent ? parent.depth + 1 : 0;
  const folds = foldsOf(parent?.folded ? [] : nodes);
  return nodes.flatMap((node): Row[] => {
    const folded = folds.get(node);
    if (!folded) {
      const isOpen = node.children.length > 0 ? !toggled.has(node.key) : undefined;
      return [{ key: node.key, node, depth, parent, isOpen }];
    }
    const key = foldKey(node);
    return folded[0] === node ? [{ key, node, folded, depth, parent, isOpen: toggled.has(key) }] : [];
  });
}

export function rowsOf(roots: SpanNode[], toggled: Toggled): Row[] {
  const rows: Row[] = [];
  const stack = rowsBelow(undefined, roots, toggled).reverse();
  for (let row = stack.pop(); row; row = stack.pop()) {
    rows.push(row);
    if (!row.isOpen) continue;
    for (const below of rowsBelow(row, row.folded ?? row.node.children, toggled).reverse()) stack.push(below);
  }
  return rows;
}

/** Opens every span and fold that hides `target`. */
export function revealing(roots: SpanNode[], target: SpanNode, toggled: Toggled): Toggled {
  const next = new Set(toggled);
  for (let node: SpanNode | undefined = target; node; node = node.parent) {
    const first = foldsOf(node.parent?.children ?? roots).get(node)?.[0];
    if (first) next.add(foldKey(first));
    if (node !== target) next.delete(node.key);
  }
  return next;
}
