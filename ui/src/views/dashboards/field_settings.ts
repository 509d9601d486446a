// The settings that the panel editor offers, for each type of panel.

import { hasQueries } from '../../dashboard/queries';
import { choicesOf, type Setting } from './form';

const UNITS = {
  '': 'None',
  short: 'Short number',
  percent: 'Percent, 0 to 100',
  percentunit: 'Percent, 0 to 1',
  bytes: 'Bytes, binary',
  decbytes: 'Bytes, decimal',
  binBps: 'Bytes/s, binary',
  Bps: 'Bytes/s, decimal',
  bps: 'Bits/s',
  s: 'Seconds',
  ms: 'Milliseconds',
  cps: 'Counts/s',
  ops: 'Operations/s',
  reqps: 'Requests/s',
  pps: 'Packets/s',
  celsius: 'Celsius',
  watt: 'Watts',
  dateTimeAsIso: 'Date, from milliseconds',
};
export const COLOURS = choicesOf('green', 'yellow', 'orange', 'red', 'blue', 'purple');
export const CALCULATIONS = {
  lastNotNull: 'Last',
  min: 'Min',
  max: 'Max',
  mean: 'Mean',
  sum: 'Total',
  count: 'Count',
};

/**
 * The settings whose paths are relative to `fieldConfig.defaults`. An override can set each of them for some
 * fields.
 */
const OF_FIELDS: Setting[] = [
  { label: 'Unit', path: 'unit', choices: UNITS },
  { label: 'Decimals', path: 'decimals', kind: 'number' },
  { label: 'Min', path: 'min', kind: 'number' },
  { label: 'Max', path: 'max', kind: 'number' },
  { label: 'Display name', path: 'displayName' },
  { label: 'Text for no value', path: 'noValue' },
];
const OF_LINES: Setting[] = [
  {
    label: 'Style',
    path: 'custom.drawStyle',
    usual: 'line',
    choices: { line: 'Lines', bars: 'Bars', points: 'Points' },
  },
  {
    label: 'Stacking',
    path: 'custom.stacking.mode',
    usual: 'none',
    choices: { none: 'Off', normal: 'Stacked', percent: 'To 100 %' },
  },
  { label: 'Fill, in percent', path: 'custom.fillOpacity', kind: 'number' },
  {
    label: 'Axis',
    path: 'custom.axisPlacement',
    usual: 'auto',
    choices: { auto: 'Automatic', left: 'Left', right: 'Right', hidden: 'Hidden' },
  },
  {
    label: 'Scale',
    path: 'custom.scaleDistribution.type',
    usual: 'linear',
    choices: { linear: 'Linear', log: 'Logarithmic' },
  },
  { label: 'Direction', path: 'custom.transform', choices: { '': 'Upwards', 'negative-Y': 'Downwards' } },
];
const OF_CELLS: Setting[] = [
  {
    label: 'Cells',
    path: 'custom.cellOptions.type',
    usual: 'auto',
    choices: {
      auto: 'Plain',
      'color-text': 'Coloured text',
      'color-background': 'Coloured background',
      gauge: 'Gauge',
    },
  },
  { label: 'Column width', path: 'custom.width', kind: 'number' },
  { label: 'Footer', path: 'custom.footer.reducers', kind: 'words', choices: CALCULATIONS },
];
/** The settings that only an override offers, because they make no sense for all fields at once. */
export const ONLY_OVERRIDDEN: Setting[] = [
  { label: 'Colour', path: 'color.fixedColor', choices: COLOURS },
  { label: 'Hidden', path: 'custom.hideFrom.viz', kind: 'switch' },
];

/** The settings of the fields of a panel. There are none if it shows no numbers. */
export function fieldSettingsOf(type: string): Setting[] {
  if (!hasQueries({ type }) || type === 'logs' || type === 'heatmap') return [];
  return [...OF_FIELDS, ...(type === 'timeseries' ? OF_LINES : type === 'table' ? OF_CELLS : [])];
}

