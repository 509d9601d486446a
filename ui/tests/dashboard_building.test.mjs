// Building a dashboard by forms, and its versions, annotations, filters and times, against a node.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { before, test } from 'node:test';
import { assertAccessible } from './accessibility.mjs';
import { postAlerts } from './alert_fixture.mjs';
import { settled } from './browser.mjs';
import { until } from './cluster.mjs';
import {
  holdRequests,
  instant,
  isDrawnInSight,
  panel,
  recordQueries,
  store,
  writeHeat,
} from './dashboard_fixture.mjs';
import { HTML } from './data.mjs';
import { loaderOf } from './load.mjs';
import { startSession } from './session.mjs';

const { cluster, page, errors } = await startSession(1);

before(() => writeHeat(cluster));

const dialog = page.getByRole('dialog');
const button = (name, within = page) => within.getByRole('button', { name, exact: true });
const field = (name, within = dialog) => within.getByLabel(new RegExp(`^${name}`)).first();
const item = (name) => dialog.getByRole('group', { name, exact: true });
const panelNamed = (name) => page.getByRole('region', { name, exact: true });
const shows = (title, value) => panelNamed(title).locator(`[data-value="${value}"]`).first().waitFor();
const stored = async (uid) => (await cluster.json(`/api/v1/dashboards/${uid}`)).data;
/** Waits until a chart has marks, and returns the marks of each such chart. */
const marks = async () => {
  const found = () => {
    const all = [...document.querySelectorAll('.dash-body *')].flatMap((element) =>
      element.marks?.length ? [element.marks] : [],
    );
    return all.length > 0 && all;
  };
  return (await page.waitForFunction(found)).jsonValue();
};

async function show(dashboard, params = '') {
  await page.goto((await store(cluster, dashboard)) + params);
  await page.waitForFunction(isDrawnInSight);
}

async function apply() {
  await button('Apply', dialog).click();
  await dialog.waitFor({ state: 'detached' });
}

async function downloaded(name, within) {
  const [download] = await Promise.all([page.waitForEvent('download'), button(name, within).click()]);
  return readFileSync(await download.path(), 'utf8');
}

async function annotate(annotation) {
  const response = await fetch(`${cluster.url()}/api/annotations`, {
    method: 'POST',
    headers: { 'Content-Type': 'application/json' },
    body: JSON.stringify(annotation),
  });
  assert.ok(response.ok, await response.text());
}

