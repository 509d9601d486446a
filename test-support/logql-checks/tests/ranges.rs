//! Range aggregations against a plain model, however the lines are spread over groups and batches.

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::sample::select;
use quorate_logql::{Query, Times, parse};
use quorate_logql_checks::{line, samples};
use quorate_promql::value::{EvalOptions, Value};

/// Computes a function's expected result from the values in a range, sorted by time, and the length of the range in
/// seconds.
type Model = fn(&[f64], f64) -> f64;

fn sum(values: &[f64]) -> f64 {
    values.iter().sum()
}

fn variance(values: &[f64]) -> f64 {
    let mean = sum(values) / values.len() as f64;
    values.iter().map(|value| (value - mean).powi(2)).sum::<f64>() / values.len() as f64
}

fn median(values: &[f64]) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    (sorted[(sorted.len() - 1) / 2] + sorted[sorted.len() / 2]) / 2.0
}

/// Queries, each with the model of its result. Each line has its value twice: in the metadata `v`, and as the length of
/// its text.
const FUNCTIONS: &[(&str, Model)] = &[
    ("sum by (s) (count_over_time(S R))", |values, _| {
        values.len() as f64
    }),
    ("sum without (u, t, v) (rate(S R))", |values, seconds| {
        values.len() as f64 / seconds
    }),
    ("sum by (s) (bytes_over_time(S R))", |values, _| sum(values)),
    ("sum by (s) (bytes_rate(S R) * 1)", |values, seconds| {
        sum(values) / seconds
    }),
    ("sum by (s) (sum_over_time(S | unwrap v R))", |values, _| {
        sum(values)
    }),
    ("sum by (s) (rate(S | unwrap v R))", |values, seconds| {
        sum(values) / seconds
    }),
    ("avg_over_time(S | unwrap v R) by (s)", |values, _| {
        sum(values) / values.len() as f64
    }),
    ("min_over_time(S | unwrap v R) without (u, t)", |values, _| {
        values.iter().copied().fold(f64::MAX, f64::min)
    }),
    ("max_over_time(S | drop t, u | unwrap v R)", |values, _| {
        values.iter().copied().fold(0.0, f64::max)
    }),
    (
        "min without (u, t) (min_over_time(S | unwrap v R))",
        |values, _| values.iter().copied().fold(f64::MAX, f64::min),
    ),
    (
        "max by (s) (max_over_time(S | unwrap v R) by (s, t))",
        |values, _| values.iter().copied().fold(0.0, f64::max),
    ),
    ("first_over_time(S | unwrap v R) by (s)", |values, _| values[0]),
    ("last_over_time(S | unwrap v R) by (s)", |values, _| {
        values[values.len() - 1]
    }),
    ("stdvar_over_time(S | unwrap v R) by (s)", |values, _| {
        variance(values)
    }),
    ("stddev_over_time(S | unwrap v R) by (s)", |values, _| {
        variance(values).sqrt()
    }),
    ("quantile_over_time(0.5, S | unwrap v R) by (s)", |values, _| {
        median(values)
    }),
];

proptest! {
    #[test]
    fn any_split_gives_the_values_of_the_model(
        (function, model) in select(FUNCTIONS),
        points in prop::collection::vec((0..2_u8, 0..2_u8, 0..60_i64, 0..9_usize), 0..60),
        (start_ms, length_ms, step_ms) in (-5..40_i64, 0..50_i64, 1..12_i64),
        (range_ms, offset_ms) in (1..30_i64, -5..10_i64),
        (group_lines, batch_lines) in (1..60_usize, 1..30_usize),
    ) {
        let text = function.replace('S', "{s=~`.+`}").replace('R', &format!("[{range_ms}ms] offset {offset_ms}ms"));
        let Query::Metrics(query) = parse(&text).unwrap() else { unreachable!() };
        let plan = query.plan(Times::Range { start_ms, end_ms: start_ms + length_ms, step_ms }).unwrap();
        let lines: Vec<_> = points.iter()
            .map(|(s, t, time_ms, v)| line(&format!("s={s},t={t}"), &format!("v={v},u={t}"), *time_ms as u64, &"x".repeat(*v)))
            .collect();
        let groups: Vec<_> = lines.chunks(group_lines).collect();
        let Value::Matrix(matrix) = samples(&plan, &groups, batch_lines, &EvalOptions::default()).unwrap() else { unreachable!() };

        let mut points = points;
        points.sort_by_key(|(_, _, time_ms, value)| (*time_ms, *value));
        let mut expected: BTreeMap<_, Vec<f64>> = BTreeMap::new();
        for at_ms in (start_ms..=start_ms + length_ms).step_by(step_ms as usize) {
            for (s, _, time_ms, value) in &points {
                if (0..range_ms).contains(&(at_ms - offset_ms - time_ms)) {
                    expected.entry((format!("{{s=\"{s}\"}}"), at_ms)).or_default().push(*value as f64);
                }
            }
        }
        for series in matrix {
            for (at_ms, value) in series.timestamps_ms.into_iter().zip(series.values) {
                let values = expected.remove(&(series.labels.to_string(), at_ms)).unwrap();
                let modelled = model(&values, range_ms as f64 / 1000.0);
                prop_assert!((value - modelled).abs() < 1e-7, "{text} at {at_ms}: {value}, not {modelled}");
            }
        }
        prop_assert!(expected.is_empty(), "{text} lacks {expected:?}");
    }
}
