// Grafana's transformations, without a browser or a node.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loaderOf } from './load.mjs';

const load = loaderOf('dashboard');
const { MAX_TRANSFORMATIONS, TRANSFORMATIONS, transform } = await load('transform');
const { nameOf } = await load('frame');
const { matcherOf } = await load('panels/overrides');
const { isReducer } = await load('reducers');
const { SUPPORTED } = await load('supported');
const { samplesOnly, withGaps } = await load('transformations/samples');

const typeOf = (name, values) => (name === 'Time' ? 'time' : typeof values.find((value) => value !== null));
const table = (refId, columns) => ({
  refId,
  fields: Object.entries(columns).map(([name, values]) => ({ name, type: typeOf(name, values), values })),
});
const series = (refId, displayName, labels, values) => ({
  refId,
  fields: [
    { name: 'Time', type: 'time', values: values.map((_, at) => at * 1_000) },
    { name: 'Value', type: 'number', values, labels, displayName },
  ],
});

/** The only resulting frame, as `[name, values]` in the order of its columns. */
function after(frames, ...steps) {
  const transformations = steps.map(([id, options, more]) => ({ id, options, ...more }));
  const result = transform(frames, transformations, (text) => text.replace('$name', 'Pod'));
  assert.equal(result.length, 1);
  return result[0].fields.map((field) => [nameOf(field, result[0], result), field.values]);
}

const CPU = table('A', { Time: [5, 5], pod: ['b', 'a'], node: ['n1', 'n2'], 'Value #A': [2, 1] });
const MEMORY = table('B', { Time: [5, 5], pod: ['a', 'c'], node: ['n2', 'n3'], 'Value #B': [10, 30] });
const SERIES = [
  series('A', 'in', { dev: 'x', way: 'in' }, [1, null, 3]),
  series('A', 'out', { dev: 'x', way: 'out' }, [10, 20, 30]),
];

test('a join numbers equal names, and organize finds the fields by these numbers', () => {
  const organize = {
    excludeByName: { 'Time 1': true, 'Time 2': true, 'node 1': true, pod: false },
    indexByName: { 'Value #B': 0, pod: 1 },
    renameByName: { pod: '$name', 'node 2': 'Node', 'Value #A': '' },
  };
  assert.deepEqual(after([CPU, MEMORY], ['joinByField', { byField: 'pod' }], ['organize', organize]), [
    ['Value #B', [null, 10, 30]],
    ['Pod', ['b', 'a', 'c']],
    ['Value #A', [2, 1, null]],
    ['Node', [null, 'n2', 'n3']],
  ]);
});

test('an inner join pairs all rows with equal keys, and a tabular one keeps the others too', () => {
  const frames = [table('A', { k: ['a', 'a', 'b'], x: [1, 2, 3] }), table('B', { k: ['a', 'a'], y: [7, 8] })];
  const joined = (mode) =>
    after(frames, ['joinByField', { byField: 'k', mode }]).map(([, values]) => values.join());
  assert.deepEqual(joined('inner'), ['a,a,a,a', '1,1,2,2', '7,8,7,8']);
  assert.deepEqual(joined('outerTabular'), ['a,a,a,a,b', '1,1,2,2,3', '7,8,7,8,']);
});

test('merge unites the rows that agree in their shared fields', () => {
  assert.deepEqual(
    after([CPU, MEMORY], ['merge'], ['sortBy', { sort: [{ field: 'Value #B', desc: true }] }]),
    [
      ['Time', [5, 5, 5]],
      ['pod', ['c', 'a', 'b']],
      ['node', ['n3', 'n2', 'n1']],
      ['Value #A', [null, 1, 2]],
      ['Value #B', [30, 10, null]],
    ],
  );
});

