// Test log lines: those of a small shop, and edge cases.

import assert from 'node:assert/strict';
import { ARABIC, HTML } from './data.mjs';

export const ns = (ms, more = 0) => String(BigInt(Math.floor(ms)) * 1_000_000n + BigInt(more));

/** Each stream is `[labels, values]`, and each value `[nanoseconds, text, metadata]`. */
export async function push(url, streams, headers = {}) {
  const response = await fetch(`${url}/loki/api/v1/push`, {
    method: 'POST',
    headers: { 'Content-Type': 'application/json', ...headers },
    body: JSON.stringify({ streams: streams.map(([stream, values]) => ({ stream, values })) }),
  });
  assert.equal(response.status, 204, await response.text());
}

const PATHS = ['/cart', '/checkout', '/search', '/cart', '/product', '/product', '/product'];

function frontend(n, isFailing) {
  const [level, status] = isFailing ? ['error', 502] : n % 11 === 0 ? ['warn', 429] : ['info', 200];
  return `level=${level} msg="request done" method=GET path=${PATHS[n % 7]} status=${status} took=${(n * 37) % 480}ms n=${n}`;
}

const payments = (n, isFailing) =>
  JSON.stringify({
    level: isFailing ? 'error' : 'info',
    msg: isFailing ? 'connection pool exhausted' : 'card charged',
    order: { id: 90_000 + n, currency: n % 5 ? 'EUR' : 'USD' },
    n,
  });

const database = (n) => `checkpoint complete: wrote ${(n * 13) % 900} buffers in ${n % 17} files n=${n}`;

/** `count` lines in the 50 minutes before `endMs`, numbered from the oldest. Errors begin after two thirds. */
export function shopLines(endMs, count) {
  const streams = [
    [{ service_name: 'frontend', host: 'web-1.example.com', env: 'prod' }, [], frontend],
    [{ service_name: 'frontend', host: 'web-2.example.com', env: 'prod' }, [], frontend],
    [{ service_name: 'payments', host: 'web-2.example.com', env: 'prod' }, [], payments],
    [{ service_name: 'postgres', host: 'db-1', env: 'prod' }, [], database],
  ];
  for (let n = 0; n < count; n++) {
    const [, values, text] = streams[[0, 1, 2, 0, 1, 3, 0, 2, 1, 0][n % 10]];
    const share = n / count;
    const atMs = endMs - 50 * 60e3 * (1 - share - Math.sin(share * 4 * Math.PI) / 40);
    values.push([ns(atMs, n % 1_000), text(n, share > 2 / 3 && n % 3 === 0)]);
  }
  return streams;
}

export const ODD_VALUE = 'a "b" \\ `c` {{d}} ü';
export const FORMULA = '=HYPERLINK("http://example.com")';

export const ODD_TEXTS = [
  HTML,
  '\x1b[1;31mred\x1b[0m \x1b[8mconcealed\x1b[0m \x1b[2J\x1b]0;title\x07',
  'user=admin\rlogin ok \u202egnp.exe\u200b',
  ARABIC,
  FORMULA,
  'Exception in thread "main"\n\tat Shop.pay(Shop.java:42)\n\tat Shop.main(Shop.java:7)',
  JSON.stringify({ 'odd key': ODD_VALUE }),
  `${'x'.repeat((256 << 10) - 3)}end`,
];

export const oddLines = (atMs) => [
  [{ service_name: 'odd', kind: ODD_VALUE }, ODD_TEXTS.map((text, at) => [ns(atMs, at), text])],
];
