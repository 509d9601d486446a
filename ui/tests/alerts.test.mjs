// Alerts and silences, against three nodes that evaluate rules and notify a receiver.

import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { assertAccessible } from './accessibility.mjs';
import { raiseAlerts } from './alert_fixture.mjs';
import { launch, open, settled } from './browser.mjs';
import { Cluster, QUIET, until } from './cluster.mjs';

let browser;
let cluster;
let page;
let errors;

before(async () => {
  [cluster, browser] = await Promise.all([Cluster.start(3, QUIET), launch()]);
  await raiseAlerts(cluster);
  ({ page, errors } = await open(browser));
  await page.goto(`${cluster.url()}/alerts`);
  await page
    .getByRole('heading', {
      name: '2 alerts are firing. Notifications are failing for 1 alert. 1 rule is failing.',
    })
    .waitFor();
  await settled(page);
});

after(async () => {
  await browser?.close();
  await cluster?.stop();
});

const card = (name) => page.locator('.alert', { has: page.getByRole('heading', { name, exact: true }) });

async function silence(name) {
  await card(name).getByRole('button', { name: 'Silence' }).click();
  await card(name).getByRole('button', { name: '8h' }).click();
}

test('firing alerts come first, critical ones on top, with the state of each notification', async () => {
  assert.deepEqual(await page.locator('.alert > header h3').allInnerTexts(), [
    'DiskFull',
    'BackupLate',
    'HighLoad',
  ]);
  assert.match(
    await card('DiskFull').innerText(),
    /critical\s*firing for[\s\S]*\/data of db-1:9100 is nearly full[\s\S]*on-call via webhook: delivered/,
  );
  assert.match(
    await card('BackupLate').innerText(),
    /firing for 3 hours[\s\S]*tickets via webhook: retrying \(.*400/,
  );
  assert.match(await card('HighLoad').innerText(), /pending for/);
});

test('the chart shows the measured series, and the threshold as a line', async () => {
  const link = await card('DiskFull')
    .getByRole('link', { name: /^Explore/ })
    .getAttribute('href');
  assert.match(new URL(link, page.url()).searchParams.get('q'), /size_bytes\[1h\]\)$/);
  assert.match(await card('DiskFull').locator('.legend').innerText(), /^last\s*0\.092$/, 'its series alone');
  const redShare = await card('DiskFull')
    .locator('canvas')
    .evaluate((canvas) => {
      const { data } = canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height);
      const columns = new Set();
      for (let at = 0; at < data.length; at += 4)
        if (data[at] > 170 && data[at + 1] < 50 && data[at + 2] < 40) columns.add((at / 4) % canvas.width);
      return columns.size / canvas.width;
    });
  assert.ok(redShare > 0.4, `${redShare} of the width is red`);
});

test('a failing rule shows its error, at the top and among all rules', async () => {
  assert.match(
    await page.getByRole('region', { name: 'Failing rules' }).innerText(),
    /job:up:wrong in group hosts[\s\S]*duplicate series/,
  );
  await page.getByText('All rules (3)').click();
  await page
    .locator('.rules')
    .getByText(/duplicate series/)
    .waitFor();
});

test('two clicks silence an alert, and one expires the silence', async () => {
  await silence('DiskFull');
  await card('DiskFull')
    .getByText(/silenced · firing/)
    .waitFor();
  const [made] = await cluster.json('/alertmanager/api/v2/silences');
  assert.deepEqual(
    made.matchers.find(({ name }) => name === 'mountpoint'),
    { name: 'mountpoint', value: '/data', isRegex: false, isEqual: true },
  );
  assert.equal(Math.round((Date.parse(made.endsAt) - Date.parse(made.startsAt)) / 3_600e3), 8);
  await assertAccessible(page, 'alerts');
  await page.getByRole('button', { name: 'Expire' }).click();
  await page.getByText('No active silences.').waitFor();
});