test('forms alone build a variable, a repeated row, an override and an annotation, which survive export and import', async () => {
  await annotate({ text: `shop 1.4 ${HTML}`, tags: ['deploy'], time: Date.now() - 300e3 });
  await annotate({ text: 'not a deploy', tags: ['lunch'], time: Date.now() - 200e3 });
  await page.goto(`${cluster.url()}/dashboards`);
  await button('New dashboard').click();
  await field('Title').fill('Built');
  await button('Create', dialog).click();
  await button('Settings').click();
  await field('Folder').fill('House');
  await field('From').fill('now-15m');
  await field('Refresh').selectOption('1h');
  await assertAccessible(page, 'dashboard-settings');

  await button('Variables', dialog).click();
  await button('Add a variable', dialog).click();
  await field('Name').fill('the room');
  await field('Query').fill('label_values(heat, room)');
  await field('Several values').check();
  await field('Offer All').check();
  await button('Apply', dialog).click();
  await dialog.getByText('“the room” can’t be the name of a variable').waitFor();
  await field('Name').fill('room');
  await assertAccessible(page, 'dashboard-variables');

  await button('Rows', dialog).click();
  await button('Add a row', dialog).click();
  await field('Title').fill('In the $room');
  await field('Repeat').selectOption('room');
  await button('Annotations', dialog).click();
  await button('Add an annotation', dialog).click();
  await assertAccessible(page, 'dashboard-annotations');
  await apply();

  await button('Add a panel').click();
  await field('Row').selectOption({ label: 'In the $room' });
  await field('Title').fill('Heat of the $room');
  await page.getByRole('textbox', { name: 'Query A' }).focus();
  await page.locator('.cm-content').fill('heat{room=~"$room"}');
  await field('Legend', item('Query A')).fill('{{sensor}}');
  await field('Form of the legend').selectOption('table');
  await field('Max', item('Values in the legend')).check();
  await button('Overrides', dialog).click();
  await button('Add an override', dialog).click();
  await field('Match').fill('a.2');
  await field('Unit', item('override 1')).selectOption('celsius');
  await dialog.getByText('12 °C').waitFor();
  await assertAccessible(page, 'dashboard-override');
  await apply();
  await button('Save').click();
  await button('Edit').waitFor();

  const assertShown = async () => {
    await settled(page);
    assert.deepEqual(await page.locator('.dash-panel h3').allInnerTexts(), [
      'Heat of the attic',
      'Heat of the cellar',
    ]);
    assert.match(await panelNamed('Heat of the attic').innerText(), /a\.1\s+11\s+a\.2\s+12 °C/);
    assert.match(await panelNamed('Heat of the cellar').innerText(), /c\.1\s+21/);
    assert.deepEqual(
      (await marks())[0].map(({ text }) => text),
      [`shop 1.4 ${HTML}`],
    );
  };
  await assertShown();
  await assertAccessible(page, 'dashboard-built');
  const exported = await downloaded('Export');
  const { uid } = JSON.parse(exported);
  await page.goto(`${cluster.url()}/dashboards`);
  await button('Delete Built', page.getByRole('region', { name: 'House' })).click();
  await button('Delete', dialog).click();
  await page.getByText('There are no dashboards yet').waitFor();
  await button('Import').click();
  await page.getByLabel('Or paste its JSON').fill(exported);
  await button('Check', dialog).click();
  await button('Save', dialog).click();
  await panelNamed('Heat of the attic').waitFor();
  await assertShown();
  assert.equal(await downloaded('Export'), exported);
  assert.deepEqual((await stored(uid)).report.warnings, []);
});

test('a transformation is added by its form, and the panel’s data is inspected and downloaded', async () => {
  const target = { ...instant('heat{room="$room"}'), format: 'table' };
  const templating = { list: [{ name: 'room', type: 'constant', query: 'attic' }] };
  await show({
    uid: 'inspect',
    title: 'Inspect',
    templating,
    panels: [panel(1, 'table', 'Rooms', [0, 0, 24, 8], target)],
  });
  await button('Edit').click();
  await button('Menu of Rooms').click();
  await button('Edit', page.locator('.dash-menu')).click();
  await button('Transformations', dialog).click();
  await button('Add a transformation', dialog).click();
  await field('Hide Time').check();
  await field('New name of sensor').fill('=Where');
  await assertAccessible(page, 'dashboard-transformation');
  await apply();
  await button('Save').click();
  await button('Edit').waitFor();
  await button('Menu of Rooms').click();
  await button('Inspect').click();
  assert.equal(await dialog.locator('code').innerText(), 'heat{room="attic"}');
  await assertAccessible(page, 'dashboard-inspect');
  assert.deepEqual((await downloaded('Download CSV', dialog)).trim().split('\r\n'), [
    `"__name__","room","'=Where","Value"`,
    '"heat","attic","a.1",11',
    '"heat","attic","a.2",12',
  ]);
});

test('an earlier version is shown and restored, and favourites and folders group the list', async () => {
  const version = (expr) => ({
    uid: 'v',
    title: 'Versioned',
    tags: ['folder:Shop'],
    panels: [panel(1, 'stat', 'Heat', [0, 0, 12, 4], instant(expr))],
  });
  await store(cluster, version('min(heat)'));
  await show(version('max(heat)'));
  await shows('Heat', 21);
  await button('Versions').click();
  await page.locator('.dash-menu a').nth(1).click();
  await shows('Heat', 11);
  assert.equal(await button('Edit').count(), 0);
  await assertAccessible(page, 'dashboard-version');
  await button('Restore this version').click();
  await button('Edit').waitFor();
  assert.equal((await stored('v')).json, JSON.stringify(version('min(heat)')));
  assert.equal((await cluster.json('/api/v1/dashboards/v/versions')).data.length, 3);

  await button('Favourite: Versioned').click();
  await page.goto(`${cluster.url()}/dashboards`);
  const listed = (name) => page.getByRole('region', { name }).locator('.dash-list a');
  await listed('Favourites').waitFor();
  for (const name of ['Favourites', 'Shop'])
    assert.deepEqual(await listed(name).allInnerTexts(), ['Versioned']);
  await assertAccessible(page, 'dashboard-folders');
});

