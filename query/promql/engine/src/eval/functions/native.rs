//! The arithmetic of native histograms: quantiles, fractions, moments.

use quorate_series::{Histogram, histogram::Bucket};

use crate::ast::functions::HistogramFunction;
use crate::eval::annotate::NanObservations;
use crate::eval::kahan::Sum;

/// Returns the implementation of a function of one histogram.
pub(super) fn of_one_histogram(function: HistogramFunction) -> fn(&Histogram) -> f64 {
    match function {
        HistogramFunction::Count => |histogram| histogram.count,
        HistogramFunction::Sum => |histogram| histogram.sum,
        HistogramFunction::Avg => |histogram| histogram.sum / histogram.count,
        HistogramFunction::Stdvar => variance,
        HistogramFunction::Stddev => |histogram| variance(histogram).sqrt(),
    }
}

/// Returns the variance, assuming that each observation lies in the middle of its bucket.
fn variance(histogram: &Histogram) -> f64 {
    let mean = histogram.sum / histogram.count;
    let mut squares = Sum::default();
    for bucket in histogram.ascending().filter(|bucket| bucket.count != 0.0) {
        let value = if histogram.uses_custom_buckets() {
            (bucket.upper + bucket.lower) / 2.0
        } else if bucket.lower <= 0.0 && bucket.upper >= 0.0 {
            0.0
        } else {
            let middle = (bucket.upper * bucket.lower).sqrt();
            if bucket.upper < 0.0 { -middle } else { middle }
        };
        let delta = value - mean;
        squares.add(bucket.count * delta * delta);
    }
    squares.total() / histogram.count
}

/// Adjusts a bucket that spans zero. If the histogram has only positive buckets, the lower bound becomes zero. If it
/// has only negative buckets, the upper bound becomes zero. Custom buckets all count as positive.
fn one_sided(histogram: &Histogram, mut bucket: Bucket) -> Bucket {
    if histogram.negative_buckets.is_empty() && !histogram.positive_buckets.is_empty() {
        bucket.lower = 0.0;
    } else if histogram.positive_buckets.is_empty() && !histogram.negative_buckets.is_empty() {
        bucket.upper = 0.0;
    }
    bucket
}

const NO_BUCKET: Bucket = Bucket {
    lower: 0.0,
    upper: 0.0,
    lower_inclusive: false,
    upper_inclusive: false,
    count: 0.0,
};

/// Returns the φ-quantile of the observations, and how NaN observations affect it. Within a bucket, observations are
/// assumed to be spread evenly on a logarithmic scale. Within the zero bucket and custom buckets, the scale is linear.
pub(super) fn quantile(phi: f64, histogram: &Histogram) -> (f64, Option<NanObservations>) {
    if phi < 0.0 {
        return (f64::NEG_INFINITY, None);
    }
    if phi > 1.0 {
        return (f64::INFINITY, None);
    }
    if histogram.count == 0.0 || phi.is_nan() {
        return (f64::NAN, None);
    }
    // NaN observations are included in the total count but are in no bucket, as if they were above all other values. So
    // if there are any, ranks must be counted from below.
    let has_nan = histogram.sum.is_nan();
    let from_below = has_nan || phi < 0.5;
    let (mut rank, (bucket, count)) = if from_below {
        let rank = phi * histogram.count;
        (rank, bucket_at(rank, histogram.ascending()))
    } else {
        let rank = (1.0 - phi) * histogram.count;
        (rank, bucket_at(rank, histogram.descending()))
    };
    let mut bucket = bucket.unwrap_or(NO_BUCKET);
    if histogram.uses_custom_buckets() {
        if bucket.lower == f64::NEG_INFINITY {
            if bucket.upper <= 0.0 {
                return (bucket.upper, None);
            }
            bucket.lower = 0.0;
        } else if bucket.upper == f64::INFINITY {
            return (bucket.lower, None);
        }
    } else if bucket.lower < 0.0 && bucket.upper > 0.0 {
        bucket = one_sided(histogram, bucket);
    }
    let count = count.min(histogram.count);
    if count < rank {
        if has_nan {
            return (f64::NAN, Some(NanObservations::QuantileIsNan));
        }
        // Rounding has put the rank beyond the last bucket, so return that bucket's upper bound.
        return (bucket.upper, None);
    }
    let effect = holds_nan(histogram).then_some(NanObservations::QuantileIsSkewed);
    if from_below {
        rank -= count - bucket.count;
    } else {
        rank = count - rank;
    }
    let share = rank / bucket.count;
    if histogram.uses_custom_buckets() || (bucket.lower <= 0.0 && bucket.upper >= 0.0) {
        return (bucket.lower + (bucket.upper - bucket.lower) * share, effect);
    }
    let log_lower = bucket.lower.abs().log2();
    let log_upper = bucket.upper.abs().log2();
    let value = if bucket.lower > 0.0 {
        (log_lower + (log_upper - log_lower) * share).exp2()
    } else {
        -(log_upper + (log_lower - log_upper) * (1.0 - share)).exp2()
    };
    (value, effect)
}

