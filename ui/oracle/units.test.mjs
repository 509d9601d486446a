// Compares every unit of Grafana's menu, and the custom units, with Grafana's formatting.

import { mock, test } from 'node:test';
import { loaderOf } from '../tests/load.mjs';
import { Comparison } from './comparison.mjs';
import { grafana } from './grafana.mjs';
import { Random } from './random.mjs';

const { format, joined } = await loaderOf('dashboard/panels')('units');

const NOW_MS = Date.UTC(2026, 5, 15, 12);
const UNITS = [
  ...grafana.getValueFormats().flatMap(({ submenu }) => submenu.map(({ value }) => value)),
  ...[
    'prefix:$',
    'suffix: cats',
    'si:mF',
    'si:B',
    'count:rq',
    'currency:kr',
    'bool:up/down',
    'time:MMM D, HH:mm',
  ],
  ...['pods', 'farenheit', ''],
];
const isDate = (unit) => /^(dateTime|time:)/.test(unit);
/** Some versions of Node.js put a narrow space before `AM`. */
const plain = (text) => text.replaceAll('\u202f', ' ');

test('numbers are written as in Grafana in every unit', (context) => {
  mock.timers.enable({ apis: ['Date'], now: NOW_MS });
  const comparison = new Comparison({
    'A duration below its smallest unit is zero. Grafana writes nothing.': ({ unit, ours, theirs }) =>
      /^dtduration/.test(unit) && /^0 /.test(ours) && /^( ago)?$/.test(theirs),
    'A clock can be negative. Grafana writes zero.': ({ unit, value }) => /^clock/.test(unit) && value < 0,
    'A clock can be longer than dates reach.': ({ unit, theirs }) =>
      /^clock/.test(unit) && theirs.includes('Invalid date'),
  });
  for (const unit of UNITS) {
    const random = new Random(unit);
    const values = isDate(unit)
      ? random.list(60, 60, () => Math.round(NOW_MS + random.pick([-1, 1]) * random.size(3, 11)))
      : [
          0,
          1,
          0.5,
          60,
          999,
          1000,
          1024,
          ...random.list(60, 60, () => random.pick([1, 1, -1]) * random.size(-5, 15)),
        ];
    for (const value of values) {
      const decimals = random.pick([undefined, undefined, 0, 1, 3]);
      const theirs = grafana.getValueFormat(unit)(value, decimals, undefined, 'utc');
      comparison.add(
        { unit, value, decimals },
        plain(joined(format(value, unit, decimals, 'UTC'))),
        plain(grafana.formattedValueToString(theirs)),
      );
    }
  }
  comparison.finish(context);
});
