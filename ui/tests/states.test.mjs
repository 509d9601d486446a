// Nodes that are starting, empty, or cut off from the others.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { assertAccessible } from './accessibility.mjs';
import { goToView, launch, open, refresh, settled } from './browser.mjs';
import { Cluster, freeAddresses, QUIET, QUORATE, until } from './cluster.mjs';

let browser;
before(async () => {
  browser = await launch();
});
after(() => browser?.close());

/** Nothing else listens at this address of loopback, so that ports stay free until their nodes start. */
const HOST = '127.0.0.18';

/** Three nodes in three zones, which are started one by one and end with the test. */
async function zoned(t) {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-ui-'));
  const addresses = await freeAddresses(HOST, 6);
  const [nodes, ends] = [[], []];
  const start = (at) => {
    const settings = {
      'node-id': at + 1,
      zone: ['dublin', 'frankfurt', 'paris'][at],
      'data-dir': join(dir, String(at)),
      'http-listen': addresses[at],
      'grpc-listen': addresses[3 + at],
      peers: [1, 2, 3].map((id) => `${id}=${addresses[2 + id]}`).join(','),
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
  return { url: `http://${addresses[0]}`, start, kill: (at) => nodes[at].kill('SIGKILL') };
}

test('an empty database says what to do next', async () => {
  const cluster = await Cluster.start(1, QUIET);
  try {
    const { page, context, errors } = await open(browser);
    for (const [view, text] of [
      ['', /No data yet/],
      ['traces', /No traces yet[\s\S]*\/v1\/traces/],
      ['traces?tab=map', /No services in this time range/],
      ['hosts', /No hosts yet/],
      ['explore?q=up', /No data in this time range/],
      ['metrics-browser', /No metrics are stored yet/],
      ['cardinality', /No series received a sample/],
      ['map', /A world map appears here/],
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

  await t.test('the unreachable node is named without a click, and the map has its zone', async () => {
    kill(2);
    await says(/^Node 3 is unreachable\. The cluster is still available/);
    await page.getByRole('region', { name: 'Membership' }).getByText('Node 3 is down.').waitFor();
    await goToView(page, 'Map');
    await page
      .getByRole('row', { name: /paris \d+ unreachable/ })
      .first()
      .waitFor();
    assert.ok((await page.locator('.map > svg .bad').count()) > 0, 'no line is marked');
    await page.goBack();
  });

  await t.test('a damaged replica and a warning of the cluster have their notices', async () => {
    const repair = { state: 'blocked', message: 'it can’t be repaired <now>' };
    await page.route('**/status/membership*', async (route) => {
      const json = await (await route.fetch()).json();
      assert.deepEqual([json.data.scrubs[0].repair, json.data.warnings], [null, []]);
      Object.assign(json.data.scrubs[0], { group: 5, node: 2, repair });
      await route.fulfill({ json: { ...json, data: { ...json.data, warnings: ['Nodes differ.'] } } });
    });
    const notices = page.getByRole('region', { name: 'Membership' });
    await notices.getByText('The replica of shard 5 on node 2 is damaged.').waitFor();
    assert.match(await notices.innerText(), /It can’t be repaired <now>\.[\s\S]*Nodes differ\./);
    await page.unrouteAll({ behavior: 'wait' });
  });

  await t.test('a failed backup and a quiet cluster say what to do', async () => {
    let backups = { error: 'the store is <full>', warnings: [], quietSince: null };
    await page.route('**/status/cluster*', async (route) => {
      const json = await (await route.fetch()).json();
      assert.deepEqual([json.data.backups.error, json.data.backups.quietSince], [null, null]);
      await route.fulfill({ json: { ...json, data: { ...json.data, backups } } });
    });
    const advice = page.getByRole('region', { name: 'What to do' });
    await advice.getByText('the store is <full>').waitFor();
    backups = { ...backups, quietSince: '20260101T000000.000Z' };
    await advice.getByText('quorate cluster resume').waitFor();
    await page.unrouteAll({ behavior: 'wait' });
  });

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
    await until('the age of the chart', async () => {
      await refresh(page);
      return /may be missing/.test(await received.innerText());
    });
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

  await t.test('a query that needs a majority offers local data', async () => {
    await received.getByRole('link', { name: /^Explore/ }).click();
    await page.getByRole('button', { name: 'Query local data' }).click();
    await page.locator('.result canvas').waitFor();
  });
  assert.deepEqual(errors, []);
});
