//! Checks the promise of [`reach`]: a query that is evaluated in two ranges of steps, each over only the samples that
//! it reads, gives the same bits as when it is evaluated at once.

use std::collections::BTreeMap;

use crate::support::{AROUND, LABELS, VECTORS, storage};
use proptest::prelude::*;
use quorate_query::steps::reach;
use quorate_query::value::{EvalOptions, Evaluated, Value};
use quorate_query::{eval_range, parse};
use quorate_series::Labels;

/// The bits of a result by labels and time.
fn bits(evaluated: &Evaluated) -> BTreeMap<(Labels, i64), u64> {
    let Value::Matrix(matrix) = &evaluated.value else {
        panic!("a range query gives a matrix")
    };
    let samples = matrix.iter().flat_map(|series| {
        let samples = series.timestamps_ms.iter().zip(&series.values);
        samples.map(|(time, value)| ((series.labels.clone(), *time), value.to_bits()))
    });
    samples.collect()
}

fn sample() -> impl Strategy<Value = f64> {
    prop_oneof![
        6 => (0_i32..6).prop_map(f64::from),
        6 => 0.0..1e6_f64,
        1 => Just(-0.0),
        1 => Just(f64::NAN),
        1 => Just(f64::INFINITY),
        1 => Just(f64::from_bits(0x7ff0_0000_0000_0002)),
    ]
}

/// Generates samples at random times, either throughout or only for a while, as for a series that was replaced.
fn samples() -> impl Strategy<Value = BTreeMap<i64, f64>> {
    let all = proptest::collection::btree_map(0_i64..600, sample(), 0..60);
    (all, prop_oneof![Just((0, 600)), (0_i64..400, 50_i64..200)]).prop_map(|(all, (from, length))| {
        let lives = |second: &i64| (from..from + length).contains(second);
        all.into_iter().filter(|(second, _)| lives(second)).collect()
    })
}

#[test]
fn most_queries_have_a_reach() {
    let queries = AROUND
        .iter()
        .flat_map(|around| VECTORS.map(|vector| around.replace('$', vector)));
    let (with_reach, refused): (Vec<_>, Vec<_>) =
        queries.partition(|query| reach(&parse(query).unwrap(), 60_000).is_some());
    assert!(with_reach.len() > 2 * refused.len(), "{refused:?}");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    #[test]
    fn come_to_the_same_bits(
        series in proptest::collection::vec(samples(), LABELS.len()),
        step_ms in 1_000_i64..100_000,
        at in 0.0..1.0_f64,
        around in proptest::sample::select(AROUND.to_vec()),
    ) {
        let options = EvalOptions { lookback_ms: 60_000, ..EvalOptions::default() };
        let start_ms = -20_000;
        let steps = 700_000 / step_ms;
        let first_of_second = start_ms + step_ms * (1 + (at * (steps - 1) as f64) as i64);
        let end_ms = start_ms + steps * step_ms;
        let whole = storage(&series, i64::MIN, i64::MAX);
        for vector in VECTORS {
            let query = around.replace('$', vector);
            let expr = parse(&query).unwrap();
            let Some(reach) = reach(&expr, options.lookback_ms) else { continue };
            let stretch = |first_ms: i64, last_ms: i64| {
                let source = storage(&series, first_ms + reach.oldest_ms, last_ms + reach.newest_ms);
                eval_range(&expr, &source, (first_ms, last_ms, step_ms), &options)
            };
            let stretches = (stretch(start_ms, first_of_second - step_ms), stretch(first_of_second, end_ms));
            let (Ok(first), Ok(second)) = stretches else { continue };
            let at_once = eval_range(&expr, &whole, (start_ms, end_ms, step_ms), &options);
            let Ok(at_once) = at_once else {
                return Err(TestCaseError::fail(format!("{query}: fails only at once")));
            };
            let is_annotated = |evaluated: &Evaluated| evaluated.warnings.len() + evaluated.infos.len() > 0;
            if is_annotated(&first) || is_annotated(&second) {
                continue;
            }
            prop_assert!(!is_annotated(&at_once), "{}: {:?} {:?}", query, at_once.warnings, at_once.infos);
            let mut together = bits(&first);
            together.extend(bits(&second));
            prop_assert_eq!(together, bits(&at_once), "{}", query);
        }
    }
}
