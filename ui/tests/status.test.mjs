// The views Targets, Rules and Admin, against a real node.

import assert from 'node:assert/strict';
import { afterEach, before, test } from 'node:test';
import { assertAccessible } from './accessibility.mjs';
import { settled } from './browser.mjs';
import { QUIET, serve, until } from './cluster.mjs';
import { startSession } from './session.mjs';

const scrapeConfig = (address) => `
global: {scrape_interval: 1s}
scrape_configs:
  - job_name: api
    static_configs: [{targets: ["${address}"], labels: {zone: "<b>north</b>"}}, {targets: ["127.0.0.1:1"], labels: {skip: "yes"}}]
    relabel_configs: [{source_labels: [skip], regex: "yes", action: drop}]
  - job_name: worker
    metrics_path: /broken
    static_configs: [{targets: ["${address}"]}]
`;

const RULES = `
groups:
  - name: availability
    interval: 1s
    rules:
      - {alert: Down, expr: up > 5, labels: {severity: warning}}
      - {alert: Down, expr: up == 0, labels: {severity: critical}, annotations: {summary: "{{ $labels.job }} is down"}}
  - name: sums
    interval: 1s
    rules:
      - {record: all:up:sum, expr: sum(up)}
      - {record: all:up:wrong, expr: up + on (instance) up}
`;

const { cluster, page, errors, visit } = await startSession(1, {
  ...QUIET,
  QUORATE_OWN_METRICS_INTERVAL: '1s',
});

before(async () => {
  const port = await serve(({ url }, response) =>
    response.writeHead(url === '/metrics' ? 200 : 500, { 'content-type': 'text/plain' }).end('jobs 1\n'),
  );
  cluster.apply('scrape', 'scrape.yml', scrapeConfig(`127.0.0.1:${port}`));
  cluster.apply('rules', 'rules.yml', RULES);
  await until('a failing rule and an alert', async () => {
    const { counts } = (await cluster.json('/api/v1/alert_summary')).data;
    return counts.failingRules === 1 && counts.firing === 1;
  });
});

afterEach(() => assert.deepEqual(errors.splice(0), []));

const main = () => page.locator('main').innerText();
const sections = () => page.locator('.sections h2').allInnerTexts();

async function unfold(hasText) {
  await page.locator('summary', { hasText }).last().press('Enter');
  await settled(page);
}

/**
 * Multiplies the items in the node's response, because really loading and evaluating that number of items
 * would take minutes.
 */
async function withMultiplied(path, multiply, check) {
  const { data } = await cluster.json(`/api/v1/${path}`);
  const isPath = ({ pathname }) => pathname === `/api/v1/${path}`;
  await page.route(isPath, (route) => route.fulfill({ json: { data: multiply(data) } }));
  await check().finally(() => page.unroute(isPath));
  assert.ok((await page.locator('main *').count()) < 2_000, 'entries out of sight are in the document');
}

test('targets that are down come first, with their error, labels and history', async () => {
  await visit('targets');
  assert.deepEqual(await sections(), ['worker', 'api']);
  assert.match(await main(), /1 of 2 targets is down[\s\S]*s ago, took[\s\S]*500[\s\S]*zone=<b>north<\/b>/);
  await unfold('zone=');
  await unfold('Dropped targets');
  assert.match(await main(), /__metrics_path__=\/metrics[\s\S]*Relabelling dropped 1 target/);
  await assertAccessible(page, 'targets');
  await page.getByRole('link', { name: 'When it was up' }).click();
  assert.match(
    new URL(page.url()).searchParams.get('q'),
    /^up\{instance=.*job="api", zone="<b>north<\/b>"\}$/,
  );
});

test('the URL filters targets', async () => {
  for (const [filter, pools] of [
    ['health=down', ['worker']],
    ['health=dropped', ['api']],
    ['pool=api', ['api']],
    ['search=NORTH job="api"', ['api']],
    ['pool=api&health=down', []],
  ]) {
    await visit(`targets?${filter}`);
    assert.deepEqual(await sections(), pools, filter);
  }
});

