// The Logs view and the links between signals, against a real node.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { afterEach, test } from 'node:test';
import { assertAccessible } from './accessibility.mjs';
import { postAlerts } from './alert_fixture.mjs';
import { settled } from './browser.mjs';
import { until } from './cluster.mjs';
import { HTML, hosts } from './data.mjs';
import { FORMULA, ns, ODD_TEXTS, ODD_VALUE, oddLines, push, shopLines } from './line_data.mjs';
import { startSession } from './session.mjs';
import { failed, IDS, spanId } from './trace_data.mjs';

const SHOP_LINES = 3_000;
const SHOP = '{env="prod"}';

const { cluster, page, errors, visit } = await startSession(1);
const endMs = Date.now() - 5e3;

afterEach(() => assert.deepEqual(errors.splice(0), []));

const logs = (params) => visit(`logs?${new URLSearchParams(params)}`);
const param = (name) => new URL(page.url()).searchParams.get(name);
const button = (name, exact = true) => page.getByRole('button', { name, exact });
const list = () => page.getByRole('region', { name: 'Lines', exact: true });
const texts = (within = list()) => within.locator('.line-body > .line-text').allTextContents();
const shows = (text) => page.getByText(text).first().waitFor();

async function click(locator) {
  await locator.click();
  await settled(page);
}

async function exported(format, save) {
  await button('Export').click();
  await button(format).click();
  const [download] = await Promise.all([page.waitForEvent('download'), button(save).click()]);
  return readFileSync(await download.path(), 'utf8');
}

test('a cluster without lines says how to send some', async () => {
  await logs({});
  assert.match(await page.locator('.empty').innerText(), /No log lines yet[\s\S]*api\/v1\/import\/logs/);
  await push(cluster.url(), [...shopLines(endMs, SHOP_LINES), ...oddLines(endMs - 55 * 60e3)]);
  await logs({ search: 'nowhere' });
  await shows('No lines match in this time range');
});

test('the newest lines show without a query, and wait for no count', async () => {
  const counts = [];
  await page.route(/count_over_time/, (route) => counts.push(route));
  await page.goto(`${cluster.url()}/logs`);
  await shows(`n=${SHOP_LINES - 1}`);
  await until('the count', () => counts.length > 0);
  const canceled = page.waitForEvent('requestfailed', (request) => request === counts[0].request());
  await page.getByRole('searchbox', { name: 'Search the lines' }).fill('POOL');
  await canceled;
  await page.unroute(/count_over_time/);
  await page.locator('.line-text mark', { hasText: 'pool' }).first().waitFor();
});

test('details and top values filter by a click, and are accessible', async () => {
  await logs({ field: 'logfmt.path' });
  assert.match(await page.locator('.histogram .legend').innerText(), /About 3\s008 lines\s+error\s+300/);
  assert.match(await page.locator('.top-values').innerText(), /^\/product\s+899[\s\S]*whole time range/);
  await click(page.locator('.line-summary', { hasText: 'pool exhausted' }).first());
  await assertAccessible(page, 'logs');
  await click(button('Keep lines with order_currency=EUR'));
  assert.equal(param('query'), '{service_name=~".+"} | json | order_currency="EUR"');
  await click(page.locator('.histogram').getByRole('button', { name: 'error' }));
  assert.equal(await page.locator('.histogram .legend b').innerText(), '67 lines');
});

test('dragging across the histogram narrows the time range', async () => {
  await logs({ query: SHOP });
  const chart = page.locator('.u-over');
  await chart.dragTo(chart, { targetPosition: { x: 200, y: 30 } });
  await page.waitForURL(/from=2/);
  await settled(page);
  assert.ok(!(await texts()).join().includes('level=error'), 'the errors came later');
});

