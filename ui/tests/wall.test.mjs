// Dashboards on a screen that nobody touches, and what a view says when its node freezes.

import assert from 'node:assert/strict';
import { before, test } from 'node:test';
import { assertAccessible } from './accessibility.mjs';
import { open, settled } from './browser.mjs';
import { until } from './cluster.mjs';
import { holdRequests, instant, isDrawnInSight, panel, store, writeHeat } from './dashboard_fixture.mjs';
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

test('Escape closes a popup or a dialog, and the kiosk mode stays', async () => {
  await visit('dashboards?uid=wall&kiosk');
  const [menu, inspect] = ['Menu of Sum', 'Inspect'].map((name) => page.getByRole('button', { name }));
  const closeByEscape = async (closed) => {
    await closed.waitFor();
    await page.keyboard.press('Escape');
    await closed.waitFor({ state: 'detached' });
    assert.ok(new URL(page.url()).searchParams.has('kiosk'));
  };
  await menu.press('Enter');
  await closeByEscape(inspect);
  await menu.press('Enter');
  await inspect.press('Enter');
  await closeByEscape(page.getByRole('dialog'));
  await page.keyboard.press('Escape');
  await page.getByRole('navigation', { name: 'Views' }).waitFor();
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

test('a playlist waits for slow values, but not for ever, and stays during an outage', async () => {
  for (const [uid, value] of Object.entries({ one: 1, two: 2 })) {
    const panels = [panel(1, 'stat', 'Value', [0, 0, 8, 6], instant(`vector(${value})`))];
    await store(cluster, { uid, title: uid, panels });
  }
  const own = await open(browser);
  const heading = (name) => own.page.getByRole('heading', { name, exact: true }).waitFor();
  const pass = async (intervals) => {
    for (let done = 0; done < intervals; done++) await own.page.clock.fastForward('01:00:00');
  };
  const isList = ({ pathname }) => pathname === '/api/v1/dashboards';
  // After a jump of the clock, a view may load itself again. That doesn't count as a turn of the playlist.
  const shown = [];
  own.page.on('request', (request) => {
    const uid = new URL(request.url()).pathname.match(/^\/api\/v1\/dashboards\/(one|two)$/)?.[1];
    if (uid && uid !== shown.at(-1)) shown.push(uid);
  });
  const one = await holdRequests(own.page, 'vector(1)');
  const two = await holdRequests(own.page, 'vector(2)');
  await own.page.clock.install();
  await own.page.goto(`${cluster.url()}/dashboards?play=1h&item=one&item=two`);
  await one.arrival();
  await pass(3);
  await one.release();
  await own.page.waitForFunction(isDrawnInSight);
  assert.deepEqual(shown, ['one']);
  await pass(1);
  await two.arrival();
  await pass(4);
  await own.page.locator('[data-value="1"]').waitFor();
  assert.deepEqual(shown, ['one', 'two', 'one']);

  await own.page.route(isList, (route) => route.fulfill({ status: 503, body: 'no leader' }));
  await pass(1);
  const note = own.page.getByText('The playlist waits until the dashboards can be listed: no leader');
  await note.waitFor();
  await heading('one');
  await own.page.unroute(isList);
  await pass(1);
  await note.waitFor({ state: 'detached' });
  assert.deepEqual(own.errors, []);
  await own.context.close();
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
  // Some growth is allowed, because the JavaScript engine keeps compiling for a while.
  assert.ok(last.usedSize < first.usedSize + (3 << 20), `${first.usedSize} and ${last.usedSize} bytes`);
  console.log(
    `The heap had ${first.usedSize >> 10} KiB, and ${last.usedSize >> 10} KiB ${refreshes} refreshes later.`,
  );
});

test('a panel shows the age of its values while the node is slow', async () => {
  const panels = [panel(1, 'stat', 'Clock', [0, 0, 8, 6], instant('time()'))];
  const { arrival, passOne, release } = await holdRequests(page, 'time()');
  await page.goto(`${await store(cluster, { uid: 'clock', title: 'Clock', panels })}&refresh=1s`);
  /** The panel's value is the time of its query, so it reveals the true age of the data. */
  const shown = () =>
    page.evaluate(() => ({
      ageS: Number(/(\d+)s old/.exec(document.querySelector('.dash-overdue')?.textContent)?.[1]),
      trueAgeS: Date.now() / 1e3 - Number(document.querySelector('[data-value]')?.dataset.value),
      value: document.querySelector('[data-value]')?.dataset.value,
    }));
  const olderThan = (leastS) =>
    until(`an age over ${leastS} s`, async () => {
      const found = await shown();
      return found.ageS > leastS && found;
    });
  await passOne();
  await olderThan(3);
  await passOne();
  // The next response is also held until after another refresh. So the panel never catches up, although its
  // values get newer.
  await arrival();
  const before = await olderThan((await shown()).ageS + 1);
  await passOne();
  await until('newer values', async () => (await shown()).value !== before.value);
  const { ageS, trueAgeS } = await shown();
  assert.ok(ageS >= 1 && ageS <= trueAgeS + 1, `${ageS} s are shown for ${trueAgeS} s`);
  assert.equal(await page.getByRole('region', { name: 'Connection' }).count(), 0);
  await release();
  await page.locator('.dash-overdue').waitFor({ state: 'detached' });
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
