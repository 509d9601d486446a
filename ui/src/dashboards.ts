// Dashboards that appear by themselves: each begins with a metric that tells that there is something to show.

import type { Unit } from './units';

/** A figure of each row. Higher is worse. */
export interface Figure {
  title: string;
  /** By `by` alone. */
  query: string;
  unit: Unit;
  /** What a full bar stands for; without it, the highest value that is seen. */
  full?: number;
  /** From here on people should look. */
  high?: number;
}

export interface Detail {
  title: string;
  /** `$` stands for the matchers of the row that is looked at. */
  query: string;
  unit: Unit;
  /** The labels by which it can be split. */
  split?: string[];
}

export interface Dashboard {
  id: string;
  title: string;
  /** It appears if this metric is there. */
  marker: string;
  /** The labels that make a row. */
  by: string[];
  figures: Figure[];
  details: Detail[];
}

const FILES = 'fstype!~"tmpfs|ramfs|overlay|squashfs|devtmpfs|fuse.*"';
const WIRES = 'device!~"lo|veth.*|docker.*|br-.*|cni.*"';

/** Of what was counted: so a host that no longer sends doesn't look busy. */
const busyShare = (metric: string) =>
  `sum by (instance) (rate(${metric}{mode!~"idle|iowait"}[5m])) / sum by (instance) (rate(${metric}[5m]))`;

export const HOST_CPU = busyShare('node_cpu_seconds_total');

const HOSTS: Dashboard = {
  id: 'hosts',
  title: 'Hosts',
  marker: 'node_cpu_seconds_total',
  by: ['instance'],
  figures: [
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
      query: `max by (instance) (1 - node_filesystem_avail_bytes{${FILES}} / node_filesystem_size_bytes{${FILES}})`,
      unit: 'ratio',
      full: 1,
      high: 0.85,
    },
    {
      title: 'Network',
      query: `sum by (instance) (rate(node_network_receive_bytes_total{${WIRES}}[5m]) + rate(node_network_transmit_bytes_total{${WIRES}}[5m]))`,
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
      query: `min by (mountpoint) (node_filesystem_avail_bytes{${FILES}, $})`,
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
      query: `sum by (device) (rate(node_network_receive_bytes_total{${WIRES}, $}[5m]))`,
      unit: 'bytes/s',
    },
    {
      title: 'Network sent',
      query: `sum by (device) (rate(node_network_transmit_bytes_total{${WIRES}, $}[5m]))`,
      unit: 'bytes/s',
    },
  ],
};

const WINDOWS: Dashboard = {
  id: 'windows',
  title: 'Windows',
  marker: 'windows_cpu_time_total',
  by: ['instance'],
  figures: [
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
  figures: [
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
      title: 'Held back for its CPU limit',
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
  figures: [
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
    { title: 'Running for', query: 'time() - process_start_time_seconds{$}', unit: 'seconds' },
  ],
};

const SERVICES: Dashboard = {
  id: 'services',
  title: 'Services',
  marker: 'traces_spanmetrics_calls_total',
  by: ['service'],
  figures: [
    { title: 'Requests', query: 'sum by (service) (rate(traces_spanmetrics_calls_total[5m]))', unit: '/s' },
    {
      title: 'Failing',
      query:
        'sum by (service) (rate(traces_spanmetrics_calls_total{status_code="STATUS_CODE_ERROR"}[5m])) / sum by (service) (rate(traces_spanmetrics_calls_total[5m]))',
      unit: 'ratio',
      full: 1,
      high: 0.05,
    },
    {
      title: 'Slowest 5 %',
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
      title: 'Slowest 5 %',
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
  figures: [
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
      title: 'Log sync, slowest 1 %',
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

/** The question of a detail for one row, split by another label if one is chosen. */
export function questionOf(detail: Detail, matchers: string, split?: string): string {
  const query = split
    ? detail.query.replace(/^(\w+)(?: by \([^)]*\) )?\(/, `$1 by (${split}) (`)
    : detail.query;
  // By a function: in a text, a `$` of a label would have a meaning.
  return query.replaceAll('$', () => matchers);
}
