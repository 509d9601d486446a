//! Property tests, which must hold for any labels and any samples.

use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use quorate_analysis_api::diagnose::Subject;
use quorate_api::RawSeries;
use quorate_query::parse;
use quorate_series::{Labels, SampleColumns};

use super::world::{ONSET_MS, World, labels, params, query};
use crate::diagnose::grid::{Grid, MAX_POINTS};
use crate::diagnose::shape::{Shift, correlation};
use crate::diagnose::signal::Measure;

fn text() -> impl Strategy<Value = String> {
    let words = [
        "sum", "by", "on", "offset", "bool", "inf", "NaN", "start", "rate", "or", "1", "5m", "a:b",
    ];
    prop_oneof![
        proptest::sample::select(words.to_vec()).prop_map(str::to_owned),
        "(?s).{1,8}"
    ]
}

proptest! {
    #[test]
    fn a_query_selects_its_series_whatever_its_labels(name in text(), mut pairs in btree_map(text(), text(), 0..4)) {
        pairs.insert("__name__".to_owned(), name);
        let labels = Labels::from_pairs(&pairs).unwrap();
        for measure in [Measure::Level, Measure::RateOrZero(38_000), Measure::Presence] {
            let expr = parse(&measure.query(&labels)).unwrap();
            let matchers = &expr.selectors().next().unwrap().matchers;
            let selected = Labels::from_pairs(matchers.iter().map(|matcher| (matcher.name(), matcher.value())));
            prop_assert_eq!(&selected.unwrap(), &labels);
        }
        prop_assert!(parse(&Measure::Mean(1_000).query(&labels)).is_ok());
    }

    #[test]
    fn a_step_is_found_whatever_its_unit_and_level(
        noise in vec(-0.1..0.1f64, 100),
        onset in 10..95usize,
        level in -1e6..1e6f64,
        scale in prop_oneof![0.1..1e9, -1e9..-0.1f64],
    ) {
        let unit: Vec<f64> = noise.iter().enumerate().map(|(at, noise)| f64::from(at >= onset) + noise).collect();
        let scaled: Vec<f64> = unit.iter().map(|value| level + value * scale).collect();
        prop_assert_eq!(Shift::find(&scaled, onset, 3).unwrap().during, onset..100);
        prop_assert!((correlation(&unit, &scaled).unwrap() - f64::signum(scale)).abs() < 1e-6);
    }

    #[test]
    fn a_grid_stays_within_its_range(length_ms in 0..2_000_000_000i64, interval_ms in 100..4_000_000i64) {
        let grid = Grid::covering(5, 5 + length_ms, interval_ms, MAX_POINTS);
        prop_assert!(grid.len <= MAX_POINTS && grid.end_ms() == 5 + length_ms);
        prop_assert!((5..5 + grid.step_ms).contains(&grid.start_ms));
    }

    #[test]
    fn any_samples_give_finite_results(all in vec(vec((1..40_000i64, prop_oneof![proptest::num::f64::ANY, 0.0..9.0]), 0..40), 6)) {
        let mut world = World::new(15, -20..20);
        let names = ["x", "y", "a_total", "h_bucket{le=\"1\"}", "h_bucket{le=\"+Inf\"}", "h_sum"];
        for (name, steps) in names.into_iter().zip(all) {
            let mut samples = SampleColumns::new();
            let mut time_ms = world.time_ms(-20);
            for (step_ms, value) in steps {
                time_ms += step_ms;
                samples.push(time_ms, value);
            }
            world.store.series.push(RawSeries { labels: labels(name), samples });
        }
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        for subject in [query("x"), query("rate(a_total[2m])"), Subject::Time(ONSET_MS)] {
            let diagnosis = runtime.block_on(world.ask(params(subject))).unwrap();
            for change in diagnosis.subject.iter().chain(&diagnosis.changes) {
                let numbers = [change.before, change.after, change.correlation];
                prop_assert!(numbers.iter().chain(change.values.iter().flatten()).all(|number| number.is_finite()));
                prop_assert!((diagnosis.start..=diagnosis.end).contains(&change.onset));
            }
        }
    }
}
