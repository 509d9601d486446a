// The modules in src/dashboard/panels that need neither a browser nor a node. Expected values are Grafana's.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loaderOf } from './load.mjs';

const load = loaderOf('dashboard/panels');
const { reduce, reducerName } = await load('../reducers');
const { bucketsOf, cellsOfRows, countedCells, MAX_BUCKETS } = await load('buckets');
const { fromNow } = await load('dates');
const { calculated, columnsOf, isHidden, seriesColour, shareOf } = await load('fields');
const { linksOf, safeUrl } = await load('links');
const { htmlOf } = await load('markdown');
const { markupOf, MAX_CHARS } = await load('markup');
const { migrate } = await load('migrate');
const { oldTable } = await load('old_table');
const { colourNamed, contrast, filled, parsed, readable } = await load('palette');
const { affixed, briefNames, MAX_READINGS, readingsOf } = await load('readings');
const { scalesOf } = await load('scales');
const { aligned, linesOf } = await load('series');
const { entriesOf, statesOf, toldApart } = await load('states');
const { check, MAX_RULES } = await load('support');
const { MAX_EXPANDED } = await load('templates');
const { format, joined } = await load('units');

const theme = { dark: false, surface: [255, 255, 255, 1], text: [0, 0, 0, 1], series: (at) => [at, 0, 0, 1] };
const context = { theme, zone: 'UTC', interpolate: (text) => text.replaceAll('$host', 'db1') };
const named = (name) => colourNamed(name, theme);

const series = (
  displayName,
  values,
  { refId = 'A', labels, times = values.map((_, at) => at * 1e3) } = {},
) => ({
  refId,
  fields: [
    { name: 'Time', type: 'time', values: times },
    { name: 'Value', type: 'number', values, displayName, labels },
  ],
});
const table = (columns, refId = 'A') => ({
  refId,
  fields: Object.entries(columns).map(([name, values]) => ({ name, type: typeof values[0], values })),
});
const rule = (id, options, properties) => ({
  matcher: { id, options },
  properties: Object.entries(properties).map(([key, value]) => ({ id: key, value })),
});
const panelOf = (type, defaults = {}, overrides = [], options = {}) => ({
  type,
  fieldConfig: { defaults, overrides },
  options,
});
const numeric = (panel, frames) =>
  columnsOf(panel, frames, context).filter(({ field }) => field.type === 'number');
const columnWith = (defaults, values = [0, 200]) =>
  numeric(panelOf('stat', defaults), [series('a', values)])[0];
const read = (panel, frames) =>
  readingsOf(panel, frames, context).readings.map(({ name, shown }) => [name, joined(shown)]);

function chart(panel, ...frames) {
  const { times, series: all } = aligned(numeric(panel, frames));
  const lines = linesOf(all, times);
  return { times, lines, tops: lines.map(({ top }) => top), scales: [...scalesOf(lines, 'UTC').values()] };
}

test('reducers skip null and NaN unless they ask for a position or a count', () => {
  const values = [null, 2, Number.NaN, 8, 4, 6, null];
  const expected = {
    ...{
      first: null,
      last: null,
      firstNotNull: 2,
      lastNotNull: 6,
      current: 6,
      min: 2,
      max: 8,
      mean: 5,
      median: 5,
    },
    ...{ sum: 20, count: 5, countAll: 7, range: 6, diff: 4, diffperc: 200, delta: 6, step: -4, variance: 5 },
    ...{
      p1: 2,
      p50: 6,
      p99: 8,
      logmin: 2,
      allIsNull: false,
      allIsZero: false,
      distinctCount: 5,
      changeCount: 4,
    },
  };
  for (const [id, value] of Object.entries(expected)) assert.equal(reduce(id, values), value, id);
  assert.deepEqual(
    ['mean', 'max', 'sum', 'allIsZero', 'allIsNull'].map((id) => reduce(id, [null])),
    [null, null, 0, false, true],
  );
  assert.deepEqual(['lastNotNull', 'p11', 'p22'].map(reducerName), ['Last *', '11th %', '22nd %']);
  assert.throws(() => reduce('constructor', []), /the calculation "constructor"/);
});