test('groups are aggregated, and a field is calculated from them', () => {
  const disks = table('A', { mount: ['/', '/a', '/'], size: [8, 4, 10], free: [1, null, 5] });
  const last = { operation: 'aggregate', aggregations: ['lastNotNull'] };
  const binary = {
    left: 'size (lastNotNull)',
    operator: '-',
    right: { matcher: { id: 'byName', options: 'free (lastNotNull)' } },
  };
  const steps = [
    ['groupBy', { fields: { mount: { operation: 'groupby' }, size: last, free: last } }],
    ['calculateField', { mode: 'binary', binary, alias: 'used' }],
    ['calculateField', { mode: 'binary', binary: { left: 'used', operator: '*', right: '2' } }],
    ['filterFieldsByName', { include: { names: ['mount'], pattern: 'used.*' } }],
  ];
  assert.deepEqual(after([disks], ...steps), [
    ['mount', ['/', '/a']],
    ['used', [5, 4]],
    ['used * 2', [10, 8]],
  ]);
});

test('series are joined by time before a row is reduced', () => {
  assert.deepEqual(after(SERIES, ['calculateField', { replaceFields: true }]), [
    ['Time', [0, 1_000, 2_000]],
    ['Total', [11, 20, 33]],
  ]);
});

test('series become rows and columns', () => {
  const reduced = after(
    SERIES,
    ['reduce', { reducers: ['max', 'min'], labelsToFields: true }],
    [
      'filterByValue',
      { type: 'exclude', filters: [{ fieldName: 'Max', config: { id: 'lower', options: { value: 4 } } }] },
    ],
  );
  assert.deepEqual(reduced, [
    ['Field', ['Value']],
    ['dev', ['x']],
    ['way', ['out']],
    ['Max', [30]],
    ['Min', [10]],
  ]);
  const wide = [
    ['dev', ['x']],
    ['in', [3]],
    ['out', [30]],
  ];
  const lastRow = ['limit', { limitField: -1 }];
  assert.deepEqual(after(SERIES, ['joinByLabels', { value: 'way' }], lastRow), wide);
  const byTime = ['sortBy', { sort: [{ field: 'Time' }] }];
  const merged = after(SERIES, ['labelsToFields', { valueLabel: 'way' }], ['merge'], byTime, lastRow);
  assert.deepEqual(Object.fromEntries(merged), { Time: [2_000], ...Object.fromEntries(wide) });
  assert.deepEqual(after(SERIES, ['seriesToRows'], ['limit', { limitField: 3 }]), [
    ['Time', [2_000, 2_000, 1_000]],
    ['Metric', ['in', 'out', 'out']],
    ['Value', [3, 30, 20]],
  ]);
  const matrix = { columnField: 'node', rowField: 'pod', valueField: 'Value #A', emptyValue: 'zero' };
  assert.deepEqual(after([CPU], ['groupingToMatrix', matrix]), [
    ['pod\\node', ['b', 'a']],
    ['n1', [2, 0]],
    ['n2', [0, 1]],
  ]);
});

test('a step with a filter changes only the frames of its query', () => {
  const rename = [
    'renameByRegex',
    { regex: 'Value #(.*)', renamePattern: 'v$1' },
    { filter: { id: 'byRefId', options: 'B' } },
  ];
  const names = after([CPU, MEMORY], rename, ['spatial', {}, { disabled: true }], ['concatenate']).map(
    ([name]) => name,
  );
  assert.deepEqual(
    names.filter((name) => /^v/i.test(name)),
    ['Value #A', 'vB'],
  );
});

