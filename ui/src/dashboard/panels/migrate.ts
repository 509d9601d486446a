// Rewrites panels of old types and schemas with today's options.

import type { Json } from '../frame';
import { isObject, list, number, object, objects, text } from '../read';
import { isReducer } from '../reducers';
import { SUPPORTED } from '../supported';
import { fromGraph } from './migrate_graph';
import { defaultsOf, hasOptions } from './options';

/** There is one more colour than there are limits. */
function thresholdsOf(limits: unknown, colours: unknown): Json {
  const all = typeof limits === 'string' ? limits.split(',') : list(limits);
  const values = [null, ...all.flatMap((limit) => number(limit) ?? [])];
  const steps = list(colours).map((color, at) => ({ color, value: values[at] }));
  return { mode: 'absolute', steps: steps.slice(0, values.length) };
}

function mappingsOf(old: Json): Json[] {
  const type = number(old['mappingType']) ?? (objects(old['valueMaps']).length > 0 ? 1 : 2);
  return objects(old[type === 1 ? 'valueMaps' : 'rangeMaps']).map((mapping) => ({ ...mapping, type }));
}

function fromSinglestat(old: Json): Json {
  const gauge = object(old['gauge']);
  const isGauge = gauge['show'] === true;
  const reducer = text(old['valueName']);
  const column = text(old['tableColumn']);
  const thresholds = thresholdsOf(old['thresholds'], old['colors']);
  const isColoured = isGauge || list(thresholds['steps']).length > 1;
  const colorMode = old['colorBackground'] ? 'background' : old['colorValue'] ? 'value' : 'none';
  const isTime = reducer === 'last_time';
  const defaults = {
    unit: old['format'],
    decimals: old['decimals'],
    noValue: old['nullText'],
    mappings: mappingsOf(old),
    thresholds,
    ...(isGauge && { min: gauge['minValue'] ?? 0, max: gauge['maxValue'] ?? 100 }),
  };
  const options = {
    reduceOptions: {
      calcs: [isTime ? 'last' : isReducer(reducer) ? reducer : 'mean'],
      // `tableColumn` is used only if a query has the format `table`. It stays in the file after the query
      // has been changed back to a time series.
      column: isTime
        ? 'Time'
        : objects(old['targets']).some(({ format }) => format === 'table')
          ? column
          : '',
    },
    textMode: reducer === 'name' ? 'name' : 'auto',
    colorMode: isColoured ? colorMode : 'none',
    graphMode: object(old['sparkline'])['show'] ? 'area' : 'none',
    showThresholdMarkers: gauge['thresholdMarkers'],
    prefix: old['prefix'],
    postfix: old['postfix'],
  };
  return { ...old, type: isGauge ? 'gauge' : 'stat', fieldConfig: { defaults }, options };
}

/**
 * Converts an early stat or gauge. Before Grafana 7, the field configuration was part of the options. Before
 * Grafana 8, a percentage unit implied limits of 0 and 100 %.
 */
function fromEarlyStat(old: Json): Json {
  const { fieldOptions, ...options } = object(old['options']);
  const early = object(fieldOptions);
  const { mappings, thresholds } = early;
  const merged: Json = { mappings, thresholds, ...defaultsOf(old), ...object(early['defaults']) };
  const isBefore8 = Number.parseFloat(text(old['pluginVersion']) || '6') < 8;
  const full = merged['unit'] === 'percent' ? 100 : merged['unit'] === 'percentunit' ? 1 : undefined;
  const defaults = {
    ...merged,
    displayName: merged['displayName'] ?? merged['title'],
    ...(Array.isArray(merged['thresholds']) && { thresholds: { steps: merged['thresholds'] } }),
    ...(isBefore8 && full && { min: merged['min'] ?? 0, max: merged['max'] ?? full }),
  };
  const overrides = [...list(object(old['fieldConfig'])['overrides']), ...list(early['overrides'])];
  const { calcs, values, limit } = early;
  return {
    ...old,
    fieldConfig: { defaults, overrides },
    options: isObject(fieldOptions) ? { reduceOptions: { calcs, values, limit }, ...options } : options,
  };
}