test('units are scaled, rounded and spelled as in Grafana', () => {
  for (const [unit, value, expected, decimals] of [
    ['', 1234.56, '1235'],
    ['none', 0.012345, '0.0123'],
    ['none', 12.345, '12.3'],
    ['none', 0, '0.00', 2],
    ['short', 1500, '1.50 K'],
    ['short', -2e6, '-2 Mil'],
    ['short', 0.5, '0.500'],
    ['bytes', 1024, '1 KiB'],
    ['bytes', 1.5 * 2 ** 30, '1.5 GiB', 1],
    ['mbytes', 2048, '2 GiB'],
    ['decbytes', 1e6, '1 MB'],
    ['bps', 2500, '2.50 kb/s'],
    ['binBps', 2048, '2 KiB/s'],
    ['pps', 0.25, '250 mp/s'],
    ['KBs', 1000, '1 MB/s'],
    ['reqps', 1200, '1.20K req/s'],
    ['iops', 7, '7 io/s'],
    ['percent', 99.95, '100.0%', 1],
    ['percentunit', 0.256, '25.6%'],
    ['s', 0, '0 s'],
    ['s', 0.25, '250 ms'],
    ['s', 90, '1.50 mins'],
    ['s', 3600, '1 hour'],
    ['s', 1209600, '2 weeks'],
    ['ms', 0.5, '0.500 ms'],
    ['ns', 2e6, '2 ms'],
    ['µs', 2e8, '200 s'],
    ['h', 48, '2 days'],
    ['dtdurations', 93784, '1 day'],
    ['dtdurations', -93784, '1 day, 2 hours ago', 1],
    ['dtdurationms', 0, '0 milliseconds'],
    ['dthms', 93784, '26:03:04'],
    ['dtdhms', 93784, '1 d 02:03:04'],
    ['clocks', 3723, '1h:02m', 1],
    ['dtdhms', 3723, '01:02:03'],
    ['s', 0, '0 s', 2],
    ['s', 4e7, '1.26755 years', 5],
    ['m', 5, '5 min'],
    ['m', 550_000, '54.6 weeks'],
    ['h', 5, '5 hour'],
    ['percentunit', 0.07, '7.00%'],
    ['none', 2 ** 60, '1152921504606847000'],
    ['hex0x', -0.1, '0x0', 0],
    ['candela', 1500, '1.50 kcd'],
    ['lengthcm', 1500, '1500 cm'],
    ['conngNm3', 3, '3 ng/Nm³'],
    ['conμgNm3', 3, '3 μg/Nm³'],
    ['conmgNm3', 3, '3 mg/Nm³'],
    ['congNm3', 3, '3 g/Nm³'],
    ['dBm', 0.5, '0.500 dbm'],
    ['Wm2', 1500, '1.50 kW/m²'],
    ['currencyPYG', 5, '₲5'],
    ['currency:financial:$', -5, '$-5'],
    ['bool:a/b/c', 0, 'b/c'],
    ['dateTimeFromNow', 1e300, 'Invalid date'],
    ['dateTimeAsLocal', 1e300, 'Invalid date'],
    [
      'dateTimeAsLocal',
      1e12,
      new Date(1e12).toLocaleString(undefined, {
        year: 'numeric',
        month: '2-digit',
        day: '2-digit',
        hour: '2-digit',
        minute: '2-digit',
        second: '2-digit',
        timeZone: 'UTC',
      }),
    ],
    ['dateTimeAsIso', 1e12, '2001-09-09 01:46:40'],
    ['dateTimeAsUS', 1e12, '09/09/2001 1:46:40 am'],
    ['time:ddd, MMM Do [at] HH:mm', 1e12, 'Sun, Sep 9th at 01:46'],
    ['dateTimeAsIso', 1e300, 'Invalid date'],
    ['celsius', 21, '21 °C'],
    ['kwatth', 2000, '2 MWh'],
    ['hertz', 3e9, '3 GHz'],
    ['currencyUSD', -2000, '-$2K'],
    ['currencySEK', 5, '5kr'],
    ['currencyCHF', 5, 'CHF5'],
    ['bool_yes_no', 0, 'No'],
    ['bool:up/down', 2, 'up'],
    ['hex0x', 255, '0xFF'],
    ['sci', 1234, '1.2e+3', 1],
    ['si:mF', 2000, '2 F'],
    ['count:x', 3e6, '3M x'],
    ['prefix:~', 3, '~3'],
    ['suffix:s', 3000, '3000 s'],
    ['connections', 3, '3 connections'],
    ['toString', 3, '3 toString'],
    ['bytes', Number.NaN, 'NaN'],
    ['s', -Infinity, '-∞'],
    ['none', 1.5, '2', -3],
    ['none', 1.5, '1.50000000000000000000', 1e9],
    ['none', 1e300, '1e+300', 1e9],
  ]) {
    assert.equal(joined(format(value, unit, decimals, 'UTC')), expected, `${value} ${unit}`);
  }
  assert.deepEqual(
    [-10, -3600, 3 * 86400].map((s) => fromNow(s * 1e3, 0)),
    ['a few seconds ago', 'an hour ago', 'in 3 days'],
  );
});

