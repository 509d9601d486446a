//! Checks that push-down doesn't change results. Each random query is evaluated once over all series, and once in parts
//! over simulated shards.

use std::sync::Arc;

use quorate_query::promqltest::{Memory, Shards, TestStorage as _};
use quorate_query::value::{Annotation, EvalOptions, Evaluated, Value};
use quorate_query::{EvalError, Features, Source, eval_instant, eval_range, parse_with};
use quorate_series::{Histogram, Labels, SampleColumns, histogram::Span};

use super::data;
use super::generate::Generator;
use crate::random::Random;

/// The number of queries, unless `QUORATE_TEST_QUERIES` sets another.
const QUERIES: u64 = 4_000;
/// The number of queries for each seed. Each seed has its own set of series.
const QUERIES_PER_SEED: u64 = 500;
const SHARDS: usize = 5;
/// The tolerance for comparing two results, relative to the larger of them or to 1. It is needed because sums are added
/// up in a different order.
const TOLERANCE: f64 = 1e-12;

/// Generates native histograms with an occasional float among them. They have the same labels as `temperature`.
fn native_histograms(random: &mut Random) -> Vec<(Labels, SampleColumns)> {
    let mut all = Vec::new();
    for job in ["api", "db", "web"] {
        for (instance, zone) in [("a:1", "north"), ("b:1", "south"), ("c:2", "north")] {
            let pairs = [
                ("__name__", "native"),
                ("job", job),
                ("instance", instance),
                ("zone", zone),
            ];
            let mut samples = SampleColumns::new();
            let mut buckets = vec![0.0; 4];
            let numbers_percent = *random.pick(&[0, 0, 3]);
            for at in 0..data::SAMPLES as i64 {
                let t = at * data::INTERVAL_MS + 7;
                if random.percent(numbers_percent) {
                    samples.push(t, 1.5);
                    continue;
                }
                buckets
                    .iter_mut()
                    .for_each(|count| *count += random.below(5) as f64);
                samples.push_histogram(
                    t,
                    Arc::new(Histogram {
                        schema: 0,
                        count: buckets.iter().sum(),
                        sum: buckets.iter().sum::<f64>() * 2.5,
                        positive_spans: vec![Span { offset: 0, length: 4 }],
                        positive_buckets: buckets.clone(),
                        ..Histogram::default()
                    }),
                );
            }
            all.push((Labels::from_pairs(pairs).unwrap(), samples));
        }
    }
    all
}

fn series(seed: u64) -> Vec<(Labels, SampleColumns)> {
    let mut all = native_histograms(&mut Random::new(seed));
    for one in data::generate(seed, 0) {
        let mut samples = SampleColumns::new();
        one.samples.iter().for_each(|(t, value)| samples.push(*t, *value));
        let labels = one
            .labels
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()));
        all.push((Labels::from_pairs(labels).unwrap(), samples));
    }
    all
}

fn is_close(a: f64, b: f64) -> bool {
    a == b || (a.is_nan() && b.is_nan()) || (a - b).abs() <= TOLERANCE * a.abs().max(b.abs()).max(1.0)
}

fn are_alike(a: Option<&Arc<Histogram>>, b: Option<&Arc<Histogram>>) -> bool {
    match (a, b) {
        (None, None) => true,
        (Some(a), Some(b)) => {
            a.schema == b.schema
                && is_close(a.count, b.count)
                && is_close(a.sum, b.sum)
                && a.positive_spans == b.positive_spans
                && a.counter_reset_hint == b.counter_reset_hint
                && a.positive_buckets
                    .iter()
                    .zip(&b.positive_buckets)
                    .all(|(a, b)| is_close(*a, *b))
        }
        _ => false,
    }
}

