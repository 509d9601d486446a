// Where the settings of a field come from: defaults, overrides, transformations and the data.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loaderOf } from './load.mjs';

const load = loaderOf('dashboard');
const { calculated, columnsOf } = await load('panels/fields');
const { migrate } = await load('panels/migrate');
const { joined } = await load('panels/units');
const { transform } = await load('transform');

const GREY = [128, 128, 128, 1];
const theme = { dark: true, surface: GREY, text: GREY, series: () => GREY };
const [RED, GREEN, BLUE] = [
  [255, 0, 0, 1],
  [0, 255, 0, 1],
  [0, 0, 255, 1],
];

const table = (refId, columns) => ({
  refId,
  fields: Object.entries(columns).map(([name, values]) => ({
    name,
    type: name === 'Time' ? 'time' : typeof values[0],
    values,
  })),
});
const columns = (frames, { type = 'stat', defaults, overrides, steps = [] }) =>
  columnsOf({ type, fieldConfig: { defaults, overrides } }, transform(frames, steps, String), {
    theme,
    zone: 'UTC',
    interpolate: String,
  });
const texts = (column) => column.field.values.map((value) => joined(column.show(value)));
const rule = (matcher, id, value) => ({ matcher, properties: [{ id, value }] });
const mapped = (options) => [{ type: 'value', options }];

test('the mappings of an override come before those of the defaults, and an empty text hides a value', () => {
  const defaults = { mappings: mapped({ 0: { text: 'Off' }, 1: { text: 'On' }, 2: { text: '' } }) };
  const overrides = [
    rule({ id: 'numeric' }, 'mappings', mapped({ 1: { text: 'Up' } })),
    rule({ id: 'numeric', scope: 'nested' }, 'unit', 'bytes'),
  ];
  const [time, value] = columns([table('A', { Time: [0, 1, 2, 3], v: [0, 1, 2, 3] })], {
    defaults,
    overrides,
  });
  assert.deepEqual(texts(value), ['Off', 'Up', '', '3']);
  assert.equal(texts(time)[0], '1970-01-01 00:00:00');
});

test('a range without ends maps every number, unless the old editor left it behind', () => {
  const shown = (mapping) =>
    texts(columns([table('A', { v: [7] })], { defaults: { mappings: [mapping] } })[0]);
  assert.deepEqual(shown({ type: 'range', options: { from: null, to: null, result: { text: 'Any' } } }), [
    'Any',
  ]);
  assert.deepEqual(shown({ type: 2, from: '', to: '', text: '' }), ['7']);
});

test('a label is a number only if it has a unit', () => {
  const thresholds = { steps: [{ color: '#00ff00' }, { value: 80, color: '#ff0000' }] };
  const shown = (unit) =>
    columns([table('A', { size: ['2048'] })], { defaults: { unit, thresholds } })[0].show('2048');
  assert.deepEqual([joined(shown('bytes')), shown('bytes').colour], ['2 KiB', RED]);
  assert.deepEqual([joined(shown()), shown().colour], ['2048', GREEN]);
});

test('a count has the unit in a stat, but not in a legend', () => {
  const count = (type) =>
    joined(calculated(columns([table('A', { v: [7] })], { type, defaults: { unit: 'bytes' } })[0], 'count'));
  assert.deepEqual(['stat', 'timeseries'].map(count), ['1 B', '1']);
});

test('the default display name leaves a renamed field alone', () => {
  const steps = [{ id: 'organize', options: { renameByName: { a: 'Mine' } } }];
  const all = columns([table('A', { a: [1], b: [2] })], { defaults: { displayName: 'Usual' }, steps });
  assert.deepEqual(
    all.map(({ name }) => name),
    ['Mine', 'Usual'],
  );
});

test('a field without a result is unequal to every value', () => {
  const overrides = [
    rule({ id: 'byValue', options: { reducer: 'max', op: 'neq', value: 0 } }, 'displayName', 'Found'),
  ];
  const all = columns([table('A', { a: ['x'], b: [0] })], { overrides });
  assert.deepEqual(
    all.map(({ name }) => name),
    ['Found', 'b'],
  );
});

test('one query gives another its limits, thresholds and mappings', () => {
  const frames = [
    table('A', { volts: [230] }),
    table('B', { Max: [240, 250], limit: [220, 245], code: [1, 2], word: ['one', 'two'] }),
  ];
  const mappings = [
    {
      fieldName: 'limit',
      handlerKey: 'threshold1',
      reducerId: 'min',
      handlerArguments: { threshold: { color: '#0000ff' } },
    },
    { fieldName: 'code', handlerKey: 'mappings.value' },
    { fieldName: 'word', handlerKey: 'mappings.text' },
  ];
  const defaults = {
    min: 0,
    max: 10,
    thresholds: { steps: [{ color: '#00ff00' }, { value: 80, color: '#ff0000' }] },
  };
  const configured = (options) => columns(frames, { defaults, steps: [{ id: 'configFromData', options }] });
  const [volts, ...others] = configured({ configRefId: 'B', mappings });
  assert.deepEqual([volts.min, volts.max, others], [0, 250, []]);
  assert.deepEqual(
    [100, 220].map((value) => volts.show(value).colour),
    [GREEN, BLUE],
  );
  assert.equal(joined(volts.show(2)), 'two');
  assert.equal(configured({ configRefId: 'B', applyTo: { id: 'byName', options: 'amps' } })[0].max, 10);
  assert.equal(configured({ configRefId: 'absent' }).length, 5);
});

test('rows become fields with their own settings and labels', () => {
  const sensors = table('A', {
    room: ['up', 'down'],
    sensor: ['heat', 'air'],
    max: [30, 100],
    unit: ['celsius', 'percent'],
    Value: [21, 40],
  });
  const shown = (mappings) =>
    columns([sensors], { steps: [{ id: 'rowsToFields', options: { mappings } }] }).map(
      (column) => `${column.name}: ${texts(column)} of ${column.max}`,
    );
  assert.deepEqual(shown(), ['up heat: 21 °C of 30', 'down air: 40% of 100']);
  const chosen = [
    { fieldName: 'sensor', handlerKey: 'field.name' },
    { fieldName: 'room', handlerKey: '__ignore' },
  ];
  assert.deepEqual(shown(chosen), ['heat: 21 °C of 30', 'air: 40% of 100']);
});

test('a panel that Grafana has only begun to convert keeps its old settings', () => {
  const panel = migrate({ type: 'stat', autoMigrateFrom: 'singlestat', format: 'bytes', valueName: 'max' });
  assert.deepEqual([panel.fieldConfig.defaults.unit, panel.options.reduceOptions.calcs], ['bytes', ['max']]);
});
