//! Whether a series repeats from day to day, or from week to week.

use crate::history::{DAY, HOUR, WEEK};
use crate::quantile::{median, present, quantile};

const DAY_HOURS: usize = DAY / HOUR;
const WEEK_HOURS: usize = WEEK / HOUR;
/// A series counts as repeating if it differs from its values of a day or a week earlier by less than this share of its
/// swing.
const MAX_CHANGE: f64 = 0.5;
/// A swing of less than this share of the values is only rounding error.
const MIN_SWING: f64 = 1e-6;

/// Returns the *swing* of a history, or `None` if it doesn't repeat. A day's swing is the mean distance of its hourly
/// means from their mean. The result is the median over the days of the last week.
pub(crate) fn swing(values: &[f64]) -> Option<f64> {
    // Use hourly means, so that noise doesn't hide a rhythm.
    let hours: Vec<f64> = values
        .chunks(HOUR)
        .map(|hour| mean(hour.iter().copied()))
        .collect();
    let days = || (WEEK_HOURS..hours.len()).step_by(DAY_HOURS);
    let change = |first: usize, count: usize| {
        let pairs = hours[first..first + count].iter().zip(&hours[first - count..]);
        mean(pairs.map(|(value, earlier)| (value - earlier).abs()))
    };
    let daily_swing = median(&mut present(
        days().map(|first| spread(&hours[first..][..DAY_HOURS])),
    ));
    // Take a low quantile. Even in a series that repeats, many days differ from the day before, because one of the two
    // is a weekend day or a holiday.
    let daily_change = quantile(
        &mut present(days().map(|first| change(first, DAY_HOURS))),
        1.0 / 3.0,
    );
    let week = &hours[WEEK_HOURS..];
    let weekly_change = change(WEEK_HOURS, WEEK_HOURS);
    let rounding = MIN_SWING * week.iter().fold(0.0, |max: f64, hour| max.max(hour.abs()));
    let is_small = |change: f64, swing: f64| swing > rounding && change < MAX_CHANGE * swing;
    let repeats = is_small(daily_change, daily_swing) || is_small(weekly_change, spread(week));
    repeats.then_some(daily_swing)
}

/// The mean distance of values from their mean.
fn spread(values: &[f64]) -> f64 {
    let middle = mean(values.iter().copied());
    mean(values.iter().map(|value| (value - middle).abs()))
}

/// Returns the mean of the values that are not NaN, or NaN if more than half of the values are NaN.
fn mean(values: impl ExactSizeIterator<Item = f64>) -> f64 {
    let all = values.len();
    let known = values.filter(|value| !value.is_nan());
    let (sum, count) = known.fold((0.0, 0usize), |(sum, count), value| (sum + value, count + 1));
    if 2 * count < all {
        f64::NAN
    } else {
        sum / count as f64
    }
}