test('each matcher chooses its fields', () => {
  const frames = [series('in', [1, 5]), series('out', [0, 0], { refId: 'B' }), series('in db1', [9, 2])];
  const matched = (id, options) =>
    numeric(panelOf('timeseries', {}, [rule(id, options, { unit: 's' })]), frames).flatMap(
      ({ unit, name }) => (unit ? [name] : []),
    );
  assert.deepEqual(matched('byName', 'in $host'), ['in db1']);
  assert.deepEqual(matched('byRegexp', 'in'), ['in']);
  assert.deepEqual(matched('byRegexp', '/in/'), ['in', 'in db1']);
  assert.deepEqual(matched('byNames', { mode: 'exclude', names: ['in'] }), ['out', 'in db1']);
  assert.deepEqual(matched('byFrameRefID', 'B'), ['out']);
  assert.deepEqual(matched('byType', 'time'), []);
  assert.deepEqual(matched('byValue', { reducer: 'max', op: 'gte', value: 9 }), ['in db1']);
  assert.deepEqual(matched('byValue', { reducer: 'allIsZero', op: 'gte', value: 0 }), ['out']);
});

test('later overrides win and see new names, and data is not searched for variables', () => {
  const overrides = [
    rule('byName', 'a', { displayName: `\${__field.labels.job} on $host`, unit: 'ms' }),
    rule('byName', '$host on db1', { unit: 'never' }),
    rule('byRegexp', '/ on db1/', { unit: 's', decimals: null }),
  ];
  const [column] = numeric(panelOf('stat', { decimals: 3 }, overrides), [
    series('a', [2], { labels: { job: '$host' } }),
  ]);
  assert.deepEqual(
    [column.name, joined(column.show(2)), joined(calculated(column, 'count'))],
    ['$host on db1', '2 s', '1 s'],
  );
});

test('thresholds and schemes colour values', () => {
  const steps = [
    { color: 'green', value: 0 },
    { color: 'red', value: 50 },
  ];
  const colours = (defaults, ...values) => values.map((value) => columnWith(defaults).show(value).colour);
  assert.deepEqual(
    colours({ thresholds: { steps } }, -1, 49.9, 50, null),
    ['green', 'green', 'red', 'green'].map(named),
  );
  assert.deepEqual(
    colours({ thresholds: { mode: 'percentage', steps } }, 99, 100),
    ['green', 'red'].map(named),
  );
  assert.deepEqual(
    colours({ color: { mode: 'continuous-GrYlRd' } }, 0, 100, 900),
    ['green', 'yellow', 'red'].map(named),
  );
});

test('a gauge is empty below its only limit and full above it, and zeros are at 0 %', () => {
  const share = (defaults, ...values) => shareOf(columnWith(defaults, values), values[0]);
  assert.deepEqual(
    [share({ min: 90 }, 50), share({ min: 90 }, 50, 60), share({ max: 10 }, 20, 30), share({ max: 10 }, 5)],
    [0, 0, 1, 0.5],
  );
  const thresholds = { mode: 'percentage', steps: [{ color: 'green' }, { color: 'red', value: 80 }] };
  assert.deepEqual(columnWith({ thresholds }, [0, 0]).show(0).colour, named('green'));
});

test('the colour of a mapping is not that of the whole series', () => {
  const mappings = [{ type: 'range', options: { from: 0, to: 1, result: { color: 'red' } } }];
  assert.deepEqual(
    seriesColour(columnWith({ mappings, color: { mode: 'fixed', fixedColor: 'blue' } })),
    named('blue'),
  );
});