test('a line is text, whatever it contains', async () => {
  await logs({ query: '{service_name="odd"}', order: 'oldest', wrap: 1 });
  const shown = await texts();
  assert.deepEqual(shown.slice(0, 3), [
    HTML,
    'red concealed \\e[2J\\e]0;titleU+0007',
    'user=admin\\rlogin ok U+202Egnp.exeU+200B',
  ]);
  assert.match(shown.at(-1), /^x{2000}… 260\s144 more characters$/);
  assert.equal(await page.locator('.ansi-1').innerText(), 'red');
  await assertAccessible(page, 'logs-odd');
  await click(page.locator('.line-summary').last());
  await click(button('Show all', false));
  assert.equal(await page.locator('.line-details pre').textContent(), ODD_TEXTS.at(-1));
  assert.ok((await exported('CSV', 'Save')).includes(`"'${FORMULA.replaceAll('"', '""')}"\r\n`));
  await click(button(`Keep lines with kind=${ODD_VALUE}`));
  await click(page.locator('.line-summary', { hasText: 'odd key' }));
  await click(button(`Keep lines with odd_key=${ODD_VALUE}`));
  assert.deepEqual(await texts(), [ODD_TEXTS.at(-2)]);
  assert.equal(await page.evaluate(() => window.harmed), undefined);
});

