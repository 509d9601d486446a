// Hosts that have stopped reporting, for the overview and the Hosts view.

import { query, type RangeOptions } from './query';

/** Selects one series of each host. `metric` is a pattern for the CPU metric of node_exporter or windows_exporter. */
export const hostSeries = (metric = 'node_cpu_seconds_total|windows_cpu_time_total') =>
  `{__name__=~"${metric}", mode="idle", cpu=~"0|", core=~"0,0|"}`;

/**
 * How long a silent host is reported. A host that died at night is still reported in the morning, and one
 * that was retired is forgotten a day later.
 */
const REMEMBERED = '1d';

export interface SilentHost {
  instance: string;
  silentForMs: number;
}

/** The hosts that have no current sample at `atMs` but had one before. The one that fell silent last comes first. */
export async function fetchSilentHosts(
  atMs: number,
  options: RangeOptions,
  metric?: string,
): Promise<SilentHost[]> {
  const series = hostSeries(metric);
  const lastSeen = `max by (instance) (max_over_time(timestamp(${series})[${REMEMBERED}:1m]))`;
  const points = await query(`${lastSeen} unless on (instance) ${series}`, atMs, options);
  return points
    .map(({ labels, value }) => ({ instance: labels['instance'] ?? '', silentForMs: atMs - value * 1e3 }))
    .sort((a, b) => a.silentForMs - b.silentForMs);
}
