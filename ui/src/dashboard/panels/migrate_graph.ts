// Rewrites the old `graph` panel as a time series.

import type { Json } from '../frame';
import { list, number, object, objects, text } from '../read';
import { defaultsOf } from './options';

const FIGURES = { min: 'min', max: 'max', avg: 'mean', current: 'lastNotNull', total: 'sum' };

/**
 * Converts an axis. Every property is set explicitly, so that the right axis inherits nothing from the left
 * axis.
 */
function axisOf(axis: Json, old: Json, side: string): Json {
  const log = number(axis['logBase']) ?? 1;
  return {
    // `short` is the default unit of an axis, so the panel's unit takes precedence over it.
    unit: (axis['format'] !== 'short' && text(axis['format'])) || text(defaultsOf(old)['unit']) || 'short',
    decimals: old['decimals'] ?? axis['decimals'],
    min: axis['min'],
    max: axis['max'],
    'custom.axisLabel': axis['label'],
    'custom.axisPlacement': axis['show'] === false && side === 'left' ? 'hidden' : side,
    'custom.scaleDistribution': log > 1 ? { type: 'log', log } : { type: 'linear' },
  };
}

/**
 * Converts the style settings of a panel or of one of its series overrides into properties. `own` holds the
 * settings of that panel or override.
 */
function styleOf(own: Json, panel: Json): Json {
  const all: Json = { lines: true, fill: 1, ...panel, ...own };
  const { stack, nullPointMode } = all;
  const group = typeof stack === 'string' ? stack : 'A';
  const drawStyle = all['bars'] ? 'bars' : all['lines'] || !all['points'] ? 'line' : 'points';
  const properties: [keys: string, id: string, value: unknown][] = [
    ['bars lines points', 'custom.drawStyle', drawStyle],
    ['points', 'custom.showPoints', all['points'] ? 'always' : 'never'],
    ['pointradius', 'custom.pointSize', 2 + 2 * (number(all['pointradius']) ?? 2)],
    ['linewidth lines', 'custom.lineWidth', all['lines'] ? all['linewidth'] : 0],
    [
      'fill bars lines',
      'custom.fillOpacity',
      all['bars'] ? 100 : all['lines'] ? 10 * (number(all['fill']) ?? 0) : 0,
    ],
    ['dashes', 'custom.lineStyle', { fill: all['dashes'] ? 'dash' : 'solid' }],
    ['steppedLine', 'custom.lineInterpolation', all['steppedLine'] ? 'stepAfter' : 'linear'],
    ['stack', 'custom.stacking', { mode: !stack ? 'none' : all['percentage'] ? 'percent' : 'normal', group }],
    ['nullPointMode', 'custom.spanNulls', nullPointMode === 'connected'],
    ['nullPointMode', 'nullValueMode', nullPointMode],
    ['transform', 'custom.transform', own['transform']],
    ['fillBelowTo', 'custom.fillBelowTo', own['fillBelowTo']],
    ['legend', 'custom.hideFrom.legend', own['legend'] === false],
    ['hideTooltip', 'custom.hideFrom.tooltip', own['hideTooltip']],
    ['hiddenSeries', 'custom.hideFrom.viz', own['hiddenSeries']],
    ['color', 'color', text(own['color']) ? { mode: 'fixed', fixedColor: own['color'] } : undefined],
  ];
  const isSet = (keys: string) => own === panel || keys.split(' ').some((key) => key in own);
  return Object.fromEntries(properties.filter(([keys]) => isSet(keys)).map(([, id, value]) => [id, value]));
}

function rule(matcher: Json, properties: Json): Json {
  return { matcher, properties: Object.entries(properties).map(([id, value]) => ({ id, value })) };
}

/** An old threshold colours what is above it (`gt`) or below it (`lt`). */
function thresholdsOf(old: Json[]): Json[] {
  const colourOf = ({ colorMode, lineColor, fillColor }: Json) =>
    colorMode === 'custom'
      ? (lineColor ?? fillColor)
      : colorMode === 'ok'
        ? 'green'
        : colorMode === 'warning'
          ? 'orange'
          : 'red';
  const sorted = [...old].sort((a, b) => Number(a['value']) - Number(b['value']));
  const below = (next: Json | undefined) => (next?.['op'] === 'lt' ? colourOf(next) : 'transparent');
  return [
    { color: below(sorted[0]) },
    ...sorted.map((each, at) => ({
      value: each['value'],
      color: each['op'] === 'lt' ? below(sorted[at + 1]) : colourOf(each),
    })),
  ];
}

function optionsOf(old: Json): Json {
  const legend = object(old['legend']);
  const tooltip = object(old['tooltip']);
  const figures = Object.entries(FIGURES).filter(([key]) => legend['values'] && legend[key]);
  return {
    legend: {
      showLegend: legend['show'],
      displayMode: legend['alignAsTable'] ? 'table' : 'list',
      placement: legend['rightSide'] ? 'right' : 'bottom',
      calcs: figures.map(([, id]) => id),
      sortBy: figures.find(([key]) => key === legend['sort'])?.[1],
      sortDesc: legend['sortDesc'],
    },
    tooltip: {
      mode: tooltip['shared'] === false ? 'single' : 'multi',
      sort: ['none', 'asc', 'desc'][number(tooltip['sort']) ?? 0],
    },
    xAxisMode: object(old['xaxis'])['mode'],
  };
}

export function fromGraph(old: Json): Json {
  const [left, right] = list(old['yaxes']).map(object);
  const legend = object(old['legend']);
  const limits = objects(old['thresholds']).filter(({ value }) => number(value) !== undefined);
  const limitsOn = (side: string) => {
    const own = limits.filter(({ yaxis }) => (yaxis === 'right') === (side === 'right'));
    const modes = [own.some(({ line }) => line) && 'line', own.some(({ fill }) => fill) && 'area'];
    return {
      thresholds: { steps: thresholdsOf(own) },
      'custom.thresholdsStyle': { mode: modes.filter(Boolean).join('+') },
    };
  };
  const on = (side: string, axis: Json = {}) => ({
    ...axisOf(axis, old, side),
    ...limitsOn(side),
  });
  const hidden = (reducer: string) =>
    rule({ id: 'byValue', options: { reducer } }, { 'custom.hideFrom.legend': true });
  const overrides = [
    rule({ id: 'numeric' }, { ...on('left', left), ...styleOf(old, old) }),
    ...(legend['hideEmpty'] ? [hidden('allIsNull')] : []),
    ...(legend['hideZero'] ? [hidden('allIsZero')] : []),
    ...Object.entries(object(old['aliasColors'])).map(([name, fixedColor]) =>
      rule({ id: 'byName', options: name }, { color: { mode: 'fixed', fixedColor } }),
    ),
    ...objects(old['seriesOverrides']).map((own) =>
      rule(
        { id: /^\/.*\/[gim]*$/.test(text(own['alias'])) ? 'byRegexp' : 'byName', options: own['alias'] },
        { ...(own['yaxis'] === 2 && on('right', right)), ...styleOf(own, old) },
      ),
    ),
    ...list(object(old['fieldConfig'])['overrides']),
  ];
  return {
    ...old,
    type: 'timeseries',
    fieldConfig: { defaults: defaultsOf(old), overrides },
    options: optionsOf(old),
  };
}
