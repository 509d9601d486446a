// Incidents in the example shop, from the notification to the line and the trace that show the cause.

import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { launch, open, settled } from './browser.mjs';
import { Cluster, QUIET, until } from './cluster.mjs';
import { FAULTS, Shop } from './shop.mjs';

const cluster = await Cluster.start(1, QUIET);
const shop = await Shop.start(cluster);
const browser = await launch();
after(async () => {
  await browser.close();
  try {
    await shop.stop();
  } finally {
    await cluster.stop();
  }
});

/**
 * @param {string} path
 * @param {Record<string, string>} parameters
 */
async function get(path, parameters = {}) {
  const response = await fetch(`${cluster.url()}${path}?${new URLSearchParams(parameters)}`);
  const body = await response.text();
  assert.ok(response.ok, `${path}: ${body}`);
  return JSON.parse(body);
}

/**
 * Returns the labels and metadata of the shop's lines that pass the stages of a LogQL query.
 * @param {string} stages
 * @returns {Promise<Record<string, string>[]>}
 */
async function linesWith(stages) {
  const { data } = await get('/loki/api/v1/query_range', { query: `{service_namespace="shop"} ${stages}` });
  return data.result.map(({ stream }) => stream);
}

/**
 * @param {string} query
 * @returns {Promise<{traceID: string, rootServiceName: string, durationMs: number}[]>}
 */
async function traces(query) {
  const found = await get('/tempo/api/search', { q: query, limit: '1000' });
  return found.traces;
}

/** @returns {Promise<Record<string, string>[]>} */
async function activeAlerts() {
  const { data } = await get('/api/v1/alerts');
  return data.alerts.map(({ labels }) => labels);
}

/**
 * Waits until the fault's span and line of a trace are stored. Each service exports on a timer of its own, so one of
 * the newest traces can be listed while it has only the storefront's spans.
 * @param {string} id
 * @param {import('./shop.mjs').Fault} fault
 */
async function causeArrived(id, fault) {
  const span = `{ trace:id = "${id}" && name = "${fault.span}" }`;
  await until(`the span ${fault.span} of trace ${id}`, async () => (await traces(span)).length > 0);
  const line = `|= "${fault.line}" | trace_id="${id.padStart(32, '0')}"`;
  await until(`the causing line of trace ${id}`, async () => (await linesWith(line)).length > 0);
}

/**
 * Opens a link of a notification, and clicks on to a failed trace and to the causing line. Nothing is typed.
 * @param {string} link
 * @param {import('./shop.mjs').Fault} fault
 * @param {number} width
 */
async function followToCause(link, fault, width) {
  const { page, context, errors } = await open(browser, { width });
  const linkNamed = (name) => page.getByRole('link', { name, exact: true }).first();
  await page.goto(link);
  await settled(page);
  let failedTraces;
  if (link.includes('/graph')) {
    await page.locator('main').getByRole('link', { name: 'Traces', exact: true }).click();
    failedTraces = page.getByRole('row').filter({ has: page.locator('.sign.bad') });
  } else {
    await page.getByRole('region', { name: 'Newest error lines' }).getByRole('listitem').first().waitFor();
    failedTraces = page.getByRole('region', { name: 'Newest failed traces' }).getByRole('listitem');
  }
  await failedTraces.getByRole('link').first().click();
  await page.waitForURL((url) => url.searchParams.has('trace'));
  await causeArrived(new URL(page.url()).searchParams.get('trace'), fault);
  await page.reload();
  await page.getByText(fault.span).first().waitFor();
  await linkNamed('Lines of this trace').click();
  await page.getByText(fault.line).first().waitFor();
  assert.ok(
    await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth),
    'the page overflows',
  );
  assert.deepEqual(errors, []);
  await context.close();
}

test('the healthy shop writes info lines and warnings, and nothing fails', async () => {
  for (const stages of [
    '|= "placed" | detected_level="info"',
    '|= "Card declined" | detected_level="warn"',
  ]) {
    await until(`a line with ${stages}`, async () => (await linesWith(stages)).length > 0);
  }
  await until('the rates of all instances', async () => {
    const query = 'sum by (instance) (rate(http_server_request_duration_seconds_count[20s])) > 0';
    const { data } = await get('/api/v1/query', { query });
    return data.result.length === 5;
  });
  assert.deepEqual(await linesWith('| detected_level="error"'), []);
  assert.deepEqual(await traces('{ status = error }'), []);
  assert.deepEqual(await activeAlerts(), []);
  assert.deepEqual(shop.notifications, []);
});

test('a condition without a point, as that of a very new alert, links to lines and traces', async () => {
  const { page, context } = await open(browser);
  const q = 'shop_mails_total{job="shop/mailer"} < 0';
  await page.goto(`${cluster.url()}/explore?${new URLSearchParams({ q })}`);
  await page.getByText('No data in this time range').waitFor();
  for (const name of ['Log lines', 'Traces']) {
    const link = page.locator('main').getByRole('link', { name, exact: true });
    assert.match(await link.getAttribute('title'), /"mailer"/);
  }
  await context.close();
});

test('each fault notifies its alert alone, from which three clicks lead to a failed trace and the causing line', async () => {
  const notified = [];
  for (const [name, fault] of Object.entries(FAULTS)) {
    await shop.break(name);
    const { alerts } = await shop.notification(name);
    assert.deepEqual(
      alerts.map(({ labels }) => labels),
      [fault.labels],
    );

    // The previous alert resolves while this fault is on, which shows that this fault doesn't fire it.
    if (notified.length > 0) await shop.notification(notified.at(-1), 'resolved');
    assert.deepEqual(await activeAlerts(), [fault.labels]);
    notified.push(name);

    const lines = await until(`the line of ${name}`, async () => {
      const found = await linesWith(`|= "${fault.line}"`);
      return found.length > 0 && found;
    });
    for (const line of lines) {
      assert.equal(line.service_name, fault.service);
      assert.equal(line.service_instance_id, fault.instance);
      assert.equal(line.detected_level, 'error');
    }

    const failed = `{ resource.service.instance.id = "${fault.instance}" && name = "${fault.span}" && status = error }`;
    await until(`a failed trace from the storefront to the line of ${name}`, async () => {
      // Tempo's API leaves out the leading zeros of an id.
      const hasLine = ({ traceID }) => lines.some((line) => line.trace_id === traceID.padStart(32, '0'));
      return (await traces(failed)).filter(hasLine).some((trace) => trace.rootServiceName === 'storefront');
    });
    for (const width of [1_280, 390]) {
      await followToCause(await shop.link(name), fault, width);
      await followToCause(alerts[0].generatorURL, fault, width);
    }
    await shop.mend(name);
  }

  const fired = new Set(shop.notifications.map(({ groupLabels }) => groupLabels.alertname));
  assert.deepEqual([...fired], ['CheckoutErrors', 'SlowProductPages', 'MailsFailing']);
  const slow = await traces(
    '{ resource.service.name = "catalog" && kind = server && duration > 1s && status != error }',
  );
  assert.ok(slow.length > 0, 'some requests to the catalog are slow without failing');
});