test('an override finds a metric as Value, ignores unknown properties, and makes no huge name', () => {
  const frame = series('a', [1], { labels: { __name__: 'up' } });
  frame.fields[1].name = 'up';
  const properties = { unit: 's', 'unit.x': 'ms', displayName: `\${__field.labels}`.repeat(100_000) };
  const [{ unit, name }] = numeric(panelOf('stat', {}, [rule('byName', 'Value', properties)]), [frame]);
  assert.equal(unit, 's');
  assert.ok(name.startsWith('__name__="up"') && name.length <= MAX_EXPANDED);
});

test('the text for no value may be a number', () => {
  assert.equal(columnWith({ noValue: 0 }).show(null).text, '0');
});

test('mappings of both schemas replace the text, and the first one wins', () => {
  const column = columnWith({
    noValue: 'none',
    mappings: [
      { type: 'value', options: { 1: { text: 'Up' }, 2: { color: 'blue' } } },
      { type: 'range', options: { from: null, to: 1, result: { text: 'Low' } } },
      { type: 'regex', options: { pattern: 'v(.*)', result: { text: 'version $1' } } },
      { type: 'special', options: { match: 'nan', result: { text: 'N/A' } } },
      { type: 1, op: '=', value: '7', text: 'Seven' },
      { type: 2, from: '10', to: '20', text: 'Teens' },
    ],
  });
  assert.deepEqual(
    [1, -5, 2, 'v3', Number.NaN, 7, 20, null, 'constructor'].map((value) => joined(column.show(value))),
    ['Up', 'Low', '2', 'version 3', 'N/A', 'Seven', 'Teens', 'none', 'constructor'],
  );
  assert.deepEqual(column.show(2).colour, named('blue'));
});

test('only colours are read as colours, and text is readable in each of them', () => {
  for (const bad of ['url(//x)', 'red;top:0', 'var(--x)', '#12', 'rgb(1,2)', 'rgb(.,.,.)', 7])
    assert.equal(named(bad), undefined);
  assert.deepEqual(named('rgba(50, 172, 45, 0.97)'), [50, 172, 45, 0.97]);
  const back = (style) => parsed(style.replace(' /', ''));
  for (const each of [theme, { ...theme, dark: true, surface: [22, 28, 37, 1] }]) {
    for (const name of [
      'super-light-yellow',
      'dark-red',
      '#052B51',
      '#777',
      'white',
      'rgba(245, 54, 54, 0.3)',
    ]) {
      const colour = colourNamed(name, each);
      const { background, color } = filled(colour, each);
      assert.ok(contrast(back(readable(colour, each)), each.surface) >= 4.5, name);
      assert.ok(contrast(back(background), back(color)) >= 4.5, name);
    }
  }
});

test('links encode their values, and have only safe schemes', () => {
  const links = [
    { url: `/x?a=\${__value.raw}&b=\${__data.fields["pod"]}&c=$host` },
    { url: `\${__data.fields.pod}` },
  ];
  const [column] = numeric(panelOf('table', { links }), [table({ pod: ['javascript:a&b'], Value: [3] })]);
  assert.deepEqual(
    linksOf(column, column.show(3), 0, context).map(({ url }) => url),
    ['/x?a=3&b=javascript%3Aa%26b&c=db1'],
  );
  for (const bad of [' JavaScript:x', 'java\nscript:x', 'data:text/html,x', 'http://', ''])
    assert.equal(safeUrl(bad), undefined);
});

test('a stat reduces each series, or shows each row up to a limit', () => {
  const stat = (reduceOptions) => panelOf('stat', {}, [], { reduceOptions });
  assert.deepEqual(read(stat({ calcs: ['last'] }), [series('a', [1, 2, null]), series('b', [null])]), [
    ['a', '2'],
  ]);
  assert.deepEqual(read(stat({ calcs: ['min', 'max'] }), [series('a', [1, 2])]), [
    ['Min a', '1'],
    ['Max a', '2'],
  ]);
  const rows = [table({ version: ['1.10', '2.0'], Value: [5, 6] })];
  assert.deepEqual(read(stat({ values: true }), rows), [
    ['1.10', '5'],
    ['2.0', '6'],
  ]);
  assert.deepEqual(read(stat({ calcs: ['first'], fields: '/^version$/' }), rows), [['version', '1.10']]);
  const many = (count) =>
    readingsOf(
      stat({}),
      Array.from({ length: count }, () => series('a', [1])),
      context,
    );
  assert.equal(many(MAX_READINGS).note, '');
  assert.equal(many(MAX_READINGS + 1).note, 'Only the first 500 of 501 values are shown.');
});