/// Whether two values are the same, in the same order.
fn are_same(a: &Value, b: &Value) -> bool {
    match (a, b) {
        (Value::Scalar { value: a, .. }, Value::Scalar { value: b, .. }) => is_close(*a, *b),
        (Value::Vector(a), Value::Vector(b)) => {
            let same = |(a, b): (&quorate_query::VectorSample, &quorate_query::VectorSample)| {
                a.labels == b.labels
                    && is_close(a.value, b.value)
                    && are_alike(a.histogram.as_ref(), b.histogram.as_ref())
            };
            a.len() == b.len() && a.iter().zip(b).all(same)
        }
        (Value::Matrix(a), Value::Matrix(b)) => {
            let same = |(a, b): (&quorate_query::MatrixSeries, &quorate_query::MatrixSeries)| {
                a.labels == b.labels
                    && a.timestamps_ms == b.timestamps_ms
                    && a.values.iter().zip(&b.values).all(|(a, b)| is_close(*a, *b))
                    && a.histograms.len() == b.histograms.len()
                    && a.histograms
                        .iter()
                        .zip(&b.histograms)
                        .all(|(a, b)| a.0 == b.0 && are_alike(Some(&a.1), Some(&b.1)))
            };
            a.len() == b.len() && a.iter().zip(b).all(same)
        }
        _ => false,
    }
}

/// Describes how the result in `parts` differs from the result in `one`, or returns `None` if they are the same.
fn difference(
    query: &str,
    one: &Result<Evaluated, EvalError>,
    parts: &Result<Evaluated, EvalError>,
) -> Option<String> {
    match (one, parts) {
        (Err(one), Err(parts)) => {
            (one.to_string() != parts.to_string()).then(|| format!("{parts} instead of {one}"))
        }
        (Ok(one), Ok(parts)) => {
            let texts = |all: &[Annotation]| all.iter().map(|one| one.render(query)).collect::<Vec<_>>();
            if texts(&one.warnings) != texts(&parts.warnings) || texts(&one.infos) != texts(&parts.infos) {
                return Some(format!(
                    "{:?} {:?} instead of {:?} {:?}",
                    parts.warnings, parts.infos, one.warnings, one.infos
                ));
            }
            (!are_same(&one.value, &parts.value))
                .then(|| format!("{:?}\ninstead of\n{:?}", parts.value, one.value))
        }
        (one, parts) => Some(format!("{parts:?}\ninstead of\n{one:?}")),
    }
}

#[test]
fn random_queries_come_to_the_same_in_parts() {
    let queries = quorate_test_support::number_from_env("QUORATE_TEST_QUERIES", QUERIES);
    let mut answered = 0;
    let mut differences = Vec::new();
    for seed in 0..queries.div_ceil(QUERIES_PER_SEED) {
        let mut one = Memory::default();
        let mut shards = Shards::new(SHARDS);
        let series = series(seed);
        one.append(&series).unwrap();
        shards.append(&series).unwrap();
        let mut random = Random::new(seed ^ 0x9a27);
        let mut generator = Generator::new(seed, 2_407);
        for nth in 0..QUERIES_PER_SEED {
            let mut query = generator.query();
            if random.percent(25) {
                query = query.replace("temperature", "native");
            }
            if nth % 10 == 0 {
                query = format!("absent_over_time(({query})[1m:15s])");
            }
            let features = Features {
                delayed_name_removal: random.percent(25),
                ..Features::NONE
            };
            // Some generated queries are invalid, such as those with `group_right (x)`.
            let Ok(expr) = parse_with(&query, features) else {
                continue;
            };
            let options = EvalOptions {
                delayed_name_removal: features.delayed_name_removal,
                use_start_timestamps: features.use_start_timestamps,
                ..EvalOptions::default()
            };
            let start_ms = 600_000 + 15_000 * random.below(190) as i64 + 7_000;
            let step_ms = *random.pick(&[15_000, 30_000, 45_000, 60_000]);
            let steps = random.below(40) as i64;
            let evaluate = |source: &dyn Source| match steps % 2 {
                0 => eval_instant(&expr, source, start_ms, &options),
                _ => eval_range(
                    &expr,
                    source,
                    (start_ms, start_ms + steps * step_ms, step_ms),
                    &options,
                ),
            };
            let one = evaluate(one.source());
            let parts = evaluate(shards.source());
            answered += u64::from(one.is_ok());
            if let Some(what) = difference(&query, &one, &parts) {
                differences.push(format!(
                    "seed {seed}, at {start_ms} ms, {steps} steps: {query}\n{what:.2000}"
                ));
            }
        }
    }
    assert!(
        answered > queries / 2,
        "{answered} of {queries} queries have an answer"
    );
    let count = differences.len();
    differences.truncate(5);
    assert_eq!(
        count,
        0,
        "queries come to something else:\n{}",
        differences.join("\n\n")
    );
}
