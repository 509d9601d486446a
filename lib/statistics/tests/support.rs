//! Test series, defined as functions from a point to a value.

use quorate_statistics::fit::{Fit, Model};
use quorate_statistics::history::{DAY, HISTORY, POINT_MS, end_at};
use quorate_statistics::scattered;

/// The number of points in a day.
pub(crate) const D: i64 = DAY as i64;

/// Roughly normal noise with a standard deviation of 1.
pub(crate) fn noise(seed: i64) -> f64 {
    let uniform =
        |part: u64| scattered((seed as u64).wrapping_mul(3).wrapping_add(part)) as f64 / u64::MAX as f64;
    2.0 * (uniform(1) + uniform(2) + uniform(3) - 1.5)
}

/// A daily cycle between -1 and 1.
pub(crate) fn cycle(point: i64) -> f64 {
    (point as f64 / D as f64 * std::f64::consts::TAU).sin()
}

/// Returns the weekday of a point, where 0 is Monday, and the point's position within that day.
pub(crate) fn weekday(point: i64) -> (i64, i64) {
    (point.div_euclid(D).rem_euclid(7), point.rem_euclid(D))
}

/// A load of 100 at night, which rises to 1,000 at noon on working days and to 200 on weekends.
pub(crate) fn office(point: i64) -> f64 {
    let (day, time) = weekday(point);
    let hump = cycle(time - D / 4).max(0.0);
    (100.0 + hump * if day < 5 { 900.0 } else { 100.0 }) * (1.0 + 0.03 * noise(point))
}

/// The fit that applies at a point.
pub(crate) fn fit(model: Model, series: impl Fn(i64) -> f64, point: i64) -> Option<Fit> {
    let end = end_at(point * POINT_MS);
    Fit::new(
        model,
        &Vec::from_iter((end - HISTORY as i64..end).map(series)),
        end,
    )
}
