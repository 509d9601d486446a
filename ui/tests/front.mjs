// A load balancer that serves a cluster below a path prefix, as in a company whose users sign in through it.

import { readFileSync } from 'node:fs';
import { request as send } from 'node:http';
import { open } from './browser.mjs';
import { serve } from './cluster.mjs';

const PREFIX = '/monitoring';

/**
 * With QUORATE_UI=dist, returns the file from ui/dist that is served instead of the binary's. Returns false
 * otherwise.
 */
function fromDist(url) {
  const name = url.slice(PREFIX.length + 1);
  const isReplaced = process.env.QUORATE_UI === 'dist' && /^\w+\.(js|css)$/.test(name);
  return isReplaced && readFileSync(new URL(`../dist/${name}`, import.meta.url));
}

/** Set `nodeFor` to a function that returns the URL of the node for a path. */
export async function startFront() {
  const front = { nodeFor: undefined };
  const port = await serve((request, response) => {
    const { url, method, headers } = request;
    if (!url.startsWith(PREFIX)) return response.writeHead(404).end();
    const passed = send(front.nodeFor(url.slice(PREFIX.length)), { path: url, method, headers }, (answer) => {
      const file = fromDist(url);
      if (file) {
        answer.resume();
        const type = url.endsWith('.js') ? 'text/javascript' : 'text/css';
        return response.writeHead(200, { 'content-type': type }).end(file);
      }
      answer
        .on('error', () => response.destroy())
        .pipe(response.writeHead(answer.statusCode, answer.headers));
    });
    passed.on('error', () => (response.headersSent ? response.destroy() : response.writeHead(502).end()));
    request.pipe(passed);
  });
  // The URL uses `localhost`, while providers listen at 127.0.0.1. A browser treats the two as different
  // sites, so its cross-site rules for cookies apply.
  return Object.assign(front, { url: `http://localhost:${port}${PREFIX}` });
}

/** Opens a page whose files come through the load balancer, even with QUORATE_UI=dist. */
export async function openAtFront(browser, options) {
  const tab = await open(browser, options);
  await tab.context.unrouteAll();
  return tab;
}

/** Sends a request as the web UI does, with the cookies of the page. */
export const ask = (page, path, body) =>
  page.evaluate(
    async ([path, body]) => {
      const headers = { 'Quorate-Page': '1', 'Content-Type': 'application/json' };
      const response = await fetch(path, { headers, ...(body && { method: 'POST', body }) });
      const text = await response.text();
      return { status: response.status, text, ...(text.startsWith('{') && { data: JSON.parse(text).data }) };
    },
    [`${PREFIX}/${path}`, body && JSON.stringify(body)],
  );

export const signInLink = (page) => page.getByRole('link', { name: 'Sign in with your company account' });
