// Every view on the last node of three: it shows what the node has, and says once how old that may be.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { afterEach, before, test } from 'node:test';
import { assertAccessible } from './accessibility.mjs';
import { raiseAlerts } from './alert_fixture.mjs';
import { goToView, settled } from './browser.mjs';
import { serve, until } from './cluster.mjs';
import { panel, store } from './dashboard_fixture.mjs';
import { located } from './data.mjs';
import { push, shopLines } from './line_data.mjs';
import { loaderOf } from './load.mjs';
import { startSession } from './session.mjs';
import { failed, IDS, traceId } from './trace_data.mjs';

const { cluster, page, errors, visit } = await startSession(3, {
  QUORATE_OWN_METRICS_INTERVAL: '1s',
  QUORATE_TRACES_METRICS_INTERVAL: '1s',
});

const ON_CALL = `
route: {receiver: db}
people: [{name: ann, receiver: phone}]
receivers:
  - name: phone
  - name: db
    on_call:
      location: UTC
      fallback: phone
      layers: [{name: main, people: [ann], start: "2020-01-01 00:00", shift: 1w}]
`;

const LOKI = { datasource: { type: 'loki' } };
const LINE_COUNT = 'sum by (service_name) (count_over_time({env="prod"}[1h]))';
const DASHBOARD = {
  uid: 'alone',
  title: 'Alone',
  templating: {
    list: [
      { name: 'host', type: 'query', ...LOKI, query: { type: 1, label: 'host', stream: '{env="prod"}' } },
    ],
  },
  panels: [
    panel(1, 'timeseries', 'Load', [0, 0, 8, 7], 'node_load1'),
    panel(2, 'timeseries', 'Counts', [8, 0, 8, 7], LINE_COUNT, LOKI),
    // A query of this length is sent as a form.
    panel(3, 'timeseries', 'Long', [16, 0, 8, 7], `visitors{country="NZ", other!="${'x'.repeat(5_000)}"}`),
    panel(4, 'logs', 'Lines', [0, 7, 24, 7], '{host="$host"}', LOKI),
  ],
};

const address = (view, params) => `${view}?${new URLSearchParams(params)}`;

/** The addresses of each view, and what they show. */
const CONTENTS = {
  overview: [['', /only 1 of 3 nodes is up/]],
  alerts: [
    ['alerts', /BackupLate/],
    ['alerts?tab=silences', /silences/],
    ['alerts?tab=history', /DiskFull/],
  ],
  dashboards: [
    ['dashboards', /Alone/],
    ['dashboards?uid=alone&from=now-1h', /web-1:9100/, /payments/, /NZ/, /checkpoint complete/],
  ],
  explore: [
    ['explore?q=node_load1', /web-2:9100/],
    [address('explore', { q: 'node_load1[1h]' }), /samples of 3 series/],
    [address('explore', { q: '{} | rate() by (resource.service.name)' }), /payment/],
  ],
  hosts: [['hosts', /db-1:9100/]],
  logs: [
    ['logs', /card charged/, /300 lines/, /service_name/],
    ['logs?live=1', /request done/],
    [address('logs', { query: LINE_COUNT }), /postgres/],
  ],
  traces: [
    ['traces', /POST \/checkout/],
    [`traces?trace=${IDS.failed}`, /POST \/charge/],
    [`traces?trace=${traceId(99)}`, /This node’s copy has no trace with this id/],
    ['traces?tab=map&from=now-15m', /frontend/],
  ],
  changes: [
    [address('changes', { at: Date.now() - 600e3 }), /CPU of all hosts/, /connection pool exhausted/],
  ],
  'metrics-browser': [['metrics-browser?search=node_load', /node_load1/]],
  cardinality: [['cardinality', /Covers the 8 shards/]],
  map: [['map', /visitors/]],
  rules: [['rules', /HighLoad/]],
  runbooks: [['runbooks', /QuorateNodeSilent/]],
  notifications: [['notifications', /phone/]],
  'on-call': [['on-call', /ann/]],
  targets: [['targets', /api/]],
  admin: [
    ['admin', /max_series/],
    ['admin?tab=logins', /Tokens/],
    ['admin?tab=audit', /page\.yml/],
  ],
  acknowledge: [[address('acknowledge', { filter: 'alertname="BackupLate"' }), /BackupLate/]],
};

const GROUP_NUMBER = /group \d{4,}/;
const NANOSECONDS = /\d\.\d{7,9}s\b/;

const main = page.locator('main');
const notice = page.getByRole('region', { name: 'Age of the data' });
const button = (name) => page.getByRole('button', { name, exact: true });

async function shows(pattern) {
  await until(`the text ${pattern}`, async () => pattern.test(await main.innerText()));
}

async function assertReadable() {
  await notice.getByText(/its own copy of the data\. It may be \w+ old/).waitFor();
  const text = await page.locator('body').innerText();
  assert.equal(text.match(/own copy/g).length, 1);
  assert.doesNotMatch(text, GROUP_NUMBER);
  assert.doesNotMatch(text, NANOSECONDS);
  assert.doesNotMatch(text, /no majority of (its|the) replicas|Local data only/);
  assert.deepEqual(await page.getByRole('alert').allInnerTexts(), []);
}

async function hasLocally(path, pattern) {
  await until(path, async () =>
    pattern.test(await (await fetch(`${cluster.url()}${path}&read=local`)).text()),
  );
}

async function sendTrace(id) {
  const body = JSON.stringify({ resourceSpans: failed(Date.now() - 5e3, id) });
  const headers = { 'content-type': 'application/json' };
  // The first spans make the cluster create its groups for them, so a sender may have to retry.
  await until(
    'the spans',
    async () => (await fetch(`${cluster.url()}/v1/traces`, { method: 'POST', headers, body })).ok,
  );
}

