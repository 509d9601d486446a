// Finding selectors in queries, and intervals in counts of samples.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loaderOf } from './load.mjs';

const load = loaderOf('.');
const { selectorsIn } = await load('selectors');
const { intervalsIn } = await load('sample_counts');

test('selectors are found with their ranges and offsets', () => {
  const found = (query) =>
    selectorsIn(query).map(
      ({ text, hasRange, offsetMs }) => `${text}${hasRange ? '[]' : ''} ${offsetMs / 1e3}`,
    );
  assert.deepEqual(found('sum by (a) (rate(b{c="}"}[1m] offset 1h)) / on (d) group_left (e) f:g # h'), [
    'b{c="}"}[] 3600',
    'f:g 0',
  ]);
  assert.deepEqual(found('{"a.b"} offset -5m or{c="d"} unless vector(1)'), ['{"a.b"} -300', '{c="d"} 0']);
  assert.deepEqual(found('rate(a{b="'), ['a{b=" 0']);
});

/** The distinct intervals that are found for samples at these seconds. */
function intervalsOf(times, windowS) {
  const counts = new Map();
  for (const time of times) {
    const endS = Math.ceil(time / windowS) * windowS;
    counts.set(endS, (counts.get(endS) ?? 0) + 1);
  }
  const windows = Array.from(counts, ([endS, samples]) => ({ endS, samples }));
  return [...new Set(intervalsIn(windows, windowS))];
}

const every = (seconds, fromS, toS) =>
  Array.from({ length: Math.floor((toS - fromS) / seconds) + 1 }, (_, at) => fromS + at * seconds);

test('an interval is found in windows of any length, despite jitter', () => {
  for (const windowS of [15, 30, 60, 120, 600, 3_600]) {
    for (const seconds of [10, 15, 20, 30, 60, 120, 300]) {
      for (const phaseS of [0, 7]) {
        const times = every(seconds, phaseS, 240 * windowS).map((time, at) => time + 0.2 * Math.sin(at * at));
        assert.deepEqual(intervalsOf(times, windowS), [seconds], `${seconds} s in windows of ${windowS} s`);
      }
    }
  }
});

test('missed scrapes, an outage and a short life don’t make a series slower', () => {
  const missing = every(60, 7, 3_600).filter((_, at) => at % 5 !== 0);
  assert.deepEqual(intervalsOf(missing, 15), [60]);
  assert.deepEqual(intervalsOf([...every(15, 7, 600), ...every(15, 3_007, 3_600)], 15), [15]);
  assert.deepEqual(intervalsOf(every(15, 577, 640), 600), []);
  assert.deepEqual(intervalsOf([7, 3_007], 15), []);
  assert.deepEqual(intervalsOf([7, 67], 15), [60]);
});

test('a series whose interval has changed has both', () => {
  const found = intervalsOf([...every(60, 7, 1_800), ...every(15, 1_807, 3_600)], 15);
  assert.equal(Math.min(...found), 15);
  assert.equal(Math.max(...found), 60);
});
