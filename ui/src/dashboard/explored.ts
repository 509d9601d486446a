// Converts a chart of Explore into a panel.

import { isTraceMetrics } from '../trace_metrics';
import type { Unit } from '../units';
import type { Json } from './frame';
import { targetsOf } from './queries';
import { MIXED } from './sources';

export interface ExploredChart {
  queries: string[];
  shape: 'lines' | 'table' | 'heatmap';
  unit: Unit;
  stacked: boolean;
  logarithmic: boolean;
  /** The step that the user chose, such as `30s`. */
  step?: string | undefined;
  /** Whether any series has a metric's name. */
  hasNames: boolean;
  /** Whether the user has filtered or hidden series, which a panel can't do. */
  isNarrowed: boolean;
}

const UNITS: Record<Unit, string> = {
  plain: 'short',
  bytes: 'bytes',
  'bytes/s': 'binBps',
  seconds: 's',
  ratio: 'percentunit',
  '/s': 'cps',
  time: 'dateTimeAsIso',
};

const TEMPO = { type: 'tempo' };

function targetOf(query: string, { unit, step, shape }: ExploredChart): Json {
  if (isTraceMetrics(query)) {
    const metricsQueryType = shape === 'table' ? 'instant' : 'range';
    return { datasource: TEMPO, queryType: 'traceql', query, metricsQueryType, ...(step && { step }) };
  }
  // Grafana's dates are in milliseconds.
  return { expr: unit === 'time' ? `(${query}${query.includes('#') ? '\n' : ''}) * 1000` : query };
}

export function panelOfChart(chart: ExploredChart, title: string): Json {
  const { queries, shape, stacked, logarithmic, step } = chart;
  const unit = UNITS[chart.unit];
  const common = (target: Json) => ({
    title,
    ...(step ? { interval: step } : {}),
    ...(queries.some(isTraceMetrics) && {
      datasource: queries.every(isTraceMetrics) ? TEMPO : MIXED,
    }),
    targets: targetsOf({ targets: queries.map((query) => ({ ...targetOf(query, chart), ...target })) }),
  });
  if (shape === 'heatmap') {
    const options = { calculate: false, yAxis: { unit } };
    return { type: 'heatmap', ...common({ format: 'heatmap', legendFormat: '{{le}}' }), options };
  }
  if (shape === 'table') {
    const transformations = [
      ...(queries.length > 1 ? [{ id: 'merge', options: {} }] : []),
      { id: 'organize', options: { excludeByName: { Time: true } } },
    ];
    const fieldConfig = { defaults: { unit }, overrides: [] };
    return { type: 'table', ...common({ format: 'table', instant: true }), fieldConfig, transformations };
  }
  const custom = {
    ...(stacked ? { stacking: { mode: 'normal', group: 'A' }, fillOpacity: 30 } : {}),
    ...(logarithmic ? { scaleDistribution: { type: 'log', log: 10 } } : {}),
  };
  const fieldConfig = { defaults: { unit, custom }, overrides: [] };
  // Avoid the automatic legend if series have metric names, because it would write them as the label
  // `__name__`.
  const legendFormat = chart.hasNames ? '' : '__auto';
  return { type: 'timeseries', ...common({ legendFormat }), fieldConfig };
}
