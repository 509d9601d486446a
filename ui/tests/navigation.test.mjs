// The bar's links to the views, at each width of the window.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { goToView } from './browser.mjs';
import { startSession } from './session.mjs';

const { cluster, page, visit } = await startSession(1);

const WIDE = ['Overview', 'Alerts', 'Dashboards', 'Explore', 'Hosts', 'Metrics', 'Logs', 'Traces', 'Rules'];
const MEDIUM = WIDE.filter((title) => title !== 'Metrics' && title !== 'Rules');
const LISTED_VIEWS = 17;

const titles = async (selector) => (await page.locator(selector).allInnerTexts()).map((text) => text.trim());

/** Runs in the browser. Returns the parts of the bar that overlap the next one, are cut off, or leave the window. */
function untidyParts() {
  const parts = [...document.querySelectorAll('.top .brand, .top nav > a, .top .menu > summary')];
  const isUntidy = (part, at) => {
    const limit = parts[at + 1]?.getBoundingClientRect().left ?? innerWidth;
    return part.getBoundingClientRect().right > limit || part.scrollWidth > part.clientWidth + 1;
  };
  return parts.filter(isUntidy).map(({ textContent }) => textContent);
}

test('the bar has Rules and Metrics on a desktop, and is tidy at every width', async () => {
  for (const [width, wanted] of [
    [1_920, WIDE],
    [1_280, WIDE],
    [1_200, WIDE],
    [1_199, MEDIUM],
    [901, MEDIUM],
    [900, ['Alerts']],
    [390, ['Alerts']],
  ]) {
    await page.setViewportSize({ width, height: 700 });
    // The menu is named after its current view, and this one has the longest name.
    await visit('notifications?tenant=payments-production');
    assert.deepEqual(await titles('.top nav > a'), wanted, `at ${width}`);
    assert.deepEqual(await page.evaluate(untidyParts), [], `at ${width}`);
    await page.locator('.top nav summary').click();
    await page.locator('.top nav .menu a').first().waitFor();
    const all = await titles('.top nav a');
    assert.equal(all.length, LISTED_VIEWS);
    assert.equal(new Set(all).size, LISTED_VIEWS);
  }
});

test('the current view moves between the bar and the menu with the width', async () => {
  await page.setViewportSize({ width: 1_280, height: 700 });
  await visit('alerts');
  await goToView(page, 'Rules');
  await page.waitForURL(`${cluster.url()}/rules`);
  await page.locator('.top nav > a[aria-current]', { hasText: 'Rules' }).waitFor();
  await page.setViewportSize({ width: 1_024, height: 700 });
  await page.locator('.top nav summary.current', { hasText: 'Rules' }).waitFor();
});
