//! Condenses the result of a PromQL or LogQL query. Each series is reduced to a summary and a few points that show its
//! shape.

use quorate_config::duration::format_ms;
use quorate_promql::value::{MatrixSeries, Value as QueryValue, VectorSample};
use quorate_runtime::off_worker;
use quorate_sorting::Order as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::call::Steps;
use crate::report::{List, MAX_ENTRIES, Report, exact, object, rounded, time};

/// The total number of points in a result, which are divided among its series.
const POINTS: usize = 240;
/// The minimum number of points of a series: its two ends, two minima and two maxima.
const MIN_POINTS: usize = 6;
/// A result with a longer step than this gets a note that spikes may be missed. With such steps, a query of a gauge or
/// with the usual `[5m]` can skip samples.
const FINE_STEP_MS: i64 = 60_000;
/// Summarizing more series than this is moved off the async worker, because it would delay the worker's other tasks.
const MANY_SERIES: usize = 100;
const HISTOGRAMS: &str =
    "The value of a native histogram is its sum. Apply histogram_quantile or histogram_count to it.";

#[derive(Debug, Clone, Copy, Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum Order {
    #[default]
    Highest,
    Lowest,
}

#[derive(Serialize)]
struct ShownSample {
    labels: Value,
    value: Value,
    histogram_count: Option<Value>,
}

#[derive(Serialize)]
struct AllSeries {
    count: usize,
    min: Value,
    max: Value,
}

/// A time in RFC 3339, and the value at that time.
#[derive(Serialize)]
struct Point(String, Value);

#[derive(Serialize)]
struct SeriesSummary {
    labels: Value,
    min: Option<Point>,
    max: Option<Point>,
    mean: Value,
    last: Option<Value>,
    /// The time of the last value, if the series ends before the range does. Otherwise that value would look current.
    ended: Option<String>,
    nan_values: Option<usize>,
    missing_steps: Option<usize>,
    /// The times before and after the longest gap. Points alone would suggest that the series continued between them.
    longest_gap: Option<[String; 2]>,
    points: Vec<Point>,
}

/// Adds the result of a query, and returns how many series it has.
pub(super) fn write(
    report: &mut Report,
    value: &QueryValue,
    steps: Option<Steps>,
    limit: usize,
    order: Order,
) -> usize {
    if let Some(Steps { step_ms, .. }) = steps {
        let step = format_ms(step_ms.unsigned_abs());
        if step_ms > FINE_STEP_MS {
            report.note(format!(
                "The query was evaluated every {step}. To see a shorter spike, give its range function at least [{step}], \
                 or use max_over_time(…[{step}])."
            ));
        }
        report.field("step", step);
    }
    match value {
        QueryValue::Scalar { value, .. } => report.field("value", exact(*value)),
        QueryValue::String { value, .. } => report.field("value", value.as_str()),
        QueryValue::Vector(samples) => {
            write_vector(report, samples, limit);
            return samples.len();
        }
        QueryValue::Matrix(series) => {
            off_worker(series.len() > MANY_SERIES, || {
                write_matrix(report, series, steps, limit, order)
            });
            return series.len();
        }
    }
    1
}

fn write_vector(report: &mut Report, samples: &[VectorSample], limit: usize) {
    write_extremes(report, samples.len(), samples.iter().map(|sample| sample.value));
    if samples.iter().any(|sample| sample.histogram.is_some()) {
        report.note(HISTOGRAMS);
    }
    let items = samples.iter().map(|sample| ShownSample {
        labels: object(sample.labels.iter()),
        value: exact(sample.value),
        histogram_count: sample.histogram.as_ref().map(|histogram| exact(histogram.count)),
    });
    let advice = "They are in the order of the query. Use topk, bottomk or sum by, or raise `limit`.";
    report.list(List::new("series", limit, advice), items);
}

/// Adds the minimum and the maximum over all series. They show whether a series that is left out of the report has
/// unusually high or low values.
fn write_extremes(report: &mut Report, series: usize, values: impl Iterator<Item = f64>) {
    if series > 1 {
        let (min, max) = values.fold((f64::NAN, f64::NAN), |(min, max), value| {
            (min.min(value), max.max(value))
        });
        let all = AllSeries {
            count: series,
            min: exact(min),
            max: exact(max),
        };
        report.field("all_series", all);
    }
}

