//! Checks that with every operator, a short-lived series takes memory in proportion to its samples.

use quorate_query::value::{EvalOptions, MatrixSeries, Value};
use quorate_query::{Features, eval_instant, eval_range, parse_with};
use quorate_query::{SampleColumns, SelectRequest, SeriesCursor, Source, SourceError};
use quorate_series::{Histogram, Labels};

const STEPS: i64 = 11_000;
const STEP_MS: i64 = 600_000;
const PODS: i64 = 400;
/// Steps from one pair of pods to the next.
const DISTANCE: i64 = 27;

/// A source of pods that come in pairs. Each pair has samples at two consecutive steps, and at one more step that is
/// `STEPS / 2` later.
struct Pods;

struct Cursor(Labels, SampleColumns);

impl SeriesCursor for Cursor {
    fn labels(&self) -> &Labels {
        &self.0
    }

    fn samples(&mut self, out: &mut SampleColumns) -> Result<(), SourceError> {
        *out = std::mem::take(&mut self.1);
        Ok(())
    }
}

impl Source for Pods {
    fn select(&self, request: &SelectRequest<'_>) -> Result<Vec<Box<dyn SeriesCursor>>, SourceError> {
        let name = request
            .matchers
            .iter()
            .find(|matcher| matcher.name() == "__name__");
        let name = name.expect("a metric's name").value();
        let more: &[(&str, &str)] = match name {
            "buckets" => &[("le", "1"), ("le", "+Inf")],
            "target_info" => &[("node", "n")],
            _ => &[("container", "a"), ("container", "b")],
        };
        let mut cursors: Vec<Box<dyn SeriesCursor>> = Vec::new();
        for pod in 0..PODS {
            let times = [0, 1, STEPS / 2].map(|step| (pod / 2 * DISTANCE + step) * STEP_MS);
            if !times
                .iter()
                .any(|ms| (request.start_ms..=request.end_ms).contains(ms))
            {
                continue;
            }
            let text = format!("{pod:04}");
            let half = (pod % 2).to_string();
            for (number, more) in more.iter().enumerate() {
                let pairs = [
                    ("__name__", name),
                    ("pod", &text),
                    ("instance", &text),
                    ("half", &half),
                    *more,
                ];
                let mut samples = SampleColumns::new();
                for (age, time_ms) in times.into_iter().enumerate() {
                    let value = (pod + 1) as f64 * (age + number + 1) as f64;
                    if name == "native" {
                        let histogram = Histogram {
                            count: value,
                            zero_count: value,
                            ..Histogram::default()
                        };
                        samples.push_histogram(time_ms, histogram.into());
                    } else {
                        samples.push(time_ms, value);
                    }
                }
                cursors.push(Box::new(Cursor(
                    Labels::from_pairs(pairs).expect("labels"),
                    samples,
                )));
            }
        }
        Ok(cursors)
    }
}

const QUERIES: &[&str] = &[
    "x",
    "-abs(x) * 2",
    "timestamp(x)",
    "x smoothed",
    "rate(x[15m])",
    "max_over_time(x[15m]) - min_over_time(x[15m])",
    "sum by (pod) (x)",
    "avg by (pod) (x)",
    "min by (pod) (x) + max by (pod) (x)",
    "stddev by (pod) (x) + stdvar by (pod) (x)",
    "group by (pod) (x)",
    "count(count by (pod) (x))",
    "quantile(0.3, x)",
    "quantile by (pod) (0.3, x)",
    "topk by (pod) (1, x)",
    "bottomk(2, x)",
    "limitk by (pod) (1, x)",
    "limit_ratio(0.5, x)",
    "count_values by (pod) (\"value\", x)",
    "x / y",
    "x * on (pod) group_left (node) target_info",
    "target_info * on (pod) group_right (node) x",
    "x * on (half) group_left () target_info",
    "x * on (half) group_left (instance) target_info",
    "sum by (node) (x * on (pod) group_left (node) target_info)",
    "(x > 100) + fill (1) (y < 900)",
    "x and on (pod) (y > 100)",
    "x unless (y > 100)",
    "(x > 100) or x",
    "histogram_quantile(0.4, buckets)",
    "histogram_fraction(0, 1, sum by (pod, le) (buckets))",
    "histogram_quantile(0.4, native)",
    "histogram_count(sum by (pod) (native * on (pod) group_left () target_info))",
    "label_replace(x > 100, \"__name__\", \"z\", \"\", \"\") or label_replace(y <= 100, \"__name__\", \"z\", \"\", \"\")",
    "info(x)",
    "absent(x)",
    "absent_over_time(x[15m])",
    "vector(scalar(sum by (pod) (x > 1000)))",
    "sum_over_time((sum by (pod) (x))[20m:10m])",
];

/// The samples of a range query's result at one time, as text.
fn at(matrix: &[MatrixSeries], time_ms: i64) -> Vec<String> {
    let sample = |series: &MatrixSeries| {
        let index = series.timestamps_ms.binary_search(&time_ms).ok()?;
        Some(format!("{} {:?}", series.labels, series.values[index]))
    };
    matrix.iter().filter_map(sample).collect()
}

#[test]
fn every_operator_is_charged_for_the_samples_that_exist() {
    // Storing one number for each pod and step would take 4.4 million samples and 35 MB.
    let options = EvalOptions {
        max_samples: 120_000,
        max_memory_bytes: 4 << 20,
        ..EvalOptions::default()
    };
    for query in QUERIES {
        let expr = parse_with(query, Features::ALL).unwrap();
        let range = eval_range(&expr, &Pods, (0, (STEPS - 1) * STEP_MS, STEP_MS), &options);
        let Value::Matrix(matrix) = range.unwrap_or_else(|error| panic!("{query}: {error}")).value else {
            panic!("a range query gives a matrix");
        };
        let mut compared = 0;
        // The engine tracks steps in bit masks of 64 steps each. Pods 142 and 143 have samples at steps 1,917 and
        // 1,918, so their windows reach into the next mask, which begins at step 1,920.
        for step in [
            0, 1, 2, 1_916, 1_917, 1_918, 1_919, 1_920, 5_373, 5_500, 7_417, 10_873, 10_999,
        ] {
            let instant = eval_instant(&expr, &Pods, step * STEP_MS, &options).unwrap();
            let Value::Vector(mut samples) = instant.value else {
                panic!("{query} is a vector");
            };
            samples.sort_by(|a, b| a.labels.cmp(&b.labels));
            let expected = samples
                .iter()
                .map(|sample| format!("{} {:?}", sample.labels, sample.value));
            assert_eq!(
                at(&matrix, step * STEP_MS),
                expected.collect::<Vec<_>>(),
                "{query} at step {step}"
            );
            compared += samples.len();
        }
        assert!(compared > 0, "{query} has no samples");
    }
}
