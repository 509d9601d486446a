// Debian's chromium, wherever it is on PATH, driven by playwright.

import { accessSync, constants, readFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { chromium } from 'playwright-core';
import { TIMEOUT_MS } from './cluster.mjs';

function onPath(...names) {
  for (const name of names) {
    for (const folder of (process.env.PATH ?? '').split(delimiter)) {
      try {
        accessSync(join(folder, name), constants.X_OK);
        return join(folder, name);
      } catch {
        // The program may be in another directory.
      }
    }
  }
  throw new Error(`none of ${names.join(', ')} is on PATH; scripts/setup.sh test installs it`);
}

/** Prefers the headless shell: it has the same engine and starts much faster. */
export function launch(flags = []) {
  return chromium.launch({
    executablePath:
      process.env.CHROMIUM ??
      onPath('chromium-headless-shell', 'chromium', 'chromium-browser', 'google-chrome'),
    args: [
      // Without a graphics card, the CPU would have to emulate one.
      '--disable-gpu',
      '--disable-quic',
      '--disable-background-networking',
      '--disable-component-update',
      '--disable-sync',
      ...flags,
    ],
  });
}

/** Refreshes and waits for the responses, because a second click would abort the requests of the first. */
export async function refresh(page) {
  await page.getByRole('button', { name: 'Refresh now' }).click();
  await page.waitForFunction(() => !document.querySelector('.loading'));
}

/** Goes to a view by the bar, or by its menu. */
export async function goToView(page, title) {
  const bar = page.getByRole('navigation', { name: 'Views' });
  const link = bar.getByRole('link', { name: title });
  if ((await link.count()) === 0) await bar.locator('summary').click();
  await link.click();
}

const DIST = new URL('../dist/', import.meta.url);

/**
 * With QUORATE_UI=dist, files come from ui/dist instead of the binary, but with the binary's headers. A
 * change of the web UI can then be tested without rebuilding the binary.
 */
async function fromDist(context) {
  if (process.env.QUORATE_UI !== 'dist') return;
  await context.route(
    ({ pathname }) =>
      !/^\/(api|-|alertmanager|config|sign-in|tempo|jaeger|loki|tenants|d-solo|metrics$|runbooks\.txt)/.test(
        pathname,
      ),
    async (route) => {
      const name = new URL(route.request().url()).pathname.slice(1);
      let answer = await route.fetch();
      // The binary may be too old to have this chunk or view. The headers are then taken from another file of
      // the same kind.
      if (answer.status() === 404)
        answer = await route.fetch({
          url: new URL(name.endsWith('.js') ? '/app.js' : '/explore', answer.url()).href,
        });
      const { 'content-encoding': _, 'content-length': __, ...headers } = answer.headers();
      const file = new URL(name.includes('.') ? name : 'index.html', DIST);
      await route.fulfill({ status: 200, headers, body: readFileSync(file) });
    },
  );
}

/** Opens a page, and records its errors and the origins of its requests. */
export async function open(browser, { width = 1_024, height = 900, scheme = 'light', ...options } = {}) {
  const context = await browser.newContext({ viewport: { width, height }, colorScheme: scheme, ...options });
  context.setDefaultTimeout(TIMEOUT_MS);
  await fromDist(context);
  const page = await context.newPage();
  const errors = [];
  const origins = new Set();
  page.on('pageerror', (error) => errors.push(String(error)));
  page.on('console', (message) => {
    // The browser logs every failed request. The tests check how the web UI shows those.
    if (message.type() === 'error' && !/Failed to load resource/.test(message.text()))
      errors.push(message.text());
  });
  page.on('request', (request) => origins.add(new URL(request.url()).origin));
  return { page, context, errors, origins };
}

/** Waits until all requests have finished and are rendered. Scrolls to panels that load only when they are visible. */
export async function settled(page) {
  await page.evaluate(async (timeoutMs) => {
    const deadline = performance.now() + timeoutMs;
    // Nothing may be loading for two frames in a row, because a new width is known only after the first
    // frame.
    for (let calm = 0; calm < 2;) {
      await new Promise(requestAnimationFrame);
      const waiting = document.querySelector('#page:empty, main:empty, .placeholder, .loading');
      waiting?.scrollIntoView({ block: 'nearest' });
      calm = waiting ? 0 : calm + 1;
      if (performance.now() > deadline) throw new Error(`still waiting for ${waiting?.outerHTML}`);
    }
    scrollTo(0, 0);
  }, TIMEOUT_MS);
}

/** Replaces the text of a code editor. */
export async function typeOver(editor, text) {
  await editor.press('Control+a');
  // Delete the text first. If Chromium replaces coloured text itself, it tries to add an inline style, and
  // logs that the content security policy forbids it.
  await editor.press('Delete');
  await editor.page().keyboard.insertText(text);
}
