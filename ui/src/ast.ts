// The syntax tree that `parse_query` returns, and how to print it as PromQL.

import { durationText } from './time';

interface Matcher {
  name: string;
  type: string;
  value: string;
}

export interface Ast {
  type: string;
  op?: string;
  name?: string;
  val?: string;
  bool?: boolean;
  without?: boolean;
  grouping?: string[];
  func?: { name: string };
  matching?: { card: string; labels: string[]; include: string[]; on: boolean } | null;
  matchers?: Matcher[];
  range?: number;
  step?: number;
  offset?: number;
  timestamp?: number | null;
  startOrEnd?: string | null;
  expr?: Ast;
  lhs?: Ast;
  rhs?: Ast;
  param?: Ast | null;
  args?: Ast[];
}

/** The subexpressions of a node in source order, without literals. */
export function childrenOf(node: Ast): Ast[] {
  const all = [node.param, node.expr, node.lhs, node.rhs, ...(node.args ?? [])];
  return all.filter((part): part is Ast => !!part && !/Literal$/.test(part.type));
}

function when({ timestamp, startOrEnd, offset }: Ast): string {
  const at = typeof timestamp === 'number' ? ` @ ${timestamp / 1e3}` : startOrEnd ? ` @ ${startOrEnd}()` : '';
  const moved = offset ? ` offset ${offset < 0 ? '-' : ''}${durationText(Math.abs(offset))}` : '';
  return at + moved;
}

function series({ name = '', matchers = [] }: Ast): string {
  const rest = matchers.filter(
    (matcher) => !(matcher.name === '__name__' && matcher.value === name && matcher.type === '='),
  );
  const pairs = rest.map((matcher) => `${matcher.name}${matcher.type}${JSON.stringify(matcher.value)}`);
  return pairs.length > 0 || !name ? `${name}{${pairs.join(', ')}}` : name;
}

function binary(node: Ast): string {
  const { matching, lhs, rhs } = node;
  let how = node.bool ? ' bool' : '';
  if (matching && (matching.on || matching.labels.length > 0)) {
    how += ` ${matching.on ? 'on' : 'ignoring'} (${matching.labels.join(', ')})`;
    if (matching.card === 'many-to-one') how += ` group_left (${matching.include.join(', ')})`;
    if (matching.card === 'one-to-many') how += ` group_right (${matching.include.join(', ')})`;
  }
  return `${lhs ? toPromql(lhs) : ''} ${node.op}${how} ${rhs ? toPromql(rhs) : ''}`;
}

function aggregation(node: Ast): string {
  const by =
    node.grouping?.length || node.without
      ? ` ${node.without ? 'without' : 'by'} (${(node.grouping ?? []).join(', ')}) `
      : '';
  const param = node.param ? `${toPromql(node.param)}, ` : '';
  return `${node.op}${by}(${param}${node.expr ? toPromql(node.expr) : ''})`;
}

export function toPromql(node: Ast): string {
  const inner = node.expr ? toPromql(node.expr) : '';
  switch (node.type) {
    case 'numberLiteral':
      return node.val ?? '';
    case 'stringLiteral':
      return JSON.stringify(node.val ?? '');
    case 'parenExpr':
      return `(${inner})`;
    case 'unaryExpr':
      return `${node.op}${inner}`;
    case 'vectorSelector':
      return series(node) + when(node);
    case 'matrixSelector':
      return `${series(node)}[${durationText(node.range ?? 0)}]${when(node)}`;
    case 'subquery':
      return `${inner}[${durationText(node.range ?? 0)}:${node.step ? durationText(node.step) : ''}]${when(node)}`;
    case 'call':
      return `${node.func?.name}(${(node.args ?? []).map(toPromql).join(', ')})`;
    case 'aggregation':
      return aggregation(node);
    case 'binaryExpr':
      return binary(node);
    default:
      return '…';
  }
}

/** A query that counts the series of a subexpression, or undefined for a literal. */
export function countQuery(node: Ast): string | undefined {
  if (/Literal$/.test(node.type)) return undefined;
  // `count` takes no range vector, so reduce each series to one sample first.
  if (node.type === 'matrixSelector') return `count(last_over_time(${toPromql(node)}))`;
  if (node.type === 'subquery') return `count(last_over_time(${toPromql(node)}))`;
  return `count(${toPromql(node)})`;
}
