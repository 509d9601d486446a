// Compares every calculation with Grafana's.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loaderOf } from '../tests/load.mjs';
import { Comparison, rounded } from './comparison.mjs';
import { grafana } from './grafana.mjs';
import { Random } from './random.mjs';

const { reduce, reducerName } = await loaderOf('dashboard')('reducers');

const REDUCERS = grafana.fieldReducers.list();
const IDS = REDUCERS.flatMap(({ id, aliasIds = [] }) => [id, ...aliasIds]);

test('calculations have the names that Grafana gives them', () => {
  assert.deepEqual(
    IDS.map(reducerName),
    IDS.map((id) => grafana.fieldReducers.get(id).name),
  );
});

test('calculations have the results that Grafana computes', (context) => {
  const comparison = new Comparison({
    'Without numbers there is no result. Grafana has 0, NaN or the largest number for some calculations.': ({
      id,
      values,
      ours,
    }) => ours === null && !values.some((value) => (id === 'logmin' ? value > 0 : Number.isFinite(value))),
    'NaN is skipped. Grafana sorts it to an arbitrary place, or lets it spoil the variance.': ({
      id,
      values,
    }) => /^(p\d|median|variance|stdDev)/.test(id) && values.some(Number.isNaN),
    'A list of values has no empty places for nulls.': ({ id, values }) =>
      id.endsWith('Values') && values.includes(null),
  });
  const random = new Random('reducers');
  for (let round = 0; round < 300; round++) {
    const odd = random.pick([[], [], [null], [null, Number.NaN]]);
    const values = random.list(1, 9, () =>
      random.pick([...odd, 0, random.integer(-3, 9), random.size(-3, 9)]),
    );
    for (const id of IDS) {
      const field = { name: 'Value', type: 'number', config: {}, values };
      const theirs = grafana.reduceField({ field, reducers: [id] })[grafana.fieldReducers.get(id).id] ?? null;
      comparison.add(
        { id, values },
        rounded(reduce(id, values)),
        Array.isArray(theirs) ? theirs.join(', ') : rounded(theirs),
      );
    }
  }
  comparison.finish(context);
});
