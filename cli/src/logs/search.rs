//! `quorate logs search`.

use std::time::Duration;

use anyhow::{bail, ensure};
use clap::Args;
use quorate_client::{RangeWindow, SearchLinesRequest, SeriesAnswer, Value};
use quorate_logql::Query;

use super::context::{self, ContextArgs};
use super::follow::follow;
use super::format::FormatArgs;
use super::pages::{MAX_LINES, Reader, Source as _, request};
use crate::connect::{ConnectArgs, ReadArgs, needs_newer_node, parse_duration};
use crate::output_file::{Output, unless_closed};
use crate::print;
use crate::query::{self, print_instant, print_range, range_window};
use crate::time::now_ms;
use crate::time_range::RangeArgs;

const DEFAULT_LINES: u32 = 100;

/// Search for lines.
#[derive(Debug, Args)]
pub struct SearchArgs {
    /// A LogQL query, such as '{service_name="cart"} |= "timeout"'.
    #[arg(value_name = "LOGQL")]
    query: String,
    #[command(flatten)]
    range: RangeArgs,
    /// The maximum number of lines to find, up to 10000; an export has no limit. Default: 100.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_LINES)))]
    limit: Option<u32>,
    /// Find the oldest lines of the time range, not the newest.
    #[arg(long)]
    forward: bool,
    /// Keep printing new lines as they arrive, whatever their timestamps. If a node fails, the command continues at
    /// another endpoint, and neither loses nor repeats a line.
    #[arg(long, short, conflicts_with_all = ["end", "forward", "ContextArgs"])]
    follow: bool,
    #[command(flatten)]
    context: ContextArgs,
    #[command(flatten)]
    format: FormatArgs,
    /// The step of a metric query. Default: a step that gives about 120 points.
    #[arg(long, value_parser = parse_duration, value_name = "DURATION")]
    step: Option<Duration>,
    /// Print the result of a metric query as CSV.
    #[arg(long, conflicts_with = "json")]
    csv: bool,
    #[command(flatten)]
    read: ReadArgs,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(super) async fn run(args: SearchArgs) -> anyhow::Result<()> {
    let reader = Reader {
        client: args.connect.client().await?,
        read: args.read.level(),
    };
    match quorate_logql::parse(&args.query) {
        Ok(Query::Metrics(_)) => return metrics(&args, &reader).await,
        Ok(Query::Lines(_)) => ensure!(
            args.step.is_none() && !args.csv,
            "--step and --csv need a metric query"
        ),
        Err(_) if !args.query.contains(['{', '(']) => bail!(
            r#"the argument must be LogQL; to find a text in all lines, give '{{service_name=~".+"}} |= anywhere("TEXT")'"#
        ),
        // Send the query although it doesn't parse here. The node either reports the error, or runs a newer release
        // that understands the query.
        Err(_) => {}
    }
    unless_closed(lines(&args, &reader).await)
}

async fn lines(args: &SearchArgs, reader: &Reader) -> anyhow::Result<()> {
    let limit = args.limit.unwrap_or(DEFAULT_LINES);
    let search = SearchLinesRequest {
        limit,
        forward: args.forward,
        ..request(&args.query, args.range.bounds_ns(now_ms())?)
    };
    let mut out = Output::open(None)?;
    if args.follow {
        return follow(reader, &search, args.format, &mut out).await;
    }
    let mut lines = reader.first_lines(search).await?;
    if !args.forward {
        lines.reverse();
    }
    let found = lines.len();
    if args.context.is_given() {
        context::print(reader, lines, args.context, args.format, &mut out).await?;
    } else {
        for line in lines {
            out.line(args.format.show(line)?)?;
        }
    }
    out.flush()?;
    if found == 0 {
        print::note("No line matches.");
    } else if found == limit as usize {
        let more = if args.forward { "newer" } else { "older" };
        print::note(format_args!(
            "There may be {more} lines; raise --limit, change the time range, or export them."
        ));
    }
    Ok(())
}

async fn metrics(args: &SearchArgs, reader: &Reader) -> anyhow::Result<()> {
    let FormatArgs { labels, raw, json } = args.format;
    ensure!(
        !(args.limit.is_some() || args.forward || args.follow || args.context.is_given() || labels || raw),
        "--limit, --forward, --follow, --context, --labels and --raw need a query that returns lines"
    );
    let range = range_window(&args.range, args.step, now_ms())?;
    ensure!(
        range.is_some() || args.step.is_none(),
        "--step needs --since or --start"
    );
    let end_ms = args.range.end.unwrap_or_else(now_ms);
    let window = range.unwrap_or(RangeWindow {
        start_ms: end_ms,
        end_ms,
        step_ms: 0,
    });
    let response = reader.client.line_metrics(&args.query, window, reader.read).await;
    let response = response.map_err(|error| needs_newer_node(error, "search logs"))?;
    let format = &query::FormatArgs { json, csv: args.csv };
    match response.value {
        Value::Matrix(series) if range.is_some() => {
            let response = SeriesAnswer {
                series,
                ..SeriesAnswer::default()
            };
            print_range(&response, window, format)
        }
        _ => print_instant(response, format),
    }
}
