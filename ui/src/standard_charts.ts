// Built-in dashboards. Each one appears as soon as its marker metric exists.

import type { Unit } from './units';

interface Chart {
  title: string;
  /** The panel's name in the URL, if that differs from its title. */
  id?: string | undefined;
  query: string;
  unit: Unit;
}

/** A column of a dashboard's table. Its query aggregates by exactly the dashboard's `by`. Higher values are worse. */
export interface Indicator extends Chart {
  /** The top of the scale. Defaults to the highest value in the column. */
  full?: number;
  /** Values at or above this are highlighted. */
  high?: number;
}

/** A chart of the selected row, whose matchers replace `$` in the query. */
export interface Detail extends Chart {
  /** The labels by which the chart can be split. */
  split?: string[];
}

export interface Dashboard {
  id: string;
  title: string;
  /** The dashboard appears if this metric exists. */
  marker: string;
  /** The labels that identify a row. */
  by: string[];
  indicators: Indicator[];
  details: Detail[];
}

const REAL_FILESYSTEMS = 'fstype!~"tmpfs|ramfs|overlay|squashfs|devtmpfs|fuse.*"';
/** As in `df`, the blocks that are reserved for root count neither as used nor as available. */
const space = (kind: 'avail' | 'free' | 'size') => `node_filesystem_${kind}_bytes{${REAL_FILESYSTEMS}}`;
const REAL_INTERFACES = 'device!~"lo|veth.*|docker.*|br-.*|cni.*"';

/** Divides by the total of all modes, so that a host that stops reporting doesn't look busy. */
const busyShare = (metric: string) =>
  `sum by (instance) (rate(${metric}{mode!~"idle|iowait"}[5m])) / sum by (instance) (rate(${metric}[5m]))`;

export const HOST_CPU = busyShare('node_cpu_seconds_total');

const HOSTS: Dashboard = {
  id: 'hosts',
  title: 'Hosts',
  marker: 'node_cpu_seconds_total',
  by: ['instance'],
  indicators: [
    {
      title: 'CPU',
      query: HOST_CPU,
      unit: 'ratio',
      full: 1,
      high: 0.9,
    },
    {
      title: 'Memory',
      query: 'max by (instance) (1 - node_memory_MemAvailable_bytes / node_memory_MemTotal_bytes)',
      unit: 'ratio',
      full: 1,
      high: 0.9,
    },
    {
      title: 'Fullest disk',
      query: `max by (instance) (1 - ${space('avail')} / (${space('size')} - ${space('free')} + ${space('avail')} or ${space('size')}))`,
      unit: 'ratio',
      full: 1,
      high: 0.85,
    },
    {
      title: 'Network',
      query: `sum by (instance) (rate(node_network_receive_bytes_total{${REAL_INTERFACES}}[5m]) + rate(node_network_transmit_bytes_total{${REAL_INTERFACES}}[5m]))`,
      unit: 'bytes/s',
    },
  ],
  details: [
    {
      title: 'CPU cores',
      query: 'sum by (mode) (rate(node_cpu_seconds_total{mode!="idle", $}[5m]))',
      unit: 'plain',
      split: ['mode', 'cpu'],
    },
    { title: 'Load', query: 'node_load1{$}', unit: 'plain' },
    { title: 'Memory available', query: 'node_memory_MemAvailable_bytes{$}', unit: 'bytes' },
    {
      title: 'Free space',
      query: `min by (mountpoint) (node_filesystem_avail_bytes{${REAL_FILESYSTEMS}, $})`,
      unit: 'bytes',
      split: ['mountpoint', 'device', 'fstype'],
    },
    {
      title: 'Disk busy',
      query: 'sum by (device) (rate(node_disk_io_time_seconds_total{$}[5m]))',
      unit: 'ratio',
    },
    {
      title: 'Disk written',
      query: 'sum by (device) (rate(node_disk_written_bytes_total{$}[5m]))',
      unit: 'bytes/s',
    },
    {
      title: 'Network received',
      query: `sum by (device) (rate(node_network_receive_bytes_total{${REAL_INTERFACES}, $}[5m]))`,
      unit: 'bytes/s',
    },
    {
      title: 'Network sent',
      query: `sum by (device) (rate(node_network_transmit_bytes_total{${REAL_INTERFACES}, $}[5m]))`,
      unit: 'bytes/s',
    },
  ],
};

