// Takes the screenshot for the README, from three nodes under load: npm run pictures

import { fileURLToPath } from 'node:url';
import { launch, open, settled } from './browser.mjs';
import { Cluster, until } from './cluster.mjs';

const FILE = fileURLToPath(new URL('../../docs/images/ui.png', import.meta.url));
/** How long the nodes record their metrics before the screenshot, so that the charts have a history. */
const PAST_S = 90;

const cluster = await Cluster.start(3, { QUORATE_OWN_METRICS_INTERVAL: '1s' });
const browser = await launch();
try {
  const begun = Date.now();
  // Write at a varying rate.
  for (let round = 0; Date.now() - begun < PAST_S * 1e3; round++) {
    const series = 300 + Math.round(200 * Math.sin(round / 25));
    cluster.write(Array.from({ length: series }, (_, n) => `traffic{n="${n}"} ${round}\n`).join(''));
    await fetch(`${cluster.url(round % 3)}/api/v1/query?query=sum(traffic)`);
    await new Promise((resolve) => setTimeout(resolve, 250));
  }
  const { page } = await open(browser, { width: 1_280, height: 895 });
  await page.goto(`${cluster.url()}/?from=now-${PAST_S - 20}s`);
  await settled(page);
  await until(
    'a second look, for the CPU',
    async () => !(await page.locator('.cards').first().innerText()).includes('…'),
  );
  await page.screenshot({ path: FILE });
  console.log(FILE);
} finally {
  await browser.close();
  await cluster.stop();
}
