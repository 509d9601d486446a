//! Covariance and correlation.

use quorate_statistics::correlation::{Moments, Samples};

fn of(a: (&[i64], &[f64]), b: (&[i64], &[f64])) -> Option<Moments> {
    let [a, b] = [a, b].map(|(times_ms, values)| Samples {
        times_ms,
        values,
        origin_ms: 0,
    });
    Moments::of(a, b)
}

#[test]
fn large_offsets_cancel_nothing() {
    for offset in [0.0, 1e15] {
        let a = [1.0, 2.0, 3.0, 4.0].map(|a| a + offset);
        let b = [1.0, 3.0, 2.0, 4.0].map(|b| b - offset);
        let moments = of((&[1, 2, 3, 4], &a), (&[1, 2, 3, 4], &b)).unwrap();
        assert!((moments.covariance() - 1.0).abs() < 1e-15 && (moments.correlation() - 0.8).abs() < 1e-15);
    }
}

#[test]
fn samples_at_other_times_are_interpolated() {
    let a = (&[0, 10, 20][..], &[0.0, 10.0, 20.0][..]);
    let b = (&[5, 15, 25][..], &[-5.0, -15.0, -25.0][..]);
    // The pairs are at 5, 10, 15 and 20.
    assert_eq!(of(a, b).unwrap().covariance(), -31.25);
    assert_eq!(of(b, a).unwrap().correlation(), -1.0);
    assert_eq!(of(a, (&[20, 30], &[1.0, 2.0])), None);
}

#[test]
fn constants_and_nan_have_no_correlation() {
    let with = |values: [f64; 3]| of((&[0, 7, 20], &[1.0, 2.0, 4.0]), (&[0, 10, 20], &values)).unwrap();
    assert_eq!(with([0.1; 3]).covariance(), 0.0);
    for values in [[0.1; 3], [1.0, f64::NAN, 2.0], [1.0, 2.0, f64::INFINITY]] {
        assert!(with(values).correlation().is_nan(), "{values:?}");
    }
}
