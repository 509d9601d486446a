// Finds the series selectors in a PromQL query, without asking the node's parser.

import { durationMs } from './time_text';

/** A comment, a string, a number or a duration, a word, or any other character. */
const LEXEME =
  /#.*|"(?:[^"\\]|\\[\s\S])*"?|'(?:[^'\\]|\\[\s\S])*'?|`[^`]*`?|\.?\d[\w.]*|[a-zA-Z_:][\w:]*|\S/g;
/** The words whose parentheses hold the names of labels. */
const GROUPING = /^(by|without|on|ignoring|group_left|group_right)$/i;
const KEYWORD = /^(and|or|unless|atan2|bool|offset|inf|nan|anchored|smoothed)$/i;

export interface Selector {
  /** The metric's name and the matchers, without a range or a modifier. */
  text: string;
  /**
   * The position in the query where another matcher can go: after the opening brace, or after the name if
   * there are no braces.
   */
  matchersAt: number;
  hasBraces: boolean;
  hasRange: boolean;
  /** The selector's own `offset`. That of a subquery around it is not included. */
  offsetMs: number;
}

/** Reads the `offset` that begins at this lexeme, if there is one. */
function offsetAt(lexemes: string[], at: number): number {
  if (lexemes[at]?.toLowerCase() !== 'offset') return 0;
  const isNegative = lexemes[at + 1] === '-';
  const ms = durationMs(lexemes[at + (isNegative ? 2 : 1)] ?? '') ?? 0;
  return isNegative ? -ms : ms;
}

/** The selectors in source order. The query need not be valid. */
export function selectorsIn(query: string): Selector[] {
  const code = [...query.matchAll(LEXEME)].filter(([lexeme]) => !lexeme.startsWith('#'));
  const lexemes = code.map(([lexeme]) => lexeme);
  const endOf = (at: number) => (code[at]?.index ?? 0) + (lexemes[at]?.length ?? 0);
  const closing = (bracket: string, from: number) => {
    const at = lexemes.indexOf(bracket, from);
    return at < 0 ? lexemes.length - 1 : at;
  };
  const selectors: Selector[] = [];
  for (let at = 0; at < lexemes.length; at++) {
    const lexeme = lexemes[at] ?? '';
    const next = lexemes[at + 1] ?? '';
    const isName = /^[a-zA-Z_:]/.test(lexeme) && !KEYWORD.test(lexeme) && !/^(\(|by|without)$/i.test(next);
    if (lexeme === '[') at = closing(']', at);
    else if (GROUPING.test(lexeme)) at = next === '(' ? closing(')', at) : at;
    else if (isName || lexeme === '{') {
      const opening = isName && next === '{' ? at + 1 : at;
      const hasBraces = lexemes[opening] === '{';
      const last = hasBraces ? closing('}', opening) : at;
      const hasRange = lexemes[last + 1] === '[';
      const text = query.slice(code[at]?.index, endOf(last));
      at = hasRange ? closing(']', last) : last;
      const offsetMs = offsetAt(lexemes, at + 1);
      selectors.push({ text, matchersAt: endOf(opening), hasBraces, hasRange, offsetMs });
    }
  }
  return selectors;
}
