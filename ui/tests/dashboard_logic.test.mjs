// The modules in src/dashboard that lay out a dashboard, fill in its variables and shape its results.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as nextTask } from 'node:timers/promises';
import { loaderOf } from './load.mjs';

const load = loaderOf('dashboard');
const edit = await load('edit');
const { panelOfChart } = await load('explored');
const { nameOf } = await load('frame');
const { interpolate, interpolateQuery } = await load('interpolate');
const { panelSpan } = await load('intervals');
const { addressOf } = await load('links');
const { modelOf, sourceOf } = await load('model');
const { patternOf } = await load('patterns');
const { queriesOf, withQueryText } = await load('queries');
const { compile, search } = await load('regex');
const { layoutOf, MAX_COPIES, MAX_REPEATS } = await load('repeats');
const { framesOf, resultOf, seriesLine } = await load('results');
const { definitionsOf, MAX_OPTIONS, resolve } = await load('variables');

const HOUR = 3_600e3;
const NOW = Date.parse('2027-03-31T12:00:00Z');
const last = (ms) => ({ fromMs: NOW - ms, toMs: NOW });
const binding = (values, more) => ({ selected: values.map((value) => ({ text: value, value })), ...more });
const scopeOf = (bindings) => new Map(Object.entries(bindings));

test('a pattern matches what the browser’s own matcher does', () => {
  const sources = String.raw`^(?!.*foo) ^(?!Time).*$ (?<=\.)(.*?)(?=\.) (?<!a)b (?<=(a+))b (a|ab)(c|bcd)? .*o.* ([^.]*).*
    (?<value>\d+)\D+(?<text>\w+) a{2} a{1,2}?b a{2,} a{,2} \bfoo\b [\]a-c]+ (?:a|b)*c x* \x41\u0062 (a)|(b) ^$ é+ []|[^] (?=(a))\w`;
  const texts = ['', 'foo', 'a foo.b.c', 'Time', 'aaabcd', 'Ab]', '12 é-ab', 'a{,2}', 'b\nfoo', 'ééx'];
  const replacement = "<$1|$&|$2|$<text>|$$|$'|$10>";
  for (const source of sources.split(/\s+/)) {
    for (const flags of ['', 'g', 'im', 's']) {
      const pattern = patternOf(`/${source}/${flags}`);
      for (const text of texts) {
        const parts = (match) => match && [match.index, ...match, { ...match.groups }];
        const what = `/${source}/${flags} on ${text}`;
        assert.deepEqual(parts(pattern.exec(text)), parts(new RegExp(source, flags).exec(text)), what);
        assert.equal(
          pattern.replace(text, replacement),
          text.replace(new RegExp(source, flags), replacement),
          what,
        );
      }
    }
  }
  assert.deepEqual(['idle', 'idle time'].map(patternOf('id.e').test), [true, false]);
});

test('random patterns have the browser’s match and groups', () => {
  let seed = Number(process.env.QUORATE_SEED ?? 1);
  const below = (limit) => {
    seed = (seed * 48_271) % 2_147_483_647;
    return seed % limit;
  };
  const pick = (choices) => choices[below(choices.length)];
  const some = (most, make) => Array.from({ length: below(most + 1) }, make);
  const repeat = () =>
    below(2) ? '' : pick(['*', '+', '?', '{0}', '{2}', '{0,2}', '{1,2}', '{2,}']) + pick(['', '', '?']);
  let names = 0;
  const item = (depth) => {
    if (below(12) === 0) return pick(['^', '$', '\\b', '\\B']);
    if (depth === 0 || below(2))
      return pick(['a', 'a', 'b', 'B', '.', '[ab]', '[^a]', '\\w', '\\c-']) + repeat();
    const opening = pick(['(', '(', '(', '(?:', `(?<n${names++}>`, '(?=', '(?!', '(?<=', '(?<!']);
    return `${opening}${branches(depth - 1)})${/<[=!]/.test(opening) ? '' : repeat()}`;
  };
  const branches = (depth) =>
    [0, ...some(1, () => 0)].map(() => some(3, () => item(depth)).join('')).join('|');
  const parts = (match) => match && [match.index, ...match, { ...match.groups }];
  for (let round = 0; round < 4_000; round++) {
    const [source, flags] = [branches(1 + below(3)), pick(['', '', 'i', 'ms'])];
    const [program, native] = [compile(source, flags), new RegExp(source, flags)];
    for (let count = 0; count < 5; count++) {
      const text = some(5, () => pick(['a', 'a', 'a', 'b', 'b', '\n', '\\c-'])).join('');
      const found = search(program, text, 0, { steps: 1e7 });
      assert.deepEqual(parts(found), parts(native.exec(text)), `${native} on ${JSON.stringify(text)}`);
    }
  }
});

