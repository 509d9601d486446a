// The modules in src/logs that need neither a browser nor a node.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loaderOf } from './load.mjs';

const load = loaderOf('logs');
const { completionsAt } = await load('completion');
const { fieldsOf, traceOf } = await load('fields');
const { recordsOf } = await load('files');
const { highlightsOf } = await load('highlights');
const { inOrder, linesOf, rfc3339 } = await load('lines');
const logql = await load('logql');
const { queryForRule, queryForTrace } = await load('related');
const { Rows } = await load('rows');
const { piecesOf, prettyJson } = await load('text');

const line = (text, stream = {}, structuredMetadata = {}) =>
  linesOf([{ stream, values: [['1800000000123456789', text, { structuredMetadata }]] }])[0];
const TRACE = '4bf92f3577b34da6a3ce929d0e0e4736';
const SPAN = '00f067aa0ba902b7';

test('an exclusion after `drop` is not read as a matcher of the dropped label', () => {
  const query = '{a="b"} | line_format "{{.c}}" | drop c';
  assert.equal(logql.withLineFilter(query, '!= "x"'), `${query} |= "" != "x"`);
  assert.equal(logql.withLineFilter(query, '|= "x"'), `${query} |= "x"`);
});

test('times keep their nanoseconds', () => {
  const values = ['1800000000000000002', '1800000000000000001', '1800000000000000003'].map((at) => [at, at]);
  const lines = inOrder(linesOf([{ stream: {}, values }]), 'newest-first');
  assert.deepEqual(
    lines.map(({ timeNs }) => rfc3339(timeNs).slice(10)),
    ['T08:00:00.000000003Z', 'T08:00:00.000000002Z', 'T08:00:00.000000001Z'],
  );
});

test('a filter goes where the index can serve it, with the parser that it needs', () => {
  for (const [query, source, name, isKept, expected] of [
    [logql.ALL_LINES, 'label', 'host', true, '{host="v"}'],
    ['{a="b", host=~"v|w"} |= "}"', 'label', 'host', true, '{a="b", host="v"} |= "}"'],
    ['{host="v"}', 'label', 'host', false, '{service_name=~".+", host!="v"}'],
    ['{a="b"} |= "| json" | json', 'metadata', 'id', true, '{a="b"} |= "| json" | id="v" | json'],
    ['{a="b"} # note', 'json', 'id', false, '{a="b"} | json | id!="v" # note'],
    ['({a="b"} | logfmt | x="1")', 'logfmt', 'id', true, '({a="b"} | logfmt | x="1" | id="v")'],
    ['{a="b"} | json x="y"', 'json', 'id', true, '{a="b"} | json x="y" | json | id="v"'],
  ])
    assert.equal(logql.withFilter(query, { name, value: 'v', source }, isKept), expected);
  assert.equal(logql.quoted('"\\\n\u202e\ud83d\u{e0001}'), '"\\"\\\\\\n\\u202e\ufffd\\U000e0001"');
});

test('the search field takes words, phrases and exclusions, and no syntax', () => {
  assert.equal(
    logql.withSearch('{a="b"} | json', 'a.b "c d" -e 500 "'),
    String.raw`{a="b"} |= anywhere("a.b") |= anywhere("c d") !~ "(?i)e" |= anywhere("500") |= anywhere("\"") | json`,
  );
  assert.equal(logql.withSearch('{a="b"} | decolorize', 'a'), '{a="b"} | decolorize |~ "(?i)a"');
});

test('a pasted option is no exclusion, and a pasted phrase loses its quotes', () => {
  assert.equal(
    logql.withSearch('{a="b"}', '--fail “c d” "id",'),
    '{a="b"} |= anywhere("--fail") |= anywhere("c d") |= anywhere("id")',
  );
  assert.deepEqual(logql.exclusionsIn('code -1 --fail "-2" -'), ['-1']);
});

