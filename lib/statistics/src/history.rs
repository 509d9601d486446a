//! The history with which a series is compared: two weeks of its values, taken at times that are multiples of five
//! minutes.
//!
//! Such a time is a *point*. Points are numbered from the Unix epoch. They don't depend on the steps of a query, so a
//! value has the same score at every zoom level.

use crate::is_usable;
use crate::quantile::{median, present};

/// The time between two points, in milliseconds.
pub const POINT_MS: i64 = 300_000;
/// The number of points in an hour.
pub const HOUR: usize = 12;
/// The number of points in a day.
pub const DAY: usize = 24 * HOUR;
/// The number of points in a week.
pub const WEEK: usize = 7 * DAY;
/// The number of points in a history. Two weeks contain each weekday twice, and fit within the default retention.
pub const HISTORY: usize = 2 * WEEK;
/// The number of points for which one fit is used. A longer period makes fitting cheaper, but delays the reaction to a
/// new level.
pub const PERIOD: usize = 2 * HOUR;
/// The number of points between the end of a history and the start of the period for which it is used. This gap lets
/// late samples arrive, and lets the next period's fit be computed before it is needed.
pub const LAG: usize = 9;
/// The maximum distance from the start of a history to a time for which it is used, in milliseconds.
pub const REACH_MS: i64 = (HISTORY + LAG + PERIOD) as i64 * POINT_MS;
/// The maximum number of points for which a value of a sparse series is carried forward: an hour, plus one point for
/// jitter.
const MAX_HOLD: usize = HOUR + 1;
/// The number of recent points that are used in addition to the history. They end at the time of a query's step.
pub const RECENT: usize = MAX_HOLD + 2;
/// The minimum number of values in a history. In addition, the oldest value must be at least a day old.
pub const MIN_VALUES: usize = 12;

/// The last point at or before a time in Unix milliseconds.
pub fn point_at(time_ms: i64) -> i64 {
    time_ms.div_euclid(POINT_MS)
}

/// Returns the end (exclusive) of the history that applies at a time in Unix milliseconds. It advances once per
/// [`PERIOD`].
pub fn end_at(time_ms: i64) -> i64 {
    let point = point_at(time_ms);
    point - point.rem_euclid(PERIOD as i64) - LAG as i64
}

/// Two weeks of values, in which NaN marks a gap. The boundaries of days, and of the parts of a day, are counted back
/// from the end of the history.
pub(crate) struct History {
    pub(crate) values: Vec<f64>,
    /// The point after the last value.
    pub(crate) end: i64,
    /// The number of points for which a value is carried forward. It is above 1 for a series that has fewer samples
    /// than there are points.
    pub(crate) hold: usize,
}

impl History {
    /// Creates the history that ends before the point `end`. Returns `None` if there are fewer than `MIN_VALUES`
    /// values, or if the oldest value is less than a day old.
    pub(crate) fn new(points: &[f64], end: i64) -> Option<History> {
        let mut values = vec![f64::NAN; HISTORY];
        for (value, point) in values.iter_mut().rev().zip(points.iter().rev()) {
            *value = if is_usable(*point) { *point } else { f64::NAN };
        }
        let known = || (0..HISTORY).filter(|at| !values[*at].is_nan());
        let first = known().next().filter(|first| HISTORY - first >= DAY)?;
        let count = known().count();
        if count < MIN_VALUES {
            return None;
        }
        let hold = if count == HISTORY - first {
            1
        } else {
            hold(&Vec::from_iter(known()))
        };
        if hold > 1 {
            for (at, value) in Vec::from_iter(known().map(|at| (at, values[at]))) {
                values[at..HISTORY.min(at + hold)].fill(value);
            }
        }
        Some(History { values, end, hold })
    }

    /// Whether no value is below zero, as is the case for counts, rates and sizes.
    pub(crate) fn is_never_negative(&self) -> bool {
        !self.values.iter().any(|value| *value < 0.0)
    }
}

/// Returns the number of points for which a value is carried forward. That is about the 90th percentile of the
/// distances between consecutive values. `known` lists the points that have values.
fn hold(known: &[usize]) -> usize {
    let mut distances = [0usize; MAX_HOLD + 1];
    for pair in known.windows(2) {
        distances[(pair[1] - pair[0]).min(MAX_HOLD)] += 1;
    }
    let is_enough = |hold: &usize| distances[..=*hold].iter().sum::<usize>() > (known.len() - 2) * 9 / 10;
    (1..MAX_HOLD).find(is_enough).unwrap_or(MAX_HOLD)
}

/// Returns the median of the newest `DAY` values, not counting gaps.
pub(crate) fn level(values: &[f64]) -> f64 {
    let known = values.iter().rev().copied().filter(|value| !value.is_nan());
    median(&mut present(known.take(DAY)))
}

/// Returns the newest usable value among the last `hold` of the `recent` values.
pub(crate) fn held(recent: &[f64], hold: usize) -> Option<f64> {
    let mut latest = recent.iter().rev().take(hold).copied();
    latest.find(|value| is_usable(*value))
}
