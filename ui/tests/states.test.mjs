// Nodes that are starting, empty, or cut off from the others.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { assertAccessible } from './accessibility.mjs';
import { launch, open, refresh, settled } from './browser.mjs';
import { Cluster, freeAddresses, QUIET, QUORATE, until } from './cluster.mjs';
import { instant, panel, store } from './dashboard_fixture.mjs';

let browser;
before(async () => {
  browser = await launch();
});
after(() => browser?.close());

/** Nothing else listens at this address of loopback, so that ports stay free until their nodes start. */
const HOST = '127.0.0.18';

/** Forwards the connections to a node's port until the test ends. It can delay their bytes, or close the port. */
async function proxy(t, address, target) {
  const [sockets, state] = [new Set(), { delayMs: 0 }];
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ host: HOST, port: Number(target.split(':')[1]), noDelay: true });
    for (const [from, to] of [
      [near, far],
      [far, near],
    ]) {
      sockets.add(from);
      from.on('data', (bytes) =>
        state.delayMs ? setTimeout(() => to.write(bytes), state.delayMs) : to.write(bytes),
      );
      from.on('error', () => to.destroy()).on('close', () => to.destroy());
    }
  });
  await new Promise((resolve) => server.listen(Number(address.split(':')[1]), HOST, resolve));
  const close = () => {
    server.close();
    for (const socket of sockets) socket.destroy();
  };
  t.after(close);
  return Object.assign(state, { close });
}

/** Three nodes in three zones, which are started one by one and end with the test. Peers may reach each by a proxy. */
async function zoned(t, { hasProxies = false } = {}) {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-ui-'));
  const addresses = await freeAddresses(HOST, 9);
  const proxies = hasProxies
    ? await Promise.all([0, 1, 2].map((at) => proxy(t, addresses[6 + at], addresses[3 + at])))
    : [];
  const [nodes, ends] = [[], []];
  const start = (at) => {
    const settings = {
      'node-id': at + 1,
      zone: ['dublin', 'frankfurt', 'paris'][at],
      'data-dir': join(dir, String(at)),
      'http-listen': addresses[at],
      'grpc-listen': addresses[3 + at],
      peers: [1, 2, 3].map((id) => `${id}=${addresses[(hasProxies ? 5 : 2) + id]}`).join(','),
      shards: 8,
      'own-metrics-interval': '1s',
      'disk-reserve-bytes': '1MiB',
    };
    const flags = Object.entries(settings).map(([name, value]) => `--${name}=${value}`);
    nodes[at] = spawn(QUORATE, ['server', ...flags], { stdio: 'ignore' });
    ends.push(new Promise((resolve) => nodes[at].once('exit', resolve)));
  };
  t.after(async () => {
    for (const node of nodes) node.kill('SIGKILL');
    await Promise.all(ends);
    await rm(dir, { recursive: true, force: true });
  });
  return { url: `http://${addresses[0]}`, proxies, start, kill: (at) => nodes[at].kill('SIGKILL') };
}

test('a new cluster has three charts on its first page', async () => {
  const cluster = await Cluster.start(1);
  const readyMs = Date.now();
  try {
    const { page, context } = await open(browser);
    await page.goto(cluster.url());
    const charts = page.getByRole('region', { name: 'Charts' });
    await charts.locator('canvas').nth(2).waitFor();
    console.log(`Three charts had data ${Date.now() - readyMs} ms after the cluster was ready.`);
    assert.doesNotMatch(await charts.innerText(), /own_metrics|have stored no values/);
    await context.close();
  } finally {
    await cluster.stop();
  }
});

test('an empty database says what to do next', async () => {
  const cluster = await Cluster.start(1, QUIET);
  try {
    const { page, context, errors } = await open(browser);
    for (const [view, text] of [
      ['', /Waiting for the first samples|have stored no values/],
      ['traces', /No traces yet[\s\S]*\/v1\/traces/],
      ['traces?tab=map', /No services in this time range/],
      ['hosts', /No hosts yet/],
      ['explore?q=up', /No data in this time range/],
      ['metrics-browser', /No metrics are stored yet/],
      ['cardinality', /No series received a sample/],
      ['map', /No host has a place/],
      ['changes', /No host CPU metrics/],
      ['alerts', /No rules are configured/],
    ]) {
      await page.goto(`${cluster.url()}/${view}`);
      await settled(page);
      assert.match(await page.locator('main').innerText(), text, `/${view}`);
    }
    assert.deepEqual(errors, []);
    await context.close();
  } finally {
    await cluster.stop();
  }
});

