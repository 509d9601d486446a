// Writes the query for the lines of a trace, a span or a rule.

import type { Labels } from '../api';
import { ALL_LINES, countQuery, literal, logQueryIn, quoted, selectorOf, withStage } from './logql';

/** Provides what is needed to look up lines in one time range on the node. */
export interface Lookups {
  /** Runs a metric query, and returns the values of `service_name` in its result. */
  services(query: string): Promise<string[]>;
  rangeMs: number;
}

const oneOf = (name: string, values: string[]) =>
  values.length === 1
    ? `${name}=${quoted(values[0] ?? '')}`
    : `${name}=~${quoted(values.map(literal).join('|'))}`;

/**
 * Returns a query for the lines that have the id in their structured metadata or in their text. Returns
 * undefined if there are no such lines.
 */
async function queryForId(kind: 'trace' | 'span', id: string, selector: string, lookups: Lookups) {
  // Older tracers write only the last 16 digits of a trace id.
  const ids = [...new Set([id, id.replace(/^0{16}(?=.)/, '')])];
  const names = [`${kind}_id`, `${kind}ID`, `${kind}Id`];
  const text = `|= ${quoted(ids.at(-1) ?? id)}`;
  const filters = [text, ...names.map((name) => `| ${oneOf(name, ids)}`)];
  const services = await Promise.all(
    filters.map((filter) =>
      lookups.services(countQuery(`${selector} ${filter}`, 'service_name', lookups.rangeMs)),
    ),
  );
  const used = filters.filter((_, at) => services[at]?.length);
  if (used.length < 2) return used[0] && `${selector} ${used[0]}`;
  // The filter `anywhere` can't use the index, so the query is narrowed to the services in which the id was
  // found.
  const found = oneOf('service_name', [...new Set(services.flat())].sort());
  return `{${found}} |= anywhere(${quoted(ids.at(-1) ?? id)})`;
}

export interface Traced {
  trace: string;
  span?: string | undefined;
  service?: string | undefined;
}

/**
 * Returns a query for the lines of a span or a trace. Few loggers write span ids, so if no line has the
 * span's id, the query selects the trace's lines in the span's service. If there are none either, it selects
 * all lines of the trace.
 */
export async function queryForTrace({ trace, span, service }: Traced, lookups: Lookups) {
  return (
    (span && (await queryForId('span', span, ALL_LINES, lookups))) ||
    (service && (await queryForId('trace', trace, selectorOf({ service_name: service }), lookups))) ||
    (await queryForId('trace', trace, ALL_LINES, lookups))
  );
}

/** Returns a query for the lines that a LogQL rule has counted for one of its series. */
export function queryForRule(expression: string, series: Labels): string | undefined {
  const query = logQueryIn(expression);
  // The lines don't have the labels that `label_replace` creates, so such a query can't be filtered by the
  // series' labels.
  if (!query || expression.includes('label_replace')) return query;
  const filters = Object.entries(series).map(([name, value]) => `${name}=${quoted(value)}`);
  return filters.reduce((narrowed, filter) => withStage(narrowed, `| ${filter}`), query);
}
