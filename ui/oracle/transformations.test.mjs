// Compares every transformation in Grafana's packages with ours, both alone and after other transformations.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as nextTurn } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { loaderOf } from '../tests/load.mjs';
import { Comparison, rounded } from './comparison.mjs';
import { seriesOf, tablesOf } from './frames.mjs';
import { configured, dataFrameOf, grafana, hasTransformation, transformed } from './grafana.mjs';
import { nameOf, transform } from './quorate.mjs';
import { Random } from './random.mjs';

const { SUPPORTED } = await loaderOf('dashboard')('supported');

const ROUNDS = 400;
/**
 * These transformations exist only in Grafana's application, so ui/tests checks them with examples instead.
 */
const NOT_IN_PACKAGES = [
  'configFromData',
  'extractFields',
  'joinByLabels',
  'partitionByValues',
  'rowsToFields',
];
const REDUCERS = ['lastNotNull', 'last', 'first', 'min', 'max', 'mean', 'sum', 'count', 'range'];

const entriesOf = (names, make) => Object.fromEntries(names.map((name) => [name, make(name)]));

const join = (random, { all }) => ({
  byField: random.pick([undefined, ...all.filter((name) => /^(pod|code|Time)$/.test(name))]),
  mode: random.pick([undefined, 'outer', 'inner', 'outerTabular']),
});

/**
 * A generator of options for each transformation. It gets the names of the fields, as Grafana's editor offers
 * them.
 */
const OPTIONS = {
  calculateField(random, { numbers }) {
    const field = () => random.pick(numbers) ?? 'absent';
    const matcher = () => ({ matcher: { id: 'byName', options: field() } });
    const right = random.pick([field, matcher, () => '4', () => ({ fixed: '2.5' })])();
    const binary = { left: random.pick([field, matcher])(), operator: random.pick('+-*/'), right };
    const reduce = { reducer: random.pick(REDUCERS), include: random.some(numbers) };
    return {
      ...random.pick([
        {},
        { mode: 'reduceRow', reduce },
        { mode: 'binary', binary },
        { mode: 'binary', binary },
      ]),
      alias: random.pick(['', 'result']),
      replaceFields: random.chance(),
      timeSeries: random.pick([true, true, false]),
    };
  },
  concatenate: (random) => ({ frameNameMode: random.pick(['field', 'label', 'drop']) }),
  convertFieldType(random, { all, numbers, times }) {
    const targetField = random.pick(all);
    const isNumeric = [...numbers, ...times].includes(targetField);
    const destinationType = random.pick(
      isNumeric ? ['number', 'string', 'boolean', 'time'] : ['number', 'boolean'],
    );
    const dated = { dateFormat: random.pick([undefined, 'MMM D, HH:mm']), timezone: 'Asia/Tokyo' };
    return { conversions: [{ targetField, destinationType, ...(destinationType === 'string' && dated) }] };
  },
  filterByRefId: (random) => ({
    [random.pick(['include', 'exclude'])]: random.pick([
      'A',
      'A|C',
      '/^(?:B|merge-A-B)$/',
      'joinByField-A-A',
    ]),
  }),
  filterByValue(random, { numbers, texts }) {
    const filter = () => {
      const id = random.pick(SUPPORTED.conditions);
      const isText = /regex|ubstring/.test(id) || (/^(equal|notEqual|is)/.test(id) && random.chance());
      const value = isText ? random.pick(['db', 'n1', 'a', '200']) : random.pick([0, 1, '5']);
      const fieldName = random.pick(isText ? texts : numbers) ?? 'absent';
      return { fieldName, config: { id, options: { value, from: 1, to: 9 } } };
    };
    return {
      type: random.pick(['include', 'exclude']),
      match: random.pick(['any', 'all']),
      filters: random.list(0, 2, filter),
    };
  },
  filterFieldsByName: (random, { all }) => ({
    [random.pick(['include', 'exclude'])]: {
      names: random.some(all),
      pattern: random.pick(['', '/^Val/', 'p.d.*']),
    },
  }),
  groupBy: (random, { numbers, texts, times }) => ({
    fields: {
      ...entriesOf(random.some(numbers, 0.8), () => ({
        operation: 'aggregate',
        aggregations: random.some(REDUCERS, 0.2),
      })),
      ...entriesOf(random.some([...texts, ...times], 0.7), () => ({
        operation: random.pick(['groupby', 'groupby', 'aggregate', null]),
        aggregations: random.pick([[], ['count'], ['lastNotNull'], ['count', 'first']]),
      })),
    },
  }),
  groupingToMatrix: (random, { numbers, texts }) => ({
    columnField: random.pick(texts),
    rowField: random.pick(texts),
    valueField: random.pick(numbers),
    emptyValue: random.pick([undefined, 'null', 'zero', 'true']),
  }),
  joinByField: join,
  labelsToFields: (random) =>
    random.pick([
      {},
      { valueLabel: 'pod' },
      { keepLabels: ['pod'] },
      { mode: 'rows' },
      { mode: 'rows', keepLabels: ['pod'] },
    ]),
  limit: (random) => ({ limitField: random.pick([undefined, 0, 1, '2', -1]) }),
  merge: () => ({}),
  organize: (random, { all }) => ({
    excludeByName: entriesOf(random.some(all, 0.3), () => random.chance(0.8)),
    includeByName: entriesOf(random.chance(0.2) ? random.some(all) : [], () => true),
    indexByName: entriesOf(random.some(all, 0.7), () => random.integer(0, 9)),
    renameByName: entriesOf(random.some(all), (name) => random.pick(['', `New ${name}`])),
  }),
  reduce: (random) => ({
    reducers: random.some(REDUCERS, 0.2),
    mode: random.pick(['seriesToRows', 'reduceFields']),
    labelsToFields: random.chance(),
    includeTimeField: random.chance(0.2),
  }),
  renameByRegex: (random) => ({
    regex: random.pick(['Value #(.*)', '(.*)', '/(e)/g', '.*pod="(\\w+)".*', 'pod (.*)']),
    renamePattern: random.pick(['<$1>', 'of $&']),
  }),
  seriesToColumns: join,
  seriesToRows: () => ({}),
  sortBy: (random, { all }) => ({ sort: [{ field: random.pick(all), desc: random.chance() }] }),
  transpose: (random) =>
    random.pick([{}, { firstFieldName: 'Name', restFieldsName: 'Pod' }, { emptyValue: 'null' }]),
};