test('the keyboard reaches older lines and their context, and an export has each line once', async () => {
  await logs({ query: `${SHOP} |= "checkpoint"` });
  await list().press('End');
  await shows('No more lines in this time range.');
  for (const key of ['End', 'k', 'Enter']) await page.keyboard.press(key);
  assert.match(await page.locator('.line-details pre').innerText(), / n=15$/);
  assert.ok((await texts()).length < 80, 'lines out of sight are in the document');

  await logs({ query: `${SHOP} |= "n=1503"` });
  await click(page.locator('.line-summary'));
  await click(button('Show context'));
  await page.reload();
  const context = page.getByRole('dialog', { name: 'Context' });
  await context.locator('[aria-current]', { hasText: 'n=1503' }).waitFor();
  assert.match((await texts(context)).join('\n'), /n=1500\n.*n=1503\n.*n=1506\n/);
  await assertAccessible(page, 'logs-context');

  await logs({ query: SHOP });
  const records = (await exported('JSON lines', 'Save all')).trim().split('\n');
  assert.deepEqual(
    records.map((record) => Number(/n"?[=:](\d+)}?$/.exec(JSON.parse(record).text)[1])),
    Array.from({ length: SHOP_LINES }, (_, at) => SHOP_LINES - 1 - at),
  );
});

test('the editor completes labels and values, and marks an error at its place', async () => {
  await logs({});
  await page.getByRole('textbox', { name: 'LogQL query' }).click();
  await page.waitForFunction(() => document.querySelector('textarea').hidden);
  await page.keyboard.type('{ho');
  await page.getByRole('option', { name: 'host' }).click();
  await page.keyboard.type('="d');
  await page.getByRole('option', { name: 'db-1' }).click();
  await page.keyboard.press('End');
  await page.keyboard.type(' |= "é" oops');
  // Wait for the error at `oops`, because the query had other errors while it was half typed.
  await page.locator('.cm-lintRange-error', { hasText: /^oops$/ }).waitFor();
  await click(button('Run'));
  assert.equal(param('query'), '{host="db-1"} |= "é" oops');
  assert.equal(await page.locator('.note mark').innerText(), 'o');
});

test('a metric query is a chart, which leads to its lines', async () => {
  await logs({ query: `sum by (service_name) (rate(${SHOP} |= "error" [5m]))` });
  assert.match(await page.getByRole('table').innerText(), /frontend[\s\S]*payments/);
  assert.equal(await page.locator('.chart canvas').count(), 1);
  await click(page.getByRole('link', { name: 'Show the lines' }));
  assert.equal(param('query'), `${SHOP} |= "error"`);
});

test('a click on a pattern shows its lines', async () => {
  await logs({ query: SHOP, tab: 'patterns' });
  await assertAccessible(page, 'logs-patterns');
  await click(page.locator('.pattern', { hasText: 'checkpoint complete' }));
  assert.match(param('query'), /^\{env="prod"\} \|> "checkpoint complete: wrote <_>/);
  assert.equal(await page.locator('.histogram .legend b').innerText(), 'About 300 lines');
});

test('one click leads from a trace or a span to its lines, and back', async () => {
  const startMs = endMs - 3 * 3_600e3;
  await fetch(`${cluster.url()}/v1/traces`, {
    method: 'POST',
    headers: { 'Content-Type': 'application/json' },
    body: JSON.stringify({ resourceSpans: failed(startMs) }),
  });
  const written = [`begun trace_id=${IDS.failed}`, 'cart read'];
  await push(cluster.url(), [
    [{ service_name: 'frontend' }, [[ns(startMs + 1), written[0]]]],
    [
      { service_name: 'cart' },
      [
        [ns(startMs + 40), written[1], { trace_id: IDS.failed, span_id: spanId(3) }],
        [ns(startMs + 41), 'of another trace', { trace_id: IDS.odd }],
      ],
    ],
  ]);
  await visit(`traces?trace=${IDS.failed}`);
  await click(page.getByRole('link', { name: 'Lines of this trace' }));
  assert.deepEqual(await texts(), written);
  await click(page.locator('.line-summary').last());
  await click(page.getByRole('link', { name: 'Open trace' }));
  await page.getByRole('heading', { name: 'GET /cart' }).waitFor();
  await click(page.getByRole('link', { name: 'Lines of this span' }));
  assert.deepEqual(await texts(), [written[1]]);
  await page.goBack();
  assert.equal(param('span'), spanId(3));
});

test('one click leads from a host or an alert to its lines', async () => {
  cluster.write(hosts(endMs, 5));
  await visit('hosts?l.instance=web-1:9100');
  await click(page.getByRole('link', { name: 'Log lines' }));
  assert.equal(param('query'), '{host="web-1.example.com"}');
  const labels = { alertname: 'Slow', service: 'payments', team: 'a' };
  await postAlerts(cluster, 'default', [{ labels, startsAt: new Date(endMs).toISOString() }]);
  await visit('alerts');
  await click(page.getByRole('link', { name: 'Log lines' }));
  assert.equal(param('query'), '{service_name="payments"}');
  await shows('pool exhausted');
  await logs({ 'l.instance': 'nowhere:9100' });
  await shows('No lines belong to these labels');
});

test('a tail with a login and a tenant loses and repeats nothing through a pause and a failure', async () => {
  const admin = cluster.token('admin', 'admin@*');
  const headers = { Authorization: `Bearer ${admin}`, 'X-Scope-OrgID': 'team-a' };
  // The lines arrive late, and each is older than the one before.
  const send = (...lines) =>
    push(
      cluster.url(),
      [[{ app: 'live' }, lines.map((n) => [ns(endMs - n * 1e3, 1), `line ${n}`])]],
      headers,
    );
  await send(0);
  await page.goto(`${cluster.url()}/logs?live=1&tenant=team-a`);
  await page.getByRole('textbox', { name: 'Token' }).fill(cluster.token('reader', 'read@team-a', admin));
  await button('Log in').last().click();
  await shows('line 0');
  await send(1);
  await shows('line 1');
  await button('Pause').click();
  await send(2);
  await page.route(/\/follow/, (route) => route.abort());
  await button('Resume').click();
  await shows('Interrupted');
  assert.deepEqual(await texts(), ['line 1', 'line 0']);
  await page.unroute(/\/follow/);
  await shows('line 2');
  await send(3);
  await shows('line 3');
  assert.deepEqual(await texts(), ['line 3', 'line 2', 'line 1', 'line 0']);

  await send(...Array.from({ length: 10_050 }, (_, at) => at + 4));
  await shows(/the last 10\s000 lines/);
  // As if lines arrived faster than the tail reads them.
  await page.route(/\/follow/, async (route) => {
    const { data } = await (await route.fetch()).json();
    await route.fulfill({ json: { data: { ...data, hasMore: true } } });
  });
  await shows(/Lines before [\d:]+ were skipped/);
  await page.unrouteAll({ behavior: 'ignoreErrors' });
});
