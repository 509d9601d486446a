// Every block of nginx's configuration in the manual, with a revoked token, a dead node and a live tail.

import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { Cluster, freeAddresses, QUIET, QUORATE, until } from './cluster.mjs';

const DOCS = fileURLToPath(new URL('../../docs', import.meta.url));
/** Nothing else listens at this address of loopback. */
const HOST = '127.0.0.20';

const blocksOf = (page) =>
  Array.from(readFileSync(join(DOCS, page), 'utf8').matchAll(/```nginx\n(.*?)```/gs), ([, block]) => block);

const [upstream, location] = blocksOf('guides/reverse-proxy.md');
const [ofSenders] = blocksOf('guides/from-loki-or-elasticsearch.md');
const [ofJaeger] = blocksOf('reference/trace-apis.md');
const SETTINGS = { ...QUIET, QUORATE_HTTP_ROUTE_PREFIX: '/quorate' };

/** Runs nginx with these blocks in front of a cluster. Returns a function that stops both. */
function proxy(cluster, blocks) {
  const hostOf = (node) => new URL(cluster.url(node - 1)).host;
  writeFileSync(
    join(cluster.dir, 'nginx.conf'),
    `daemon off; master_process off; pid nginx.pid; events {}
    http {
      access_log off;
      client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
      ${blocks.replace(/10\.0\.0\.(\d):7400/g, (_, node) => hostOf(node)).replace('quorate:7400', hostOf(3))}
    }`,
  );
  const nginx = spawn('nginx', ['-p', cluster.dir, '-c', 'nginx.conf', '-e', 'nginx.log'], {
    env: { PATH: `${process.env.PATH}:/usr/sbin` },
    stdio: 'inherit',
  });
  return async () => {
    nginx.kill('SIGKILL');
    await cluster.stop();
  };
}

const [forPeople, forSenders, forJaeger, withTls] = await freeAddresses(HOST, 4);
const cluster = await Cluster.start(3, SETTINGS);
// Adapt the block to a cluster without TLS, as the guide describes.
const plain = location.replace('https://', 'http://').replace(/^ *proxy_ssl.*$/gm, '');
const servers = [
  `server { listen ${forPeople}; ${plain} }`,
  `server { listen ${forJaeger}; ${ofJaeger} }`,
  ofSenders.replace('127.0.0.1:7400', forSenders),
];
after(proxy(cluster, upstream + servers.join('\n')));

const PROXIES = [`http://${forPeople}/quorate`, `http://${forSenders}`];
const bearer = (token) => ({ authorization: `Bearer ${token}` });
const statusOf = async (url, token, more) => (await fetch(url, { headers: bearer(token), ...more })).status;
const write = (base, token) =>
  statusOf(`${base}/api/v1/import/prometheus`, token, { method: 'POST', body: 'up 1' });

const admin = cluster.token('admin', 'admin@*');
const revoked = cluster.token('agent', 'write@default', admin);
cluster.run(['access', 'token', 'delete', 'agent'], '', { QUORATE_TOKEN: admin });
for (const node of [0, 1, 2])
  await until('the revocation', async () => (await write(cluster.url(node), revoked)) === 503);
await until('nginx', async () => (await write(PROXIES[0], admin)) === 204);

test('the manual has no other block', () => {
  const pages = readdirSync(DOCS, { recursive: true }).filter((name) => name.endsWith('.md'));
  assert.deepEqual(pages.flatMap(blocksOf).sort(), [upstream, location, ofSenders, ofJaeger].sort());
});

test('a sender with a revoked token takes the cluster away from nobody', async () => {
  for (const base of PROXIES) {
    for (let attempt = 0; attempt < 5; attempt++) {
      assert.equal(await write(base, revoked), 503);
      assert.equal(await statusOf(`${base}/api/v1/query?query=1`, admin), 200);
    }
  }
});

test('Jaeger’s UI gets its data, also after a request with a revoked token', async () => {
  const services = `http://${forJaeger}/api/services`;
  assert.equal(await statusOf(services, revoked), 401);
  await until('the services', async () => (await statusOf(services, admin)) === 200);
});

test('the live tail passes', async () => {
  for (const base of PROXIES) {
    const headers = {
      ...bearer(admin),
      connection: 'Upgrade',
      upgrade: 'websocket',
      'sec-websocket-version': '13',
      'sec-websocket-key': Buffer.alloc(16).toString('base64'),
    };
    const tail = request(`${base}/loki/api/v1/tail?query=${encodeURIComponent('{app="a"}')}`, {
      headers,
    }).end();
    const [response] = await Promise.race([once(tail, 'upgrade'), once(tail, 'response')]);
    response.socket.destroy();
    assert.equal(response.statusCode, 101, base);
  }
});

test('requests go on without a node', async () => {
  cluster.kill(0);
  for (const base of PROXIES) {
    for (let attempt = 0; attempt < 6; attempt++) assert.equal(await write(base, admin), 204);
  }
});

test('nginx verifies nodes with TLS by their shared name, and goes on without one', async (context) => {
  const issue = (dir) => {
    const cert = (...args) => execFileSync(QUORATE, ['cert', ...args], { cwd: dir, stdio: 'pipe' });
    cert('init', '--hosts', '1=127.0.0.1,2=127.0.0.1,3=127.0.0.1', '--out', 'certificates');
    for (const node of [1, 2, 3]) {
      const places = ['--authority', 'certificates/authority', '--out', `certificates/node-${node}`];
      cert('node', `${node}=127.0.0.1,quorate.example.org`, ...places);
    }
  };
  const secured = await Cluster.start(3, SETTINGS, issue);
  const verified = location.replace(
    '/etc/nginx/quorate-ca.crt',
    join(secured.dir, 'certificates/admin/ca.crt'),
  );
  context.after(proxy(secured, `${upstream} server { listen ${withTls}; ${verified} }`));
  const token = secured.token('admin', 'admin@*');
  const base = `http://${withTls}/quorate`;
  await until('nginx', async () => (await write(base, token)) === 204);
  secured.kill(0);
  for (let attempt = 0; attempt < 6; attempt++) assert.equal(await write(base, token), 204);
});