test('no pattern takes long, and a slow one leaves the others working', async () => {
  await nextTask();
  for (const source of ['/^(a+)+$/', '/(a|a)*b/', '/(.*)*x/', '/^(?=(a*)*b)/'])
    assert.equal(patternOf(source).test(`${'a'.repeat(5_000)}!`), false, source);
  assert.throws(
    () =>
      patternOf('/(?=(?=(?=a*b|a*).*c|a*).*d|a*)*e(?=x)|(?:(?=(?:(?=a*).)*).)*f/').test('a'.repeat(3_000)),
    /takes too long/,
  );
  assert.ok(patternOf('/b/').test('abc'));
  for (const [source, why] of [
    ['/(a)\\1/', /backreference/],
    ['/(a{1000}){1000}/', /too large/],
    ['/(){99999999999}/', /too large/],
    [`/${'('.repeat(60)}${')'.repeat(60)}/`, /nested/],
    ['/(/', /is invalid/],
  ])
    assert.throws(() => patternOf(source), why);
  assert.throws(() => patternOf('//g').replace('a'.repeat(2_000), "$'$`"), /too long a text/);
  await nextTask();
});

test('variables are filled in with each syntax and format', () => {
  const scope = scopeOf({
    one: binding(['a.b']),
    two: binding(["a'", 'b/c'], { isMulti: true }),
    all: binding(['a', 'b'], { isAll: true, allValue: '.+' }),
    __from: binding([String(NOW)]),
  });
  const braced = (inside) => interpolate(`\${${inside}}`, scope);
  assert.equal(interpolate('$one [[one]] [[two:csv]] $ones $1', scope), "a.b a.b a',b/c $ones $1");
  const formats = {
    two: "{a',b/c}",
    'two:pipe': "a'|b/c",
    'two:regex': "(a'|b\\/c)",
    'two:json': '["a\'","b/c"]',
    'two:text': "a' + b/c",
    'two:singlequote': "'a\\'','b/c'",
    'two:doublequote': '"a\'","b/c"',
    'two:sqlstring': "'a''','b/c'",
    'two:distributed': "a',two=b/c",
    'two:percentencode': '%7Ba%27%2Cb%2Fc%7D',
    'two:queryparam': 'var-two=a%27&var-two=b%2Fc',
    'all:regex': '.+',
    'all:text': 'All',
    'all:queryparam': 'var-all=%24__all',
    '__from:date:seconds': String(NOW / 1e3),
    '__from:date:YYYY-MM HH:mm': '2027-03 12:00',
  };
  for (const [reference, expected] of Object.entries(formats)) assert.equal(braced(reference), expected);
});

test('a query gets values escaped for a string, or for a regular expression in one', () => {
  const scope = scopeOf({
    one: binding(['C:\\ "x".y']),
    many: binding(['a.b', 'c\\|"'], { isMulti: true }),
    single: binding(['a+'], { isMulti: true }),
    all: binding(['a'], { isMulti: true, isAll: true, allValue: '.*' }),
    matcher: binding(['job="a"']),
  });
  assert.equal(
    interpolateQuery('m{a="$one",b=~"$many",c=~"$single",d=~"$all",$matcher}', scope),
    String.raw`m{a="C:\\ \"x\".y",b=~"(a\\.b|c\\\\\\|\")",c=~"a\\+",d=~".*",job="a"}`,
  );
});

test('a value is escaped for the string that it is in, and not as a pattern where it must be equal', () => {
  const scope = scopeOf({
    v: binding(['it\'s "\\\n']),
    host: binding(['10.0.0.1'], { isMulti: true }),
    matcher: binding(['job="a"']),
  });
  for (const [query, expected] of [
    [`m{a='$v'}`, String.raw`m{a='it\'s "\\\n'}`],
    [`m{a='"',b="$v"}`, String.raw`m{a='"',b="it's \"\\\n"}`],
    ['m{a=~`$host`}', 'm{a=~`10\\.0\\.0\\.1`}'],
    ['# 5" of $v\nm{$matcher,a="#$host"}', '# 5" of $v\nm{job="a",a="#10.0.0.1"}'],
    ['m{a != "$host:80",b!~"$host"}', String.raw`m{a != "10.0.0.1:80",b!~"10\\.0\\.0\\.1"}`],
  ])
    assert.equal(interpolateQuery(query, scope), expected);
  assert.equal(seriesLine({ __name__: 'm', path: 'C:\\', a: 'b' }), 'm{a="b",path="C:\\"}');
});

