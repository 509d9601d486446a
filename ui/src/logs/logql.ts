// Reads and extends LogQL as text, so that a query keeps the form in which it was typed. The node does the parsing.

import type { Labels } from '../api';
import type { Field } from './fields';

/** A matcher for all streams. Every stream has the label `service_name`. */
const ANY_STREAM = 'service_name=~".+"';
export const ALL_LINES = `{${ANY_STREAM}}`;

export interface Token {
  kind: 'comment' | 'string' | 'number' | 'word' | 'sign';
  text: string;
  from: number;
  to: number;
}

const KINDS = ['comment', 'string', 'number', 'word', 'sign'] as const;
const TOKEN =
  /((?:#|\/\/).*|\/\*[\s\S]*?(?:\*\/|$))|("[^"\\\n]*(?:\\.[^"\\\n]*)*"?|`[^`]*`?)|(\d[\w.]*)|([\p{L}_][\p{L}\w]*)|(\|[=~>]|![=~>]|=[=~]|[<>]=|\S)/gu;

/** Splits a query into tokens. It accepts any text, including a half-typed query. */
export function tokensOf(query: string): Token[] {
  return [...query.matchAll(TOKEN)].map((found) => ({
    kind: KINDS.find((_, at) => found[at + 1] !== undefined) ?? 'sign',
    text: found[0],
    from: found.index,
    to: found.index + found[0].length,
  }));
}

export const codeOf = (query: string) => tokensOf(query).filter(({ kind }) => kind !== 'comment');

/**
 * Quotes a text for LogQL. Go accepts every escape that JSON produces. Invisible characters are escaped too,
 * so that they are visible in the query.
 */
export function quoted(text: string): string {
  const escaped = (found: string) => {
    const code = (found.codePointAt(0) ?? 0).toString(16);
    return code.length > 4 ? `\\U${code.padStart(8, '0')}` : `\\u${code.padStart(4, '0')}`;
  };
  return JSON.stringify(text.replace(/\p{Cs}/gu, '\ufffd')).replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, escaped);
}

/** The value of a string, unless it is incomplete or has escapes that JSON lacks. */
export function unquoted(text: string): string | undefined {
  if (text.startsWith('`')) return /^`([^`]*)`$/.exec(text)?.[1];
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** A regular expression for exactly this text, in Go and in JavaScript. */
export const literal = (text: string) => text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&');

export const selectorOf = (labels: Labels) =>
  `{${Object.entries(labels)
    .map(([name, value]) => `${name}=${quoted(value)}`)
    .join(', ')}}`;

export function isMetricQuery(query: string): boolean {
  const first = codeOf(query).find(({ text }) => text !== '(');
  return first !== undefined && first.text !== '{';
}

export const PARSERS = ['json', 'logfmt', 'pattern', 'regexp', 'unpack'];
export const TEXT_STAGES = ['line_format', 'unpack', 'decolorize'];
export const STAGES = [...new Set([...PARSERS, ...TEXT_STAGES, 'label_format', 'drop', 'keep'])];

/** The stages that aren't filters, each with the position of its `|`. */
function stagesOf(code: Token[]) {
  return code.flatMap(({ text, from }, at) => {
    const [name = '', next] = [code[at + 1]?.text, code[at + 2]];
    const isStage = text === '|' && STAGES.includes(name);
    return isStage ? [{ name, from, isBare: !next || /^[|!)]/.test(next.text) }] : [];
  });
}

const changesText = (query: string) => stagesOf(codeOf(query)).some(({ name }) => TEXT_STAGES.includes(name));

/** Adds a stage after the last one: before comments, and within parentheses around the whole query. */
export function withStage(query: string, stage: string): string {
  const code = codeOf(query);
  const parentheses = code.findIndex(({ text }) => text !== '(');
  const closing = code.slice(code.length - parentheses).filter(({ text }) => text === ')').length;
  const end = code[code.length - 1 - closing]?.to ?? query.length;
  return `${query.slice(0, end)} ${stage}${query.slice(end)}`;
}

/** Adds a filter before the first parser, where the index can serve it. */
function withEarlyFilter(query: string, filter: string): string {
  const [first] = stagesOf(codeOf(query));
  return first
    ? `${query.slice(0, first.from)}${filter} ${query.slice(first.from)}`
    : withStage(query, filter);
}

/** Adds a line filter that applies to the text as it is shown, after any stage that changes the text. */
export function withLineFilter(query: string, filter: string): string {
  if (!changesText(query)) return withEarlyFilter(query, filter);
  // After `drop name`, a filter such as `!= "text"` would be parsed as a matcher of the label `name`.
  const endsInNames = ['drop', 'keep'].includes(stagesOf(codeOf(query)).at(-1)?.name ?? '');
  return withStage(query, endsInNames && /^![=~]/.test(filter) ? `|= "" ${filter}` : filter);
}

/** Adds a filter of structured metadata. */
export function withMetadataFilter(query: string, filter: string): string {
  const stage = `| ${filter}`;
  const isPresent = query.endsWith(` ${stage}`) || query.includes(` ${stage} |`);
  return isPresent ? query : withEarlyFilter(query, stage);
}

export interface Matcher {
  name: string;
  operator: string;
  /** The value, including its quotes. */
  value: string;
}

export const matcherText = ({ name, operator, value }: Matcher) => name + operator + value;

/** The complete matchers among some tokens. */
export function matchersIn(code: Token[]): Matcher[] {
  return code.flatMap(({ kind, text: name }, at) => {
    const [operator = '', value] = [code[at + 1]?.text, code[at + 2]];
    const isMatcher = kind === 'word' && /^(=~?|![=~])$/.test(operator) && value?.kind === 'string';
    return isMatcher ? [{ name, operator, value: value.text }] : [];
  });
}

/** The first selector of a query. */
function selectorIn(query: string) {
  const code = codeOf(query);
  const [open, close] = ['{', '}'].map((sign) => code.findIndex(({ text }) => text === sign));
  const [from, to] = [code[open ?? -1]?.from, code[close ?? -1]?.to];
  if (from === undefined || to === undefined) return undefined;
  return { from, to, matchers: matchersIn(code.slice(open, close)) };
}

export function selectorTextIn(query: string): string | undefined {
  const selector = selectorIn(query);
  return selector && query.slice(selector.from, selector.to);
}

function withMatcher(query: string, added: Matcher): string {
  const selector = selectorIn(query);
  if (!selector) return query;
  const isKept = added.operator === '=';
  const others = selector.matchers.filter((matcher) => {
    if (isKept) return matcher.name !== added.name && matcherText(matcher) !== ANY_STREAM;
    return matcher.name !== added.name || matcher.value !== added.value;
  });
  // A selector needs at least one matcher that doesn't match the empty value. If a negative matcher has
  // replaced an existing matcher, none may be left, so `ANY_STREAM` is added.
  const needsAny = !isKept && selector.matchers.length > others.length;
  const texts = new Set([...(needsAny ? [ANY_STREAM] : []), ...[...others, added].map(matcherText)]);
  return `${query.slice(0, selector.from)}{${[...texts].join(', ')}}${query.slice(selector.to)}`;
}

/** Adds the parser that extracts this field to the query, if the field needs a parser. */
export function withParser(query: string, { source }: Pick<Field, 'source'>): string {
  if (source !== 'json' && source !== 'logfmt') return query;
  const last = stagesOf(codeOf(query)).at(-1);
  return last?.name === source && last.isBare ? query : withStage(query, `| ${source}`);
}

/**
 * Adds a filter that keeps the lines in which a field has the given value. If `isKept` is false, the filter
 * drops those lines instead.
 */
export function withFilter(query: string, field: Field, isKept: boolean): string {
  const matcher = { name: field.name, operator: isKept ? '=' : '!=', value: quoted(field.value) };
  if (field.source === 'label') return withMatcher(query, matcher);
  if (field.source === 'metadata') return withMetadataFilter(query, matcherText(matcher));
  return withStage(withParser(query, field), `| ${matcherText(matcher)}`);
}

/** A trace id is often copied with its name, or as a `traceparent`, but is stored alone. */
const WRAPPED_TRACE_ID = /^(?:trace_?id[=:]|00-)([0-9a-f]{32})(?:-[0-9a-f]{16}-[0-9a-f]{2})?$/i;

/** Each term has an optional minus, and a phrase or a word. A phrase copied from JSON may have a comma after it. */
const termsOf = (search: string) => [...search.matchAll(/(-(?!-)|)(?:["“]([^"“”]+)["”],?(?!\S)|(\S+))/g)];

/** The terms of the search field that exclude lines, as they were typed. */
export const exclusionsIn = (search: string) =>
  termsOf(search).flatMap(([typed, minus]) => (minus ? [typed] : []));

const ignoringCase = (text: string) => quoted(`(?i)${literal(text)}`);

/**
 * Adds the terms of the search field as filters. Words and "phrases" must occur in a line, ignoring case, and
 * terms with a leading `-` must not occur. An exclusion tests only the text, because the user couldn't see
 * why a line was hidden if a label or an id had matched.
 */
export function withSearch(query: string, search: string): string {
  const filters = termsOf(search).map(([, minus, phrase, word = '']) => {
    const text = phrase ?? word.replace(WRAPPED_TRACE_ID, '$1');
    if (minus) return `!~ ${ignoringCase(text)}`;
    // `anywhere` tests the original text, so a plain line filter is used if a stage changes the text.
    return changesText(query) ? `|~ ${ignoringCase(text)}` : `|= anywhere(${quoted(text)})`;
  });
  return filters.length > 0 ? withLineFilter(query, filters.join(' ')) : query;
}

/** Counts the lines of a log query by a label. A line counts even if a parser has failed on it. */
export function countQuery(query: string, by: string, rangeMs: number): string {
  const lines = stagesOf(codeOf(query)).length > 0 ? withStage(query, '| drop __error__') : query;
  const code = codeOf(lines);
  return `sum by (${by}) (count_over_time(${lines.slice(0, code.at(-1)?.to)} [${Math.ceil(rangeMs)}ms]))`;
}

/** The first log query within a metric query. Its range may come before or after its stages. */
export function logQueryIn(expression: string): string | undefined {
  const code = codeOf(expression);
  const start = code.findIndex(({ text }) => text === '{');
  if (start < 0) return undefined;
  let [query, depth, end] = ['', 0, code[start]?.from ?? 0];
  for (let at = start; at < code.length; at++) {
    const { text, from, to } = code[at] as Token;
    if (text === '[') {
      while (at < code.length && code[at]?.text !== ']') at++;
      if (code[at + 1]?.text === 'offset') at += code[at + 2]?.text === '-' ? 3 : 2;
      continue;
    }
    depth += Number(text === '(') - Number(text === ')');
    if (depth < 0 || (text === '|' && code[at + 1]?.text === 'unwrap')) break;
    query += from > end ? ` ${text}` : text;
    end = to;
  }
  return query;
}

/**
 * Returns the position in the query of a parse error from the node. The node's column numbers count bytes.
 */
export function errorPlace(message: string, query: string) {
  const [, line, column, reason] = /parse error at line (\d+), col (\d+): (.*)/s.exec(message.trim()) ?? [];
  if (reason === undefined) return undefined;
  const lines = query.split('\n').slice(0, Number(line));
  const bytes = new TextEncoder().encode(lines.pop()).slice(0, Number(column) - 1);
  const before = new TextDecoder().decode(bytes).length;
  const at = lines.reduce((sum, { length }) => sum + length + 1, before);
  return { at, line: lines.length + 1, column: before + 1, reason };
}