test('series stack by group and direction, and keep their gaps', () => {
  const stacked = (mode, ...overrides) =>
    panelOf('timeseries', { custom: { stacking: { mode, group: 'A' } } }, overrides);
  const frames = [series('a', [1, null]), series('b', [3, 2]), series('c', [4, 6])];
  const withC = (properties) => chart(stacked('normal', rule('byName', 'c', properties)), ...frames).tops[2];
  assert.deepEqual(chart(stacked('normal'), ...frames).tops, [
    [1, null],
    [4, 2],
    [8, 8],
  ]);
  assert.deepEqual(chart(stacked('percent'), ...frames).tops, [
    [0.125, null],
    [0.5, 0.25],
    [1, 1],
  ]);
  assert.deepEqual(withC({ 'custom.transform': 'negative-Y' }), [-4, -6]);
  assert.deepEqual(withC({ 'custom.transform': 'constant' }), [4, 4]);
  assert.deepEqual(withC({ 'custom.stacking': { mode: 'normal', group: false } }), [4, 6]);
  const slower = series('a', [1, 5], { times: [0, 2e3] });
  assert.deepEqual(chart(stacked('normal'), slower, series('b', [1, 1, 1])).tops, [
    [1, undefined, 5],
    [2, 2, 6],
  ]);
  const spanning = panelOf('timeseries', { custom: { spanNulls: 2e3 } });
  assert.deepEqual(chart(spanning, series('a', [1, null, 1, null, Infinity, 1])).tops, [
    [1, undefined, 1, null, null, 1],
  ]);
});

test('each unit has an axis, with limits and round labels', () => {
  const scale = (defaults, ...values) =>
    chart(panelOf('timeseries', defaults), series('a', values)).scales[0];
  const labels = (...given) =>
    scale(...given)
      .ticks(4)
      .map(({ label }) => label)
      .join(', ');
  const range = (...given) => [scale(...given).min, scale(...given).max];
  assert.equal(labels({ unit: 'bytes', min: 0 }, 1.5 * 2 ** 30), '0 B, 512 MiB, 1 GiB, 1.5 GiB');
  assert.equal(labels({ unit: 's', min: 0 }, 200), '0 s, 1 min, 2 mins, 3 mins');
  assert.equal(labels({ unit: 'bool_on_off' }, 1), 'Off, On');
  assert.equal(labels({ unit: 'short' }, 1000001, 1000003), '1.000001 Mil, 1.000002 Mil, 1.000003 Mil');
  assert.equal(
    labels({ custom: { scaleDistribution: { type: 'log', log: 10 } } }, 0, 0.2, 70),
    '0.1, 1, 10, 100',
  );
  assert.deepEqual(range({ min: 2, max: 3 }, 0, 9), [2, 3]);
  assert.deepEqual(range({ custom: { axisSoftMin: 0, axisSoftMax: 100 } }, 5, 9), [0, 100]);
  assert.ok(range({ custom: { axisSoftMax: 100 } }, 0, 200)[1] > 200);
  assert.deepEqual(range({}, 0, 0), [0, 1]);
  const two = chart(
    panelOf('timeseries', {}, [rule('byName', 'b', { unit: 's' })]),
    series('a', [1]),
    series('b', [1]),
  );
  assert.deepEqual(
    two.scales.map(({ side }) => side),
    ['left', 'right'],
  );
});