/** Resolves variables against fixed results. Returns each by name, and the queries that were run. */
async function resolved(list, { results = {}, url = {}, checked = [], defaults = {} } = {}) {
  const asked = [];
  const lookUp = async (query) => {
    asked.push(query);
    if (!results[query]) throw new Error('no such query');
    return results[query];
  };
  const choices = {
    valuesOf: (name) => url[name] ?? [],
    checked: new Set(checked),
    defaults: new Map(Object.entries(defaults)),
  };
  const { variables, scope } = await resolve(
    definitionsOf({ templating: { list } }),
    choices,
    last(HOUR),
    lookUp,
  );
  const byName = Object.fromEntries(variables.map((variable) => [variable.definition.name, variable]));
  return { ...byName, asked, scope, fill: (query) => interpolateQuery(query, scope) };
}

test('variables wait for those that they use, in any order, and a cycle is named', async () => {
  const found = await resolved(
    [
      { name: 'host', type: 'query', query: { query: 'hosts of $job' } },
      { name: 'job', type: 'query', query: 'jobs', current: { value: 'web' } },
      { name: 'a', type: 'query', query: '$b' },
      { name: 'b', type: 'query', query: '$a' },
      { name: 'broken', type: 'query', query: 'other' },
    ],
    { results: { jobs: ['db', 'web'], 'hosts of web': ['w1', 'w2'] } },
  );
  assert.equal(found.fill('$job $host'), 'web w1');
  assert.deepEqual(found.asked.sort(), ['hosts of web', 'jobs', 'other']);
  assert.match(found.a.problem, /depends on itself through \$b/);
  assert.equal(found.broken.problem, 'no such query');
});

test('the URL selects before the file, and only a change upstream drops its value', async () => {
  const list = [{ name: 'v', type: 'custom', query: 'One : 1, a\\,b, 3', multi: true, includeAll: true }];
  const filled = async (options, more) => (await resolved([{ ...list[0], ...more }], options)).fill('$v');
  assert.equal(await filled({}), '(1|a,b|3)');
  assert.equal(await filled({}, { allValue: '.*', current: { value: ['$__all'] } }), '.*');
  assert.equal(await filled({}, { current: { value: ['3', 'gone'] } }), '3');
  assert.equal(await filled({}, { includeAll: false, current: { value: 'gone' } }), '1');
  assert.equal(await filled({ url: { v: ['One', 'gone'] } }, { current: { value: '3' } }), '(1|gone)');
  assert.equal(await filled({ url: { v: ['3', 'gone'] }, checked: ['v'] }), '3');
  const others = await resolved(
    [
      {
        name: 'i',
        type: 'interval',
        query: '1m,5m',
        auto: true,
        auto_count: 6,
        current: { value: '$__auto_interval_i' },
      },
      { name: 'c', type: 'constant', query: 'fixed' },
      { name: 't', type: 'textbox', query: 'default' },
      { name: 'ds', type: 'datasource', query: 'prometheus' },
    ],
    { url: { c: ['other'], t: [''] } },
  );
  assert.equal(others.fill('$i $c [$t] $__range'), '10m fixed [] 3600s');
  assert.deepEqual(
    [others.c, others.ds, others.t].map(({ definition }) => definition.hidden),
    [true, true, false],
  );
});

test('a default stays while it is an option, and a link’s allValue is All', async () => {
  const filled = async (options, more) =>
    (await resolved([{ name: 'v', type: 'custom', query: 'a,b', ...more }], options)).fill('$v');
  assert.equal(await filled({ defaults: { v: ['b'] } }), 'b');
  assert.equal(await filled({ defaults: { v: ['gone'] } }), 'a');
  assert.equal(await filled({ defaults: { v: ['b'] }, url: { v: ['a'] } }), 'a');
  assert.equal(await filled({ url: { v: ['.+'] } }, { includeAll: true, allValue: '.+' }), '.+');
  assert.equal(await filled({ url: { v: ['$__all'] } }), 'a');
});

test('no query runs with a variable whose values are missing', async () => {
  const filled = async (more, options) =>
    (await resolved([{ name: 'v', query: 'q', ...more }], options)).fill('m{a!~"$v"}');
  await assert.rejects(filled({}), /values of \$v couldn’t all be found/);
  await assert.rejects(filled({ includeAll: true }), /couldn’t all be found/);
  assert.equal(await filled({ includeAll: true, allValue: '.+' }), 'm{a!~".+"}');
  assert.equal(await filled({}, { url: { v: ['x'] }, checked: ['v'] }), 'm{a!~"x"}');
  assert.equal(await filled({}, { results: { q: [] } }), 'm{a!~""}');
  const values = (length) => ({ results: { q: Array.from({ length }, (_, at) => `p${at}`) } });
  const few = { includeAll: true, regex: 'p[12]' };
  assert.equal(await filled(few, values(MAX_OPTIONS)), 'm{a!~"(p1|p2)"}');
  await assert.rejects(filled(few, values(MAX_OPTIONS + 1)), /couldn’t all be found/);
});

