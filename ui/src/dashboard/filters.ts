// Ad hoc filters: label matchers that a dashboard adds to every selector of its queries.

import { codeOf, literal, quoted } from '../logs/logql';
import { selectorsIn } from '../selectors';
import type { Json } from './frame';
import { list, objects, text, Unsupported } from './read';

const MAX_LENGTH = 1_000_000;

export const OPERATORS = ['=', '!=', '=~', '!~'];
/** Maps Grafana's operators "one of" and "not one of" to PromQL's operators. */
const OF_LISTS = new Map([
  ['=|', '=~'],
  ['!=|', '!~'],
]);

export interface Filter {
  key: string;
  operator: string;
  /** A filter has several values only with the operators "one of" and "not one of". */
  values: string[];
}

/** The filters in a file's variable. */
export const filtersIn = (given: unknown): Filter[] =>
  objects(given).map((filter: Json) => {
    const operator = text(filter['operator']);
    const values = OF_LISTS.has(operator) ? list(filter['values']) : [filter['value']];
    return { key: text(filter['key']), operator, values: values.map((value) => text(value)) };
  });

/** The escape sequences for delimiters in Grafana's URLs. */
const ESCAPES = { '|': '__gfp__', ',': '__gfc__', '#': '__gfh__' };

/** Writes a filter as in Grafana's URLs: `job|=|node`. */
export const filterText = ({ key, operator, values }: Filter): string =>
  [key, operator, ...values].map((part) => part.replace(/[|,#]/g, (sign) => ESCAPES[sign as '|'])).join('|');

/** Parses a filter from one of Grafana's URLs. Text after a comma is only a label for display, and is dropped. */
export function parseFilter(given: string): Filter {
  const plain = (part: string) =>
    Object.entries(ESCAPES).reduce(
      (all, [sign, word]) => all.replaceAll(word, sign),
      part.replace(/,.*/s, ''),
    );
  const [key = '', operator = '', ...values] = given.replace(/#.*/s, '').split('|').map(plain);
  return { key, operator, values };
}

/**
 * Converts a filter into a label matcher. Throws `Unsupported` for an unknown operator, because ignoring the
 * filter would show the wrong series.
 */
function matcherOf({ key, operator, values }: Filter): string {
  const ofList = OF_LISTS.get(operator);
  if (!ofList && !OPERATORS.includes(operator))
    throw new Unsupported(`the ad hoc operator ${JSON.stringify(operator)}`);
  const value = ofList ? values.map(literal).join('|') : (values[0] ?? '');
  return `${/^[a-zA-Z_]\w*$/.test(key) ? key : quoted(key)}${ofList ?? operator}${quoted(value)}`;
}

/** Adds filters to every selector of a query. In LogQL, these are the stream selectors. */
export function withFilters(query: string, filters: Filter[], isLogQl: boolean): string {
  if (filters.length === 0) return query;
  const matchers = filters.map(matcherOf).join(', ');
  const places = isLogQl
    ? codeOf(query).flatMap(({ text, to }) => (text === '{' ? [{ matchersAt: to, hasBraces: true }] : []))
    : selectorsIn(query);
  let [result, end] = ['', 0];
  for (const { matchersAt: at, hasBraces } of places) {
    const isEmpty = /^\s*\}/.test(query.slice(at, at + 100));
    result += query.slice(end, at) + (!hasBraces ? `{${matchers}}` : isEmpty ? matchers : `${matchers}, `);
    end = at;
    if (result.length > MAX_LENGTH) throw new Error('With the ad hoc filters, the query is too long.');
  }
  return result + query.slice(end);
}
