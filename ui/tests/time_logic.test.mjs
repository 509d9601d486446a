// Times, silences' spans and matchers, which need neither a browser nor a node.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loaderOf } from './load.mjs';

process.env.TZ = 'Europe/Berlin';

const load = loaderOf('.');
const { spanOf, timeMs } = await load('time_text');
const { silenceSpan } = await load('views/alerts/silence_span');
const { matchersFor, matchersText, parseMatchers, withMatcher } = await load('matchers');

/** A Tuesday, two days after the clocks in Berlin were put forward. */
const NOW_MS = Date.parse('2026-03-31T10:20:30Z');
const iso = (ms) => new Date(ms).toISOString().slice(0, 16);

test('Grafana’s expressions follow the calendar of the time zone', () => {
  for (const [text, zone, from, end] of [
    ['now/h', 'UTC', '2026-03-31T10:00', '2026-03-31T11:00'],
    ['now-1d/d', 'UTC', '2026-03-30T00:00', '2026-03-31T00:00'],
    ['now-2d/d', 'local', '2026-03-28T23:00', '2026-03-29T22:00'],
    ['now/w', 'UTC', '2026-03-30T00:00', '2026-04-06T00:00'],
    ['now-2d/w', 'UTC', '2026-03-23T00:00', '2026-03-30T00:00'],
    ['now-1M/M', 'UTC', '2026-02-01T00:00', '2026-03-01T00:00'],
    ['now/Q', 'UTC', '2026-01-01T00:00', '2026-04-01T00:00'],
    ['now-1y/y', 'UTC', '2025-01-01T00:00', '2026-01-01T00:00'],
    ['now/d+8h', 'UTC', '2026-03-31T08:00', '2026-04-01T08:00'],
  ]) {
    const { fromMs, toMs } = spanOf(text, text, NOW_MS, zone);
    assert.deepEqual([iso(fromMs), iso(toMs + 1)], [from, end], text);
  }
  assert.equal(iso(timeMs('now-1M', NOW_MS, 'UTC')), '2026-02-28T10:20');
  for (const text of ['1774952430', '1774952430.000', '1774952430000', '2026-03-31T11:20:30Z-1h'])
    assert.equal(timeMs(text, NOW_MS, 'UTC'), NOW_MS, text);
});

test('what is no time is refused', () => {
  for (const text of [
    '',
    'now/x',
    'now-',
    'now+99999999y',
    `now+${'9'.repeat(30)}d`,
    `now${'/d'.repeat(1e5)}`,
  ])
    assert.equal(timeMs(text, NOW_MS, 'UTC'), undefined, text.slice(0, 20));
});

test('a silence’s times of day are the coming ones, and a duration counts from its start', () => {
  for (const [start, end, from, to] of [
    ['now', '1h 30m', '2026-03-31T10:20', '2026-03-31T11:50'],
    ['10:20', '11:00', '2026-03-31T10:20', '2026-03-31T11:00'],
    ['22:00', '6:00', '2026-03-31T22:00', '2026-04-01T06:00'],
    ['09:00', '2h', '2026-04-01T09:00', '2026-04-01T11:00'],
    ['2026-03-01', '2h', '2026-03-31T10:20', '2026-03-31T12:20'],
  ]) {
    const { fromMs, toMs } = silenceSpan(start, end, NOW_MS, 'UTC');
    assert.deepEqual([iso(fromMs), iso(toMs)], [from, to], `${start}, ${end}`);
  }
  assert.match(silenceSpan('soon', '1h', NOW_MS, 'UTC'), /^The start/);
  for (const end of ['0s', '2026-03-01', 'later', '99999y'])
    assert.match(silenceSpan('now', end, NOW_MS, 'UTC'), /^The end/, end);
});

test('matchers are read as they were written', () => {
  const matchers = matchersFor({ a: 'x", b="y', 'c.d': '\\n\n\t}', e: '' });
  assert.deepEqual(parseMatchers(matchersText(matchers)), matchers);
});

test('narrowing matchers never selects more alerts', () => {
  assert.equal(withMatcher(undefined, 'a', 'b'), '{a="b"}');
  assert.equal(withMatcher('{a=~"b|c", d!=e,}', 'a', 'b'), '{d!="e", a="b"}');
  assert.equal(withMatcher('d=x\\"y', 'a', 'b'), '{d=x\\"y, a="b"}');
});

test('a day in another zone follows its changes of the clocks, and weeks and fiscal years begin where they are told', () => {
  for (const [text, zone, calendar, from, end] of [
    ['now/d', 'Asia/Kathmandu', undefined, '2026-03-30T18:15', '2026-03-31T18:15'],
    ['now-23d/d', 'America/New_York', undefined, '2026-03-08T05:00', '2026-03-09T04:00'],
    ['now/w', 'UTC', { weekStart: 0, fiscalMonth: 0 }, '2026-03-29T00:00', '2026-04-05T00:00'],
    ['now/fy', 'UTC', { weekStart: 1, fiscalMonth: 3 }, '2025-04-01T00:00', '2026-04-01T00:00'],
    ['now/fQ', 'UTC', { weekStart: 1, fiscalMonth: 1 }, '2026-02-01T00:00', '2026-05-01T00:00'],
  ]) {
    const { fromMs, toMs } = spanOf(text, text, NOW_MS, zone, calendar);
    assert.deepEqual([iso(fromMs), iso(toMs + 1)], [from, end], `${text} in ${zone}`);
  }
});

test('a time may lack its separators, as in Grafana’s links', () => {
  const times = ['20261201T120000', '20261203'].map((text) => iso(timeMs(text, NOW_MS, 'UTC')));
  assert.deepEqual(times, ['2026-12-01T12:00', '2026-12-03T00:00']);
});
