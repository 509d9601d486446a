//! `query_logs` and `list_log_patterns`.

use quorate_api::{ApiError, ReadOptions};
use quorate_attribute::Text;
use quorate_config::duration::format_ms;
use quorate_http_server::params::invalid;
use quorate_http_server::query_call::about;
use quorate_line::{Direction, Entry, Label};
use quorate_logql::{LinePattern, PatternSteps, Query, Times};
use quorate_records_api::NS_PER_MS;
use quorate_records_api::{LinePage, LineSearch, PatternSearch, parse_query, query_error};
use quorate_runtime::off_worker;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Arguments;
use super::samples::{self, Order};
use crate::call::{Call, Range};
use crate::report::{List, Report, object, time_of_ns};
use crate::schema::number;

/// The lines of a pattern are counted in this many parts of the range.
const PARTS: u64 = 12;
const ADVICE: &str = "LogQL begins with a stream selector: {service_name=\"api\"} |= \"timeout\" | json | status >= 500. \
    list_labels with the signal logs has the labels and their values.";
const NOTHING: &str =
    "No line matches in this time range. Check the labels with list_labels, or try an earlier `start`.";

#[derive(Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum First {
    Newest,
    Oldest,
}

/// Runs LogQL. A log query, such as `{service_name="api"} |= "timeout"` or `{service_name="api"} | detected_level="error"`,
/// returns lines. A metric query, such as `sum by (service_name) (count_over_time({service_name=~".+"}[5m]))`, returns series
/// as query_range does. For an overview of many lines, use list_log_patterns.
#[derive(Deserialize, JsonSchema)]
pub(super) struct QueryLogs {
    /// A LogQL query.
    query: String,
    /// `now-15m`, RFC 3339 or Unix seconds. Default: an hour before `end`.
    start: Option<String>,
    /// Like `start`. Default: now.
    end: Option<String>,
    /// For a log query: which lines come first. Default: newest.
    first: Option<First>,
    /// For a metric query: the time between evaluations, such as `1m`. The default is usually right.
    step: Option<String>,
    /// The maximum number of lines or series to return.
    #[serde(default = "number::<20>")]
    #[schemars(range(min = 1, max = 100))]
    limit: usize,
}

impl Arguments for QueryLogs {
    const ADVICE: &'static str = ADVICE;

    async fn run(self, call: &Call) -> Result<Report, ApiError> {
        let range = call.range(self.start.as_deref(), self.end.as_deref())?;
        let parse = |text: &str| {
            Ok(matches!(
                quorate_logql::parse(text).map_err(query_error)?,
                Query::Lines(_)
            ))
        };
        let is_of_lines = parse_query(&call.caller.tenant, &self.query, parse).await;
        if is_of_lines.map_err(|error| about(error, "query"))? {
            self.lines(call, range).await
        } else {
            self.series(call, range).await
        }
    }
}

impl QueryLogs {
    async fn lines(self, call: &Call, range: Range) -> Result<Report, ApiError> {
        if self.step.is_some() {
            return Err(invalid("step", "it applies only to metric queries; leave it out"));
        }
        let search = LineSearch {
            query: self.query,
            window: range.window(),
            direction: match self.first {
                Some(First::Oldest) => Direction::Forward,
                Some(First::Newest) | None => Direction::Backward,
            },
            // Ask for one extra line, to find out whether the list is truncated.
            limit: self.limit + 1,
            cursor: None,
        };
        let direction = search.direction;
        let page = call
            .apis
            .lines
            .search(&call.caller, search, ReadOptions::default())
            .await?;
        Ok(off_worker(true, || {
            lines_report(range, &page, direction, self.limit)
        }))
    }

    async fn series(self, call: &Call, range: Range) -> Result<Report, ApiError> {
        if self.first.is_some() {
            return Err(invalid("first", "it applies only to log queries; leave it out"));
        }
        let steps = range.steps(self.step.as_deref())?;
        let times = Times::Range {
            start_ms: steps.range.start_ms,
            end_ms: steps.range.end_ms,
            step_ms: steps.step_ms,
        };
        let (value, _) = call
            .apis
            .lines
            .metrics(&call.caller, self.query, times, ReadOptions::default())
            .await?;
        let mut report = Report::of_range(steps.range);
        if samples::write(&mut report, &value, Some(steps), self.limit, Order::Highest) == 0 {
            report.note(NOTHING);
        }
        Ok(report)
    }
}

#[derive(Serialize)]
struct ShownLine<'a> {
    time: String,
    line: &'a str,
    /// The line's labels that are not among the `common_labels` of the result.
    labels: Value,
}

fn labels_of(entry: &Entry) -> impl Iterator<Item = &Label> {
    entry.labels.iter().chain(&entry.metadata).chain(&entry.parsed)
}

