//! Finds the change in a series of points, and says how alike two series are. NaN stands for no value.

use std::ops::Range;

use quorate_statistics::quantile;

/// The minimum number of common points from which a correlation is computed.
const MIN_POINTS: usize = 6;
/// The minimum number of points with a value that must precede a change.
const MIN_BASELINE: usize = 3;
/// The widths, in points, of the windows in which a change is looked for. With the wider windows, a small lasting shift
/// outweighs a single outlier.
const WIDTHS: [usize; 3] = [1, 4, 16];
/// A change lasts as long as the series deviates from its level by at least this share of the change's height.
const EDGE: f64 = 1.0 / 3.0;
/// A change ends after about this many points at the usual level.
const GAP_POINTS: f64 = 3.0;
/// Differences below this share of a value are rounding errors.
const PRECISION: f64 = 1e-9;
/// The threshold for a real change, in standard errors. The noise of one series hardly ever reaches it.
const BEYOND_NOISE: f64 = 4.5;
/// The maximum number of points of a change that add to its certainty. Further points don't count, because series also
/// wander slowly.
const MAX_COUNTED_POINTS: usize = 9;

/// A stretch in which a series left its usual level.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Shift {
    /// The points from the onset until the series returned to its level.
    pub(super) during: Range<usize>,
    /// The number of points that precede the shift and have a value.
    pub(super) baseline: usize,
    /// The mean before the shift.
    pub(super) before: f64,
    /// The mean during the shift.
    pub(super) after: f64,
    /// The difference of the means, in units of the series' own variation before the shift. It may be infinite.
    pub(super) surprise: f64,
}

impl Shift {
    /// Finds the largest shift near the point `anchor`. A shift that is `slack` points away gets a quarter of the
    /// weight. Returns `None` if the series doesn't change, or has fewer than `MIN_BASELINE` values before the change.
    pub(super) fn find(values: &[f64], anchor: usize, slack: usize) -> Option<Shift> {
        let level = median(&values[..anchor.min(values.len())]).or_else(|| median(values))?;
        let (peak, height) = peak(values, level, anchor, slack)?;
        let excess = |value: &f64| (value - level) / height - EDGE;
        let centre =
            peak.max_by(|a, b| or_lowest(excess(&values[*a])).total_cmp(&or_lowest(excess(&values[*b]))))?;
        let start = centre - reach(values[..centre].iter().rev().map(excess));
        let end = centre + 1 + reach(values[centre + 1..].iter().map(excess));
        // If the change fills most of the range, the median is the changed level. The stretch that was found is then
        // the time before the change, so use the points after it.
        let during = if present(&values[..start]).count() < MIN_BASELINE {
            end..values.len()
        } else {
            start..end
        };
        let baseline = &values[..during.start];
        let before = mean(baseline)?;
        let after = mean(&values[during.clone()])?;
        let difference = after - before;
        let is_change = difference.abs() > PRECISION * before.abs();
        let points_before = present(baseline).count();
        (is_change && points_before >= MIN_BASELINE).then(|| Shift {
            baseline: points_before,
            surprise: difference.abs() / noise(&baseline[..calm_len(baseline, difference)]),
            during,
            before,
            after,
        })
    }

    /// Whether noise would hardly produce such a change in any of `among` series. The test is needed because `find`
    /// finds some change in any noise.
    pub(super) fn is_beyond_noise(&self, among: usize) -> bool {
        let [before, during] =
            [self.baseline, self.during.len().min(MAX_COUNTED_POINTS)].map(|count| count as f64);
        // Raise the threshold so that the probability of a false positive is divided by the number of series
        // (Bonferroni correction).
        let squared = BEYOND_NOISE.powi(2) + 2.0 * (among.max(1) as f64).ln();
        // A short baseline may underestimate the noise. So add the first-order term by which the limit of Student's t
        // exceeds that of the normal distribution.
        let limit = squared.sqrt() * (1.0 + (squared + 1.0) / (4.0 * (before - 1.0)));
        self.surprise / (before.recip() + during.recip()).sqrt() >= limit
    }

    /// Whether the series keeps moving away from its level up to the point `at`, as memory usage does during a leak.
    pub(super) fn grows_until(&self, values: &[f64], at: usize) -> bool {
        if !self.during.contains(&at) {
            return false;
        }
        let part = &values[self.during.start..=at];
        let third = part.len() / 3;
        let means = [0, 1, 2].map(|nth| mean(&part[nth * third..(nth + 1) * third]));
        let [Some(first), Some(second), Some(last)] = means else {
            return false;
        };
        // The growth from one third to the next, relative to the mean height of the middle third. A straight line from
        // the onset has a gain of 2/3.
        let gain = |from: f64, to: f64| (to - from) / (second - self.before);
        third >= MIN_BASELINE && gain(first, second).min(gain(second, last)) > 1.0 / 6.0
    }