function fromPie(old: Json): Json {
  const legend = object(old['legend']);
  const reducer = text(old['valueName']);
  const { overrides } = object(fromGraph({ aliasColors: old['aliasColors'] })['fieldConfig']);
  const options = {
    pieType: old['pieType'],
    reduceOptions: { calcs: [isReducer(reducer) ? reducer : 'lastNotNull'] },
    legend: {
      showLegend: legend['show'],
      placement: old['legendType'] === 'Right side' ? 'right' : 'bottom',
      displayMode: 'table',
      values: [legend['values'] && 'value', legend['percentage'] && 'percent'],
    },
  };
  const defaults = { unit: old['format'], decimals: old['decimals'] };
  return { ...old, type: 'piechart', fieldConfig: { defaults, overrides }, options };
}

function fromHeatmap(old: Json): Json {
  const axis = object(old['yAxis']);
  const buckets = (size: unknown, count: unknown) =>
    size ? { mode: 'size', value: size } : { mode: 'count', value: count };
  const log = number(axis['logBase']) ?? 1;
  const bound = old['yBucketBound'];
  const options = {
    calculate: old['dataFormat'] !== 'tsbuckets',
    calculation: {
      xBuckets: buckets(old['xBucketSize'], old['xBucketNumber']),
      yBuckets:
        log > 1
          ? { value: axis['splitFactor'], scale: { type: 'log', log } }
          : buckets(old['yBucketSize'], old['yBucketNumber']),
    },
    yAxis: { unit: axis['format'], decimals: axis['decimals'], reverse: old['reverseYBuckets'] },
    rowsFrame: {
      layout: bound === 'upper' ? 'le' : bound === 'lower' ? 'ge' : bound === 'middle' ? 'unknown' : 'auto',
    },
    cellValues: { decimals: old['tooltipDecimals'] },
    color: { min: object(old['color'])['min'], max: object(old['color'])['max'] },
  };
  return { ...old, options };
}

/**
 * Converts a column style of an old table into an override. The override is marked `final`, because only the
 * first style that matches a column applies.
 */
function overrideOf(style: Json): Json {
  const { type, colorMode, pattern } = style;
  const date = `time:${text(style['dateFormat']) || 'YYYY-MM-DD HH:mm:ss'}`;
  const properties = {
    unit: type === 'date' ? date : type === 'number' ? style['unit'] : 'string',
    decimals: style['decimals'],
    mappings: type === 'string' ? mappingsOf(style) : [],
    thresholds: thresholdsOf(style['thresholds'], style['colors']),
    links: style['link'] ? [{ url: style['linkUrl'], title: style['linkTooltip'] }] : [],
    'custom.hidden': type === 'hidden',
    'custom.align': style['align'],
    'custom.cellOptions': {
      type: !colorMode ? 'auto' : colorMode === 'value' ? 'color-text' : 'color-background',
      applyToRow: colorMode === 'row',
    },
  };
  return {
    matcher: { id: 'byRegexp', options: pattern },
    properties: [
      ...Object.entries(properties).map(([id, value]) => ({ id, value })),
      ...(text(style['alias']) ? [{ id: 'displayName', value: style['alias'], pattern }] : []),
    ],
    final: true,
  };
}

function fromTable(old: Json): Json {
  const { col, desc } = object(old['sort']);
  const options = {
    showHeader: old['showHeader'],
    transform: text(old['transform']) || 'timeseries_to_columns',
    columns: old['columns'],
    sortBy: [{ index: col, desc }],
  };
  return {
    ...old,
    type: 'table',
    fieldConfig: { overrides: objects(old['styles']).map(overrideOf) },
    options,
  };
}

/**
 * Rewrites a panel of an old type or schema. Never throws: unsupported settings are refused later, when the
 * panel is drawn.
 */
export function migrate(panel: Json): Json {
  // Grafana gives a panel its new type at once, but converts its settings only when it is first shown.
  const { autoMigrateFrom: type, ...rest } = panel;
  if (SUPPORTED.oldPanels.includes(text(type))) return migrate({ ...rest, type });
  switch (panel['type']) {
    case 'graph':
      return fromGraph(panel);
    case 'singlestat':
    case 'grafana-singlestat-panel':
      return fromSinglestat(panel);
    case 'stat':
    case 'gauge':
    case 'bargauge':
      return fromEarlyStat(panel);
    case 'grafana-piechart-panel':
      return fromPie(panel);
    case 'table-old':
      return fromTable(panel);
    case 'table':
      return Array.isArray(panel['styles']) && !hasOptions(panel) ? fromTable(panel) : panel;
    case 'heatmap':
      return hasOptions(panel) ? panel : fromHeatmap(panel);
    case 'text':
      return {
        ...panel,
        options: { content: panel['content'], mode: panel['mode'], ...object(panel['options']) },
      };
    default:
      return panel;
  }
}
