//! Forecasts.

use quorate_statistics::fit::{Fitted, Model};
use quorate_statistics::history::{POINT_MS, RECENT};

use crate::support::{D, cycle, fit, noise};

/// How far the forecast at a point is from what comes `ahead` points later.
fn error(series: impl Fn(i64) -> f64, point: i64, ahead: i64) -> f64 {
    let Fitted::Trend(trend) = fit(Model::Trend, &series, point).unwrap().fitted else {
        panic!("no trend")
    };
    let recent = Vec::from_iter((point + 1 - RECENT as i64..=point).map(&series));
    let forecast = trend.forecast(point * POINT_MS, series(point), &recent, ahead as f64 * 300.0);
    (forecast.unwrap() - series(point + ahead)).abs()
}

/// Loses 20 a day, with a daily cycle that is larger than that.
fn disk(point: i64) -> f64 {
    500.0 - 20.0 * point as f64 / D as f64 + 30.0 * cycle(point) + 0.2 * noise(point)
}

#[test]
fn follows_a_filling_disk_through_its_cycle() {
    for point in (0..D).step_by(41) {
        for ahead in [12, 48, 200, D, 3 * D] {
            assert!(error(disk, point, ahead) < 1.5, "{point} {ahead}");
        }
    }
}

#[test]
fn a_cleanup_misleads_for_ten_minutes() {
    let cleaned = |point| disk(point) + if point >= 100 { 300.0 } else { 0.0 };
    for point in (102..8 * D).step_by(67) {
        let error = error(cleaned, point, 3 * D);
        assert!(error < 3.0, "{point}: {error}");
    }
    assert_eq!(error(|point| if point < 0 { 5.0 } else { 9.0 }, 2, 3 * D), 0.0);
}

#[test]
fn a_burst_is_not_extrapolated() {
    let series =
        |point| 100.0 + 40.0 * cycle(point) + noise(point) + if (0..6).contains(&point) { 80.0 } else { 0.0 };
    for ahead in [48, D, 3 * D] {
        assert!(error(series, 5, ahead) < 4.0, "{ahead}");
    }
}

#[test]
fn growth_that_has_stopped_for_a_day_is_not_extrapolated() {
    let stopped = |point: i64| 10.0 - 8.0 * point.min(0) as f64 / D as f64 + 0.05 * noise(point);
    for point in (D + 24..5 * D).step_by(67) {
        assert!(error(stopped, point, 3 * D) < 5.0, "{point}");
    }
}