    /// Returns the correlation of the series with a rectangular pulse that lasts as long as this shift.
    pub(super) fn fit(&self, values: &[f64]) -> f64 {
        let step = (0..values.len()).map(|at| f64::from(self.during.contains(&at)));
        pearson(values.iter().copied().zip(step)).unwrap_or_default()
    }

    /// The size of the change as a share of the larger mean, from 0 to 1.
    pub(super) fn relative(&self) -> f64 {
        ((self.after - self.before).abs() / self.after.abs().max(self.before.abs())).min(1.0)
    }

    /// Returns the last point of the previous change, which is a stretch in which the series was clearly off its level.
    /// Only points at least `min_gap` before this shift are searched.
    pub(super) fn previous(&self, values: &[f64], min_gap: usize) -> Option<usize> {
        let baseline = &values[..self.during.start];
        let level = median(baseline)?;
        let deviations: Vec<f64> = baseline.iter().map(|value| (value - level).abs()).collect();
        // For normal noise, nine median absolute deviations are six standard deviations.
        let threshold = (9.0 * median(&deviations)?).max((self.after - level).abs() / 10.0);
        // A slow change leaves the level long before its onset, so don't mistake its lead-up for a previous change.
        let leads_up = |value: &&f64| (**value - level) * (self.after - level).signum() > threshold;
        let run_up = baseline.iter().rev().take_while(leads_up).count();
        let calm_len = calm_len(baseline, self.after - level).min(baseline.len() - run_up);
        let searched = calm_len.checked_sub(min_gap)?;
        let is_off = |run: &[f64]| run.iter().all(|deviation| *deviation > threshold);
        Some(deviations[..searched].windows(3).rposition(is_off)? + 2)
    }
}

/// Returns the window of points that deviates most from `level`, and its mean deviation. Windows near `anchor` are
/// preferred.
fn peak(values: &[f64], level: f64, anchor: usize, slack: usize) -> Option<(Range<usize>, f64)> {
    let mut sums = Vec::with_capacity(values.len() + 1);
    let mut sum = 0.0;
    sums.push(sum);
    sums.extend(values.iter().map(|value| {
        sum += if value.is_nan() { 0.0 } else { value - level };
        sum
    }));
    let mut best = 0.0;
    let mut found = None;
    for width in WIDTHS {
        let scale = (width as f64).sqrt().recip();
        for (start, (first, last)) in sums.iter().zip(sums.iter().skip(width)).enumerate() {
            let gain = (last - first).abs() * scale;
            if gain <= best {
                continue;
            }
            let distance = start
                .saturating_sub(anchor)
                .max(anchor.saturating_sub(start + width - 1));
            let gain = gain * nearness(distance, slack).powi(2);
            if gain > best {
                best = gain;
                found = Some(start..start + width);
            }
        }
    }
    let found = found?;
    let height = mean(&values[found.clone()])? - level;
    (height != 0.0).then_some((found, height))
}

/// Returns a weight that is 1 at distance 0, and 0.5 at the distance `slack`.
pub(super) fn nearness(distance: usize, slack: usize) -> f64 {
    1.0 / (1.0 + (distance as f64 / slack.max(1) as f64).powi(2))
}

/// Returns how many of the next points belong to a change. A point's *excess* is its deviation from the usual level, as
/// a share of the change's height, minus `EDGE`. The result is the count that maximizes the sum of the excesses.
fn reach(excesses: impl Iterator<Item = f64>) -> usize {
    let mut sum = 0.0;
    let mut best = 0.0;
    let mut reach = 0;
    for (at, excess) in excesses.enumerate().filter(|(_, excess)| !excess.is_nan()) {
        sum += excess;
        if sum > best {
            best = sum;
            reach = at + 1;
        } else if best - sum > GAP_POINTS * EDGE {
            break;
        }
    }
    reach
}

/// Returns the length of `baseline` without its last points, if they already move in the direction of `difference`.
/// Such points are the beginning of a gradual change.
fn calm_len(baseline: &[f64], difference: f64) -> usize {
    let is_rising = |two: &&[f64]| (two[1] - two[0]) * difference > 0.0;
    let rising = baseline.windows(2).rev().take_while(is_rising).count();
    baseline.len() - rising.min(baseline.len() / 2)
}

