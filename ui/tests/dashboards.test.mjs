// Importing, viewing and editing dashboards, against a node.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { before, test } from 'node:test';
import { assertAccessible } from './accessibility.mjs';
import { open, settled } from './browser.mjs';
import { until } from './cluster.mjs';
import {
  instant,
  isDrawnInSight,
  panel,
  recordQueries,
  scrapeExporter,
  store,
  writeHeat,
} from './dashboard_fixture.mjs';
import { HTML, LONG } from './data.mjs';
import { startSession } from './session.mjs';

const { cluster, browser, page, errors, origins } = await startSession(1);
const queries = recordQueries(page);

before(async () => {
  writeHeat(cluster);
  const lines = [];
  const atMs = Date.now() - 60e3;
  for (let pod = 0; pod < 10_000; pod++) lines.push(`pods{pod="pod-${pod}"} ${pod} ${atMs}`);
  lines.push(`odd{name=${JSON.stringify(HTML)},long="${'a'.repeat(200)}!"} 1 ${atMs}`);
  cluster.write(`${lines.join('\n')}\n`);
});

const button = (name) => page.getByRole('button', { name, exact: typeof name === 'string' });
const inDialog = (name) => page.getByRole('dialog').getByRole('button', { name, exact: true });
const panelNamed = (name) => page.getByRole('region', { name, exact: true });
const titles = () => page.locator('.dash-panel h3').allInnerTexts();
const stored = async (uid) => (await cluster.json(`/api/v1/dashboards/${uid}`)).data;
const shows = (title, value) => panelNamed(title).locator(`[data-value="${value}"]`).first().waitFor();

async function show(dashboard, params = '') {
  queries.length = 0;
  await page.goto((await store(cluster, dashboard)) + params);
  await page.waitForFunction(isDrawnInSight);
}

async function fromMenu(title, entry) {
  await button(`Menu of ${title}`).click();
  await page.locator('.dash-menu').getByText(entry, { exact: true }).click();
}

test('a file is checked before it is saved, replaced only on request, exported unchanged and deleted', async () => {
  const panels = [
    panel(1, 'stat', 'Heat', [0, 0, 12, 4], 'sum(heat)'),
    panel(2, 'geomap', 'Where', [12, 0, 12, 4], 'heat'),
  ];
  const file = { uid: 'file', title: 'From a file', tags: ['house'], panels };
  const source = `\ufeff${JSON.stringify(file, null, '\t').replaceAll('\n', '\r\n')}`;
  await page.goto(`${cluster.url()}/dashboards`);
  await page.getByText('There are no dashboards yet').waitFor();
  await button('Import').click();
  await page.getByLabel('Or paste its JSON').fill('{"title":');
  await inDialog('Check').click();
  await page.getByRole('dialog').getByRole('alert').waitFor();
  await page.getByLabel('Or paste its JSON').fill(JSON.stringify({ ...file, title: 'Pasted' }));
  await inDialog('Check').click();
  await page.getByText('Pasted: 1 of 2 panels can be shown').waitFor();
  assert.equal(await stored('file'), undefined);
  await inDialog('Save').click();
  await shows('Heat', 44);
  assert.match(await panelNamed('Where').innerText(), /doesn’t support the panel type "geomap"/);
  assert.match(await panelNamed('Where').getByRole('link').getAttribute('href'), /^\.\/explore\?q=heat&/);
  assert.ok(!queries.some(({ query }) => query === 'heat'));

  await store(cluster, { uid: 'other', title: 'Other', panels: [] });
  await page.goto(`${cluster.url()}/dashboards`);
  await button('Import').click();
  await page
    .getByLabel('A file that Grafana exported')
    .setInputFiles({ name: 'a.json', mimeType: 'application/json', buffer: Buffer.from(source) });
  await inDialog('Check').dblclick({ delay: 200 });
  await page.getByText('This replaces the dashboard “Pasted”').waitFor();
  await assertAccessible(page, 'dashboard-import');
  await inDialog('Replace').click();
  const [download] = await Promise.all([page.waitForEvent('download'), button('Export').click()]);
  assert.equal(readFileSync(await download.path(), 'utf8'), source);

  await page.goBack();
  await page.getByRole('link', { name: 'Other' }).waitFor();
  await assertAccessible(page, 'dashboards');
  await button('house').click();
  assert.deepEqual(await page.locator('.dash-list a').allInnerTexts(), ['From a file']);
  await button('Delete From a file').click();
  await inDialog('Delete').click();
  await page.getByText('No dashboard matches').waitFor();
  assert.equal(await stored('file'), undefined);
});

