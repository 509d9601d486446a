// The Map view, with hosts that have a place and hosts that have none.

import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { assertAccessible } from './accessibility.mjs';
import { startSession } from './session.mjs';

const { cluster, page, errors, visit } = await startSession(1);

afterEach(() => assert.deepEqual(errors, []));

const END_MS = Math.floor(Date.now() / 60e3) * 60e3;
const RANGE = `from=${END_MS - 20 * 60e3}&to=${END_MS}`;

/** Stores twenty minutes of a host's CPU times, or only the first `minutes` of them. */
function writeHost(labels, busyShare, { metric = 'node_cpu_seconds_total', minutes = 20 } = {}) {
  const lines = [];
  for (let minute = 0; minute <= minutes; minute++) {
    const atMs = END_MS - (20 - minute) * 60e3;
    lines.push(`${metric}{${labels},mode="user"} ${minute * 60 * busyShare} ${atMs}`);
    lines.push(`${metric}{${labels},mode="idle"} ${minute * 60 * (1 - busyShare)} ${atMs}`);
  }
  cluster.write(`${lines.join('\n')}\n`);
}

async function locations() {
  const rows = page.getByRole('table', { name: 'Locations', exact: true }).locator('tbody tr');
  await rows.first().waitFor();
  return (await rows.allInnerTexts()).map((row) => row.trim().replace(/\s+/g, ' '));
}

test('without a placed host, the map says how to place one, and repeats nothing of the overview', async () => {
  writeHost('instance="nowhere:9100",cpu="0"', 0.9);
  cluster.write(`visitors{country="BR"} 7 ${END_MS}\n`);
  await visit(`map?${RANGE}`);
  const text = await page.locator('main').innerText();
  assert.match(text, /No host has a place[\s\S]*labels:\s+latitude: "50.11"/);
  assert.doesNotMatch(text, /Zones|Node 1|Replication/);
  assert.equal(await page.locator('.earth').count(), 0);
  await assertAccessible(page, 'map-empty');
});

test('hosts with a place are named, with their CPU usage', async () => {
  writeHost('instance="web-1:9100",cpu="0",latitude="50.11",longitude="8.68"', 0.5);
  await visit(`map?${RANGE}`);
  assert.deepEqual(await locations(), ['web-1:9100 50 %']);

  writeHost('instance="win-1:9182",core="0,0",country="US"', 0.75, { metric: 'windows_cpu_time_total' });
  writeHost('instance="gone:9100",cpu="0",lat="-33.9",lon="151.2"', 0.25, { minutes: 8 });
  await visit(`map?${RANGE}`);
  assert.deepEqual(await locations(), [
    'United States · win-1:9182 75 %',
    'web-1:9100 50 %',
    'gone:9100 ended 25 %',
  ]);
  assert.equal(await page.locator('.earth circle').count(), 3);
  await assertAccessible(page, 'map-hosts');
});

test('a link to the map of a metric shows that metric, and the menu leads back to the hosts', async () => {
  await visit(`map?metric=visitors&${RANGE}`);
  assert.deepEqual(await locations(), ['Brazil 7']);
  await page.getByRole('combobox', { name: 'Metric' }).selectOption('Hosts, by CPU usage');
  await page.getByRole('cell', { name: 'web-1:9100' }).waitFor();
});
