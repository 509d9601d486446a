// Schedules, overrides, calendars, and the way from a notification to its acknowledgement.

import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { afterEach, test } from 'node:test';
import { assertAccessible } from './accessibility.mjs';
import { postAlerts } from './alert_fixture.mjs';
import { settled } from './browser.mjs';
import { serve, until } from './cluster.mjs';
import { startSession } from './session.mjs';

const [HOUR_MS, DAY_MS] = [3_600e3, 86_400e3];
/** With this many hosts, a link names the group of alerts instead of each alert. */
const MANY_HOSTS = Array.from({ length: 25 }, (_, at) => `h${at + 10}`);
const PHONE = { width: 390, height: 700 };

const { cluster, page, errors, visit } = await startSession(1);
const notifications = [];
const port = await serve(async (request, response) => {
  notifications.push({ to: request.url.slice(1), ...(await json(request)) });
  response.end();
});

/** The first shift began a day ago, so no hand-over falls into the test. */
const startMs = Math.floor(Date.now() / HOUR_MS) * HOUR_MS - DAY_MS;
const day = (days) => new Date(startMs + days * DAY_MS).toISOString().slice(0, 16).replace('T', ' ');
const webhook = (name) => `{name: ${name}, webhook_configs: [{url: "http://127.0.0.1:${port}/${name}"}]}`;

const CONFIGURATION = `
route:
  receiver: db
  group_by: [alertname]
  group_wait: 0s
  routes:
    - {matchers: [alertname="Ignored"], escalations: [{after: 1s, receiver: team}]}
    - {matchers: [alertname="Storm"], receiver: "web (eu)", group_wait: 1s}
    - {matchers: [alertname="Flood"], group_wait: 1s, escalations: [{after: 1s, receiver: cleo-phone}]}
people:
  - {name: ann, receiver: ann-phone}
  - {name: bob, receiver: bob-phone}
  - {name: cleo, receiver: cleo-phone}
receivers:
  - ${['ann-phone', 'bob-phone', 'cleo-phone', 'team'].map(webhook).join('\n  - ')}
  - name: db
    on_call:
      location: UTC
      fallback: team
      layers: [{name: main, people: [ann, bob], start: "${day(0)}", end: "${day(12)}", shift: 3d}]
  - name: web (eu)
    on_call:
      location: UTC
      fallback: team
      layers: [{name: long, people: [bob, ann], start: "${day(0)}", shift: 4w}]
`;

afterEach(() => assert.deepEqual(errors.splice(0), []));

const button = (within, name) => within.getByRole('button', { name, exact: true });
const region = (name) => page.getByRole('region', { name, exact: true });
const heading = (name) => page.getByRole('heading', { name, exact: true });
const says = (locator, pattern) =>
  until(`the text ${pattern}`, async () => pattern.test(await locator.innerText()));
const notified = (alertname, count = 1, receiver = '') =>
  until(`the notification of ${alertname}`, () =>
    notifications.find(
      ({ alerts, groupLabels, to }) =>
        to.startsWith(receiver) && groupLabels.alertname === alertname && alerts.length === count,
    ),
  );
const alertsOf = (alertname, hosts, more = {}) =>
  hosts.map((host) => ({
    labels: { alertname, host, severity: 'critical' },
    annotations: { summary: `<b>${host}</b> needs help` },
    ...more,
  }));

/** The hosts of the alerts of this name that are acknowledged. */
async function acknowledged(alertname, tenant = 'default') {
  const url = `${cluster.url()}/api/v1/alert_summary?state=acknowledged&filter=alertname=${alertname}`;
  const { data } = await (await fetch(url, { headers: { 'x-scope-orgid': tenant } })).json();
  return data.alerts.map(({ labels }) => labels.host).sort();
}

async function follow({ acknowledgeURL }) {
  await page.setViewportSize(PHONE);
  await page.goto(acknowledgeURL);
  await settled(page);
}

test('without a schedule, the view says how to define one', async () => {
  await visit('on-call');
  await heading('No schedule is defined.').waitFor();
  await page.evaluate(() => localStorage.setItem('quorate-name', 'Cleo'));
  // The example is valid, once it has its receivers.
  const receivers = ['ann-phone', 'bob-phone', 'db-team'].map((name) => `\n  - name: ${name}`).join('');
  const example = `route: {receiver: db-on-call}\n${await page.locator('pre').innerText()}${receivers}\n`;
  cluster.apply('alerts config', 'example.yml', example);
});