test('a variable can stand for the rate interval of each query', async () => {
  const { scope } = await resolved([
    { name: 'window', type: 'custom', query: '5m,$__rate_interval', current: { value: '$__rate_interval' } },
  ]);
  const targets = [
    { expr: '$window', interval: '2m' },
    { expr: '$window', interval: '$window' },
  ];
  assert.deepEqual(
    queriesOf({ targets }, scope, last(HOUR), 'UTC', 1_000).map(({ expr, at }) => `${at.stepMs} ${expr}`),
    ['120000 8m', '60000 1m'],
  );
});

test('a variable’s options are extracted, sorted and bounded', async () => {
  const options = async (values, more) =>
    (await resolved([{ name: 'v', query: 'q', ...more }], { results: { q: values } })).v;
  const texts = async (...given) => (await options(...given)).options.map(({ text }) => text).join();
  assert.equal(await texts(['b:1', 'a:1', 'b:2', 'c'], { regex: '/(.*):/' }), 'b,a');
  assert.equal(await texts(['a1b2'], { regex: '/(\\d)/g' }), '1,2');
  const named = await options(['id="7",name="x"'], { regex: '/id="(?<value>\\d+)|name="(?<text>\\w+)/g' });
  assert.deepEqual(named.options, [{ text: 'x', value: '7' }]);
  const orders = [
    'b10,C1,b9',
    'C1,b10,b9',
    'b9,b10,C1',
    'C1,b9,b10',
    'b10,b9,C1',
    'b10,b9,C1',
    'C1,b9,b10',
    'b9,b10,C1',
  ];
  for (const [sort, expected] of orders.entries())
    assert.equal(await texts(['b10', 'C1', 'b9'], { sort }), expected);
  const many = Array.from({ length: MAX_OPTIONS + 1 }, (_, at) => `pod-${at}:9100`);
  const cut = await options(many, { regex: '/^(?!x)([^:]+):.*/' });
  assert.deepEqual(
    [cut.options.length, cut.problem],
    [MAX_OPTIONS, `Only its first ${MAX_OPTIONS} values are used.`],
  );
  const crowd = Array.from({ length: 201 }, (_, at) => ({ name: `v${at}`, type: 'constant' }));
  await assert.rejects(resolved(crowd), /the limit is 200/);
  const doubling = Array.from({ length: 40 }, (_, at) => ({
    name: `v${at}`,
    type: 'constant',
    query: `x$v${at + 1} $v${at + 1}`,
  }));
  assert.ok(Object.values(await resolved(doubling)).some(({ problem }) => /too long/.test(problem)));
});

test('the step and the rate interval are Grafana’s', () => {
  const plan = (hours, panel, target, slowestMs = 0, leastStepMs = slowestMs) => {
    const targets = [{ expr: '$__interval $__rate_interval', ...target }];
    const [{ expr, at }] = queriesOf(
      { ...panel, targets },
      scopeOf({ step: binding(['2m']) }),
      last(hours * HOUR),
      'UTC',
      1_000,
      undefined,
      { leastStepMs, slowestMs: new Map([['A', slowestMs]]), notes: [] },
    );
    assert.ok(at.startMs % at.stepMs === 0 && at.count <= 11_000);
    return `${at.stepMs / 1e3} ${expr}`;
  };
  assert.equal(plan(1), '15 15s 1m');
  assert.equal(plan(24), '60 1m 75s');
  assert.equal(plan(24, { maxDataPoints: 100 }), '900 15m 915s');
  assert.equal(plan(1, { interval: '>1m' }), '60 1m 75s');
  assert.equal(plan(1, {}, { interval: '$step' }), '120 2m 8m');
  assert.equal(plan(1, {}, { interval: '1s' }), '5 5s 16s');
  assert.equal(plan(1, {}, { intervalFactor: 2 }), '30 30s 1m');
  assert.equal(plan(1, {}, { interval: '$__rate_interval' }), '60 1m 1m');
  assert.equal(plan(24, { maxDataPoints: 1e9 }, { interval: '1ms' }), '8 8s 15001ms');
  assert.equal(plan(1, {}, { interval: '70s' }), '70 70s 280s');
  assert.equal(plan(1, {}, {}, 60e3), '60 1m 4m');
  assert.equal(plan(1, {}, { interval: '15s' }, 60e3), '15 15s 4m');
  assert.equal(plan(1, {}, {}, 60e3, 15e3), '15 15s 4m');
  assert.equal(plan(1, {}, {}, 1e3), '15 15s 1m');
  assert.throws(() => plan(1, { interval: 'soon' }), /“soon” is invalid/);
  const crowded = (count, value) =>
    queriesOf(
      { targets: Array(count).fill({ expr: '$v' }) },
      scopeOf({ v: binding([value]) }),
      last(HOUR),
      'UTC',
      500,
    );
  assert.equal(crowded(100, 'up').length, 100);
  assert.throws(() => crowded(101, 'up'), /the limit is 100/);
  assert.throws(() => crowded(100, 'x'.repeat(10_001)), /too long/);
  const targets = [
    { expr: 'a', instant: true, range: true },
    { expr: 'b', refId: 'A', instant: true },
    { expr: 'c', hide: true },
  ];
  const queries = queriesOf({ targets }, new Map(), last(HOUR), 'UTC', 500);
  assert.deepEqual(
    queries.map(({ refId, at }) => [refId, at === NOW]),
    [
      ['B', false],
      ['B', true],
      ['A', true],
    ],
  );
});

