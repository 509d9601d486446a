//! Forecasts of NAB's series. Each is made from the samples before its time, and compared with what came later.

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};

use super::labelled::{self, Labelled};
use super::queries::{self, DAY_S, HOUR_S, Points, WEEK_S};
use super::report::{Report, row};
use crate::measure::median;
use crate::tenant::Tenant;

const HORIZONS: [(&str, i64); 4] = [
    ("1 h", HOUR_S),
    ("4 h", 4 * HOUR_S),
    ("1 d", DAY_S),
    ("3 d", 3 * DAY_S),
];
/// The ranges of `predict_linear`. The best one for each horizon counts.
const RANGES: [&str; 4] = ["1h", "6h", "1d", "1w"];
/// The positions in [`methods`].
const FORECAST: usize = 0;
const YESTERDAY: usize = 1;
const LAST_VALUE: usize = 2;
const FIRST_LINEAR: usize = 3;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The same folder as for `nab`. The days after each series' first week are forecast.
    folder: PathBuf,
    /// The hours between two forecasts. The default reaches every hour of the day in turn.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(i64).range(1..=168))]
    every_hours: i64,
}

/// The errors of all methods on one series.
#[derive(Debug, PartialEq)]
struct Errors {
    /// The mean absolute error of each method, divided by the series' scale.
    scaled: Vec<f64>,
    compared: usize,
    /// Times at which every method but `forecast` had a result. The last value stands in for it then, so that it
    /// gains nothing by leaving out what is hard.
    missing: usize,
}

fn methods(x: &str, horizon_s: i64) -> Vec<String> {
    // Beyond a day, "yesterday" is the last day on which that time of day is known.
    let yesterday = match (-horizon_s).rem_euclid(DAY_S) {
        0 => x.to_owned(),
        offset_s => x.replace("])", &format!("] offset {offset_s}s)")),
    };
    let mut methods = vec![format!("forecast({x}, {horizon_s})"), yesterday, x.to_owned()];
    methods.extend(RANGES.map(|range| format!("predict_linear({x}[{range}:5m], {horizon_s})")));
    methods
}

/// The mean distance of the samples from their median.
fn scale(samples: &Points) -> f64 {
    let middle = median(samples.values().copied().collect());
    samples.values().map(|value| (value - middle).abs()).sum::<f64>() / samples.len() as f64
}

/// Compares predictions, by the time at which they were made, with the values `horizon_s` later.
fn errors(predictions: &[Points], actual: &Points, horizon_s: i64, scale: f64) -> Option<Errors> {
    let (mut sums, mut compared, mut missing) = (vec![0.0; predictions.len()], 0, 0);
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

fn measure(series: &Labelled, tenant: &Tenant, horizon_s: i64, step_s: i64) -> Result<Option<Errors>> {
    let x = series.expression();
    let start_s = (series.span.start() + WEEK_S) / HOUR_S * HOUR_S;
    let end_s = series.span.end() - horizon_s;
    let actual = queries::range(tenant, &x, start_s + horizon_s, end_s + horizon_s, step_s)?;
    let predict = |query: &String| queries::range(tenant, query, start_s, end_s, step_s);
    let predictions: Vec<Points> = methods(&x, horizon_s)
        .iter()
        .map(predict)
        .collect::<Result<_>>()?;
    Ok(errors(&predictions, &actual, horizon_s, scale(&series.samples)))
}

/// The node has the later samples too. A forecast must be the same in a tenant that lacks them.
fn check_held_out(series: &Labelled, whole: &Tenant, truncated: &Tenant) -> Result<()> {
    let time_s = series.span.start().midpoint(*series.span.end());
    series.write(truncated, time_s)?;
    let query = &methods(&series.expression(), HOUR_S)[FORECAST];
    let with = queries::range(whole, query, time_s, time_s + DAY_S, HOUR_S)?.remove(&time_s);
    let without = queries::range(truncated, query, time_s, time_s, HOUR_S)?.remove(&time_s);
    ensure!(
        with.map(f64::to_bits) == without.map(f64::to_bits),
        "{query} at {time_s} is {with:?} with later samples, and {without:?} without them"
    );
    Ok(())
}

pub(super) fn run(args: &Args, directory: &Path) -> Result<Report> {
    let all = labelled::read(&args.folder)?;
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
        "series where it beats both",
    ]];
    let mut bars = Vec::new();
    for (horizon, horizon_s) in HORIZONS {
        eprintln!("{horizon} ahead ...");
        let mut results = Vec::new();
        for series in &all {
            results.extend(measure(series, &tenant, horizon_s, args.every_hours * HOUR_S)?);
        }
        ensure!(
            !results.is_empty(),
            "no series is longer than a week and {horizon}"
        );
        let mean = |method: usize| {
            results.iter().map(|errors| errors.scaled[method]).sum::<f64>() / results.len() as f64
        };
        let linear = (FIRST_LINEAR..FIRST_LINEAR + RANGES.len()).min_by(|a, b| mean(*a).total_cmp(&mean(*b)));
        let linear = linear.expect("there are ranges");
        let wins =
            |errors: &&Errors| errors.scaled[FORECAST] < errors.scaled[linear].min(errors.scaled[YESTERDAY]);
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
            results.iter().filter(wins).count(),
        ]);
        let bar = mean(linear).min(mean(YESTERDAY));
        bars.push((
            horizon,
            cell(FORECAST),
            format!("below {bar:.3}"),
            mean(FORECAST) < bar,
        ));
    }
    let mut report = Report::default();
    report.print(rows);
    report.print_bars(&bars);
    let truncated = Tenant::new("truncated", node.targets.clone());
    for series in &all {
        check_held_out(series, &tenant, &truncated)?;
    }
    node.stop()?;
    Ok(report)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn yesterday_is_never_in_the_future() {
        let yesterday = |horizon_s| methods("f(x[1s])", horizon_s).swap_remove(YESTERDAY);
        assert_eq!(yesterday(4 * HOUR_S), "f(x[1s] offset 72000s)");
        assert_eq!(yesterday(DAY_S), "f(x[1s])");
        assert_eq!(yesterday(3 * DAY_S), "f(x[1s])");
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