test('an ad hoc filter narrows every query, and is kept in the URL', async () => {
  const panels = [
    panel(1, 'stat', 'Heat', [0, 0, 12, 4], instant('sum(heat) + count by (nothing) (heat{sensor!=""})')),
  ];
  await show({
    uid: 'ad-hoc',
    title: 'Ad hoc',
    templating: {
      list: [
        { name: 'Filters', type: 'adhoc', baseFilters: [{ key: 'room', operator: '=', value: 'cellar' }] },
      ],
    },
    panels,
  });
  await shows('Heat', 47);
  await button('Filters').click();
  await field('Label', page).fill('room');
  await field('Value', page).fill('attic');
  await button('Add the filter').click();
  await shows('Heat', 25);
  assert.equal(new URL(page.url()).searchParams.get('var-Filters'), 'room|=|attic');
  await assertAccessible(page, 'dashboard-ad-hoc');
  await button('Remove the filter room = attic').click();
  await shows('Heat', 47);
});

test('the node’s parser finds an ad hoc filter in every selector, and nothing else changed', async () => {
  const { withFilters } = await loaderOf('dashboard')('filters');
  const value = 'x"}\\ {y';
  const parsed = async (query) => {
    const { data, error } = await cluster.json(`/api/v1/parse_query?query=${encodeURIComponent(query)}`);
    assert.ok(data, `${query}: ${error}`);
    return data;
  };
  for (const query of [
    'up',
    'a:b{}[5m:1m] offset 1h',
    'sum by (job) (rate(a{b="}{"}[5m] @ end())) / on (job) group_left (x) sum(b) without (c)',
    'a and b or c unless d > bool 1e3 + Inf # not e',
    'a * ignoring (x) group_right b',
    'label_replace({"a.b", c=~`d`}, "e", "f(g)", \'h\', "i")',
    'histogram_quantile(0.5, sum(a offset -5m) BY (le)) > 0x1f',
  ]) {
    let selectors = 0;
    const without = JSON.parse(
      JSON.stringify(
        await parsed(withFilters(query, [{ key: 'k.8', operator: '!=', values: [value] }], false)),
      ),
      (key, found) => {
        if (key !== 'matchers') return found;
        selectors++;
        assert.deepEqual(
          found.filter(({ name }) => name === 'k.8'),
          [{ name: 'k.8', type: '!=', value }],
          query,
        );
        return found.filter(({ name }) => name !== 'k.8');
      },
    );
    assert.ok(selectors > 0, query);
    assert.deepEqual(without, await parsed(query));
  }
});

test('the time zone, the start of the week and the delay decide what is asked', async () => {
  const panels = ['from', 'to'].map((name, at) =>
    panel(at + 1, 'stat', name, [at * 12, 0, 12, 4], instant(`vector($__${name})`)),
  );
  const asked = async (from, settings) => {
    await show({ uid: 'zone', title: 'Zone', time: { from, to: 'now' }, panels, ...settings });
    return page.locator('[data-value]').evaluateAll((all) => all.map(({ dataset }) => Number(dataset.value)));
  };
  const local = (ms, timeZone) =>
    new Date(ms).toLocaleString('en-GB', { timeZone, weekday: 'long', hour: '2-digit', minute: '2-digit' });
  const [today] = await asked('now/d', { timezone: 'Asia/Kolkata' });
  assert.match(local(today, 'Asia/Kolkata'), /00:00$/);
  const [week] = await asked('now/w', { timezone: 'America/New_York', weekStart: 'saturday' });
  assert.match(local(week, 'America/New_York'), /^Saturday.*00:00$/);
  const [from, to] = await asked('now-1h', { timepicker: { nowDelay: '10m' } });
  assert.equal(to - from, 50 * 60e3);
});