test('variables follow each other and the URL, and repeat panels', async () => {
  const list = [
    {
      name: 'sensor',
      type: 'query',
      query: 'label_values(heat{room="$room"}, sensor)',
      multi: true,
      includeAll: true,
    },
    {
      name: 'room',
      label: 'Room',
      type: 'query',
      query: { query: 'query_result(sum by (room) (heat))' },
      regex: '/room="(\\w+)"/',
      sort: 1,
    },
    { name: 'pod', type: 'query', query: 'label_values(pod)' },
  ];
  const panels = [
    panel(1, 'stat', 'Sensor $sensor', [0, 0, 6, 4], instant('heat{sensor=~"$sensor"}'), {
      repeat: 'sensor',
    }),
    panel(2, 'stat', 'Pod', [0, 4, 6, 4], instant('pods{pod="$pod"}')),
  ];
  await show({
    uid: 'vars',
    title: 'Variables',
    templating: { list },
    time: { from: 'now-15m', to: 'now' },
    panels,
  });
  assert.equal(await button('15m').getAttribute('aria-pressed'), 'true');
  assert.deepEqual(await titles(), ['Sensor a.1', 'Sensor a.2', 'Pod']);
  assert.equal(queries.filter(({ query }) => query === 'heat{sensor=~"a\\\\.2"}').length, 1);
  await button('sensor All').click();
  await page.getByRole('option', { name: 'a.2' }).click();
  await panelNamed('Sensor a.1').waitFor({ state: 'detached' });
  await shows('Sensor a.2', 12);
  await assertAccessible(page, 'dashboard-variables');
  await button('Room attic').click();
  await page.keyboard.press('ArrowDown');
  await page.keyboard.press('Enter');
  await shows('Sensor c.1', 21);
  await button('pod pod-0').click();
  await page.getByText(/9\s800 more/).waitFor();
  await page.keyboard.type('-9876');
  await page.keyboard.press('Enter');
  await shows('Pod', 9876);
  await page.reload();
  await shows('Sensor c.1', 21);
  await fromMenu('Pod', 'View alone');
  await shows('Pod', 9876);
  assert.deepEqual(await titles(), ['Pod']);
});

