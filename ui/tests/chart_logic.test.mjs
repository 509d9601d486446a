// The parts of charts that need no browser.

import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { test } from 'node:test';
import { loaderOf } from './load.mjs';

const load = loaderOf('.');
const { logAxis, timeTicks } = await load('axes');
const { moved, positionAt } = await load('cursor');
const { marksNear } = await load('marks');
const { thinned } = await load('paint');
const { stackedBySign } = await load('stack');

test('one place creates a uPlot, and no other file imports it', () => {
  const root = new URL('../src/', import.meta.url);
  const found = readdirSync(root, { recursive: true })
    .filter((name) => /\.tsx?$/.test(name))
    .flatMap((name) =>
      (readFileSync(new URL(name, root), 'utf8').match(/from 'uplot'|new uPlot\(/g) ?? []).map(
        (text) => `${name}: ${text}`,
      ),
    );
  assert.deepEqual(found, ["plot_frame.ts: from 'uplot'", 'plot_frame.ts: new uPlot(']);
});

test('a time axis has at least two labels, which do not overlap', () => {
  for (const zone of ['UTC', 'America/New_York', 'Australia/Lord_Howe']) {
    for (const width of [230, 300, 1_300]) {
      for (let rangeMs = 10e3; rangeMs < 4_000 * 86_400e3; rangeMs *= 1.2) {
        const toMs = Date.parse('2026-11-01T09:10:11Z');
        const places = timeTicks({ fromMs: toMs - rangeMs, toMs }, width, zone).map(
          ({ at }) => (1 - (toMs - at) / rangeMs) * width,
        );
        const isApart = (place, at) => place >= (places[at - 1] ?? -34) + 34 && place <= width;
        assert.ok(
          places.length >= 2 && places.every(isApart),
          `${rangeMs} ms in ${width} px of ${zone}: ${places}`,
        );
      }
    }
  }
});

test('the ticks of a time axis are round on the clocks of its zone', () => {
  // Each tick is written as its time in UTC, without the year and the month, followed by its label.
  for (const [zone, from, to, width, expected] of [
    [
      'Asia/Kolkata',
      '2026-06-01T17:00',
      '2026-06-01T20:00',
      200,
      '01T17:30 23:00, 01T18:30 06-02, 01T19:30 01:00',
    ],
    ['Asia/Kathmandu', '2026-06-01T00:00', '2026-06-03T00:00', 150, '01T18:15 06-02, 02T18:15 06-03'],
    // The clocks skip 02:00.
    [
      'Europe/Berlin',
      '2026-03-28T23:30',
      '2026-03-29T02:30',
      200,
      '29T00:00 01:00, 29T01:00 03:00, 29T02:00 04:00',
    ],
    // The clocks show 02:00 twice.
    [
      'Europe/Berlin',
      '2026-10-24T23:30',
      '2026-10-25T02:30',
      200,
      '25T00:00 02:00, 25T01:00 02:00, 25T02:00 03:00',
    ],
    [
      'Europe/Berlin',
      '2026-10-24T20:00',
      '2026-10-25T14:00',
      200,
      '24T22:00 10-25, 25T05:00 06:00, 25T11:00 12:00',
    ],
    // This day starts at 01:00.
    [
      'America/Santiago',
      '2026-09-05T00:00',
      '2026-09-08T00:00',
      200,
      '05T04:00 09-05, 06T04:00 09-06, 07T03:00 09-07',
    ],
    [
      'America/New_York',
      '2026-10-15T00:00',
      '2027-01-15T00:00',
      200,
      '01T04:00 11-01, 01T05:00 12-01, 01T05:00 2027',
    ],
  ]) {
    const ticks = timeTicks({ fromMs: Date.parse(`${from}Z`), toMs: Date.parse(`${to}Z`) }, width, zone);
    assert.equal(
      ticks.map(({ at, label }) => `${new Date(at).toISOString().slice(8, 16)} ${label}`).join(', '),
      expected,
      zone,
    );
  }
});

test('a logarithmic axis has few ticks, and more than its powers if it is short', () => {
  const ticks = (min, max) =>
    logAxis(min, max, true, (all) => all.map((at) => (10 ** at).toPrecision(1)))
      .ticks(8)
      .map(({ label }) => Number(label));
  assert.deepEqual(ticks(-2, 2), [0.01, 0.1, 1, 10, 100]);
  assert.deepEqual(ticks(0, 1), [1, 2, 5, 10]);
  assert.equal(ticks(-324, 309).length, 8);
});

test('arrow keys halt at marks between stops and beyond them', () => {
  const stops = [100, 200, 300, 400];
  const walk = (x, by, halts) => {
    const visited = [];
    for (
      let position = positionAt(stops, x);
      visited.at(-1) !== position.x;
      position = moved(position, by, stops, halts, 5)
    )
      visited.push(position.x);
    return visited;
  };
  assert.deepEqual(walk(400, -1, []), [400, 300, 200, 100]);
  // The cursor doesn't halt at 252 and 203, because those marks are within reach of their neighbours.
  assert.deepEqual(walk(400, -1, [20, 203, 252, 255, 500]), [400, 300, 255, 200, 100, 20]);
  assert.deepEqual(walk(20, 2, [20, 500]), [20, 100, 300, 400, 500]);
  assert.deepEqual(moved(positionAt([], 9), -1, [], [2], 5), { x: 2, stop: 0 });
});

test('the marks at the cursor start with the nearest', () => {
  const marks = [
    [0, 1_000],
    [104, 104],
    [99, 99],
    [110, 110],
    [20, 90],
  ].map(([fromMs, toMs]) => ({ fromMs, toMs }));
  assert.deepEqual(
    marksNear(marks, 100, 5).map(({ fromMs }) => fromMs),
    [99, 104, 0],
  );
});

test('a dense line keeps its peaks', () => {
  const run = Array.from({ length: 200 }, (_, at) => [at / 100, { 30: -9, 160: 9 }[at] ?? 0, 0]);
  const kept = thinned(run);
  assert.ok(kept.length <= 8 && [0, 30, 160, 199].every((at) => kept.includes(run[at])), String(kept));
});

const stacked = (...tops) => stackedBySign(tops.map((top, of) => ({ top, of })));

test('a stack closes over gaps, and grows downwards for negative values', () => {
  assert.deepEqual(
    stacked([1, null, 1], [-1, 0, -3], [2, 2, -2]).map(({ of, base, top }) => ({ of, base, top })),
    [
      { of: 0, base: [0, 0, 0], top: [1, null, 1] },
      { of: 2, base: [1, 0, 1], top: [3, 2, 1] },
      { of: 1, base: [0, 0, 0], top: [-1, 0, -3] },
      { of: 2, base: [-1, 0, -3], top: [-1, 0, -5] },
    ],
  );
});

test('an area narrows to nothing in a gap below another of its direction', () => {
  assert.deepEqual(
    stacked([null, null, 1], [null, 2, 2], [-1, -1, -1]).map(({ outline }) => outline),
    [
      [null, 0, 1],
      [null, 2, 3],
      [-1, -1, -1],
    ],
  );
});
