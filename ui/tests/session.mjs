// The cluster, the browser and the tab that the tests of one file share.

import { after } from 'node:test';
import { launch, open, settled } from './browser.mjs';
import { Cluster, QUIET } from './cluster.mjs';

/**
 * Starts a cluster and a browser, which end after the file's last test. One tab serves all tests, because
 * opening a new one takes longer than most tests.
 */
export async function startSession(nodes, settings = QUIET, browserFlags = []) {
  const [cluster, browser] = await Promise.all([Cluster.start(nodes, settings), launch(browserFlags)]);
  const tab = await open(browser);
  after(async () => {
    // With QUORATE_UI=dist, a file may still be on its way.
    await tab.context.unrouteAll({ behavior: 'ignoreErrors' });
    await browser.close();
    await cluster.stop();
  });
  const visit = async (view) => {
    await tab.page.mouse.move(0, 0);
    await tab.page.goto(`${cluster.url()}/${view}`);
    await settled(tab.page);
  };
  return { cluster, browser, visit, ...tab };
}
