// Test alerts: one firing, one pending, one posted as by a Prometheus, and a rule that fails.

import assert from 'node:assert/strict';
import { serve, until } from './cluster.mjs';
import { hosts } from './data.mjs';

// The rules use long ranges, so that their conditions stay true on a slow machine too.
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
        annotations: {summary: "{{ $labels.mountpoint }} of {{ $labels.instance }} is nearly full", diagnosis: auto}
      - record: job:up:wrong
        expr: last_over_time(up[1h]) + on (job) last_over_time(up[1h])
`;

const receivers = (url) => `
route:
  receiver: on-call
  group_by: [alertname]
  group_wait: 0s
  routes:
    - {receiver: tickets, matchers: [alertname="BackupLate"]}
    - {matchers: [alertname="DiskFull"], escalations: [{after: 5h, receiver: tickets}]}
receivers:
  - {name: on-call, webhook_configs: [{url: "${url}/takes"}]}
  - {name: tickets, webhook_configs: [{url: "${url}/refuses"}]}
`;

/** Sends alerts as a Prometheus does. They fire for an hour. */
export async function postAlerts(cluster, tenant, alerts) {
  const endsAt = new Date(Date.now() + 3_600e3);
  const sent = await fetch(`${cluster.url()}/alertmanager/api/v2/alerts`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'x-scope-orgid': tenant },
    body: JSON.stringify(alerts.map((alert) => ({ endsAt, ...alert }))),
  });
  assert.ok(sent.ok, await sent.text());
}

/** Raises `count` alerts. The last one is `DatabaseDown`, and all others are older or less severe. */
export async function raiseStorm(cluster, tenant, count) {
  const older = Array.from({ length: count - 1 }, (_, n) => ({
    labels: {
      alertname: `Storm${n % 40}`,
      severity: ['critical', 'warning', 'info', 'info'][n % 4],
      pod: `p${n}`,
    },
    annotations: { summary: `Pod p${n} has restarted` },
    startsAt: new Date(Date.now() - 3_600e3),
  }));
  for (let at = 0; at < older.length; at += 1_000)
    await postAlerts(cluster, tenant, older.slice(at, at + 1_000));
  await postAlerts(cluster, tenant, [{ labels: { alertname: 'DatabaseDown', severity: 'critical' } }]);
}

/** Returns once one receiver has accepted its notification and the other has rejected it. */
export async function raiseAlerts(cluster) {
  const port = await serve((request, response) => {
    request.resume().on('end', () => response.writeHead(request.url === '/takes' ? 200 : 400).end());
  });
  cluster.write(hosts(Date.now()));
  cluster.apply('alerts config', 'notify.yml', receivers(`http://127.0.0.1:${port}`));
  cluster.apply('rules', 'page.yml', RULES);
  await postAlerts(cluster, 'default', [
    {
      labels: { alertname: 'BackupLate', job: 'backup' },
      annotations: {
        summary: 'The backup is late',
        description: 'Start it by hand, <b>now</b>',
        runbook_url: 'https://wiki.example.org/backup',
        dashboard: 'javascript:window.harmed=true',
      },
      startsAt: new Date(Date.now() - 3 * 3_600e3),
    },
  ]);
  await until('the notifications', async () => {
    const alerts = await cluster.json('/alertmanager/api/v2/alerts');
    const states = alerts.flatMap(({ deliveries }) => deliveries.map(({ state }) => state));
    return states.includes('delivered') && states.includes('retrying');
  });
}