test('a filter of metadata is added only once', () => {
  const once = logql.withMetadataFilter('{a="b"} | json', 'c="d"');
  assert.equal(logql.withMetadataFilter(once, 'c="d"'), once);
});

test('the log query is found within a rule', () => {
  for (const [expression, expected] of [
    ['sum by (a) (rate({a="b"} |= ")[" [5m])) > 1', '{a="b"} |= ")["'],
    ['rate({a="b"}[5m] offset 1h |= "x")', '{a="b"} |= "x"'],
    ['rate(({a="b"} | (x>1 or y="2")) [5m])', '{a="b"} | (x>1 or y="2")'],
    ['max_over_time({a="b"} | json # c\n | unwrap bytes(n) | __error__="" [1m])', '{a="b"} | json'],
    ['vector(1)', undefined],
  ]) {
    assert.equal(logql.logQueryIn(expression), expected);
    assert.ok(logql.isMetricQuery(expression));
  }
  assert.ok(!logql.isMetricQuery('# sum\n({a="b"})'));
  assert.equal(queryForRule('sum by (x) (rate({a="b"} | json [1m]))', { x: '1' }), '{a="b"} | json | x="1"');
});

test('the place of an error counts characters, where the node counts bytes', () => {
  const place = logql.errorPlace('parse error at line 2, col 9: unexpected b\n', '#\n{a="é" b}');
  assert.deepEqual(place, { at: 9, line: 2, column: 8, reason: 'unexpected b' });
});

test('completions depend on the place', async () => {
  const known = {
    labels: async (selector) => [`label of ${selector}`],
    labelValues: async (name) => [`"${name}"`],
    fields: () => new Map([['status', ['200']]]),
  };
  const at = async (query) =>
    (await completionsAt(query, query.length, false, known))?.options.map(({ label }) => label);
  assert.deepEqual(await at('{a="b", c=~"d", ho'), ['label of {a="b"}']);
  assert.deepEqual(await at('{host="w'), ['\\"host\\"']);
  assert.deepEqual(await at('{a="b"} | json | status="'), ['200']);
  assert.ok((await at('{a="b"} | ')).includes('logfmt'));
  assert.ok((await at('sum(ra')).includes('rate'));
  assert.deepEqual(await at('sum by (a, '), ['status']);
  for (const query of ['{a="b"}', '{a="b"} |= "er', '{a="b"} | json != "', '{a="b"} # ra'])
    assert.equal(await at(query), undefined, query);
});

const marked = (query, text) =>
  piecesOf(text, highlightsOf(query), false).flatMap(({ text, isMatch }) => (isMatch ? [text] : []));

test('matches are marked, and no expression makes the browser hang', () => {
  assert.deepEqual(marked('{a="x"} |= "a." or `b` != "c"', 'x a. ab c'), ['a.', 'b']);
  assert.deepEqual(marked('{} |~ `(?i)ERR.*\\d+\\-ms`', 'err took 120-ms'), ['err', '120-ms']);
  assert.deepEqual(marked('{} |~ `\\d+\\.\\d+\\.\\d+\\.\\d+`', 'from 192.168.100.200'), ['192.168.100.200']);
  for (const regex of [
    '(a+)+b',
    '(a|a)*b',
    `${'a*'.repeat(9)}b`,
    `${'a?'.repeat(40)}b`,
    `${'(a|a)'.repeat(40)}b`,
    'a*a*b',
  ])
    assert.deepEqual(marked(`{} |~ "${regex}"`, 'a'.repeat(2_000)), []);
});

