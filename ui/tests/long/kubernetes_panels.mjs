// Opens the four dashboards of Kubernetes, and fails if a panel is empty or shows an error:
//
//   node kubernetes_panels.mjs URL CA_FILE TOKEN NAMESPACE WORKLOAD
//
// The workload must have run and logged for two scrapes. The rows that need kube-state-metrics stay collapsed. CA_FILE and
// TOKEN may be empty for a node without TLS or authentication. QUORATE_SHOTS=DIR saves a screenshot of each dashboard.

import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { get } from 'node:https';
import { join } from 'node:path';
import { launch, open, settled } from '../browser.mjs';

if (process.argv.length !== 7) {
  console.error('usage: node kubernetes_panels.mjs URL CA_FILE TOKEN NAMESPACE WORKLOAD');
  process.exit(2);
}
const [url, caFile, token, namespace, workload] = process.argv.slice(2);
const DASHBOARDS = new URL('../../../deploy/dashboards/', import.meta.url);
/**
 * The height of the window. Only visible panels are queried, so it is large enough for the longest dashboard.
 */
const HEIGHT = 3_200;

/** Runs in the browser. Returns the title of each panel, and what is wrong with it. */
function readPanels() {
  return [...document.querySelectorAll('.dash-panel')].map((panel) => {
    const body = panel.querySelector('.dash-body');
    const notice = body.querySelector('.dash-notice, .dp-empty');
    const isBlank = !body.querySelector('canvas, svg') && body.textContent.trim() === '';
    const notANumber = body.querySelector('[data-value="NaN"]') && 'A value is NaN.';
    return { title: panel.ariaLabel, fault: notice?.textContent ?? (isBlank ? 'It is blank.' : notANumber) };
  });
}

async function faultsOf({ page, errors }, name) {
  const { uid, panels } = JSON.parse(readFileSync(new URL(`kubernetes-${name}.json`, DASHBOARDS)));
  const params = { uid, from: 'now-30m', to: 'now', 'var-namespace': namespace, 'var-workload': workload };
  await page.goto(new URL(`/dashboards?${new URLSearchParams(params)}`, url).href);
  await settled(page);
  const shown = await page.evaluate(readPanels);
  if (process.env.QUORATE_SHOTS)
    await page.screenshot({ path: join(process.env.QUORATE_SHOTS, `kubernetes-${name}.png`) });
  const faults = shown.filter(({ fault }) => fault).map(({ title, fault }) => `${title}: ${fault}`);
  const expected = panels.filter(({ type }) => type !== 'row').length;
  if (shown.length !== expected)
    faults.push(`${shown.length} of ${expected} panels are shown: ${await page.locator('body').innerText()}`);
  console.log(`${name}: ${shown.length} panels`);
  return [...faults, ...errors.splice(0)].map((fault) => `${name}: ${fault}`);
}

// Chromium has no option for a CA file. So the certificate is verified here, and the browser then accepts it
// unchecked.
if (caFile) {
  const request = get(new URL('/-/ready', url), { ca: readFileSync(caFile), agent: false });
  const [response] = await once(request, 'response');
  response.resume();
}
// Resolve the name for Chromium, which looks up IPv6 addresses only if it has an IPv6 route to the internet.
const { hostname } = new URL(url);
const { address, family } = await lookup(hostname);
const browser = await launch([
  `--host-resolver-rules=MAP ${hostname} ${family === 6 ? `[${address}]` : address}`,
]);
try {
  const tab = await open(browser, { width: 1_400, height: HEIGHT, ignoreHTTPSErrors: caFile !== '' });
  if (token)
    await tab.context.addInitScript(
      (value) => sessionStorage.setItem('quorate-authorization', value),
      `Bearer ${token}`,
    );
  for (const name of ['cluster', 'node', 'namespace', 'workload'])
    for (const fault of await faultsOf(tab, name)) {
      console.error(fault);
      process.exitCode = 1;
    }
} finally {
  await browser.close();
}
