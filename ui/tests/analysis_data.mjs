// Test series for the analyzer: days of normal life, and an incident shortly before the end.

import { HTML } from './data.mjs';

/**
 * The shop that has the incident. Unless it is escaped, its name would end a string in PromQL or YAML, start
 * a comment, or be expanded as a variable.
 */
export const ODD_SHOP = `$1 it's "#1" \\ ${HTML}`;
export const INCIDENT_MS = 20 * 60e3;
/**
 * A diagnosis looks this far beyond its time. A series that ended within this period would be diagnosed as
 * gone while the tests run.
 */
const AHEAD_S = 30 * 60;

/** Deterministic noise from -1 to 1. */
const noise = (at, place) => (Math.sin(at * 12.9898 + place * 78.233) * 43_758.5453) % 1;

/** Collects lines of the text format. Calls `sample` for each time of `ages`, in seconds before the end. */
function written(endMs, ages, sample) {
  const lines = [];
  for (const age of ages) {
    const ms = endMs - age * 1e3;
    const put = (series, value) => lines.push(`${series} ${value} ${ms}\n`);
    sample(put, { age, isIncident: age * 1e3 < INCIDENT_MS });
  }
  return lines.join('');
}

const countdown = (from, to, step) =>
  Array.from({ length: (from - to) / step + 1 }, (_, at) => from - at * step);

/** Eight shops with three days of a daily pattern. One of them triples its orders in the incident. */
export function shops(endMs) {
  const ages = [...countdown(3 * 86_400, 3 * 3_600 + 240, 240), ...countdown(3 * 3_600, 0, 60)];
  return written(endMs, ages, (put, { age, isIncident }) => {
    for (let place = 0; place < 8; place++) {
      const usual = 100 + place + 30 * Math.sin((age / 86_400) * 2 * Math.PI) + 4 * noise(age, place);
      const shop = place === 5 ? ODD_SHOP : `shop-${place}`;
      put(`orders{shop=${JSON.stringify(shop)}}`, place === 5 && isIncident ? 3 * usual : usual);
    }
  });
}

/** More series than Explore draws. The odd one has the lowest peak. */
export function workers(endMs) {
  return written(endMs, countdown(3 * 3_600, 0, 240), (put, { age }) => {
    for (let n = 0; n < 120; n++) put(`jobs_done{worker="${n}"}`, (n === 77 ? 5 : 50) + 2 * noise(age, n));
  });
}

/**
 * Eight hosts. In the incident, `web-3` gets busy, a version is deployed, and errors, latency and memory
 * rise.
 */
export function incident(endMs) {
  const totals = new Map();
  return written(endMs, countdown(150 * 60, -AHEAD_S, 30), (put, { age, isIncident }) => {
    const count = (series, rate) => {
      totals.set(series, (totals.get(series) ?? 0) + rate * 30);
      put(series, totals.get(series));
    };
    for (let n = 0; n < 8; n++) {
      const busy = (n === 3 && isIncident ? 0.8 : 0.2) + 0.03 * noise(age, n);
      count(`node_cpu_seconds_total{instance="web-${n}",mode="user"}`, busy);
      count(`node_cpu_seconds_total{instance="web-${n}",mode="idle"}`, 1 - busy);
    }
    count('checkout_errors_total{job="checkout"}', (isIncident ? 25 : 0.2) * (1 + 0.1 * noise(age, 20)));
    put('checkout_wait_seconds{job="checkout"}', (isIncident ? 4.4 : 0.25) * (1 + 0.1 * noise(age, 21)));
    count('db_query_seconds_sum{job="db"}', (isIncident ? 9 : 0.5) * (1 + 0.1 * noise(age, 23)));
    count('db_query_seconds_count{job="db"}', 10);
    if (isIncident) put('build_info{job="deployer",version="2"}', 1);
    put('room_celsius', 21 + noise(age, 22));
    for (let n = 0; n < 3; n++)
      put(
        `cache_memory_bytes{job="cache",instance="cache-${n}"}`,
        (isIncident ? 3 : 1) * 2 ** 30 + 1e6 * noise(age, 30 + n),
      );
  });
}

/**
 * Two hours of JSON lines. In the incident, the bank logs the cause, its caller logs the resulting errors,
 * and an existing line becomes more frequent.
 */
export function incidentLines(endMs) {
  const lines = [];
  for (let at = 0; at < 720; at++) {
    const time = endMs - (720 - at) * 10e3;
    const log = (service, text) => lines.push(JSON.stringify({ time, service_name: service, text }));
    const isFailing = time >= endMs - INCIDENT_MS;
    log('checkout', `info: served ${at} bytes`);
    if (isFailing && at % 3 === 0) log('bank', `error: the key ${at} of ${ODD_SHOP} is revoked`);
    if (isFailing) log('checkout', `error: call ${at} to bank failed`);
    // This line has the level `info`, because a warning would be folded into the errors whenever the steps
    // put its onset near theirs.
    if (time >= endMs - INCIDENT_MS + 180e3 || at % 20 === 0) log('web', `info: client ${at} hung up`);
  }
  return lines.join('\n');
}