test('only panels in sight are queried, and each explains its own trouble', async () => {
  const refused = {
    overrides: [
      { matcher: { id: 'byRegexp', options: '/(a)\\1/' }, properties: [{ id: 'unit', value: 's' }] },
    ],
  };
  const panels = [
    panel(1, 'timeseries', 'Empty', [0, 0, 8, 5], 'heat + no_such_metric'),
    panel(2, 'timeseries', 'Invalid', [8, 0, 8, 5], 'sum('),
    panel(3, 'stat', 'Half', [16, 0, 8, 5], [instant('sum(heat)'), instant('sum(')]),
    panel(4, 'stat', 'Many', [0, 5, 8, 5], 'pods', {
      transformations: [{ id: 'reduce', options: { reducers: ['max'] } }],
    }),
    panel(5, 'stat', 'Throws', [8, 5, 8, 5], instant('min(heat)'), { fieldConfig: refused }),
    panel(6, 'text', 'Tall', [0, 10, 24, 30], [], { options: { content: 'Text' } }),
    panel(7, 'stat', 'Below', [0, 40, 8, 4], instant('vector(7)')),
    panel(8, 'row', 'Shut', [0, 44, 24, 1], [], {
      collapsed: true,
      panels: [panel(9, 'stat', 'Inside', [0, 45, 8, 4], instant('vector(9)'))],
    }),
  ];
  await show({ uid: 'trouble', title: 'Trouble', time: { from: 'now-15m', to: 'now' }, panels });
  assert.match(await panelNamed('Empty').innerText(), /No metric no_such_metric/);
  assert.match(await panelNamed('Invalid').innerText(), /Query A: .*parse error/);
  assert.match(await panelNamed('Half').innerText(), /44[\s\S]*Query B: /);
  assert.match(await panelNamed('Many').innerText(), /more than 500 series/);
  assert.match(await panelNamed('Throws').innerText(), /backreference/);
  const asked = () => queries.map(({ query }) => query).filter((query) => query.startsWith('vector'));
  assert.deepEqual(asked(), []);

  // A refresh keeps the picture, and scrolling away aborts the refresh.
  const isHeld = (url) => url.searchParams.get('query') === 'sum(heat)';
  await page.route(isHeld, () => {});
  await Promise.all([
    page.waitForRequest((request) => isHeld(new URL(request.url()))),
    button('Refresh now').click(),
  ]);
  await shows('Half', 44);
  const aborted = page.waitForEvent('requestfailed', (request) => isHeld(new URL(request.url())));
  await panelNamed('Below').scrollIntoViewIfNeeded();
  await aborted;
  await shows('Below', 7);
  assert.deepEqual(asked(), ['vector(7)']);
  // Playwright can fail to report a request that begins while the last route is being removed.
  await page.unroute(isHeld);
  await button(/^Shut/).click();
  await panelNamed('Inside').scrollIntoViewIfNeeded();
  await shows('Inside', 9);
  await assertAccessible(page, 'dashboard');
});

test('a query that is slower than the auto-refresh is still drawn', async () => {
  const isSlow = (url) => url.searchParams.get('query') === 'vector(1)';
  // The first response to the slow query waits until the other panel has been refreshed twice.
  await page.route(
    isSlow,
    async (route) => {
      const before = queries.length;
      await until('two refreshes', () => queries.length >= before + 2);
      await route.continue();
    },
    { times: 1 },
  );
  const panels = [
    panel(1, 'stat', 'Quick', [0, 0, 6, 4], instant('time()')),
    panel(2, 'stat', 'Slow', [6, 0, 6, 4], instant('vector(1)')),
  ];
  queries.length = 0;
  await page.goto(`${await store(cluster, { uid: 'slow', title: 'Slow', panels })}&refresh=1s`);
  await shows('Slow', 1);
  assert.deepEqual(
    queries.slice(0, 4).map(({ query }) => query),
    ['time()', 'vector(1)', 'time()', 'time()'],
  );
});

test('nothing in a hostile file runs, loads or freezes the page', async () => {
  const links = [
    'javascript:window.harmed=true',
    ' java\tscript:window.harmed=true',
    'data:text/html,x',
    '$script',
    '/d/vars/x',
  ].map((url) => ({ title: HTML, url }));
  const catastrophic = '/^(a+)+$/';
  const list = [
    { name: 'script', type: 'constant', query: 'javascript:window.harmed=true' },
    { name: 'name', label: HTML, type: 'query', query: 'label_values(odd, name)' },
    { name: 'long', label: LONG, type: 'query', query: 'label_values(odd, long)', regex: catastrophic },
    { name: '__proto__', type: 'custom', query: HTML, current: 7 },
  ];
  const fieldConfig = {
    overrides: [
      { matcher: { id: 'byRegexp', options: catastrophic }, properties: [{ id: 'unit', value: HTML }] },
    ],
  };
  const panels = [
    panel(1, 'row', HTML, [0, 0, 24, 1], []),
    panel(
      2,
      'timeseries',
      '$name',
      [0, 1, 12, 6],
      { expr: 'odd', legendFormat: '{{long}}' },
      { description: HTML, links, fieldConfig },
    ),
    panel(3, HTML, LONG, [12, 1, 1e9, -5], 'odd'),
    { type: 'stat', title: {}, gridPos: 'x', targets: [null, { expr: 5 }], repeat: [], links: {} },
  ];
  await show({
    uid: 'hostile',
    title: HTML,
    description: HTML,
    tags: [HTML],
    refresh: '1ms',
    links,
    templating: { list },
    panels,
  });
  assert.equal(await page.locator('h1').innerText(), HTML);
  await button(`Menu of ${HTML}`).click();
  const addresses = await page
    .locator('main a')
    .evaluateAll((all) => all.map((link) => link.getAttribute('href')));
  assert.deepEqual(
    addresses.filter((address) => !/^\.\/(explore|dashboards)\?/.test(address)),
    [],
  );
  assert.equal(addresses.filter((address) => address === './dashboards?uid=vars').length, 2);
  await assertAccessible(page, 'dashboard-hostile');
  await page.getByRole('link', { name: 'Dashboards', exact: true }).click();
  await button(HTML).waitFor();
  assert.deepEqual(await page.evaluate(() => [window.harmed, document.querySelector('main img')]), [
    undefined,
    null,
  ]);
});