fn write_matrix(
    report: &mut Report,
    series: &[MatrixSeries],
    steps: Option<Steps>,
    limit: usize,
    order: Order,
) {
    let mut ranked = Vec::from_iter(series.iter().map(|one| (one, extremes(&one.values))));
    let values = ranked
        .iter()
        .flat_map(|(one, at)| at.iter().flatten().map(|at| one.values[*at]));
    write_extremes(report, series.len(), values);
    let rank = |(one, at): &(&MatrixSeries, Option<[usize; 2]>)| match (order, at) {
        (Order::Highest, Some([_, max])) => -one.values[*max],
        (Order::Lowest, Some([min, _])) => one.values[*min],
        (_, None) => f64::INFINITY,
    };
    ranked.order_by(|one, other| rank(one).total_cmp(&rank(other)));
    if series.iter().any(|one| !one.histograms.is_empty()) {
        report.note(HISTOGRAMS);
    }
    let points = (POINTS / series.len().clamp(1, limit)).clamp(MIN_POINTS, MAX_ENTRIES);
    if ranked
        .iter()
        .take(limit)
        .any(|(one, _)| one.values.len() > points)
    {
        report.note(
            "`points` has the ends of a series, and the lowest and highest value of each part between them. For more detail, \
             ask for a shorter range or fewer series.",
        );
    }
    let advice = match order {
        Order::Highest => {
            "They have the highest maxima. Aggregate with sum by, select by more labels, or raise `limit`."
        }
        Order::Lowest => {
            "They have the lowest minima. Aggregate with sum by, select by more labels, or raise `limit`."
        }
    };
    let items = ranked.iter().map(|(one, at)| summary(one, *at, steps, points));
    report.list(List::new("series", limit, advice), items);
}

/// Returns the positions of the first minimum and the first maximum, or `None` if all values are NaN.
fn extremes(values: &[f64]) -> Option<[usize; 2]> {
    let first = values.iter().position(|value| !value.is_nan())?;
    let [mut min, mut max] = [first; 2];
    for (at, value) in values.iter().enumerate() {
        if *value < values[min] {
            min = at;
        } else if *value > values[max] {
            max = at;
        }
    }
    Some([min, max])
}

/// Returns the positions of at most `points` values: the first and the last value, and the minimum and maximum of each
/// of several equal parts of the series. A mean or every n-th value would hide a spike.
fn outline(values: &[f64], points: usize) -> Vec<usize> {
    if values.len() <= points {
        return (0..values.len()).collect();
    }
    let part_length = values.len().div_ceil((points - 2) / 2);
    let mut kept = vec![0, values.len() - 1];
    for (nth, part) in values.chunks(part_length).enumerate() {
        kept.extend(
            extremes(part)
                .unwrap_or_default()
                .map(|at| nth * part_length + at),
        );
    }
    kept.sort_unstable();
    kept.dedup();
    kept
}

fn summary(
    series: &MatrixSeries,
    extremes: Option<[usize; 2]>,
    steps: Option<Steps>,
    points: usize,
) -> SeriesSummary {
    let MatrixSeries {
        timestamps_ms,
        values,
        ..
    } = series;
    let point = |at: usize, show: fn(f64) -> Value| Point(time(timestamps_ms[at]), show(values[at]));
    let numbers = values.iter().filter(|value| !value.is_nan());
    let count = numbers.clone().count();
    let missing = steps.map(|Steps { range, step_ms }| {
        let all = (range.end_ms - range.start_ms) / step_ms + 1;
        (all as usize).saturating_sub(values.len())
    });
    let gaps = timestamps_ms
        .windows(2)
        .filter(|pair| steps.is_some_and(|steps| pair[1] - pair[0] > steps.step_ms));
    let longest_gap = gaps.max_by_key(|pair| pair[1] - pair[0]);
    let has_ended = |last_ms: &i64| steps.is_some_and(|steps| steps.range.end_ms - last_ms >= steps.step_ms);
    SeriesSummary {
        labels: object(series.labels.iter()),
        min: extremes.map(|[min, _]| point(min, exact)),
        max: extremes.map(|[_, max]| point(max, exact)),
        mean: rounded(numbers.sum::<f64>() / count as f64),
        last: values.last().copied().map(exact),
        ended: timestamps_ms.last().copied().filter(has_ended).map(time),
        nan_values: Some(values.len() - count).filter(|nans| *nans > 0),
        missing_steps: missing.filter(|missing| *missing > 0),
        longest_gap: longest_gap.map(|pair| [time(pair[0]), time(pair[1])]),
        points: outline(values, points)
            .into_iter()
            .map(|at| point(at, rounded))
            .collect(),
    }
}
