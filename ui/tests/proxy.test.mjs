// The web UI behind nginx, which either keeps or strips the path prefix.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { goToView, open, settled } from './browser.mjs';
import { freeAddresses, QUIET, until } from './cluster.mjs';
import { ns, push } from './line_data.mjs';
import { startSession } from './session.mjs';

/** Nothing else listens at this address of loopback. */
const HOST = '127.0.0.19';
/** The browser resolves this name to `HOST`. */
const NAME = 'monitoring.test';

const [address, nobody] = await freeAddresses(HOST, 2);
const origin = `http://${address.replace(HOST, NAME)}`;
const { cluster, browser } = await startSession(
  3,
  { ...QUIET, QUORATE_ALERTING_EXTERNAL_URL: `${origin}/kept` },
  [`--host-resolver-rules=MAP ${NAME} ${HOST}`, '--no-proxy-server'],
);
let nginx;

/**
 * Returns a configuration of nginx that keeps the prefix `/kept` and strips `/stripped`. A cookie makes nginx
 * fail, or ask for a login.
 */
const configuration = (address, node, nobody) => `
daemon off; master_process off; pid nginx.pid; events {}
http {
  access_log off;
  client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
  server {
    listen ${address};
    location /kept {
      if ($cookie_trouble = down) { proxy_pass http://${nobody}; }
      if ($cookie_trouble = redirect) { return 302 /login; }
      if ($cookie_trouble = unauthorized) { return 401; }
      proxy_pass ${node};
    }
    location /stripped/ { proxy_pass ${node}/; }
  }
}`;

before(async () => {
  cluster.write(`answer 42 ${Date.now() - 60e3}\n`);
  await push(cluster.url(), [[{ app: 'shop' }, [[ns(Date.now() - 60e3), 'a line']]]]);
  writeFileSync(join(cluster.dir, 'nginx.conf'), configuration(address, cluster.url(), nobody));
  const env = { PATH: `${process.env.PATH}:/usr/sbin` };
  nginx = spawn('nginx', ['-p', cluster.dir, '-c', 'nginx.conf', '-e', 'nginx.log'], {
    env,
    stdio: 'inherit',
  });
  await until('nginx', async () => (await fetch(`http://${address}/kept/-/ready`)).ok);
});

after(() => nginx?.kill('SIGKILL'));

const NEW_SILENCE = `#/silences/new?comment=Work&filter=${encodeURIComponent('{a="b"}')}`;

async function createSilence(page) {
  await page.getByRole('button', { name: 'Create silence' }).click();
  await page.getByRole('link', { name: 'Silences' }).click();
}

for (const prefix of ['/kept', '/stripped']) {
  test(`views, links and silences work below ${prefix}`, async () => {
    const { page, context, errors } = await open(browser);
    const outside = [];
    page.on('request', (request) => request.url().startsWith(origin + prefix) || outside.push(request.url()));
    await page.goto(origin + prefix);
    await page.getByRole('heading', { name: /The cluster is healthy/ }).waitFor();
    assert.equal(await page.locator('.card').count(), 3);
    assert.equal(await page.locator('.card a').count(), 0, 'no link leads past the proxy');
    for (const path of [
      '/query?g0.expr=answer',
      '/explore/?q=answer',
      '/tenants/default/graph?g0.expr=answer',
    ]) {
      await page.goto(origin + prefix + path);
      await settled(page);
      assert.match(await page.locator('.facts').innerText(), /^1 series/, path);
    }
    for (const path of ['/logs', '/logs?live=1']) {
      await page.goto(origin + prefix + path);
      await page.getByText('a line', { exact: true }).waitFor();
    }
    await page.goto(`${origin}${prefix}/alertmanager/${NEW_SILENCE}`);
    await createSilence(page);
    await page.getByRole('button', { name: 'Expire' }).click();
    await page.getByText('No active silences.').waitFor();
    assert.deepEqual([outside, errors], [[], []]);
    await context.close();
  });
}

test('without a proxy, nodes link to each other', async () => {
  const { page, context } = await open(browser);
  await page.goto(cluster.url());
  assert.equal(await page.locator('.card a').first().getAttribute('href'), `${cluster.url(1)}/`);
  await context.close();
});

test("the proxy's own error responses are explained", async () => {
  for (const [value, words] of [
    ['down', /can’t reach the node \(502\)/],
    ['redirect', /requires a login\. Reload/],
    ['unauthorized', /requires a login\. Reload/],
  ]) {
    const { page, context } = await open(browser);
    await page.goto(`${origin}/kept/`);
    await page.getByRole('heading', { name: /The cluster is healthy/ }).waitFor();
    await context.addCookies([{ name: 'trouble', value, url: origin }]);
    await page.getByRole('alert').getByText(words).first().waitFor();
    assert.equal(await page.getByRole('dialog').count(), 0);
    await context.close();
  }
});

test("a tenant's reader logs in, sees no error and no totals, and silences in its own name", async () => {
  const admin = cluster.token('admin', 'admin@*');
  const token = cluster.token('alice', ['read@team-a', 'rules@team-a'], admin);
  const headers = { authorization: `Bearer ${token}` };
  await until('the token', async () => (await fetch(`${cluster.url()}/metrics`, { headers })).status === 403);
  const { page, context } = await open(browser);
  await page.goto(`${origin}/kept/`);
  const dialog = page.getByRole('dialog');
  assert.doesNotMatch(await dialog.innerText(), /Bearer|`/);
  await dialog.getByRole('textbox', { name: 'Token' }).fill(token);
  await dialog.getByRole('button', { name: 'Log in' }).click();
  await page.getByRole('heading', { name: 'Nothing needs attention.' }).waitFor();
  assert.equal(await page.getByRole('alert').count(), 0);

  await goToView(page, 'Cardinality');
  assert.doesNotMatch(await page.locator('.summary').innerText(), /all tenants/);
  const { data } = await (await fetch(`${cluster.url()}/api/v1/status/cardinality`, { headers })).json();
  assert.deepEqual([data.allSeries, data.headSamples, data.head.headStats.chunkCount], [0, 0, 0]);
  const analyze = (login) =>
    cluster.run(['tsdb', 'analyze', '--tenant', 'team-a'], '', { QUORATE_TOKEN: login });
  assert.match(analyze(admin), /postings/);
  assert.doesNotMatch(analyze(token), /postings|Flushed/);

  await page.goto(`${origin}/kept/tenants/team-a/${NEW_SILENCE}`);
  await createSilence(page);
  assert.match(await page.locator('.silences').innerText(), /· token alice/);
  await context.close();
});
