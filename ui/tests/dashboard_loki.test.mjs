// Dashboards with Loki's queries and the logs panel, against a node.

import assert from 'node:assert/strict';
import { before, test } from 'node:test';
import { assertAccessible } from './accessibility.mjs';
import { refresh } from './browser.mjs';
import { isDrawnInSight, panel, store } from './dashboard_fixture.mjs';
import { HTML } from './data.mjs';
import { startSession } from './session.mjs';

const { cluster, page, errors } = await startSession(1);

const LOKI = { type: 'loki', uid: '$logs' };
const TRACE = '4bf92f3577b34da6a3ce929d0e0e4736';
const STREAMS = {
  'shop.1': [
    'level=info msg=paid took=10',
    'level=info msg=paid took=30',
    `level=error msg=failed trace_id=${TRACE}`,
  ],
  'shop-1': ['{"level":"warn","msg":"slow"}', HTML],
};

before(async () => {
  let atMs = Date.now() - 60e3;
  const streams = Object.entries(STREAMS).map(([pod, texts]) => ({
    stream: { app: 'shop', pod },
    values: texts.map((text) => [`${atMs++}000000`, text]),
  }));
  const headers = { 'Content-Type': 'application/json' };
  const response = await fetch(`${cluster.url()}/loki/api/v1/push`, {
    method: 'POST',
    headers,
    body: JSON.stringify({ streams }),
  });
  assert.equal(response.status, 204);
  cluster.write(`pods 2 ${atMs}\n`);
});

const panelNamed = (name) => page.getByRole('region', { name, exact: true });
const texts = (name) => panelNamed(name).locator('.line-summary .line-text').allInnerTexts();
const rows = async (name) =>
  (await panelNamed(name).locator('tr').allInnerTexts()).map((row) => row.trim().split(/\s+/).join(' '));

async function show(dashboard, params = '') {
  await page.goto((await store(cluster, dashboard)) + params);
  await page.waitForFunction(isDrawnInSight);
}