const places = async (uid) =>
  JSON.parse((await stored(uid)).json).panels.map(
    ({ title, gridPos: { x, y, w, h } }) => `${title} ${x},${y} ${w}x${h}`,
  );

async function save() {
  await page.getByRole('group', { name: 'Editing' }).getByRole('button', { name: 'Save' }).click();
  await button('Edit').waitFor();
}

async function drag(locator, dx, dy) {
  const { x, y } = await locator.boundingBox();
  await page.mouse.move(x + 8, y + 8);
  await page.mouse.down();
  await page.mouse.move(x + 8 + dx, y + 8 + dy, { steps: 3 });
  await page.mouse.up();
}

test('panels are added, edited, moved, resized and removed, and unknown keys survive', async () => {
  const panels = [
    panel(1, 'stat', 'A', [0, 0, 6, 4], 'sum(heat)', { plugin: { own: 1 } }),
    panel(2, 'stat', 'B', [6, 0, 6, 4], 'max(heat)'),
  ];
  // A dashboard without a uid is identified by its title.
  await show({ title: 'Edited', unknown: [1], panels });
  const uid = new URL(page.url()).searchParams.get('uid');
  await button('Edit').click();
  await button('Add a panel').click();
  await page.getByLabel('Title', { exact: true }).fill('C');
  await page.getByRole('textbox', { name: 'Query A' }).focus();
  await page.locator('.cm-content').fill('min(heat)');
  await page.locator('.dash-preview canvas').first().waitFor();
  await page.getByLabel('Unit').selectOption('celsius');
  await page.getByRole('spinbutton', { name: 'Max' }).fill('40');
  await button('Add a threshold').click();
  await page.locator('.cm-tooltip').waitFor({ state: 'detached' });
  await assertAccessible(page, 'dashboard-editor');
  await inDialog('Apply').click();
  await page.getByRole('dialog').waitFor({ state: 'detached' });
  await fromMenu('A', 'Edit');
  await inDialog('JSON').click();
  const json = page.getByLabel('The panel’s JSON');
  await json.fill((await json.inputValue()).replace('sum(heat)', 'count(heat)'));
  await inDialog('Apply').click();
  await shows('A', 3);
  await button('Move or resize A').focus();
  for (const key of ['Shift+ArrowDown', 'ArrowRight', 'ArrowLeft', 'Shift+ArrowLeft'])
    await page.keyboard.press(key);
  const column = ((await page.locator('.dash-grid').boundingBox()).width + 8) / 24;
  await drag(
    page.locator('.dash-cell', { has: panelNamed('C') }).locator('.dash-corner'),
    -4 * column,
    -2 * 38,
  );
  await drag(button('Move or resize C'), 4 * column, 0);
  await fromMenu('B', 'Remove');
  await button('Undo').click();
  await fromMenu('B', 'Duplicate');
  await panelNamed('B').nth(1).waitFor();
  await button('Settings').click();
  await page.getByLabel('Title', { exact: true }).fill('Renamed');
  await inDialog('Apply').click();
  await page.getByRole('heading', { name: 'Renamed' }).waitFor();
  await assertAccessible(page, 'dashboard-editing');
  await save();
  assert.deepEqual(await places(uid), ['A 0,0 5x5', 'B 6,0 6x4', 'C 16,0 8x6', 'B 6,4 6x4']);
  const saved = JSON.parse((await stored(uid)).json);
  const { targets, fieldConfig } = saved.panels[2];
  const { unit, max, thresholds } = fieldConfig.defaults;
  assert.deepEqual(
    [
      saved.title,
      saved.unknown,
      saved.panels[0].plugin,
      targets[0].expr,
      unit,
      max,
      thresholds.steps[1].value,
    ],
    ['Renamed', [1], { own: 1 }, 'min(heat)', 'celsius', 40, 80],
  );
});