test('each schedule says who is on call, until when, who is next, and where it has gaps', async () => {
  cluster.apply('alerts config', 'notify.yml', CONFIGURATION);
  await visit('on-call?tz=utc');
  await says(region('db'), new RegExp(`Now\\s+ann until \\w{3} ${day(3)}\\s+Next\\s+bob`));
  // This hand-over is beyond the timeline.
  await says(region('web (eu)'), new RegExp(`Now\\s+bob until \\w{3} ${day(28)}\\s+Next\\s+ann`));
  assert.match(await region('db').innerText(), /1 gap, in which team is notified/);
  const gap = await region('db')
    .locator('path.gap')
    .evaluate((path) => path.getBBox().x / 1_000);
  assert.ok(Math.abs(gap - 11 / 14) < 0.01, `the gap begins at ${gap} of the timeline`);
  assert.equal(await region('web (eu)').locator('.gap').count(), 0);
  await region('db').getByText('List the shifts').click();
  await says(region('Shifts of db').getByRole('row').last(), new RegExp(`${day(12)}.*nobody\\s+gap\\s+team`));
});

test('a person takes the rest of a shift, is notified, and gives it back', async () => {
  await button(region('db'), 'Take a shift').click();
  const dialog = page.getByRole('dialog', { name: 'Override db' });
  assert.equal(await dialog.getByRole('combobox', { name: 'Person' }).inputValue(), 'cleo');
  await dialog.getByRole('textbox', { name: 'Duration or end' }).fill('soon');
  assert.ok(await button(dialog, 'Create override').isDisabled());
  await button(dialog, 'Rest of this shift').click();
  await dialog.getByRole('textbox', { name: 'Comment' }).fill('Ann is <i>ill</i>');
  await assertAccessible(page, 'override');
  await button(dialog, 'Create override').click();
  await says(region('db'), new RegExp(`Now\\s+cleo override until \\w{3} ${day(3)}`));
  assert.match(await region('Overrides').innerText(), /cleo for db active[\s\S]*Ann is <i>ill<\/i> · Cleo/);
  await postAlerts(cluster, 'default', alertsOf('Taken', ['a']));
  assert.equal((await notified('Taken')).to, 'cleo-phone');
  await assertAccessible(page, 'on-call');
  await button(region('Overrides'), 'End now').click();
  await says(region('db'), /Now\s+ann until/);
});

test('an override beyond the timeline is listed, and can be removed', async () => {
  await button(region('web (eu)'), 'Take a shift').click();
  await page.getByRole('textbox', { name: 'Start' }).fill(day(100));
  await page.getByRole('textbox', { name: 'Duration or end' }).fill('2d');
  await page.keyboard.press('Enter');
  await says(region('Overrides'), new RegExp(`${day(100)} until \\w{3} ${day(102)}`));
  await button(region('Overrides'), 'Remove').click();
  await region('Overrides').waitFor({ state: 'detached' });
});

test('a calendar is downloaded, and its link works until it is revoked', async () => {
  const controls = page.getByRole('group', { name: 'Calendar of bob' });
  const [download] = await Promise.all([page.waitForEvent('download'), button(controls, 'Download').click()]);
  const shift = new RegExp(`DTSTART:${day(3).replace(' ', 'T').replace(/[-:]/g, '')}00Z`);
  assert.equal(download.suggestedFilename(), 'on-call-bob.ics');
  assert.match(readFileSync(await download.path(), 'utf8'), shift);
  await button(controls, 'Make link').click();
  const link = await page.getByRole('textbox', { name: /Subscribe/ }).inputValue();
  assert.ok(link.startsWith(cluster.url()), link);
  assert.match(await (await fetch(link)).text(), shift);
  page.once('dialog', (question) => question.accept());
  await button(controls, 'Revoke link').click();
  await button(controls, 'Make link').waitFor();
  assert.equal((await fetch(link)).status, 404);
});

