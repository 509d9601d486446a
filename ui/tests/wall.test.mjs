// Dashboards on a screen that nobody touches, and what a view says when its node freezes.

import assert from 'node:assert/strict';
import { before, test } from 'node:test';
import { assertAccessible } from './accessibility.mjs';
import { open, settled } from './browser.mjs';
import { instant, isDrawnInSight, panel, store, writeHeat } from './dashboard_fixture.mjs';
import { startSession } from './session.mjs';

const { cluster, browser, page, context, errors, visit } = await startSession(1);

const WALL = {
  uid: 'wall',
  title: 'Wall',
  tags: ['wall'],
  time: { from: 'now-15m', to: 'now' },
  templating: {
    list: [{ name: 'room', type: 'query', query: 'label_values(heat, room)', includeAll: true, refresh: 2 }],
  },
  annotations: { list: [{ name: 'Hot', enable: true, expr: 'heat > 20' }] },
  panels: [
    panel(1, 'stat', 'Sum', [0, 0, 8, 6], 'sum(heat)'),
    panel(2, 'timeseries', 'Lines', [8, 0, 16, 6], 'heat{room=~"$room"}'),
    panel(3, 'table', 'Rows', [0, 6, 12, 6], { ...instant('heat'), format: 'table' }),
    panel(4, 'heatmap', 'Cells', [12, 6, 12, 6], 'heat'),
  ],
};

before(async () => {
  writeHeat(cluster);
  await store(cluster, WALL);
  await store(cluster, { ...WALL, uid: 'second', title: 'Second' });
  await store(cluster, { ...WALL, uid: 'third', title: 'Not on the wall', tags: [] });
});

const titles = (shown = page) => shown.locator('.dash-panel h3').allInnerTexts();

test('the kiosk mode fills a 4K screen, and Escape ends it', async () => {
  const wide = await open(browser, { width: 3_840, height: 2_160 });
  await wide.page.goto(`${cluster.url()}/dashboards?uid=wall&kiosk&autofitpanels&theme=dark`);
  await wide.page.waitForFunction(isDrawnInSight);
  await settled(wide.page);
  const { right, bottom } = await wide.page
    .locator('.dash-panel')
    .last()
    .evaluate((last) => last.getBoundingClientRect().toJSON());
  assert.ok(right > 3_780 && right <= 3_840 && bottom > 2_050 && bottom <= 2_160, `${right} by ${bottom}`);
  const bar = wide.page.getByRole('navigation', { name: 'Views' });
  assert.equal(await bar.count(), 0);
  await wide.page.keyboard.press('Escape');
  await bar.waitFor();
  assert.deepEqual(wide.errors, []);
  await wide.context.close();
});

test('Grafana’s address of a single panel shows only that', async () => {
  await visit('d-solo/wall/slug?panelId=2');
  assert.deepEqual(await titles(), ['Lines']);
  await assertAccessible(page, 'dashboard-solo');
});

test('a playlist shows the dashboards of a tag in turn', async () => {
  const own = await open(browser);
  await own.page.clock.install();
  await own.page.goto(`${cluster.url()}/dashboards?play=1h&tag=wall&kiosk`);
  for (const name of ['Second', 'Wall', 'Second']) {
    await own.page.getByRole('heading', { name, exact: true }).waitFor();
    await own.page.waitForFunction(isDrawnInSight);
    await own.page.clock.fastForward('01:00:00');
  }
  await own.page.goto(`${cluster.url()}/dashboards?play=1h&item=deleted&item=third`);
  await own.page.getByRole('heading', { name: 'Not on the wall' }).waitFor();
  await own.context.close();
  await visit('dashboards?play=1s');
  await page.getByText('must be a duration from 5s to 1d').waitFor();
});

test('a kiosk without a refresh interval follows changes of its dashboard', async () => {
  const own = await open(browser);
  await own.page.clock.install();
  await own.page.goto(`${await store(cluster, { uid: 'quiet', title: 'Before', panels: [] })}&kiosk`);
  await own.page.getByRole('heading', { name: 'Before' }).waitFor();
  await store(cluster, { uid: 'quiet', title: 'After', panels: [] });
  await own.page.clock.fastForward('02:00');
  await own.page.getByRole('heading', { name: 'After' }).waitFor();
  await own.context.close();
});

test('refreshes leave nothing behind', async () => {
  await visit('dashboards?uid=wall');
  const tools = await context.newCDPSession(page);
  const after = async (refreshes) => {
    await page.evaluate(async (count) => {
      for (let done = 0; done < count; done++) {
        document.querySelector('[aria-label="Refresh now"]').click();
        do await new Promise(requestAnimationFrame);
        while (document.querySelector('.loading'));
      }
    }, refreshes);
    await tools.send('HeapProfiler.collectGarbage');
    return { ...(await tools.send('Memory.getDOMCounters')), ...(await tools.send('Runtime.getHeapUsage')) };
  };
  const refreshes = Number(process.env.QUORATE_REFRESHES ?? 20);
  const [first, last] = [await after(5), await after(refreshes)];
  assert.ok(last.nodes < first.nodes + 20, `${first.nodes} and ${last.nodes} nodes`);
  assert.ok(
    last.jsEventListeners < first.jsEventListeners + 10,
    `${first.jsEventListeners} and ${last.jsEventListeners} listeners`,
  );
  // The engine keeps compiling for a while.
  assert.ok(last.usedSize < first.usedSize + (3 << 20), `${first.usedSize} and ${last.usedSize} bytes`);
  console.log(
    `The heap had ${first.usedSize >> 10} KiB, and ${last.usedSize >> 10} KiB ${refreshes} refreshes later.`,
  );
});

test('a view says that its node has frozen, and how old its values are, until the node is back', async () => {
  await visit('dashboards?uid=wall&kiosk&refresh=5s');
  const warning = page.getByRole('region', { name: 'Connection' });
  process.kill(cluster.nodes[0].pid, 'SIGSTOP');
  try {
    assert.match(await warning.innerText(), /hasn’t responded since \d\d:\d\d[\s\S]*at least \d+s old/);
    assert.match(await page.locator('.dash-overdue').first().innerText(), /\d+s old/);
  } finally {
    process.kill(cluster.nodes[0].pid, 'SIGCONT');
  }
  await warning.waitFor({ state: 'detached' });
  await page.waitForFunction(() => !document.querySelector('.dash-overdue'));
});

test('no script failed', () => assert.deepEqual(errors, []));
