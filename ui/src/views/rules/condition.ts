// Splits the expression of an alerting rule into a query and a comparison, and joins them again.

import { withoutStrings } from '../../analysis/promql';

export interface Condition {
  query: string;
  /** The comparison operator, or an empty string if the query alone is the expression. */
  operator: string;
  threshold: string;
}

const SET_OPERATOR = /\b(and|or|unless)\b/i;
const LABEL_LIST = /\b(by|without|on|ignoring|group_left|group_right)\s*\([^)]*\)/gi;
const COMPARISON = /([<>]=?|[=!]=)(?!=|\s*bool\b)/;

/**
 * Returns the outline of an expression: its text without strings, comments and the contents of brackets. With
 * `keepsGroups`, parentheses that only group are kept, with their contents.
 */
function outline(expression: string, keepsGroups: boolean): string {
  const hides: boolean[] = [];
  let [kept, previous] = ['', ''];
  for (const [token] of withoutStrings(expression)
    .replace(LABEL_LIST, ' ')
    .matchAll(/\w+|\s+|./g)) {
    const isGroup = token === '(' && (!/^\w/.test(previous) || SET_OPERATOR.test(previous));
    if ('([{'.includes(token)) hides.push(!!hides.at(-1) || !(keepsGroups && isGroup));
    if (!hides.at(-1)) kept += token;
    else if ('()[]{}'.includes(token)) kept += ' ';
    if (')]}'.includes(token)) hides.pop();
    if (token.trim()) previous = token;
  }
  return kept;
}

/**
 * In an outline, this character replaces a group in parentheses that filters by a comparison. Outlines have
 * no other quotes.
 */
const FILTERING = '"';

/**
 * Returns whether an outline without groups filters its result. It does if it has a comparison, or if an
 * operand of a set operator consists only of `FILTERING`.
 */
const filters = (flat: string) =>
  COMPARISON.test(flat) || flat.split(SET_OPERATOR).some((operand) => operand.trim() === FILTERING);

/**
 * Returns whether a query already filters its result by a comparison. A comparison inside an operand, as in
 * `a / (b > 0)`, doesn't count.
 */
export function hasComparison(query: string): boolean {
  const innermost = /\(([^()]*)\)/;
  let flat = outline(query, true).replaceAll(FILTERING, ' ');
  while (innermost.test(flat))
    flat = flat.replace(innermost, (_, inside) => (filters(inside) ? ` ${FILTERING} ` : ' group '));
  return filters(flat);
}

/**
 * Returns the condition that a new rule begins with. It adds `> 0` only if the query has no comparison,
 * because `up == 0 > 0` would never fire.
 */
export const suggestedFor = (query: string): Condition => ({
  query,
  operator: hasComparison(query) ? '' : '>',
  threshold: '0',
});

export function expressionOf({ query, operator, threshold }: Condition): string {
  if (!operator || !query.trim()) return query;
  // Add a line break after a trailing comment, which would otherwise include the text that is appended.
  const closed = /#.*$/.test(query) ? `${query}\n` : query;
  const operand = SET_OPERATOR.test(outline(query, false)) ? `(${closed})` : closed;
  return `${operand}${operand.endsWith('\n') ? '' : ' '}${operator} ${threshold}`;
}

export function conditionOf(expression: string): Condition {
  const [ending = '', operator = '', threshold = ''] =
    / ?(>=|<=|==|!=|>|<) ?(-?\d+(?:\.\d+)?(?:e[+-]?\d+)?)\s*$/i.exec(expression) ?? [];
  const query = expression.slice(0, expression.length - ending.length);
  const isLast = !/#.*$/.test(query) && !SET_OPERATOR.test(outline(query, false)) && !hasComparison(query);
  if (operator && isLast) return { query, operator, threshold };
  return { query: expression, operator: expression.trim() ? '' : '>', threshold: '0' };
}

/** A name to start with: `NodeLoad1` for a query of `node_load1`. */
export function alertNameOf(query: string): string {
  const code = withoutStrings(query)
    .replace(LABEL_LIST, ' ')
    .replace(/\{[^}]*\}|\[[^\]]*\]/g, ' ');
  const metric = /(?<![\w:.])[a-z_][\w:]*(?![\w:]|\s*\()/i.exec(code)?.[0] ?? '';
  return metric.replace(/(?:^|[_:]+)(.?)/g, (_, first) => first.toUpperCase()) || 'NewAlert';
}
