// The modules in src/traces that need neither a browser nor a node.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { loaderOf } from './load.mjs';
import { deep, failed, IDS, odd, skewed, spanId, trace, wide } from './trace_data.mjs';

const load = loaderOf('traces');
const { criticalPathOf } = await load('critical_path');
const { exemplarsOf, keepsUnit, MAX_MARKERS, spaced } = await load('exemplars');
const { matchesOf } = await load('find');
const { BOX, layoutOf } = await load('graph_layout');
const { pastedTraceId } = await load('ids');
const { spansOf, valueText } = await load('otlp');
const { MIN_FOLDED, revealing, rowsOf } = await load('rows');
const { graphQueries, MAX_CALLS, MAX_SERVICES, serviceGraphOf } = await load('span_metrics');
const { coveredSteps, touchedSteps } = await load('timeline');
const { traceQlOf } = await load('traceql');
const { lengthOf, treeOf } = await load('tree');
const { fitted, halved, viewOf, within } = await load('zoom');
const { boundUnitOf, formatValue, rateText, unitOf } = await loaderOf('.')('units');
const { fromText } = await loaderOf('.')('matrix');
const { isTraceMetrics, traceMetricsUrl, traceSeriesOf } = await loaderOf('.')('trace_metrics');

const START_MS = 1_800_000_000_000;
const grown = (resourceSpans) => treeOf(spansOf(resourceSpans));
/** Each row is `[id, parent, fromMs, toMs, more]`. */
const small = (...rows) =>
  grown(
    trace(
      IDS.odd,
      START_MS,
      rows.map(([id, parent, ...rest]) => [id, parent, 's', 'op', ...rest]),
    ),
  );
const outline = ({ roots }, toggled = new Set()) =>
  rowsOf(roots, toggled).map(
    ({ depth, folded, node }) => `${depth} ${folded ? `${folded.length}×` : ''}${node.span.name}`,
  );

test('times keep their nanoseconds', () => {
  const brief = grown(odd(START_MS)).byKey.get(spanId(2));
  assert.deepEqual([brief.start, brief.end, brief.span.durationNs], [1_000_000, 1_000_007, 7]);
});

test('absent fields have defaults, and enums may be names', () => {
  const named = { kind: 'SPAN_KIND_SERVER', status: { code: 'STATUS_CODE_ERROR' }, startTimeUnixNano: '5' };
  const spans = spansOf([{}, { scopeSpans: [{}, { spans: [{ parentSpanId: spanId(0) }, named] }] }]);
  assert.deepEqual(
    spans.map(({ service, kind, status, parentId, durationNs }) => [
      service,
      kind,
      status,
      parentId,
      durationNs,
    ]),
    [
      ['unknown_service', 'unspecified', 'unset', undefined, 0],
      ['unknown_service', 'server', 'error', undefined, 0],
    ],
  );
  assert.deepEqual(treeOf([]).roots, []);
});

test('values are shown exactly, down to a limited depth', () => {
  const list = (...values) => ({ arrayValue: { values } });
  const map = { kvlistValue: { values: [{ key: 'k', value: { boolValue: false } }] } };
  assert.equal(
    valueText(list({ intValue: '9007199254740993' }, { stringValue: 'a"' }, map)),
    '[9007199254740993, "a\\"", {k: false}]',
  );
  let nested = list();
  for (let depth = 0; depth < 100_000; depth++) nested = list(nested);
  assert.match(valueText(nested), /^\[{17}…\]{17}$/);
});

test('own time excludes overlapping children once, and only within the span', () => {
  const { roots } = small(
    [1, 0, 10, 110],
    [2, 1, 0, 20],
    [3, 1, 30, 60],
    [4, 1, 40, 50],
    [5, 1, 100, 200],
    [6, 1, 300, 400],
  );
  assert.equal(roots[0].ownNs, 50e6);
});

