// Every view against three real nodes, as people use it.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { afterEach, before, test } from 'node:test';
import { assertAccessible } from './accessibility.mjs';
import { goToView, open, refresh, settled } from './browser.mjs';
import { until } from './cluster.mjs';
import { ARABIC, edgeCases, HTML, hosts, LONG, located, manySeries } from './data.mjs';
import { writeNativeHistogram } from './histogram.mjs';
import { startSession } from './session.mjs';

/** The Alerts view is checked in alerts.test.mjs, where alerts fire. */
const VIEWS = {
  explore: 'explore?',
  edgeCases: 'explore?q=edge_cases',
  heatmap: 'explore?q=rate(waiting_seconds_bucket[5m])&q=rate(up[5m)',
  hosts: 'hosts?',
  host: 'hosts?l.instance=db-1:9100',
  changes: 'changes?at=now-25m',
  metrics: 'metrics-browser?',
  cardinality: 'cardinality?',
  map: 'map?',
};

const { cluster, browser, page, errors, origins, visit } = await startSession(3, {
  QUORATE_OWN_METRICS_INTERVAL: '2s',
});
/** The time of the newest sample. */
let endMs;

before(async () => {
  endMs = Date.now();
  for (const text of [hosts(endMs), edgeCases(endMs), manySeries(endMs), located(endMs)]) cluster.write(text);
  await writeNativeHistogram(cluster.url(), endMs - 600e3);
});

afterEach(() => {
  assert.deepEqual(errors.splice(0), []);
  assert.deepEqual(
    [...origins].filter((origin) => origin !== cluster.url()),
    [],
    'other origins got requests',
  );
});

const at = (view, node) => `${cluster.url(node)}/${view}`;

/** A time range that ends at the newest sample, however long ago that was. */
const during = (minutes) => {
  const iso = (ms) => new Date(ms).toISOString();
  return `from=${iso(endMs - minutes * 60e3)}&to=${iso(endMs)}`;
};

async function press(...keys) {
  for (const key of keys) await page.keyboard.press(key);
  await settled(page);
}

async function tabTo(selector) {
  for (let tabs = 0; tabs < 30; tabs++) {
    await page.keyboard.press('Tab');
    if (await page.evaluate((wanted) => document.activeElement.matches(wanted), selector)) return;
  }
  assert.fail(`Tab doesn't lead to ${selector}`);
}

const facts = () => page.locator('.facts').innerText();

test('the node serves this build', async () => {
  const served = await (await fetch(at('app.js'))).text();
  const built = readFileSync(new URL('../dist/app.js', import.meta.url), 'utf8');
  assert.ok(served === built, 'the program was built from another ui/dist; build it again');
});

for (const [name, view] of Object.entries(VIEWS)) {
  test(`${name}: accessible, in every width and theme`, async () => {
    await visit(`${view}&${during(45)}`);
    await assertAccessible(page, name);
  });
}

test('the overview reports a healthy cluster, and charts the metrics of its nodes', async () => {
  await visit('?from=now-10m');
  const sentence = page.locator('#cluster h2');
  await until('the sentence', async () =>
    /The cluster is healthy: all 8 shards have a leader, and 3 of 3 nodes are up\./.test(
      await sentence.innerText(),
    ),
  );
  assert.equal(await page.locator('.card').count(), 3);
  await until('a leader in each group', async () => (await page.locator('.grid .leads').count()) === 9);
  const received = page.getByRole('region', { name: 'Samples received' });
  await until('the first figures', async () => {
    await refresh(page);
    return (await received.locator('.legend li').count()) === 3;
  });
  assert.deepEqual(await received.locator('.legend bdi').allInnerTexts(), ['Node 1', 'Node 2', 'Node 3']);
  await assertAccessible(page, 'overview');
});

