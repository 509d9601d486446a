// Compares display names, overrides, value mappings and thresholds with Grafana's.

import { test } from 'node:test';
import { setTimeout as nextTurn } from 'node:timers/promises';
import { Comparison } from './comparison.mjs';
import { seriesOf, tablesOf } from './frames.mjs';
import { configured, dataFrameOf, grafana } from './grafana.mjs';
import { CONTEXT, columnsOf, joined, nameOf } from './quorate.mjs';
import { Random } from './random.mjs';

const ROUNDS = 2_000;
const CELLS = {
  number: [0, 1, 2, -1, 2.5, 50, 80, 1234.5, null, Number.NaN],
  string: ['', '0', '1', '2.5', '1500', '5 pods', 'db', 'db-1', 'true', null],
  boolean: [true, false, null],
};

const colourOf = (random) => `#${random.list(3, 3, () => random.integer(16, 255).toString(16)).join('')}`;
const hexOf = (colour) =>
  `#${colour
    .slice(0, 3)
    .map((part) => Math.round(part).toString(16).padStart(2, '0'))
    .join('')}`;

function mappingOf(random) {
  const result = () => ({
    text: random.pick([undefined, '', 'Up', 'is $1']),
    color: random.pick([undefined, colourOf(random)]),
  });
  const bound = () => random.pick([null, 0, 1, 50]);
  const special = ['null', 'nan', 'null+nan', 'true', 'false', 'empty'];
  return random.pick([
    {
      type: 'value',
      options: Object.fromEntries(random.some(['0', '1', '2.5', 'db', 'true']).map((key) => [key, result()])),
    },
    { type: 'range', options: { from: bound(), to: bound(), result: result() } },
    {
      type: 'regex',
      options: { pattern: random.pick(['db-(.*)', '/(\\d)/', '/(\\d)/g', '(.*)']), result: result() },
    },
    { type: 'special', options: { match: random.pick(special), result: result() } },
  ]);
}

function configOf(random) {
  const step = (value) => ({ value, color: colourOf(random) });
  return {
    unit: random.pick([undefined, 'percent', 'bytes', 'string']),
    decimals: random.pick([undefined, 0, 2]),
    noValue: random.pick([undefined, 'none']),
    mappings: random.list(0, 3, () => mappingOf(random)),
    thresholds: {
      mode: random.pick(['absolute', 'percentage']),
      steps: [null, ...random.some([0, 1, 50, 80])].map(step),
    },
  };
}

test('fields are named as in Grafana', (context) => {
  const comparison = new Comparison();
  const random = new Random('names');
  for (let round = 0; round < ROUNDS; round++) {
    const frames = random.list(1, 3, () => ({
      name: random.pick([undefined, undefined, 'one', 'two']),
      fields: random.list(1, 3, () => ({
        name: random.pick(['Value', 'Value', 'up', 'Time']),
        type: random.pick(['number', 'number', 'time']),
        values: [],
        labels: random.pick([undefined, {}, { job: 'a' }, { job: '' }, { zone: 'z', job: 'b' }]),
        displayName: random.pick([undefined, undefined, undefined, 'legend']),
      })),
    }));
    const namesOf = (all, name) =>
      all.flatMap((frame) => frame.fields.map((field) => name(field, frame, all)));
    comparison.add(
      { frames },
      namesOf(frames, nameOf),
      namesOf(frames.map(dataFrameOf), grafana.getFieldDisplayName),
    );
  }
  comparison.finish(context);
});

test('overrides choose the fields that they choose in Grafana', async (context) => {
  const comparison = new Comparison();
  const random = new Random('overrides');
  for (let round = 0; round < ROUNDS; round++) {
    const frames = random.pick([seriesOf, tablesOf])(random);
    const name = () => random.pick(['Value', 'Value #A', 'up', 'pod', 'web', 'pod db', 'Time', 'rule 0']);
    const pattern = () => random.pick(['/db/', 'Value.*', 'pod', '/^P/i']);
    const op = random.pick(['gt', 'gte', 'lt', 'lte', 'eq', 'neq']);
    const matchers = {
      byName: name(),
      byNames: { names: [name(), name()], mode: random.pick(['include', 'exclude']) },
      byRegexp: pattern(),
      byRegexpOrNames: { pattern: pattern(), names: [name()] },
      byFrameRefID: random.pick('AB'),
      byType: random.pick(['number', 'string', 'time']),
      byValue: { reducer: random.pick(['max', 'count', 'allIsZero']), op, value: random.integer(0, 4) },
      numeric: undefined,
      time: undefined,
    };
    const overrides = random.list(1, 2, (at) => {
      const [id, options] = random.pick(Object.entries(matchers));
      const matcher = { id, options, ...(random.chance(0.1) && { scope: 'nested' }) };
      return { matcher, properties: [{ id: 'displayName', value: `rule ${at}` }] };
    });
    const all = configured(frames.map(dataFrameOf), { overrides });
    comparison.add(
      { overrides, frames },
      columnsOf({ fieldConfig: { overrides } }, frames, CONTEXT).map((column) => column.name),
      all.flatMap((frame) => frame.fields.map((field) => grafana.getFieldDisplayName(field, frame, all))),
    );
    // The work of regular expressions is limited per turn of the event loop, so yield to reset the limit.
    if (round % 50 === 0) await nextTurn();
  }
  comparison.finish(context);
});

test('value mappings and thresholds give the texts and colours of Grafana', async (context) => {
  const comparison = new Comparison({
    'Texts and booleans have no range, so Grafana measures them against another one.': ({
      type,
      config,
      ours,
      theirs,
    }) => type !== 'number' && config.thresholds.mode === 'percentage' && ours[0] === theirs[0],
    'A missing value has the base colour. With thresholds in percent, Grafana places it at 0 %.': ({
      value,
      config,
      ours,
      theirs,
    }) =>
      (config.unit === 'string' || !Number.isFinite(value)) &&
      config.thresholds.mode === 'percentage' &&
      ours[0] === theirs[0],
    'A boolean has the colour of its threshold. Grafana makes it green or red.': ({ type, ours, theirs }) =>
      type === 'boolean' && ours[0] === theirs[0],
  });
  const random = new Random('mappings');
  for (let round = 0; round < ROUNDS; round++) {
    const type = random.pick(['number', 'number', 'string', 'boolean']);
    const frame = { refId: 'A', fields: [{ name: 'Value', type, values: CELLS[type] }] };
    const limits = random.pick([{}, { min: 0, max: 100 }, { max: 2_000 }]);
    const properties = random
      .some(Object.entries(configOf(random)), 0.2)
      .map(([id, value]) => ({ id, value }));
    const overrides = [{ matcher: { id: 'byName', options: 'Value' }, properties }];
    const fieldConfig = JSON.parse(
      JSON.stringify({ defaults: { ...configOf(random), ...limits }, overrides }),
    );
    const [column] = columnsOf({ type: 'stat', fieldConfig }, [frame], CONTEXT);
    const [field] = configured([dataFrameOf(frame)], fieldConfig)[0].fields;
    for (const value of CELLS[type]) {
      const [ours, theirs] = [column.show(value), field.display(value)];
      comparison.add(
        { type, value, config: field.config },
        [joined(ours), hexOf(ours.colour)],
        [grafana.formattedValueToString(theirs), theirs.color],
      );
    }
    if (round % 50 === 0) await nextTurn();
  }
  comparison.finish(context);
});
