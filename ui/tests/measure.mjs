// Measures the speed of the web UI against the limits that it should keep on an idle machine: npm run measure

import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { raiseStorm } from './alert_fixture.mjs';
import { launch, open, settled } from './browser.mjs';
import { Cluster } from './cluster.mjs';
import { hosts, manySeries, ownHistory } from './data.mjs';
import { measureDashboard } from './measure_dashboard.mjs';
import { measureLogs } from './measure_logs.mjs';

const ROUNDS = 5;
/** One refresh of the overview's charts. */
const WATCH_MS = 30_000;
/** For the title of each view, a selector that matches once it shows data. */
const SHOWN = {
  Hosts: '.view-hosts td .sparkline',
  Changes: '.view-changes canvas',
  Metrics: '.view-metrics-browser canvas',
  Cardinality: '.bars',
  Map: '.view-map :is(.earth, .empty)',
  Alerts: '.view-alerts .empty',
  Explore: '.queries .faint',
  Overview: '.view-overview:has(.card) canvas',
};
let missed = 0;

const median = (values) => [...values].sort((a, b) => a - b)[Math.floor(values.length / 2)];

function report(what, value, bound, unit = 'ms') {
  const isKept = value <= bound;
  if (!isKept) missed++;
  console.log(
    `${isKept ? 'ok  ' : 'over'} ${what}: ${value.toFixed(unit.startsWith('%') ? 2 : 0)} ${unit} (bound ${bound} ${unit})`,
  );
}

// `npm run measure -- logs [URL]` measures only the Logs view, either at that URL or with generated lines.
if (process.argv[2] === 'logs') {
  await measureLogs(process.argv[3], { report, drawn, median });
  process.exit(missed > 0 ? 1 : 0);
}

// `npm run measure -- FILE` measures that dashboard instead.
if (process.argv[2]) {
  await measureDashboard(process.argv[2], report);
  process.exit(missed > 0 ? 1 : 0);
}

/**
 * Runs in the browser. Returns the milliseconds from the navigation, or from a click on `link`, until `selector` is
 * painted.
 */
async function drawn([selector, link]) {
  const deadline = performance.now() + 10_000;
  const find = () => [...document.querySelectorAll('.top nav a')].find(({ text }) => text.startsWith(link));
  if (link && !find()) document.querySelector('.top nav summary').click();
  while (link && !find()) await new Promise(requestAnimationFrame);
  const begun = link ? performance.now() : 0;
  if (link) find().click();
  do await new Promise(requestAnimationFrame);
  while (!document.querySelector(selector) && performance.now() < deadline);
  await new Promise(requestAnimationFrame);
  return performance.now() - begun;
}

/** Each round has a new profile: nothing is cached or compiled, and each view is seen for the first time. */
async function firstLoads(browser, cluster) {
  const first = [];
  const changes = Object.entries(SHOWN).map(([link, selector]) => ({ link, selector, times: [] }));
  for (let round = 0; round < ROUNDS; round++) {
    const { page, context } = await open(browser);
    await page.goto(cluster.url(), { waitUntil: 'commit' });
    first.push(await page.evaluate(drawn, ['.chart canvas']));
    for (const { link, selector, times } of changes) {
      await settled(page);
      times.push(await page.evaluate(drawn, [selector, link]));
    }
    await context.close();
  }
  report('first chart, cold', median(first), 1_000);
  for (const { link, times } of changes) report(`change of view to ${link}`, median(times), 300);
}

async function largeResult(browser, cluster, endMs) {
  const { page, context } = await open(browser, { width: 1_920 });
  await page.addInitScript(() => {
    // Browsers don't report tasks that are shorter than 50 ms.
    window.longest = 50;
    new PerformanceObserver((list) => {
      for (const { duration } of list.getEntries()) window.longest = Math.max(window.longest, duration);
    }).observe({ type: 'longtask', buffered: true });
  });
  const to = Math.floor(endMs / 1e3);
  // Values that change at every step are more work to draw than flat lines.
  const query = encodeURIComponent('crowd + 3 * sin(crowd * time())');
  await page.goto(`${cluster.url()}/explore?q=${query}&from=${to - 999}&to=${to}`);
  await settled(page);
  assert.match(await page.locator('.facts').innerText(), /of 1\s000 series.* step 1s/);
  await page.evaluate(drawn, ['.chart canvas']);
  const chart = await page.locator('.u-over').boundingBox();
  const begun = performance.now();
  // Each move waits for its frame.
  for (let at = 0; at < 40; at++) await page.mouse.move(chart.x + 20 + at * 30, chart.y + 60);
  const moveMs = (performance.now() - begun) / 40;
  report('longest task with 1,000 series of 1,000 steps', await page.evaluate(() => window.longest), 200);
  report('a move of the mouse over them', moveMs, 50);
  await context.close();
}

async function storm(browser, cluster) {
  await raiseStorm(cluster, 'storm', 10_000);
  const times = [];
  for (let round = 0; round < ROUNDS; round++) {
    const { page, context } = await open(browser);
    await page.goto(`${cluster.url()}/alerts?tenant=storm`, { waitUntil: 'commit' });
    times.push(await page.evaluate(drawn, ['.alert-group[aria-label="DatabaseDown"]:first-child']));
    await context.close();
  }
  report('the newest critical one of 10,000 alerts in sight, cold', median(times), 1_000);
}

async function watching(browser, cluster) {
  const used = async () => {
    const metrics = await (await fetch(`${cluster.url()}/metrics`)).text();
    return Number(/^process_cpu_seconds_total (.*)/m.exec(metrics)[1]);
  };
  const percent = async () => {
    const before = await used();
    await sleep(WATCH_MS);
    return (((await used()) - before) / (WATCH_MS / 1e3)) * 100;
  };
  // After a query, a node checks its freshness with the leaders more often for a while. Wait for that to end
  // before measuring the idle load, so that those checks count as a cost of the web UI.
  await sleep(10_000);
  const idle = await percent();
  const { page } = await open(browser, { height: 1_200 });
  await page.goto(cluster.url());
  await settled(page);
  report(
    `an open overview, beyond the node's own ${idle.toFixed(2)} %`,
    (await percent()) - idle,
    1,
    '% of a core',
  );
  // The worst case: the status has just been polled.
  await page.waitForResponse(/status\/cluster/);
  const begun = performance.now();
  cluster.kill(1);
  cluster.kill(2);
  await page.evaluate(drawn, ['#cluster.bad']);
  report('the overview says that two of three nodes are killed', performance.now() - begun, 5_000);
}

/** The cluster has no rules, because they might run during only one of the two periods that are compared. */
const start = () => Cluster.start(3, { QUORATE_ALERTING_RULE_FILES: '' });

let cluster = await start();
const browser = await launch();
try {
  await storm(browser, cluster);
  // Restart the cluster, because the alerts would keep the nodes busy during the other measurements.
  await cluster.stop();
  cluster = await start();
  const endMs = Date.now();
  cluster.write(hosts(endMs) + manySeries(endMs));
  await cluster.json('/api/v1/query?query=up');
  await cluster.json('/api/v1/query_range?query=up&start=0&end=1&step=1');
  cluster.write(ownHistory(endMs, await (await fetch(`${cluster.url()}/metrics`)).text()));
  await firstLoads(browser, cluster);
  await largeResult(browser, cluster, endMs);
  await watching(browser, cluster);
} finally {
  await browser.close();
  await cluster.stop();
}
await measureLogs(undefined, { report, drawn, median });
process.exitCode = missed > 0 ? 1 : 0;
