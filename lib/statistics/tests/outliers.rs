//! Tests of the detection of outliers.

use quorate_statistics::correlation::Samples;
use quorate_statistics::outliers::{Shape, scores};

use crate::support::{cycle, noise};

/// The hosts with a score above 1, given the value of each host at each of 32 times.
fn odd(hosts: i64, value: impl Fn(i64, i64) -> f64) -> Vec<i64> {
    let scores = scores(&Vec::from_iter(
        (0..hosts).map(|host| shape(|time| value(host, time))),
    ));
    (0..hosts)
        .filter(|host| scores[*host as usize].unwrap() > 1.0)
        .collect()
}

fn shape(value: impl Fn(i64) -> f64) -> Shape {
    let samples = Samples {
        times_ms: &Vec::from_iter(1..=32),
        values: &Vec::from_iter((1..=32).map(value)),
        origin_ms: 32,
    };
    Shape::of(samples, 32).unwrap()
}

fn load(host: i64, time: i64) -> f64 {
    50.0 + 20.0 * cycle(time * 9) + 2.0 * noise(host * 100 + time)
}

#[test]
fn finds_another_level_and_another_shape() {
    for hosts in [20, 200, 1000] {
        let value = |host, time| match host {
            3 => load(host, time) + 15.0,
            11 => 100.0 - load(host, time),
            _ => load(host, time),
        };
        assert_eq!(odd(hosts, value), [3, 11], "{hosts}");
    }
    assert_eq!(odd(3, |host, _| [1.0, 9.0, 1.1][host as usize]), [1]);
}

#[test]
fn a_twentieth_are_outliers_and_more_are_a_cluster() {
    let apart = |count| {
        odd(200, |host, time| {
            load(host, time) + if host < count { 40.0 } else { 0.0 }
        })
    };
    assert_eq!(apart(10), Vec::from_iter(0..10));
    assert!(apart(11).is_empty() && apart(100).is_empty());
}

#[test]
fn each_cluster_has_its_own_scale() {
    let value = |host: i64, time: i64| match host {
        0 => 20.0,
        1..140 => 10.0 + 0.01 * noise(host * 100 + time),
        _ => 500.0 + 60.0 * noise(host * 100 + time),
    };
    assert_eq!(odd(200, value), [0]);
}

#[test]
fn noise_and_a_spread_of_levels_have_no_outlier() {
    assert!(odd(200, |_, _| 0.0).is_empty());
    assert!(odd(200, |host, time| 1.0 + 1e-9 * noise(host * 100 + time).powi(9)).is_empty());
    assert!(odd(200, |host, time| noise(host * 100 + time)).is_empty());
    for fleet in 0..5 {
        assert!(
            odd(200, |host, _| 50.0 + 10.0 * noise(fleet * 200 + host)).is_empty(),
            "{fleet}"
        );
    }
}

#[test]
fn a_series_that_just_began_has_no_score() {
    let new = shape(|time| if time > 28 { 1.0 } else { f64::NAN });
    let old = shape(|_| 1.0);
    assert_eq!(
        scores(&[old, new, old, old]),
        [Some(0.0), None, Some(0.0), Some(0.0)]
    );
    assert_eq!(scores(&[old, new, old]), [None; 3]);
}