test('a heatmap sorts buckets by their bounds, or counts samples', () => {
  const cells = (frames, make) => {
    const { series: all, times } = aligned(numeric(panelOf('heatmap'), frames));
    return make(all, times).rows.map((row) => [row.name, ...row.cells]);
  };
  const buckets = ['+Inf', '10', '0.5'].map((le, at) => series(le, [at], { labels: { le } }));
  assert.deepEqual(
    cells(buckets, (all, times) => cellsOfRows(all, times, { yAxis: { unit: 's' } }, 'UTC')),
    [
      ['up to 500 ms', 2],
      ['500 ms to 10 s', 1],
      ['10 s to ∞', 0],
    ],
  );
  assert.deepEqual(
    cells([...buckets, ...buckets], (all, times) => cellsOfRows(all, times, {}, 'UTC')),
    [
      ['up to 0.5', 4],
      ['0.5 to 10', 2],
      ['10 to ∞', 0],
    ],
  );
  const counted = (yBuckets) =>
    cells([series('a', [1, 15, 12, null])], (all, times) =>
      countedCells(all, times, { calculation: { xBuckets: { value: '2s' }, yBuckets } }, 'UTC', () => 2e3),
    );
  assert.deepEqual(counted({ mode: 'size', value: '8' }), [
    ['0 to 8', 1, 0],
    ['8 to 16', 1, 1],
  ]);
  assert.deepEqual(counted({ scale: { type: 'log', log: 10 } }), [
    ['1 to 10', 1, 0],
    ['10 to 100', 1, 1],
  ]);
  assert.ok(bucketsOf([0, 1e12], 1e-9).count <= MAX_BUCKETS);
});

test('an old graph keeps its axes, overrides, nulls and thresholds', () => {
  const panel = migrate({
    ...{ type: 'graph', stack: true, nullPointMode: 'null as zero', aliasColors: { a: '#ff0000' } },
    yaxes: [{ format: 'bytes', min: '0', max: '9' }, { format: 's' }],
    seriesOverrides: [{ alias: '/^c/', yaxis: 2, stack: false, transform: 'negative-Y', legend: false }],
    legend: { values: true, avg: true, current: true, max: false },
    thresholds: [
      { op: 'gt', value: 8, colorMode: 'critical', line: true },
      { op: 'lt', value: 2, colorMode: 'warning' },
    ],
  });
  const { lines, tops, scales } = chart(
    panel,
    series('a', [1, null]),
    series('b', [2, 2]),
    series('c', [3, 30]),
  );
  const [a, , c] = lines.map(({ column }) => column);
  assert.deepEqual(tops, [
    [1, 0],
    [3, 2],
    [-3, -30],
  ]);
  assert.deepEqual(
    [a.unit, c.unit, isHidden(a, 'legend'), isHidden(c, 'legend')],
    ['bytes', 's', false, true],
  );
  assert.deepEqual([scales[0].max, scales[1].side, scales[1].min < -30], [9, 'right', true]);
  assert.deepEqual([calculated(a, 'mean').value, a.show(1).colour], [0.5, [255, 0, 0, 1]]);
  assert.deepEqual(
    a.steps.map(({ colour }) => colour),
    ['orange', 'transparent', 'red'].map(named),
  );
  assert.deepEqual(panel.options.legend.calcs, ['mean', 'lastNotNull']);
});

test('an old graph has the unit of its fields unless its axis has one', () => {
  const unitWith = (format) =>
    numeric(migrate({ ...panelOf('graph', { unit: 's' }), yaxes: [{ format }] }), [series('a', [1])])[0].unit;
  assert.deepEqual([undefined, 'short', 'bytes'].map(unitWith), ['s', 's', 'bytes']);
});

test('an old singlestat shows a column of texts instead of its average', () => {
  const panel = migrate({
    type: 'singlestat',
    valueName: 'avg',
    tableColumn: 'version',
    targets: [{ format: 'table' }],
  });
  assert.deepEqual(read(panel, [table({ version: ['1.10'], Value: [1] })]), [['version', '1.10']]);
});

test('an old table loses no row if its results have different labels', () => {
  const frames = [
    table({ pod: ['a', 'a'], container: ['x', 'y'], A: [1, 2] }),
    table({ pod: ['a'], B: [7] }, 'B'),
  ];
  assert.deepEqual(
    oldTable(frames, { transform: 'table' })[0].fields.map(({ values }) => values.join()),
    ['a,a', 'x,y', '1,2', '7,7'],
  );
});

