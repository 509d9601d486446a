// The step and the rate interval of a chart follow the series that its own queries select.

import assert from 'node:assert/strict';
import { before, test } from 'node:test';
import { refresh, settled } from './browser.mjs';
import { instant, isDrawnInSight, panel, recordQueries, store } from './dashboard_fixture.mjs';
import { startSession } from './session.mjs';

const { cluster, page, errors, visit } = await startSession(1);
const queries = recordQueries(page);

/** The parameters of the requests that measure series. */
const probes = [];
page.on('request', (request) => {
  const url = new URL(request.url());
  const params = Object.fromEntries(new URLSearchParams(request.postData() ?? url.search));
  if (url.pathname.endsWith('/series') || params.query?.includes('"sampled_series"')) probes.push(params);
});

const END_S = Math.floor(Date.now() / 60e3) * 60;
const CROWD = 3_000;

/** Lines for a sample every `seconds`, from `fromS` to `toS` seconds ago. By default, a counter that gains 6 a second. */
function samples(series, seconds, { fromS = 1_800, toS = 0, value = (ageS) => 6 * (7_200 - ageS) } = {}) {
  const lines = [];
  for (let ageS = fromS; ageS >= toS; ageS -= seconds)
    lines.push(`${series} ${value(ageS)} ${(END_S - ageS) * 1e3}\n`);
  return lines.join('');
}

before(() => {
  const spike = { value: (ageS) => (ageS === 165 ? 987 : 11) };
  const crowd = (_, at) => samples(`crowd_total{job="big",n="${at}"}`, 15, { fromS: 120 });
  const all = [
    samples('up{job="backup"}', 60, { value: () => 1 }),
    samples('scrape_duration_seconds{job="backup"}', 60),
    samples('queue_length{job="api"}', 15, spike),
    samples('mails_total{job="cron"}', 60),
    samples('requests_total{job="api"}', 15),
    samples('requests_total{job="cron"}', 60),
    samples('failures_total{job="cron"}', 60, { value: () => 0 }),
    samples('job:mails:total', 120),
    samples('reports_total', 600, { fromS: 3_000 }),
    samples('gone_total', 60, { fromS: 3_300, toS: 2_400 }),
    samples(String.raw`odd_total{path="a\"b\\c}",job="x|y"}`, 60),
    ...Array.from({ length: CROWD }, crowd),
    samples('crowd_total{job="small",n="0"}', 60),
  ];
  cluster.write(all.join(''));
});

const rate = (selector) => `round(rate(${selector}[$__rate_interval]))`;
const MAX = { options: { reduceOptions: { calcs: ['max'] } } };
const stat = (targets, more) => panel(1, 'stat', 'Panel', [0, 0, 24, 6], targets, more);

async function show(panels, params = '&from=now-10m', more = {}) {
  queries.length = 0;
  probes.length = 0;
  await page.goto(
    (await store(cluster, { uid: 'd', title: 'D', panels: [panels].flat(), ...more })) + params,
  );
  await page.waitForFunction(isDrawnInSight);
}

const shown = () =>
  page
    .locator('.dash-body [data-value]')
    .evaluateAll((all) => all.map(({ dataset }) => Number(dataset.value)));

/** The step and the first range of each query that was sent. */
const sent = () => queries.map(({ query, step }) => `${step} ${/\[(\w+)\]/.exec(query)?.[1] ?? '-'}`).sort();

test('an unrelated slow job hides no spike, and a query without intervals measures nothing', async () => {
  await show(stat('queue_length', MAX));
  assert.deepEqual(await shown(), [987]);
  assert.deepEqual(probes, []);
  await show(stat(rate('requests_total{job="api"}')));
  assert.deepEqual(sent(), ['15 1m']);
});