test('every span appears once, whatever its parent is', () => {
  const tree = small(
    [1, 0, 5, 9],
    [2, 9, 0, 1],
    [3, 4, 2, 3],
    [4, 3, 1, 3],
    [5, 3, 0, 3],
    [6, 6, 3, 4],
    [1, 1, 6, 7],
  );
  assert.deepEqual(
    rowsOf(tree.roots, new Set()).map(({ key, depth, node }) => [
      key.replace(/^0+/, ''),
      depth,
      node.detached,
    ]),
    [
      ['1', 0, undefined],
      ['1-2', 1, undefined],
      ['2', 0, 'missing parent'],
      ['4', 0, 'cycle'],
      ['3', 1, undefined],
      ['5', 2, undefined],
      ['6', 0, 'cycle'],
    ],
  );
});

const [SERVER, CLIENT, CONSUMER] = [{ kind: 2 }, { kind: 3 }, { kind: 5 }];

test('a server that shares the id of its client is its child, and has the children', () => {
  assert.deepEqual(outline(grown(skewed(START_MS))), ['0 call', '1 serve', '2 query']);
});

// A test of the crate `search` reads the same cases. Each has the index of every span's parent.
const sharing = JSON.parse(readFileSync(new URL('shared_ids.json', import.meta.url)));
for (const { name, spans, shown } of sharing)
  test(`shared ids: ${name}`, () => {
    const kinds = { client: CLIENT, server: SERVER };
    const rows = spans.map(([kind, id, parent], at) => [id, parent, at, at + 1, kinds[kind]]);
    const nodes = [...small(...rows).byKey.values()];
    assert.deepEqual(
      nodes.map(({ parent }) => (parent ? nodes.indexOf(parent) : null)),
      shown,
    );
  });

test('the range of a TraceQL metrics query has at least one step', () => {
  const startOf = (params) => new URLSearchParams(traceMetricsUrl('', params).split('?')[1]).get('start');
  const ranges = [{ end: 60, step: 15 }, { end: 90, step: 15 }, { end: 60 }];
  assert.deepEqual(
    ranges.map((range) => startOf({ start: 60, ...range })),
    ['45', '60', '60'],
  );
});

test('only times that one clock cannot explain count as skew', () => {
  const skewMs = (fromMs, child = SERVER, parent = CLIENT, service = 'b') => {
    const rows = [
      [1, 0, 'a', 'call', 0, 100, parent],
      [2, 1, service, 'serve', fromMs, fromMs + 50, child],
    ];
    return (grown(trace(IDS.odd, START_MS, rows)).byKey.get(spanId(2)).skewNs ?? 0) / 1e6;
  };
  assert.deepEqual([skewMs(-3_000), skewMs(600), skewMs(-20, {}, {})], [-3_000, 500, -20]);
  const plausible = {
    rounded: skewMs(-1),
    outlasting: skewMs(90),
    afterTimeout: skewMs(600, SERVER, { ...CLIENT, error: 'timeout' }),
    asynchronous: skewMs(600, {}, {}),
    polling: skewMs(-3_000, CONSUMER, {}),
    sameProcess: skewMs(-20, {}, {}, 'a'),
  };
  for (const [name, ms] of Object.entries(plausible)) assert.equal(ms, 0, name);
});

test('a search within a trace needs every word, in any field', () => {
  const { roots } = grown(failed(START_MS));
  const names = (nodes) => [...nodes].map(({ span }) => span.name);
  for (const search of ['DECLINED', 'status_code=502', 'exception.type=declined', 'web-1 ann lee', spanId(6)])
    assert.deepEqual(names(matchesOf(roots, search).nodes), ['POST /charge'], search);
  assert.deepEqual(names(matchesOf(roots, 'frontend status=error').nodes), ['POST /checkout', 'charge']);
  assert.deepEqual(names(matchesOf(roots, 'postgresql').ancestors), [
    'GET /cart',
    'get cart',
    'POST /checkout',
  ]);
  for (const search of ['', ' ', '.*', 'cart declined']) assert.equal(matchesOf(roots, search).nodes.size, 0);
  assert.equal(matchesOf(grown(deep(START_MS)).roots, 'step').nodes.size, 10_000);
});