test('queries and alerts become annotations, and the alert list names the alerts', async () => {
  await postAlerts(cluster, 'default', [
    { labels: { alertname: 'DiskFull', room: 'attic' } },
    { labels: { alertname: 'DiskSlow', room: 'cellar' } },
    { labels: { alertname: 'Other', room: 'attic' } },
  ]);
  const hot = {
    name: 'Hot',
    enable: true,
    expr: 'heat > 20',
    titleFormat: '{{sensor}} is hot',
    tagKeys: 'room',
    filter: { ids: [2], exclude: true },
  };
  const panels = [
    panel(1, 'timeseries', 'Marked', [0, 0, 12, 8], 'heat'),
    panel(2, 'timeseries', 'Excluded', [12, 0, 12, 8], 'heat'),
    panel(3, 'alertlist', 'Alerts', [0, 8, 12, 6], [], {
      options: { alertName: 'disk', alertInstanceLabelFilter: '{room="attic"}' },
    }),
    panel(4, 'dashlist', 'Others', [12, 8, 12, 6], [], {
      options: { showSearch: true, showStarred: false, query: 'marks' },
    }),
  ];
  await show({
    uid: 'marks',
    title: 'Marks',
    time: { from: 'now-15m', to: 'now' },
    annotations: { list: [hot] },
    panels,
  });
  const found = await marks();
  assert.deepEqual(
    found.map((chart) => chart.map(({ title, tags }) => [title, ...tags])),
    [[['c.1 is hot', 'cellar']]],
  );
  assert.ok(found[0][0].toMs - found[0][0].fromMs > 8 * 60e3);
  assert.deepEqual(await panelNamed('Alerts').getByRole('link').allInnerTexts(), ['DiskFull']);
  assert.deepEqual(await panelNamed('Others').getByRole('link').allInnerTexts(), ['Marks']);
  await assertAccessible(page, 'dashboard-marks');
  await page.getByRole('checkbox', { name: 'Hot' }).uncheck();
  await until('no marks', () =>
    page.evaluate(() => [...document.querySelectorAll('.dash-body *')].every(({ marks }) => !marks?.length)),
  );
});

test('posted annotations are found by tags although the file names no type', async () => {
  await annotate({ text: 'by Flux', tags: ['name: shop'], time: Date.now() - 60e3 });
  const list = [
    { enable: true, datasource: { uid: '-- Grafana --' }, target: { tags: ['name:shop'], limit: 1 } },
  ];
  await show(
    {
      uid: 'tags',
      title: 'Tags',
      annotations: { list },
      panels: [panel(1, 'timeseries', 'Heat', [0, 0, 12, 8], 'heat')],
    },
    '&_dash.hideVariables=true',
  );
  assert.deepEqual(
    (await marks())[0].map(({ text }) => text),
    ['by Flux'],
  );
  await page.getByText('Only the newest 1 are shown').waitFor();
  assert.equal(await page.getByRole('group', { name: 'Variables' }).count(), 0);
});

test('a new annotation query gets a name that no other has', async () => {
  await page.goto(await store(cluster, { uid: 'names', title: 'Names', panels: [] }));
  await button('Edit').click();
  await button('Settings').click();
  await button('Annotations', dialog).click();
  for (const name of [
    'Add an annotation',
    'Add an annotation',
    'Add an annotation',
    'Remove annotation 2',
    'Add an annotation',
  ])
    await button(name, dialog).press('Enter');
  await apply();
  await button('Save').click();
  await button('Edit').waitFor();
  assert.deepEqual(
    JSON.parse((await stored('names')).json).annotations.list.map(({ name }) => name),
    ['Deploys', 'Annotations 3', 'Annotations 2'],
  );
});