test('transformations see only samples, and a chart gets the gaps back', () => {
  const ending = [
    series('A', 'a', { k: 'a' }, [1, null, 3, null]),
    series('A', 'b', { k: 'b' }, [null, null, 5, null]),
  ];
  const values = (frame) => frame.fields.map((field) => field.values);
  const [total] = transform(ending, [{ id: 'calculateField', options: { replaceFields: true } }], String);
  assert.deepEqual(values(total), [
    [0, 2_000],
    [1, 8],
  ]);
  assert.deepEqual(values(withGaps(total)), [
    [0, 1_000, 2_000, 3_000],
    [1, null, 8, null],
  ]);
  assert.deepEqual(after(ending, ['reduce', { reducers: ['last', 'last'] }]).slice(1), [['Last', [3, 5]]]);
  assert.deepEqual(after(ending, ['labelsToFields'], ['merge'])[1], ['Value', [1, 3, 5]]);
  assert.deepEqual(after(ending, ['joinByLabels', { value: 'k' }]), [
    ['a', [1, 3]],
    ['b', [null, 5]],
  ]);
  assert.deepEqual(after(ending, ['concatenate']).at(-1), ['b', [null, null, 5, null]]);
});

const metric = (name, legend, values) => {
  const frame = series('A', legend, { __name__: name }, values);
  frame.fields[1].name = name;
  return frame;
};

test('merge keeps the names of legends, and is not slowed by a query without data', () => {
  assert.deepEqual(
    after([metric('load1', '1 min', [1]), metric('load5', '5 min', [2])], ['merge']).slice(1),
    [
      ['1 min', [1]],
      ['5 min', [2]],
    ],
  );
  const pod = Array.from({ length: 4_000 }, (_, at) => `p${at}`);
  const pods = (refId) => table(refId, { Time: pod.map(() => 5), pod, [refId]: pod.map(() => 1) });
  assert.deepEqual(after([pods('A'), table('B', { Time: [], B: [] }), pods('C')], ['merge'])[1], [
    'pod',
    pod,
  ]);
});

test('in an older file, labelsToFields merges its results', () => {
  const count = (version) => transform(SERIES, [{ id: 'labelsToFields' }], String, version).length;
  assert.deepEqual([30, 31].map(count), [1, 2]);
});

test('a fixed number is applied to each series, and a missing operand replaces nothing', () => {
  const calculated = (left) =>
    transform(
      [metric('a', 'x', [1]), metric('b', 'y', [2])],
      [
        {
          id: 'calculateField',
          options: {
            mode: 'binary',
            replaceFields: true,
            binary: { left, operator: '*', right: { fixed: '8' } },
          },
        },
      ],
      String,
    ).map(({ fields }) => fields[1].values);
  assert.deepEqual(['Value', 'y', 'z'].map(calculated), [[[8], [16]], [[16]], []]);
});

test('no row meets a condition on a missing field, and a table is no series', () => {
  const filters = [{ fieldName: 'Value #B', config: { id: 'isNotNull' } }];
  assert.deepEqual(after([CPU], ['filterByValue', { filters }])[1], ['pod', []]);
  assert.deepEqual(after([CPU], ['seriesToRows'])[1], ['pod', ['b', 'a']]);
});

test('text is converted to numbers', () => {
  const conversions = [{ targetField: 'code', destinationType: 'number' }];
  assert.deepEqual(
    after([table('A', { code: ['1,200', 'x', null] })], ['convertFieldType', { conversions }]),
    [['code', [1_200, null, null]]],
  );
});

test('a field by which rows are grouped can be counted', () => {
  const versions = table('A', { version: ['1', '2', '1'] });
  const by = (...aggregations) =>
    after([versions], ['groupBy', { fields: { version: { operation: 'groupby', aggregations } } }]);
  assert.deepEqual(by('count')[1], ['version (count)', [2, 1]]);
  assert.equal(by('count', 'last').length, 1);
});