test('a zoom stays within the trace, and cuts the bars', () => {
  const part = (start, end) => ({ start, end });
  for (const text of ['', 'a-b', '-5-7', '0-99999999']) assert.deepEqual(viewOf(text, 1e6), part(0, 1e6));
  assert.deepEqual(viewOf('', 0), part(0, 0));
  assert.deepEqual(viewOf('5000-5000', 1e6), part(4_500, 5_500));
  assert.deepEqual(fitted(part(9e5, 12e5), 1e6), part(7e5, 1e6));
  assert.deepEqual(halved(part(0, 100), part(90, 95)), part(50, 100));
  assert.deepEqual(halved(part(0, 100), part(200, 300)), part(25, 75));
  assert.deepEqual(
    within([part(0, 10), part(5, 12), part(15, 15), part(18, 40), part(21, 21)], part(10, 20)),
    [part(0, 2), part(5, 5), part(8, 10)],
  );
});

test('the first error is where a failure began', () => {
  assert.deepEqual(
    grown(failed(START_MS)).errors.map(({ span }) => span.name),
    ['POST /charge', 'charge', 'POST /checkout'],
  );
  const error = { error: 'no' };
  const skewed = small([1, 0, 0, 5, error], [2, 1, 1, 9, error], [3, 1, 2, 8, error]);
  assert.deepEqual(
    skewed.errors.map(({ key }) => Number(key)),
    [3, 2, 1],
  );
});

// A test of `quorate traces show` reads the same cases.
const paths = JSON.parse(readFileSync(new URL('critical_paths.json', import.meta.url)));
for (const { name, spans, path } of paths)
  test(`the critical path: ${name}`, () => {
    const firstMs = Math.min(...spans.map(([, , fromMs]) => fromMs));
    const found = [...criticalPathOf(small(...spans))].map(([{ key }, own]) => [
      Number(key),
      own.map(({ start, end }) => [start, end].map((ns) => firstMs + ns / 1e6)),
    ]);
    assert.deepEqual(Object.fromEntries(found), path);
  });

test('alike siblings are folded, but not with those that failed', () => {
  const siblings = (count) =>
    small([1, 0, 0, 50], ...Array.from({ length: count }, (_, n) => [n + 2, 1, n, n + 1]));
  assert.equal(outline(siblings(MIN_FOLDED - 1)).length, MIN_FOLDED);
  assert.deepEqual(outline(siblings(MIN_FOLDED)), ['0 op', `1 ${MIN_FOLDED}×op`]);
  const tree = grown(wide(START_MS));
  assert.deepEqual(outline(tree), ['0 import', '1 10998×item', '1 item']);
  const closed = new Set([spanId(1)]);
  assert.deepEqual(outline(tree, closed), ['0 import']);
  assert.equal(outline(tree, revealing(tree.roots, tree.byKey.get(spanId(500)), closed)).length, 11_001);
});

test('a chain or a cycle of 20,000 spans needs no stack', () => {
  const count = 20_000;
  for (const firstParent of [0, count]) {
    const rows = Array.from({ length: count }, (_, n) => [
      n + 1,
      n || firstParent,
      's',
      'op',
      n,
      2 * count - n,
      { error: 'no' },
    ]);
    const tree = grown(trace(IDS.deep, START_MS, rows));
    assert.equal(
      rowsOf(tree.roots, revealing(tree.roots, tree.errors[0], new Set([spanId(7)]))).at(-1).depth,
      count - 1,
    );
    assert.equal(lengthOf([...criticalPathOf(tree).values()].flat()), tree.durationNs);
  }
});

test('a bar shows every span, but own time only where it prevails', () => {
  const part = (start, end) => ({ start, end });
  assert.deepEqual(touchedSteps([part(1_000, 1_000), part(0, 1)], 1_000, 10), [part(0, 1), part(9, 10)]);
  assert.deepEqual(touchedSteps([part(0, 0)], 0, 10), [part(0, 1)]);
  const tree = grown(deep(START_MS));
  assert.deepEqual(touchedSteps([...tree.byKey.values()], tree.durationNs, 600), [part(0, 600)]);
  const brief = Array.from({ length: 10_000 }, (_, n) => part(n * 100, n * 100 + (n < 5_000 ? 30 : 80)));
  assert.deepEqual(coveredSteps([...brief, ...brief], 1e6, 600), [part(300, 600)]);
});