test('a panel can have its own range', () => {
  const span = (nowMs, ...rest) => {
    const [{ fromMs, toMs }, note] = panelSpan({ ...last(HOUR), zone: 'UTC', nowMs }, ...rest);
    return [(NOW - fromMs) / HOUR, (NOW - toMs) / HOUR, note];
  };
  assert.deepEqual(span(NOW, '6h', '1d'), [30, 24, 'last 6h, 1d earlier']);
  assert.deepEqual(span(undefined, '6h', ''), [1, 0, '']);
  // A panel's own range ends now, wherever the dashboard's range ends.
  assert.deepEqual(span(NOW, 'now/d', ''), [12, 0, 'now/d']);
  assert.deepEqual(span(NOW, 'now-5d/d', ''), [132, 0, 'now-5d/d']);
  assert.deepEqual(span(NOW - 3 * HOUR, '1h', ''), [4, 3, 'last 1h']);
  assert.deepEqual(span(NOW, 'now/d', '1d/d').slice(0, 2).map(Math.round), [36, 12]);
  assert.throws(() => span(NOW, '', 'x'), /timeShift “x” is invalid/);
});

const STEPS = { startMs: 0, stepMs: 10e3, count: 3 };
const result = (query, series, isHeatmap) =>
  resultOf(
    { refId: 'A', expr: 'the query', legend: '', format: 'time_series', at: STEPS, maxSeries: 10, ...query },
    { resultType: 'matrix', result: series },
    isHeatmap,
  );
const columns = ({ fields }) => Object.fromEntries(fields.map(({ name, values }) => [name, values]));
const namesOf = (frames) => frames.map((frame) => nameOf(frame.fields[1], frame, frames));

test('series get a value or null at every step, and Grafana’s names', () => {
  const [frame] = framesOf([
    result({}, [
      {
        metric: {},
        values: [
          [0, 'NaN'],
          [20, '-Inf'],
        ],
      },
    ]),
  ]);
  assert.deepEqual(columns(frame), { Time: [0, 10e3, 20e3], Value: [Number.NaN, null, -Infinity] });
  const names = (legend, ...all) =>
    namesOf(
      framesOf([
        result(
          { legend },
          all.map((metric) => ({ metric, values: [] })),
        ),
      ]),
    );
  const up = { __name__: 'up', job: 'a', zone: 'z' };
  assert.deepEqual(names('', up, {}), ['up{job="a", zone="z"}', 'the query']);
  assert.deepEqual(names('{{ job }}/{{constructor}}', up), ['a/']);
  assert.deepEqual(names('{{{{job}}}}', up), ['}}']);
  assert.deepEqual(names('__auto', { job: 'a' }, { job: 'b' }), ['a', 'b']);
  assert.deepEqual(names('__auto', { job: 'a' }, { zone: 'b' }), ['{job="a"}', '{zone="b"}']);
  assert.deepEqual(names('__auto', { __name__: 'up' }), ['up']);
  assert.deepEqual(names('__auto', up), ['{__name__="up", job="a", zone="z"}']);
  assert.deepEqual(names('__auto', up, { ...up, job: 'b' }), ['{job="a"}', '{job="b"}']);
});