test('edge cases and hostile labels are shown faithfully', async () => {
  await visit(`explore?q=edge_cases&${during(45)}`);
  const table = await page.getByRole('table').innerText();
  for (const text of [HTML, ARABIC, 'kind=once', 'kind=gaps'])
    assert.ok(table.includes(text), `${text} isn't in ${table}`);
  assert.ok(!table.includes(LONG), 'a long label is cut');
  assert.match(await page.locator('.result').innerText(), /× NaN, ▲ \+Inf, ▼ −Inf/);
  assert.equal(await page.evaluate(() => window.harmed), undefined);
  // Selecting the series shows the whole label.
  await page.getByRole('row', { name: /kind=long/ }).click();
  await settled(page);
  assert.ok((await page.locator('.only').innerText()).includes(LONG));
});

test('a table has exact values as tooltips, and tells durations from timestamps', async () => {
  cluster.write(`response_time_seconds 0.123456 ${endMs - 120e3}\n`);
  await visit(`explore?q=response_time_seconds&shape=table&${during(10)}`);
  assert.equal(await page.getByTitle('0.123456').first().innerText(), '123 ms');
  await visit(`explore?q=node_boot_time_seconds&shape=table&${during(10)}`);
  assert.match(await page.getByRole('table').innerText(), /2023-11-14/);
});

test('a query is explained by the series of its subexpressions', async () => {
  await visit(`explore?q=sum(node_load1)&${during(10)}`);
  await page.getByText('Explain query').click();
  await until('the counts', async () =>
    /sum\(node_load1\) 1 series\s*node_load1 3 series/.test(await page.locator('.tree').innerText()),
  );
});

test('a parse error is marked at its position', async () => {
  await visit('explore?q=rate(up[5m)');
  assert.equal(await page.locator('.note mark').innerText(), ')');
});

test('of a thousand series a hundred are drawn and all are listed', async () => {
  await visit(`explore?q=crowd&${during(19)}`);
  assert.match(await facts(), /100 of 1 000 series drawn/);
  assert.equal(await page.getByRole('table').getAttribute('aria-rowcount'), '1001');
  assert.ok((await page.getByRole('row').count()) < 100, 'rows out of sight are in the document');
  // A series that is not drawn appears when it is selected.
  await page.getByRole('button', { name: 'Highest' }).click();
  await page.getByRole('button', { name: 'Highest' }).click();
  await page.getByRole('row').nth(1).click();
  await settled(page);
  assert.match(await facts(), /^1 of 1\s000 series drawn/);
  await page.getByRole('button', { name: 'Show all' }).click();
  await page.getByRole('searchbox', { name: 'Filter series' }).fill('n=99');
  await page.getByText(/^11 series/).waitFor();
});

test('dragging zooms, Back returns, and a copied URL shows the same', async () => {
  await visit(`explore?q=node_load1&${during(50)}`);
  const whole = page.url();
  const chart = await page.locator('.u-over').boundingBox();
  await page.mouse.move(chart.x + chart.width * 0.3, chart.y + 50);
  await page.mouse.down();
  await page.mouse.move(chart.x + chart.width * 0.6, chart.y + 60, { steps: 4 });
  await page.mouse.up();
  await page.waitForURL((now) => now.href !== whole);
  await settled(page);
  await page.getByRole('row', { name: /web-1/ }).click({ modifiers: ['Control'] });
  await settled(page);
  assert.match(await facts(), /^2 of 3 series drawn/);
  const picture = (shown) => shown.locator('.chart canvas').evaluate((canvas) => canvas.toDataURL());
  const zoomed = await picture(page);
  const other = await open(browser);
  await other.page.goto(page.url());
  await settled(other.page);
  await until('the same picture', async () => (await picture(other.page)) === zoomed);
  await page.goBack();
  await page.goBack();
  assert.equal(page.url(), whole);
  await other.context.close();
});