/// Returns the standard deviation, enlarged if successive points are strongly autocorrelated. The enlargement is needed
/// because a series that drifts or wanders ends up far from where it was without any event.
fn noise(values: &[f64]) -> f64 {
    let Some(mean) = mean(values) else {
        return f64::INFINITY;
    };
    let mut count = 0.0;
    let mut squares = 0.0;
    let mut products = 0.0;
    let mut previous = 0.0;
    for deviation in present(values).map(|value| value - mean) {
        count += 1.0;
        squares += deviation * deviation;
        products += deviation * previous;
        previous = deviation;
    }
    if squares == 0.0 {
        return 0.0;
    }
    // Autocorrelation inflates the variance of the mean, by the factor `inflation` for an autoregressive process. That
    // factor is already 3 for a rate, whose windows overlap by half, so it is divided by 3.
    let autocorrelation = (products / squares).min(0.999);
    let inflation = (1.0 + autocorrelation) / (1.0 - autocorrelation);
    (squares / count * (inflation / 3.0).max(1.0)).sqrt()
}

/// Returns Pearson's correlation over the points that both series have, or `None` if there are too few, or one series
/// is constant.
pub(super) fn correlation(a: &[f64], b: &[f64]) -> Option<f64> {
    pearson(a.iter().copied().zip(b.iter().copied()))
}

/// Whether the points lie on a sloping line, as those of a clock do.
pub(super) fn is_straight(values: &[f64]) -> bool {
    let over_time = values.iter().enumerate().map(|(at, value)| (at as f64, *value));
    pearson(over_time).is_some_and(|correlation| correlation.abs() > 0.995)
}

fn pearson(pairs: impl Iterator<Item = (f64, f64)>) -> Option<f64> {
    let mut pairs = pairs.filter(|(x, y)| !(x + y).is_nan());
    // Subtract the first pair before summing, so that large values with small differences don't lose their precision.
    let (x0, y0) = pairs.next()?;
    let mut count = 1;
    let mut sx = 0.0;
    let mut sy = 0.0;
    let mut sxx = 0.0;
    let mut syy = 0.0;
    let mut sxy = 0.0;
    for (x, y) in pairs.map(|(x, y)| (x - x0, y - y0)) {
        count += 1;
        sx += x;
        sy += y;
        sxx += x * x;
        syy += y * y;
        sxy += x * y;
    }
    let n = count as f64;
    let spread_x = (sxx - sx * sx / n).sqrt();
    let spread_y = (syy - sy * sy / n).sqrt();
    let varies = spread_x > PRECISION * x0.abs() && spread_y > PRECISION * y0.abs();
    let correlation = (sxy - sx * sy / n) / spread_x / spread_y;
    (count >= MIN_POINTS && varies).then(|| correlation.clamp(-1.0, 1.0))
}

/// Returns the moving average over the last `width` points, at each point that has a value.
pub(super) fn smoothed(values: &[f64], width: usize) -> Vec<f64> {
    let mut sum = 0.0;
    let mut count = 0.0;
    let means = values.iter().enumerate().map(|(at, value)| {
        if let Some(old) = at
            .checked_sub(width)
            .map(|old| values[old])
            .filter(|old| !old.is_nan())
        {
            sum -= old;
            count -= 1.0;
        }
        if value.is_nan() {
            return f64::NAN;
        }
        sum += value;
        count += 1.0;
        sum / count
    });
    means.collect()
}

/// Whether a series is not constant.
pub(super) fn varies(values: &[f64]) -> bool {
    let mut values = present(values);
    values
        .next()
        .is_some_and(|first| values.any(|value| (value - first).abs() > PRECISION * first.abs()))
}

/// The share of points that have a value.
pub(super) fn coverage(values: &[f64]) -> f64 {
    present(values).count() as f64 / values.len().max(1) as f64
}

/// Returns a copy of `values` in which the missing values at the start are replaced by 0. Later missing values stay,
/// because they are gaps in the samples.
pub(super) fn zero_before_first(values: &[f64]) -> Vec<f64> {
    let mut values = values.to_vec();
    let leading = values.iter_mut().take_while(|value| value.is_nan());
    leading.for_each(|value| *value = 0.0);
    values
}

/// Returns a copy of `values` in which all points outside of `part` are missing.
pub(super) fn only(values: &[f64], part: Range<usize>) -> Vec<f64> {
    let mut values = values.to_vec();
    values[..part.start].fill(f64::NAN);
    values[part.end..].fill(f64::NAN);
    values
}

fn or_lowest(value: f64) -> f64 {
    if value.is_nan() { f64::NEG_INFINITY } else { value }
}

fn present(values: &[f64]) -> impl Iterator<Item = f64> {
    values.iter().copied().filter(|value| !value.is_nan())
}

/// The mean of the points that have a value.
pub(super) fn mean(values: &[f64]) -> Option<f64> {
    let (count, sum) = present(values).fold((0, 0.0), |(count, sum), value| (count + 1, sum + value));
    (count > 0).then(|| sum / f64::from(count))
}

fn median(values: &[f64]) -> Option<f64> {
    Some(quantile::quantile(
        &mut quantile::present(values.iter().copied()),
        0.5,
    ))
    .filter(|median| !median.is_nan())
}