before(async () => {
  await sendTrace(IDS.failed);
  await push(cluster.url(), shopLines(Date.now(), 300));
  await raiseAlerts(cluster);
  cluster.apply('alerts config', 'notify.yml', ON_CALL);
  cluster.write(located(Date.now()));
  await store(cluster, DASHBOARD);
  const port = await serve((_, response) =>
    response.writeHead(200, { 'content-type': 'text/plain' }).end('jobs 1\n'),
  );
  const job = {
    job_name: 'api',
    scrape_interval: '1s',
    static_configs: [{ targets: [`127.0.0.1:${port}`] }],
  };
  cluster.apply('scrape', 'scrape.yml', JSON.stringify({ scrape_configs: [job] }));
  await hasLocally('/api/v1/query?query=jobs', /"api"/);
  // The service map needs rates, and so several rounds of span metrics.
  let sent = 1_000;
  await until('the rates of calls', async () => {
    await sendTrace(traceId(sent++));
    const { data } = await cluster.json(
      '/api/v1/query?read=local&query=rate(traces_service_graph_request_total[5m])>0',
    );
    return data.result.length > 0;
  });
  await hasLocally('/loki/api/v1/query?query=sum(count_over_time({env="prod"}[2h]))', /"300"/);
});

afterEach(() => assert.deepEqual(errors.splice(0), []));

test('with a quorum, reads use the default level and there is no notice', async () => {
  const searched = page.waitForRequest(/loki\/api\/v1\/query_range/);
  const probed = page.waitForResponse(/api\/v1\/metadata/);
  await visit('logs');
  await probed;
  await shows(/card charged/);
  assert.doesNotMatch((await searched).url(), /read=/);
  assert.equal(await notice.count(), 0);
});

test('an open view says that the quorum is lost, without a refresh', async () => {
  cluster.kill(1);
  cluster.kill(2);
  await assertReadable();
  await assertAccessible(page, 'no-quorum');
});

test('no view is left out here', async () => {
  const { VIEWS } = await loaderOf('.')('routes');
  assert.deepEqual(Object.keys(CONTENTS).sort(), [...VIEWS].sort());
});

for (const [view, pages] of Object.entries(CONTENTS)) {
  test(`${view} shows what the node has`, async () => {
    for (const [url, ...patterns] of pages) {
      await visit(url);
      for (const pattern of patterns) await shows(pattern);
      await assertReadable();
    }
  });
}

test('once the loss is known, no read waits for a quorum', async () => {
  await visit('rules');
  await assertReadable();
  const reads = [];
  const note = (request) => /\/(loki|tempo|jaeger)\//.test(request.url()) && reads.push(request.url());
  page.on('request', note);
  await goToView(page, 'Logs');
  await shows(/card charged/);
  await goToView(page, 'Traces');
  await shows(/POST \/checkout/);
  page.off('request', note);
  assert.ok(reads.length >= 2);
  const waiting = reads.filter((url) => !/read=local|format_query/.test(url));
  assert.deepEqual(waiting, []);
});

test('lines have patterns and a context, and their export says that it may be incomplete', async () => {
  await visit('logs');
  await button('Export').click();
  await page.getByRole('dialog').getByText('which may lack the newest').waitFor();
  const saved = page.waitForEvent('download');
  await button('Save all').click();
  const file = await saved;
  assert.match(file.suggestedFilename(), /-partial\./);
  assert.equal(readFileSync(await file.path(), 'utf8').match(/n"?[=:]\d+/g).length, 300);

  await page.locator('.line-summary').first().click();
  await page.getByRole('button', { name: /context/i }).click();
  await page.getByRole('dialog', { name: 'Context' }).locator('.line-summary').nth(5).waitFor();
  await assertReadable();

  await visit('logs');
  await button('Patterns').click();
  await page.locator('.pattern', { hasText: 'checkpoint complete' }).waitFor();
  await assertReadable();
});

test('a read level in the address is kept, and its error says what to do', async () => {
  await visit('explore?q=node_load1&read=linearizable');
  assert.match(await page.getByRole('alert').innerText(), /needs a majority[\s\S]*Bring back/);
  await assertAccessible(page, 'no-quorum-error');
});

test('a change is sent once, and fails in plain sight', async () => {
  await visit('alerts');
  await assertReadable();
  const changes = [];
  const note = (request) => request.method() !== 'GET' && changes.push(request.url());
  page.on('request', note);
  await button('Silence').first().click();
  const editor = page.getByRole('dialog', { name: /silence/ });
  await editor.getByLabel('Reason').fill('Maintenance');
  await button('Create silence').click();
  await editor.getByRole('alert').getByText('This needs a majority of the nodes').waitFor();
  page.off('request', note);
  assert.deepEqual(changes, [`${cluster.url()}/alertmanager/api/v2/silences`]);
  const text = await editor.getByRole('alert').innerText();
  assert.doesNotMatch(text, GROUP_NUMBER);
  assert.doesNotMatch(text, NANOSECONDS);
});

test('when the quorum is back, the notice goes and the view is loaded again', async () => {
  await visit('logs');
  await assertReadable();
  const searched = page.waitForResponse(
    (response) => response.ok() && /query_range/.test(response.url()) && !/read=local/.test(response.url()),
  );
  cluster.run(['dev', 'restart', '--dir', cluster.dir, '2']);
  await searched;
  await notice.waitFor({ state: 'detached' });
  await settled(page);
  await shows(/card charged/);
});
