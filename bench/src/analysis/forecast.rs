//! Measures forecasts of real series. Each forecast uses only earlier samples, and is compared with the actual later
//! value.

use std::path::Path;

use anyhow::{Result, ensure};

use super::labelled::{self, Folder, Labelled};
use super::queries::{self, DAY_S, HOUR_S, MINUTE_S, Points, WEEK_S};
use super::report::{self, row};
use crate::measure::median;
use crate::tenant::Tenant;

const HORIZONS: [(&str, i64); 4] = [
    ("1 h", HOUR_S),
    ("4 h", 4 * HOUR_S),
    ("1 d", DAY_S),
    ("3 d", 3 * DAY_S),
];
/// The ranges that are tried with `predict_linear`. For each horizon, the range with the best result is reported.
const RANGES: [&str; 4] = ["1h", "6h", "1d", "1w"];
/// Indexes into the result of [`methods`].
const FORECAST: usize = 0;
const YESTERDAY: usize = 1;
const LAST_VALUE: usize = 2;
const LAST_WEEK: usize = 3;
const FIRST_LINEAR: usize = 4;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    folder: Folder,
    /// The number of days at the start of each series that serve only as history, and are not forecast.
    #[arg(long, default_value_t = 15, value_parser = clap::value_parser!(i64).range(7..))]
    history_days: i64,
    /// The minutes between two forecasts. With the default, the forecasts cycle through all times of the day.
    #[arg(long, default_value_t = 305, value_parser = clap::value_parser!(i64).range(5..=10_080))]
    every_minutes: i64,
}

/// The errors of all methods on one series.
#[derive(Debug, PartialEq)]
struct Errors {
    /// The mean absolute error of each method, divided by the series' scale.
    scaled: Vec<f64>,
    compared: usize,
    /// The number of times at which every method except `forecast` had a result. The last value is then scored in place
    /// of the forecast, so that `forecast` gains nothing by skipping hard cases.
    missing: usize,
}

/// Returns the query of each forecasting method. `at` returns the expression of the series at an offset.
fn methods(at: impl Fn(i64) -> String, horizon_s: i64) -> Vec<String> {
    // For a horizon of more than a day, "yesterday" means the most recent known value at the same time of day.
    let x = at(0);
    let yesterday = at((-horizon_s).rem_euclid(DAY_S));
    let mut methods = vec![
        format!("forecast({x}, {horizon_s})"),
        yesterday,
        at(0),
        at(WEEK_S - horizon_s),
    ];
    methods.extend(RANGES.map(|range| format!("predict_linear({x}[{range}:5m], {horizon_s})")));
    methods
}

/// The mean distance of the samples from their median.
fn scale(samples: &Points) -> f64 {
    let middle = median(samples.values().copied().collect());
    samples.values().map(|value| (value - middle).abs()).sum::<f64>() / samples.len() as f64
}

/// Computes the errors of each method. `predictions` are keyed by the time at which they were made, and are compared
/// with the actual values `horizon_s` later.
fn errors(predictions: &[Points], actual: &Points, horizon_s: i64, scale: f64) -> Option<Errors> {
    let mut sums = vec![0.0; predictions.len()];
    let mut compared = 0;
    let mut missing = 0;
    for (time_s, actual) in actual {
        let predicted = |points: &Points| {
            points
                .get(&(time_s - horizon_s))
                .copied()
                .filter(|value| value.is_finite())
        };
        let mut values: Vec<Option<f64>> = predictions.iter().map(predicted).collect();
        let is_missing = values[FORECAST].is_none();
        values[FORECAST] = values[FORECAST].or(values[LAST_VALUE]);
        if values.iter().all(Option::is_some) {
            compared += 1;
            missing += usize::from(is_missing);
            for (sum, value) in sums.iter_mut().zip(values.into_iter().flatten()) {
                *sum += (value - actual).abs();
            }
        }
    }
    (compared > 0 && scale > 0.0).then(|| Errors {
        scaled: sums.iter().map(|sum| sum / compared as f64 / scale).collect(),
        compared,
        missing,
    })
}

fn measure(series: &Labelled, tenant: &Tenant, horizon_s: i64, args: &Args) -> Result<Option<Errors>> {
    let x = series.expression();
    let step_s = args.every_minutes * MINUTE_S;
    let start_s = (series.span.start() + args.history_days * DAY_S) / HOUR_S * HOUR_S;
    let end_s = series.span.end() - horizon_s;
    let actual = queries::range(tenant, &x, start_s + horizon_s, end_s + horizon_s, step_s)?;
    let predict = |query: &String| queries::range(tenant, query, start_s, end_s, step_s);
    let predictions: Vec<Points> = methods(|offset_s| series.expression_at(offset_s), horizon_s)
        .iter()
        .map(predict)
        .collect::<Result<_>>()?;
    Ok(errors(&predictions, &actual, horizon_s, scale(&series.samples)))
}

