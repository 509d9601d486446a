// Compares relative times such as `now-1d/d` with Grafana's.

import { test } from 'node:test';
import { loaderOf } from '../tests/load.mjs';
import { Comparison } from './comparison.mjs';
import { grafana } from './grafana.mjs';
import { Random } from './random.mjs';

const { timeMs } = await loaderOf('.')('time_text');

/** Time zones whose clocks change in spring, in autumn, at midnight, by half an hour, or never. */
const ZONES = [
  ...['UTC', 'Asia/Tokyo', 'Asia/Kathmandu', 'Europe/Berlin', 'America/New_York', 'America/Santiago'],
  ...['America/Havana', 'Australia/Lord_Howe', 'Pacific/Auckland'],
];
/** Days around which clocks change in these zones, and the ends of months and years. */
const DAYS = [
  ...['2024-03-10', '2024-03-31', '2024-04-07', '2024-09-08', '2024-09-29', '2024-10-06', '2024-10-27'],
  ...['2024-11-03', '2024-02-29', '2023-12-31', '2024-05-31', '2024-07-17'],
];
const WEEK_STARTS = { sunday: 0, monday: 1, saturday: 6 };

test('relative times are computed as in Grafana', (context) => {
  const comparison = new Comparison({
    'Times before 1970 are refused.': ({ theirs }) => theirs < 0,
    'Where the clocks go back at midnight, a day has both of the hours that they show twice.': ({
      text,
      zone,
      ours,
      theirs,
    }) => /Santiago|Havana/.test(zone) && /\/[^smh]/.test(text) && Math.abs(ours - theirs) === 3_600e3,
  });
  const random = new Random('times');
  const move = () =>
    random.pick(['-', '-', '+']) + random.pick(['', 1, 2, 7, 24, 30]) + random.pick('smhdwMQy');
  const round = () => `/${random.pick([...'smhddwwMQy', 'fQ', 'fy'])}`;
  for (const [day, weekStart] of Object.entries(WEEK_STARTS)) {
    grafana.setWeekStart(day);
    for (let count = 0; count < 8_000; count++) {
      const operations = random.pick([[move], [round], [move, round], [round, move], [move, round, move]]);
      const text = `now${operations.map((operation) => operation()).join('')}`;
      const nowMs = Date.parse(random.pick(DAYS)) + random.integer(-36 * 3_600e3, 48 * 3_600e3);
      const [zone, isEnd, fiscalMonth] = [random.pick(ZONES), random.chance(), random.integer(0, 11)];
      const theirs = grafana.dateMath.toDateTime(text, {
        now: nowMs,
        roundUp: isEnd,
        timezone: zone === 'UTC' ? 'utc' : zone,
        fiscalYearStartMonth: fiscalMonth,
      });
      comparison.add(
        { text, now: new Date(nowMs), zone, isEnd, weekStart, fiscalMonth },
        new Date(timeMs(text, nowMs, zone, isEnd, { weekStart, fiscalMonth })),
        new Date(theirs.valueOf()),
      );
    }
  }
  comparison.finish(context);
});
