//! Forecasts.

use quorate_statistics::fit::{Fitted, Model};
use quorate_statistics::history::{POINT_MS, RECENT};

use crate::support::{D, cycle, fit, noise, office, weekday};

/// Returns the error of the forecast that is made at `point` for `ahead` points later.
fn error(series: impl Fn(i64) -> f64, point: i64, ahead: i64) -> f64 {
    (forecast(&series, point, ahead) - series(point + ahead)).abs()
}

fn forecast(series: impl Fn(i64) -> f64, point: i64, ahead: i64) -> f64 {
    let Fitted::Trend(trend) = fit(Model::Trend, &series, point).unwrap().fitted else {
        panic!("no trend")
    };
    let recent = Vec::from_iter((point + 1 - RECENT as i64..=point).map(&series));
    let forecast = trend.forecast(point * POINT_MS, series(point), &recent, ahead as f64 * 300.0);
    forecast.unwrap()
}

/// A disk's free space, which falls by 20 a day and has a daily cycle that is larger than that.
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

/// A series that has no values before a point.
fn since(first: i64, series: impl Fn(i64) -> f64) -> impl Fn(i64) -> f64 {
    move |point| if point < first { f64::NAN } else { series(point) }
}

#[test]
fn knows_the_weekend_after_eight_days() {
    for point in (0..7 * D).step_by(53) {
        for (days, ahead) in [(8, D), (15, 48), (15, D), (15, 3 * D)] {
            let error = error(since(point - days * D, office), point, ahead);
            assert!(error < 120.0, "{point} {days} {ahead}: {error}");
        }
    }
}

/// A disk's free space, which falls by 10 between 8 and 18 o'clock of each working day.
fn office_disk(point: i64) -> f64 {
    let (day, time) = weekday(point);
    let week = point.div_euclid(7 * D);
    let today = if day < 5 {
        (time - 96).clamp(0, 120) as f64 / 120.0
    } else {
        0.0
    };
    500.0 - 10.0 * ((5 * week + day.min(5)) as f64 + today) + 0.02 * noise(point)
}

#[test]
fn follows_growth_that_pauses_on_weekends() {
    for point in (0..7 * D).step_by(31) {
        for ahead in [48, D, 3 * D, 10 * D] {
            let error = error(office_disk, point, ahead);
            assert!(error < 0.7, "{point} {ahead}: {error}");
        }
    }
}

#[test]
fn growth_on_working_days_survives_a_cleanup_holidays_and_varying_days() {
    let during = |days: std::ops::Range<i64>, point: i64| {
        office_disk(point.clamp(days.start * D, days.end * D)) - office_disk(days.start * D)
    };
    let cleaned = |point| office_disk(point) + if point > 2 * D + 100 { 200.0 } else { 0.0 };
    let holiday = |point| office_disk(point) - during(3..5, point);
    let varying = |point: i64| {
        (-14..22)
            .map(|day| (1.0 + 0.15 * noise(day)) * during(day..day + 1, point))
            .sum()
    };
    for point in (5 * D..18 * D).step_by(61) {
        for (name, series) in [
            ("cleanup", &cleaned as &dyn Fn(i64) -> f64),
            ("holiday", &holiday),
            ("varying", &varying),
        ] {
            let error = error(series, point, 3 * D);
            assert!(error < 8.0, "{name} {point}: {error}");
        }
    }
}

#[test]
fn growth_on_working_days_ends_three_of_them_after_it_has_stopped() {
    for point in (3 * D + 24..15 * D).step_by(61) {
        let error = error(|point| office_disk(point.min(0)), point, 3 * D);
        assert!(error < 5.0, "{point}: {error}");
    }
}

#[test]
fn growth_that_began_three_days_ago_is_extrapolated() {
    for swing in [0.0, 30.0] {
        let series = |point: i64| {
            500.0 - 5.0 * point.max(0) as f64 / D as f64 + swing * cycle(point) + 0.1 * noise(point)
        };
        for point in (3 * D + 48..15 * D).step_by(61) {
            for first in [-15 * D, -2 * D] {
                let error = error(since(first, series), point, 3 * D);
                assert!(error < 6.0, "{swing} {first} {point}: {error}");
            }
        }
    }
}

#[test]
fn only_a_declining_series_is_forecast_below_zero() {
    let outage = |point| if point < 144 { office(point) - 80.0 } else { 0.0 };
    assert!((1..=D).all(|ahead| forecast(outage, 150, ahead) >= 0.0));
    assert!(forecast(|point| office_disk(point) - 475.0, 216, 3 * D) < -14.0);
}

#[test]
fn growth_on_working_days_is_never_forgotten_by_a_series_of_eight_days() {
    for (days, cleanup) in [(8, 0.0), (9, 0.0), (8, 30.0), (10, 30.0), (10, 60.0)] {
        let series = |point| {
            office_disk(point) + 0.1 * noise(point + 1) + if point > -3 * D + 150 { cleanup } else { 0.0 }
        };
        for point in (0..4 * D).step_by(24) {
            let above = forecast(since(-days * D, series), point, 3 * D) - series(point + 3 * D);
            // The bound allows for one day's growth, because the cleanup hides how much the series grows on that
            // weekday.
            assert!(above < 11.0, "{days} {cleanup} {point}: {above}");
        }
    }
}