test('by keyboard alone: execute, read values, zoom, Back, pick a series, table, full screen, help', async () => {
  await visit(`explore?q=up&${during(50)}`);
  await press('/');
  await page.waitForFunction(() => document.querySelector('textarea').hidden);
  await press('Control+A');
  await page.keyboard.type('node_load1');
  await press('Escape', 'Enter');
  assert.match(page.url(), /q=node_load1/);
  await tabTo('.chart');
  await press('ArrowLeft', 'ArrowLeft');
  assert.match(await page.locator('.values').innerText(), /db-1:9100/);
  const whole = page.url();
  await press('Shift+ArrowLeft', 'Shift+ArrowLeft', 'Enter');
  assert.notEqual(page.url(), whole);
  await page.goBack();
  assert.equal(page.url(), whole);
  await tabTo('tbody tr');
  await press('ArrowDown', 'Enter');
  assert.match(await page.locator('.only').innerText(), /web-1:9100/);
  for (const charts of [0, 1]) {
    await press('t');
    assert.equal(await page.locator('canvas').count(), charts);
  }
  for (const state of ['attached', 'detached']) {
    await press('f');
    await page.locator('.result:fullscreen').waitFor({ state });
  }
  await press('?');
  await page.getByRole('dialog', { name: 'Keyboard shortcuts' }).waitFor();
});

test('a click on a label splits a chart, T gives its table, and the URL keeps both', async () => {
  for (const [view, name] of [
    ['hosts?l.instance=db-1:9100', 'CPU cores'],
    ['metrics-browser?search=node_cpu', 'node_cpu_seconds_total'],
  ]) {
    await visit(`${view}&${during(50)}`);
    await page.getByRole('region', { name }).getByRole('button', { name: 'cpu', exact: true }).click();
    await press('t');
    await page.reload();
    assert.match(
      await page.getByRole('table', { name: `${name}, as a table` }).innerText(),
      /cpu=0[\s\S]*cpu=1/,
    );
  }
});

test('a zoom into one of many charts is one step for Back', async () => {
  await visit(`hosts?l.instance=db-1:9100&${during(50)}`);
  const whole = page.url();
  const chart = page.locator('.u-over').first();
  await chart.dragTo(chart, { targetPosition: { x: 30, y: 30 } });
  await page.waitForURL((now) => now.href !== whole);
  await page.goBack();
  assert.equal(page.url(), whole);
});

test('the nodes have a dashboard that appears automatically', async () => {
  await visit(`hosts?kind=quorate&l.job=quorate&l.instance=${cluster.nodes[0].http}&from=now-10m`);
  await until('all four charts', async () => {
    await refresh(page);
    return (await page.locator('canvas').count()) === 4;
  });
});

test('histograms are heatmaps, classic and native ones, and percentiles among the metrics', async () => {
  for (const [query, cell] of [
    ['rate(waiting_seconds_bucket[5m])', /(50|100) ms to \d+ ms\s*[37]/],
    ['last_over_time(native_seconds[1h])', /1 s to 2 s\s*2/],
  ]) {
    await visit(`explore?q=${query}&${during(20)}`);
    await page.locator('.chart').press('ArrowLeft');
    assert.match(await page.locator('.values').innerText(), cell);
  }
  await visit(`metrics-browser?search=waiting&${during(20)}`);
  assert.deepEqual(
    await page
      .getByRole('region', { name: 'waiting_seconds_bucket', exact: true })
      .locator('.legend bdi')
      .allInnerTexts(),
    ['p50', 'p95', 'p99'],
  );
});