/** The transformations that commonly precede another transformation in dashboard files. */
const FIRST_STEPS = [
  ...[
    [],
    [],
    [],
    [],
    ['merge'],
    ['joinByField'],
    ['organize'],
    ['labelsToFields'],
    ['reduce'],
    ['renameByRegex'],
  ],
  ...[
    ['joinByField', 'filterFieldsByName'],
    ['joinByField', 'organize'],
    ['merge', 'groupBy'],
  ],
];

/** What a table would show. An empty text and a missing value look the same. */
const tableOf = (frames, name) =>
  frames
    .filter(({ fields }) => fields[0]?.values.length)
    .map((frame) =>
      frame.fields.map((field) => [
        name(field, frame, frames),
        ...Array.from(field.values, (value) => (value === '' ? null : rounded(value ?? null))),
      ]),
    );

async function namesAfter(frames, steps) {
  const after = await transformed(frames.map(dataFrameOf), steps);
  const fields = after.flatMap((frame) =>
    frame.fields.map((field) => [grafana.getFieldDisplayName(field, frame, after), field.type]),
  );
  const of = (wanted) => [
    ...new Set(fields.filter(([, type]) => !wanted || type === wanted).map(([name]) => name)),
  ];
  return { all: of(), numbers: of('number'), texts: of('string'), times: of('time') };
}

const columnsIn = (tables) => tables.flat();
const cellsIn = (tables) => tables.map((columns) => columns.map(([, ...cells]) => cells));
const hasOtherNamesOnly = ({ ours, theirs }) => isDeepStrictEqual(cellsIn(ours), cellsIn(theirs));
const hasGap = (tables, name) =>
  columnsIn(tables).some(
    ([own, ...cells]) => name.startsWith(own) && cells.some((cell) => cell === null || Number.isNaN(cell)),
  );
const mixesTypes = (tables) =>
  columnsIn(tables).some(([, ...cells]) =>
    ['string', 'number'].every((type) => cells.some((cell) => typeof cell === type)),
  );

const OF_JOINS = {
  'If no frame has the key, the frames stay. Grafana shows nothing.': ({ options, given, theirs }) =>
    theirs.length < given.length &&
    !options.byField &&
    !columnsIn(given).some(([name]) => name.includes('Time')),
  'Grafana repeats the rows that a tabular join has paired by time.': ({ options, ours, theirs }) =>
    options.mode === 'outerTabular' &&
    (options.byField ?? 'Time') === 'Time' &&
    theirs.flat(2).length > ours.flat(2).length,
};

