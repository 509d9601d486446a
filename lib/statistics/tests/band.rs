//! Tests which values a band finds unusual, and which it doesn't.

use std::ops::Range;

use quorate_statistics::MAX_SCORE;
use quorate_statistics::band::Band;
use quorate_statistics::fit::{Fitted, Model};
use quorate_statistics::history::{PERIOD, POINT_MS};

use crate::support::{D, cycle, fit, noise, office, weekday};

fn band(series: impl Fn(i64) -> f64, point: i64) -> Option<Band> {
    match fit(Model::Band, series, point)?.fitted {
        Fitted::Band(band) => Some(band),
        Fitted::Trend(_) => None,
    }
}

/// The points at which an alert with `for: 15m` fires.
fn firing(series: impl Fn(i64) -> f64, points: Range<i64>) -> Vec<i64> {
    let mut firing = Vec::new();
    let mut run = 0;
    for start in points.step_by(PERIOD) {
        let band = band(&series, start).unwrap();
        for point in start..start + PERIOD as i64 {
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
    let shifts = |point: i64| {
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
                shifts(point)
            }
        };
        assert_eq!(firing(series, 0..D), Vec::from_iter(from + 3..from + 6));
    }
}

#[test]
fn the_band_ends_where_the_score_is_one() {
    let band = band(traffic, 72).unwrap();
    let time_ms = 72 * POINT_MS;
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
    assert_eq!(firing, Vec::from_iter(3..14 * 12));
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
    assert!(since(-9 - D, 1) && !since(-8 - D, 1));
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

/// Returns the series with its values multiplied by `factor` for two hours from each of `starts`.
fn with_incidents(series: impl Fn(i64) -> f64, factor: f64, starts: &[i64]) -> impl Fn(i64) -> f64 {
    move |point| {
        let is_incident = starts.iter().any(|start| (*start..start + 24).contains(&point));
        series(point) * if is_incident { factor } else { 1.0 }
    }
}

#[test]
fn a_quiet_weekend_is_usual_in_every_time_zone() {
    for hours in [0, 9, -11] {
        assert_eq!(
            firing(|point| office(point + 12 * hours), 0..7 * D),
            [],
            "{hours}"
        );
    }
}

#[test]
fn incidents_fire_on_every_day_of_the_week() {
    for noon in (0..7).map(|day| day * D + 144) {
        for factor in [0.0, 0.5, 2.0] {
            let fired = firing(with_incidents(office, factor, &[noon]), noon..noon + 24);
            assert_eq!(fired.first(), Some(&(noon + 3)), "{noon} {factor}");
        }
    }
}

#[test]
fn the_load_of_a_weekend_is_unusual_on_a_working_day_and_the_reverse() {
    for (day, like) in [(0, 6), (4, 5), (5, 4), (6, 0)] {
        let noon = day * D + 144;
        let series = |point| {
            office(if point >= noon {
                point + (like - day) * D
            } else {
                point
            })
        };
        assert_eq!(firing(series, noon..noon + 24).len(), 21, "{day}");
    }
}

#[test]
fn an_incident_hides_no_later_one() {
    let flat = |point| 100.0 + 10.0 * noise(point);
    for series in [&office as &dyn Fn(i64) -> f64, &traffic, &flat] {
        for (day, days_earlier, factor) in [
            (2, 1, 0.0),
            (2, 7, 0.0),
            (0, 7, 0.0),
            (5, 7, 0.0),
            (2, 1, 3.0),
            (2, 7, 3.0),
        ] {
            let noon = day * D + 144;
            let starts = [noon, noon - days_earlier * D];
            let fired = firing(with_incidents(series, factor, &starts), noon..noon + 24);
            assert_eq!(fired.len(), 21, "{day} {days_earlier} {factor}");
        }
    }
}

#[test]
fn a_holiday_fires_on_its_day_alone_and_hides_no_outage() {
    for holiday in [0, 2, 4] {
        let series = |point: i64| {
            office(if point.div_euclid(D) == holiday {
                6 * D + point % D
            } else {
                point
            })
        };
        let fired = firing(series, 0..15 * D);
        assert!(
            !fired.is_empty() && fired.iter().all(|point| point / D == holiday),
            "{holiday}: {fired:?}"
        );
        for noon in [1, 7].map(|later| (holiday + later) * D + 144) {
            assert_eq!(
                firing(with_incidents(series, 0.0, &[noon]), noon..noon + 24).len(),
                21,
                "{noon}"
            );
        }
    }
}

#[test]
fn daylight_saving_time_fires_nothing_for_two_weeks() {
    for shift in [12, -12] {
        assert_eq!(
            firing(
                |point| office(point + if point >= -D { shift } else { 0 }),
                -D..15 * D
            ),
            [],
            "{shift}"
        );
    }
}

#[test]
fn a_weekly_job_is_usual_at_its_time_alone() {
    let with_job = |day: i64| {
        move |point: i64| {
            let (today, time) = weekday(point);
            let runs = today == if point < 0 { 6 } else { day } && (24..48).contains(&time);
            100.0 + 10.0 * noise(point) + if runs { 150.0 } else { 0.0 }
        }
    };
    assert_eq!(firing(with_job(6), 0..7 * D), []);
    assert_eq!(
        firing(with_job(3), 0..7 * D),
        Vec::from_iter(3 * D + 27..3 * D + 48)
    );
}

#[test]
fn daily_bursts_widen_the_band_above_only() {
    let bursty = |point: i64| {
        let start = 100 + (60.0 * noise(point.div_euclid(D))).abs() as i64;
        100.0
            + noise(point)
            + if (start..start + 6).contains(&point.rem_euclid(D)) {
                400.0
            } else {
                0.0
            }
    };
    let band = band(bursty, 0).unwrap();
    assert!(band.lower(0) > 90.0 && band.upper(0) > 500.0, "{band:?}");
}

#[test]
fn a_series_with_negative_values_has_a_weekly_pattern_too() {
    let series = |point| office(point) - 500.0;
    assert_eq!(firing(series, 0..7 * D), []);
    let noon = 2 * D + 144;
    assert_eq!(
        firing(with_incidents(series, 0.0, &[noon]), noon..noon + 24).len(),
        21
    );
}

#[test]
fn the_band_is_ordered_for_any_history() {
    for seed in 0..300i64 {
        let pick = |what: i64, count: f64| ((noise(seed * 10 + what) + 3.0) * 1e3 % count) as i64;
        let scale = [1e-300, -1.0, 1.0, 1e9, 1e296][pick(0, 5.0) as usize];
        let first = -D - 13 - pick(1, 4_000.0);
        let gap = -pick(2, 4_000.0);
        let every = 1 + pick(3, 3.0) * pick(4, 9.0);
        let series = |point: i64| match point {
            _ if point < first || point % every != 0 || (gap..gap + pick(5, 2_500.0)).contains(&point) => {
                f64::NAN
            }
            _ if seed % 3 == 0 => scale * noise(point).abs(),
            _ => scale * office(point),
        };
        if let Some(band) = band(series, 0) {
            let values = [band.lower(0), band.expected(0), band.upper(0)];
            assert!(
                values.is_sorted() && values.iter().all(|value| value.is_finite()),
                "{seed}: {values:?}"
            );
        }
        if let Some(Fitted::Trend(trend)) = fit(Model::Trend, series, 0).map(|fit| fit.fitted) {
            let forecast = trend.forecast(0, scale, &[scale; 15], 86_400.0);
            assert!(forecast.is_some_and(f64::is_finite), "{seed}: {forecast:?}");
        }
    }
}

#[test]
fn a_value_that_repeats_exactly_has_a_score_of_zero() {
    for level in 1..60 {
        let series = |point| f64::from(level) * if weekday(point).0 < 5 { 0.1 } else { 0.01 };
        assert_eq!(
            band(series, 144).unwrap().score(144 * POINT_MS, series(144)),
            Some(0.0),
            "{level}"
        );
    }
}

#[test]
fn a_long_incident_fires_without_a_break() {
    let quiet_sundays = |point| office(point) * if weekday(point).0 == 6 { 0.3 } else { 1.0 };
    for (day, factor, earlier) in [(0, 0.3, 99), (4, 0.3, 99), (2, 0.0, 7), (2, 0.0, 1)] {
        let start = day * D + 120;
        let starts = [start, start + 24, start - earlier * D, start + 24 - earlier * D];
        let fired = firing(with_incidents(quiet_sundays, factor, &starts), start..start + 48);
        assert_eq!(fired, Vec::from_iter(start + 3..start + 48), "{day} {earlier}");
    }
}

#[test]
fn a_new_level_is_usual_from_the_second_day_on() {
    let flat = |point| 100.0 + 3.0 * noise(point);
    for (name, series) in [
        ("office", &office as &dyn Fn(i64) -> f64),
        ("traffic", &traffic),
        ("flat", &flat),
    ] {
        for (factor, offset) in [(2.0, 0.0), (1.5, 0.0), (0.5, 0.0), (1.0, 50.0)] {
            for start in [D + 120, 4 * D] {
                let changed = |point| {
                    if point < start {
                        series(point)
                    } else {
                        series(point) * factor + offset
                    }
                };
                let late = firing(changed, start + D..start + 15 * D);
                assert_eq!(late, [], "{name} {factor} {offset} {start}");
            }
        }
    }
}

#[test]
fn a_weekly_job_may_grow() {
    let series = |point: i64| {
        let (day, time) = weekday(point);
        let level = if day == 6 && (24..48).contains(&time) {
            100.0
        } else {
            20.0
        };
        level * (1.0 + 0.01 * point as f64 / D as f64) * (1.0 + 0.02 * noise(point))
    };
    assert_eq!(firing(series, 0..7 * D), []);
}

#[test]
fn nothing_below_zero_is_expected_of_a_count() {
    let series = |point: i64| (office(point) - 95.0).max(0.0) * if point < 0 { 1.0 } else { 0.1 };
    for point in (D..2 * D).step_by(PERIOD) {
        assert!(
            band(series, point).unwrap().expected(point * POINT_MS) >= 0.0,
            "{point}"
        );
    }
}