test('a table has a column for each label, and one for the values of its query', () => {
  const series = [
    { metric: { job: 'a' }, value: [5, '1'] },
    { metric: { zone: 'z' }, value: [5, '2'] },
  ];
  const table = (refId, found) => result({ refId, format: 'table', at: 5e3 }, found);
  assert.deepEqual(framesOf([table('A', series)]).map(columns), [
    { Time: [5e3, 5e3], job: ['a', ''], zone: ['', 'z'], Value: [1, 2] },
  ]);
  assert.deepEqual(
    framesOf([table('A', series), table('B', [])]).map(({ fields }) => fields.at(-1).name),
    ['Value #A', 'Value #B'],
  );
  assert.deepEqual(framesOf([table('A', [])]), []);
});

test('a heatmap gets the count of each bucket', () => {
  const counts = (frames) => frames.map(({ fields: [, field] }) => [field.labels.le, field.values[0]]);
  const classic = Object.entries({ '+Inf': '9', 10: '7', 2.5: '3' }).map(([le, count]) => ({
    metric: { le },
    values: [[0, count]],
  }));
  assert.deepEqual(counts(framesOf([result({ format: 'heatmap' }, classic)])), [
    ['2.5', 3],
    ['10', 4],
    ['+Inf', 2],
  ]);
  const native = [
    {
      metric: {},
      histograms: [
        [
          0,
          {
            buckets: [
              [0, '1', '2', '5'],
              [0, '8', '16', '1'],
            ],
          },
        ],
      ],
    },
  ];
  assert.deepEqual(counts(framesOf([result({}, native, true)])), [
    ['1', 0],
    ['2', 5],
    ['8', 0],
    ['16', 1],
  ]);
  assert.throws(() => result({}, native, false), /native histograms/);
});

const at = (title, x, y, w, h, more) => ({ title, type: 'stat', gridPos: { x, y, w, h }, ...more });
const row = (title, y, more) => at(title, 0, y, 24, 1, { type: 'row', ...more });
const model = (file) => modelOf(JSON.stringify(file));
const place = (json, { x, y, w, h }) => `${json.title} ${x},${y} ${w}x${h}`;
const outline = ({ sections }) =>
  sections.map(({ row, panels }) => [row?.json.title, ...panels.map(({ json, box }) => place(json, box))]);

test('panels belong to their rows, and move up until they touch', () => {
  const found = model({
    dashboard: {
      panels: [
        at('c', 20, 30, 8, 2, { id: 7 }),
        at('a', 0, 3, 12, 4, { id: 7 }),
        at('b', 6, 3, 12, 2),
        row('Open', 20),
        row('Shut', 40, { collapsed: true, panels: [at('d', 0, 99, 6, 3)] }),
        at('copy', 0, 50, 6, 3, { repeatPanelId: 7 }),
      ],
    },
  });
  assert.deepEqual(outline(found), [
    [undefined, 'a 0,0 12x4', 'b 6,4 12x2'],
    ['Open', 'c 16,0 8x2'],
    ['Shut', 'd 0,0 6x3'],
  ]);
  const panels = found.sections.flatMap((section) => section.panels);
  assert.deepEqual(
    panels.map(({ path }) => path),
    ['/panels/1', '/panels/2', '/panels/0', '/panels/4/panels/0'],
  );
  assert.equal(new Set(panels.map(({ id }) => id)).size, 4);
  assert.deepEqual(outline(modelOf(sourceOf(found))), outline(found));
});

test('old rows are laid out by their spans and heights', () => {
  const panels = [{ title: 'a', span: 8 }, { title: 'b' }, { title: 'c', span: 6 }];
  const rows = [
    { title: 'R', height: '100px', panels },
    { title: 'S', panels: [{ title: 'd', span: 3 }] },
  ];
  assert.deepEqual(outline(model({ rows })), [
    [undefined, 'a 0,0 16x3', 'b 16,0 8x3', 'c 0,3 12x3', 'd 0,6 6x7'],
  ]);
  const titled = model({ rows: [rows[0], { ...rows[1], collapse: true }] });
  assert.equal(titled.sections[1].panels[0].path, '/rows/1/panels/0');
  const written = JSON.parse(sourceOf(titled));
  assert.deepEqual(
    [written.rows, written.panels.at(-1).collapsed, written.panels.at(-1).panels.length],
    [undefined, true, 1],
  );
});

