// Alerts, acknowledgements and silences, against three nodes that evaluate rules and notify a receiver.

import assert from 'node:assert/strict';
import { before, test } from 'node:test';
import { assertAccessible } from './accessibility.mjs';
import { postAlerts, raiseAlerts, raiseStorm } from './alert_fixture.mjs';
import { settled } from './browser.mjs';
import { until } from './cluster.mjs';
import { startSession } from './session.mjs';

const { cluster, page, errors } = await startSession(3);

before(async () => {
  await raiseAlerts(cluster);
  await page.goto(`${cluster.url()}/alerts`);
  await page.getByRole('heading', { name: '2 alerts are firing, 1 critical.' }).waitFor();
  await settled(page);
});

const row = (name) => page.locator('.alert', { has: page.getByRole('heading', { name, exact: true }) });
const button = (within, name) => within.getByRole('button', { name, exact: true });
const names = () => page.locator('.alert > header h3').allInnerTexts();
const lists = (...wanted) => until(`the list ${wanted}`, async () => `${await names()}` === `${wanted}`);
const editor = () => page.getByRole('dialog', { name: /silence/ });
const silences = () => cluster.json('/alertmanager/api/v2/silences?expired=false');
const hoursOf = ({ startsAt, endsAt }) => Math.round((Date.parse(endsAt) - Date.parse(startsAt)) / 3_600e3);

async function expand(name) {
  for (const closed of await row(name).getByRole('button', { expanded: false, name }).all())
    await closed.click();
  await settled(page);
}

async function saveSilence(fields) {
  for (const [name, text] of Object.entries(fields)) await editor().getByRole('textbox', { name }).fill(text);
  await editor()
    .getByRole('button', { name: /^(Create silence|Save)$/ })
    .click();
  await editor().waitFor({ state: 'detached' });
}

test('rows are sorted by severity, and say what is failing and what comes next', async () => {
  assert.deepEqual(await names(), ['DiskFull', 'BackupLate', 'HighLoad']);
  assert.match(
    await row('DiskFull').innerText(),
    /critical\s*firing for[\s\S]*escalates to tickets in 4 hours[\s\S]*\/data of db-1:9100 is nearly full/,
  );
  assert.match(
    await row('BackupLate').innerText(),
    /firing for 3 hours\s*notification failing[\s\S]*by hand/,
  );
  assert.match(await row('HighLoad').innerText(), /pending for/);
  assert.equal(await button(row('HighLoad'), 'Acknowledge').count(), 0);
  assert.match(await page.getByRole('list', { name: 'Failing receivers' }).innerText(), /tickets[\s\S]*400/);
  await page.getByRole('link', { name: '1 rule is failing' }).waitFor();
  assert.equal(await page.title(), '(2) Alerts – Quorate');
});