for (const [what, selector, expected, value] of [
  ['a counter that is pushed each minute', 'mails_total', '60 4m', 6],
  ['a counter that never changes', 'failures_total', '60 4m', 0],
  ['a series named like a recording rule, at two minutes', 'job:mails:total', '120 8m', 6],
  ['a series that is slower than the lookback', 'reports_total', '300 40m', 6],
  ['a series with special characters in its labels', 'odd_total{path=~".*}"}', '60 4m', 6],
]) {
  test(`${what} has a rate`, async () => {
    await show(stat(rate(selector), MAX));
    assert.deepEqual(sent(), [expected]);
    assert.deepEqual(await shown(), [value]);
  });
}

test('a counter that OpenTelemetry exports each minute has a rate', async () => {
  const dataPoints = Array.from({ length: 15 }, (_, at) => ({
    timeUnixNano: `${END_S - (14 - at) * 60}000000000`,
    asDouble: 360 * at,
  }));
  const metrics = [{ name: 'orders', sum: { dataPoints, isMonotonic: true, aggregationTemporality: 2 } }];
  const resource = { attributes: [{ key: 'service.name', value: { stringValue: 'shop' } }] };
  const response = await fetch(`${cluster.url()}/v1/metrics`, {
    method: 'POST',
    headers: { 'Content-Type': 'application/json' },
    body: JSON.stringify({ resourceMetrics: [{ resource, scopeMetrics: [{ metrics }] }] }),
  });
  assert.ok(response.ok, await response.text());
  await show(stat(instant(rate('orders_total')), MAX));
  assert.match(queries[0].query, /\[4m\]/);
  assert.deepEqual(await shown(), [6]);
});

test('with fast and slow series, the step is the fast one’s and the rate interval the slow one’s', async () => {
  await show(stat(rate('requests_total'), MAX));
  assert.deepEqual(sent(), ['15 4m']);
  assert.deepEqual(await shown(), [6, 6]);
  await show(stat(['queue_length', rate('mails_total'), rate('requests_total{job="api"}')], MAX));
  assert.deepEqual(sent(), ['15 -', '15 1m', '15 4m']);
  assert.deepEqual(await shown(), [987, 6, 6]);
  await show(stat(`${rate('requests_total{job="api"}')} * on () group_left sgn(mails_total)`));
  assert.deepEqual(sent(), ['15 1m']);
});

test('variables and ad hoc filters decide which series count', async () => {
  const list = [
    { name: 'job', type: 'custom', query: 'api,cron' },
    { name: 'window', type: 'custom', query: '$__rate_interval,1m' },
    { name: 'filters', type: 'adhoc' },
  ];
  const expect = async (expr, params, expected) => {
    await show(stat(expr), `&from=now-10m${params}`, { templating: { list } });
    assert.deepEqual(sent(), [expected]);
  };
  await expect('rate(requests_total{job="$job"}[$window])', '&var-job=api', '15 1m');
  await expect('rate(requests_total{job="$job"}[$window])', '&var-job=cron', '60 4m');
  await expect(rate('requests_total'), '&var-filters=job|=|api', '15 1m');
});

test('the queries of variables and annotations follow their series', async () => {
  const query = `query_result(${rate('mails_total')})`;
  const list = [{ name: 'job', type: 'query', query, regex: '/job="(\\w+)"/' }];
  const annotations = { list: [{ name: 'Failures', enable: true, expr: rate('failures_total') }] };
  const annotated = page.waitForRequest((request) => /rate%28failures_total/.test(request.url()));
  await show(stat('requests_total{job="$job"}'), '&from=now-10m', { templating: { list }, annotations });
  await annotated;
  assert.deepEqual(queries.map(({ query }) => query).sort(), [
    'requests_total{job="cron"}',
    'round(rate(failures_total[4m]))',
    'round(rate(mails_total[4m]))',
  ]);
});