test('a dashboard for Loki shows lines, tables and samples for its variables', async () => {
  const selector = '{app="shop", pod=~"$pod"}';
  const count = `sum(count_over_time(${selector}[$__auto]))`;
  const list = [
    { name: 'logs', type: 'datasource', query: 'loki' },
    {
      name: 'pod',
      type: 'query',
      datasource: LOKI,
      query: { type: 1, label: 'pod', stream: '{app="shop"}' },
      includeAll: true,
      multi: true,
    },
  ];
  const panels = [
    panel(1, 'stat', 'Sum of steps', [0, 0, 6, 5], count, { options: { reduceOptions: { calcs: ['sum'] } } }),
    panel(
      2,
      'table',
      'Mixed',
      [6, 0, 9, 5],
      [
        { expr: count, queryType: 'instant', datasource: LOKI },
        { expr: 'sum(pods)', instant: true, format: 'table' },
      ],
      {
        datasource: { uid: '-- Mixed --' },
        transformations: [{ id: 'merge' }, { id: 'organize', options: { excludeByName: { Time: true } } }],
      },
    ),
    panel(
      3,
      'table',
      'Fields',
      [15, 0, 9, 5],
      { expr: `${selector} | logfmt | took > 0`, maxLines: 1 },
      {
        transformations: [
          { id: 'extractFields', options: { source: 'labels', format: 'json', replace: true } },
          { id: 'filterFieldsByName', options: { include: { names: ['msg', 'took'] } } },
        ],
      },
    ),
    panel(4, 'logs', 'Newest', [0, 5, 24, 7], selector, {
      options: { showTime: true, showLabels: true, showCommonLabels: true },
    }),
    panel(
      5,
      'logs',
      'Oldest',
      [0, 12, 12, 7],
      { expr: selector, direction: 'forward', maxLines: 4 },
      {
        options: {
          sortOrder: 'Ascending',
          dedupStrategy: 'numbers',
          prettifyLogMessage: true,
          wrapLogMessage: true,
          enableLogDetails: false,
        },
      },
    ),
    panel(6, 'logs', 'Broken', [12, 12, 12, 7], `${selector} | nonsense(`),
  ].map((one) => ({ datasource: LOKI, ...one }));
  const dashboard = {
    uid: 'loki',
    title: 'Lines',
    time: { from: 'now-1h', to: 'now' },
    templating: { list },
    panels,
  };
  await show(dashboard);
  assert.equal(
    await panelNamed('Sum of steps').locator('[data-value]').first().getAttribute('data-value'),
    '5',
  );
  assert.deepEqual(await rows('Mixed'), ['Value #A Value', '5 2']);
  assert.deepEqual(await rows('Fields'), ['msg took', 'paid 30']);
  assert.match(await panelNamed('Fields').innerText(), /limited to its newest 1 line\./);
  assert.deepEqual(await texts('Newest'), Object.values(STREAMS).flat().reverse());
  assert.match(await panelNamed('Newest').innerText(), /Common labels\s+app=shop.*\d\d:\d\d:\d\d.*shop-1/s);
  assert.deepEqual(await texts('Oldest'), [
    STREAMS['shop.1'][0],
    STREAMS['shop.1'][2],
    '{\n  "level": "warn",\n  "msg": "slow"\n}',
  ]);
  assert.match(await panelNamed('Oldest').innerText(), /3 lines, and 1 hidden repeat; more match/);
  assert.equal(await panelNamed('Oldest').locator('time, .line-label, .line-summary[role]').count(), 0);
  assert.match(await panelNamed('Broken').innerText(), /parse error.*Open in Logs/s);
  await panelNamed('Newest').getByText('msg=failed').click();
  assert.match(
    await page.getByRole('link', { name: 'Open trace' }).getAttribute('href'),
    new RegExp(`traces\\?.*${TRACE}`),
  );
  await refresh(page);
  assert.equal(await page.locator('.line-details').count(), 1);
  await assertAccessible(page, 'dashboard-logs');

  // The dot in this value must be escaped, or it would match the other pod too.
  await show(dashboard, '&var-pod=shop.1');
  assert.equal((await texts('Newest')).length, 3);
  const link = new URL(
    await panelNamed('Newest').getByRole('link', { name: 'Open in Logs' }).getAttribute('href'),
    page.url(),
  );
  assert.deepEqual(
    [link.pathname, link.searchParams.get('query')],
    ['/logs', String.raw`{app="shop", pod=~"shop\\.1"}`],
  );
  assert.deepEqual(errors, []);
});

test('the editor makes a logs panel', async () => {
  await page.goto(await store(cluster, { uid: 'edited', title: 'Edited', panels: [] }));
  for (const name of ['Edit', 'Add a panel']) await page.getByRole('button', { name, exact: true }).click();
  await page.getByLabel(/^Type/).selectOption('logs');
  await page.getByRole('textbox', { name: 'Query A' }).focus();
  await page.locator('.cm-content').fill('{pod="shop.1"} |= "msg"');
  await page.getByLabel('Line limit').fill('2');
  await page.getByLabel('Wrap lines').check();
  await page.locator('.dash-preview').getByText('2 lines; more match').waitFor();
  assert.deepEqual(await page.locator('.dash-preview mark').allInnerTexts(), ['msg', 'msg']);
  await assertAccessible(page, 'dashboard-logs-editor');
  await page.getByRole('button', { name: 'Apply' }).click();
  await page.getByRole('dialog').waitFor({ state: 'detached' });
  await page.getByRole('button', { name: 'Save', exact: true }).click();
  await page.getByRole('button', { name: 'Edit', exact: true }).waitFor();
  const [{ type, datasource, targets, options }] = JSON.parse(
    (await cluster.json('/api/v1/dashboards/edited')).data.json,
  ).panels;
  assert.deepEqual(
    { type, datasource, targets, options },
    {
      type: 'logs',
      datasource: { type: 'loki' },
      targets: [{ refId: 'A', datasource: { type: 'loki' }, expr: '{pod="shop.1"} |= "msg"', maxLines: 2 }],
      options: { showTime: true, wrapLogMessage: true },
    },
  );
  assert.deepEqual(errors, []);
});
