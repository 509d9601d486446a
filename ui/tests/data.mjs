// Test series: three hosts of which one is busy, and edge cases.

const STEP_S = 15;

/** Label values that could break the layout or inject markup. */
export const HTML = '<img src=x onerror="window.harmed=true">';
export const LONG = 'x'.repeat(2_000);
export const ARABIC = 'خادم قاعدة البيانات';

function* times(endMs, minutes) {
  const end = Math.floor(endMs / 1e3 / STEP_S) * STEP_S;
  for (let at = end - minutes * 60; at <= end; at += STEP_S) yield at;
}

/** A deterministic wave with a different phase for each index. */
const wave = (at, place, minutes) => Math.sin((at / 60 / minutes) * 2 * Math.PI + place * 1.7);

/**
 * `web-2` gets busy 25 minutes before the end. `db-1` is the busiest all the while.
 */
export function hosts(endMs, minutes = 60) {
  const lines = [];
  const put = (name, labels, value, at) => lines.push(`${name}{${labels}} ${value} ${at * 1e3}`);
  const names = ['db-1:9100', 'web-1:9100', 'web-2:9100'];
  const busy = new Map(names.map((name) => [name, 1e5]));
  const idle = new Map(names.map((name) => [name, 9e5]));
  for (const at of times(endMs, minutes)) {
    for (const [place, instance] of names.entries()) {
      const host = `instance="${instance}",job="node"`;
      const risen = instance.startsWith('web-2') && at * 1e3 > endMs - 25 * 60e3;
      const share =
        [0.82, 0.18, risen ? 0.64 : 0.21][place] + 0.05 * wave(at, place, 17) + 0.02 * wave(at, place, 3);
      busy.set(instance, busy.get(instance) + share * STEP_S);
      idle.set(instance, idle.get(instance) + (1 - share) * STEP_S);
      for (const cpu of [0, 1]) {
        put('node_cpu_seconds_total', `${host},cpu="${cpu}",mode="idle"`, idle.get(instance), at);
        put('node_cpu_seconds_total', `${host},cpu="${cpu}",mode="user"`, 0.7 * busy.get(instance), at);
        put('node_cpu_seconds_total', `${host},cpu="${cpu}",mode="system"`, 0.3 * busy.get(instance), at);
      }
      const GiB = 2 ** 30;
      put('up', host, 1, at);
      put('node_load1', host, 2 * share + 0.1, at);
      put('node_boot_time_seconds', host, 1.7e9, at);
      put('node_memory_MemTotal_bytes', host, 16 * GiB, at);
      put('node_memory_MemAvailable_bytes', host, (4 + 3 * place + 0.4 * wave(at, place, 40)) * GiB, at);
      for (const [mount, size, free] of [
        ['/', 40, 22 - place],
        ['/data', 500, place === 0 ? 46 : 300],
      ]) {
        const labels = `${host},device="/dev/vda",fstype="ext4",mountpoint="${mount}"`;
        put('node_filesystem_size_bytes', labels, size * GiB, at);
        put('node_filesystem_avail_bytes', labels, free * GiB, at);
      }
      const moved = at * 1e5 * (place + 1) + 2e6 * wave(at, place, 29);
      put('node_network_receive_bytes_total', `${host},device="eth0"`, Math.round(moved - 1.6e14), at);
      put('node_network_transmit_bytes_total', `${host},device="eth0"`, Math.round(moved * 0.4 - 0.6e14), at);
      put('node_disk_io_time_seconds_total', `${host},device="vda"`, busy.get(instance) * 0.3, at);
      put('node_disk_written_bytes_total', `${host},device="vda"`, busy.get(instance) * 2e6, at);
    }
  }
  return `${lines.join('\n')}\n`;
}

/** Gaps, values that are not finite, resets, a single sample, and hostile labels. */
export function edgeCases(endMs) {
  const lines = [];
  const put = (labels, value, at) => lines.push(`edge_cases{${labels}} ${value} ${at * 1e3}`);
  for (const at of times(endMs, 40)) {
    const minute = Math.floor(at / 60);
    if (minute % 20 < 10) put('kind="gaps"', 3, at);
    put('kind="reset"', (at / STEP_S) % 40, at);
    put(
      'kind="odd"',
      minute % 9 === 0 ? 'NaN' : minute % 9 === 3 ? '+Inf' : minute % 9 === 6 ? '-Inf' : 12,
      at,
    );
    put(`kind="html",text=${JSON.stringify(HTML)}`, 20, at);
    put(`kind="long",text="${LONG}"`, 25, at);
    put(`kind="arabic",text="${ARABIC}"`, 30, at);
    for (const [place, le] of ['0.01', '0.05', '0.1', '0.5', '1', '+Inf'].entries()) {
      const count = Math.round((at - endMs / 1e3 + 3_600) * [1, 4, 11, 14, 15, 15.2][place]);
      lines.push(`waiting_seconds_bucket{le="${le}"} ${count} ${at * 1e3}`);
    }
  }
  put('kind="once"', 35, Math.floor(endMs / 1e3) - 600);
  return `${lines.join('\n')}\n`;
}

/** Many series over 20 minutes. */
export function manySeries(endMs, series = 1_000) {
  const lines = [];
  for (const at of times(endMs, 20)) {
    if (at % 60 !== 0) continue;
    for (let n = 0; n < series; n++)
      lines.push(`crowd{n="${n}"} ${(n % 100) + wave(at, n, 11).toFixed(3) * 5} ${at * 1e3}`);
  }
  return `${lines.join('\n')}\n`;
}

/** Series with all three kinds of location labels, and two with invalid locations. */
export function located(endMs) {
  const series = {
    'visitors{country="US"}': 900,
    'visitors{country="de"}': 400,
    'visitors{country="BR"}': 225,
    'visitors{country="IN"}': 610,
    'visitors{country="SG"}': 100,
    'visitors{country="NZ"}': 40,
    'visitors{country="NG"}': 150,
    'visitors{country="XY"}': 5,
    'way_seconds{city="Kassel",latitude="51.3",longitude="9.5"}': 0.02,
    'way_seconds{city="Sydney",lat="-33.9",lon="151.2"}': 0.3,
    'way_seconds{city="Nowhere",lat="95",lon="east"}': 0.1,
  };
  return Object.entries(series)
    .map(([name, value]) => `${name} ${value} ${endMs - 120e3}\n`)
    .join('');
}

/** An hour of history for the overview's charts, as if three more nodes had stored the counters in `metrics`. */
export function ownHistory(endMs, metrics) {
  const drawn =
    /^(quorate_(?:received_samples_total|(?:log_sync|http_request_duration)_seconds_bucket))\{(.*)\} (\d+)$/gm;
  const lines = [];
  for (const [, name, labels, value] of metrics.matchAll(drawn)) {
    if (/handler="(?!query)/.test(labels)) continue;
    for (const [step, at] of [...times(endMs, 60)].entries()) {
      for (const node of [1, 2, 3])
        lines.push(
          `${name}{${labels},job="quorate",instance="past-${node}"} ${step * node * value} ${at * 1e3}\n`,
        );
    }
  }
  return lines.join('');
}