test('an expanded alert has its annotations as text, its notifications and its history', async () => {
  await expand('BackupLate');
  const text = await row('BackupLate').innerText();
  assert.match(
    text,
    /by hand, <b>now<\/b>[\s\S]*javascript:[\s\S]*tickets via webhook: retrying \(.*400[\s\S]*Fired/,
  );
  const links = await row('BackupLate')
    .locator('a:not([href^="./"])')
    .evaluateAll((all) => all.map(({ href }) => href));
  assert.deepEqual([...new Set(links)], ['https://wiki.example.org/backup']);
  await expand('DiskFull');
  assert.doesNotMatch(await row('DiskFull').innerText(), /\bauto\b/);
  assert.match(
    await row('DiskFull').getByRole('link', { name: 'Diagnosis' }).getAttribute('href'),
    /changes\?alert=/,
  );
  await assertAccessible(page, 'alerts');
});

test('the chart shows the measured series, and the threshold as a line', async () => {
  await expand('DiskFull');
  const link = await row('DiskFull')
    .getByRole('link', { name: /^Explore/ })
    .getAttribute('href');
  assert.match(new URL(link, page.url()).searchParams.get('q'), /size_bytes\[1h\]\)$/);
  assert.match(await row('DiskFull').locator('.legend').innerText(), /^last\s*0\.092$/, 'its series alone');
  const redShare = await row('DiskFull')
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

test('an acknowledgement says who has the alert, and can be undone', async () => {
  await page.locator('.account summary').click();
  await page.getByRole('textbox', { name: /^Your name/ }).fill('Ann');
  await page.keyboard.press('Escape');
  await row('DiskFull').getByRole('textbox', { name: 'Comment' }).fill('Deleting old logs');
  await page.keyboard.press('Enter');
  await row('DiskFull')
    .getByText(/Acknowledged by Ann at .*: Deleting old logs/)
    .waitFor();
  assert.doesNotMatch(await row('DiskFull').innerText(), /escalates/);
  await button(row('DiskFull'), 'Unacknowledge').click();
  await button(row('DiskFull'), 'Acknowledge').waitFor();
});

test('filters and the grouping are in the URL', async () => {
  await page.getByRole('combobox', { name: 'State' }).selectOption('pending');
  await lists('HighLoad');
  await button(page, 'Clear filters').click();
  await page.getByRole('combobox', { name: 'Receiver' }).selectOption('tickets');
  await lists('BackupLate');
  await page.goBack();
  const matchers = page.getByRole('textbox', { name: 'Filter by matchers' });
  await matchers.fill('job=~"("');
  await matchers.press('Enter');
  await page
    .getByRole('alert')
    .getByText(/filter/)
    .waitFor();
  assert.deepEqual(await names(), []);
  await matchers.fill('job=~"no.*"');
  await matchers.press('Enter');
  await lists('DiskFull', 'HighLoad');
  await page.getByRole('combobox', { name: 'Group by' }).selectOption('instance');
  await page.reload();
  await page
    .getByRole('region', { name: 'instance=db-1:9100' })
    .getByText('2 alerts · 1 critical · 1 pending')
    .waitFor();
});

test('a silence shows what it would match, and is extended, edited and expired', async () => {
  await page.goto(`${cluster.url()}/alerts`);
  await button(row('DiskFull'), 'Silence').click();
  await editor().getByText('1 alert matches at present.').waitFor();
  await editor().getByRole('textbox', { name: 'Matchers' }).fill('alertname=~"Disk.*|Backup.*"');
  await editor().getByText('2 alerts match at present.').waitFor();
  await assertAccessible(page, 'silence-editor');
  await saveSilence({ 'Duration or end': '7h', Reason: 'Maintenance' });
  await page.getByRole('heading', { name: '2 alerts are firing, all muted.' }).waitFor();
  const [made] = await silences();
  assert.deepEqual([hoursOf(made), made.createdBy, made.comment], [7, 'Ann', 'Maintenance']);

  await page.getByRole('link', { name: 'Silences' }).click();
  await page.getByRole('button', { name: '+1d' }).click();
  await until('the extension', async () => hoursOf((await silences())[0]) === 31);
  await assertAccessible(page, 'silences');
  await page.goto(`${cluster.url()}/#/silences/${made.id}`);
  await saveSilence({ Reason: 'Longer maintenance' });
  assert.deepEqual(
    (await silences()).map((one) => [one.id, hoursOf(one), one.comment]),
    [[made.id, 31, 'Longer maintenance']],
  );
  await page.goto(`${cluster.url()}/#/silences/${made.id}`);
  await editor().getByRole('textbox', { name: 'Reason' }).fill('Out of date');
  await fetch(`${cluster.url()}/alertmanager/api/v2/silences`, {
    method: 'POST',
    headers: { 'Content-Type': 'application/json' },
    body: JSON.stringify({ ...(await silences())[0], comment: 'By somebody else' }),
  });
  await button(editor(), 'Save').click();
  await editor().getByText('Somebody else has changed this silence.').waitFor();
  assert.equal((await silences())[0].comment, 'By somebody else');
  await button(editor(), 'Cancel').click();
  await button(page, 'Expire').click();
  await page.getByText('No active silences.').waitFor();

  await button(page, 'New silence').click();
  await saveSilence({
    Matchers: 'job=db',
    Start: 'now+1d',
    'Duration or end': 'now+1d3h',
    Reason: 'Upgrade',
  });
  const [planned] = await silences();
  assert.deepEqual([planned.status.state, hoursOf(planned)], ['pending', 3]);
});

test('the history has what happened to all alerts', async () => {
  await page.getByRole('link', { name: 'History' }).click();
  assert.match(await page.getByRole('list', { name: 'History' }).innerText(), /Notified on-call[\s\S]*Fired/);
  await page.getByText(/^The history begins at \d/).waitFor();
  await assertAccessible(page, 'alert-history');
});

test('the overview leads with the problems, and links to each', async () => {
  await page.getByRole('link', { name: 'Overview', exact: true }).click();
  await page.getByRole('heading', { level: 1, name: '2 alerts are firing, 1 critical.' }).waitFor();
  await page.getByText('1 receiver is failing. 1 rule is failing.').waitFor();
  await assertAccessible(page, 'overview-with-alerts');
  const problems = page.getByRole('list', { name: 'Problems' });
  assert.match(
    await problems.innerText(),
    /DiskFull[\s\S]*Receiver tickets[\s\S]*job:up:wrong[\s\S]*duplicate series/,
  );
  await problems.getByRole('link', { name: 'DiskFull' }).click();
  await row('DiskFull').getByRole('link', { name: 'Diagnose' }).waitFor();
});

test('links of notifications keep their tenant, their receiver and their matchers', async () => {
  await page.goto(`${cluster.url()}/#/alerts?receiver=tickets`);
  await lists('BackupLate');
  await page.goto(`${cluster.url()}/tenants/team-a/graph?g0.expr=up`);
  await page.getByText('tenant team-a').waitFor();

  await postAlerts(cluster, 'team-a', [{ labels: { alertname: 'OvenCold', oven: 'a, "b"' } }]);
  const link = (filter) =>
    `${cluster.url()}/tenants/team-a/#/silences/new?comment=Cleaning&filter=${encodeURIComponent(filter)}`;
  await page.goto(link('{alertname="OvenCold", oven}'));
  await editor()
    .getByText(/not valid/)
    .waitFor();
  assert.ok(await button(editor(), 'Create silence').isDisabled());
  await page.goto(link('{alertname=~Oven.*, oven="a, \\"b\\""}'));
  await editor().getByText('1 alert matches at present.').waitFor();
  await saveSilence({});
  await row('OvenCold').getByText('silenced', { exact: true }).waitFor();
});

test('a Watchdog is not a problem', async () => {
  await postAlerts(cluster, 'calm', [{ labels: { alertname: 'Watchdog', severity: 'none' } }]);
  await page.goto(`${cluster.url()}/?tenant=calm`);
  await page.getByRole('heading', { name: 'Nothing needs attention.' }).waitFor();
  assert.equal(await page.title(), 'Quorate');
});

test('the newest critical one of 10,000 alerts is in sight, also on a phone', async () => {
  await raiseStorm(cluster, 'storm', 10_000);
  await page.goto(`${cluster.url()}/alerts?tenant=storm`);
  await settled(page);
  assert.equal((await names())[0], 'DatabaseDown');
  for (const size of [
    { width: 390, height: 660 },
    { width: 1_024, height: 900 },
  ]) {
    await page.setViewportSize(size);
    const { y, height } = await row('DatabaseDown').boundingBox();
    assert.ok(y >= 0 && y + height <= size.height, `it is at ${y} of ${size.height} pixels`);
  }
});

test('a group is acknowledged as far as the search shows it, and leaves others their alerts', async () => {
  await page.getByRole('searchbox').fill('pod=p99');
  const group = page.getByRole('region', { name: 'Storm0', exact: true });
  await group.getByText('2 alerts · 2 critical').waitFor();
  await button(group, 'Acknowledge').first().click();
  await group.getByText('1 unhandled').waitFor();
  await button(group, 'Acknowledge all').click();
  await button(group, 'Unacknowledge all').waitFor();
  await page.getByText(/^9\s998 unhandled, 2 acknowledged$/).waitFor();
  await button(page, 'Undo').click();
  await page.getByText(/^9\s999 unhandled, 1 acknowledged$/).waitFor();
});

test('a storm is acknowledged by one request', async () => {
  await page.goto(`${cluster.url()}/alerts?tenant=storm&group=-`);
  const sent = page.waitForRequest('**/alerts/acknowledge');
  await button(page, 'Acknowledge all').click();
  assert.equal((await sent).postDataJSON().fingerprints, undefined);
  await page.getByText(/^Acknowledged 9\s999 alerts\.$/).waitFor();
});

test('a double click acknowledges one alert, although the next one moves under the pointer', async () => {
  await postAlerts(
    cluster,
    'clicks',
    ['db-1', 'db-2', 'db-3'].map((instance) => ({ labels: { alertname: 'Twice', instance } })),
  );
  await page.goto(`${cluster.url()}/alerts?tenant=clicks`);
  const buttons = button(page.locator('.alert'), 'Acknowledge');
  await buttons.nth(2).waitFor();
  const sent = [];
  page.on('request', (request) => request.method() !== 'GET' && sent.push(request.url()));
  await buttons.first().hover();
  for (const clickCount of [1, 2]) {
    await page.mouse.down({ clickCount });
    await page.mouse.up({ clickCount });
    await page.getByText('acknowledged by').first().waitFor();
  }
  await settled(page);
  assert.equal(sent.length, 1, `${sent}`);
  assert.equal(await buttons.count(), 2);
});

test('a read-only user is offered no change, and a link to a silence asks for a login that may save it', async () => {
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
  // A notification's link asks for the login first, and keeps its matchers.
  await page.goto(`${cluster.url()}/#/silences/new?filter=${encodeURIComponent('{alertname="DiskFull"}')}`);
  await page.getByRole('textbox', { name: 'Token' }).click();
  await logIn(reader);
  await editor().getByText('1 alert matches at present.').waitFor();
  await row('DiskFull').waitFor();
  for (const name of ['Acknowledge', 'Silence', 'New silence']) {
    assert.equal(await button(page, name).count(), 0, name);
  }
  const saved = saveSilence({ Reason: 'A new disk is on its way' });
  await logIn(admin);
  await saved;
  await row('DiskFull').getByText('silenced').waitFor();
  await button(row('BackupLate'), 'Acknowledge').click();
  await row('BackupLate').getByText('acknowledged by token admin').waitFor();
  await page.getByRole('link', { name: 'Silences' }).click();
  assert.match(await page.locator('.silences').innerText(), /· token admin/);
  assert.deepEqual(errors, []);
});
