// Stack traces and other long values, in the details of lines and spans.

import assert from 'node:assert/strict';
import { afterEach, before, test } from 'node:test';
import { assertAccessible } from './accessibility.mjs';
import { panel, store } from './dashboard_fixture.mjs';
import { HTML } from './data.mjs';
import { ns, push } from './line_data.mjs';
import { startSession } from './session.mjs';
import { sendSpans, spanId, trace, traceId } from './trace_data.mjs';

const { cluster, page, errors, visit } = await startSession(1);

const frame = (_, at) =>
  `  File "/srv/shop/payment/gateway/client.py", line ${at}, in charge\n    response = session.post(url, timeout=3)`;
const STACK = ['Traceback (most recent call last):', ...Array.from({ length: 6 }, frame), HTML].join('\n');
/** 5,000 lines and more than 200 KB. */
const HUGE = Array.from({ length: 5_000 }, (_, at) => `\tat shop.Cart.addItem(ShoppingCart.java:${at})`).join(
  '\n',
);
const QUERY = `SELECT ${Array.from({ length: 20 }, (_, at) => `column_${at}`).join(', ')} FROM orders`;
const LONG_KEY = 'http_request_header_x_forwarded_for';
const WORDY = `It began. ${'And so on. '.repeat(100)}It ended.`;

before(async () => {
  cluster.run(['cluster', 'limits', 'set', 'max_span_attribute_bytes=262144']);
  const atMs = Date.now() - 60e3;
  const metadata = {
    exception_message: 'connection refused',
    exception_stacktrace: STACK,
    trace_id: traceId(1),
    [LONG_KEY]: '192.0.2.7',
  };
  const values = [
    [ns(atMs), 'charge failed', metadata],
    [ns(atMs, 1), JSON.stringify({ msg: 'overflow', stack: HUGE })],
  ];
  await push(cluster.url(), [[{ service_name: 'payment', env: 'prod' }, values]]);
  const exception = (type, message, stack) => [
    'exception',
    5,
    { 'exception.type': type, 'exception.message': message, 'exception.stacktrace': stack },
  ];
  const refused = {
    error: 'ConnectionError: refused',
    attributes: { 'db.query.text': QUERY, [LONG_KEY]: '192.0.2.7' },
    events: [exception('Timeout', 'will retry', 'none'), exception('ConnectionError', 'refused', STACK)],
  };
  const overflow = { error: 'gave up', events: [exception('StackOverflowError', HTML, HUGE)] };
  const spans = trace(traceId(1), atMs, [
    [1, 0, 'payment', 'charge', 0, 10, refused],
    [2, 1, 'payment', 'add', 1, 9, overflow],
    [3, 1, 'payment', 'call', 1, 9, { error: WORDY, attributes: { 'error.type': 'timeout' } }],
    [4, 1, 'payment', 'mute', 1, 9, { error: 'replaced below' }],
  ]);
  spans[0].scopeSpans[0].spans[3].status = { code: 2 };
  await sendSpans(cluster.url(), spans);
});

afterEach(() => assert.deepEqual(errors, []));

const named = (name) => page.locator('dl > div', { has: page.locator('dt', { hasText: name }) }).last();
const span = (number) => visit(`traces?trace=${traceId(1)}&span=${spanId(number)}`);
const openLine = (text) => page.locator('.line-summary', { hasText: text }).click();

/** Runs in the browser. Returns the names that take more than one row. */
function brokenNames(terms) {
  const isBroken = (term) => {
    const range = document.createRange();
    range.selectNodeContents((term.querySelector('bdi') ?? term).firstChild);
    return range.getClientRects().length > 1;
  };
  return terms.filter(isBroken).map(({ textContent }) => textContent);
}

/**
 * Asserts that the value has its exact text with its line breaks, and is as wide as the details without their
 * padding.
 */
async function assertFullWidth(name, text, details) {
  const value = named(name).locator('pre');
  assert.equal(await value.innerText(), text);
  for (const [width, leastPx] of [
    [390, 300],
    [1_440, 500],
  ]) {
    await page.setViewportSize({ width, height: 900 });
    const own = await value.boundingBox();
    const all = await page.locator(details).boundingBox();
    assert.ok(own.width >= Math.max(leastPx, all.width - 50), `${own.width} of ${all.width} at ${width}`);
    const broken = await page.locator(`${details} dt`).evaluateAll(brokenNames);
    assert.deepEqual(broken, [], `names are broken at ${width}`);
  }
}

/**
 * Asserts that a huge value is shortened at first, stays less high than the window when it is expanded, and
 * can be scrolled to its end by keyboard.
 */
async function assertHugeIsUsable(name) {
  const value = named(name).locator('pre');
  for (const width of [390, 1_440]) {
    await page.setViewportSize({ width, height: 900 });
    assert.match(await value.textContent(), /^[\s\S]{10000}… [\d\s]+ more characters$/);
  }
  await named(name).getByRole('button', { name: 'Show all' }).press('Enter');
  await named(name).getByRole('button', { name: 'Show all' }).waitFor({ state: 'detached' });
  assert.equal(await value.textContent(), HUGE);
  assert.ok((await value.boundingBox()).height <= 450);
  await page.keyboard.press('End');
  await page.waitForFunction(
    (box) => box.scrollTop > 0 && box.scrollTop + box.clientHeight >= box.scrollHeight - 1,
    await value.elementHandle(),
  );
}

test('a line’s stack trace has the full width, and can still be filtered by', async () => {
  await visit('logs');
  await openLine('charge failed');
  await assertFullWidth('exception_stacktrace', STACK, '.line-details');
  await assertAccessible(page, 'long-line');
  await page.getByRole('button', { name: 'Exclude lines with exception_stacktrace' }).click();
  await page.locator('.line-summary', { hasText: 'charge failed' }).waitFor({ state: 'detached' });
  await page.locator('.line-summary', { hasText: 'overflow' }).waitFor();
});

test('a logs panel gives a stack trace its full width', async () => {
  const target = { expr: '{service_name="payment"}', datasource: { type: 'loki' } };
  const panels = [panel(1, 'logs', 'Lines', [0, 0, 24, 20], target)];
  await page.goto(await store(cluster, { uid: 'lines', title: 'Lines', panels }));
  await openLine('charge failed');
  await assertFullWidth('exception_stacktrace', STACK, '.line-details');
  await assertAccessible(page, 'long-panel');
});

test('a span’s attributes and events have the full width', async () => {
  await span(1);
  await assertFullWidth('db.query.text', QUERY, '.details');
  await assertFullWidth('exception.stacktrace', STACK, '.details');
  await assertAccessible(page, 'long-span');
});

test('a value of 5,000 lines and 200 KB stays usable', async () => {
  assert.ok(HUGE.length > 200_000);
  await visit('logs');
  await openLine('overflow');
  await assertHugeIsUsable('stack');
  await span(2);
  await assertHugeIsUsable('exception.stacktrace');
});

test('a failed span begins with its last exception, and repeats nothing', async () => {
  const summary = () => page.locator('.failure').locator('b, p').allInnerTexts();
  await span(1);
  assert.deepEqual(await summary(), ['ConnectionError', 'refused']);
  await span(2);
  assert.deepEqual(await summary(), ['StackOverflowError', HTML, 'gave up']);
  await span(3);
  assert.match((await summary()).join('|'), /^timeout\|It began\..{200,290}It ended\.$/);
  assert.equal(await named('Status message').locator('pre').innerText(), WORDY);
  await span(4);
  assert.equal(await page.locator('.failure').innerText(), 'The span failed without a message.');
});
