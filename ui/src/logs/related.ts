// Writes the query for the lines of a trace, a span or a rule.

import type { Labels } from '../api';
import { ALL_LINES, countQuery, literal, logQueryIn, quoted, selectorOf, withStage } from './logql';

/** What the node knows about a time range. */
export interface Lookups {
  /** The values of `service_name` in the result of a metric query. */
  services(query: string): Promise<string[]>;
  rangeMs: number;
}

const oneOf = (name: string, values: string[]) =>
  values.length === 1
    ? `${name}=${quoted(values[0] ?? '')}`
    : `${name}=~${quoted(values.map(literal).join('|'))}`;

/** The lines that have an id in their structured metadata or in their text, if there are any. */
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
  // The index doesn't serve `anywhere`, so the query names the services.
  const found = oneOf('service_name', [...new Set(services.flat())].sort());
  return `{${found}} |= anywhere(${quoted(ids.at(-1) ?? id)})`;
}

export interface Traced {
  trace: string;
  span?: string | undefined;
  service?: string | undefined;
}

/** Few loggers write span ids. Without one, a span gets the trace's lines of its service, or else all of them. */
export async function queryForTrace({ trace, span, service }: Traced, lookups: Lookups) {
  return (
    (span && (await queryForId('span', span, ALL_LINES, lookups))) ||
    (service && (await queryForId('trace', trace, selectorOf({ service_name: service }), lookups))) ||
    (await queryForId('trace', trace, ALL_LINES, lookups))
  );
}

/** The lines that a LogQL rule has counted for one of its series. */
export function queryForRule(expression: string, series: Labels): string | undefined {
  const query = logQueryIn(expression);
  // The lines don't have the labels that `label_replace` makes.
  if (!query || expression.includes('label_replace')) return query;
  const filters = Object.entries(series).map(([name, value]) => `${name}=${quoted(value)}`);
  return filters.reduce((narrowed, filter) => withStage(narrowed, `| ${filter}`), query);
}