test('series with locations are dots on the world, which can be zoomed and moved', async () => {
  const dots = () =>
    page.locator('.earth circle').evaluateAll((all) =>
      all.map(({ cx, cy, r }) => {
        const [x, y] = [cx.baseVal.value, cy.baseVal.value];
        return {
          x,
          y,
          r: r.baseVal.value,
          isOnLand: document.querySelector('.earth path').isPointInFill(new DOMPoint(x, y)),
        };
      }),
    );
  const list = () => page.getByRole('table', { name: 'Locations', exact: true }).innerText();
  await visit(`map?metric=visitors&${during(20)}`);
  assert.match(
    await list(),
    /United States\s*900[\s\S]*Germany\s*400[\s\S]*Singapore\s*100[\s\S]*XY not on the map/,
  );
  const [us, india, germany, brazil] = await dots();
  assert.ok([us, india, germany, brazil].every(({ isOnLand }) => isOnLand));
  assert.ok(us.x < brazil.x && brazil.x < germany.x && germany.y < india.y && india.y < brazil.y);
  assert.equal((us.r / brazil.r).toFixed(2), '2.00', 'four times the value has four times the area');

  await visit(`explore?q=way_seconds&${during(20)}`);
  await page.getByRole('button', { name: 'Map' }).click();
  assert.match(await list(), /Sydney\s*300 ms\s*Nowhere not on the map/);
  await assertAccessible(page, 'world');
  const [, kassel] = await dots();
  assert.ok(
    Math.hypot(kassel.x - germany.x, kassel.y - germany.y) < 15,
    'Kassel is in the middle of Germany',
  );
  const earth = page.locator('.earth');
  const sight = () => earth.locator('> svg').getAttribute('viewBox');
  const drag = () => earth.dragTo(earth, { targetPosition: { x: 200, y: 100 } });
  for (const act of [
    () => earth.press('+'),
    () => earth.press('ArrowLeft'),
    drag,
    () => page.mouse.wheel(0, -200),
  ]) {
    const [seen, address] = [await sight(), page.url()];
    await act();
    await page.waitForURL((now) => now.href !== address);
    await until('another sight', async () => (await sight()) !== seen);
  }
  await page.reload();
  assert.ok(Number((await sight()).split(' ')[2]) <= 1_800, 'the address has lost the zoom');
});

test('a printed view is light and has no buttons', async () => {
  await visit(`hosts?l.instance=db-1:9100&${during(50)}`);
  await page.emulateMedia({ media: 'print', colorScheme: 'dark' });
  const back = await page.evaluate(() => getComputedStyle(document.body).backgroundColor);
  const buttons = await page.getByRole('button', { name: /Full screen|Refresh/ }).count();
  await page.emulateMedia({ media: null, colorScheme: 'light' });
  assert.deepEqual([back, buttons], ['rgb(255, 255, 255)', 0]);
});

test('names are completed by what is typed', async () => {
  await visit('explore');
  await page.waitForFunction(() => document.querySelector('textarea').hidden);
  await page.keyboard.type('boot');
  const option = page.getByRole('option', { name: /node_boot_time_seconds/ });
  await option.waitFor();
});

test('newcomers find the busiest host, and what changed, in four clicks', async () => {
  await visit(`?${during(50)}`);
  await page.getByRole('link', { name: 'Hosts', exact: true }).click();
  await page.getByRole('table', { name: /^Hosts/ }).waitFor();
  await settled(page);
  assert.match(await page.getByRole('row').nth(1).innerText(), /db-1:9100/);
  await goToView(page, 'Changes');
  await page.locator('.u-over').waitFor();
  await settled(page);
  // web-2 got busy 25 minutes before the end of the data.
  const chart = await page.locator('.u-over').boundingBox();
  const share = 1 - 25 / 50;
  await page.mouse.click(chart.x + chart.width * share, chart.y + 40);
  const found = page.locator('.ranking ol');
  await found.waitFor();
  assert.match(await found.innerText(), /node_cpu_seconds_total[^→]*web-2:9100/);
});

test("Prometheus's links are understood", async () => {
  await visit(
    `graph?g0.expr=node_load1&g0.range_input=50m&g0.tab=0&g0.end_input=${new Date(endMs).toISOString().slice(0, 16).replace('T', ' ')}`,
  );
  assert.match(await facts(), /^3 series/);
});
