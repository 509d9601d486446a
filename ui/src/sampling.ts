// Derives the step of a chart, and the rate intervals of its queries, from the sample intervals of the series
// that it shows.

import { DEFAULT_SCRAPE_MS, type Sampling } from './intervals';
import { type Selector, selectorsIn } from './selectors';
import { seriesIntervals } from './series_intervals';
import type { Span } from './time';

/** The maximum number of selectors that are measured for one chart. */
const MAX_SELECTORS = 20;
/**
 * The upper bound of a chart's minimum step. With a longer step, an instant selector would skip samples,
 * because it looks back only this far.
 */
const MAX_LEAST_STEP_MS = 300_000;

/** A PromQL query with all variables filled in. */
export interface SampledQuery {
  /** The query's key in the result. */
  id: string;
  expr: string;
  /** Whether the query uses `$__interval`, `$__rate_interval` or the like. */
  usesStep: boolean;
}

const keyOf = ({ text, offsetMs }: Selector) => `${offsetMs} ${text}`;

/**
 * Returns the selectors that need samples in the rate interval. A slow series that is only joined to a rate
 * needs none.
 */
function ratedSelectors(expr: string): Selector[] {
  const all = selectorsIn(expr);
  const ranges = all.filter(({ hasRange }) => hasRange);
  return ranges.length > 0 ? ranges : all;
}

/** Measures the series of one chart. It asks the node only if a query uses the step, and it never throws. */
export async function samplingOf(queries: SampledQuery[], span: Span): Promise<Sampling> {
  const foundMs = new Map<string, number[]>();
  const notes = new Set<string>();
  let isPartial = false;
  const measure = async (selector: Selector) => {
    const key = keyOf(selector);
    if (foundMs.has(key)) return;
    if (foundMs.size >= MAX_SELECTORS) {
      isPartial = true;
      return;
    }
    foundMs.set(key, []);
    const { text, offsetMs } = selector;
    try {
      const found = await seriesIntervals(text, {
        fromMs: span.fromMs - offsetMs,
        toMs: span.toMs - offsetMs,
      });
      foundMs.set(key, found.foundMs);
      isPartial ||= found.isPartial;
    } catch (error) {
      isPartial = true;
      const { status, message } = error as { status?: number; message: string };
      // An invalid selector (status 400) needs no note here, because the chart's own query reports it.
      if (status !== 400)
        notes.add(
          `The interval of the series couldn’t be measured (${message}), so it is taken as 15s. If rates are missing, set the query’s interval or step.`,
        );
    }
  };
  const leastStepMs = () => {
    const all = [...foundMs.values()].flat();
    return isPartial || all.length === 0 ? 0 : Math.min(MAX_LEAST_STEP_MS, ...all);
  };

  const rated = queries
    .filter(({ usesStep }) => usesStep)
    .map(({ id, expr }) => ({ id, selectors: ratedSelectors(expr) }));
  await Promise.all(rated.flatMap(({ selectors }) => selectors).map(measure));
  // If the step would grow, measure the other selectors too, so that the longer step doesn't skip their
  // samples.
  if (leastStepMs() > DEFAULT_SCRAPE_MS)
    await Promise.all(queries.flatMap(({ expr }) => selectorsIn(expr)).map(measure));

  const slowestMs = new Map<string, number>();
  for (const { id, selectors } of rated) {
    const keys = new Set(selectors.map(keyOf));
    const own = [...keys].flatMap((key) => foundMs.get(key) ?? []);
    slowestMs.set(id, Math.max(slowestMs.get(id) ?? 0, ...own));
  }
  return { leastStepMs: leastStepMs(), slowestMs, notes: [...notes] };
}
