// Writes the query for the lines of a trace, a span, a host or an alert, from what the streams have.

import type { Labels } from '../api';
import { ALL_LINES, countQuery, literal, logQueryIn, quoted, selectorOf, withStage } from './logql';

/** What the node knows about a time range. */
export interface Lookups {
  labels(): Promise<string[]>;
  labelValues(name: string, selector: string): Promise<string[]>;
  /** The values of `service_name` in the result of a metric query. */
  services(query: string): Promise<string[]>;
  /** The name that node_exporter reports for an instance. */
  hostName(instance: string): Promise<string | undefined>;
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
  // LogQL has no `or` between a line filter and a label filter. No index serves this form, so it names the services.
  const places = ['{{__line__}}', ...names.map((name) => `{{.${name}}}`)].filter(
    (_, at) => services[at]?.length,
  );
  const found = `{${oneOf('service_name', [...new Set(services.flat())].sort())}}`;
  return `${found} | label_format ids=${quoted(places.join(' '))} | ids=~${quoted(`.*${ids.at(-1)}.*`)} | drop ids`;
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

/** Labels that describe an alert, and not where it comes from. */
const OF_ALERTS = ['alertname', 'severity'];
/** If no stream has all labels, the earlier ones of these are kept, and then the others. */
const MOST_TELLING = ['pod', 'container', 'host', 'instance', 'service_name', 'service', 'app'];
/** The labels under which streams have what metrics call otherwise. */
const ALIASES = new Map([
  ['service', 'service_name'],
  ['name', 'container'],
]);
const HOST_LABELS = ['host', 'hostname', 'nodename', 'node', 'instance'];
/** Each label costs a request. */
const MAX_LABELS = 12;

const isAddress = (host: string) => /^[\d.]+$|:/.test(host);

/** The names among `hosts` of the same machine. One of the two may lack the domain. */
function sameHosts(name: string, hosts: string[]): string[] {
  const own = name.toLowerCase();
  const isShortFor = (short: string, long: string) => !isAddress(long) && long.split('.')[0] === short;
  return hosts.filter((host) => {
    const other = host.toLowerCase();
    return other === own || isShortFor(own, other) || isShortFor(other, own);
  });
}

async function hostsFor(labels: Labels, hosts: string[], lookups: Lookups): Promise<string[]> {
  for (const label of HOST_LABELS) {
    const name = labels[label]?.replace(/^\[(.*)\](:\d+)?$|^([^:]*):\d+$/, '$1$3');
    const found = name ? sameHosts(name, hosts) : [];
    if (found.length > 0) return found;
  }
  const reported = labels['instance'] && (await lookups.hostName(labels['instance']));
  return reported ? sameHosts(reported, hosts) : [];
}

/** A selector with as many of the labels of a series or an alert as one stream has, if any has one. */
export async function queryForLabels(labels: Labels, lookups: Lookups): Promise<string | undefined> {
  const known = await lookups.labels();
  const matchers = new Map<string, string>();
  const selector = () => `{${[...matchers.values()].join(', ')}}`;
  const rank = (name: string) =>
    MOST_TELLING.includes(name) ? MOST_TELLING.indexOf(name) : MOST_TELLING.length;
  const names = [...new Set([...Object.keys(labels), 'host'])]
    .filter((name) => !OF_ALERTS.includes(name) && (known.includes(name) || ALIASES.has(name)))
    .sort((a, b) => rank(a) - rank(b));
  for (const given of names.slice(0, MAX_LABELS)) {
    for (const name of [given, ALIASES.get(given)]) {
      if (!name || !known.includes(name) || matchers.has(name)) continue;
      const values = await lookups.labelValues(name, selector());
      const found =
        name === 'host'
          ? await hostsFor(labels, values, lookups)
          : values.filter((value) => value === labels[given]);
      if (found.length === 0) continue;
      matchers.set(name, oneOf(name, found));
      break;
    }
  }
  return matchers.size > 0 ? selector() : undefined;
}

/** The lines that a LogQL rule has counted for one of its series. */
export function queryForRule(expression: string, series: Labels): string | undefined {
  const query = logQueryIn(expression);
  // The lines don't have the labels that `label_replace` makes.
  if (!query || expression.includes('label_replace')) return query;
  const filters = Object.entries(series).map(([name, value]) => `${name}=${quoted(value)}`);
  return filters.reduce((narrowed, filter) => withStage(narrowed, `| ${filter}`), query);
}