test('neither leaving nor a conflict loses anybody’s work', async () => {
  const shared = (...names) => ({
    uid: 'shared',
    title: 'Shared',
    panels: names.map((name, at) => panel(at + 1, 'stat', name, [at * 6, 0, 6, 4], 'heat')),
  });
  await show(shared('A', 'B'));
  await button('Edit').click();
  await fromMenu('B', 'Remove');
  const asked = page.waitForEvent('dialog').then((dialog) => dialog.dismiss());
  await page.getByRole('link', { name: 'Explore', exact: true }).click();
  await asked;
  await store(cluster, shared('A', 'B', 'Theirs'));
  await button('Refresh now').click();
  await settled(page);
  await button('Save').click();
  await inDialog('Save as a copy').click();
  await page.getByRole('heading', { name: 'Shared (copy)' }).waitFor();
  assert.deepEqual(await places(new URL(page.url()).searchParams.get('uid')), ['A 0,0 6x4']);
  assert.equal((await places('shared')).length, 3);
});

test('a change during a save stays a draft', async () => {
  const panels = ['A', 'B', 'C'].map((name, at) => panel(at + 1, 'stat', name, [at * 6, 0, 6, 4], 'heat'));
  await show({ uid: 'busy', title: 'Busy', panels });
  await button('Edit').click();
  await fromMenu('B', 'Remove');
  await fromMenu('C', 'Remove');
  const undoFirst = async (route) => {
    await button('Undo').click();
    await route.continue();
  };
  await page.route((url) => url.searchParams.has('revision'), undoFirst, { times: 1 });
  await Promise.all([page.waitForResponse(/revision=/), button('Save').click()]);
  await until('the second save', async () => {
    await page.evaluate(() => document.querySelector('.dash-toolbar .main')?.click());
    return (await places('busy')).length === 2;
  });
  await button('Edit').waitFor();
});

test('a save in one tenant leaves another tenant’s draft of the same uid alone', async () => {
  const panels = ['A', 'B'].map((name, at) => panel(at + 1, 'text', name, [at * 6, 0, 6, 4], []));
  await store(cluster, { uid: 'twin', title: 'Theirs', panels }, 'other');
  await show({ uid: 'twin', title: 'Ours', panels });
  await button('Edit').click();
  await fromMenu('A', 'Remove');
  await page.evaluate(() => {
    history.pushState(null, '', './dashboards?uid=twin&tenant=other');
    dispatchEvent(new PopStateEvent('popstate'));
  });
  await page.getByRole('heading', { name: 'Theirs' }).waitFor();
  await button('Edit').click();
  await fromMenu('B', 'Remove');
  const leaveFirst = async (route) => {
    await page.goBack();
    await page.getByRole('heading', { name: 'Ours' }).waitFor();
    await route.continue();
  };
  await page.route((url) => url.searchParams.has('revision'), leaveFirst, { times: 1 });
  const [response] = await Promise.all([page.waitForResponse(/revision=/), button('Save').click()]);
  await response.finished();
  await save();
  assert.deepEqual(await places('twin'), ['B 6,0 6x4']);
});

