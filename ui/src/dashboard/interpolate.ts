// Fills variables into a dashboard's texts and queries, with Grafana's syntax and formats.

import type { Filter } from './filters';
import { dateText } from './panels/dates';

/** The special value that stands for "All" in files and URLs. */
export const ALL = '$__all';

/**
 * The maximum length of a text after variables are filled in. Variables can contain each other, so a small
 * file could otherwise make a huge text.
 */
const MAX_LENGTH = 1_000_000;

export interface Option {
  text: string;
  value: string;
}

/** What a variable stands for. */
export interface Binding {
  /** The selected options. If `isAll` is set, these are all options. */
  selected: Option[];
  isAll?: boolean;
  /** The text that replaces the values if `isAll` is set. This text is never escaped. */
  allValue?: string;
  /** Whether the variable can have several values. A query then gets a regular expression, even for one value. */
  isMulti?: boolean;
  /**
   * Whether `selected` is incomplete, because not all values could be found. A query with this variable would
   * select the wrong series.
   */
  isIncomplete?: boolean;
  /** The ad hoc filters that the variable adds to every query in one language. */
  adHoc?: { isForLoki: boolean; filters: Filter[] };
}

export type Scope = ReadonlyMap<string, Binding>;

/** A scope with more variables, each of which has one value. */
export function withValues(scope: Scope, values: Record<string, string | number>): Scope {
  const wider = new Map(scope);
  for (const [name, value] of Object.entries(values))
    wider.set(name, { selected: [{ text: String(value), value: String(value) }] });
  return wider;
}

/** Returns the scope without the variables whose names match. References to those variables are not filled in. */
export const without = (scope: Scope, names: RegExp): Scope =>
  new Map([...scope].filter(([name]) => !names.test(name)));

export const REFERENCE = /\$(\w+)|\[\[(\w+)(?::(\w+))?\]\]|\$\{(\w+(?:\.\w+)?)(?::([^}]{1,100}))?\}/g;

/** The names of the variables that a text uses. */
export function referencesOf(text: string): string[] {
  return Array.from(text.matchAll(REFERENCE), (found) => found[1] ?? found[2] ?? found[4] ?? '');
}

const grouped = (values: string[]) => (values.length === 1 ? values.join() : `(${values.join('|')})`);
const glob = (values: string[]) => (values.length > 1 ? `{${values.join(',')}}` : values.join());
const quoted = (values: string[], quote: string, escaped: string) =>
  values.map((value) => quote + value.replaceAll(quote, escaped) + quote).join(',');