test('an old singlestat keeps its calculation, maps and colours', () => {
  const old = {
    type: 'singlestat',
    format: 's',
    thresholds: '1, 5',
    colors: ['green', 'orange', 'red'],
    valueName: 'avg',
  };
  const [{ shown }] = readingsOf(migrate(old), [series('a', [1, 3])], context).readings;
  assert.deepEqual([joined(shown), shown.colour], ['2 s', named('orange')]);
  const mapped = migrate({
    ...old,
    mappingType: 2,
    rangeMaps: [{ from: '0', to: '2', text: 'ok' }],
    gauge: { show: true },
  });
  assert.deepEqual([mapped.type, read(mapped, [series('a', [2])])], ['gauge', [['a', 'ok']]]);
});

test('an old table merges its results, and takes the first style that matches', () => {
  const styles = [
    { pattern: 'Value #A', alias: 'Memory', type: 'number', unit: 'bytes' },
    { pattern: 'pod', type: 'hidden' },
    { pattern: '/.*/', type: 'number', unit: 's' },
  ];
  const panel = migrate({ type: 'table', transform: 'table', styles });
  const frames = [
    table({ pod: ['a', 'b'], 'Value #A': [1024, 1] }),
    table({ pod: ['b'], 'Value #B': [2] }, 'B'),
  ];
  const columns = columnsOf(panel, oldTable(frames, panel.options), context);
  assert.deepEqual(
    columns.map((column) => [
      column.name,
      column.custom.hidden,
      ...column.field.values.map((value) => joined(column.show(value))),
    ]),
    [
      ['pod', true, 'a', 'b'],
      ['Memory', false, '1 KiB', '1 B'],
      ['Value #B', false, '', '2 s'],
    ],
  );
  const values = (options) =>
    oldTable([series('a', [1, 3]), series('b', [5])], options)[0].fields.map((field) => field.values);
  assert.deepEqual(values({ transform: 'timeseries_to_columns' }), [
    [0, 1e3],
    [1, 3],
    [5, null],
  ]);
  assert.deepEqual(values({ transform: 'timeseries_to_rows' }), [
    [0, 1e3, 0],
    ['a', 'a', 'b'],
    [1, 3, 5],
  ]);
  assert.deepEqual(
    values({ transform: 'timeseries_aggregations', columns: [{ text: 'Avg', value: 'avg' }] }),
    [
      ['a', 'b'],
      [2, 5],
    ],
  );
});

test('what would change the meaning is refused by name', () => {
  for (const [panel, message] of [
    [{ type: 'graph', xaxis: { mode: 'series' } }, 'the x-axis mode "series"'],
    [{ type: 'table-old', transform: 'json' }, 'the table transform "json"'],
    [panelOf('stat', {}, [], { reduceOptions: { calcs: ['mode'] } }), 'the calculation "mode"'],
    [{ type: 'histogram', targets: [{ format: 'heatmap' }] }, 'a histogram of a query in the heatmap format'],
    [panelOf('stat', {}, [rule('byLuck', '', {})]), 'the override matcher "byLuck"'],
    [panelOf('timeseries', { custom: { scaleDistribution: { type: 'ordinal' } } }), 'the scale "ordinal"'],
    [
      panelOf('table', {}, [rule('byName', 'a', { 'custom.cellOptions': { type: 'image' } })]),
      'the cell type "image"',
    ],
  ]) {
    assert.throws(() => check(migrate(panel)), { message });
  }
  const overridden = (count) => panelOf('stat', {}, new Array(count).fill(rule('byName', 'a', {})));
  check(overridden(MAX_RULES));
  assert.throws(() => check(overridden(MAX_RULES + 1)), { message: 'more than 1000 overrides' });
});

const written = (nodes) =>
  nodes
    .map((node) =>
      node.tag ? `${node.tag}${node.href ? `=${node.href}` : ''}(${written(node.children)})` : node,
    )
    .join('');
const markdown = (text) => written(markupOf(htmlOf(text)));

test('Markdown keeps its structure', () => {
  assert.equal(
    markdown('# A\n**b** *c* `<d>` e_f_g 2 * 3 < 7'),
    'h1(A)p(strong(b) em(c) code(<d>) e_f_g 2 * 3 < 7)',
  );
  assert.equal(
    markdown('[a](/b_c_?d=1&e) http://f.test/g.'),
    'p(a=/b_c_?d=1&e(a) a=http://f.test/g(http://f.test/g).)',
  );
  assert.equal(markdown('- a\n  1. b\n- c'), 'ul(li(p(a)ol(li(p(b))))li(p(c)))');
  assert.equal(markdown('a|b\n-|-\n1|2\n\n```\n# <i>\n```'), 'table(tr(th(a)th(b))tr(td(1)td(2)))pre(# <i>)');
});

