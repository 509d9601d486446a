// Checks a view's accessibility in every width and theme. With QUORATE_SHOTS=FOLDER, it also saves screenshots there.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { settled } from './browser.mjs';

const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
const WIDTHS = [390, 1_920, 1_024];
/** The rules to check in each theme. The dark theme changes only colours, so it needs only the rules about colours. */
const RULES = {
  dark: ['color-contrast', 'link-in-text-block'],
  light: ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa'],
};

async function violations(runOnly) {
  const found = await window.axe.run({
    runOnly,
    resultTypes: ['violations'],
    selectors: false,
    preload: false,
  });
  return found.violations.flatMap(({ id, nodes }) =>
    nodes.map(({ html, failureSummary }) => `${id}: ${html} ${failureSummary}`),
  );
}

/**
 * Waits for two frames. Scripts notice a new theme in the next frame, and their changes are drawn in the
 * frame after that.
 */
const twoFrames = () => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)));

export async function assertAccessible(page, name) {
  if (!(await page.evaluate(() => 'axe' in window))) await page.evaluate(AXE);
  const folder = process.env.QUORATE_SHOTS;
  for (const width of WIDTHS) {
    await page.setViewportSize({ width, height: 900 });
    await settled(page);
    // Wait again, because the first wait ends by scrolling to the top, where a dashboard's panels then load
    // for the new width.
    await settled(page);
    const sideways = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
    for (const [colorScheme, rules] of Object.entries(RULES)) {
      await page.emulateMedia({ colorScheme });
      await page.evaluate(twoFrames);
      if (folder)
        await page.screenshot({ path: join(folder, `${name}-${width}-${colorScheme}.png`), fullPage: true });
      assert.deepEqual(await page.evaluate(violations, rules), [], `${width} pixels, ${colorScheme}`);
    }
    assert.ok(sideways <= 0, `${sideways} pixels too wide at ${width}`);
  }
}
