// The overview's checks, and the bar that every view has: navigation, clock, theme, tenants and login.

import assert from 'node:assert/strict';
import { before, test } from 'node:test';
import { assertAccessible } from './accessibility.mjs';
import { postAlerts } from './alert_fixture.mjs';
import { goToView, open } from './browser.mjs';
import { until } from './cluster.mjs';
import { startSession } from './session.mjs';

const { cluster, browser, page, errors, visit } = await startSession(1);

/** A host that was scraped for half an hour until `endMs`. */
function host(name, endMs) {
  const lines = [];
  for (let step = 0; step <= 60; step++) {
    const atMs = endMs - (60 - step) * 30e3;
    for (const mode of ['idle', 'user'])
      lines.push(
        `node_cpu_seconds_total{instance="${name}",job="node",cpu="0",mode="${mode}"} ${step * 15} ${atMs}\n`,
      );
  }
  return lines.join('');
}

before(async () => {
  const nowMs = Date.now();
  cluster.write(host('web-3', nowMs - 3.5 * 3_600e3));
  cluster.write(host('web-2', nowMs - 20 * 60e3) + host('web-1', nowMs));
  cluster.write('up{instance="web-1",job="node"} 1\nup{instance="web-2",job="node"} 0\n');
});

const headline = () => page.locator('.health').first().innerText();
const hostNames = async (shown) => (await shown.locator('td:first-child').allInnerTexts()).join('\n');
const SILENT_FIRST = /^web-2\s+silent for 2\d minutes\nweb-3\s+silent for 3 hours\nweb-1$/;

test('targets that are down and silent hosts need attention', async () => {
  // Delay the list's code and its query. In the meantime, the view must say that it is still loading.
  const isLate = ({ pathname, search }) => pathname.endsWith('/more.js') || search.includes('topk');
  await page.route(isLate, (route) => setTimeout(() => route.fallback(), 500));
  await visit('');
  await page.unroute(isLate);
  assert.match(await headline(), /^1 target is down\.\s+2 hosts are silent\.$/);
  assert.match(
    await page.getByRole('list', { name: 'Problems' }).innerText(),
    /Target web-2[\s\S]*Host web-3/,
  );
  await assertAccessible(page, 'overview-with-silent-hosts');
});

test('silent hosts come first, also if the time range is later than their samples or ends in the future', async () => {
  for (const view of ['hosts?from=now-1h&to=now%2B1h', 'hosts']) {
    await visit(view);
    assert.match(await hostNames(page), SILENT_FIRST);
  }
  await assertAccessible(page, 'silent-hosts');
});

test('what could not be checked is not reported as well', async () => {
  await visit('?tenant=calm');
  assert.match(await headline(), /^Nothing needs attention\./);
  await page.route('**/alert_counts*', (route) =>
    route.fulfill({ status: 503, json: { error: 'no quorum' } }),
  );
  await page.getByRole('button', { name: 'Refresh now' }).click();
  await page.getByRole('heading', { name: 'Alerts, receivers and rules could not be checked.' }).waitFor();
  assert.match(await headline(), /no quorum/);
  await page.getByRole('link', { name: 'Alerts ?' }).waitFor();
  await page.unroute('**/alert_counts*');
});

test('the archive is shown only if the cluster uses one', async () => {
  await visit('');
  const archive = page.getByRole('region', { name: 'Archive', exact: true });
  assert.equal(await archive.count(), 0);
  const { data: status } = await cluster.json('/api/v1/status/cluster');
  status.backups.usesArchive = true;
  const { data: unused } = await cluster.json('/api/v1/status/archive');
  assert.equal(unused.isUsed, false);
  const signal = (name, days, localBytes, archivedBytes) => ({
    ...{ signal: name, localRetentionMs: days * 86_400e3, localBytes, archivedBytes, items: 1 },
    ...{ overdueMs: 0, isBehind: false, pendingDeletions: 0, missingGroups: [] },
  });
  const reads = (node, requests) => ({
    ...{ node, requests, failedRequests: 0, readBytes: requests * 2e5, lostReads: 0 },
    ...{
      cacheHits: 9 * requests,
      cacheMisses: requests,
      cacheBytes: requests * 1e5,
      cacheCapacityBytes: 2 ** 34,
    },
  });
  const data = {
    ...unused,
    ...{ isUsed: true, store: 's3://backups/prod', lostItems: 1, lostBytes: 5e7 },
    signals: [
      { ...signal('samples', 30, 12e9, 138e9), overdueMs: 3 * 3_600e3, isBehind: true },
      signal('spans', 0, 4e9, 0),
      { ...signal('lines', 3, 90e9, 2e12), pendingDeletions: 4, missingGroups: [131136] },
    ],
    lost: [{ group: 3, name: '2026-03-01 of shard 3', bytes: 5e7, problem: '<b>x</b> is missing' }],
    reads: [reads(1, 4_200), reads(2, 0)],
  };
  await page.route('**/status/cluster*', (route) =>
    route.fulfill({ json: { status: 'success', data: status } }),
  );
  await page.route('**/status/archive*', (route) => route.fulfill({ json: { status: 'success', data } }));
  await visit('');
  const text = await archive.innerText();
  assert.match(text, /samples have been due for 3 hours/);
  assert.match(text, /2026-03-01 of shard 3[\s\S]*<b>x<\/b> is missing/);
  assert.match(text, /4\s200[\s\S]*90 %/);
  await assertAccessible(page, 'overview-with-archive');
  await page.unroute('**/status/cluster*');
  await page.unroute('**/status/archive*');
});

