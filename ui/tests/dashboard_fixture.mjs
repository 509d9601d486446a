// Dashboards for tests, and a real node_exporter for them to show.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { freeAddresses, until } from './cluster.mjs';

export const panel = (id, type, title, [x, y, w, h], targets, more) => ({
  id,
  type,
  title,
  gridPos: { x, y, w, h },
  targets: [targets].flat().map((target) => (typeof target === 'string' ? { expr: target } : target)),
  ...more,
});

export const instant = (expr) => ({ expr, instant: true });

const ROOMS = { attic: { 'a.1': 11, 'a.2': 12 }, cellar: { 'c.1': 21 } };

/** Stores the metric `heat` for the last ten minutes, because the last step of a range query can be minutes before its end. */
export function writeHeat(cluster) {
  const lines = [];
  const atMs = Date.now() - 60e3;
  for (const [room, sensors] of Object.entries(ROOMS))
    for (const [sensor, value] of Object.entries(sensors))
      for (const minutes of [8, 4, 0])
        lines.push(`heat{room="${room}",sensor="${sensor}"} ${value} ${atMs - minutes * 60e3}`);
  cluster.write(`${lines.join('\n')}\n`);
}

/** Stores a dashboard, given as an object or as text, and returns its address. */
export async function store(cluster, dashboard, tenant) {
  const body = typeof dashboard === 'string' ? dashboard : JSON.stringify(dashboard);
  const headers = { 'Content-Type': 'application/json', ...(tenant && { 'X-Scope-OrgID': tenant }) };
  const response = await fetch(`${cluster.url()}/api/v1/dashboards`, { method: 'POST', headers, body });
  const { data, error } = await response.json();
  assert.ok(response.ok, error);
  return `${cluster.url()}/dashboards?uid=${data.uid}`;
}

/** Starts a node_exporter that the cluster scrapes every second. Returns its process once there are rates. */
export async function scrapeExporter(cluster) {
  const [address] = await freeAddresses('127.0.0.1', 1);
  const exporter = spawn('prometheus-node-exporter', [`--web.listen-address=${address}`], {
    stdio: 'ignore',
  });
  process.once('exit', () => exporter.kill());
  const job = { job_name: 'exporter', scrape_interval: '1s', static_configs: [{ targets: [address] }] };
  cluster.apply('scrape', 'prometheus.yml', JSON.stringify({ scrape_configs: [job] }));
  await until('three scrapes', async () => {
    const query = encodeURIComponent('count_over_time(node_load1{job="exporter"}[1m]) >= 3');
    return (await cluster.json(`/api/v1/query?query=${query}`)).data.result.length > 0;
  });
  return exporter;
}

/**
 * Records the parameters of the queries that a page sends, except for the queries that measure the intervals
 * of series.
 */
export function recordQueries(page) {
  const queries = [];
  page.on('request', (request) => {
    const url = new URL(request.url());
    const params = Object.fromEntries(new URLSearchParams(request.postData() ?? url.search));
    if (/\/query(_range)?$/.test(url.pathname) && !params.query?.includes('"sampled_series"'))
      queries.push(params);
  });
  return queries;
}

/** Holds back a page's requests with this query until `release`. */
export async function holdRequests(page, query) {
  const held = [];
  let isHeld = true;
  await page.route(
    ({ searchParams }) => searchParams.get('query') === query,
    (route) => (isHeld ? held.push(route) : route.continue()),
  );
  const oldest = () => until(`a request for ${query}`, () => held[0]);
  return {
    /** Waits until a request is held. */
    arrival: oldest,
    /** Lets the oldest held request continue. */
    async passOne() {
      await oldest();
      await held.shift().continue();
    },
    async release() {
      isHeld = false;
      await Promise.all(held.splice(0).map((route) => route.continue()));
    },
  };
}

/** Runs in the browser. Whether every panel in the viewport shows its result. Unlike `settled`, it doesn't scroll. */
export function isDrawnInSight() {
  const inSight = [...document.querySelectorAll('.dash-body')].filter((body) => {
    const { top, bottom } = body.getBoundingClientRect();
    return top < innerHeight && bottom > 0;
  });
  const isWaiting =
    document.querySelector('.loading') || inSight.some((body) => body.querySelector('.placeholder'));
  return inSight.length > 0 && !isWaiting;
}