const strict = (encoded: string) =>
  encoded.replace(/[!'()*]/g, (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`);
const percentEncoded = (text: string) => strict(encodeURIComponent(text));
const lucene = (value: string) =>
  Number.isNaN(Number(value)) ? value.replace(/[!*+\-=<>\s&|()[\]{}^~?:\\/"]/g, '\\$&') : value;

function timeText(ms: number, format: string): string {
  if (format === 'ms') return String(ms);
  if (format === 'seconds') return String(Math.round(ms / 1e3));
  return format === '' || format === 'iso' ? (new Date(ms).toJSON() ?? 'NaN') : dateText(ms, format, 'local');
}

/**
 * Filters the parameters of `${__url.params}`. Keeps the parameters in `names` if `areKept` is set, and
 * otherwise removes them.
 */
function chosenParams(search: string, names: string, areKept: boolean): string {
  const kept = [...new URLSearchParams(search)].filter(
    ([name]) => names.split(',').includes(name) === areKept,
  );
  return `?${new URLSearchParams(kept)}`;
}

function formatted(name: string, binding: Binding, format: string): string {
  const values = binding.selected.map(({ value }) => value);
  const [kind, ...rest] = format.split(':');
  const argument = rest.join(':');
  if (kind === 'text') return binding.isAll ? 'All' : binding.selected.map(({ text }) => text).join(' + ');
  if (kind === 'queryparam' || kind === 'customqueryparam') {
    const [own = '', prefix = ''] = kind === 'queryparam' ? [] : rest;
    const key = percentEncoded(own || (kind === 'queryparam' ? `var-${name}` : name));
    return (binding.isAll ? [ALL] : values)
      .map((value) => `${key}=${percentEncoded(prefix + value)}`)
      .join('&');
  }
  if (binding.isAll && binding.allValue)
    return kind === 'percentencode' ? percentEncoded(binding.allValue) : binding.allValue;
  switch (kind) {
    case 'raw':
    case 'csv':
      return values.join(',');
    case 'pipe':
      return values.join('|');
    case 'join':
      return values.join(argument || ',');
    case 'regex':
      return grouped(values.map((value) => value.replace(/[\\^$*+?.()|[\]{}/]/g, '\\$&')));
    case 'json':
      return binding.isMulti ? JSON.stringify(values) : values.join();
    case 'html':
      return values.join(', ').replace(/[&<>"']/g, (sign) => `&#${sign.charCodeAt(0)};`);
    case 'distributed':
      return values.join(`,${name}=`);
    case 'singlequote':
      return quoted(values, "'", "\\'");
    case 'doublequote':
      return quoted(values, '"', '\\"');
    case 'sqlstring':
      return quoted(values, "'", "''");
    case 'lucene':
      return values.length > 1 ? `("${values.map(lucene).join('" OR "')}")` : lucene(values.join());
    case 'percentencode':
      return percentEncoded(glob(values));
    case 'uriencode':
      return strict(encodeURI(glob(values)));
    case 'date':
      return timeText(Number(values[0]), argument);
    case 'include':
    case 'exclude':
      return chosenParams(values.join(), argument, kind === 'include');
    default:
      return glob(values);
  }
}

type Formatter = (name: string, binding: Binding, format: string | undefined, at: number) => string;

/**
 * Returns URL parameters that select the current values of a scope's variables. In a copy of a repeated
 * panel, these are the copy's values.
 */
const allVariables = (scope: Scope): string =>
  [...scope]
    .filter(
      ([name, { selected, isAll }]) =>
        !name.startsWith('__') && (isAll || selected.some(({ value }) => value)),
    )
    .map(([name, binding]) => formatted(name, binding, 'queryparam'))
    .join('&');

/** Replaces the references to variables in a text. A reference to an unknown variable is left unchanged. */
function filled(text: string, scope: Scope, formatter: Formatter) {
  let length = text.length;
  return text.replace(REFERENCE, (reference, bare, old, oldFormat, braced, newFormat, at: number) => {
    const [name, format] = [bare ?? old ?? braced, oldFormat ?? newFormat];
    const binding = scope.get(name);
    const isAll = name === '__all_variables' && scope.has('__url_time_range');
    if (!binding && !isAll) return reference;
    const value = binding ? formatter(name, binding, format, at) : allVariables(scope);
    length += value.length + (binding?.selected.length ?? scope.size);
    if (length > MAX_LENGTH)
      throw new Error(`With the values of $${name}, the text is too long. Select fewer values.`);
    return value;
  });
}

/** Fills variables into a text that isn't a query. Throws if the result is too long. */
export function interpolate(text: string, scope: Scope, format = 'glob'): string {
  return filled(text, scope, (name, binding, own) => formatted(name, binding, own ?? format));
}

/** Fills variables into a title or a link. If that fails, the text stays as it is. */
export function displayed(text: string, scope: Scope, format = 'text'): string {
  try {
    return interpolate(text, scope, format);
  } catch {
    return text;
  }
}

/**
 * Matches a comment or a string. If the string follows `=` or `!=`, the match includes the `=`. A string may
 * be unterminated.
 */
const LEXEME = /#.*|(=\s{0,100})?("(?:[^"\\]|\\[\s\S])*"?|'(?:[^'\\]|\\[\s\S])*'?|`[^`]*`?)/g;

/**
 * Escapes a value for a string with this quote. Outside of strings, only backslashes are escaped, because the
 * value may itself be PromQL.
 */
function escaped(value: string, quote: string | undefined): string {
  if (quote === '`') return value;
  const doubled = value.replaceAll('\\', '\\\\');
  return quote ? doubled.replaceAll(quote, `\\${quote}`).replaceAll('\n', '\\n') : doubled;
}

/** How a data source writes variables into its queries. */
interface Dialect {
  lexeme: RegExp;
  alternatives: (values: string[]) => string;
  /** Formats the value of a single-value variable. */
  single: (value: string, quote: string | undefined) => string;
}

const PROMQL: Dialect = { lexeme: LEXEME, alternatives: grouped, single: escaped };

/** Matches the valid contents of a double-quoted string in Go. */
const STRING_BODY =
  /^(?:[^"\\\n]|\\(?:[abfnrtv\\"]|x[\da-fA-F]{2}|u[\da-fA-F]{4}|U[\da-fA-F]{8}|[0-3][0-7]{2}))*$/;

/**
 * Loki's data source puts no parentheses around alternatives. It doesn't escape the value of a single-value
 * variable either, so files contain values that are already escaped, such as `\\d+`. A value is therefore
 * escaped only if it would make its string invalid.
 */
export const LOGQL: Dialect = {
  lexeme: /#.*|\/\/.*|\/\*[\s\S]*?(?:\*\/|$)|(=\s{0,100})?("(?:[^"\\]|\\[\s\S])*"?|`[^`]*`?)/g,
  alternatives: (values) => values.join('|'),
  single: (value, quote) => (quote && !STRING_BODY.test(value) ? escaped(value, quote) : value),
};

/**
 * Fills variables into a query. A multi-value variable becomes a regular expression. The exception is a
 * variable that has exactly one value selected and follows `=` or `!=`, where a regular expression would
 * match nothing. Throws if values are missing or the result is too long.
 */
export function interpolateQuery(query: string, scope: Scope, dialect = PROMQL): string {
  const lexemes = query.matchAll(dialect.lexeme);
  let lexeme = lexemes.next().value;
  return filled(query, scope, (name, binding, format, at) => {
    while (lexeme && lexeme.index + lexeme[0].length <= at) lexeme = lexemes.next().value;
    const [around, equals, string] = lexeme && lexeme.index < at ? lexeme : [];
    if (around && !string) return `$${name}`;
    const { selected, isAll, allValue, isMulti, isIncomplete } = binding;
    if (isIncomplete && !(isAll && allValue))
      throw new Error(`The values of $${name} couldn’t all be found. The note above the panels says why.`);
    if (format) return formatted(name, binding, format);
    if (isAll && allValue) return allValue;
    const quote = string?.[0];
    if (quote === '`' && selected.some(({ value }) => value.includes(quote)))
      throw new Error(`The value of $${name} has a backtick, which would end its string in the query.`);
    if (!isMulti) return selected.map(({ value }) => dialect.single(value, quote)).join();
    const isPattern = !(equals && selected.length === 1);
    const values = selected.map(({ value }) =>
      escaped(isPattern ? value.replace(/[\\$^*{}[\]+?.()|]/g, '\\$&') : value, quote),
    );
    return isPattern ? dialect.alternatives(values) : values.join();
  });
}
