// Decides which queries of a dashboard are for Loki. The node's check has already refused queries for unknown
// data sources.

import { codeOf, isTraceMetrics } from '../trace_metrics';
import type { Json } from './frame';
import { referencesOf } from './interpolate';
import { isObject, object, objects, text } from './read';

export const MIXED = { type: 'datasource', uid: '-- Mixed --' };

/** What a file says about its data sources. */
export interface Sources {
  /** Maps each variable, and each input of an exported file, to the type of data source that it stands for. */
  types: ReadonlyMap<string, string>;
  /**
   * The names of the data sources whose queries are all LogQL. The name of the default data source is the
   * empty string.
   */
  ofLogs: ReadonlySet<string>;
}

export const NO_SOURCES: Sources = { types: new Map(), ofLogs: new Set() };

const nameOf = (reference: unknown) => text(reference) || text(object(reference)['uid']);

/**
 * Returns the type of a data source. Old files have only a name. The type is then `loki` if the name contains
 * that word, and otherwise empty.
 */
export function typeOf(reference: unknown, { types }: Pick<Sources, 'types'>): string {
  const name = nameOf(reference);
  const variable = referencesOf(name).find((used) => types.has(used));
  const type = variable === undefined ? text(object(reference)['type']) : types.get(variable);
  if (type && type !== 'datasource') return type;
  return /loki/i.test(name) ? 'loki' : '';
}

/** Returns whether a type of data source accepts PromQL. An unknown type is assumed to accept it. */
export const isPrometheus = (type: string) =>
  /^$|prometheus|^victoriametrics(-metrics)?-datasource$/.test(type);

/**
 * Returns the data source of a target. The target's own data source is used only if the panel has none, or
 * has the mixed data source.
 */
export function sourceOfTarget(panel: Json, target: Json): unknown {
  const usesOwn = ['', MIXED.uid].includes(nameOf(panel['datasource']));
  return (usesOwn ? target['datasource'] : undefined) ?? panel['datasource'];
}

/** Whether a query has a stage or a function that only LogQL has. */
export const isOnlyLogQl = (query: string) =>
  /\||\}\s*![~>]|\bbytes_(rate|over_time)\s*\(/.test(codeOf(query)) && !isTraceMetrics(query);

/** Whether a query has a selector without the name of a metric. */
const mayBeLogQl = (query: string) => /(^|\()\s*\{/.test(codeOf(query)) && !query.includes('__name__');

const isOnlyForLoki = (panel: Json, target: Json) =>
  panel['type'] === 'logs' || isOnlyLogQl(text(target['expr']));

export function isForLoki(panel: Json, target: Json, sources: Sources): boolean {
  const reference = sourceOfTarget(panel, target);
  const type = typeOf(reference, sources);
  return type ? type === 'loki' : isOnlyForLoki(panel, target) || sources.ofLogs.has(nameOf(reference));
}

/** Only Loki's data source writes the query of a variable as an object with a numeric `type`. */
export function isVariableForLoki({ datasource, query }: Json, sources: Sources): boolean {
  const type = typeOf(datasource, sources);
  if (type) return type === 'loki';
  return typeof object(query)['type'] === 'number' || sources.ofLogs.has(nameOf(datasource));
}

function panelsOf({ panels, rows, __elements: elements }: Json): Json[] {
  const outer = [...objects(panels), ...objects(rows)];
  const library = objects(isObject(elements) ? Object.values(elements) : elements);
  return [
    ...outer,
    ...outer.flatMap((row) => objects(row['panels'])),
    ...library.map(({ model }) => object(model)),
  ];
}

export function sourcesOf(dashboard: Json): Sources {
  const typed = (items: unknown, key: string) =>
    objects(items)
      .filter(({ type }) => type === 'datasource')
      .map((item) => [text(item['name']), text(item[key])] as const);
  const types = new Map(typed(object(dashboard['templating'])['list'], 'query'));
  for (const [name, type] of typed(dashboard['__inputs'], 'pluginId'))
    if (!types.has(name)) types.set(name, type);
  // `rate({job="a"}[1m])` is valid in both languages, so the other queries for the same data source decide.
  const [logs, others] = [new Set<string>(), new Set<string>()];
  for (const panel of panelsOf(dashboard)) {
    for (const target of objects(panel['targets'])) {
      const [reference, query] = [sourceOfTarget(panel, target), text(target['expr']).trim()];
      const [name, type] = [nameOf(reference), typeOf(reference, { types })];
      // A reference that has a type but no uid doesn't mean the default data source, so it is skipped.
      if (!query || (type && !name)) continue;
      if (type ? type === 'loki' : isOnlyForLoki(panel, target)) logs.add(name);
      else if (type || !mayBeLogQl(query)) others.add(name);
    }
  }
  return { types, ofLogs: new Set([...logs].filter((name) => !others.has(name))) };
}

/**
 * Returns a reference to a data source of this type. The reference uses the dashboard's data source variable
 * if there is one, so that it follows that variable in Grafana.
 */
export function referenceTo(type: 'loki' | 'prometheus', { types }: Sources): Json {
  const name = [...types].find(([, own]) => own === type)?.[0];
  return name ? { type, uid: `\${${name}}` } : { type };
}

/**
 * Returns the panel with another data source for one of its targets. The other targets keep their data
 * sources.
 */
export function withSource(panel: Json, targets: Json[], chosen: Json, reference: Json): Json {
  const changed = targets.map((target) => ({
    ...target,
    datasource: target === chosen ? reference : sourceOfTarget(panel, target),
    // Remove `__auto`, which Loki's data source would show literally as the legend.
    ...(target === chosen &&
      reference['type'] === 'loki' &&
      target['legendFormat'] === '__auto' && { legendFormat: '' }),
  }));
  const isSame = changed.every(({ datasource }) => JSON.stringify(datasource) === JSON.stringify(reference));
  return { ...panel, datasource: isSame ? reference : MIXED, targets: changed };
}
