// What all charts have in common, against a real node.

import assert from 'node:assert/strict';
import { afterEach, before, test } from 'node:test';
import { refresh, settled } from './browser.mjs';
import { until } from './cluster.mjs';
import { panel, store } from './dashboard_fixture.mjs';
import { startSession } from './session.mjs';

const END_MS = Math.floor(Date.now() / 60e3) * 60e3;
const ago = (minutes) => new Date(END_MS - minutes * 60e3).toISOString();

const { cluster, page, context, errors, visit } = await startSession(1);

before(() => {
  const sample = (_, at) => `level{tank="a"} ${at % 7} ${END_MS - at * 15e3}\n`;
  cluster.write(Array.from({ length: 41 }, sample).join(''));
});

afterEach(() => assert.deepEqual(errors.splice(0), []));

test('a mark is read by pointer and by keyboard, also where there are no samples', async () => {
  // The steps are five minutes apart, and the mark lies between two of them.
  await visit(`explore?q=level&expected=1&tz=utc&step=5m&from=${ago(30)}&to=${ago(0)}&at=${ago(22.5)}`);
  const chart = page.locator('.chart');
  assert.deepEqual(await chart.evaluate(({ marks }) => marks.map(({ fromMs }) => fromMs)), [
    Date.parse(ago(22.5)),
  ]);
  const marked = new RegExp(`${ago(22.5).slice(11, 19)}\\s+Marked time`);
  const read = [];
  for (let presses = 0; presses < 9; presses++) {
    await chart.press('ArrowLeft');
    read.push(await page.locator('.values').innerText());
  }
  assert.equal(read.filter((text) => marked.test(text)).length, 1, read.join('\n\n'));
  const { width } = await page.locator('.u-over').boundingBox();
  await page.locator('.u-over').hover({ position: { x: width / 4 + 3, y: 50 } });
  assert.match(await page.locator('.values').innerText(), marked);
});

async function openDashboard() {
  const panels = ['timeseries', 'heatmap', 'state-timeline'].map((type, at) =>
    panel(at + 1, type, type, [8 * at, 0, 8, 8], 'level'),
  );
  await page.goto(`${await store(cluster, { title: `Charts ${performance.now()}`, panels })}&from=now-30m`);
  await settled(page);
}

/** Refreshes without the pointer or the focus, and waits until the first chart has new series. */
async function refreshInPlace() {
  const chart = await page.locator('.dp-plot').first().elementHandle();
  const series = await chart.getProperty('series');
  await page.getByRole('button', { name: 'Refresh now' }).dispatchEvent('click');
  await page.waitForFunction(([chart, series]) => chart.series !== series, [chart, series]);
  await Promise.all([chart.dispose(), series.dispose(), settled(page)]);
}

test('a refresh interrupts neither a reading nor a drag', async () => {
  await openDashboard();
  await page.locator('.dp-plot').first().press('ArrowLeft');
  await refreshInPlace();
  assert.match(await page.locator('.values').innerText(), /tank/);
  const { x, y } = await page.locator('.u-over').first().boundingBox();
  await page.mouse.move(x + 20, y + 20);
  await page.mouse.down();
  await page.mouse.move(x + 60, y + 20, { steps: 2 });
  await refreshInPlace();
  await page.mouse.move(x + 120, y + 20, { steps: 2 });
  await page.mouse.up();
  await page.waitForURL(/from=\d/);
});

test('charts that are refreshed or replaced leave no canvas and no listener behind', async () => {
  await openDashboard();
  const devtools = await context.newCDPSession(page);
  const countOf = async (type) => {
    const { result } = await devtools.send('Runtime.evaluate', { expression: `${type}.prototype` });
    const objectGroup = 'counted';
    // `queryObjects` collects the garbage first.
    const { objects } = await devtools.send('Runtime.queryObjects', {
      prototypeObjectId: result.objectId,
      objectGroup,
    });
    await devtools.send('Runtime.releaseObjectGroup', { objectGroup });
    return objects.description;
  };
  const listenersAfter = async (rounds) => {
    for (let round = 0; round < rounds; round++) {
      await refresh(page);
      // Another theme needs new axes.
      for (const colorScheme of ['dark', 'light']) {
        await page.emulateMedia({ colorScheme });
        await settled(page);
      }
    }
    // A discarded canvas sometimes survives one garbage collection, so the count is polled. A leaked canvas
    // survives every collection.
    const shown = `Array(${await page.locator('canvas').count()})`;
    await until('freeing the replaced canvases', async () => (await countOf('HTMLCanvasElement')) === shown);
    await devtools.send('HeapProfiler.collectGarbage');
    return (await devtools.send('Memory.getDOMCounters')).jsEventListeners;
  };
  const first = await listenersAfter(2);
  assert.equal(await listenersAfter(8), first);
});
