//! `quorate diagnose`: the series and log lines that changed with an alert, with an expression, or at a time.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Context as _;
use clap::{ArgGroup, Args};
use quorate_analysis_api::diagnose::{
    Change, DEFAULT_LIMIT, Diagnosis, LogChanges, MAX_LIMIT, PatternChange, Presence,
};
use quorate_client::DiagnoseRequest;
use quorate_series::show_duration_ms;

use crate::connect::{ConnectArgs, ReadArgs, needs_newer_node, parse_duration};
use crate::print::{self, one_line};
use crate::sparkline::{chart, count_chart};
use crate::table::{self, show_rounded};
use crate::time::{millis, parse_time, show_second};

/// Flags of `quorate diagnose`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("subject").args(["alert", "query", "at"]).required(true).multiple(true))]
pub struct DiagnoseArgs {
    /// An active or recently resolved alert: its name, or a selector such as 'DiskFull{instance="db1"}'.
    #[arg(conflicts_with_all = ["query", "at"])]
    alert: Option<String>,
    /// Compare with this expression instead of an alert.
    #[arg(long, allow_hyphen_values = true, value_name = "EXPR")]
    query: Option<String>,
    /// The approximate time at which the change began: RFC 3339, Unix seconds, or relative, such as now-1h. Default
    /// with --query: now.
    #[arg(long, value_parser = parse_time, allow_hyphen_values = true, value_name = "TIME")]
    at: Option<i64>,
    /// The length of the compared period before the change. Default: chosen from the data.
    #[arg(long, value_parser = parse_duration, value_name = "DURATION")]
    before: Option<Duration>,
    /// The length of the compared period after the change. Default: chosen from the data.
    #[arg(long, value_parser = parse_duration, value_name = "DURATION")]
    after: Option<Duration>,
    /// Compare only the series that match this selector. Can be repeated.
    #[arg(long = "match", value_name = "SELECTOR")]
    matches: Vec<String>,
    /// The maximum number of series, and of patterns of log lines.
    #[arg(long, default_value_t = DEFAULT_LIMIT as u32, value_parser = clap::value_parser!(u32).range(1..=MAX_LIMIT as i64))]
    limit: u32,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    read: ReadArgs,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// Runs `quorate diagnose`.
pub async fn run(args: DiagnoseArgs) -> anyhow::Result<()> {
    let request = DiagnoseRequest {
        alert: args.alert,
        query: args.query,
        time_ms: args.at,
        before_ms: args.before.map(millis),
        after_ms: args.after.map(millis),
        r#match: args.matches,
        limit: args.limit,
        read: None,
    };
    let json = args
        .connect
        .client()
        .await?
        .diagnose(&request, args.read.level())
        .await;
    let json = json.map_err(|error| needs_newer_node(error, "diagnose"))?;
    if args.json {
        return print::line(json);
    }
    let diagnosis: Diagnosis = serde_json::from_str(&json)
        .context("can't read the diagnosis; the node may be newer than this program")?;
    print::line(describe(&diagnosis, request.alert.is_some()))?;
    if let Some(logs) = &diagnosis.logs {
        print::line(describe_logs(logs, diagnosis.time))?;
    }
    print::warnings(&diagnosis.other_warnings());
    Ok(())
}

fn describe(diagnosis: &Diagnosis, is_alert: bool) -> String {
    let [start, end, time] =
        [diagnosis.start, diagnosis.end, diagnosis.time].map(|seconds| show_second((seconds * 1e3) as i64));
    let mut text = String::new();
    // A node that runs 0.7.0 leaves the field `answer` empty.
    if !diagnosis.answer.is_empty() {
        text += &format!("{}\n\n", one_line(&diagnosis.answer));
    }
    text += &if is_alert {
        format!("The alert became active at {time}.")
    } else {
        format!("Onsets are relative to {time}.")
    };
    text += &format!(
        "\n{} series were compared from {start} to {end}.\n\n",
        diagnosis.compared
    );
    // The doubts are part of the result, so they go to stdout. On stderr they could get lost.
    for doubt in diagnosis.show_doubts() {
        text += &format!("{}\n\n", one_line(&doubt));
    }
    if let Some(subject) = &diagnosis.subject {
        let [series, change, _, onset, chart] = cells(subject, diagnosis.time);
        text += &format!("{series}\n{change}, onset {onset}  {chart}\n\n");
    }
    let when = if diagnosis.subject.is_some() {
        "with it"
    } else {
        "then"
    };
    if diagnosis.changes.is_empty() {
        return format!("{text}No series changed {when}.");
    }
    let mut table = table::table(
        [
            &format!("changed {when}"),
            "before → after",
            "correlation",
            "onset",
            "chart",
        ],
        &[2, 3],
    );
    // Let only the first column wrap, which holds the queries.
    for column in table.column_iter_mut().skip(1) {
        column.set_constraint(comfy_table::ColumnConstraint::ContentWidth);
    }
    table.add_rows(
        diagnosis
            .changes
            .iter()
            .map(|change| cells(change, diagnosis.time)),
    );
    format!("{text}{table}")
}

fn cells(change: &Change, time: f64) -> [String; 5] {
    let mut series = one_line(&change.query);
    if change.similar_count > 0 {
        series += &format!(" (and {} similar)", change.similar_count);
    }
    let what = match change.presence {
        Some(Presence::Appeared) => "appeared".to_owned(),
        Some(Presence::Vanished) => "vanished".to_owned(),
        None => change.show_means(show_rounded),
    };
    [
        series,
        what,
        format!("{:+.2}", change.correlation),
        show_onset(change.onset - time),
        chart(&change.values),
    ]
}

fn show_onset(seconds: f64) -> String {
    let sign = if seconds.round() < 0.0 { '-' } else { '+' };
    format!("{sign}{}", show_duration_ms((seconds.round().abs() * 1e3) as u64))
}

fn describe_logs(logs: &LogChanges, time: f64) -> String {
    let [start, end] = [logs.start, logs.end].map(|seconds| show_second((seconds * 1e3) as i64));
    let compared = format!(
        "\nOf {} from {start} to {end},",
        print::counted(logs.compared, "log line")
    );
    if logs.patterns.is_empty() {
        return format!("{compared} none is new or far more frequent.");
    }
    let patterns = logs.patterns.iter().zip(1..);
    let patterns = patterns.map(|(change, rank)| describe_pattern(change, rank, time));
    format!(
        "{compared} these are new or far more frequent:{}",
        String::from_iter(patterns)
    )
}

/// Describes a changed log pattern, starting with its `rank`. The description includes a query with the pattern. It is
/// plain text, because in a table the query would wrap and couldn't be copied.
fn describe_pattern(change: &PatternChange, rank: usize, time: f64) -> String {
    let mut counts = change.show_counts();
    if change.before > 0 {
        counts += &format!(", {} before", change.before);
    }
    let mut text = format!(
        "\n\n{rank}. {}: {counts}, onset {}  {}\n   {}\n   {}",
        one_line(&change.service),
        show_onset(change.onset - time),
        count_chart(&change.values).trim_end(),
        one_line(&change.example),
        one_line(&change.query),
    );
    if change.similar_count > 0 {
        let services = BTreeSet::from_iter(change.similar.iter().map(|one| one_line(&one.service)));
        let similar = print::counted(change.similar_count as u64, "pattern");
        text += &format!(
            "\n   {similar} came with it, in {}",
            Vec::from_iter(services).join(", ")
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use quorate_analysis_api::diagnose::Kind;

    use super::*;
    use crate::sparkline::CHART_WIDTH;

    #[test]
    fn a_line_has_the_change_its_onset_and_a_chart_and_no_control_characters() {
        let change = Change {
            metric: Default::default(),
            query: "x{a=\"\u{1b}[2J\"}".to_owned(),
            kind: Kind::Other,
            presence: None,
            correlation: -0.987,
            before: 25.0,
            after: 2.0,
            onset: 910.0,
            values: vec![Some(25.0), None, Some(14.0), Some(2.0)],
            similar_count: 3,
            similar: Vec::new(),
        };
        assert_eq!(
            cells(&change, 1_000.0),
            [
                "x{a=\"\\u001b[2J\"} (and 3 similar)",
                "25 → 2",
                "-0.99",
                "-1m 30s",
                "█ ▅▁"
            ]
        );
        assert_eq!(
            (chart(&[]), chart(&[Some(1.0); 100])),
            (String::new(), "▁".repeat(CHART_WIDTH))
        );
    }
}
