// Test alerts: one firing, one pending, one posted as by a Prometheus, and a rule that fails.

import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { until } from './cluster.mjs';
import { hosts } from './data.mjs';

// The rules look far back, so that they hold on a slow machine too.
const RULES = `
groups:
  - name: hosts
    interval: 1s
    rules:
      - alert: HighLoad
        expr: last_over_time(node_load1{instance="db-1:9100"}[1h]) > 1
        for: 1d
        labels: {severity: warning}
      - alert: DiskFull
        expr: last_over_time(node_filesystem_avail_bytes[1h]) / last_over_time(node_filesystem_size_bytes[1h]) < 0.1
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.mountpoint }} of {{ $labels.instance }} is nearly full"}
      - record: job:up:wrong
        expr: last_over_time(up[1h]) + on (job) last_over_time(up[1h])
`;

const receivers = (url) => `
route:
  receiver: on-call
  group_by: [alertname]
  group_wait: 0s
  routes: [{receiver: tickets, matchers: [alertname="BackupLate"]}]
receivers:
  - {name: on-call, webhook_configs: [{url: "${url}/takes"}]}
  - {name: tickets, webhook_configs: [{url: "${url}/refuses"}]}
`;

/** Returns once one receiver has accepted its notification and the other has rejected it. */
export async function raiseAlerts(cluster) {
  const server = createServer((request, response) => {
    request.resume().on('end', () => response.writeHead(request.url === '/takes' ? 200 : 400).end());
  });
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve).unref());
  const file = (name, text) => {
    writeFileSync(join(cluster.dir, name), text);
    return join(cluster.dir, name);
  };
  cluster.write(hosts(Date.now()));
  cluster.run([
    'alerts',
    'config',
    'apply',
    file('notify.yml', receivers(`http://127.0.0.1:${server.address().port}`)),
  ]);
  cluster.run(['rules', 'apply', file('page.yml', RULES)]);
  const inHours = (hours) => new Date(Date.now() + hours * 3_600e3);
  const sent = await fetch(`${cluster.url()}/alertmanager/api/v2/alerts`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify([
      { labels: { alertname: 'BackupLate', job: 'backup' }, startsAt: inHours(-3), endsAt: inHours(1) },
    ]),
  });
  assert.ok(sent.ok, await sent.text());
  await until('the notifications', async () => {
    const alerts = await cluster.json('/alertmanager/api/v2/alerts');
    const states = alerts.flatMap(({ deliveries }) => deliveries.map(({ state }) => state));
    return states.includes('delivered') && states.includes('retrying');
  });
}