test('broken and slow links are named, and their nodes are not taken for dead', async (t) => {
  const { url, proxies, start } = await zoned(t, { hasProxies: true });
  const { page, errors } = await open(browser);
  for (const at of [0, 1, 2]) start(at);
  await until('a ready node', async () => (await fetch(`${url}/-/ready`)).ok);
  await page.goto(url);
  await page.getByRole('heading', { name: /^The cluster is healthy/ }).waitFor();
  proxies[2].close();
  proxies[1].delayMs = 150;
  const name = /The links from node 1 to node 3 and from node 2 to node 3 are down\. .*slow\./;
  await page.getByRole('heading', { name }).first().waitFor();
  const advice = page.getByRole('region', { name: 'What to do' });
  await advice
    .getByText(/from node 1 to node 2 is slow\. Its round trip is \d{3} ms\..* Since 2\d{3}-/)
    .waitFor();
  assert.doesNotMatch(await advice.innerText(), /is unreachable/);
  await page.locator('.card', { hasText: /^Node 3\s*broken link/ }).waitFor();
  await assertAccessible(page, 'links');
  assert.deepEqual(errors, []);
});

test('a cluster forms, and loses one node after the other', async (t) => {
  const { url, start, kill } = await zoned(t);
  const { page, errors } = await open(browser);
  const says = (name) => page.getByRole('heading', { name }).first().waitFor();
  const received = page.getByRole('region', { name: 'Samples received' });

  await t.test('a starting node says what it is waiting for', async () => {
    start(0);
    await until('the node to listen', () => fetch(`${url}/-/healthy`));
    await page.goto(`${url}/?from=now-10m`);
    await says('Node 1 is starting.');
    await page
      .getByText(/nodes? 2/i)
      .first()
      .waitFor();
  });

  await t.test('the overview updates automatically, with nodes by zone', async () => {
    start(1);
    start(2);
    await says(/^The cluster is healthy/);
    await until('the zones', async () => {
      const zones = await page.locator('.zone h2').allInnerTexts();
      return zones.join() === 'Zone dublin,Zone frankfurt,Zone paris';
    });
    await until('a chart', async () => {
      await refresh(page);
      return (await received.locator('canvas').count()) > 0;
    });
  });

  const panels = [panel(1, 'stat', 'Processes', [0, 0, 12, 4], instant('count(process_start_time_seconds)'))];
  await store({ url: () => url }, { uid: 'alone', title: 'Alone', panels });

  await t.test('the unreachable node is named without a click', async () => {
    kill(2);
    await says(/^Node 3 is unreachable\. The cluster is still available/);
    const advice = await page.getByRole('region', { name: 'What to do' }).innerText();
    assert.match(advice, /Node 3 .*is unreachable\. It counts as lost in/);
    assert.doesNotMatch(advice, /link/);
  });

  await t.test('the texts of a problem stay text', async () => {
    const texts = { summary: 'A <b> has failed.', detail: 'It is <full>.', advice: 'Run:', command: 'a <c>' };
    await page.route('**/status/cluster*', async (route) => {
      const json = await (await route.fetch()).json();
      json.data.health.problems.push({ ...json.data.health.problems[0], ...texts });
      await route.fulfill({ json });
    });
    const advice = page.getByRole('region', { name: 'What to do' });
    for (const text of Object.values(texts)) await advice.getByText(text).waitFor();
    await page.unrouteAll({ behavior: 'wait' });
  });

  const age = page.getByRole('region', { name: 'Age of the data' });

  await t.test('the last node says that it is alone, and its charts go on', async () => {
    kill(1);
    await says(/^No shard has a leader: only 1 of 3 nodes is up\./);
    assert.match(
      await page.getByRole('region', { name: 'What to do' }).innerText(),
      /Node 2 .*is unreachable[\s\S]*Node 3 .*is unreachable/,
    );
    await assertAccessible(page, 'alone');
    // Samples that can't be stored without a quorum are counted.
    await until('lost samples', async () =>
      /^quorate_own_metrics_lost_samples_total [1-9]/m.test(await (await fetch(`${url}/metrics`)).text()),
    );
    await age.getByText(/may be \w+ old/).waitFor();
    await refresh(page);
    assert.equal(await received.locator('canvas').count(), 1, 'the chart is gone');
    assert.equal(await received.getByRole('alert').count(), 0);
  });

  await t.test('no view looks all clear while no rules are evaluated', async () => {
    const warning = page.getByRole('region', { name: 'Alerting' });
    await warning.getByText(/reaches no majority/).waitFor();
    assert.doesNotMatch(
      await page.getByRole('list', { name: 'Checks' }).innerText(),
      /none firing|none failing/,
    );
    await page.getByRole('link', { name: 'Alerts ?' }).click();
    await says('It is unknown whether alerts should fire.');
    await warning.waitFor();
    assert.equal(await page.title(), '(?) Alerts – Quorate');
    await page.goBack();
  });

  await t.test('a query that needs a majority shows local data', async () => {
    await received.getByRole('link', { name: /^Explore/ }).click();
    await page.locator('.result canvas').waitFor();
  });

  await t.test('a dashboard shows local data, and says so', async () => {
    await page.goto(`${url}/dashboards?uid=alone`);
    await age.waitFor();
    await page.locator('.dash-panel [data-value]').waitFor();
  });
  assert.deepEqual(errors, []);
});
