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

const FRAMES = 40;

/** Runs in the browser. Scrolls the list by `stepPx` in each frame. */
async function scroll([stepPx, frames]) {
  const list = document.querySelector('.line-list');
  list.scrollTop = list.scrollHeight / 10;
  for (let frame = 0; frame < frames; frame++) {
    list.scrollTop += stepPx;
    await new Promise(requestAnimationFrame);
  }
}

/** Returns a function that measures the CPU time of the page's main thread, which other processes don't change. */
async function cpuMeter(page) {
  const session = await page.context().newCDPSession(page);
  await session.send('Performance.enable', { timeDomain: 'threadTicks' });
  const usedMs = async () => {
    const { metrics } = await session.send('Performance.getMetrics');
    return metrics.find(({ name }) => name === 'TaskDuration').value * 1e3;
  };
  return async (work) => {
    const before = await usedMs();
    await work();
    return (await usedMs()) - before;
  };
}

async function manyLines(browser, url, { report }) {
  const { page, context } = await open(browser, { width: 1_920 });
  await page.goto(url);
  await page.locator('.histogram canvas').waitFor();
  const cpuMs = await cpuMeter(page);
  const loaded = () => page.locator('.loaded').textContent();
  const pages = [];
  while (/^Loading/.test(await page.locator('.list-end').textContent())) {
    const before = await loaded();
    const loadPage = async () => {
      await page.locator('.line-list').press('End');
      await page.waitForFunction((text) => document.querySelector('.loaded').textContent !== text, before, {
        polling: 100,
      });
    };
    pages.push(await cpuMs(loadPage));
  }
  assert.equal(Number((await loaded()).replace(/\D/g, '')), HELD_LINES, 'too few lines match');
  report('the slowest page on the way to 100,000 lines', Math.max(...pages), 300, 'ms of CPU');
  const frameMs = async (stepPx) => (await cpuMs(() => page.evaluate(scroll, [stepPx, FRAMES]))) / FRAMES;
  report('a frame of scrolling through them', await frameMs(100), 16, 'ms of CPU');
  report('a jump within them', await frameMs(20_000), 50, 'ms of CPU');
  await page.getByLabel('Wrap').check();
  report('a jump while they are wrapped', await frameMs(20_000), 50, 'ms of CPU');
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