const WINDOWS: Dashboard = {
  id: 'windows',
  title: 'Windows',
  marker: 'windows_cpu_time_total',
  by: ['instance'],
  indicators: [
    {
      title: 'CPU',
      query: busyShare('windows_cpu_time_total'),
      unit: 'ratio',
      full: 1,
      high: 0.9,
    },
    {
      title: 'Fullest disk',
      query: 'max by (instance) (1 - windows_logical_disk_free_bytes / windows_logical_disk_size_bytes)',
      unit: 'ratio',
      full: 1,
      high: 0.85,
    },
    { title: 'Network', query: 'sum by (instance) (rate(windows_net_bytes_total[5m]))', unit: 'bytes/s' },
  ],
  details: [
    {
      title: 'CPU cores',
      query: 'sum by (mode) (rate(windows_cpu_time_total{mode!="idle", $}[5m]))',
      unit: 'plain',
      split: ['mode', 'core'],
    },
    { title: 'Free space', query: 'min by (volume) (windows_logical_disk_free_bytes{$})', unit: 'bytes' },
    { title: 'Network', query: 'sum by (nic) (rate(windows_net_bytes_total{$}[5m]))', unit: 'bytes/s' },
  ],
};

const CONTAINERS: Dashboard = {
  id: 'containers',
  title: 'Containers',
  marker: 'container_cpu_usage_seconds_total',
  by: ['namespace', 'pod', 'name'],
  indicators: [
    {
      title: 'CPU cores',
      query: 'sum by (namespace, pod, name) (rate(container_cpu_usage_seconds_total[5m]))',
      unit: 'plain',
    },
    {
      title: 'Memory',
      query: 'sum by (namespace, pod, name) (container_memory_working_set_bytes)',
      unit: 'bytes',
    },
    {
      title: 'Network',
      query: 'sum by (namespace, pod, name) (rate(container_network_receive_bytes_total[5m]))',
      unit: 'bytes/s',
    },
  ],
  details: [
    {
      title: 'CPU cores',
      query: 'sum(rate(container_cpu_usage_seconds_total{$}[5m]))',
      unit: 'plain',
      split: ['container', 'cpu'],
    },
    {
      title: 'Memory',
      query: 'sum(container_memory_working_set_bytes{$})',
      unit: 'bytes',
      split: ['container'],
    },
    {
      title: 'CPU throttling',
      id: 'Held back for its CPU limit',
      query: 'sum(rate(container_cpu_cfs_throttled_seconds_total{$}[5m]))',
      unit: 'plain',
    },
    {
      title: 'Network received',
      query: 'sum(rate(container_network_receive_bytes_total{$}[5m]))',
      unit: 'bytes/s',
      split: ['interface'],
    },
  ],
};

const PROCESSES: Dashboard = {
  id: 'processes',
  title: 'Processes',
  marker: 'process_cpu_seconds_total',
  by: ['job', 'instance'],
  indicators: [
    {
      title: 'CPU cores',
      query: 'sum by (job, instance) (rate(process_cpu_seconds_total[5m]))',
      unit: 'plain',
    },
    { title: 'Memory', query: 'sum by (job, instance) (process_resident_memory_bytes)', unit: 'bytes' },
    {
      title: 'Open files',
      query: 'max by (job, instance) (process_open_fds / process_max_fds)',
      unit: 'ratio',
      full: 1,
      high: 0.8,
    },
  ],
  details: [
    { title: 'CPU cores', query: 'rate(process_cpu_seconds_total{$}[5m])', unit: 'plain' },
    { title: 'Memory', query: 'process_resident_memory_bytes{$}', unit: 'bytes' },
    { title: 'Open files', query: 'process_open_fds{$}', unit: 'plain' },
    { title: 'Uptime', id: 'Running for', query: 'time() - process_start_time_seconds{$}', unit: 'seconds' },
  ],
};

