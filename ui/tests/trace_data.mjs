// Test traces in OTLP's JSON: the requests of a small shop, and edge cases.

import assert from 'node:assert/strict';
import { until } from './cluster.mjs';
import { ARABIC, HTML, LONG } from './data.mjs';

const SERVER = 2;
const CLIENT = 3;

export const spanId = (number) => number.toString(16).padStart(16, '0');
/** The leading zeros are left out by Tempo's API. */
export const traceId = (number) => `00ab${number.toString(16).padStart(28, '0')}`;

export const IDS = {
  failed: traceId(1),
  odd: traceId(2),
  wide: traceId(3),
  deep: traceId(4),
  skewed: traceId(5),
};
export const ODD_SERVICE = `odd "one" \\ ${HTML}`;

const anyValue = (value) =>
  typeof value === 'number' ? { intValue: String(value) } : { stringValue: value };
const attributesOf = (values) =>
  Object.entries(values).map(([key, value]) => ({ key, value: anyValue(value) }));

/** Each row is `[id, parent, service, name, fromMs, toMs, more]`, with times after `startMs`. */
export function trace(id, startMs, rows) {
  const ns = (ms) => String(BigInt(startMs) * 1_000_000n + BigInt(Math.round(ms * 1e6)));
  const services = new Map(rows.map((row) => [row[2], []]));
  for (const [
    own,
    parent,
    service,
    name,
    fromMs,
    toMs,
    { error, attributes = {}, events = [], ...more } = {},
  ] of rows) {
    services.get(service).push({
      ...{ traceId: id, spanId: spanId(own), parentSpanId: parent ? spanId(parent) : '', name, ...more },
      ...{ startTimeUnixNano: ns(fromMs), endTimeUnixNano: ns(toMs), attributes: attributesOf(attributes) },
      events: events.map(([name, atMs, values]) => ({
        name,
        timeUnixNano: ns(atMs),
        attributes: attributesOf(values),
      })),
      status: error ? { code: 2, message: error } : {},
    });
  }
  return [...services].map(([service, spans]) => ({
    resource: { attributes: attributesOf({ 'service.name': service, 'host.name': 'web-1' }) },
    scopeSpans: [{ scope: { name: 'shop', version: '1.2' }, spans }],
  }));
}

export async function sendSpans(url, resourceSpans) {
  const body = JSON.stringify({ resourceSpans });
  // The first spans make the cluster create its groups for them, so a sender may have to retry.
  const response = await until('the spans to be stored', async () => {
    const sent = await fetch(`${url}/v1/traces`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body,
    });
    return sent.status !== 503 && sent;
  });
  assert.ok(response.ok, await response.text());
}

const DATABASE = { kind: CLIENT, attributes: { 'db.system': 'postgresql' } };

/** A checkout of 900 ms, in which a payment fails. */
export function failed(startMs, id = IDS.failed) {
  const declined = {
    ...{ kind: SERVER, error: 'card declined', droppedAttributesCount: 3, droppedEventsCount: 1 },
    attributes: { 'http.status_code': 502, user: 'Ann "A" Lee' },
    events: [['exception', 800, { 'exception.type': 'Declined' }]],
    links: [{ traceId: IDS.odd, spanId: spanId(2) }],
  };
  return trace(id, startMs, [
    [1, 0, 'frontend', 'POST /checkout', 0, 900, { kind: SERVER, error: 'checkout failed' }],
    [2, 1, 'frontend', 'get cart', 20, 320, { kind: CLIENT }],
    [3, 2, 'cart', 'GET /cart', 30, 310, { kind: SERVER }],
    ...Array.from({ length: 20 }, (_, n) => [
      100 + n,
      3,
      'cart',
      'SELECT item',
      50 + n * 12,
      58 + n * 12,
      DATABASE,
    ]),
    [4, 1, 'frontend', 'load banner', 40, 120],
    [5, 1, 'frontend', 'charge', 350, 850, { kind: CLIENT, error: 'bad gateway' }],
    [6, 5, 'payment', 'POST /charge', 360, 840, declined],
    [7, 6, 'payment', 'get total', 400, 480, { kind: CLIENT }],
    [8, 7, 'frontend', 'GET /total', 410, 470, { kind: SERVER }],
  ]);
}

export function browsing(startMs, number, tookMs) {
  return trace(traceId(number), startMs, [
    [1, 0, 'frontend', 'GET /', 0, tookMs, { kind: SERVER, attributes: { 'http.status_code': '200' } }],
    [2, 1, 'frontend', 'get cart', 1, tookMs - 1, { kind: CLIENT }],
    [3, 2, 'cart', 'GET /cart', 2, tookMs - 2, { kind: SERVER }],
  ]);
}

/** Markup and long texts, a missing parent, a cycle of parents, and an id that is used twice. */
export function odd(startMs) {
  return trace(IDS.odd, startMs, [
    [
      1,
      0,
      ODD_SERVICE,
      HTML,
      0,
      10,
      { error: HTML, attributes: { [HTML]: HTML, long: LONG, 'a b': ARABIC } },
    ],
    [2, 1, ODD_SERVICE, 'brief', 1, 1.000_007],
    [3, 99, ODD_SERVICE, 'orphan', 2, 3],
    [4, 5, ODD_SERVICE, 'hen', 4, 6],
    [5, 4, ODD_SERVICE, 'egg', 5, 6],
    [6, 1, ODD_SERVICE, ARABIC, 6, 7],
    [6, 1, ODD_SERVICE, LONG, 7, 8],
  ]);
}

/** A call of 100 ms as Zipkin reports it, to a server whose clock is 3 s behind. */
export function skewed(startMs) {
  return trace(IDS.skewed, startMs, [
    [1, 0, 'gateway', 'call', 0, 100, { kind: CLIENT }],
    [1, 0, 'legacy', 'serve', -2_990, -2_910, { kind: SERVER }],
    [2, 1, 'legacy', 'query', -2_980, -2_920],
  ]);
}

/** 11,000 spans, of which one fails. */
export function wide(startMs) {
  const item = (_, n) => [
    n + 2,
    1,
    'batch',
    'item',
    n / 20,
    n / 20 + 0.04,
    n === 9_000 ? { error: 'bad item' } : {},
  ];
  return trace(IDS.wide, startMs, [
    [1, 0, 'batch', 'import', 0, 560],
    ...Array.from({ length: 10_999 }, item),
  ]);
}

/** A chain of 10,000 spans, of which the last fails. */
export function deep(startMs) {
  const step = (_, n) => [
    n + 1,
    n,
    'batch',
    `step ${n}`,
    n / 50,
    500 - n / 50,
    n === 9_999 ? { error: 'too deep' } : {},
  ];
  return trace(IDS.deep, startMs, Array.from({ length: 10_000 }, step));
}
