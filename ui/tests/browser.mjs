// Debian's chromium, wherever it is on PATH, driven by playwright.

import { accessSync, constants, readFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { chromium } from 'playwright-core';
import { PATIENCE_MS } from './cluster.mjs';

function onPath(...names) {
  for (const name of names) {
    for (const folder of (process.env.PATH ?? '').split(delimiter)) {
      try {
        accessSync(join(folder, name), constants.X_OK);
        return join(folder, name);
      } catch {
        // Elsewhere, perhaps.
      }
    }
  }
  throw new Error(`none of ${names.join(', ')} is on PATH; scripts/setup.sh test installs it`);
}

/** The shell is the same engine without a window's tabs and bars, which take longer to open than the page. */
export function launch(flags = []) {
  return chromium.launch({
    executablePath:
      process.env.CHROMIUM ??
      onPath('chromium-headless-shell', 'chromium', 'chromium-browser', 'google-chrome'),
    args: [
      // Without a graphics card, the processor would have to act as one.
      '--disable-gpu',
      '--disable-quic',
      '--disable-background-networking',
      '--disable-component-update',
      '--disable-sync',
      ...flags,
    ],
  });
}

/** Asks everything anew, and waits for the answers: a second click would stop the questions of the first. */
export async function refresh(page) {
  await page.getByRole('button', { name: 'Refresh now' }).click();
  await page.waitForFunction(() => !document.querySelector('.loading'));
}

const DIST = new URL('../dist/', import.meta.url);

/**
 * With QUORATE_PAGE=dist, the page comes from ui/dist and not from the program, whose headers it keeps: after a change of
 * the page alone, the program needn't be built again.
 */
async function fromDist(context) {
  if (process.env.QUORATE_PAGE !== 'dist') return;
  await context.route(
    ({ pathname }) => !/^\/(api|-|alertmanager|metrics$)/.test(pathname),
    async (route) => {
      const name = new URL(route.request().url()).pathname.slice(1);
      const answer = await route.fetch();
      const { 'content-encoding': _, 'content-length': __, ...headers } = answer.headers();
      const file = new URL(name.includes('.') ? name : 'index.html', DIST);
      await route.fulfill({ status: 200, headers, body: readFileSync(file) });
    },
  );
}

/** A page that keeps what went wrong in it, and every other origin that it asked. */
export async function open(browser, { width = 1_024, height = 900, scheme = 'light', ...options } = {}) {
  const context = await browser.newContext({ viewport: { width, height }, colorScheme: scheme, ...options });
  context.setDefaultTimeout(PATIENCE_MS);
  await fromDist(context);
  const page = await context.newPage();
  const troubles = [];
  const asked = new Set();
  page.on('pageerror', (error) => troubles.push(String(error)));
  page.on('console', (message) => {
    // The browser notes refused requests by itself; what they mean for the page is looked at there.
    if (message.type() === 'error' && !/Failed to load resource/.test(message.text()))
      troubles.push(message.text());
  });
  page.on('request', (request) => asked.add(new URL(request.url()).origin));
  return { page, context, troubles, asked };
}

/** Waits until every question is answered and drawn, also those further down, which are asked when they are near. */
export async function settled(page) {
  await page.evaluate(async (patienceMs) => {
    const deadline = performance.now() + patienceMs;
    // Two frames in a row, since a new width is known only after the first.
    for (let calm = 0; calm < 2; ) {
      await new Promise(requestAnimationFrame);
      const waiting = document.querySelector('#page:empty, main:empty, .placeholder, .loading');
      waiting?.scrollIntoView({ block: 'nearest' });
      calm = waiting ? 0 : calm + 1;
      if (performance.now() > deadline) throw new Error(`still waiting for ${waiting?.outerHTML}`);
    }
    scrollTo(0, 0);
  }, PATIENCE_MS);
}