const SERVICES: Dashboard = {
  id: 'services',
  title: 'Services',
  marker: 'traces_spanmetrics_calls_total',
  by: ['service'],
  indicators: [
    { title: 'Requests', query: 'sum by (service) (rate(traces_spanmetrics_calls_total[5m]))', unit: '/s' },
    {
      title: 'Error rate',
      id: 'Failing',
      query:
        'sum by (service) (rate(traces_spanmetrics_calls_total{status_code="STATUS_CODE_ERROR"}[5m])) / sum by (service) (rate(traces_spanmetrics_calls_total[5m]))',
      unit: 'ratio',
      full: 1,
      high: 0.05,
    },
    {
      title: 'Latency, p95',
      id: 'Slowest 5 %',
      query: 'histogram_quantile(0.95, sum by (service, le) (rate(traces_spanmetrics_latency_bucket[5m])))',
      unit: 'seconds',
    },
  ],
  details: [
    {
      title: 'Requests',
      query: 'sum by (span_name) (rate(traces_spanmetrics_calls_total{$}[5m]))',
      unit: '/s',
      split: ['span_name', 'span_kind', 'status_code'],
    },
    {
      title: 'Latency, p95',
      id: 'Slowest 5 %',
      query:
        'histogram_quantile(0.95, sum by (span_name, le) (rate(traces_spanmetrics_latency_bucket{$}[5m])))',
      unit: 'seconds',
    },
  ],
};

const QUORATE: Dashboard = {
  id: 'quorate',
  title: 'Quorate nodes',
  marker: 'quorate_build_info',
  by: ['job', 'instance'],
  indicators: [
    {
      title: 'Samples',
      query: 'sum by (job, instance) (rate(quorate_received_samples_total[5m]))',
      unit: '/s',
    },
    {
      title: 'Requests',
      query: 'sum by (job, instance) (rate(quorate_http_request_duration_seconds_count[5m]))',
      unit: '/s',
    },
    {
      title: 'Log sync',
      query:
        'histogram_quantile(0.99, sum by (job, instance, le) (rate(quorate_log_sync_seconds_bucket[5m])))',
      unit: 'seconds',
    },
  ],
  details: [
    {
      title: 'Samples received',
      query: 'sum(rate(quorate_received_samples_total{$}[5m]))',
      unit: '/s',
      split: ['protocol'],
    },
    {
      title: 'Requests',
      query: 'sum(rate(quorate_http_request_duration_seconds_count{$}[5m]))',
      unit: '/s',
      split: ['handler'],
    },
    {
      title: 'Log sync latency, p99',
      id: 'Log sync, slowest 1 %',
      query: 'histogram_quantile(0.99, sum by (le) (rate(quorate_log_sync_seconds_bucket{$}[5m])))',
      unit: 'seconds',
    },
    {
      title: 'Log entries applied',
      query: 'sum(deriv(quorate_group_applied_index{$}[5m]))',
      unit: '/s',
      split: ['group'],
    },
  ],
};

export const DASHBOARDS = [HOSTS, WINDOWS, CONTAINERS, SERVICES, PROCESSES, QUORATE];

/** The query of a detail panel for one row, grouped by `split` if that is given. */
export function detailQuery(detail: Detail, matchers: string, split?: string): string {
  const query = split
    ? detail.query.replace(/^(\w+)(?: by \([^)]*\) )?\(/, `$1 by (${split}) (`)
    : detail.query;
  // The replacement is a function, because in a replacement string, a `$` from a label value would have a
  // special meaning.
  return query.replaceAll('$', () => matchers);
}