test('series that no longer exist count in the range that has them', async () => {
  const gone = stat(rate('gone_total'), MAX);
  for (const range of [`&from=${END_S - 3_000}&to=${END_S - 2_400}`, '&from=now-6h']) {
    await show(gone, range);
    assert.deepEqual(sent(), ['60 4m']);
    assert.deepEqual(await shown(), [6]);
  }
  const tomorrow = END_S + 86_400;
  await show(stat('rate(mails_total[$__rate_interval] offset 1d)'), `&from=${tomorrow - 600}&to=${tomorrow}`);
  assert.deepEqual(sent(), ['60 4m']);
});

test('a panel’s own interval decides the step', async () => {
  await show(stat(rate('mails_total'), { interval: '10s' }));
  assert.deepEqual(sent(), ['10 4m']);
  await show(stat(rate('requests_total{job="api"}'), { interval: '2m' }));
  assert.deepEqual(sent(), ['120 135s']);
});

test('Inspect and the link to Explore have the query that was sent', async () => {
  await show(stat(rate('mails_total')));
  await page.getByRole('button', { name: 'Menu of Panel' }).click();
  assert.match(await page.getByRole('link', { name: 'Open in Explore' }).getAttribute('href'), /%5B4m%5D/);
  await page.getByRole('button', { name: 'Inspect' }).click();
  assert.match(await page.locator('.dash-queries').innerText(), /steps of 1m.*mails_total\[4m\]/s);
});

test('an invalid query shows only its own error', async () => {
  for (const expr of [rate('mails_total{job=~"("}'), 'rate(mails_total{job="[$__rate_interval]']) {
    await show(stat(expr));
    assert.match(await page.locator('.dash-notice').innerText(), /^\s*Query A: .*parse error/);
    assert.equal(await page.getByText('be measured').count(), 0);
  }
});

test('a panel says so if the measurement fails, and still shows its data', async () => {
  const isListing = ({ pathname }) => pathname.endsWith('/series');
  await page.route(isListing, (route) => route.fulfill({ status: 503, json: { error: 'timed out' } }));
  await show(stat(rate('requests_total{job="api"}'), MAX));
  await page.unroute(isListing);
  assert.deepEqual(await shown(), [6]);
  assert.match(await page.locator('.dash-remark').innerText(), /couldn’t be measured \(timed out\)/);
});

test('of many series, few are read, and a small slow job among them is found', async () => {
  await show(stat(`sum(${rate('crowd_total')})`));
  assert.deepEqual(sent(), ['15 4m']);
  assert.deepEqual(
    probes.map(({ limit }) => limit),
    ['100', '100', undefined],
  );
  assert.ok(probes.at(-1).query.match(/count_over_time/g).length <= 16);
});

test('panels share a measurement, and a refresh repeats none', async () => {
  const panels = Array.from({ length: 12 }, (_, at) =>
    panel(
      at + 1,
      'stat',
      `P${at}`,
      [2 * at, 0, 2, 4],
      `${rate(at % 2 ? 'mails_total' : 'absent_total')} + ${at}`,
    ),
  );
  await show(panels);
  assert.equal(probes.length, 3);
  await refresh(page);
  await settled(page);
  assert.equal(queries.length, 24);
  assert.equal(probes.length, 3);
});

test('Explore sends a query once, with the intervals of its series', async () => {
  const explore = async (selector, params = '') => {
    queries.length = 0;
    await visit(`explore?from=now-10m&q=${encodeURIComponent(rate(selector))}${params}`);
    return page.locator('.facts').innerText();
  };
  assert.match(await explore('mails_total'), /1 series · step 1m · \$__rate_interval = 4m/);
  assert.deepEqual(sent(), ['60 4m']);
  assert.match(await explore('requests_total'), /2 series · step 15s · \$__rate_interval = 4m/);
  assert.match(await explore('requests_total{job="api"}'), /step 15s · \$__rate_interval = 1m/);
  assert.match(await explore('mails_total', '&step=5s'), /step 5s · \$__rate_interval = 4m/);
});

test('the page had no error', () => assert.deepEqual(errors, []));
