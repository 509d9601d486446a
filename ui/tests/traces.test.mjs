// Traces in the web UI, from spans that a real node receives by OTLP.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { afterEach, before, test } from 'node:test';
import { assertAccessible } from './accessibility.mjs';
import { refresh, settled } from './browser.mjs';
import { QUIET, until } from './cluster.mjs';
import { panel, store } from './dashboard_fixture.mjs';
import { ARABIC, HTML } from './data.mjs';
import { startSession } from './session.mjs';
import {
  browsing,
  deep,
  failed,
  IDS,
  ODD_SERVICE,
  odd,
  sendSpans,
  skewed,
  trace,
  traceId,
  wide,
} from './trace_data.mjs';

const { cluster, page, errors, visit } = await startSession(1, {
  ...QUIET,
  QUORATE_TRACES_METRICS_INTERVAL: '1s',
});

const send = (resourceSpans) => sendSpans(cluster.url(), resourceSpans);

before(async () => {
  const startMs = Date.now() - 60e3;
  await send(
    Array.from({ length: 60 }, (_, n) => browsing(startMs - (n + 1) * 1e3, 100 + n, 10 + n * 3)).flat(),
  );
  for (const make of [failed, odd, wide, deep, skewed]) await send(make(startMs));
});

afterEach(() => assert.deepEqual(errors.splice(0), []));

const queryField = () => page.getByRole('textbox', { name: 'TraceQL or trace id' });
const details = () => page.getByRole('region', { name: 'Span details' });
const spanRow = (name) => page.getByRole('treeitem', { name });
const shows = (name) => details().getByRole('heading', { name, exact: true }).waitFor();
const finds = (text) => page.getByRole('status').getByText(text).waitFor();

async function enter(field, text) {
  await field.fill(text);
  await field.press('Enter');
  await settled(page);
}

test('the list is cut, sorted, and leads to a trace and back', async () => {
  await visit('traces');
  await finds(/^The newest 50 traces/);
  await page.getByRole('button', { name: 'Show up to 200' }).click();
  await finds('65 traces');
  await page.getByRole('button', { name: 'Duration' }).click();
  // The skewed trace seems to be the slowest.
  const slowest = page.getByRole('row').nth(2);
  assert.match(
    await slowest.innerText(),
    /frontend POST \/checkout\s+cart, frontend, payment[\s\d:-]+\s28\s+3\s+900 ms/,
  );
  await slowest.press('Enter');
  await page.getByRole('heading', { name: 'frontend: POST /checkout' }).waitFor();
  assert.ok(page.url().includes(`trace=${IDS.failed}`));
  await page.getByRole('link', { name: '← Search' }).click();
  await finds('65 traces');
});

const dots = (kind = '') => page.locator(`.scatter .trace-dot${kind}`);

test('the scatter plot marks errors, and opens a trace by a click or by keys', async () => {
  await visit(`traces?q=${encodeURIComponent('{ resource.service.name = "cart" }')}&limit=200&from=now-30m`);
  await dots().nth(60).waitFor();
  assert.deepEqual([await dots().count(), await dots('.failed').count()], [61, 1]);
  // The failed trace is both the newest and the slowest.
  const [slowest, oldest] = [await dots('.failed').boundingBox(), await dots().first().boundingBox()];
  assert.ok(slowest.x > oldest.x && slowest.y < oldest.y);
  await dots('.failed').click();
  await shows('POST /checkout');
  await page.goBack();
  await settled(page);
  await page.mouse.move(0, 0);
  const chart = page.getByRole('group', { name: /traces by start and duration/ });
  for (const key of ['Escape', 'ArrowLeft', 'ArrowLeft']) await chart.press(key);
  await chart.getByText('10 ms').waitFor();
  await chart.press('Enter');
  await page.waitForURL(new RegExp(`trace=${traceId(100)}`));
});