test('a wrong clock is announced, and the node’s time is used', async () => {
  const other = await open(browser);
  await other.page.clock.setSystemTime(Date.now() - 3 * 3_600e3);
  await other.page.goto(`${cluster.url()}/hosts`);
  await other.page.getByText('This device’s clock is 3 hours behind the node’s.').waitFor();
  await until('the hosts', async () => SILENT_FIRST.test(await hostNames(other.page)));
  await other.page.goto(`${cluster.url()}/#/silences/new?filter=a%3Db&comment=Work`);
  await other.page.getByRole('button', { name: 'Create silence' }).click();
  await other.page.getByText(/^The silence lasts/).waitFor();
  const [{ endsAt }] = await cluster.json('/alertmanager/api/v2/silences');
  assert.equal(Math.round((Date.parse(endsAt) - Date.now()) / 3_600e3), 2);
  await other.context.close();
});

test('Grafana’s time ranges work, and an invalid one is marked', async () => {
  const field = page.getByRole('textbox', { name: /^Time range/ });
  await visit('hosts?from=1767268800000&to=1767272400000&tz=utc');
  assert.equal(await field.inputValue(), '2026-01-01 12:00 to 2026-01-01 13:00');
  for (const [from, isInvalid] of [
    ['now-1d/d', 'false'],
    ['now/x', 'true'],
  ]) {
    await visit(`hosts?from=${from}`);
    assert.equal(await field.getAttribute('aria-invalid'), isInvalid);
  }
  await page.getByText('the last hour is shown').waitFor();
});

test('on a phone, the header is short and the menu has every view', async () => {
  await page.setViewportSize({ width: 390, height: 660 });
  await visit('hosts');
  assert.ok((await page.locator('.top').boundingBox()).height <= 100);
  await page.locator('.top nav summary').press('Enter');
  await until('all views', async () => (await page.locator('.top nav a').count()) === 17);
  await assertAccessible(page, 'menu');
  await page.keyboard.press('Escape');
  await page.locator('.top nav a', { hasText: 'Map' }).waitFor({ state: 'detached' });
  await goToView(page, 'Cardinality');
  await page.locator('.view-cardinality').waitFor();
  assert.equal(await page.locator('.menu[open]').count(), 0);
});

test('a chosen theme outlasts a reload and overrides the system’s', async () => {
  const isDark = () => page.evaluate(() => getComputedStyle(document.documentElement).colorScheme === 'dark');
  for (const [colorScheme, name, wanted] of [
    ['light', 'dark', true],
    ['dark', 'light', false],
    ['dark', 'system', true],
  ]) {
    await page.emulateMedia({ colorScheme });
    await page.locator('.account summary').click();
    await page.getByRole('button', { name }).click();
    assert.equal(await isDark(), wanted);
    await visit('alerts');
    assert.equal(await isDark(), wanted);
  }
});

test('a user of two tenants lands on the first, chooses the other, and sees who is logged in', async () => {
  await postAlerts(cluster, 'team-b', [{ labels: { alertname: 'OvenCold', severity: 'critical' } }]);
  const token = cluster.token('bob', ['read@team-a', 'read@team-b'], cluster.token('admin', 'admin@*'));
  const headers = { authorization: `Bearer ${token}` };
  await until('the token', async () => (await fetch(`${cluster.url()}/metrics`, { headers })).status === 403);
  await page.goto(cluster.url());
  await page.getByRole('textbox', { name: 'Token' }).fill(token);
  await page.keyboard.press('Enter');
  await page.getByRole('heading', { name: 'Nothing needs attention.' }).waitFor();
  assert.match(page.url(), /tenant=team-a/);
  assert.equal(await page.locator('[role=alert], #cluster').count(), 0);
  await page.locator('.account summary').click();
  await page.getByText(/Logged in as .*bob/).waitFor();
  await assertAccessible(page, 'account');
  await page.getByRole('link', { name: 'team-b' }).click();
  await page.getByRole('heading', { name: '1 critical alert is firing.' }).waitFor();
  await goToView(page, 'Explore');
  await page.getByRole('link', { name: 'Alerts 1' }).waitFor();
  await until('the title', async () => (await page.title()) === '(1) Explore – Quorate');
  assert.deepEqual(errors, []);
});