test('the form writes TraceQL with quoted names and values', () => {
  const written = (fields) =>
    traceQlOf({ service: '', operation: '', min: '', attributes: '', errors: '', ...fields });
  assert.equal(written({}).query, '{}');
  assert.equal(
    written({ service: 'a" } || { \\', operation: 'x\ny', min: '1.5 µs', errors: '1' }).query,
    String.raw`{ resource.service.name = "a\" } || { \\" && name = "x\ny" && duration >= 1.5us && status = error }`,
  );
  for (const [attributes, conditions] of [
    ['code=500', '(.code = 500 || .code = "500")'],
    ['code="500" zip=01234', '.code = "500" && .zip = "01234"'],
    [' span.a.b >= -1.5  resource.c!=d ', 'span.a.b >= -1.5 && resource.c != "d"'],
    ['ok=true', '(.ok = true || .ok = "true")'],
    ['url=/a?b=c} x-y=""', '.url = "/a?b=c}" && ."x-y" = ""'],
    [String.raw`"a \"b"="c \"d\""`, String.raw`."a \"b" = "c \"d\""`],
    [String.raw`path=~\d+ n!~5`, String.raw`.path =~ "\\d+" && .n !~ "5"`],
    ['parent.id=x "span.y"=z', '."parent.id" = "x" && ."span.y" = "z"'],
  ])
    assert.equal(written({ attributes }).query, `{ ${conditions} }`);
  for (const attributes of ['a', 'a=', '=b', 'a="b', 'a=b c', 'a==b', 'a>=', 'a=~'])
    assert.equal(written({ attributes }).invalid, 'attributes', attributes);
  for (const min of ['5', 'fast', '1s }']) assert.equal(written({ min }).invalid, 'min');
});

test('a pasted id is recognised', () => {
  for (const text of [
    ` ${IDS.odd.toUpperCase()}\n`,
    IDS.odd.slice(2),
    `traceparent: 00-${IDS.odd}-${spanId(1)}-01`,
  ])
    assert.equal(pastedTraceId(text), IDS.odd);
  for (const text of ['', '{}', `${IDS.odd}0`, '../a']) assert.equal(pastedTraceId(text), undefined);
});

const edgesOf = (text) => text.split(' ').map(([client, server]) => ({ client, server }));

test('the map has layers, and edges that end at their boxes and cross no other', () => {
  const edges = edgesOf('ab bc ac cb cd dd xy yx');
  const { boxes, routes, width, height } = layoutOf([...'dcbaxyz'], edges);
  const xs = [...new Set([...boxes.values()].map(({ x }) => x))].sort((a, b) => a - b);
  const layer = (name) => xs.indexOf(boxes.get(name).x);
  assert.deepEqual([...'axyz'].map(layer), [0, 0, 1, 0]);
  assert.ok(layer('b') > 0 && layer('c') > 0 && layer('b') !== layer('c') && layer('d') > layer('c'));
  const at = (point) =>
    [...boxes]
      .filter(
        ([, { x, y }]) =>
          point.x >= x && point.x <= x + BOX.width && point.y >= y && point.y <= y + BOX.height,
      )
      .map(([name]) => name);
  assert.equal(routes.size, edges.length - 1);
  for (const [{ client, server }, points] of routes) assert.deepEqual(points.flatMap(at), [client, server]);
  for (const [name, box] of boxes) {
    assert.deepEqual(at(box), [name]);
    assert.ok(box.y >= 0 && box.y + BOX.height <= height && box.x + BOX.width <= width);
  }
});

test('the map avoids a crossing', () => {
  const { boxes } = layoutOf([...'abcd'], edgesOf('ad bc'));
  assert.deepEqual([boxes.get('a').y, boxes.get('b').y], [boxes.get('d').y, boxes.get('c').y]);
});