test("a notification's link changes nothing until its one button is pressed", async () => {
  await postAlerts(cluster, 'default', alertsOf('Disk', ['a', 'b', 'c', 'd']));
  const notification = await notified('Disk', 4);
  await postAlerts(cluster, 'default', [
    ...alertsOf('Disk', ['c'], { endsAt: new Date() }),
    ...alertsOf('Disk', ['later']),
  ]);
  cluster.run(['alerts', 'ack', 'Disk', 'host=d', '--author', 'bob']);
  await follow(notification);
  await heading('2 alerts need attention.').waitFor();
  assert.match(
    await page.innerText('main'),
    /1 other alert has resolved[\s\S]*already acknowledged by bob[\s\S]*<b>a<\/b> needs help/,
  );
  const { width, height, y } = await page.locator('main').getByRole('button').boundingBox();
  assert.ok(width > 300 && height >= 60 && y + height < PHONE.height, 'the button is large and in sight');
  await assertAccessible(page, 'acknowledge');
  assert.deepEqual(await acknowledged('Disk'), ['d']);
  await button(page, 'Acknowledge 2 alerts').click();
  await page.getByRole('heading', { name: /^Acknowledged by (Cleo, bob|bob, Cleo)\.$/ }).waitFor();
  assert.deepEqual(await acknowledged('Disk'), ['a', 'b', 'd']);

  await postAlerts(cluster, 'default', alertsOf('Disk', ['a', 'b', 'd'], { endsAt: new Date() }));
  await follow(notification);
  await heading('The alerts aren’t firing.').waitFor();
  assert.equal(await page.locator('main').getByRole('button').count(), 0);
});

test('a link that has lost its selection offers nothing', async () => {
  await visit('acknowledge');
  await page.getByText('This link names no alerts.').waitFor();
  assert.equal(await page.locator('main').getByRole('button').count(), 0);
});

test("a tenant's link to many alerts acknowledges only those that were counted", async () => {
  writeFileSync(join(cluster.dir, 'tenant.yml'), CONFIGURATION);
  cluster.run(['alerts', 'config', 'apply', join(cluster.dir, 'tenant.yml'), '--tenant', 'team-a']);
  await postAlerts(cluster, 'team-a', [...alertsOf('Storm', MANY_HOSTS), ...alertsOf('Other', ['x'])]);
  const notification = await notified('Storm', 25);
  assert.match(notification.acknowledgeURL, /\/tenants\/team-a\/acknowledge\?receiver=/);
  await follow(notification);
  await page.getByText('and 5 more').waitFor();
  // Another alert fires while the request to acknowledge is in flight.
  await page.route(
    '**/alerts/acknowledge',
    async (route) => {
      await postAlerts(cluster, 'team-a', alertsOf('Storm', ['later']));
      await route.continue();
    },
    { times: 1 },
  );
  await button(page, 'Acknowledge 25 alerts').click();
  await button(page, 'Acknowledge 1 alert').waitFor();
  assert.deepEqual(
    [await acknowledged('Storm', 'team-a'), await acknowledged('Other', 'team-a')],
    [MANY_HOSTS, []],
  );
});

test('the link of an escalation finds its many alerts too', async () => {
  await postAlerts(cluster, 'default', alertsOf('Flood', MANY_HOSTS));
  await follow(await notified('Flood', 25, 'cleo-phone'));
  assert.equal((await page.innerText('h1')).trim(), '25 alerts need attention.');
});

test('the Alerts view names who is on call, marks an escalation, and acknowledges for a duration', async () => {
  await postAlerts(cluster, 'default', alertsOf('Ignored', ['a']));
  await until('the escalation', () => notifications.some(({ to }) => to === 'team'));
  await visit('alerts?search=Ignored');
  await says(page.locator('.on-call-now'), /ann for db\s+bob for web \(eu\)/);
  await page.getByText(/^escalated to team .* ago$/).waitFor();
  await page.getByText(/Escalated to team at \d{4}-/).waitFor();
  await page.getByRole('combobox', { name: 'Duration' }).selectOption('4h');
  await button(page, 'Acknowledge for 4h').click();
  await page.getByText(/^acknowledged by Cleo, expires in [34] hours$/).waitFor();
  await page.getByText(/Acknowledged by Cleo at .*, until \d{4}-/).waitFor();
  const [{ acknowledgement }] = (await cluster.json('/api/v1/alert_summary?search=Ignored')).data.alerts;
  assert.equal(
    Math.round((Date.parse(acknowledgement.expiresAt) - Date.parse(acknowledgement.at)) / 60e3),
    240,
  );
  await assertAccessible(page, 'escalated');
});
