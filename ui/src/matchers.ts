// Label matchers in Alertmanager's notation.

import type { Labels } from './api';
import type { Matcher } from './openapi';

/** The matchers for alerts with these labels. */
export const matchersFor = (labels: Labels): Matcher[] =>
  Object.entries(labels).map(([name, value]) => ({ name, value, isRegex: false, isEqual: true }));

/** Quotes a text. `JSON.stringify` can't be used, because Alertmanager supports fewer escapes than JSON. */
const inQuotes = (text: string) => `"${text.replace(/["\\]/g, '\\$&').replaceAll('\n', '\\n')}"`;

/** Formats matchers in the notation that `parseMatchers` and the node can parse. */
export function matchersText(matchers: Matcher[]): string {
  const texts = matchers.map(({ name, value, isRegex, isEqual }) => {
    const operator = isEqual === false ? (isRegex ? '!~' : '!=') : isRegex ? '=~' : '=';
    return `${/^[a-zA-Z_]\w*$/.test(name) ? name : inQuotes(name)}${operator}${inQuotes(value)}`;
  });
  return `{${texts.join(', ')}}`;
}

/**
 * Parses Alertmanager's `{a="b", c=~d}`. Returns undefined if any matcher is invalid, because a silence without that
 * matcher would match more alerts.
 */
export function parseMatchers(text: string): Matcher[] | undefined {
  const inner = text.trim().replace(/^\{|\}$/g, '');
  const quoted = String.raw`"(?:[^"\\]|\\[^])*"`;
  const one = new RegExp(
    String.raw`\s*(${quoted}|[^\s"=!,]+)\s*(=~|!~|!=|=)\s*(${quoted}\s*|[^",]*)(?:,\s*|$)`,
    'y',
  );
  const unquoted = (part: string) =>
    part.startsWith('"')
      ? part.slice(1, -1).replace(/\\(["\\n])/g, (_, sign) => (sign === 'n' ? '\n' : sign))
      : part;
  const matchers: Matcher[] = [];
  while (one.lastIndex < inner.length) {
    const [, name, operator = '', value = ''] = one.exec(inner) ?? [];
    if (name === undefined) return undefined;
    matchers.push({
      name: unquoted(name),
      value: unquoted(value.trim()),
      isRegex: operator.endsWith('~'),
      isEqual: operator.startsWith('='),
    });
  }
  return matchers.length > 0 ? matchers : undefined;
}

/** Narrows the matchers in `text` to one value of a label. */
export function withMatcher(text: string | undefined, name: string, value: string): string {
  const inner = (text ?? '').trim().replace(/^\{|,?\s*\}?$/g, '');
  const added = matchersFor({ [name]: value });
  const others = inner.trim() ? parseMatchers(`{${inner}}`) : [];
  // The node may accept matchers that `parseMatchers` rejects. They are kept as text, because dropping them
  // would select more alerts.
  if (!others) return `{${inner}, ${matchersText(added).slice(1)}`;
  return matchersText([...others.filter((other) => other.name !== name), ...added]);
}
