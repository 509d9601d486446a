// Refuses a panel that would be drawn incorrectly. `quorate dashboards check` applies the same rules.

import type { Json } from '../frame';
import { hasQueries } from '../queries';
import { list, object, objects, text, Unsupported } from '../read';
import { isReducer } from '../reducers';
import { SUPPORTED } from '../supported';
import { defaultsOf, expectOneOf, refuse, strings } from './options';
import { matcherOf } from './overrides';

/** Rules are limited, because every rule is applied to every field. */
export const MAX_RULES = SUPPORTED.maxRules;

function expectFew(rules: unknown, what: string) {
  if (list(rules).length > MAX_RULES) throw new Unsupported(`more than ${MAX_RULES} ${what}`);
}

function expectReducers(ids: unknown) {
  for (const id of strings(ids)) if (!isReducer(id)) refuse('calculation', id);
}

function checkProperty(type: string, id: string, value: unknown) {
  const inner = object(value);
  if (id === 'thresholds') expectFew(inner['steps'], 'thresholds');
  else if (id === 'mappings') {
    expectFew(value, 'value mappings');
    for (const each of objects(value)) expectOneOf(SUPPORTED.valueMappings, 'value mapping', each['type']);
  } else if (type === 'timeseries') {
    if (id === 'custom.scaleDistribution') expectOneOf(SUPPORTED.scales, 'scale', inner['type']);
    if (id === 'custom.transform') expectOneOf(SUPPORTED.seriesTransforms, 'series transform', value);
    if (id === 'custom.stacking') expectOneOf(SUPPORTED.stackingModes, 'stacking mode', inner['mode']);
  } else if (type === 'table') {
    const cell = id === 'custom.cellOptions' ? inner['type'] : id === 'custom.displayMode' ? value : '';
    if (cell === 'sparkline' || cell === 'image') refuse('cell type', cell);
    if (id === 'custom.footer') expectReducers(inner['reducers']);
    if (id === 'custom.footer.reducers') expectReducers(value);
  }
}

function checkOptions(type: string, options: Json) {
  if (type === 'timeseries') {
    expectOneOf(['time'], 'x-axis mode', options['xAxisMode']);
    expectReducers(object(options['legend'])['calcs']);
  } else if (type === 'table') {
    expectOneOf(SUPPORTED.tableTransforms, 'table transform', options['transform']);
    const footer = object(options['footer']);
    if (footer['show'] === true) expectReducers(footer['reducer']);
  } else if (type === 'logs') {
    expectOneOf(SUPPORTED.deduplications, 'deduplication', options['dedupStrategy']);
  } else if (type === 'barchart') {
    if (text(options['colorByField'])) throw new Unsupported('bars coloured by another field');
  } else if (['stat', 'gauge', 'bargauge', 'piechart'].includes(type)) {
    expectReducers(object(options['reduceOptions'])['calcs']);
  }
}

/** Throws `Unsupported` if the panel can't be shown. Expects a panel that `migrate` has converted. */
export function check(panel: Json) {
  const type = text(panel['type']);
  if (!hasQueries(panel)) return;
  checkOptions(type, object(panel['options']));
  const isBucketed = ({ format, hide }: Json) => format === 'heatmap' && hide !== true;
  // Grafana draws the buckets that such a query returns. Our histogram would count its samples instead, which
  // gives a different chart.
  if (type === 'histogram' && objects(panel['targets']).some(isBucketed))
    throw new Unsupported('a histogram of a query in the heatmap format');
  const defaults = defaultsOf(panel);
  for (const id of ['mappings', 'thresholds']) checkProperty(type, id, defaults[id]);
  for (const [key, value] of Object.entries(object(defaults['custom'])))
    checkProperty(type, `custom.${key}`, value);
  const { overrides } = object(panel['fieldConfig']);
  expectFew(overrides, 'overrides');
  for (const rule of objects(overrides)) {
    matcherOf(object(rule['matcher']), (same) => same);
    for (const { id, value } of objects(rule['properties'])) checkProperty(type, text(id), value);
  }
}
