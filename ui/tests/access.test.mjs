// Access control as a browser sees it.

import assert from 'node:assert/strict';
import { before, test } from 'node:test';
import { open, settled } from './browser.mjs';
import { serve, until } from './cluster.mjs';
import { startSession } from './session.mjs';

const { cluster, browser } = await startSession(1, {
  QUORATE_ENABLE_ADMIN_API: 'true',
  QUORATE_OWN_METRICS_INTERVAL: '0',
});

before(async () => {
  // The sample is a minute old, because charts end at a whole step and might not show a newer sample yet.
  cluster.write(`kept 1 ${Date.now() - 60e3}\n`);
});

/** Serves a page from other origins on this machine, and returns them. */
async function foreignOrigins() {
  const port = await serve((_, response) => {
    response.setHeader('content-type', 'text/html');
    response.end('<!doctype html><title>foreign</title>');
  });
  return [`http://127.0.0.1:${port}`, `http://localhost:${port}`];
}

/** Sends a request from a page, and returns as much of the response as the browser exposes. */
const tries = (page, address, options) =>
  page.evaluate(
    ([to, how]) =>
      fetch(to, how).then(
        async (answer) => ({ type: answer.type, status: answer.status, text: await answer.text() }),
        (error) => ({ error: String(error) }),
      ),
    [address, options],
  );

const SILENCE = {
  matchers: [{ name: 'alertname', value: '.+', isRegex: true }],
  startsAt: new Date().toISOString(),
  endsAt: new Date(Date.now() + 3600e3).toISOString(),
  createdBy: 'foreign',
  comment: 'quiet',
};

/** Tries deletions, writes, silences and rules, both with and without a CORS preflight. */
async function changesNothing(page, node) {
  const form = { 'Content-Type': 'application/x-www-form-urlencoded' };
  for (const [path, options] of [
    ['/api/v1/admin/tsdb/delete_series?match[]=kept', { method: 'POST', mode: 'no-cors' }],
    ['/api/v1/admin/tsdb/delete_series', { method: 'POST', body: 'match[]=kept', headers: form }],
    ['/api/v1/admin/tsdb/delete_series?match[]=kept', { method: 'PUT' }],
    ['/api/v1/admin/tsdb/delete_series?match[]=kept', { method: 'POST', credentials: 'include' }],
    ['/api/v1/admin/tsdb/delete_series?match[]=kept', { method: 'POST', headers: { 'Quorate-Page': '1' } }],
    ['/api/v1/write', { method: 'POST', mode: 'no-cors', body: '\0' }],
    ['/alertmanager/api/v2/silences', { method: 'POST', body: JSON.stringify(SILENCE) }],
    ['/config/v1/rules/foreign', { method: 'POST', body: 'name: a\nrules: [{record: a, expr: "1"}]' }],
    ['/alertmanager/api/v1/alerts', { method: 'POST', body: 'alertmanager_config: a' }],
  ]) {
    const answer = await tries(page, node + path, options);
    // Status 0 is an opaque response.
    assert.ok(answer.error || [0, 401, 403].includes(answer.status), `${path}: ${JSON.stringify(answer)}`);
  }
}

/** Returns what a page can read of another page in a frame. */
const framed = (page, address) =>
  page.evaluate(
    (source) =>
      new Promise((resolve) => {
        const frame = document.createElement('iframe');
        frame.onload = () => {
          try {
            resolve(frame.contentDocument?.body?.textContent ?? '');
          } catch {
            resolve('');
          }
        };
        frame.src = source;
        document.body.append(frame);
      }),
    address,
  );

const kept =
  (headers = {}) =>
  async () => {
    const answer = await (
      await fetch(`${cluster.url()}/api/v1/query?query=last_over_time(kept[1h])`, { headers })
    ).json();
    return answer.data.result.length === 1;
  };

test('a foreign page changes nothing when access control is off', async () => {
  const origins = await foreignOrigins();
  const { page, context } = await open(browser);
  for (const origin of origins) {
    await page.goto(origin);
    await changesNothing(page, cluster.url());
  }
  assert.ok(await kept()());
  await context.close();
});

test('a token logs in, and a foreign page reads and changes nothing', async () => {
  const token = cluster.token('test', 'admin@*');
  const { page, context, errors } = await open(browser);
  await until(
    'access control',
    async () => (await fetch(`${cluster.url()}/api/v1/query?query=kept`)).status === 401,
  );
  await page.goto(cluster.url());
  const dialog = page.getByRole('dialog');
  await dialog.getByRole('textbox', { name: 'Token' }).fill('wrong');
  await dialog.getByRole('button', { name: 'Log in' }).click();
  await dialog.getByRole('textbox', { name: 'Token' }).waitFor();
  await until(
    'another login prompt',
    async () => (await dialog.getByRole('textbox', { name: 'Token' }).inputValue()) === '',
  );
  await dialog.getByRole('textbox', { name: 'Token' }).fill(token);
  await dialog.getByRole('button', { name: 'Log in' }).click();
  await page.getByRole('heading', { name: /The cluster is healthy/ }).waitFor();

  // The token also works as a password.
  const second = await open(browser);
  await second.page.goto(`${cluster.url()}/explore?q=kept`);
  await second.page.getByRole('button', { name: 'User and password' }).click();
  await second.page.getByRole('textbox', { name: 'User' }).fill('anybody');
  await second.page.getByRole('textbox', { name: 'Password' }).fill(token);
  await second.page.getByRole('dialog').getByRole('button', { name: 'Log in' }).click();
  await settled(second.page);
  assert.match(await second.page.locator('.facts').innerText(), /^1 series/);

  // The foreign page shares the browser with the tab that is logged in. The browser has also cached a password, which
  // it sends automatically.
  const origins = await foreignOrigins();
  const foreign = await context.newPage();
  await foreign.goto(`http://anybody:${token}@${cluster.nodes[0].http}/api/v1/labels`);
  assert.equal((await foreign.goto(`${cluster.url()}/api/v1/labels`)).status(), 200);
  for (const origin of origins) {
    await foreign.goto(origin);
    for (const credentials of ['omit', 'include']) {
      for (const path of [
        '/api/v1/query?query=kept',
        '/api/v1/labels',
        '/api/v1/status/cluster',
        '/api/v1/status/config',
        '/metrics',
      ]) {
        const answer = await tries(foreign, cluster.url() + path, { credentials });
        assert.ok(answer.error || answer.status === 401, `${path}: ${JSON.stringify(answer)}`);
      }
    }
    await changesNothing(foreign, cluster.url());
    // The foreign page can't read the web UI through a frame either.
    assert.equal(await framed(foreign, cluster.url()), '');
  }
  assert.ok(await kept({ authorization: `Bearer ${token}` })());
  assert.deepEqual(errors, []);
  await Promise.all([context.close(), second.context.close()]);
});
