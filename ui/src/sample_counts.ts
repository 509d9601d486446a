// Derives the interval of a series from the numbers of its samples in consecutive windows.
//
// Counting works for every series. `irate` would miss a series with a constant value or with native
// histograms, and `timestamp` would miss a series whose interval is longer than the lookback.

/** The windows that have samples, oldest first. */
export type Counts = { endS: number; samples: number }[];

/** The time from one window with samples to the next, and the samples that arrived in it. */
interface Gap {
  seconds: number;
  samples: number;
}

/**
 * The approximate number of gaps from which each estimate is computed. Because a series gets several
 * estimates, a change of its interval yields both the old and the new one.
 */
const GAPS_PER_ESTIMATE = 12;
/** A single gap that is longer than this is more likely an outage than an interval. */
const MAX_SINGLE_GAP_S = 300;
const USUAL_S = [1, 2, 5, 10, 15, 20, 30, 45, 60, 120, 180, 300, 600, 900, 1_800, 3_600];
/**
 * Jitter moves samples between windows, so an estimate within this relative distance of a common interval is
 * rounded to that interval.
 */
const TOLERANCE = 0.12;

const perSample = ({ seconds, samples }: Gap) => seconds / samples;

/** The mean time between samples, without missed scrapes and outages. */
function estimate(gaps: Gap[], windowS: number): number {
  const median = gaps.map(perSample).sort((a, b) => a - b)[Math.floor((gaps.length - 1) / 2)] ?? 0;
  // Each end of a gap is only known to within one window, so a regular gap may be two windows longer than
  // expected.
  const regular = gaps.filter(
    (gap) => perSample(gap) <= 2 * median && gap.seconds <= median * gap.samples + 2 * windowS,
  );
  const sum = (key: keyof Gap) => regular.reduce((total, gap) => total + gap[key], 0);
  const mean = sum('seconds') / sum('samples');
  return USUAL_S.find((usual) => Math.abs(mean / usual - 1) < TOLERANCE) ?? Math.ceil(mean);
}

/**
 * Returns the intervals that a series has had, in seconds. The list is empty if the series has too few
 * samples.
 */
export function intervalsIn(counts: Counts, windowS: number): number[] {
  const gaps = counts
    .slice(1)
    .map(({ endS, samples }, at): Gap => ({ seconds: endS - (counts[at]?.endS ?? 0), samples }));
  // The last window is left out, because the series may end partway through it, which would make the interval
  // seem longer.
  if (gaps.at(-1)?.seconds === windowS) gaps.pop();
  const [first] = gaps;
  if (!first || (gaps.length === 1 && perSample(first) > MAX_SINGLE_GAP_S)) return [];
  const length = Math.max(1, Math.floor(gaps.length / GAPS_PER_ESTIMATE));
  const startOf = (part: number) => Math.floor((part * gaps.length) / length);
  return Array.from({ length }, (_, part) => estimate(gaps.slice(startOf(part), startOf(part + 1)), windowS));
}