test('colours are kept, and whatever else is invisible is named', () => {
  const shown = (text, keepsBreaks = false) =>
    piecesOf(text, [], keepsBreaks).map(({ text, colour, isControl }) =>
      isControl ? `<${text}>` : (colour ?? '') + text,
    );
  assert.deepEqual(shown('\x1b[31;47ma\x1b[38;2;1;31;0mb\x1b[8;92mc\x1b[m\x1b[2J'), [
    '1a',
    'b',
    '2c',
    '<\\e>',
    '[2J',
  ]);
  assert.deepEqual(shown('a\r\u202eb\n'), ['a', '<\\r>', '<U+202E>', 'b', '<↵>']);
  assert.deepEqual(shown('ad\u200dmin 👩\u200d💻'), ['ad', '<U+200D>', 'min 👩\u200d💻']);
  assert.equal(shown('a\r\nb', true).join(''), 'a\nb');
});

test('fields have the names that LogQL gives them, and numbers keep their digits', () => {
  const pairs = (...given) => fieldsOf(line(...given)).map(({ name, value }) => `${name}=${value}`);
  const json = '{"a b":{"c":12345678901234567890,"d":[{"e":1}],"f":{}},"1":"\\"","host":"x","n":null}';
  assert.deepEqual(pairs(json, { host: 'h' }), [
    'host=h',
    'a_b_c=12345678901234567890',
    '_1="',
    'host_extracted=x',
  ]);
  assert.deepEqual(pairs('GET a.b=1 msg="x y=\\"z\\"" e= constructor=2'), [
    'a_b=1',
    'msg=x y="z"',
    'constructor=2',
  ]);
  assert.equal(prettyJson('{"a":[1.0,{}],"a":"{,"}'), '{\n  "a": [\n    1.0,\n    {}\n  ],\n  "a": "{,"\n}');
});

test('a line leads to its trace', () => {
  const both = { trace: TRACE, span: SPAN };
  assert.deepEqual(traceOf(line('', {}, { trace_id: TRACE, span_id: SPAN })), both);
  assert.deepEqual(
    traceOf(line(`{"trace":{"id":"${TRACE}"},"parentSpanId":"${'1'.repeat(16)}","spanId":"${SPAN}"}`)),
    both,
  );
  assert.deepEqual(traceOf(line(`got traceparent: 00-${TRACE}-${SPAN}-01`)), both);
  assert.deepEqual(traceOf(line(`traceID=${SPAN}`)), { trace: SPAN.padStart(32, '0') });
  assert.deepEqual(traceOf(line(`[Trace-Id: ${TRACE.toUpperCase()}] done`)), { trace: TRACE });
  for (const text of [`trace_id=${'0'.repeat(32)}`, `md5=${TRACE}`, 'trace_id=abc'])
    assert.equal(traceOf(line(text)), undefined);
});

test('a span without lines of its own leads to those of its trace in its service', async () => {
  const services = async (query) => (query.includes(`| trace_id="${TRACE}"`) ? ['shop'] : []);
  assert.equal(
    await queryForTrace({ trace: TRACE, span: SPAN, service: 'shop' }, { services, rangeMs: 1e3 }),
    `{service_name="shop"} | trace_id="${TRACE}"`,
  );
});

test('files keep a line from running in a spreadsheet or a terminal', () => {
  const lines = [line('=1+1\n\x1b[31m@a "b"\x07', { a: 'b' })];
  const time = '2027-01-15T08:00:00.123456789Z';
  assert.equal(recordsOf(lines, 'text').join(''), `${time} =1+1\n\t@a "b"‹U+0007›\n`);
  assert.equal(JSON.parse(recordsOf(lines, 'json')[1]).text, lines[0].text);
  assert.ok(recordsOf(lines, 'csv')[1].startsWith(`${time},unknown,"{a=""b""}","{}","'=1+1\n`));
});

test('rows keep their measured heights when others are put before them', () => {
  const [a, b, c] = [{}, {}, {}];
  const rows = new Rows(10);
  rows.setItems([a, b]);
  assert.deepEqual([rows.measure(0, [50, 10]), rows.measure(0, [50, 0])], [true, false]);
  rows.setItems([c, a, b]);
  assert.deepEqual([rows.topOf(2), rows.topOf(3), rows.at(59), rows.at(60), rows.at(999)], [60, 70, 1, 2, 2]);
});