test('panels and rows are repeated, within a bound', () => {
  const values = (count) =>
    binding(
      Array.from({ length: count }, (_, index) => `v${index}`),
      { isMulti: true },
    );
  const layout = (count, ...panels) =>
    layoutOf(model({ panels }).sections, scopeOf({ v: values(count), w: values(count) }));
  const places = ({ sections }) =>
    sections.map(({ instances }) =>
      instances.map(({ panel, scope, box }) => place({ title: interpolate(panel.json.title, scope) }, box)),
    );
  assert.deepEqual(
    places(layout(3, at('$v', 0, 0, 6, 2, { repeat: 'v', maxPerRow: 2 }), at('z', 0, 2, 24, 1))),
    [['v0 0,0 12x2', 'v1 12,0 12x2', 'v2 0,2 12x2', 'z 0,4 24x1']],
  );
  assert.deepEqual(places(layout(2, at('$v', 3, 0, 6, 2, { repeat: 'v', repeatDirection: 'v' }))), [
    ['v0 3,0 6x2', 'v1 3,2 6x2'],
  ]);
  assert.deepEqual(places(layout(2, row('$v', 0, { repeat: 'v' }), at('$v', 0, 1, 6, 2))), [
    ['v0 0,0 6x2'],
    ['v1 0,0 6x2'],
  ]);
  assert.deepEqual(layout(MAX_REPEATS, at('p', 0, 0, 6, 2, { repeat: 'v' })).cut, []);
  const nested = layout(500, row('r', 0, { repeat: 'v' }), at('p', 0, 1, 6, 2, { repeat: 'w' }));
  const keys = nested.sections.flatMap(({ instances }) => instances.map(({ key }) => key));
  assert.deepEqual(
    [nested.cut, keys.length <= MAX_COPIES, new Set(keys).size],
    [['v', 'w'], true, keys.length],
  );
});

test('panels are moved, resized, added and removed, and unknown keys survive', () => {
  const panels = [
    at('a', 0, 0, 12, 4, { id: 1, odd: [1] }),
    at('b', 12, 0, 12, 4, { id: 2 }),
    at('c', 0, 4, 12, 6, { id: 3 }),
    row('R', 10, { id: 4 }),
  ];
  const start = model({ meta: { x: 1 }, dashboard: { title: 'T', unknown: { a: null }, panels } });
  const first = (changed) => outline(changed)[0].slice(1);
  assert.deepEqual(first(edit.withBox(start, 1, { x: 0, y: 0, w: 12, h: 4 })), first(start));
  assert.deepEqual(first(edit.withBox(start, 1, { x: 0, y: 0, w: 13, h: 4 })), [
    'a 0,0 13x4',
    'c 0,4 12x6',
    'b 12,4 12x4',
  ]);
  assert.deepEqual(first(edit.withStep(start, 1, 1)), ['c 0,0 12x6', 'b 12,0 12x4', 'a 0,6 12x4']);
  assert.deepEqual(first(edit.withStep(edit.withStep(start, 1, 1), 1, -1)), first(start));
  assert.deepEqual(outline(edit.withStep(start, 3, 1))[1], ['R', 'c 0,0 12x6']);
  assert.deepEqual(first(edit.withoutPanel(start, 1)), ['c 0,0 12x6', 'b 12,0 12x4']);
  assert.equal(first(edit.withDuplicate(start, edit.panelOf(start, 3))).at(-1), 'c 12,4 12x6');
  const chart = {
    queries: ['up', 'x'],
    shape: 'lines',
    unit: 'ratio',
    stacked: true,
    logarithmic: false,
    step: '30s',
  };
  const { meta, dashboard } = JSON.parse(sourceOf(edit.withNewPanel(start, panelOfChart(chart, 'n'))));
  assert.deepEqual([meta, dashboard.unknown, dashboard.panels[0].odd], [{ x: 1 }, { a: null }, [1]]);
  const { id, targets, interval, fieldConfig } = dashboard.panels[3];
  assert.deepEqual(
    [
      id,
      targets.map(({ refId }) => refId),
      interval,
      fieldConfig.defaults.unit,
      fieldConfig.defaults.custom.stacking.mode,
    ],
    [5, ['A', 'B'], '30s', 'percentunit', 'normal'],
  );
});

test('a new title or query doesn’t convert a panel of an old type', () => {
  const old = { type: 'graph', title: 'a', yaxes: [] };
  const converted = { type: 'timeseries', title: 'a', options: {} };
  const changed = (change) => edit.withConvertedChange(old, converted, { ...converted, ...change });
  assert.deepEqual(changed({ title: 'b', targets: [] }), { ...old, title: 'b', targets: [] });
  assert.equal(changed({ options: { a: 1 } }).type, 'timeseries');
});

test('a saved chart’s query can end with a comment', () => {
  const { targets } = panelOfChart({ queries: ['boot # when'], shape: 'lines', unit: 'time' }, '');
  assert.equal(targets[0].expr, '(boot # when\n) * 1000');
});

