// The modules of Explore, Targets and Rules that need neither a browser nor a node.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loaderOf } from './load.mjs';

const load = loaderOf('.');
const { rateIntervalMs, withIntervals } = await load('intervals');
const { fromText } = await load('matrix');
const { exactValue, formatValue, tickTexts, unitOf } = await load('units');
const { merged } = await load('views/explore/merged');
const { variableIn } = await load('views/explore/variables');
const { samplesCsv, stepsCsv } = await load('views/explore/samples');
const { groupsOf } = await load('views/rules/groups');

const GRID = { start: 60, step: 60, count: 3 };
const series = (metric, ...values) => ({
  metric,
  values: values.map((value, at) => [60 + 60 * at, String(value)]),
});
const matrixOf = (result, options) =>
  fromText(JSON.stringify({ data: { result } }), GRID, { max: 10, ...options });

test('the ticks of an axis differ, in every unit and at every size', () => {
  assert.deepEqual(tickTexts([0, 500, 1_000], 'plain'), ['0', '500', '1k']);
  assert.deepEqual(tickTexts([1.7e12, 1.7001e12, 1.7002e12], 'plain'), ['1.7T', '1.7001T', '1.7002T']);
  for (const unit of ['plain', 'bytes', 'bytes/s', 'seconds', 'ratio', '/s', 'time']) {
    for (const size of [1e-20, 1e-7, 0.999, 119.9, 1_023, 1.7e9, -1.7e12, 1e30]) {
      for (const share of [1e-13, 1e-6, 1e-2]) {
        const texts = tickTexts(
          [0, 1, 2, 3].map((at) => size * (1 + at * share)),
          unit,
        );
        assert.equal(new Set(texts).size, 4, `${unit}: ${texts}`);
      }
    }
  }
});

test('values are rounded for the eye, and exact on request', () => {
  assert.deepEqual(
    [[0, 'bytes/s'], [0, '/s'], [1_536, 'bytes'], [-1_234_567], [2e-5], [0.25, 'seconds']].map((args) =>
      formatValue(...args),
    ),
    ['0 B/s', '0/s', '1.5 KiB', '−1.23M', '2e-5', '250 ms'],
  );
  assert.deepEqual([1_234_567.125, 1 / 0, -1 / 0, 0 / 0].map(exactValue), [
    '1234567.125',
    '+Inf',
    '-Inf',
    'NaN',
  ]);
});

test('the age of a timestamp is a duration', () => {
  assert.equal(unitOf('time() - backup_timestamp_seconds', { rows: [{ max: 3_600 }] }), 'seconds');
  assert.equal(unitOf('backup_timestamp_seconds', { rows: [{ max: 1.7e9 }] }), 'time');
});

test("Grafana's intervals are filled in", () => {
  assert.deepEqual(
    [rateIntervalMs(15e3), rateIntervalMs(120e3), rateIntervalMs(60e3, 60e3)],
    [60e3, 135e3, 240e3],
  );
  const fill = (text) => withIntervals(text, { stepMs: 120e3, rangeMs: 3_600_400 });
  assert.equal(
    fill(`$__rate_interval \${__interval} $__interval_ms $__range $__range_s`),
    '135s 2m 120000 3600s 3600',
  );
  assert.equal(fill('$1 $constructor $__ranger'), '$1 $constructor $__ranger');
});

test('a series without a value in the last minute has ended', () => {
  const { rows } = matrixOf([series({ a: '1' }, 1, 2, 'NaN'), series({ a: '2' }, 1, 2)]);
  assert.deepEqual(
    rows.map(({ endedMs }) => endedMs),
    [undefined, 120e3],
  );
});

test('merged queries keep their series apart, and the sum of those without a line', () => {
  const queries = [{ tag: '#1' }, { tag: '#2' }, { tag: '#3' }];
  const result = [series({ query: 'own' }, 9, 9, 9), series({ a: '1' }, 1, -2, 3)];
  const parts = queries.map(({ tag }, at) => matrixOf(at < 2 ? result : [], { max: 1, tag }));
  const { lines, rows, rest, notes } = merged(parts, { grid: GRID, queries });
  assert.deepEqual(lines[1].labels, { query: '#2', exported_query: 'own' });
  assert.deepEqual(
    rows.map(({ line }) => line),
    [0, undefined, 1, undefined],
  );
  assert.deepEqual(rest, { min: [1, -2, 3], max: [1, -2, 3], above: [2, 0, 6], below: [0, -4, 0] });
  assert.deepEqual(notes, ['Query #3: no series to show.']);
});

test('a variable of a dashboard is found in a query', () => {
  assert.equal(variableIn('rate(a{b="$node"}[1m])'), '$node');
  assert.equal(variableIn('rate(a{b=~"c$"}[1m])'), undefined);
  assert.equal(variableIn('label_replace(a, "b", "$1 $name", "c", "(?P<name>.*)")'), undefined);
});

test('CSV has a column for each series, and no cell of a label is a formula', () => {
  const result = [series({ __name__: '=cmd' }, -1), series({ a: 'x,"y";@SUM(1)\n' }, 0.1, 'NaN')];
  assert.deepEqual(stepsCsv(result, GRID), [
    `time,"'=cmd","{a=""x,\\""y\\"";'@SUM(1)\\n""}"\r\n`,
    '1970-01-01T00:01:00.000Z,-1,0.1\r\n',
    '1970-01-01T00:02:00.000Z,,NaN\r\n',
    '1970-01-01T00:03:00.000Z,,\r\n',
  ]);
});

test('CSV of raw samples has floats and histograms in the order of time', () => {
  const buckets = [
    [1, '-2', '-1', '1'],
    [3, '-0.5', '0.5', '1'],
    [0, '1', '2', '1'],
  ];
  const mixed = {
    metric: { __name__: 'm' },
    values: [[2.5, '7']],
    histograms: [[1.001, { count: '3', sum: '0', buckets }]],
  };
  assert.deepEqual(samplesCsv([mixed]).slice(1), [
    '"m",1970-01-01T00:00:01.001Z,"{count:3, sum:0, [-2,-1):1, [-0.5,0.5]:1, (1,2]:1}"\r\n',
    '"m",1970-01-01T00:00:02.500Z,7\r\n',
  ]);
});

test('groups that fail come first, then those that miss evaluations', () => {
  const nowMs = 1e12;
  const group = (name, agoS, more) => ({
    ...{ name, file: 'f', interval: 60, evaluationTime: 1, rules: [] },
    lastEvaluation: new Date(nowMs - agoS * 1e3).toISOString(),
    ...more,
  });
  const groups = [
    group('due', 70),
    group('new', 0, { lastEvaluation: '0001-01-01T00:00:00Z' }),
    group('slow', 100, { evaluationTime: 90 }),
    group('stuck', 400),
    group('wrong', 5, { rules: [{ name: 'r', health: 'err' }] }),
  ];
  assert.deepEqual(
    groupsOf(groups, nowMs).map(({ name, missed, isSlow }) => `${name} ${missed} ${isSlow}`),
    ['wrong 0 false', 'slow 0 true', 'stuck 6 false', 'due 0 false', 'new 0 false'],
  );
});