test('a refresh waits for a slow annotation query, and one for another data source is not sent', async () => {
  const list = [
    { name: 'Slow', enable: true, expr: 'heat > 20' },
    { name: 'Foreign', enable: true, expr: 'error', datasource: { type: 'victoriametrics-logs-datasource' } },
  ];
  const panels = [panel(1, 'timeseries', 'Heat', [0, 0, 12, 8], 'heat')];
  const [queries, slow] = [recordQueries(page), await holdRequests(page, 'heat > 20')];
  const sent = (expr) => queries.filter(({ query }) => query === expr).length;
  await show({ uid: 'slow', title: 'Slow', annotations: { list }, panels }, '&refresh=1s');
  await until('two refreshes', () => sent('heat') >= 3);
  assert.deepEqual([sent('heat > 20'), sent('error')], [1, 0]);
  await slow.release();
  assert.equal((await marks())[0][0].title, 'Slow');
});

test('the searches for annotations of ten large dashboards wait in their queue, and none is refused', async () => {
  await annotate({ text: 'queued', tags: ['queue'] });
  const search = async () => (await cluster.json('/api/annotations?tags=queue'))[0]?.text;
  assert.deepEqual(await Promise.all(Array.from({ length: 200 }, search)), Array(200).fill('queued'));
  const metrics = await (await fetch(`${cluster.url()}/metrics`)).text();
  assert.match(metrics, /^quorate_queue_waiting\{queue="annotation_searches"\} 0$/m);
});

test('a link keeps the time range and the variables', async () => {
  const links = [
    {
      type: 'link',
      title: 'On',
      url: '/d/next/slug?$__url_time_range&$__all_variables&from_title=$__dashboard',
    },
  ];
  const templating = { list: [{ name: 'room', type: 'custom', query: 'a&b,c' }] };
  await show(
    {
      uid: 'links',
      title: 'Links',
      timezone: 'utc',
      links,
      templating,
      panels: [panel(1, 'stat', 'Heat', [0, 0, 12, 4], 'sum(heat)')],
    },
    '&from=now-2d&to=now-1d',
  );
  const { searchParams } = new URL(
    await page.getByRole('link', { name: 'On', exact: true }).evaluate(({ href }) => href),
  );
  assert.deepEqual(
    ['from', 'to', 'timezone', 'var-room', 'from_title'].map((name) => searchParams.get(name)),
    ['now-2d', 'now-1d', 'utc', 'a&b', 'Links'],
  );
});

test('a footer adds up numbers, but no dates', async () => {
  const fieldConfig = { defaults: { custom: { footer: { reducers: ['sum'] } } } };
  const target = { ...instant('sum by (room) (heat)'), format: 'table' };
  await show({
    uid: 'footer',
    title: 'Footer',
    panels: [panel(1, 'table', 'Rooms', [0, 0, 24, 8], target, { fieldConfig })],
  });
  assert.deepEqual((await page.locator('tfoot').innerText()).match(/\d+/g), ['44']);
});

test('a file in the schema V2 is shown, and exported unchanged', async () => {
  const query = { kind: 'DataQuery', group: 'prometheus', spec: instant('sum(heat{room="$room"})') };
  const heat = {
    id: 1,
    title: 'Heat',
    data: { kind: 'QueryGroup', spec: { queries: [{ kind: 'PanelQuery', spec: { refId: 'A', query } }] } },
    vizConfig: {
      kind: 'VizConfig',
      group: 'stat',
      spec: { options: {}, fieldConfig: { defaults: {}, overrides: [] } },
    },
  };
  const place = { x: 0, y: 0, width: 12, height: 4, element: { kind: 'ElementReference', name: 'heat' } };
  const file = {
    apiVersion: 'dashboard.grafana.app/v2',
    kind: 'Dashboard',
    metadata: { name: 'v2' },
    spec: {
      title: 'V2',
      variables: [{ kind: 'CustomVariable', spec: { name: 'room', query: 'cellar,attic' } }],
      elements: { heat: { kind: 'Panel', spec: heat } },
      layout: { kind: 'GridLayout', spec: { items: [{ kind: 'GridLayoutItem', spec: place }] } },
    },
  };
  await show(file);
  await shows('Heat', 21);
  assert.equal(await downloaded('Export'), JSON.stringify(file));
  await button('Edit').click();
  await page.getByText('Saving converts it to the Classic schema').waitFor();
  await button('Cancel').click();
});

test('no script failed', () => assert.deepEqual(errors, []));
