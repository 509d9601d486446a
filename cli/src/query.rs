//! `quorate query`: instant and range queries.

use std::io::IsTerminal as _;
use std::time::Duration;

use anyhow::ensure;
use clap::Args;
use quorate_api::histogram_message;
use quorate_client::{
    Answer, Histogram, QueryOptions, RangeWindow, ReadReport, SeriesAnswer, SeriesData, Value,
};

use super::chart::{self, Frame, legend_mark};
use super::connect::{ConnectArgs, ReadArgs, parse_duration};
use super::time::{millis, now_ms, parse_time, show_time, start_of};
use super::time_range::RangeArgs;
use super::{csv, json, table};
use crate::print;

/// The approximate number of steps of a range query without --step.
const DEFAULT_STEPS: i64 = 120;

/// The maximum number of samples that are listed for each series of a range vector. The newest ones are kept.
const MAX_LISTED_SAMPLES: usize = 20;

/// Run a PromQL query.
#[derive(Debug, Args)]
pub struct QueryArgs {
    /// The PromQL expression.
    expression: String,
    /// Run a range query over this duration before --end, and draw a chart.
    #[arg(long, alias = "range", value_parser = parse_duration, value_name = "DURATION", conflicts_with = "start")]
    since: Option<Duration>,
    /// Run a range query from this time: RFC 3339, Unix seconds, or relative, such as now-1h.
    #[arg(long, value_parser = parse_time, allow_hyphen_values = true, value_name = "TIME")]
    start: Option<i64>,
    /// The end of the range. Default: now.
    #[arg(long, value_parser = parse_time, allow_hyphen_values = true, value_name = "TIME", conflicts_with = "at")]
    end: Option<i64>,
    /// The step of a range query. Default: a step that gives about 120 points.
    #[arg(long, value_parser = parse_duration, value_name = "DURATION")]
    step: Option<Duration>,
    /// The evaluation time of an instant query. Default: now.
    #[arg(long, alias = "time", value_parser = parse_time, allow_hyphen_values = true, value_name = "TIME", conflicts_with_all = ["since", "start"])]
    at: Option<i64>,
    /// The maximum number of series to return. Default: no limit.
    #[arg(long, default_value_t = 0, hide_default_value = true)]
    limit: u64,
    #[command(flatten)]
    format: FormatArgs,
    #[command(flatten)]
    read: ReadArgs,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// The flags that select a machine-readable format for series.
#[derive(Debug, Args)]
pub(crate) struct FormatArgs {
    /// Print JSON in the format of Prometheus's HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
    /// Print CSV, with a row for each sample and a column for each label.
    #[arg(long, conflicts_with = "json")]
    pub(crate) csv: bool,
}

/// Runs `quorate query`.
pub async fn run(args: QueryArgs) -> anyhow::Result<()> {
    let client = args.connect.client().await?;
    let mut options = QueryOptions {
        read: args.read.level(),
        time_ms: args.at,
        limit: args.limit,
        ..QueryOptions::default()
    };
    match args.window(now_ms())? {
        Some(window) => {
            options.time_ms = None;
            let response = client.range(&args.expression, window, &options).await?;
            print_range(&response, window, &args.format)
        }
        None => {
            let response = client.instant(&args.expression, &options).await?;
            print_instant(response, &args.format)
        }
    }
}

impl QueryArgs {
    /// Returns the steps of a range query, or `None` for an instant query.
    fn window(&self, now_ms: i64) -> anyhow::Result<Option<RangeWindow>> {
        let start = self.start;
        let end = self.end;
        let since = self.since;
        let window = range_window(&RangeArgs { start, end, since }, self.step, now_ms)?;
        ensure!(
            window.is_some() || end.is_none() && self.step.is_none(),
            "--end and --step need --since or --start"
        );
        Ok(window)
    }
}

/// Returns the steps of a range query, or `None` if the range has no start.
pub(crate) fn range_window(
    range: &RangeArgs,
    step: Option<Duration>,
    now_ms: i64,
) -> anyhow::Result<Option<RangeWindow>> {
    // Round up to a whole second, so that the latest writes are included and the steps have round times.
    let end_ms = range
        .end
        .unwrap_or_else(|| now_ms.div_euclid(1_000).saturating_add(1).saturating_mul(1_000));
    let Some(start_ms) = start_of(range.start, range.since, end_ms) else {
        return Ok(None);
    };
    ensure!(start_ms <= end_ms, "the start is after the end");
    let step_ms = step_ms(step, start_ms, end_ms);
    Ok(Some(RangeWindow {
        start_ms,
        end_ms,
        step_ms,
    }))
}

/// The given step, or a default of whole seconds, so that the times in the response are round.
pub(crate) fn step_ms(step: Option<Duration>, start_ms: i64, end_ms: i64) -> i64 {
    let default_ms = || (end_ms.saturating_sub(start_ms) / DEFAULT_STEPS / 1_000).max(1) * 1_000;
    step.map_or_else(default_ms, millis)
}

pub(crate) fn print_instant(response: Answer, format: &FormatArgs) -> anyhow::Result<()> {
    if format.json {
        return print::line(json::answer(&response));
    }
    table::show_notes(&response.warnings, &response.infos);
    if format.csv {
        return csv::print_instant(response);
    }
    let text = match &response.value {
        Value::Scalar(scalar) => table::show_value(scalar.value) + "\n",
        Value::String(_, text) => format!("{text}\n"),
        Value::Vector(vector) => {
            let mut rows = table::table(["series", "value"], &[1]);
            for (labels, sample) in vector {
                rows.add_row([labels.to_string(), table::show_value(sample.value)]);
            }
            for (labels, sent) in &response.histograms {
                rows.add_row([labels.to_string(), show_histogram(sent)]);
            }
            show_table(&rows, vector.len() + response.histograms.len())
        }
        Value::Matrix(matrix) if matrix.is_empty() => "no series\n".to_owned(),
        Value::Matrix(matrix) => matrix.iter().map(show_samples).collect(),
    };
    print::text(text + &report_line(&response.report))
}

/// Returns the line about the replicas that were read. It is empty for reads of spans and lines, which don't report
/// their replicas.
fn report_line(report: &ReadReport) -> String {
    if *report == ReadReport::default() {
        return String::new();
    }
    table::show_report(report) + "\n"
}

/// A series of a range vector with its last samples.
fn show_samples(series: &SeriesData) -> String {
    let mut text = format!(
        "{} ({})\n",
        series.labels,
        print::counted(series.sample_count() as u64, "sample")
    );
    let skipped = series.values.len().saturating_sub(MAX_LISTED_SAMPLES);
    if skipped > 0 {
        text += &format!("  … {skipped} earlier\n");
    }
    for sample in series.samples().skip(skipped) {
        let time = show_time(sample.timestamp_ms, true);
        let value = table::show_value(sample.value);
        text += &format!("  {time}  {value}\n");
    }
    let skipped = series.histograms.len().saturating_sub(MAX_LISTED_SAMPLES);
    if skipped > 0 {
        text += &format!("  … {skipped} earlier histograms\n");
    }
    for sent in series.histograms.iter().skip(skipped) {
        text += &format!(
            "  {}  {}\n",
            show_time(sent.timestamp, true),
            show_histogram(sent)
        );
    }
    text
}

/// Formats a native histogram on one line. Its buckets are shown only with `--json`.
fn show_histogram(sent: &Histogram) -> String {
    let histogram = histogram_message::histogram(sent);
    format!(
        "histogram of {}, sum {}",
        table::show_value(histogram.count),
        table::show_value(histogram.sum)
    )
}

pub(crate) fn print_range(
    response: &SeriesAnswer,
    window: RangeWindow,
    format: &FormatArgs,
) -> anyhow::Result<()> {
    if format.json {
        return print::line(json::matrix(response));
    }
    table::show_notes(&response.warnings, &response.infos);
    if format.csv {
        return csv::print_series(&response.series);
    }
    print::styled(show_range(response, window) + &report_line(&response.report))
}

/// A chart of the series, and a table that sums them up.
fn show_range(response: &SeriesAnswer, window: RangeWindow) -> String {
    let color = std::io::stdout().is_terminal();
    let RangeWindow {
        start_ms,
        end_ms,
        step_ms,
    } = window;
    let frame = Frame {
        start_ms,
        end_ms,
        step_ms,
        width: table::terminal_width(),
        color,
    };
    let mut text = chart::draw(&response.series, frame);
    if response.series.len() > chart::MAX_SERIES {
        text += &format!(
            "the chart has the first {} of {} series\n",
            chart::MAX_SERIES,
            response.series.len()
        );
    }
    let mut rows = table::table(["", "series", "min", "mean", "max", "last"], &[2, 3, 4, 5]);
    for (at, series) in response.series.iter().enumerate() {
        let [min, mean, max, last] = summary(series).map(table::show_rounded);
        rows.add_row([
            legend_mark(at, color),
            print::one_line(&series.labels.to_string()),
            min,
            mean,
            max,
            last,
        ]);
    }
    text += &show_table(&rows, response.series.len());
    let histograms: usize = response.series.iter().map(|series| series.histograms.len()).sum();
    if histograms > 0 {
        text += &format!(
            "{histograms} points are native histograms, which chart and table leave out; --json has them\n"
        );
    }
    text
}

fn show_table(rows: &comfy_table::Table, count: usize) -> String {
    match count {
        0 => "no series\n".to_owned(),
        _ => format!("{rows}\n"),
    }
}

/// The minimum, mean, maximum and last value. The first three ignore NaNs.
fn summary(series: &SeriesData) -> [f64; 4] {
    let numbers: Vec<f64> = series
        .values
        .iter()
        .copied()
        .filter(|value| !value.is_nan())
        .collect();
    let min = numbers.iter().copied().fold(f64::NAN, f64::min);
    let max = numbers.iter().copied().fold(f64::NAN, f64::max);
    let mean = numbers.iter().sum::<f64>() / numbers.len() as f64;
    [min, mean, max, series.values.last().copied().unwrap_or(f64::NAN)]
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Debug, Parser)]
    struct Cli {
        #[command(flatten)]
        query: QueryArgs,
    }

    fn window(flags: &[&str]) -> anyhow::Result<Option<RangeWindow>> {
        let args = Cli::try_parse_from(["quorate", "up"].iter().chain(flags))?;
        args.query.window(999_999_500)
    }

    #[test]
    fn flags_make_a_range_or_an_instant_query() {
        assert_eq!(window(&[]).unwrap(), None);
        assert_eq!(window(&["--at", "5"]).unwrap(), None);
        let range = |start_ms, end_ms, step_ms| {
            Some(RangeWindow {
                start_ms,
                end_ms,
                step_ms,
            })
        };
        assert_eq!(
            window(&["--since", "1h", "--step", "15s"]).unwrap(),
            range(996_400_000, 1_000_000_000, 15_000)
        );
        assert_eq!(
            window(&["--since", "1h"]).unwrap(),
            range(996_400_000, 1_000_000_000, 30_000)
        );
        assert_eq!(
            window(&["--start", "10", "--end", "20"]).unwrap(),
            range(10_000, 20_000, 1_000)
        );
        for wrong in [
            &["--end", "5"][..],
            &["--step", "5s"],
            &["--start", "20", "--end", "10"],
            &["--since", "1h", "--start", "5"],
            &["--since", "1h", "--at", "5"],
            &["--since", "soon"],
            &["--since", "1h", "--step", "0"],
        ] {
            assert!(window(wrong).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn summaries_leave_nans_out() {
        let values = vec![1.0, f64::NAN, 3.0];
        let series = SeriesData {
            timestamps_ms: vec![1, 2, 3],
            values,
            ..SeriesData::default()
        };
        assert_eq!(summary(&series), [1.0, 2.0, 3.0, 3.0]);
        assert!(summary(&SeriesData::default()).iter().all(|value| value.is_nan()));
    }
}
