//! `quorate traces metrics`.

use std::time::Duration;

use anyhow::ensure;
use clap::Args;
use quorate_client::RangeWindow;

use crate::connect::{ConnectArgs, ReadArgs, needs_newer_node, parse_duration};
use crate::query::{FormatArgs, print_range, step_ms};
use crate::time::{millis, now_ms, parse_time};

/// Run a TraceQL metrics query.
#[derive(Debug, Args)]
pub struct MetricsArgs {
    /// A TraceQL query that ends in a metrics function, such as '{ status = error } | rate() by (name)'.
    #[arg(value_name = "TRACEQL")]
    query: String,
    /// Cover this duration before --end.
    #[arg(long, value_parser = parse_duration, value_name = "DURATION", default_value = "1h", conflicts_with = "start")]
    since: Duration,
    /// The start of the range: RFC 3339, Unix seconds, or relative, such as now-1h.
    #[arg(long, value_parser = parse_time, allow_hyphen_values = true, value_name = "TIME")]
    start: Option<i64>,
    /// The end of the range. Default: now.
    #[arg(long, value_parser = parse_time, allow_hyphen_values = true, value_name = "TIME")]
    end: Option<i64>,
    /// The time that each sample covers. Default: a step that gives about 120 points.
    #[arg(long, value_parser = parse_duration, value_name = "DURATION")]
    step: Option<Duration>,
    #[command(flatten)]
    format: FormatArgs,
    #[command(flatten)]
    read: ReadArgs,
    #[command(flatten)]
    connect: ConnectArgs,
}

impl MetricsArgs {
    /// The times of the first and the last sample. They are multiples of the step.
    fn window(&self, now_ms: i64) -> anyhow::Result<RangeWindow> {
        let end_ms = self.end.unwrap_or(now_ms).min(now_ms);
        let start_ms = self
            .start
            .unwrap_or(end_ms.saturating_sub(millis(self.since)))
            .max(0);
        ensure!(
            start_ms < end_ms,
            "the start must be before the end, and before now"
        );
        let step_ms = step_ms(self.step, start_ms, end_ms).max(1);
        Ok(RangeWindow {
            start_ms: start_ms / step_ms * step_ms,
            end_ms: ((end_ms - 1) / step_ms + 1) * step_ms,
            step_ms,
        })
    }
}

pub(super) async fn run(args: MetricsArgs) -> anyhow::Result<()> {
    let window = args.window(now_ms())?;
    let client = args.connect.client().await?;
    let response = client.trace_metrics(&args.query, window, args.read.level()).await;
    let response = response.map_err(|error| needs_newer_node(error, "run TraceQL metrics queries"))?;
    print_range(&response, window, &args.format)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Debug, Parser)]
    struct Cli {
        #[command(flatten)]
        metrics: MetricsArgs,
    }

    #[test]
    fn the_range_is_widened_to_whole_steps() {
        let window = |flags: &str| {
            let args = Cli::try_parse_from(
                ["quorate", "{} | rate()"]
                    .into_iter()
                    .chain(flags.split_whitespace()),
            )?;
            let window = args.metrics.window(7_210_000)?;
            anyhow::Ok([window.start_ms, window.end_ms, window.step_ms].map(|ms| ms / 1_000))
        };
        assert_eq!(window("").unwrap(), [3_600, 7_230, 30]);
        assert_eq!(window("--start 15 --end 40 --step 10s").unwrap(), [10, 40, 10]);
        for wrong in ["--start 20 --end 20", "--start 8000", "--since 1h --start 5"] {
            assert!(window(wrong).is_err(), "{wrong}");
        }
    }
}