test('the file’s time zone applies, and a range that ends later today is refreshed', async () => {
  const zoned = await open(browser, { timezoneId: 'Asia/Tokyo' });
  const sent = recordQueries(zoned.page);
  const panels = [panel(1, 'stat', 'A', [0, 0, 6, 4], instant('vector($__from)'))];
  const time = { from: 'now/d', to: 'now/d' };
  const address = await store(cluster, { uid: 'zone', title: 'Zone', timezone: 'UTC', time, panels });
  for (const [params, hour] of [
    ['', 0],
    ['&tz=local', 15],
  ]) {
    await zoned.page.goto(`${address}&refresh=1s${params}`);
    sent.length = 0;
    await until('a refresh', () => sent.length >= 2);
    assert.equal(new Date(Number(/\d+/.exec(sent.at(-1).query)[0])).getUTCHours(), hour);
  }
  await zoned.context.close();
});

test('a new dashboard opens for editing, and Back keeps its changes', async () => {
  await page.goto(`${cluster.url()}/dashboards`);
  await button('New dashboard').click();
  await page.getByLabel('Title', { exact: true }).fill('Fresh');
  await inDialog('Create').click();
  await button('Add a panel').click();
  await inDialog('Apply').click();
  await page.getByRole('dialog').waitFor({ state: 'detached' });
  await page.goBack();
  await page.getByText('has unsaved changes').waitFor();
  await page.getByRole('link', { name: 'Fresh' }).click();
  await save();
  assert.deepEqual(await places(new URL(page.url()).searchParams.get('uid')), ['New panel 0,0 12x8']);
});

test('a chart of Explore is saved to a new dashboard, and another one is added to it', async () => {
  for (const [query, isNew] of [
    ['sum(heat)', true],
    ['max(heat)', false],
  ]) {
    await page.goto(`${cluster.url()}/explore?q=${query}`);
    await button(/^Save to/).click();
    if (isNew) await page.getByLabel('Title of the new dashboard').fill('Kept');
    else await page.getByRole('dialog').getByRole('combobox').selectOption({ label: 'Kept' });
    await inDialog('Save').click();
    await inDialog('Open the dashboard').click();
    await panelNamed(query).locator('canvas').first().waitFor();
  }
  assert.deepEqual(await titles(), ['sum(heat)', 'max(heat)']);
});

test('the drawn values of a real node_exporter are those of the API', async () => {
  const exporter = await scrapeExporter(cluster);
  try {
    const cpu = (window) => `sum by (mode) (rate(node_cpu_seconds_total{job="exporter"}[${window}]))`;
    const memory = 'node_memory_MemAvailable_bytes{job="exporter"}';
    const toS = Math.floor(Date.now() / 1e3);
    await until(
      'a later scrape',
      async () => (await cluster.json(`/api/v1/query?query=timestamp(up)>${toS}`)).data.result.length,
    );
    const panels = [
      panel(
        1,
        'timeseries',
        'CPU',
        [0, 0, 16, 8],
        { expr: cpu('$__rate_interval'), legendFormat: '{{mode}}', interval: '1s' },
        { interval: '1s' },
      ),
      panel(2, 'gauge', 'Memory', [16, 0, 8, 8], instant(memory)),
    ];
    await show({ uid: 'real', title: 'Real', panels }, `&from=${toS - 60}&to=${toS}`);
    const range = new URLSearchParams({ query: cpu('4s'), start: toS - 60, end: toS, step: 1 });
    const { result } = (await cluster.json(`/api/v1/query_range?${range}`)).data;
    const drawn = await panelNamed('CPU')
      .locator('.dp-plot')
      .evaluate(({ series }) =>
        series.map(({ name, times, values }) => [
          name,
          times.flatMap((ms, at) => (values[at] === null ? [] : [[ms / 1e3, values[at]]])),
        ]),
      );
    assert.ok(result.length >= 4);
    assert.deepEqual(
      drawn,
      result.map(({ metric, values }) => [metric.mode, values.map(([at, value]) => [at, Number(value)])]),
    );
    const { data } = await cluster.json(`/api/v1/query?${new URLSearchParams({ query: memory, time: toS })}`);
    await shows('Memory', Number(data.result[0].value[1]));
  } finally {
    exporter.kill();
  }
});

test('the page had no error, and asked no other origin', () => {
  assert.deepEqual(errors, []);
  assert.deepEqual([...origins], [cluster.url()]);
});