test('of HTML, only text, structure and safe links remain', () => {
  const html =
    '<style>a{}</style><div onclick="x"><script>x<b></script><img src=//x alt=logo><a href="&#106;avascript:x">a</a><!-- c --><form>&lt;';
  assert.deepEqual(markupOf(html), [
    { tag: 'div', children: ['logo', { tag: 'a', href: undefined, children: ['a'] }, '<'] },
  ]);
  assert.equal(markdown('[a](javascript:x) ![b](http://x.test/y.png)'), 'p(a(a) b)');
});

test('no text of the greatest length takes long or nests deeply', () => {
  const depthOf = (nodes) =>
    nodes.reduce((most, node) => Math.max(most, node.tag ? 1 + depthOf(node.children) : 0), 0);
  for (const part of [
    '[',
    '[a](',
    '*a ',
    '_a ',
    '`',
    '> ',
    '- ',
    '<b>',
    '<a ',
    '<!--',
    ' ',
    '|',
    'http://',
    '&',
  ]) {
    const before = process.cpuUsage();
    assert.ok(depthOf(markupOf(htmlOf(part.repeat(MAX_CHARS / part.length)))) <= 32, part);
    assert.ok(process.cpuUsage(before).user < 1e6, part);
  }
});

test('a stacked area narrows to nothing in a gap below another series, and only there', () => {
  const panel = panelOf('timeseries', { custom: { stacking: { mode: 'normal' } } });
  const frames = [series('a', [null, 1, 1]), series('b', [null, null, 2]), series('c', [null, 4, null])];
  const { times, series: all } = aligned(numeric(panel, frames));
  assert.deepEqual(
    linesOf(all, times).map(({ outline }) => outline),
    [
      [null, 1, 1],
      [null, 1, 3],
      [null, 5, null],
    ],
  );
});

test('a prefix and a postfix go with numbers, and do not repeat the unit', () => {
  const written = (defaults, value, postfix) => {
    const column = columnWith(defaults);
    return joined(affixed({ column, shown: column.show(value) }, '~', postfix));
  };
  assert.equal(written({ unit: 's' }, 30_000, 's'), '~8.33 hours');
  assert.equal(written({ unit: 'percent' }, 5, ' %'), '~5%');
  assert.equal(written({ unit: 'bytes' }, 5, '/s'), '~5 B/s');
  assert.equal(written({ mappings: [{ type: 'value', options: { 0: { text: 'N/A' } } }] }, 0, 's'), 'N/A');
});

test('the mean of a constant is written like the constant', () => {
  const column = columnWith({ unit: 's' }, new Array(60).fill(0.1));
  assert.notEqual(calculated(column, 'mean').value, 0.1);
  assert.equal(joined(calculated(column, 'mean')), '100 ms');
});

test('tiles are named by the labels that differ, unless the file names them', () => {
  const names = (nameOf) => {
    const frames = ['a', 'b'].map((host) => series(nameOf(host), [1], { labels: { host, job: 'j' } }));
    return briefNames(readingsOf(panelOf('stat'), frames, context).readings);
  };
  assert.deepEqual(
    names((host) => `up{host="${host}", job="j"}`),
    ['a', 'b'],
  );
  assert.deepEqual(
    names((host) => `Host ${host}`),
    ['Host a', 'Host b'],
  );
});

test('states have their own colours, unless the file gives them one', () => {
  const legend = (defaults) => {
    const columns = numeric(panelOf('state-timeline', defaults), [series('a', [1, 0])]);
    const { times, series: all } = aligned(columns);
    const rows = toldApart([statesOf(all[0], times, 1e3, true)], columns, theme);
    return entriesOf(rows.flat(), columns[0]).map(({ name, colour }) => [name, colour]);
  };
  assert.deepEqual(legend({}), [
    ['1', theme.series(1)],
    ['0', theme.series(0)],
  ]);
  assert.deepEqual(legend({ thresholds: { steps: [{ color: 'green' }] } }), [['1, 0', named('green')]]);
});
