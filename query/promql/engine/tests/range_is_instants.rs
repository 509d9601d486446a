//! Checks that each step of a range query has the same result as an instant query at that time.

use std::collections::BTreeMap;

use crate::support::{AROUND, LABELS, VECTORS, storage};
use proptest::prelude::*;
use quorate_query::value::{EvalOptions, Value};
use quorate_query::{eval_instant, eval_range, parse};
use quorate_series::Labels;

/// Returns the bits of a result's samples, by labels and time. All NaNs are normalized to one value.
fn by_labels_and_time(value: Value) -> BTreeMap<(Labels, i64), u64> {
    let bits = |value: f64| {
        if value.is_nan() {
            f64::NAN.to_bits()
        } else {
            value.to_bits()
        }
    };
    let mut samples = BTreeMap::new();
    match value {
        Value::Vector(vector) => {
            for sample in vector {
                samples.insert((sample.labels, sample.timestamp_ms), bits(sample.value));
            }
        }
        Value::Matrix(matrix) => {
            for series in matrix {
                for (timestamp_ms, value) in series.timestamps_ms.iter().zip(series.values) {
                    samples.insert((series.labels.clone(), *timestamp_ms), bits(value));
                }
            }
        }
        other => panic!("a vector or a matrix was expected, not {other:?}"),
    }
    samples
}

/// Small numbers, whose sums are the same in any order.
fn sample() -> impl Strategy<Value = f64> {
    prop_oneof![
        8 => (0_i32..6).prop_map(f64::from),
        1 => Just(f64::NAN),
        1 => Just(f64::from_bits(0x7ff0_0000_0000_0002)),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn at_each_step(
        series in proptest::collection::vec(proptest::collection::btree_map(0_i64..600, sample(), 0..60), LABELS.len()),
        step_ms in 1_000_i64..200_000,
    ) {
        let source = storage(&series, i64::MIN, i64::MAX);
        let options = EvalOptions::default();
        let start_ms = -20_000;
        let end_ms = 700_000;
        let aggregated = AROUND.iter().map(|around| around.replace('$', "m"));
        for query in VECTORS.iter().map(ToString::to_string).chain(aggregated) {
            let expr = parse(&query).unwrap();
            let mut instants = BTreeMap::new();
            let mut failed = false;
            for time_ms in (start_ms..=end_ms).step_by(step_ms as usize) {
                match eval_instant(&expr, &source, time_ms, &options) {
                    Ok(evaluated) => instants.extend(by_labels_and_time(evaluated.value)),
                    Err(_) => failed = true,
                }
            }
            match eval_range(&expr, &source, (start_ms, end_ms, step_ms), &options) {
                Ok(evaluated) => {
                    prop_assert!(!failed, "{}: a step fails alone", query);
                    prop_assert_eq!(by_labels_and_time(evaluated.value), instants, "{}", query);
                }
                Err(error) => prop_assert!(failed, "{}: {}", query, error),
            }
        }
    }
}
