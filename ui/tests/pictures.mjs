// Takes the screenshots of the README and of the guide to the web UI, from three nodes and the example shop: npm run pictures

import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { launch, open, settled } from './browser.mjs';
import { Cluster, until } from './cluster.mjs';
import { Shop } from './shop.mjs';

/** How long the shop is healthy, and then broken, so that the charts have a history. */
const HEALTHY_S = 600;
const BROKEN_S = 150;

const pathOf = (name) => fileURLToPath(new URL(`../../docs/images/${name}`, import.meta.url));

const cluster = await Cluster.start(3, { QUORATE_OWN_METRICS_INTERVAL: '1s' });
const shop = await Shop.start(cluster);
const browser = await launch();
try {
  const { page } = await open(browser, { width: 1_280, height: 895 });
  await sleep(HEALTHY_S * 1e3);
  await page.goto(`${cluster.url()}/?from=now-${HEALTHY_S}s`);
  await settled(page);
  await until(
    'a second look, for the CPU',
    async () => !(await page.locator('.cards').first().innerText()).includes('…'),
  );
  await page.screenshot({ path: pathOf('ui.png') });

  await shop.break('catalog');
  await sleep(BROKEN_S * 1e3);
  await page.goto(`${cluster.url()}/alerts`);
  await settled(page);
  await page.screenshot({ path: pathOf('incident.png') });
} finally {
  await browser.close();
  await shop.stop();
  await cluster.stop();
}
