// Grafana's built-in variables for durations, such as `$__rate_interval`.

/** The scrape interval that Grafana assumes by default. */
export const DEFAULT_SCRAPE_MS = 15_000;

/** The sample intervals that were measured in the series of one chart. */
export interface Sampling {
  /** The interval of the fastest series, or 0 if it is unknown. All queries share it, so that their points line up. */
  leastStepMs: number;
  /** The interval of each query's slowest series, by the query's id. */
  slowestMs: ReadonlyMap<string, number>;
  /** Why the measurement has failed. */
  notes: string[];
}

export const UNMEASURED: Sampling = { leastStepMs: 0, slowestMs: new Map(), notes: [] };

/**
 * Returns a range for `rate` that holds at least four samples, and that skips no sample between two steps.
 */
export const rateIntervalMs = (stepMs: number, scrapeMs = DEFAULT_SCRAPE_MS) =>
  Math.max(stepMs + scrapeMs, 4 * scrapeMs);

interface Intervals {
  stepMs: number;
  /** The length of the time range. */
  rangeMs: number;
  scrapeMs?: number;
}

const UNITS = Object.entries({ d: 86_400e3, h: 3_600e3, m: 60e3, s: 1e3 });

/** A duration in the largest unit that gives a whole number. */
function durationText(ms: number): string {
  const [unit, size] = UNITS.find(([, size]) => ms % size === 0) ?? ['ms', 1];
  return `${Math.round(ms / size)}${unit}`;
}

/** The values of the variables, by their names without `$`. */
export function intervalValues({ stepMs, rangeMs, scrapeMs }: Intervals): Record<string, string> {
  const rateMs = rateIntervalMs(stepMs, scrapeMs);
  const rangeS = Math.round(rangeMs / 1e3);
  return {
    __interval: durationText(stepMs),
    __interval_ms: String(stepMs),
    __rate_interval: durationText(rateMs),
    __rate_interval_ms: String(rateMs),
    __range: `${rangeS}s`,
    __range_s: String(rangeS),
    __range_ms: String(Math.round(rangeMs)),
  };
}

/** Fills in `$__interval`, `${__interval}` and the like. Unknown variables stay as they are. */
export function withIntervals(expression: string, intervals: Intervals): string {
  const values = new Map(Object.entries(intervalValues(intervals)));
  return expression.replace(
    /\$(?:(\w+)|\{(\w+)\})/g,
    (all, bare, braced) => values.get(bare ?? braced) ?? all,
  );
}