test('only http, https and relative links have an address', () => {
  const added = [new URLSearchParams('var-a=1&from=now-1h'), new URLSearchParams('tenant=t')];
  const address = (given) => addressOf(given, 'http://node/q/dashboards?uid=x', ...added);
  for (const given of [
    'javascript:alert(1)',
    ' JaVa\nscript:alert(1)',
    'data:text/html,x',
    'blob:http://node/1',
    '',
    'http://[',
  ])
    assert.equal(address(given), undefined, given);
  assert.equal(address('/d/abc/slug?var-a=2'), './dashboards?uid=abc&var-a=2&from=now-1h&tenant=t');
  assert.equal(address('https://wiki.example/x'), 'https://wiki.example/x?var-a=1&from=now-1h');
});

test('a resource is read from its spec, and written back into it', () => {
  const file = {
    kind: 'Dashboard',
    metadata: { name: 'x' },
    spec: { title: 'a', panels: [{ type: 'text' }] },
  };
  const model = modelOf(JSON.stringify(file));
  assert.equal(model.sections[0].panels[0].path, '/panels/0');
  const { metadata, spec } = JSON.parse(sourceOf(edit.withSettings(model, { title: 'b' })));
  assert.deepEqual([metadata, spec.title, spec.panels.length], [file.metadata, 'b', 1]);
});

test('a library panel is shown by its model, and stays a reference until it is edited', () => {
  const libraryPanel = { uid: 'u', name: 'L' };
  const element = { uid: 'u', model: { id: 9, type: 'stat', gridPos: { w: 3 }, libraryPanel } };
  const reference = { id: 4, gridPos: { x: 0, y: 0, w: 12, h: 8 }, libraryPanel };
  for (const __elements of [{ u: element }, [element]]) {
    const model = modelOf(JSON.stringify({ __elements, panels: [reference] }));
    const { path, json, box } = edit.panelOf(model, 4);
    assert.deepEqual([path, json.type, box.w], ['/panels/0', 'stat', 12]);
    assert.deepEqual(JSON.parse(sourceOf(model)).panels, [reference]);
    const edited = edit.withPanelJson(model, 4, { ...json, title: 'Mine' });
    assert.deepEqual(JSON.parse(sourceOf(edited)).panels, [
      { id: 4, type: 'stat', title: 'Mine', gridPos: reference.gridPos },
    ]);
  }
});

test('a saved chart writes the name of a metric before its labels', () => {
  const legendOf = (hasNames) =>
    panelOfChart({ queries: ['up'], shape: 'lines', unit: 'plain', hasNames }, '').targets[0].legendFormat;
  assert.deepEqual([legendOf(true), legendOf(false)], ['', '__auto']);
});

test('a target for Tempo keeps its step, and its variables stay within their strings', () => {
  const target = { queryType: 'traceql', query: '{ name =~ "$name" } | count_over_time()' };
  const scope = scopeOf({ name: binding(['a"b', 'c.d'], { isMulti: true }) });
  const of = (more) => queriesOf({ targets: [{ ...target, ...more }] }, scope, last(24 * HOUR), 'UTC', 900);
  assert.equal(of({})[0].expr, String.raw`{ name =~ "(a\"b|c\\.d)" } | count_over_time()`);
  assert.deepEqual([of({})[0].at.stepMs, of({ step: '10s' })[0].at.stepMs], [300e3, 10e3]);
  assert.deepEqual(
    of({ metricsQueryType: 'instant' }).map(({ at, traced }) => [traced.fromMs, at]),
    [[NOW - 24 * HOUR, NOW]],
  );
  assert.deepEqual(of({ queryType: 'serviceMap' }), []);
  assert.deepEqual(withQueryText({ refId: 'A', expr: 'up' }, target.query), { refId: 'A', ...target });
  assert.deepEqual(withQueryText({ refId: 'A', ...target }, 'up'), { refId: 'A', expr: 'up' });
});

test('names that differ stay different when they are shortened', async () => {
  const { shortenedApart } = await loaderOf('.')('series');
  const [head, tail] = ['a'.repeat(60), 'z'.repeat(60)];
  for (const names of [
    [1, 2, 10, 11].map((number) => `${head}-${number}-${tail}`),
    ['00', '01', '10', '11'].map(([first, second]) => `${head}${first}${head}${second}${tail}`),
    [head, `${head}a`, `${head}aa`, 'short'],
  ])
    for (const max of [6, 12, 40]) {
      const short = shortenedApart([...names, names[0]], () => max);
      assert.equal(new Set(short).size, names.length, short.join(' '));
      assert.equal(short[0], short.at(-1));
      assert.ok(
        short.every((name) => name.length <= max),
        short.join(' '),
      );
    }
});
