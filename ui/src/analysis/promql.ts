// The PromQL that the analyzer's views build from a user's query and from labels.

import type { Labels } from '../api';

const STRING_OR_GAP = /"(?:[^"\\]|\\[\s\S])*"|'(?:[^'\\]|\\[\s\S])*'|`[^`]*`|((?:\s|#.*)+)/g;

/**
 * Removes comments and line breaks outside of strings. Otherwise, a bracket that is appended to the
 * expression could end up in a comment.
 */
export const oneLine = (expression: string) =>
  expression.replace(STRING_OR_GAP, (text, gap) => (gap ? ' ' : text)).trim();

/** The expression without its strings and comments, whose text could be taken for names. */
export const withoutStrings = (expression: string) => expression.replace(STRING_OR_GAP, ' ');

/** Whether the expression calls one of the `anomaly_` functions. */
export const callsAnomaly = (expression: string) =>
  /\banomaly_(score|expected|upper|lower)\s*\(/.test(withoutStrings(expression));

/** A selector for these labels. Names that are not identifiers are quoted. */
export function selectorFor(labels: Labels): string {
  const matchers = Object.entries(labels).map(
    ([name, value]) =>
      `${/^[a-zA-Z_]\w*$/.test(name) ? name : JSON.stringify(name)}=${JSON.stringify(value)}`,
  );
  return `{${matchers.join(', ')}}`;
}

/** The labels that functions drop. */
const METADATA = ['__name__', '__type__', '__unit__'];

export const withoutMetadata = (labels: Labels): Labels =>
  Object.fromEntries(Object.entries(labels).filter(([name]) => !METADATA.includes(name)));

/**
 * Returns an expression for one series with these labels. Dollar signs are doubled, because `label_replace`
 * would expand them.
 */
const vectorWith = (labels: Labels) =>
  Object.entries(withoutMetadata(labels)).reduce(
    (inner, [name, value]) =>
      `label_replace(${inner}, ${JSON.stringify(name)}, ${JSON.stringify(value.split('$').join('$$'))}, "", "")`,
    'vector(1)',
  );

/**
 * Restricts an expression's result to the given series, so that the node doesn't send thousands of other
 * series.
 */
export const restricted = (expression: string, series: Labels[]) =>
  `(${oneLine(expression)}) and ignoring (${METADATA.join(', ')}) (${series.map(vectorWith).join(' or ')})`;

/** An entry for the `rules` of a rule group, which fires while a series is outside of its expected range. */
export function alertRule(expression: string): string {
  const condition = `abs(anomaly_score(${oneLine(expression)})) > 1`;
  // YAML's single quotes leave PromQL's double quotes readable, but can't hold control characters.
  const quoted = /\p{Cc}/u.test(condition)
    ? JSON.stringify(condition)
    : `'${condition.replaceAll("'", "''")}'`;
  return `- {alert: UnusualValue, expr: ${quoted}, for: 15m}`;
}