/// Returns the bucket that holds the observation of this rank, or the last bucket if there is no such observation. Also
/// returns the cumulative count up to and including the returned bucket.
fn bucket_at(rank: f64, buckets: impl Iterator<Item = Bucket>) -> (Option<Bucket>, f64) {
    let mut last = None;
    let mut count = 0.0;
    for bucket in buckets {
        last = Some(bucket);
        if bucket.count == 0.0 {
            continue;
        }
        count += bucket.count;
        if count >= rank {
            break;
        }
    }
    (last, count)
}

/// Returns the number of observations in all buckets, which excludes NaN observations.
fn in_buckets(histogram: &Histogram) -> f64 {
    histogram
        .ascending()
        .fold(0.0, |count, bucket| count + bucket.count)
}

/// Whether NaN is among the observations. A sum that is NaN doesn't prove it: the sum of +Inf and -Inf is NaN too.
fn holds_nan(histogram: &Histogram) -> bool {
    histogram.sum.is_nan() && in_buckets(histogram) < histogram.count
}

/// Returns the fraction of the observations between two values, and how NaN observations affect it.
pub(super) fn fraction(lower: f64, upper: f64, histogram: &Histogram) -> (f64, Option<NanObservations>) {
    if histogram.count == 0.0 || lower.is_nan() || upper.is_nan() {
        return (f64::NAN, None);
    }
    if lower >= upper {
        return (0.0, None);
    }
    let mut rank = 0.0;
    let mut lower_rank = None;
    let mut upper_rank = None;
    for mut bucket in histogram.ascending() {
        let reaches_zero = bucket.lower <= 0.0 && bucket.upper >= 0.0;
        if reaches_zero {
            bucket = one_sided(histogram, bucket);
        }
        let is_linear = reaches_zero || histogram.uses_custom_buckets();
        for (value, found) in [(lower, &mut lower_rank), (upper, &mut upper_rank)] {
            if found.is_some() {
                continue;
            }
            if bucket.lower >= value {
                *found = Some(rank);
            } else if bucket.upper > value {
                *found = Some(rank_within(&bucket, rank, value, is_linear));
            }
        }
        if lower_rank.is_some() && upper_rank.is_some() {
            break;
        }
        rank += bucket.count;
    }
    // Cap the ranks at the count of all buckets. Any observations beyond that are NaN, which lies in no range.
    let all = if histogram.sum.is_nan() {
        in_buckets(histogram)
    } else {
        histogram.count
    };
    let limited = |found: Option<f64>| found.map_or(all, |rank: f64| rank.min(all));
    (
        (limited(upper_rank) - limited(lower_rank)) / histogram.count,
        holds_nan(histogram).then_some(NanObservations::LeftOutOfFractions),
    )
}

/// Returns how many observations are below `value`, which lies within `bucket`. `rank` is the number of observations
/// below the bucket.
fn rank_within(bucket: &Bucket, rank: f64, value: f64, is_linear: bool) -> f64 {
    if is_linear {
        // A first custom bucket has no lower bound and can't be interpolated, so count all its observations.
        if bucket.lower == f64::NEG_INFINITY {
            return bucket.count;
        }
        // The operations are in Prometheus's order, because the last bits depend on it.
        return rank + bucket.count * ((value - bucket.lower) / (bucket.upper - bucket.lower));
    }
    let log_lower = bucket.lower.abs().log2();
    let log_upper = bucket.upper.abs().log2();
    let log_value = value.abs().log2();
    let share = if value > 0.0 {
        (log_value - log_lower) / (log_upper - log_lower)
    } else {
        1.0 - (log_value - log_upper) / (log_lower - log_upper)
    };
    rank + bucket.count * share
}