/// Checks that a forecast doesn't use later samples, although the node has them. The forecast must be the same in the
/// tenant `truncated`, which lacks those samples.
fn check_held_out(series: &Labelled, whole: &Tenant, truncated: &Tenant) -> Result<()> {
    let time_s = series.span.start().midpoint(*series.span.end());
    series.write(truncated, time_s)?;
    let query = &methods(|offset_s| series.expression_at(offset_s), HOUR_S)[FORECAST];
    let with = queries::range(whole, query, time_s, time_s + DAY_S, HOUR_S)?.remove(&time_s);
    let without = queries::range(truncated, query, time_s, time_s, HOUR_S)?.remove(&time_s);
    ensure!(
        with.map(f64::to_bits) == without.map(f64::to_bits),
        "{query} at {time_s} is {with:?} with later samples, and {without:?} without them"
    );
    Ok(())
}

pub(super) fn run(args: &Args, directory: &Path) -> Result<()> {
    let all = args.folder.read()?;
    let (node, tenant) = labelled::start(&all, directory)?;
    let mut rows = vec![row![
        "mean scaled error",
        "series",
        "forecasts",
        "missing",
        "forecast",
        "predict_linear",
        "its range",
        "yesterday",
        "last value",
        "last week",
        "series where it beats all",
        "mean ratio to last week",
    ]];
    let mut bars = Vec::new();
    for (horizon, horizon_s) in HORIZONS {
        eprintln!("{horizon} ahead ...");
        let mut results = Vec::new();
        for series in &all {
            results.extend(measure(series, &tenant, horizon_s, args)?);
        }
        ensure!(
            !results.is_empty(),
            "no series is longer than --history-days and {horizon}"
        );
        let mean = |method: usize| {
            results.iter().map(|errors| errors.scaled[method]).sum::<f64>() / results.len() as f64
        };
        let linear = (FIRST_LINEAR..FIRST_LINEAR + RANGES.len()).min_by(|a, b| mean(*a).total_cmp(&mean(*b)));
        let linear = linear.expect("there are ranges");
        let others = [linear, YESTERDAY, LAST_WEEK];
        let wins = |errors: &&Errors| {
            others
                .iter()
                .all(|other| errors.scaled[FORECAST] < errors.scaled[*other])
        };
        let ratios = results
            .iter()
            .map(|errors| errors.scaled[FORECAST] / errors.scaled[LAST_WEEK]);
        let ratios = Vec::from_iter(ratios.filter(|ratio| ratio.is_finite()));
        let cell = |method: usize| format!("{:.3}", mean(method));
        rows.push(row![
            horizon,
            results.len(),
            results.iter().map(|errors| errors.compared).sum::<usize>(),
            results.iter().map(|errors| errors.missing).sum::<usize>(),
            cell(FORECAST),
            cell(linear),
            RANGES[linear - FIRST_LINEAR],
            cell(YESTERDAY),
            cell(LAST_VALUE),
            cell(LAST_WEEK),
            results.iter().filter(wins).count(),
            format!("{:.2}", ratios.iter().sum::<f64>() / ratios.len() as f64),
        ]);
        let bar = others.map(mean).into_iter().fold(f64::INFINITY, f64::min);
        bars.push((
            horizon,
            cell(FORECAST),
            format!("below {bar:.3}"),
            mean(FORECAST) < bar,
        ));
    }
    report::print(&rows);
    report::print_bars(&bars);
    let truncated = Tenant::new("truncated", node.targets.clone());
    for series in &all {
        check_held_out(series, &tenant, &truncated)?;
    }
    node.stop()?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn yesterday_is_never_in_the_future() {
        let yesterday =
            |horizon_s| methods(|offset_s| offset_s.to_string(), horizon_s).swap_remove(YESTERDAY);
        assert_eq!([4 * HOUR_S, DAY_S, 3 * DAY_S].map(yesterday), ["72000", "0", "0"]);
    }

    #[test]
    fn methods_are_compared_at_the_same_times() {
        let actual = Points::from([(10, 4.0), (11, 8.0), (12, 100.0)]);
        let forecast = Points::from([(0, 4.0), (1, f64::NAN), (2, 0.0)]);
        let yesterday = Points::from([(0, 6.0), (1, 2.0)]);
        let last_value = Points::from([(0, 0.0), (1, 4.0), (2, 0.0)]);
        let expected = Errors {
            scaled: vec![1.0, 2.0, 2.0],
            compared: 2,
            missing: 1,
        };
        assert_eq!(
            errors(&[forecast, yesterday, last_value], &actual, 10, 2.0),
            Some(expected)
        );
        assert_eq!(scale(&actual), 32.0);
    }
}