test('of 10,000 targets in 500 pools, the one that is down is in sight', async () => {
  const multiply = (data) => ({
    ...data,
    activeTargets: Array.from({ length: 10_000 }, (_, at) => ({
      ...data.activeTargets.find(({ health }) => (health === 'down') === (at === 9_999)),
      scrapePool: `pool-${at % 500}`,
      labels: { instance: `host-${at}` },
    })),
  });
  await withMultiplied('targets', multiply, async () => {
    await visit('targets');
    assert.match(await page.locator('.entries > li').first().innerText(), /host-9999\s+down/);
    await page.getByRole('searchbox').fill('host-4321');
    await page.getByText('host-4321').waitFor();
  });
});

test('failing rules come first, and a rule lists its own alerts', async () => {
  await visit('rules');
  assert.deepEqual(await sections(), ['rules.yml / sums', 'rules.yml / availability']);
  assert.match(
    await main(),
    /1 of 4 rules is failing[\s\S]*all:up:wrong[\s\S]*duplicate series[\s\S]*all:up:sum/,
  );
  await unfold('Down');
  assert.match(await page.locator('.raised').innerText(), /firing .*job=worker.*value 0/);
  await assertAccessible(page, 'rules');
  await page.getByRole('link', { name: 'sum(up)' }).click();
  assert.equal(new URL(page.url()).searchParams.get('q'), 'sum(up)');
  for (const [filter, rules] of [
    ['health=err', ['all:up:wrong']],
    ['search=critical', ['Down']],
  ]) {
    await visit(`rules?${filter}`);
    assert.deepEqual(await page.locator('.entries summary bdi').allInnerTexts(), rules);
  }
});

test('of 10,000 rules, the failing one is in sight', async () => {
  const multiply = ({ groups }) => {
    const sums = groups.find(({ name }) => name === 'sums');
    const rule = (at) => ({ ...sums.rules[Number(at === 9_999)], name: `rule:${at}` });
    const group = (_, at) => ({
      ...sums,
      name: `group-${at}`,
      rules: Array.from({ length: 100 }, (_, nth) => rule(100 * at + nth)),
    });
    return { groups: Array.from({ length: 100 }, group) };
  };
  await withMultiplied('rules', multiply, async () => {
    await visit('rules');
    assert.match(await page.locator('.entries > li').first().innerText(), /rule:9999\s+failing/);
  });
});

test('limits are shown with their usage', async () => {
  cluster.run(['cluster', 'limits', 'set', 'max_series=5', '--for', 'team-a']);
  cluster.run(['write', '--tenant', 'team-a'], 'a 1\nb 1\nc 1\nd 1\n');
  await until('the usage', async () => {
    await visit('admin?tenant=team-a');
    return /max_series\s+5\s+4 \(80 %\)\s+this tenant/.test(await main());
  });
  assert.match(await main(), /quorate cluster limits set max_series=\d+ --tenant team-a/);
  await assertAccessible(page, 'limits');
});

// This test is the last one, because it turns access control on.
test('tokens and the audit log are for administrators, and others are told so calmly', async () => {
  const admin = cluster.token('root', 'admin@*');
  const reader = cluster.token('viewer', 'read@team-a', admin);
  cluster.run(['access', 'token', 'add', 'brief', '--role', 'write@team-a', '--expires', '36h'], '', {
    QUORATE_TOKEN: admin,
  });
  const logIn = (token) =>
    page.evaluate((value) => sessionStorage.setItem('quorate-authorization', value), `Bearer ${token}`);
  await logIn(reader);
  await visit('admin?tenant=team-a');
  assert.match(await main(), /max_series\s+5\s+this tenant/);
  await page.getByRole('button', { name: 'Audit' }).click();
  assert.match(await main(), /needs the role admin@\*\. You are logged in as token viewer, with read@team-a/);
  assert.equal(await page.locator('main [role=alert]').count(), 0);

  const refused = await fetch(`${cluster.url()}/api/v1/labels`, {
    headers: { authorization: `Bearer ${reader}`, 'x-scope-orgid': 'team-b' },
  });
  assert.equal(refused.status, 403);
  await logIn(admin);
  await visit('admin?tab=logins');
  assert.match(await page.locator('tbody tr').first().innerText(), /brief\s+in 1 day.*write@team-a/s);
  await assertAccessible(page, 'logins');
  await visit('admin?tab=audit');
  assert.match(
    await main(),
    /Changes\s+\d{4}-\d\d-\d\d[\s\S]*brief[\s\S]*max_series[\s\S]*Refusals[\s\S]*viewer[\s\S]*team-b/,
  );
  await assertAccessible(page, 'audit');
});