test('the list has the matched spans with their selected values', async () => {
  const q =
    '{ status = error && name !~ "item|step.*" } || { span.db.system != nil } | select(span.user, span."a b")';
  await visit(`traces?${new URLSearchParams({ q })}`);
  await page.getByRole('row', { name: ARABIC }).getByRole('link', { name: HTML }).waitFor();
  await page.getByRole('row', { name: 'and 20 more' }).waitFor();
  await assertAccessible(page, 'traces');
  await visit(`traces?${new URLSearchParams({ q: '{ name = "POST /charge" } | select(span.user)' })}`);
  await page.getByRole('row', { name: /^POST \/charge 480 ms.*user ?= ?Ann "A" Lee/ }).press('Enter');
  await shows('POST /charge');
});

test('the form writes TraceQL, and the URL keeps it', async () => {
  await visit('traces');
  await page.getByRole('combobox', { name: 'Service' }).selectOption('frontend');
  await page.getByRole('combobox', { name: 'Operation' }).selectOption('GET /');
  await page.getByLabel('Minimum duration').fill('160ms');
  await enter(page.getByLabel('Attributes'), 'http.status_code=200');
  await finds('10 traces');
  await page.reload();
  await finds('10 traces');
  assert.match(
    await queryField().inputValue(),
    /^\{ resource.service.name = "frontend" && name = "GET \/" && duration >= 160ms/,
  );
  await page.getByLabel('Errors only').check();
  await page.getByText('No traces match').waitFor();
  await enter(page.getByLabel('Minimum duration'), 'slow');
  assert.match(await page.getByRole('alert').innerText(), /a duration such as/);
});

test('the node understands what the form quotes', async () => {
  for (const form of [
    { attributes: String.raw`user="Ann \"A\" Lee" http.status_code>=500`, errors: '1' },
    { service: ODD_SERVICE, operation: HTML, attributes: `"a b"="${ARABIC}"` },
  ]) {
    await visit(`traces?${new URLSearchParams(form)}`);
    assert.match(await page.locator('main').innerText(), /^1 trace$/m);
  }
});

test('the query field takes TraceQL and ids, and shows errors', async () => {
  await visit('traces?service=cart');
  await enter(queryField(), '{ name = "charge" } > { status = error }');
  await finds('1 trace');
  assert.equal(await page.getByRole('combobox', { name: 'Service' }).inputValue(), '');
  await enter(queryField(), '{ name = ');
  const refusal = await fetch(`${cluster.url()}/tempo/api/search?q=${encodeURIComponent('{ name =')}`);
  assert.equal(await page.getByRole('alert').locator('bdi').textContent(), (await refusal.text()).trim());
  await enter(queryField(), IDS.failed.slice(2));
  await shows('POST /checkout');
  await visit(`traces?trace=${traceId(99)}`);
  assert.match(await page.locator('main').innerText(), /No trace has this id/);
});

test("the node's warnings and Jaeger's errors are shown", async () => {
  await page.route('**/tempo/api/search*', (route) =>
    route.fulfill({ json: { warnings: ['out of <time>'] } }),
  );
  await page.route('**/v3/traces/*', (route) =>
    route.fulfill({ status: 503, json: { error: { httpCode: 503, message: 'no quorum' } } }),
  );
  await visit('traces');
  assert.equal(await page.locator('.note.warn').innerText(), 'out of <time>');
  await visit(`traces?trace=${IDS.failed}`);
  assert.equal(await page.getByRole('alert').innerText(), 'no quorum');
  await page.unrouteAll({ behavior: 'wait' });
});

test('a waterfall has own times, a critical path, folds, and the details of the first error', async () => {
  await visit(`traces?trace=${IDS.failed}&find=kind=client&zoom=0-880000000`);
  assert.equal(await page.getByRole('treeitem').count(), 9);
  assert.match(await spanRow(/GET \/cart/).innerText(), /280 ms\s+120 ms/);
  assert.equal(
    await spanRow(/GET \/cart/)
      .locator('.critical')
      .count(),
    1,
  );
  assert.equal(
    await spanRow(/load banner/)
      .locator('.critical')
      .count(),
    0,
  );
  await page.getByRole('button', { name: 'First error' }).click();
  await shows('POST /charge');
  await page.waitForURL(/span=0+6/);
  await page.reload();
  await shows('POST /charge');
  assert.match(
    await details().innerText(),
    /card declined[\s\S]*Own time\s+400 ms[\s\S]*http.status_code\s+502[\s\S]*3 attributes were dropped[\s\S]*exception after 440 ms[\s\S]*1 event was dropped[\s\S]*host.name\s+web-1/,
  );
  await assertAccessible(page, 'trace');
  await details()
    .getByRole('link', { name: `Trace ${IDS.odd}` })
    .click();
  await shows('brief');
  assert.match(await details().innerText(), /Duration\s+7 ns/);
});

test('by keyboard alone: select, unfold, go to the parent, close', async () => {
  await visit(`traces?trace=${IDS.failed}`);
  await page.getByRole('tree').focus();
  for (const [keys, name, rows] of [
    [['ArrowDown', 'ArrowDown', 'ArrowDown'], '20 × SELECT item', 9],
    [['ArrowRight', 'ArrowRight'], 'SELECT item', 29],
    [['ArrowLeft', 'ArrowLeft', 'ArrowLeft', 'Enter'], 'GET /cart', 8],
    [['End'], 'GET /total', 8],
  ]) {
    for (const key of keys) await page.keyboard.press(key);
    await shows(name);
    assert.equal(await page.getByRole('treeitem').count(), rows);
  }
});

const findField = () => page.getByRole('searchbox', { name: 'Find in this trace' });
const axisIs = (text) => page.locator('.axis').filter({ hasText: text }).waitFor();

test('a trace is searched, zoomed and downloaded', async () => {
  await visit(`traces?trace=${IDS.failed}`);
  await page.keyboard.press('/');
  await page.keyboard.type('postgresql');
  await finds('20 spans');
  await spanRow(/match inside 20 ×/).waitFor();
  for (const [key, place] of [
    ['Enter', '1 of 20'],
    ['Shift+Enter', '20 of 20'],
  ]) {
    await findField().press(key);
    await finds(place);
  }
  const tree = page.getByRole('tree');
  for (const [key, axis] of [
    ['z', '278 ms282 ms286 ms'],
    ['-', '274 ms282 ms290 ms'],
    ['Shift+ArrowRight', '278 ms286 ms294 ms'],
  ]) {
    await tree.press(key);
    await axisIs(axis);
  }
  const selected = page.getByRole('treeitem', { selected: true });
  assert.equal(await selected.locator('.whole').getAttribute('d'), 'M0 1H300');
  await page.waitForURL(/zoom=278000000-294000000/);
  await page.reload();
  await axisIs('278 ms286 ms294 ms');
  await finds('20 of 20');
  await page.getByRole('button', { name: 'Whole trace' }).click();
  await axisIs('0450 ms900 ms');
  const { x, y, width } = await page.locator('.axis').boundingBox();
  await page.mouse.move(x + width / 2, y + 5);
  await page.mouse.down();
  await page.mouse.move(x + width + 20, y + 5, { steps: 2 });
  await page.mouse.up();
  await axisIs(/^4[45]\d ms.*900 ms$/);

  const [download] = await Promise.all([
    page.waitForEvent('download'),
    page.getByRole('button', { name: 'Download JSON' }).click(),
  ]);
  assert.equal(download.suggestedFilename(), `trace-${IDS.failed}.json`);
  const stored = await cluster.json(`/jaeger/api/v3/traces/${IDS.failed}`);
  assert.deepEqual(JSON.parse(readFileSync(await download.path())), stored.result);
});

test('clock skew is named, and an id that a client shares with its server is no defect', async () => {
  await visit(`traces?trace=${IDS.skewed}`);
  assert.match(
    await page.locator('.note.warn').innerText(),
    /^The clock of legacy seems to be at least 2.99 s behind that of its caller gateway.\s+Times are shown as they were sent,/,
  );
  assert.equal(await spanRow(/serve \(clock skew\)/).getAttribute('aria-level'), '2');
});

test('markup stays text, and spans with odd parents are shown and explained', async () => {
  await visit(`traces?trace=${IDS.odd}`);
  assert.equal(await page.getByRole('heading', { level: 1 }).innerText(), `${ODD_SERVICE}: ${HTML}`);
  assert.match(await page.locator('.note.warn').innerText(), /parent of 1 span is missing[\s\S]*1 cycle/);
  for (const name of [/orphan \(missing parent\)/, /hen \(cycle\)/, /egg/, ARABIC])
    await spanRow(name).waitFor();
  await assertAccessible(page, 'odd-trace');
  assert.equal(await page.evaluate(() => window.harmed), undefined);
});

test('huge traces stay usable, with few elements', async () => {
  const isSelectedVisible = () =>
    page.waitForFunction(() => {
      const [row, tree] = ['[aria-selected=true]', '[role=tree]'].map((one) =>
        document.querySelector(one)?.getBoundingClientRect(),
      );
      return row && row.top >= tree.top && row.bottom <= tree.bottom + 1;
    });
  for (const [id, message] of [
    [IDS.deep, 'too deep'],
    [IDS.wide, 'bad item'],
  ]) {
    await visit(`traces?trace=${id}`);
    if (id === IDS.wide) await spanRow(/× item/).click();
    await page.getByRole('button', { name: 'First error' }).click();
    await details().getByText(message).waitFor();
    await isSelectedVisible();
    assert.ok((await page.getByRole('tree').evaluate((tree) => tree.scrollTop)) > 250_000);
    assert.ok((await page.locator('main *').count()) < 2_000);
  }
  await enter(findField(), 'batch item');
  await finds(/^[\d\s]+ of [\d\s]{5,}$/);
  await isSelectedVisible();
});

const SLOWEST = '{ name = "POST /charge" } | max_over_time(duration) by (span.user)';
const HISTOGRAM = '{ name = "GET /" } | histogram_over_time(duration)';

test('a metrics query in the search field is drawn by Explore, with exemplars', async () => {
  await visit('traces?from=now-30m');
  await enter(queryField(), SLOWEST);
  await page.getByRole('row', { name: /span.user ?= ?Ann "A" Lee.* 480 ms/ }).waitFor();
  await page.locator('a.exemplar[title^="480 ms"]').waitFor();
  await assertAccessible(page, 'trace-metrics');
  await page.locator('a.exemplar').click();
  await page.getByRole('heading', { name: 'frontend: POST /checkout' }).waitFor();
  await visit(`explore?${new URLSearchParams({ from: 'now-30m', q: HISTOGRAM })}`);
  await page.getByRole('button', { name: 'Heatmap', pressed: true }).waitFor();
  await page.locator('a.exemplar[title^="≤ 268 ms"]').first().waitFor();
  await visit(`explore?${new URLSearchParams({ q: '{ name = } | rate()' })}`);
  assert.match(await page.getByRole('alert').innerText(), /expected/);
});

test('panels show the metrics queries of a Tempo, and name its other queries', async () => {
  const traced = (id, type, title, query, more) =>
    panel(
      id,
      type,
      title,
      [(id % 2) * 12, (id >> 1) * 8, 12, 8],
      { queryType: 'traceql', query, ...more },
      {
        datasource: { type: 'tempo', uid: 'x' },
        ...{
          fieldConfig: { defaults: { unit: id === 0 ? 's' : 'none' } },
          options: { yAxis: { unit: 's' } },
        },
      },
    );
  const panels = [
    traced(0, 'timeseries', 'Slowest', SLOWEST),
    traced(1, 'heatmap', 'Durations', HISTOGRAM),
    traced(2, 'stat', 'Visits', '{ name = "GET /" } | count_over_time()', { metricsQueryType: 'instant' }),
    traced(3, 'table', 'Search', '{ status = error }'),
  ];
  await page.goto(`${await store(cluster, { title: 'Traced', panels })}&from=now-30m`);
  const shown = (name) => page.getByRole('region', { name, exact: true });
  await shown('Visits').getByText('60', { exact: true }).waitFor();
  await shown('Search').getByText('not a TraceQL metrics query').waitFor();
  await shown('Slowest').getByText('Ann "A" Lee').waitFor();
  const rows = await shown('Durations')
    .locator('.dp-plot')
    .evaluate(({ series }) => series.map(({ values }) => values.reduce((sum, value) => sum + value, 0)));
  // The durations are 10, 13, …, 187 ms, and the bounds 16.8, 33.6, …, 268 ms.
  assert.deepEqual(rows, [3, 5, 12, 22, 18]);
  await shown('Slowest').locator('a.exemplar[title^="480 ms"]').waitFor();
  await assertAccessible(page, 'trace-panels');
  await page.getByRole('button', { name: 'Menu of Slowest' }).press('Enter');
  await page.getByRole('link', { name: /^Trace at/ }).press('Enter');
  await page.getByRole('heading', { name: 'frontend: POST /checkout' }).waitFor();
});

test('span metrics lead from the map to traces, from a span to Explore, and from an exemplar to a trace', async (t) => {
  let sent = 1_000;
  // Rates need samples from several rounds of span metrics.
  const withTraffic = (what, look) =>
    until(what, async () => {
      await send(failed(Date.now() - 1e3, traceId(sent++)));
      await send(
        trace(traceId(sent++), Date.now() - 1e3, [[1, 0, 'cron', 'report', 0, 5, { error: 'no disk' }]]),
      );
      await refresh(page);
      return look();
    });

  await t.test('the service map', async () => {
    await visit('traces?tab=map&from=now-5m');
    const edge = page.getByRole('row', { name: /frontend → payment [\d.]+\/\w+ 100 % \d+ ms/ });
    const job = page.getByRole('link', { name: /^cron [\d.]+ spans\/\w+ 100 % errors/ });
    await withTraffic('the map', async () => (await edge.count()) && job.count());
    await page.getByRole('row', { name: /payment → frontend/ }).waitFor();
    await assertAccessible(page, 'service-map');
    for (const name of [/^payment .*\/\w+ · p95 \d+ ms 100 % errors/, /^postgresql .*no errors/]) {
      await page.getByRole('link', { name }).click();
      await page.getByRole('link', { name: 'frontend POST /checkout' }).first().waitFor();
      assert.equal(await page.getByRole('link', { name: 'frontend GET /' }).count(), 0);
      await page.goBack();
    }
  });

  await t.test('metrics and exemplars', async () => {
    await visit(`traces?trace=${IDS.failed}&from=now-5m`);
    await page.getByRole('button', { name: 'First error' }).click();
    await page.getByRole('link', { name: 'Metrics of payment' }).click();
    await withTraffic('an exemplar', () => page.locator('a.exemplar').count());
    assert.equal(await page.locator('.result canvas').count(), 3);
    await assertAccessible(page, 'exemplars');
    await page.locator('a.exemplar[title^="480 ms"]').first().click();
    await page.getByRole('heading', { name: 'frontend: POST /checkout' }).waitFor();
    await visit(
      'explore?from=now-5m&q=sum by (le) (rate(traces_spanmetrics_latency_bucket{service="payment"}[1m]))',
    );
    await page.getByRole('button', { name: 'Heatmap', pressed: true }).waitFor();
    await page.getByRole('link', { name: '480 ms' }).first().press('Enter');
    await page.getByRole('heading', { name: 'frontend: POST /checkout' }).waitFor();
  });
});
