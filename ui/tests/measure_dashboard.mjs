// Measures a dashboard over a real node_exporter: how soon it is drawn, what it asks for, and whether its values are
// the API's.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { launch, open } from './browser.mjs';
import { Cluster, QUIET } from './cluster.mjs';
import { isDrawnInSight, recordQueries, scrapeExporter, store } from './dashboard_fixture.mjs';

const ROUNDS = 5;

/** Runs in the browser. Each plotted series, and each figure that a panel shows for one series. */
function drawnValues() {
  const plots = [...document.querySelectorAll('.dp-plot')].flatMap(({ series }) => series);
  const figures = document.querySelectorAll('.dash-body:not(:has(.dp-plot)) [data-value]');
  return {
    series: plots.map(({ times, values }) =>
      times.flatMap((ms, at) => (values[at] === null ? [] : [ms, values[at]])),
    ),
    figures: Array.from(figures, ({ dataset }) => Number(dataset.value)).filter(Number.isFinite),
  };
}

/** Counts the drawn series that equal no series of the API, and the figures that equal no series' last value. */
async function compareWithApi(page, cluster, queries, report) {
  const [series, lasts] = [new Set(), new Set()];
  for (const params of queries) {
    const { data } = await cluster.json(
      `/api/v1/query${params.step ? '_range' : ''}?${new URLSearchParams(params)}`,
    );
    for (const { value, values = [value] } of data.resultType === 'scalar'
      ? [{ value: data.result }]
      : data.result) {
      const finite = values
        .map(([at, text]) => [at * 1e3, Number(text)])
        .filter(([, one]) => Number.isFinite(one));
      series.add(String(finite));
      lasts.add(finite.at(-1)?.[1]);
    }
  }
  const drawn = await page.evaluate(drawnValues);
  assert.ok(drawn.series.length + drawn.figures.length > 0, 'no panel in sight has data');
  const differing =
    drawn.series.filter((one) => !series.has(String(one))).length +
    drawn.figures.filter((one) => !lasts.has(one)).length;
  report(
    `of ${drawn.series.length} series and ${drawn.figures.length} figures, unlike the API's`,
    differing,
    0,
    'values',
  );
}

/** The number of queries that a file has for the panels with these titles. */
function queryCount({ panels = [] }, titles) {
  const own = panels.filter(({ title, type }) => type !== 'row' && titles.includes(title));
  const targets = own.flatMap(({ targets = [] }) => targets.filter(({ expr, hide }) => expr && !hide));
  return targets.length + targets.filter(({ instant, range }) => instant && range).length;
}

async function measure(browser, cluster, source, report) {
  // Rates need samples before two steps of 15 s.
  await sleep(35_000);
  // A range that ends in the past has the same values whenever it is queried.
  const toS = Math.floor(Date.now() / 1e3) - 5;
  const url = `${await store(cluster, source)}&from=${toS - 3_600}&to=${toS}`;
  const times = [];
  for (let round = 1; round <= ROUNDS; round++) {
    const { page, context } = await open(browser, { width: 1_920, height: 1_080 });
    const queries = recordQueries(page);
    await page.goto(url, { waitUntil: 'commit' });
    await page.waitForFunction(isDrawnInSight);
    times.push(
      await page.evaluate(
        () => new Promise((resolve) => requestAnimationFrame(() => resolve(performance.now()))),
      ),
    );
    if (round === ROUNDS) {
      const titles = await page
        .locator('.dash-panel')
        .evaluateAll((all) =>
          all
            .filter((panel) => panel.querySelector('.dash-body').getBoundingClientRect().top < innerHeight)
            .map(({ ariaLabel }) => ariaLabel),
        );
      report(
        `the ${titles.length} panels in sight are drawn, cold`,
        times.sort((a, b) => a - b)[Math.floor(ROUNDS / 2)],
        1_500,
      );
      report('sent for them', queries.length, queryCount(JSON.parse(source), titles), 'queries');
      await compareWithApi(page, cluster, queries, report);
    }
    await context.close();
  }
}

export async function measureDashboard(file, report) {
  const source = readFileSync(file, 'utf8');
  const [cluster, browser] = await Promise.all([Cluster.start(3, QUIET), launch()]);
  let exporter;
  try {
    exporter = await scrapeExporter(cluster);
    await measure(browser, cluster, source, report);
  } finally {
    exporter?.kill();
    await browser.close();
    await cluster.stop();
  }
}