test('arithmetic makes NaN of a row that a join added, and the table keeps that row', () => {
  const binary = { left: 'Value #A', operator: '+', right: 'Value #B' };
  const sum = (mode) =>
    after(
      [CPU, MEMORY],
      ['joinByField', { byField: 'pod', mode }],
      ['calculateField', { mode: 'binary', binary }],
    ).at(-1)[1];
  assert.deepEqual(sum('outer'), [Number.NaN, 11, Number.NaN]);
  assert.deepEqual(sum('outerTabular'), [11, 2, 30]);
  const options = {
    mode: 'binary',
    binary: { left: 'in', operator: '/', right: 'out' },
    replaceFields: true,
  };
  const shown = (step) => samplesOnly(transform(SERIES, [step], String)[0]).fields[1].values;
  assert.deepEqual(shown({ id: 'calculateField', options }), [0.1, Number.NaN, 0.1]);
  assert.deepEqual(shown({ id: 'joinByField' }), [1, null, 3]);
  const least = { reduce: { reducer: 'min', include: ['in'] }, replaceFields: true };
  assert.deepEqual(shown({ id: 'calculateField', options: least }), [1, null, 3]);
});

test('a numbered name holds for the next step, and is derived anew at the end', () => {
  const steps = [
    ['joinByField', { byField: 'pod' }],
    ['filterFieldsByName', { include: { names: ['Time 2', 'node 2'] } }],
    ['organize', { renameByName: { 'node 2': 'Node' } }],
  ];
  assert.deepEqual(
    after([CPU, MEMORY], ...steps).map(([name]) => name),
    ['Time', 'Node'],
  );
});

test('frames with the same keys are joined row by row, and numeric texts are sorted', () => {
  const joined = (one, other) =>
    after(
      [table('A', { k: one, x: [1, 2] }), table('B', { k: other, y: [3, 4] })],
      ['joinByField', { byField: 'k' }],
    ).map(([, values]) => values.join());
  assert.deepEqual(joined(['a', 'a'], ['a', 'a']), ['a,a', '1,2', '3,4']);
  assert.deepEqual(joined(['10', '9'], ['9', '2']), ['2,9,10', ',2,1', '4,3,']);
});

test('a step can refer to the frame that an earlier one made, and other topics are skipped', () => {
  const refIds = (...steps) => transform([CPU, MEMORY], steps, String).map(({ refId }) => refId);
  assert.deepEqual(refIds({ id: 'reduce' }), ['reduce-A-B']);
  assert.deepEqual(refIds({ id: 'merge' }, { id: 'filterByRefId', options: { include: 'A|B' } }), []);
  assert.deepEqual(refIds({ id: 'merge', topic: 'series' }), ['merge-A-B']);
  for (const topic of ['annotations', 'alertStates'])
    assert.deepEqual(refIds({ id: 'merge', topic }), ['A', 'B']);
});

test('a new name can have the labels of its field, which stay text', () => {
  const frames = [series('A', 'in', { dev: '$1' }, [1])];
  const name = (...step) => after(frames, step)[1][0];
  assert.equal(name('renameByRegex', { renamePattern: `$1 \${__field.labels.dev}` }), 'in $1');
  assert.equal(name('organize', { renameByName: { in: `on \${__field.labels.dev}` } }), 'on $1');
});

test('a missing value neither has nor lacks a substring', () => {
  const filters = [{ fieldName: 'pod', config: { id: 'notSubstring', options: { value: 'A' } } }];
  assert.deepEqual(after([table('A', { pod: ['a', 'b', null] })], ['filterByValue', { filters }]), [
    ['pod', ['b']],
  ]);
});

test('a table is transposed, with or without a column of names', () => {
  assert.deepEqual(after([table('A', { pod: ['a', 'b'], cpu: [1, 2], disk: [3, null] })], ['transpose']), [
    ['Field', ['cpu', 'disk']],
    ['a', [1, 3]],
    ['b', [2, null]],
  ]);
  const names = { firstFieldName: 'What', restFieldsName: 'Row' };
  assert.deepEqual(after([table('A', { cpu: [1], pod: ['a'] })], ['transpose', names]), [
    ['What', ['cpu', 'pod']],
    ['Row 1', ['1', 'a']],
  ]);
});

