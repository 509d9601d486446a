//! What is unusual, and what isn't.

use std::ops::Range;

use quorate_statistics::MAX_SCORE;
use quorate_statistics::band::Band;
use quorate_statistics::fit::{Fitted, Model};
use quorate_statistics::history::POINT_MS;

use crate::support::{D, cycle, fit, noise};

fn band(series: impl Fn(i64) -> f64, point: i64) -> Option<Band> {
    match fit(Model::Band, series, point)?.fitted {
        Fitted::Band(band) => Some(band),
        Fitted::Trend(_) => None,
    }
}

/// The points at which an alert with `for: 15m` fires.
fn firing(series: impl Fn(i64) -> f64, points: Range<i64>) -> Vec<i64> {
    let (mut firing, mut run) = (Vec::new(), 0);
    for hour in points.step_by(12) {
        let band = band(&series, hour).unwrap();
        for point in hour..hour + 12 {
            let score = band.score(point * POINT_MS, series(point)).unwrap();
            run = if score.abs() > 1.0 { run + 1 } else { 0 };
            firing.extend((run > 3).then_some(point));
        }
    }
    firing
}

fn traffic(point: i64) -> f64 {
    100.0 + 40.0 * cycle(point) + 3.0 * noise(point)
}

#[test]
fn only_an_incident_fires() {
    for factor in [0.3, 1.6] {
        let series = |point| traffic(point) * if (400..410).contains(&point) { factor } else { 1.0 };
        assert_eq!(firing(series, 0..2 * D), Vec::from_iter(403..410), "{factor}");
    }
}

#[test]
fn the_load_of_the_night_is_unusual_at_noon_and_the_reverse() {
    let office = |point: i64| {
        noise(point)
            + if (96..204).contains(&point.rem_euclid(D)) {
                100.0
            } else {
                5.0
            }
    };
    for (from, value) in [(144, 5.0), (24, 100.0)] {
        let series = |point| {
            if (from..from + 6).contains(&point) {
                value
            } else {
                office(point)
            }
        };
        assert_eq!(firing(series, 0..D), Vec::from_iter(from + 3..from + 6));
    }
}

#[test]
fn the_band_ends_where_the_score_is_one() {
    let (band, time_ms) = (band(traffic, 72).unwrap(), 72 * POINT_MS);
    assert!((band.expected(time_ms) - 140.0).abs() < 3.0);
    assert_eq!(band.score(time_ms, band.expected(time_ms)), Some(0.0));
    assert!((band.score(time_ms, band.upper(time_ms)).unwrap() - 1.0).abs() < 1e-12);
    assert!((band.score(time_ms, band.lower(time_ms)).unwrap() + 1.0).abs() < 1e-12);
}

#[test]
fn daylight_saving_time_fires_nothing() {
    for (shift, fires) in [(12, false), (-12, false), (36, true)] {
        let series = |point: i64| {
            let local = point + if point >= 0 { shift } else { 0 };
            let nightly_job = if (50..62).contains(&local.rem_euclid(D)) {
                500.0
            } else {
                0.0
            };
            100.0 + 10.0 * cycle(local) + nightly_job + noise(point)
        };
        assert_eq!(!firing(series, 0..5 * D).is_empty(), fires, "{shift}");
    }
}

#[test]
fn a_new_level_is_unusual_for_half_a_day() {
    let firing = firing(
        |point| noise(point) + if point < 0 { 100.0 } else { 200.0 },
        0..2 * D,
    );
    assert_eq!(firing, Vec::from_iter(3..13 * 12));
}

#[test]
fn constant_series_have_finite_scores() {
    let scores =
        |level: f64, values: [f64; 3]| values.map(|value| band(|_| level, 0).unwrap().score(0, value));
    assert_eq!(
        scores(50.0, [50.0, 50.5, 45.0]),
        [Some(0.0), Some(0.5), Some(-5.0)]
    );
    assert_eq!(
        scores(0.0, [0.0, 1e-9, f64::NAN]),
        [Some(0.0), Some(MAX_SCORE), None]
    );
}

#[test]
fn a_fit_needs_a_day_and_twelve_values() {
    let since = |first: i64, every: i64| {
        band(
            |point| {
                if point >= first && point % every == 0 {
                    1.0
                } else {
                    f64::NAN
                }
            },
            8,
        )
        .is_some()
    };
    assert!(since(-8 - D, 1) && !since(-7 - D, 1));
    assert!(since(-1200, 100) && !since(-1199, 100));
}

#[test]
fn gaps_and_extreme_values_leave_the_rest() {
    for odd in [f64::NAN, f64::INFINITY, f64::MIN] {
        let series = |point| {
            if point % 17 == 0 || (-3 * D..-D).contains(&point) {
                odd
            } else {
                traffic(point)
            }
        };
        let band = band(series, 0).unwrap();
        assert!((105.0..135.0).contains(&band.upper(0)), "{odd}");
    }
    let huge = |point: i64| 1e300 * noise(point).signum();
    assert!(band(huge, 0).unwrap().upper(0).is_finite());
    assert!(fit(Model::Trend, huge, 0).is_some());
}