fn lines_report(range: Range, page: &LinePage, direction: Direction, limit: usize) -> Report {
    let mut report = Report::of_range(range);
    let entries = &page.entries;
    let mut common = Vec::from_iter(entries.first().into_iter().flat_map(|first| &first.labels));
    common.retain(|label| entries.iter().all(|entry| entry.labels.contains(label)));
    report.field(
        "common_labels",
        object(common.iter().map(|(name, value)| (name, value))),
    );
    let items = entries.iter().map(|entry| {
        let own = labels_of(entry).filter(|label| !common.contains(label));
        ShownLine {
            time: time_of_ns(entry.time_ns),
            line: &entry.text,
            labels: object(own.map(|(name, value)| (name, value))),
        }
    });
    let time_ms = |entry: &Entry| entry.time_ns / NS_PER_MS;
    let advice = match direction {
        // All shown lines have the same time, so the usual advice to change the time range would return the same lines
        // again.
        _ if entries.len() > 1
            && entries.first().map(time_ms) == entries.get(limit - 1).or(entries.last()).map(time_ms) =>
        {
            "These all have the same time, so a time can't select the next ones. Add filters, or use list_log_patterns."
        }
        Direction::Backward => {
            "For older ones, set `end` to the time of the last line. Or add filters, or use list_log_patterns."
        }
        Direction::Forward => {
            "For newer ones, set `start` to the time of the last line. Or add filters, or use list_log_patterns."
        }
    };
    let shown = report.list(List::new("lines", limit, advice).uncounted(), items);
    match (&page.next, shown == entries.len()) {
        // The page has ended early, because its lines are large.
        (Some(_), true) => report.note(format!("More lines may match. {advice}")),
        (None, true) if shown == 0 => report.note(NOTHING),
        _ => {}
    }
    report
}

/// Groups all lines of a log query by what they have in common, and returns the most frequent patterns, each with an
/// example and with its counts over time. It shows what is in the logs, and since when, in far fewer tokens than the lines.
#[derive(Deserialize, JsonSchema)]
pub(super) struct ListLogPatterns {
    /// A LogQL log query, such as `{service_name="api"} | detected_level="error"`.
    query: String,
    /// `now-6h`, RFC 3339 or Unix seconds. Default: an hour before `end`.
    start: Option<String>,
    /// Like `start`. Default: now.
    end: Option<String>,
    /// The maximum number of patterns to return.
    #[serde(default = "number::<20>")]
    #[schemars(range(min = 1, max = 100))]
    limit: usize,
}

impl Arguments for ListLogPatterns {
    const ADVICE: &'static str = ADVICE;

    async fn run(self, call: &Call) -> Result<Report, ApiError> {
        let range = call.range(self.start.as_deref(), self.end.as_deref())?;
        let step_ms = (range.end_ms - range.start_ms)
            .unsigned_abs()
            .div_ceil(PARTS * 1_000)
            .max(1)
            * 1_000;
        let window = range.window();
        let search = PatternSearch {
            query: self.query,
            steps: PatternSteps {
                window,
                origin_ns: window.start_ns,
                step_ns: step_ms * NS_PER_MS,
            },
            by_service: false,
        };
        let found = call
            .apis
            .lines
            .patterns(&call.caller, search, ReadOptions::default())
            .await;
        let found = found.map_err(|error| about(error, "query"))?;
        let mut report = Report::of_range(range);
        report.field("step", format_ms(step_ms));
        report.field("lines", found.patterns.iter().map(|one| one.lines).sum::<u64>());
        report.warnings(found.warnings());
        report.note(if found.patterns.is_empty() {
            NOTHING
        } else {
            "`counts` has the lines of each step from `start` on. The LogQL filter |> \"PATTERN\" finds a pattern's lines."
        });
        let advice = "They are the most frequent. For rare ones, filter the query, as with | detected_level=\"error\".";
        report.list(
            List::new("patterns", self.limit, advice),
            found.patterns.iter().map(pattern),
        );
        Ok(report)
    }
}

#[derive(Serialize)]
struct ShownPattern<'a> {
    pattern: &'a str,
    level: &'a str,
    services: &'a [Text],
    lines: u64,
    /// The number of lines in each part of the range.
    counts: [u64; PARTS as usize],
    first_seen: String,
    example: &'a str,
}

fn pattern(pattern: &LinePattern) -> ShownPattern<'_> {
    let mut counts = [0; PARTS as usize];
    for (step, lines) in &pattern.steps {
        // The range includes its end, so a line at exactly that time falls into an extra step. Count it in the last
        // part.
        counts[(*step as usize).min(PARTS as usize - 1)] += lines;
    }
    ShownPattern {
        pattern: &pattern.pattern,
        level: &pattern.level,
        services: &pattern.services,
        lines: pattern.lines,
        counts,
        first_seen: time_of_ns(pattern.first_ns),
        example: &pattern.example,
    }
}
