// How often the tenant's targets are scraped. A range for `rate` that is too short for it gives an empty chart.
//
// The interval is measured in the samples. That also covers targets that another system scrapes, and the response has
// a few rows, while the list of 10,000 targets has megabytes.

import { get, type Labels, refreshCount } from './api';
import { urlState } from './url_state';

/** A few jobs that are slower than this would blur all other charts. */
const MAX_USUAL_S = 120;
const ROUND_S = [1, 2, 5, 10, 15, 20, 30, 45, 60, 120, 180, 300];
/** Charts wait for the measurement. */
const TIMEOUT_MS = 3_000;
const KEPT_MS = 600_000;
/** A new tenant gets its first samples soon. */
const KEPT_UNKNOWN_MS = 30_000;

/** `irate` divides the last increase, or after a decrease the last value, by the time between the last two samples. */
const lastGap = (metric: string) => `(idelta(${metric}[10m]) > 0 or ${metric}) / (irate(${metric}[10m]) > 0)`;

/** For a metric whose value doesn't change. A series that began or ended within the range would seem slower. */
const meanGap = (metric: string) =>
  `600 / count_over_time(${metric}[10m]) and ${metric} and ${metric} offset 10m`;

/** Senders often drop all metrics about a scrape but `up`, and OpenTelemetry's have only `target_info`. */
const GAPS = [lastGap('scrape_duration_seconds'), meanGap('up'), meanGap('target_info')];

/** A row for each interval that a job has. The median ignores the targets that missed a scrape. */
const QUERY = `count_values("seconds", round(${GAPS.map((gap) => `quantile by (job) (0.5, ${gap})`).join(' or ')}))`;

async function measure(tenant: string): Promise<number | undefined> {
  const { result } = await get<{ result: { metric: Labels }[] }>(
    'query',
    { query: QUERY },
    { tenant, signal: AbortSignal.timeout(TIMEOUT_MS) },
  );
  const all = result.map(({ metric }) => Math.max(1, Number(metric['seconds']))).filter(Number.isFinite);
  if (all.length === 0) return undefined;
  // A count can be off by one sample.
  const rounded = all.map((found) => ROUND_S.find((round) => Math.abs(found / round - 1) < 0.12) ?? found);
  const usual = rounded.filter((seconds) => seconds <= MAX_USUAL_S);
  return (usual.length > 0 ? Math.max(...usual) : Math.min(...rounded)) * 1e3;
}

let last: { key: string; untilMs: number; found: Promise<number | undefined> } | undefined;

/** The longest usual scrape interval of the current tenant, or undefined if it can't be measured. It never throws. */
export function scrapeIntervalMs(): Promise<number | undefined> {
  const tenant = urlState().params.get('tenant') ?? '';
  // A login counts as a refresh, and can change the tenant.
  const key = `${refreshCount.get()} ${tenant}`;
  if (last?.key === key && Date.now() < last.untilMs) return last.found;
  const found = measure(tenant).catch(() => undefined);
  const entry = { key, untilMs: Date.now() + KEPT_UNKNOWN_MS, found };
  found.then((ms) => {
    if (ms) entry.untilMs = Date.now() + KEPT_MS;
  });
  last = entry;
  return found;
}