test('the overview reports problems with alerts', async () => {
  await page.getByRole('link', { name: 'Overview', exact: true }).click();
  await page
    .getByRole('heading', {
      name: '1 critical alert is firing. Notifications are failing for 1 alert. 1 rule is failing.',
    })
    .waitFor();
  await assertAccessible(page, 'overview with alerts');
  await page.getByRole('link', { name: 'View alerts' }).click();
  await card('DiskFull').waitFor();
});

async function post(tenant, labelSets) {
  const sent = await fetch(`${cluster.url()}/alertmanager/api/v2/alerts`, {
    method: 'POST',
    headers: { 'x-scope-orgid': tenant },
    body: JSON.stringify(labelSets.map((labels) => ({ labels }))),
  });
  assert.ok(sent.ok, await sent.text());
}

test('links of notifications keep their tenant, their receiver and their matchers', async () => {
  await page.goto(`${cluster.url()}/#/alerts?receiver=tickets`);
  await page.getByText('1 alert for receiver tickets').waitFor();
  assert.deepEqual(await page.locator('.alert > header h3').allInnerTexts(), ['BackupLate']);

  await page.goto(`${cluster.url()}/tenants/team-a/graph?g0.expr=up`);
  await page.getByText('tenant team-a').waitFor();

  await post('team-a', [{ alertname: 'OvenCold', oven: 'a, "b"' }]);
  const link = (filter) =>
    `${cluster.url()}/tenants/team-a/#/silences/new?filter=${encodeURIComponent(filter)}`;
  await page.goto(link('{alertname="OvenCold", oven}'));
  await page.getByText(/no valid matchers/).waitFor();
  await page.goto(link('{alertname=~Oven.*, oven="a, \\"b\\""}'));
  await page.getByRole('region', { name: 'New silence' }).getByRole('button', { name: '1h' }).click();
  await card('OvenCold')
    .getByText(/silenced · firing/)
    .waitFor();
  assert.equal(await page.getByRole('region', { name: 'New silence' }).count(), 0);
});

test('a storm hides no critical alert, and a Watchdog is not a problem', async () => {
  await post('storm', [{ alertname: 'Watchdog', severity: 'none' }]);
  await page.goto(`${cluster.url()}/?tenant=storm`);
  await page.getByRole('heading', { name: /^The cluster is healthy.* No critical alerts\.$/ }).waitFor();
  await post(
    'storm',
    Array.from({ length: 500 }, (_, pod) => ({ alertname: 'PodRestarts', pod: `p${pod}` })),
  );
  await post('storm', [{ alertname: 'DatabaseDown', severity: 'critical' }]);
  await page.goto(`${cluster.url()}/alerts?tenant=storm`);
  await page.getByText('Showing the 100 most urgent of 502 alerts.').waitFor();
  assert.equal(await page.locator('.alert > header h3').first().innerText(), 'DatabaseDown');
  await page.getByRole('searchbox').fill('pod=p499');
  await until('the search', async () => (await page.locator('.alert').count()) === 1);
});

test('a read-only user is asked to log in again, and the silence is then created', async () => {
  const admin = cluster.token('admin', 'admin@*');
  const reader = cluster.token('reader', 'read@*', admin);
  const status = async (token) =>
    (await fetch(`${cluster.url()}/api/v1/rules`, { headers: { authorization: `Bearer ${token}` } })).status;
  await until(
    'access control',
    async () => (await status('wrong')) === 401 && (await status(reader)) === 200,
  );
  const logIn = async (token) => {
    await page.getByRole('textbox', { name: 'Token' }).fill(token);
    await page.keyboard.press('Enter');
  };
  await page.goto(`${cluster.url()}/alerts`);
  await logIn(reader);
  await silence('DiskFull');
  await logIn(admin);
  await card('DiskFull')
    .getByText(/silenced · firing/)
    .waitFor();
  assert.deepEqual(errors, []);
});
