// How dashboards query Loki's API and shape its results, without a browser or a node.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loaderOf } from './load.mjs';

const load = loaderOf('dashboard');
const { withNewPanel } = await load('edit');
const { nameOf } = await load('frame');
const { interpolateQuery, LOGQL } = await load('interpolate');
const { frameOfLines, labelQueryOf, samplesRequestOf } = await load('loki');
const { commonLabels, linesIn, withoutRepeats } = await load('panels/log_rows');
const { scalesOf } = await load('panels/scales');
const { queriesOf } = await load('queries');
const { framesOf, resultOf } = await load('results');
const { isForLoki, sourcesOf, withSource } = await load('sources');
const { SUPPORTED } = await load('supported');
const { transform } = await load('transform');
const { FIELD_FORMATS, MAX_EXTRACTED } = await load('transformations/extract');
const { definitionsOf, resolve } = await load('variables');

const NOW = Date.parse('2027-03-31T12:00:02Z');
const HOUR = { fromMs: NOW - 3_600e3, toMs: NOW };
const LOKI = { type: 'loki', uid: 'x' };
const PROMETHEUS = { type: 'prometheus', uid: 'y' };
const binding = (values, more) => ({ selected: values.map((value) => ({ text: value, value })), ...more });
const queryOf = (target, panel) =>
  queriesOf({ datasource: LOKI, targets: [target], ...panel }, new Map(), HOUR, 'UTC', 720)[0];
const columns = (frame) => Object.fromEntries(frame.fields.map(({ name, values }) => [name, values]));

test('a query is for Loki by the type, variable, input or name of its data source, or else by its form', () => {
  const both = 'rate({job="a"}[1m])';
  const dashboard = {
    __inputs: [{ name: 'DS', type: 'datasource', pluginId: 'loki' }],
    templating: { list: [{ name: 'logs', type: 'datasource', query: 'loki' }] },
    rows: [
      { panels: [{ type: 'logs', datasource: 'Lines', targets: [{ expr: '{job="a"}' }] }] },
      { panels: [{ datasource: 'Either', targets: [{ expr: '{job="a"} | json' }, { expr: 'up' }] }] },
    ],
  };
  const mixed = { uid: '-- Mixed --' };
  for (const [datasource, target, expected] of [
    [LOKI, { expr: both }, true],
    [{ type: 'prometheus', uid: '$logs' }, { expr: both }, true],
    ['$DS', { expr: both }, true],
    ['Loki EU', { expr: both }, true],
    ['Lines', { expr: both }, true],
    ['Either', { expr: both }, false],
    [null, { expr: both }, false],
    [null, { expr: 'rate({job="a"} |= "x" [1m])' }, true],
    [null, { expr: 'bytes_rate({job="a"}[1m])' }, true],
    [null, { expr: 'up{job=~"a|b"} != 0 # |' }, false],
    [null, { expr: '{} | rate()' }, false],
    [mixed, { expr: both, datasource: LOKI }, true],
    [mixed, { expr: both, datasource: PROMETHEUS }, false],
    [PROMETHEUS, { expr: both, datasource: LOKI }, false],
  ])
    assert.equal(
      isForLoki({ datasource }, target, sourcesOf(dashboard)),
      expected,
      JSON.stringify([datasource, target]),
    );
});

test('the editor mixes data sources only while they differ, and a new panel gets the one of its language', () => {
  const targets = [{ expr: 'up' }, { expr: '', legendFormat: '__auto' }];
  const mixed = withSource({ datasource: PROMETHEUS }, targets, targets[1], LOKI);
  assert.equal(mixed.datasource.uid, '-- Mixed --');
  assert.deepEqual(mixed.targets, [
    { expr: 'up', datasource: PROMETHEUS },
    { expr: '', legendFormat: '', datasource: LOKI },
  ]);
  assert.deepEqual(withSource(mixed, mixed.targets, mixed.targets[0], LOKI).datasource, LOKI);
  const list = [{ name: 'metrics', type: 'datasource', query: 'prometheus' }];
  const typeFor = (expr) =>
    withNewPanel({ dashboard: { templating: { list } }, sections: [] }, { targets: [{ expr }] }).sections[0]
      .panels[0].json.datasource.type;
  assert.deepEqual(['up', '{a="b"} | json'].map(typeFor), ['prometheus', 'loki']);
});

