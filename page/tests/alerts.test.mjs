// Alerts and silences, from three nodes that evaluate rules and tell a receiver.

import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { alarm } from './alarm.mjs';
import { launch, open, settled } from './browser.mjs';
import { Cluster, QUIET, until } from './cluster.mjs';
import { assertAccessible } from './looks.mjs';

let browser;
let cluster;
let page;
let troubles;

before(async () => {
  [cluster, browser] = await Promise.all([Cluster.start(3, QUIET), launch()]);
  await alarm(cluster);
  ({ page, troubles } = await open(browser));
  await page.goto(`${cluster.url()}/alerts`);
  await page.getByRole('heading', { name: '2 alerts fire.' }).waitFor();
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

test('what fires stands first, the longest on top, with who was told and who could not be', async () => {
  assert.deepEqual(await page.locator('.alert > header h3').allInnerTexts(), [
    'BackupLate',
    'DiskFull',
    'HighLoad',
  ]);
  assert.match(
    await card('DiskFull').innerText(),
    /critical\s*firing for[\s\S]*\/data of db-1:9100 is nearly full[\s\S]*on-call was told/,
  );
  assert.match(await card('BackupLate').innerText(), /firing for 3 hours[\s\S]*tickets could not be told/);
  assert.match(await card('HighLoad').innerText(), /pending for/);
});

test('the chart has what is measured, and the threshold as a line across it', async () => {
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

test('a rule that fails says why', async () => {
  await page.getByText('All rules (3)').click();
  await page
    .locator('.rules')
    .getByText(/duplicate series/)
    .waitFor();
});

test('two clicks silence an alert, and one ends that', async () => {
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
  await page.getByRole('button', { name: 'End' }).click();
  await page.getByText('Nothing is silenced.').waitFor();
});

test('who may only read is asked for another credential, and the silence is made with it', async () => {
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
  await page.reload();
  await logIn(reader);
  await silence('DiskFull');
  await logIn(admin);
  await card('DiskFull')
    .getByText(/silenced · firing/)
    .waitFor();
  assert.deepEqual(troubles, []);
});
