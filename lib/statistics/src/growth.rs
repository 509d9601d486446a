//! Growth that depends on the weekday, such as that of a disk which fills on working days.
//!
//! A *part* is a fixed slice of a day, for which the series has one value: the median of its points.

use crate::pattern::{self, SimilarDays};
use crate::quantile::{median, present, quantile};

/// A change that is less than this share of a reference change counts as no change.
const NO_CHANGE: f64 = 0.25;
/// Growth depends on the weekday if one day's growth is less than this share of the mean.
const SLOW_DAY: f64 = 0.6;
/// The number of days that show whether growth has stopped. Of the days on which growth was expected, this many of the
/// most recent ones are examined. Growth counts as stopped if the series grew on none of them. Three days allow for two
/// holidays in a row.
const LAST_DAYS: usize = 3;

/// Returns the cumulative growth at each part of the coming week, predicted from the `parts` of two weeks. Returns
/// `None` unless the series moves in one direction, does so much more slowly on some weekdays, and its growth is too
/// large to be chance. The earlier week must not contradict that pattern. `has_slope` says whether the last days all
/// grew by about the same amount.
pub(crate) fn by_weekday(parts: &[f64], has_slope: bool) -> Option<Vec<f64>> {
    let day = parts.len() / 14;
    // Measure each day's values relative to the day's start, so that a cleanup of the disk distorts only one day.
    let start = |part: usize| parts[(part - part % day).saturating_sub(1)];
    let within_day = Vec::from_iter(parts.iter().enumerate().map(|(part, value)| value - start(part)));
    let typical = |part: usize| {
        let typical = SimilarDays::of(&within_day, part).typical();
        let last = within_day[7 * day + part];
        // If this weekday has no value in the earlier week, the two adjacent days outweigh its only value in `typical`.
        // That would hide that growth pauses on this weekday. So the last week's value is used instead if it is closer
        // to zero.
        if within_day[part].is_nan() && last.abs() < typical.abs() {
            last
        } else {
            typical
        }
    };
    let last_part = |number: usize| (number + 1) * day - 1;
    let actual: [f64; 14] = std::array::from_fn(|number| within_day[last_part(number)]);
    let typical_days: [f64; 7] = std::array::from_fn(|weekday| typical(last_part(weekday)));
    let expected = without_holidays(typical_days, &actual);
    let mean = typical_days.iter().sum::<f64>() / 7.0;
    let slowest = |days: [f64; 7]| days.iter().fold(f64::NAN, |min, one| min.min(one / mean));
    if !(slowest(typical_days) > -NO_CHANGE && slowest(expected) < SLOW_DAY) {
        return None;
    }
    if !stands_out(mean, &within_day) {
        return None;
    }
    let speeds = |days: std::ops::Range<usize>| {
        let growing = days
            .rev()
            .filter(|number| expected[number % 7] / mean > NO_CHANGE);
        present(growing.map(|number| actual[number] / expected[number % 7]))
    };
    let mut latest = speeds(7..14);
    let goes_on = latest.iter().take(LAST_DAYS).any(|speed| *speed > NO_CHANGE);
    latest.retain(|speed| *speed > NO_CHANGE);
    let speed = if goes_on { median(&mut latest) } else { 0.0 };
    // Check that the earlier week shows growth too. In the last week alone, growth that began some days ago looks like
    // growth that pauses on some weekdays. Day 0 is skipped, because its starting value isn't in the history.
    let mut earlier = speeds(1..7);
    earlier.retain(|speed| *speed > -NO_CHANGE);
    let has_repeated = earlier.iter().any(|speed| *speed > NO_CHANGE) || (earlier.is_empty() && !has_slope);
    let grown = |part: usize| {
        let weekday = part / day;
        let share = (part % day + 1) as f64 / day as f64;
        let unevenly = typical(part) - share * typical_days[weekday];
        let today = share * expected[weekday] + if unevenly.is_nan() { 0.0 } else { unevenly };
        speed * (expected[..weekday].iter().sum::<f64>() + today)
    };
    (has_repeated && speed.is_finite()).then(|| (0..7 * day).map(grown).collect())
}

/// Whether a daily growth is too large to be chance. It must be either a substantial share of the series' range within
/// a day, or larger than the usual difference between days.
fn stands_out(growth: f64, within_day: &[f64]) -> bool {
    let furthest = |day: &[f64]| day.iter().fold(f64::NAN, |max, one| max.max(one.abs()));
    let reach = median(&mut present(
        within_day.chunks(within_day.len() / 14).map(furthest),
    ));
    let errors = || {
        let pairs = pattern::from_other_days(within_day).into_iter().zip(within_day);
        present(pairs.map(|(usual, value)| (value - usual).abs()))
    };
    growth.abs() > NO_CHANGE * reach || growth.abs() > quantile(&mut errors(), 0.75)
}

/// Returns the expected change on each weekday, corrected for holidays. If a weekday typically grows slowly but grew
/// faster in either week, the faster growth is expected, up to the typical growth of the fastest weekday.
fn without_holidays(typical: [f64; 7], actual: &[f64; 14]) -> [f64; 7] {
    let sign = typical.iter().sum::<f64>().signum();
    let fastest = typical.iter().fold(0.0, |max: f64, one| max.max(sign * one));
    std::array::from_fn(|weekday| {
        let usual = sign * typical[weekday];
        let grown = (sign * actual[weekday]).max(sign * actual[weekday + 7]);
        sign * if usual < SLOW_DAY * fastest {
            grown.clamp(usual, fastest)
        } else {
            usual
        }
    })
}