#[cfg(test)]
mod tests {
    use quorate_series::histogram::{CUSTOM_SCHEMA, Span};

    use super::*;

    fn exponential() -> Histogram {
        Histogram {
            count: 12.0,
            sum: 100.0,
            zero_threshold: 0.001,
            zero_count: 2.0,
            positive_spans: vec![Span { offset: 0, length: 5 }],
            positive_buckets: vec![2.0, 3.0, 0.0, 1.0, 4.0],
            ..Histogram::default()
        }
    }

    #[test]
    fn quantile_and_fraction_are_each_other_s_inverse() {
        let histogram = exponential();
        for phi in [0.05, 0.1, 0.3, 0.55, 0.8, 0.99] {
            let (value, _) = quantile(phi, &histogram);
            let (share, _) = fraction(f64::NEG_INFINITY, value, &histogram);
            assert!((share - phi).abs() < 1e-12, "{phi}: {value} {share}");
        }
        assert!((quantile(0.1, &histogram).0 - 0.0006).abs() < 1e-12);
        assert_eq!(quantile(1.0, &histogram).0, 16.0);
        assert!(quantile(0.5, &Histogram::default()).0.is_nan());
    }

    #[test]
    fn nan_is_above_all_and_reported() {
        let histogram = Histogram {
            count: 15.0,
            sum: f64::NAN,
            positive_spans: vec![Span { offset: 0, length: 1 }],
            positive_buckets: vec![12.0],
            ..Histogram::default()
        };
        let (value, effect) = quantile(0.81, &histogram);
        assert!(value.is_nan() && effect == Some(NanObservations::QuantileIsNan));
        assert_eq!(
            quantile(0.8, &histogram),
            (1.0, Some(NanObservations::QuantileIsSkewed))
        );
        assert_eq!(fraction(f64::NEG_INFINITY, f64::INFINITY, &histogram).0, 0.8);
    }

    #[test]
    fn a_sum_of_both_infinities_reports_no_nan() {
        let histogram = Histogram {
            sum: f64::NAN,
            ..custom(&[5.0, 10.0], &[1.0, 2.0, 1.0])
        };
        assert_eq!(quantile(0.5, &histogram), (7.5, None));
        assert_eq!(fraction(5.0, 7.5, &histogram), (0.25, None));
        let with_nan = Histogram {
            count: 5.0,
            ..histogram
        };
        assert_eq!(
            quantile(0.4, &with_nan),
            (7.5, Some(NanObservations::QuantileIsSkewed))
        );
        assert_eq!(
            fraction(5.0, f64::INFINITY, &with_nan),
            (0.6, Some(NanObservations::LeftOutOfFractions))
        );
    }

    fn custom(bounds: &[f64], counts: &[f64]) -> Histogram {
        Histogram {
            schema: CUSTOM_SCHEMA,
            count: counts.iter().sum(),
            sum: 5.0,
            custom_values: bounds.to_vec(),
            positive_spans: vec![Span {
                offset: 0,
                length: counts.len() as u32,
            }],
            positive_buckets: counts.to_vec(),
            ..Histogram::default()
        }
    }

    #[test]
    fn custom_buckets_around_zero_begin_there() {
        let around = custom(&[-2.0, 3.0], &[4.0, 4.0, 0.0]);
        assert_eq!(
            fraction(-5.0, 1.0, &around).0,
            (4.0 + 4.0 * (1.0 / 3.0) - 4.0) / 8.0
        );
        let above = custom(&[4.0, 10.0], &[6.0, 3.0, 3.0]);
        assert_eq!(fraction(1.0, 7.0, &above).0, 0.5);
        let uneven = custom(&[0.7], &[5.0, 0.0]);
        assert_eq!(fraction(0.0, 0.1, &uneven).0, 5.0 * (0.1 / 0.7) / 5.0);
    }

    #[test]
    fn custom_buckets_are_linear() {
        let histogram = custom(&[5.0, 10.0], &[1.0, 2.0, 1.0]);
        assert_eq!(quantile(0.5, &histogram).0, 7.5);
        assert_eq!(quantile(1.0, &histogram).0, 10.0);
        assert_eq!(fraction(5.0, 7.5, &histogram).0, 0.25);
        assert_eq!(of_one_histogram(HistogramFunction::Avg)(&histogram), 1.25);
    }
}