const graphOf = (results) =>
  serviceGraphOf({
    ...Object.fromEntries(Object.keys(graphQueries(60)).map((name) => [name, []])),
    ...results,
  });
const call = (client, server, value) => ({ labels: { client, server }, value });

const spans = (service, kind, status, value) => ({
  labels: { service, span_kind: `SPAN_KIND_${kind}`, status_code: `STATUS_CODE_${status}` },
  value,
});

test('a service has the figures of its spans, and a database those of its clients', () => {
  const { services } = graphOf({
    calls: [call('user', 'shop', 1), call('shop', 'db', 6), call('user', 'db', 2)],
    failedCalls: [call('shop', 'db', 2)],
    peerLatency: [{ labels: { server: 'db' }, value: 0.1 }],
    spans: [
      spans('shop', 'SERVER', 'OK', 1),
      spans('shop', 'SERVER', 'ERROR', 1),
      spans('shop', 'CLIENT', 'OK', 7),
    ],
    requestLatency: [{ labels: { service: 'shop' }, value: 0.3 }],
  });
  assert.deepEqual(
    services.map(({ name, hasSpans, traffic }) => ({ name, hasSpans, traffic })),
    [
      { name: 'db', hasSpans: false, traffic: { perSecond: 8, errorRatio: 0.25, p95Seconds: 0.1 } },
      { name: 'shop', hasSpans: true, traffic: { perSecond: 2, errorRatio: 0.5, p95Seconds: 0.3 } },
      { name: 'user', hasSpans: false, traffic: undefined },
    ],
  );
});

test('failing jobs and unanswered calls count as errors', () => {
  const virtual = (client, server, value) => ({
    labels: { client, server, connection_type: 'virtual_node' },
    value,
  });
  const { services } = graphOf({
    calls: [call('cron', 'pay', 4), call('cron', 'bank', 2), call('user', 'web', 4)],
    failedCalls: [virtual('cron', 'pay', 3), virtual('cron', 'bank', 2), virtual('user', 'web', 1)],
    spans: [
      ...[
        spans('cron', 'CLIENT', 'ERROR', 6),
        spans('cron', 'INTERNAL', 'OK', 2),
        spans('pay', 'SERVER', 'OK', 1),
      ],
      ...[
        spans('web', 'SERVER', 'OK', 3),
        spans('web', 'SERVER', 'ERROR', 1),
        spans('web', 'INTERNAL', 'ERROR', 1),
      ],
    ],
  });
  assert.deepEqual(
    services.map(
      ({ name, traffic, work }) => `${name} ${traffic?.errorRatio ?? '-'} ${work?.errorRatio ?? '-'}`,
    ),
    ['bank 1 -', 'cron - 0.75', 'pay 0.75 -', 'user - -', 'web 0.25 1'],
  );
});

test('rates have no exponent', () => {
  assert.deepEqual([0, 1_500, 1, 0.5, 1 / 60, 6.1e-4, 1e-4].map(rateText), [
    '0/s',
    '1.5k/s',
    '1/s',
    '30/min',
    '1/min',
    '2.2/h',
    '8.64/day',
  ]);
  assert.equal(formatValue(6.1e-4, '/s'), '0.00061/s');
});

test('a large graph keeps its busiest part', () => {
  const calls = Array.from({ length: 10_000 }, (_, n) => call(`s${n % 100}`, `s${Math.floor(n / 100)}`, n));
  const graph = graphOf({ calls });
  assert.deepEqual(graph.omitted, { services: 100 - MAX_SERVICES, calls: 10_000 - MAX_CALLS });
  assert.ok(graph.calls.some(({ perSecond }) => perSecond === 9_999));
  assert.equal(
    layoutOf(
      graph.services.map(({ name }) => name),
      graph.calls,
    ).boxes.size,
    MAX_SERVICES,
  );
});