test('variables are filled into LogQL by Loki’s rules, and no value ends its string', () => {
  const scope = new Map(
    Object.entries({
      pods: binding(['a.1', 'b"\\'], { isMulti: true }),
      one: binding(['a.1'], { isMulti: true }),
      all: binding(['a'], { isMulti: true, isAll: true, allValue: '.+' }),
      escaped: binding([String.raw`\\d+ \"x\"`]),
      typed: binding([String.raw`\d+ "x"`]),
      stage: binding([String.raw`|~ "\\d"`]),
      tick: binding(['a`b']),
    }),
  );
  for (const [query, expected] of [
    ['{pod=~"$pods"}', String.raw`{pod=~"a\\.1|b\"\\\\"}`],
    ['|~ `$pods`', '|~ `a\\.1|b"\\\\`'],
    ['{a=~"$one", b="$one", c=~"$all"} |= "$one"', String.raw`{a=~"a\\.1", b="a.1", c=~".+"} |= "a.1"`],
    ['|~ "$escaped"', String.raw`|~ "\\d+ \"x\""`],
    ['|~ "$typed"', String.raw`|~ "\\d+ \"x\""`],
    ['|~ `$typed`', '|~ `\\d+ "x"`'],
    ['{a="b"} $stage', String.raw`{a="b"} |~ "\\d"`],
    ['/* it\'s " $typed */ |= "//$one" // $typed', '/* it\'s " $typed */ |= "//a.1" // $typed'],
  ])
    assert.equal(interpolateQuery(query, scope, LOGQL), expected);
  assert.throws(() => interpolateQuery('|= `$tick`', scope, LOGQL), /\$tick has a backtick/);
});

test('a variable of Loki has its query as a text or as an object', async () => {
  const list = [
    { name: 'name', datasource: LOKI, query: { type: 0, label: '', stream: '' } },
    { name: 'value', datasource: 'Loki', query: 'label_values($name)', includeAll: true },
    { name: 'pod', query: { type: 1, label: 'pod', stream: '{$name=~"$value", a="b,c"}' } },
    { name: 'job', datasource: PROMETHEUS, query: { query: 'label_values(up, job)' } },
  ];
  const asked = [];
  const lookUp = async (query, _, isLoki) => {
    asked.push(isLoki ? labelQueryOf(query) : query);
    return ['app', 'env'];
  };
  await resolve(
    definitionsOf({ templating: { list } }),
    { valuesOf: () => [], checked: new Set() },
    HOUR,
    lookUp,
  );
  assert.deepEqual(asked, [
    { selector: '' },
    'label_values(up, job)',
    { label: 'app', selector: '' },
    { label: 'pod', selector: '{app=~"app|env", a="b,c"}' },
  ]);
  assert.deepEqual(labelQueryOf('label_values({ }, a)'), { label: 'a', selector: '' });
  assert.throws(() => labelQueryOf('label_values(..)'), /name of a label/);
  assert.throws(() => labelQueryOf('query_result(up)'), /needs label_names/);
});

test('a metric query has the step and the built-in variables of Loki’s data source', () => {
  const expr = 'f($__auto $__interval $__range)';
  for (const [target, panel, expected] of [
    [{}, {}, '5000 f(5s 5s 3600s)'],
    [{ interval: '1h', intervalFactor: 2, resolution: 7 }, {}, '5000 f(5s 5s 3600s)'],
    [{ resolution: 2 }, { interval: '1m' }, '120000 f(2m 1m 3600s)'],
    [{ step: '1s', resolution: 3 }, { interval: '1m' }, '3000 f(3s 1m 3600s)'],
    [{ step: '$__range' }, {}, '3600000 f(1h 5s 3600s)'],
    [
      { step: '$__interval', instant: true, queryType: 'range' },
      { maxDataPoints: 1 },
      '3600000 f(1h 1h 3600s)',
    ],
    [{ queryType: 'instant' }, {}, 'undefined f(3600s 5s 3600s)'],
    [{ instant: true, range: true }, {}, 'undefined f(3600s 5s 3600s)'],
  ]) {
    const query = queryOf({ expr, ...target }, panel);
    assert.equal(`${query.at.stepMs} ${query.expr}`, expected);
  }
  const [, { start, end, step }] = samplesRequestOf(queryOf({ expr }));
  assert.deepEqual([start, end, step], [`${HOUR.fromMs - 2e3}000000`, `${NOW + 3e3}000000`, '5000ms']);
  assert.ok(queryOf({ expr }, { maxDataPoints: 1e6 }).at.count <= 11_000);
});

test('a log query covers the time range, even if it is marked as instant', () => {
  const span = { fromMs: HOUR.fromMs, toMs: NOW };
  assert.deepEqual(queryOf({ expr: '# sum(\n({a="b"})', queryType: 'instant' }).search, {
    span,
    limit: 1_000,
    order: 'newest-first',
  });
  assert.deepEqual(queryOf({ expr: '{a="b"}', maxLines: 20, direction: 'forward' }).search, {
    span,
    limit: 20,
    order: 'oldest-first',
  });
});

test('samples are named and tabulated as by Loki’s data source', () => {
  const frames = (target, ...labels) => {
    const result = labels.map((metric) => ({ metric, value: [NOW / 1e3, '2'] }));
    return framesOf([resultOf(queryOf({ expr: 'f()', ...target }), { resultType: 'vector', result }, false)]);
  };
  const names = (all) => all.map((frame) => nameOf(frame.fields[1], frame, all));
  assert.deepEqual(names(frames({ format: 'table' }, { b: '1', a: '2' }, {})), ['{a="2", b="1"}', '{}']);
  assert.deepEqual(names(frames({ legendFormat: '{{ a }}!' }, { a: '2' })), ['2!']);
  const [table] = frames({ queryType: 'instant' }, { b: '1' }, { a: '2' });
  assert.deepEqual(Object.keys(columns(table)), ['Time', 'a', 'b', 'Value #A']);
});

