// Measures the Logs view: how soon it shows lines, and how it scrolls with as many as it can hold.

import assert from 'node:assert/strict';
import { launch, open } from './browser.mjs';
import { Cluster, QUIET } from './cluster.mjs';
import { push, shopLines } from './line_data.mjs';

const ROUNDS = 5;
const HELD_LINES = 100_000;

async function firstLines(browser, url, { report, drawn, median }) {
  const [lines, histograms] = [[], []];
  for (let round = 0; round < ROUNDS; round++) {
    const { page, context } = await open(browser, { width: 1_920 });
    await page.goto(url, { waitUntil: 'commit' });
    lines.push(await page.evaluate(drawn, ['.log-line']));
    await page.locator('.histogram canvas').waitFor();
    histograms.push(await page.evaluate(() => performance.now()));
    if (round === 0) console.log(`     ${await page.locator('.histogram .legend b').innerText()}`);
    await context.close();
  }
  report('first log lines, cold', median(lines), 1_000);
  console.log(`     their histogram: ${median(histograms).toFixed(0)} ms`);
}

/** Runs in the browser. Returns the milliseconds of each frame while the list scrolls by `stepPx` in each. */
async function frames(stepPx) {
  const list = document.querySelector('.line-list');
  list.scrollTop = list.scrollHeight / 10;
  const times = [];
  for (let before = await new Promise(requestAnimationFrame); times.length < 60; ) {
    list.scrollTop += stepPx;
    const now = await new Promise(requestAnimationFrame);
    times.push(now - before);
    before = now;
  }
  return times;
}

async function manyLines(browser, url, { report, median }) {
  const { page, context } = await open(browser, { width: 1_920 });
  await page.goto(url);
  await page.locator('.histogram canvas').waitFor();
  const list = page.getByRole('region', { name: 'Lines', exact: true });
  const loaded = async () => Number((await page.locator('.loaded').innerText()).replace(/\D/g, ''));
  await page.evaluate(() => {
    // Browsers don't report shorter tasks.
    window.longest = 50;
    new PerformanceObserver((tasks) => {
      for (const { duration } of tasks.getEntries()) window.longest = Math.max(window.longest, duration);
    }).observe({ type: 'longtask' });
  });
  while (/^Loading/.test(await page.locator('.list-end').innerText())) {
    const before = await page.locator('.loaded').textContent();
    await list.press('End');
    await page.waitForFunction((text) => document.querySelector('.loaded').textContent !== text, before);
  }
  assert.equal(await loaded(), HELD_LINES, 'too few lines match for this measurement');
  report('longest task while 100,000 lines load', await page.evaluate(() => window.longest), 200);
  report('a frame of scrolling through them', median(await page.evaluate(frames, 100)), 34);
  report('a jump within them', median(await page.evaluate(frames, 20_000)), 50);
  await page.getByLabel('Wrap').check();
  report('a jump while they are wrapped', median(await page.evaluate(frames, 20_000)), 50);
  await context.close();
}

/** `url` is that of a node, or of the Logs view with a query and a time range. */
export async function measureLogs(url, tools) {
  const cluster = url ? undefined : await Cluster.start(1, QUIET);
  const browser = await launch();
  try {
    const endMs = Date.now();
    for (let part = 0; cluster && part < 6; part++)
      await push(cluster.url(), shopLines(endMs - part, 20_000));
    const view = url?.includes('/logs') ? url : `${url ?? cluster.url()}/logs`;
    await firstLines(browser, view, tools);
    await manyLines(browser, view, tools);
  } finally {
    await browser.close();
    await cluster?.stop();
  }
}