test('exemplars belong to a drawn series, and the highest get the markers', () => {
  const one = (labels, value) => ({ labels, value, timestamp: 1.5 });
  const found = [
    {
      seriesLabels: { job: 'a', le: '1' },
      exemplars: [one({ trace_id: 'a' }, '1'), one({ traceID: 'b' }, '3'), one({}, '+Inf')],
    },
    {
      seriesLabels: { job: 'a', le: '5' },
      exemplars: [one({ traceId: 'c' }, '2'), one({ trace_id: '../x' }, '0')],
    },
    { seriesLabels: { job: 'b' }, exemplars: [one({ trace_id: 'd' }, '9')] },
  ];
  const chosen = exemplarsOf(found, [{ job: 'a', percentile: 'p95' }]);
  assert.deepEqual(
    chosen.map(({ traceId }) => traceId?.at(-1)),
    ['b', 'c', 'a', undefined],
  );
  assert.deepEqual(
    spaced([0, 5, 20].map((x) => ({ x, y: 0 }))).map(({ x }) => x),
    [0, 20],
  );
  assert.equal(spaced(Array.from({ length: 1_000 }, (_, n) => ({ x: n * 20, y: 0 }))).length, MAX_MARKERS);
  assert.ok(keepsUnit('histogram_quantile(0.9, rate(a_bucket{path="/a-b"}[5m]))'));
  assert.ok(!keepsUnit('1000 * histogram_quantile(0.9, rate(a_bucket[5m]))'));
});

test('a TraceQL metrics query is recognised, and has the unit of its function', () => {
  // A test of `quorate dashboards check` reads the same cases.
  const { metrics, others } = JSON.parse(
    readFileSync(new URL('trace_metrics_queries.json', import.meta.url)),
  );
  assert.deepEqual([...metrics, ...others].filter(isTraceMetrics), metrics);
  for (const [call, unit] of [
    ['rate()', '/s'],
    ['count_over_time()', 'plain'],
    ['avg_over_time(span:duration)', 'seconds'],
    ['max_over_time(trace:duration)', 'plain'],
    ['quantile_over_time(trace:duration, .9)', 'seconds'],
    ['histogram_over_time(duration)', 'plain'],
  ])
    assert.equal(unitOf(`{ .a_bytes > 1 } | ${call}`, { rows: [] }), unit, call);
  assert.equal(boundUnitOf('{} | histogram_over_time(duration)'), 'seconds');
});

test('a quantile of TraceQL has no sample in a step without spans, but a rate has', () => {
  const samples = [0, 2].map((value, at) => ({ timestampMs: `${at}000`, value }));
  const series = ['p', '.p'].map((key) => ({
    labels: [{ key, value: { doubleValue: 0.5 } }],
    samples,
    exemplars: [],
  }));
  assert.deepEqual(
    traceSeriesOf({ series }).map(({ values }) => values.map(([, value]) => value)),
    [['2'], ['0', '2']],
  );
});

test('the histograms of TraceQL are added up, with their empty buckets, exemplars and warning', () => {
  const bucket = (name, bound, value) => ({
    labels: [
      { key: 'name', value: { stringValue: name } },
      { key: '__bucket', value: { doubleValue: bound } },
    ],
    samples: [{ timestampMs: '20000', value }],
    exemplars: [{ labels: [{ key: 'trace:id', value: { stringValue: name } }], value, timestampMs: '15000' }],
  });
  const series = [bucket('a', 0.001048576, 1), bucket('b', 0.001048576, 2), bucket('c', 0.004194304, 4)];
  const text = JSON.stringify({ series, status: 'PARTIAL', message: 'some were left out' });
  const { heat, exemplars, notes } = fromText(text, { start: 10, step: 10, count: 2 }, { max: 2 });
  assert.deepEqual(heat, {
    bounds: [0.001048576, 0.002097152, 0.004194304],
    cells: [
      [0, 3],
      [0, 0],
      [0, 4],
    ],
  });
  assert.deepEqual(
    exemplars.map(({ traceId, atMs }) => [traceId.at(-1), atMs]),
    [
      ['c', 15_000],
      ['b', 15_000],
    ],
  );
  assert.deepEqual(notes, ['some were left out']);
});
