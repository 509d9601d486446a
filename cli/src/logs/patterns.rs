//! `quorate logs patterns`.

use clap::Args;
use quorate_client::{FindPatternsRequest, LinePattern};
use serde::Serialize;

use crate::connect::{ConnectArgs, ReadArgs, needs_newer_node};
use crate::print::{self, one_line};
use crate::sparkline::{CHART_WIDTH, count_chart};
use crate::time::now_ms;
use crate::time_range::RangeArgs;

/// Flags of `quorate logs patterns`.
#[derive(Debug, Args)]
pub struct PatternsArgs {
    /// A LogQL query that returns lines, such as '{service_name="cart"} != "health"'.
    #[arg(value_name = "LOGQL")]
    query: String,
    #[command(flatten)]
    range: RangeArgs,
    /// The maximum number of patterns to print.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
    /// Print the rarest patterns first, not the most frequent.
    #[arg(long)]
    rare: bool,
    /// Print a JSON object for each pattern, with an example.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    read: ReadArgs,
    #[command(flatten)]
    connect: ConnectArgs,
}

#[derive(Serialize)]
struct JsonPattern<'a> {
    pattern: &'a str,
    level: &'a str,
    services: &'a [String],
    count: u64,
    example: &'a str,
}

pub(super) async fn run(args: PatternsArgs) -> anyhow::Result<()> {
    let now_ms = now_ms();
    let (start_ns, end_ns) = args.range.bounds_ns(now_ms)?;
    let now_ns = now_ms.unsigned_abs().saturating_mul(1_000_000);
    // If only a start is given, end the range now, because a chart needs both ends.
    let end_ns = end_ns.or(start_ns.map(|start_ns| start_ns.max(now_ns + 999_999)));
    let request = FindPatternsRequest {
        query: args.query,
        start_ns: start_ns.unwrap_or(0),
        end_ns: end_ns.unwrap_or(u64::MAX),
        step_ns: start_ns
            .zip(end_ns)
            .map_or(0, |(start, end)| (end - start) / CHART_WIDTH as u64 + 1),
        read: None,
    };
    let client = args.connect.client().await?;
    let found = client.find_patterns(&request, args.read.level()).await;
    let found = found.map_err(|error| needs_newer_node(error, "find patterns"))?;
    let mut patterns = found.patterns;
    let count = patterns.len();
    let lines = patterns.iter().map(|one| one.lines).sum();
    if args.rare {
        patterns.reverse();
    }
    patterns.truncate(args.limit as usize);
    if args.json {
        for one in &patterns {
            print::line(serde_json::to_string(&JsonPattern {
                pattern: &one.pattern,
                level: &one.level,
                services: &one.services,
                count: one.lines,
                example: &one.example,
            })?)?;
        }
    } else if count > 0 {
        print::line(listing(&patterns, start_ns.is_some()))?;
    }
    match (count, print::counted(lines, "line")) {
        (0, _) => print::note("No line matches."),
        (_, lines) if count > patterns.len() => print::note(format_args!(
            "These are {} of the {count} patterns in {lines}; raise --limit for more.",
            patterns.len()
        )),
        _ => {}
    }
    print::warnings(&found.warnings);
    Ok(())
}

/// Formats the patterns as a table. The pattern comes last and doesn't wrap, so that it can be copied into a filter.
fn listing(patterns: &[LinePattern], has_chart: bool) -> String {
    let services = |one: &LinePattern| match &one.services[..] {
        [] => "-".to_owned(),
        [only] => one_line(only),
        [first, ..] => format!("{},…", one_line(first)),
    };
    let chart = |one: &LinePattern| {
        let mut counts = [0; CHART_WIDTH];
        for (step, lines) in one.steps.iter().zip(&one.step_lines) {
            counts[(*step as usize).min(CHART_WIDTH - 1)] += lines;
        }
        count_chart(&counts)
    };
    let heading = ["LINES", "OVER TIME", "LEVEL", "SERVICE", "PATTERN"].map(str::to_owned);
    let cells = |one: &LinePattern| {
        let level = one_line(&one.level);
        let pattern = one_line(&one.pattern);
        [one.lines.to_string(), chart(one), level, services(one), pattern]
    };
    let rows = Vec::from_iter([heading].into_iter().chain(patterns.iter().map(cells)));
    let [a, b, c, d] = [0, 1, 2, 3].map(|column| {
        let widths = rows.iter().map(|row| row[column].chars().count());
        widths.max().unwrap_or(0)
    });
    let line = |[lines, chart, level, service, pattern]: &[String; 5]| {
        let chart = if has_chart {
            format!("{chart:b$}  ")
        } else {
            String::new()
        };
        format!("{lines:>a$}  {chart}{level:c$}  {service:d$}  {pattern}")
    };
    Vec::from_iter(rows.iter().map(line)).join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_has_a_chart_and_no_control_characters() {
        let pattern = LinePattern {
            pattern: "\u{1b}[2Jtook <_>".to_owned(),
            level: "info".to_owned(),
            services: vec!["cart".to_owned(), "shop".to_owned()],
            lines: 9,
            steps: vec![0, 15],
            step_lines: vec![1, 8],
            example: String::new(),
        };
        assert_eq!(
            listing(&[pattern], true),
            "LINES  OVER TIME         LEVEL  SERVICE  PATTERN\n    9  ▁              █  info   cart,…   \\u001b[2Jtook <_>"
        );
    }
}