const linesOf = (...texts) =>
  texts.map((text, key) => ({
    key,
    text,
    timeNs: 1_000_000_001n + BigInt(key),
    labels: { app: 'shop', pod: `p${key}` },
    metadata: { id: 'm' },
    parsed: {},
  }));
const after = (lines, ...steps) =>
  transform(
    [frameOfLines('A', '{}', lines)],
    steps.map(([id, options]) => ({ id, options })),
    (same) => same,
  )[0];

test('extractFields makes fields of labels, JSON, pairs, parts and groups', () => {
  const extracted = (options, ...texts) =>
    columns(after(linesOf(...texts), ['extractFields', { source: 'Line', replace: true, ...options }]));
  assert.deepEqual(FIELD_FORMATS, SUPPORTED.fieldFormats);
  assert.deepEqual(Object.keys(columns(after(linesOf('x'), ['extractFields', { source: 'labels' }]))), [
    'labels',
    'Time',
    'Line',
    'tsNs',
    'id',
    'app',
    'pod',
  ]);
  assert.deepEqual(extracted({ source: 'labels', format: 'kvp', keepTime: true }, 'x'), {
    Time: [1_000],
    app: ['shop'],
    id: ['m'],
    pod: ['p0'],
  });
  assert.deepEqual(extracted({}, '{"a": 1, "b": {"c": [true]}}', 'at 1, a=12:30 d: "x \\"y\\""', '7'), {
    a: [1, '12:30', null],
    b: ['{"c":[true]}', null, null],
    d: [null, 'x "y"', null],
  });
  const jsonPaths = [{ path: 'b.c[0]', alias: 'first' }, { path: '["x.y"]' }, { path: 'constructor' }, {}];
  assert.deepEqual(extracted({ format: 'json', jsonPaths }, '{"b": {"c": [5]}, "x.y": 6}'), {
    first: [5],
    '["x.y"]': [6],
    constructor: ['Not Found'],
  });
  assert.deepEqual(extracted({ format: 'delimiter', delimiter: ';' }, 'a; b', 'b'), {
    a: [1, null],
    b: [1, 1],
  });
  assert.deepEqual(extracted({ format: 'regexp', regExp: '/took (?<ms>\\d+)/' }, 'took 5', 'x'), {
    ms: ['5', null],
  });
  assert.throws(() => extracted({ format: 'xml' }, 'x'), /the field format "xml"/);
  const pairs = (count) => Array.from({ length: count }, (_, at) => `k${at}=1`).join(' ');
  assert.equal(Object.keys(extracted({}, pairs(MAX_EXTRACTED))).length, MAX_EXTRACTED);
  assert.throws(() => extracted({}, pairs(MAX_EXTRACTED + 1)), /over 1000 fields/);
});

test('sparse counts are visible as bars on a logarithmic scale, and a row counts all their series', () => {
  const custom = { drawStyle: 'bars', scaleDistribution: { type: 'log', log: 2 } };
  const [scale] = scalesOf(
    [{ scale: '', top: [1, null], column: { custom, config: {}, unit: '' } }],
    'UTC',
  ).values();
  assert.ok(scale.min < scale.position(1));
  const result = [NOW - 7e3, NOW - 2e3].map((ms) => ({ metric: { ms }, values: [[ms / 1e3, '1']] }));
  const frames = framesOf([resultOf(queryOf({ expr: 'f()' }), { resultType: 'matrix', result }, false)]);
  const options = { reduce: { include: ['Value'], reducer: 'count' }, replaceFields: true };
  assert.deepEqual(
    columns(transform(frames, [{ id: 'calculateField', options }], (same) => same)[0]).Count,
    [2, 2],
  );
});

test('a logs panel shows the lines that transformations leave, and hides repeats', () => {
  const lines = linesOf('msg=one', 'msg=two');
  assert.deepEqual(linesIn(after(lines, ['limit', { limitField: 1 }])), [lines[0]]);
  const replaced = (...names) =>
    linesIn(
      after(lines, ['extractFields', { source: 'Line' }], ['filterFieldsByName', { include: { names } }]),
    );
  assert.deepEqual(
    replaced('Time', 'labels', 'msg').map(({ timeNs, text, labels }) => [timeNs, text, labels.pod]),
    [
      [1_000_000_000n, 'one', 'p0'],
      [1_000_000_000n, 'two', 'p1'],
    ],
  );
  assert.deepEqual(commonLabels(lines), [['app', 'shop']]);
  const repeated = linesOf(
    '2027-01-01T10:00:00.1Z a 1',
    '2027-01-01T10:00:01.2Z a 1',
    'a 1',
    'a 22',
    'b 3',
    'b: 3',
    'a 1',
  );
  assert.deepEqual(
    SUPPORTED.deduplications.map((strategy) =>
      withoutRepeats(repeated, strategy)
        .map(({ key }) => key)
        .join(''),
    ),
    ['0123456', '023456', '02456', '0256'],
  );
});