const BY_OFFERED_NAME = {
  'Among several frames, a field is also found by the name that the editor offers, with its frame or labels.':
    ({ id, after, given, ours, theirs }) =>
      given.length > 1 &&
      (id === 'organize'
        ? after.includes('labelsToFields') && hasOtherNamesOnly({ ours, theirs })
        : columnsIn(ours).length > columnsIn(theirs).length),
};

const DELIBERATE = {
  convertFieldType: {
    'A missing value stays missing. Grafana writes "null" or "undefined".': ({ theirs }) =>
      theirs.flat(2).some((cell) => cell === 'null' || cell === 'undefined'),
  },
  groupBy: BY_OFFERED_NAME,
  groupingToMatrix: {
    'The column of the rows without a key is named "null", and not "Value".': ({ ours }) =>
      columnsIn(ours).some(([name]) => name === 'null'),
  },
  joinByField: OF_JOINS,
  labelsToFields: {
    'A label that a field lacks gets no row.': ({ options, theirs }) =>
      options.mode === 'rows' && theirs.flat(2).includes(null),
  },
  merge: {
    'A column with the values of several series is not named after the first one.': (difference) =>
      hasOtherNamesOnly(difference) && columnsIn(difference.ours).some(([name]) => /^(Value|up)$/.test(name)),
  },
  organize: BY_OFFERED_NAME,
  reduce: {
    'Grafana loses the results of a frame if their type differs from those of the first frame.': ({
      ours,
      theirs,
    }) => mixesTypes(ours) || theirs.flat(2).length < ours.flat(2).length,
  },
  seriesToColumns: OF_JOINS,
  seriesToRows: {
    'Each field of numbers gives rows. Grafana takes the second field, and names it after all fields.': ({
      given,
    }) => given.some((columns) => columns.length !== 2 || !columns[0][0].includes('Tim')),
  },
  sortBy: {
    'Missing values and NaN come first. In Grafana, they leave the rows around them unsorted.': ({
      options,
      given,
    }) => hasGap(given, options.sort[0].field),
  },
};

test('each supported transformation is compared, unless no package has it', () => {
  assert.deepEqual(SUPPORTED.transformations.filter(hasTransformation), Object.keys(OPTIONS));
  assert.deepEqual(
    SUPPORTED.transformations.filter((id) => !hasTransformation(id)),
    NOT_IN_PACKAGES,
  );
});

for (const id of Object.keys(OPTIONS)) {
  test(`${id} makes the table that Grafana makes`, async (context) => {
    // Silence the warning that Grafana logs for each condition on a missing field.
    context.mock.method(console, 'warn', () => {});
    const comparison = new Comparison(DELIBERATE[id]);
    const random = new Random(id);
    for (let round = 0; round < ROUNDS; round++) {
      const first = random.pick(FIRST_STEPS);
      const frames = first.includes('reduce') || random.chance() ? seriesOf(random) : tablesOf(random);
      const steps = [];
      for (const [at, next] of [...first, id].entries()) {
        const options = OPTIONS[next](random, await namesAfter(frames, steps));
        // A `reduce` that precedes another step uses `seriesToRows`, as it does in real dashboard files.
        steps.push({
          id: next,
          options: first[at] === 'reduce' ? { ...options, mode: 'seriesToRows' } : options,
        });
      }
      if (random.chance(0.1)) steps.at(-1).filter = { id: 'byRefId', options: random.pick('AB') };
      const outcome = async (some) => {
        // A round trip through JSON removes `undefined` values. A file can't have them, and they would hide
        // Grafana's defaults.
        const saved = JSON.parse(JSON.stringify(some));
        return [
          tableOf(transform(frames, saved, String, Infinity, 'UTC'), nameOf),
          tableOf(configured(await transformed(frames.map(dataFrameOf), saved)), grafana.getFieldDisplayName),
        ];
      };
      // Skip this case if the earlier steps already give different results. Their own tests cover that
      // difference.
      if (!isDeepStrictEqual(...(await outcome(steps.slice(0, -1))))) continue;
      const given = tableOf(transform(frames, steps.slice(0, -1), String, Infinity, 'UTC'), nameOf);
      comparison.add(
        { after: steps.slice(0, -1).map((step) => step.id), ...steps.at(-1), given },
        ...(await outcome(steps)),
      );
      // The work of regular expressions is limited per turn of the event loop, so yield to reset the limit.
      if (round % 50 === 0) await nextTurn();
    }
    comparison.finish(context);
  });
}
