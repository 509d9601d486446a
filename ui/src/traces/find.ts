// The search within one trace.

import { matcher } from '../status/search';
import { type Attributed, type Span, valueText } from './otlp';
import type { SpanNode } from './tree';

export interface Matches {
  /** The matching spans, in the order of the tree. */
  nodes: Set<SpanNode>;
  /** The spans that have a match below them. */
  ancestors: Set<SpanNode>;
}

/**
 * Caches the searchable texts, because each keystroke searches all spans, and many spans share a resource.
 */
const texts = new WeakMap<object, string>();

function cached(owner: object, write: () => string): string {
  const text = texts.get(owner) ?? write();
  texts.set(owner, text);
  return text;
}

const pairsText = ({ attributes = [] }: Attributed) =>
  attributes.map(({ key = '', value }) => `${key}=${valueText(value)}`).join(' ');

function textOf({ id, name, service, kind, status, otlp, resource }: Span): string {
  const own = () => {
    const events = (otlp.events ?? []).map((event) => `${event.name ?? ''} ${pairsText(event)}`);
    const fields = [id, name, service, `kind=${kind}`, `status=${status}`, otlp.status?.message];
    return [...fields, pairsText(otlp), ...events].join(' ');
  };
  return `${cached(otlp, own)} ${cached(resource, () => pairsText(resource))}`;
}

/** The spans that have every word of the search. An empty search finds none. */
export function matchesOf(roots: SpanNode[], search: string): Matches {
  const [nodes, ancestors] = [new Set<SpanNode>(), new Set<SpanNode>()];
  const isMatch = matcher(search, textOf);
  const stack = search.trim() ? [...roots].reverse() : [];
  for (let node = stack.pop(); node; node = stack.pop()) {
    for (const child of [...node.children].reverse()) stack.push(child);
    if (!isMatch(node.span)) continue;
    nodes.add(node);
    for (let above = node.parent; above && !ancestors.has(above); above = above.parent) ancestors.add(above);
  }
  return { nodes, ancestors };
}
