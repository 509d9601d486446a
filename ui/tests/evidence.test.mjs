// The links between alerts, lines and runbooks, against a real node.

import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { afterEach, before, test } from 'node:test';
import { assertAccessible } from './accessibility.mjs';
import { postAlerts } from './alert_fixture.mjs';
import { settled } from './browser.mjs';
import { HTML } from './data.mjs';
import { ns, push } from './line_data.mjs';
import { startSession } from './session.mjs';

const TRACE = '7c1e55aa90b34d1f8e2a6b0c4d9f3e17';

const { cluster, page, errors, visit } = await startSession(1);
const atMs = Date.now() - 20e3;

const region = (name) => page.getByRole('region', { name, exact: true });
const found = async (search) => {
  await visit(`logs?${new URLSearchParams({ search })}`);
  return page.locator('.line-body').allInnerTexts();
};

before(async () => {
  const exception = { trace_id: TRACE, exception_message: 'Die Bank hat die ÜBERWEISUNG abgelehnt' };
  const frequent = Array.from({ length: 50 }, (_, n) => [ns(atMs + 10 + n), `ERROR order ${n} failed`]);
  await push(cluster.url(), [
    [{ service_name: 'payment' }, [[ns(atMs), 'charge refused', exception]]],
    [
      { service_name: 'cart', service_namespace: 'shop' },
      [[ns(atMs), `ERROR ${HTML}`], [ns(atMs + 1), 'INFO served'], ...frequent],
    ],
  ]);
});

afterEach(() => assert.deepEqual(errors.splice(0), []));

test('the search field finds metadata in any case, and a row shows where', async () => {
  assert.match(
    (await found(TRACE.toUpperCase())).join(),
    new RegExp(`^charge refused\\s*trace_id=${TRACE}$`),
  );
  assert.match((await found('überweisung charge')).join(), /^charge refused\s*exception_message=.*Bank/);
  assert.deepEqual(await page.locator('mark').allInnerTexts(), ['charge', 'ÜBERWEISUNG']);
  for (const wrapped of [`trace_id=${TRACE}`, `00-${TRACE}-1a2b3c4d5e6f7081-01`])
    assert.equal((await found(wrapped)).length, 1, wrapped);
  assert.deepEqual(await found('charge -refused'), []);
  assert.equal((await found('charge -bank')).length, 1);
});

test('an alert shows its distinct error lines, and no link that would find nothing', async () => {
  const startsAt = new Date(atMs).toISOString();
  await postAlerts(cluster, 'default', [
    { labels: { alertname: 'OfCart', job: 'shop/cart' }, startsAt },
    { labels: { alertname: 'OfNothing', job: 'printer' }, startsAt },
  ]);
  const links = () => page.locator('.alert .links a').allInnerTexts();
  await visit('alerts?search=OfCart');
  const rows = await region('Newest error lines').locator('.what').allInnerTexts();
  assert.deepEqual(rows, ['ERROR order 49 failed', `ERROR ${HTML}`]);
  assert.deepEqual(
    (await links()).map((text) => text.trim()),
    ['Diagnose', 'Log lines'],
  );
  await assertAccessible(page, page.url());
  await visit('alerts?search=OfNothing');
  assert.deepEqual(await links(), ['Diagnose']);
  assert.equal(await page.locator('.evidence').count(), 0);
});

test('the node serves every runbook, and its links lead to pages and headings that exist', async () => {
  const files = readdirSync(new URL('../../docs/operate/runbooks', import.meta.url));
  await visit('runbooks?');
  const listed = await page.locator('.runbook a').evaluateAll((all) => all.map(({ search }) => search));
  const missing = files.filter(
    (file) => file !== 'README.md' && !listed.includes(`?page=${file.slice(0, -3)}`),
  );
  assert.deepEqual(missing, []);

  await visit('runbooks?page=QuorateNodeSilent');
  assert.deepEqual(await page.locator('.runbook h2').allInnerTexts(), [
    'Meaning',
    'Impact',
    'Diagnosis',
    'Remedy',
  ]);
  await assertAccessible(page, page.url());
  await page.locator('.runbook a[href*="section="]').first().click();
  await settled(page);
  const section = new URL(page.url()).searchParams.get('section');
  assert.equal(await page.locator(`#${section}`).count(), 1);

  await visit('runbooks?page=../security');
  await page.getByText('This version has no such runbook').waitFor();
});
