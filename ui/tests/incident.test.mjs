// Incidents in the example shop, from the notification to the line and the trace that show the cause.

import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { Cluster, QUIET, until } from './cluster.mjs';
import { FAULTS, Shop } from './shop.mjs';

const cluster = await Cluster.start(1, QUIET);
const shop = await Shop.start(cluster);
after(async () => {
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

test('each fault notifies its alert alone, and leaves its line in a failed trace', async () => {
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
    await shop.mend(name);
  }

  const fired = new Set(shop.notifications.map(({ groupLabels }) => groupLabels.alertname));
  assert.deepEqual([...fired], ['CheckoutErrors', 'SlowProductPages', 'MailsFailing']);
  const slow = await traces(
    '{ resource.service.name = "catalog" && kind = server && duration > 1s && status != error }',
  );
  assert.ok(slow.length > 0, 'some requests to the catalog are slow without failing');
});