test('a table is partitioned into series, which labels or the names of frames tell apart', () => {
  const usage = table('A', { node: ['n1', 'n2', 'n1'], disk: ['a', 'a', 'b'], used: [1, 2, 3] });
  const parts = (options, ...before) => {
    const frames = transform([usage], [...before, { id: 'partitionByValues', options }], String);
    return frames.map(
      (frame) =>
        `${nameOf(frame.fields.at(-1), frame, frames)}: ${frame.fields.at(-1).values} in ${frame.fields.length}`,
    );
  };
  assert.deepEqual(parts({ fields: ['node'] }), ['used n1: 1,3 in 2', 'used n2: 2 in 2']);
  assert.deepEqual(
    parts({ fields: ['node', 'disk'], keepFields: true, naming: { asLabels: false, withNames: true } }),
    ['node=n1 disk=a used: 1 in 3', 'node=n1 disk=b used: 3 in 3', 'node=n2 disk=a used: 2 in 3'],
  );
  const rename = { id: 'organize', options: { renameByName: { used: 'Used' } } };
  assert.deepEqual(parts({ fields: ['node'] }, rename), ['Used n1: 1,3 in 2', 'Used n2: 2 in 2']);
  assert.deepEqual(parts({ fields: ['absent'] }), ['used: 1,2,3 in 3']);
  const many = table('A', { k: Array.from({ length: 10_001 }, (_, at) => `k${at}`) });
  assert.throws(() => after([many], ['partitionByValues', { fields: ['k'] }]), /over 10000 frames/);
  assert.throws(() => after([many], ['transpose']), /over 10000 fields/);
});

test('times are made of numbers and texts, and are written in a zone', () => {
  const converted = (columns, conversion) =>
    after(
      [table('A', columns)],
      ['convertFieldType', { conversions: [{ targetField: Object.keys(columns)[0], ...conversion }] }],
    )[0][1];
  const toTime = { destinationType: 'time', timezone: 'Asia/Tokyo' };
  assert.deepEqual(converted({ at: ['1970-01-02 09:00', '5000', 'x'] }, toTime), [86_400e3, 5_000, null]);
  assert.deepEqual(converted({ at: [60] }, { ...toTime, dateFormat: 'X' }), [60e3]);
  assert.throws(() => converted({ at: ['1/2'] }, { ...toTime, dateFormat: 'D/M' }), /in the format "D\/M"/);
  assert.deepEqual(
    converted({ Time: [0] }, { ...toTime, destinationType: 'string', dateFormat: 'MMM D, HH:mm' }),
    ['Jan 1, 09:00'],
  );
});

test('an unknown step is named, and a huge result is refused', () => {
  assert.throws(() => after(SERIES, ['spatial']), /the transformation "spatial"/);
  assert.throws(() => after(SERIES, ['filterFieldsByName', { byVariable: true }]), /chosen by a variable/);
  const merges = (count) => after(SERIES, ...Array(count).fill(['merge']));
  merges(MAX_TRANSFORMATIONS);
  assert.throws(() => merges(MAX_TRANSFORMATIONS + 1), /more than 100 transformations/);
  const equalKeys = table('A', { k: Array(2_000).fill('a') });
  assert.throws(
    () => after([equalKeys, { ...equalKeys }], ['joinByField', { byField: 'k', mode: 'inner' }]),
    /5000000 cells/,
  );
});

test('the node reports as supported what is implemented here', () => {
  assert.deepEqual(SUPPORTED.transformations, [...TRANSFORMATIONS.keys()].sort());
  assert.deepEqual(SUPPORTED.calculations.filter(isReducer), SUPPORTED.calculations);
  const matchers = [
    ...SUPPORTED.overrideMatchers.map((id) => ({ id })),
    ...SUPPORTED.comparisons.map((op) => ({ id: 'byValue', options: { op } })),
  ];
  for (const matcher of matchers) assert.doesNotThrow(() => matcherOf(matcher, String));
});