const LEGEND: Setting[] = [
  { label: 'Show a legend', path: 'legend.showLegend', kind: 'switch', usual: true },
  {
    label: 'Form of the legend',
    path: 'legend.displayMode',
    usual: 'list',
    choices: { list: 'List', table: 'Table' },
  },
  {
    label: 'Place of the legend',
    path: 'legend.placement',
    usual: 'bottom',
    choices: { bottom: 'Below', right: 'On the right' },
  },
];
const WITH_FIGURES: Setting[] = [
  ...LEGEND,
  { label: 'Values in the legend', path: 'legend.calcs', kind: 'words', choices: CALCULATIONS },
];
const REDUCED: Setting = {
  label: 'Calculation',
  path: 'reduceOptions.calcs',
  kind: 'words',
  usual: ['lastNotNull'],
  choices: CALCULATIONS,
};
const switches = (labels: Record<string, string>, ...usual: string[]) =>
  Object.entries(labels).map(
    ([path, label]): Setting => ({ label, path, kind: 'switch', usual: usual.includes(path) }),
  );

/** The settings whose paths are relative to `options`, by type of panel. */
export const OPTIONS = new Map<string, Setting[]>(
  Object.entries({
    timeseries: WITH_FIGURES,
    barchart: WITH_FIGURES,
    histogram: LEGEND,
    'state-timeline': LEGEND,
    'status-history': LEGEND,
    piechart: [
      REDUCED,
      ...LEGEND,
      {
        label: 'Values in the legend',
        path: 'legend.values',
        kind: 'words',
        choices: { value: 'Value', percent: 'Percent' },
      },
    ],
    stat: [
      REDUCED,
      {
        label: 'Colour of',
        path: 'colorMode',
        usual: 'value',
        choices: { value: 'The value', background: 'The background', none: 'Nothing' },
      },
      { label: 'Sparkline', path: 'graphMode', usual: 'area', choices: { area: 'Shown', none: 'Hidden' } },
    ],
    gauge: [REDUCED],
    bargauge: [REDUCED],
    heatmap: [{ label: 'Unit', path: 'yAxis.unit', choices: UNITS }],
    logs: [
      {
        label: 'Order',
        path: 'sortOrder',
        usual: 'Descending',
        choices: { Descending: 'Newest first', Ascending: 'Oldest first' },
      },
      {
        label: 'Hidden repeats',
        path: 'dedupStrategy',
        usual: 'none',
        choices: {
          none: 'None',
          exact: 'Equal lines',
          numbers: 'Equal but for numbers',
          signature: 'Equal punctuation',
        },
      },
      ...switches(
        {
          showTime: 'Time',
          showLabels: 'Labels that differ',
          showCommonLabels: 'Common labels',
          wrapLogMessage: 'Wrap lines',
          prettifyLogMessage: 'Indent JSON',
          enableLogDetails: 'Details on a click',
        },
        'enableLogDetails',
      ),
    ],
    alertlist: [
      { label: 'Part of the name', path: 'alertName' },
      { label: 'Matchers', path: 'alertInstanceLabelFilter', placeholder: '{team="db"}' },
      { label: 'Most alerts', path: 'maxItems', kind: 'number', usual: 20 },
      { label: 'Form', path: 'viewMode', usual: 'list', choices: { list: 'A list', stat: 'Their number' } },
      ...switches(
        { 'stateFilter.firing': 'Firing', 'stateFilter.pending': 'Pending' },
        'stateFilter.firing',
        'stateFilter.pending',
      ),
    ],
    dashlist: [
      ...switches({ showStarred: 'Favourites', showSearch: 'Those that match' }, 'showStarred'),
      { label: 'Words', path: 'query' },
      { label: 'Tags', path: 'tags', kind: 'words' },
    ],
  } satisfies Record<string, Setting[]>),
);
