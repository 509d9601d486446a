//! `diagnose` and `explain`. Their results have the fields of the HTTP API, without the points of its charts.

use quorate_analysis_api::diagnose::{self, DiagnoseParams, Diagnosis, Subject};
use quorate_analysis_api::explain::ExplainParams;
use quorate_api::{ApiError, ReadOptions};
use quorate_http_server::query_call::about;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::Arguments;
use crate::call::{Call, duration_ms};
use crate::report::{List, Report, rounded, time, to_value};
use crate::schema::number;

/// The fields of a diagnosis that are times in Unix seconds.
const TIMES: [&str; 4] = ["start", "end", "time", "onset"];
/// The maximum number of similar changes that are listed under a change.
const MAX_SIMILAR: usize = 3;

/// Finds what else changed when an alert began, when an expression changed, or at a time. It compares all series and the
/// patterns of log lines before and after, and ranks them. Give `alert`, or `query` with an optional `time`, or `time` alone.
/// The results are correlations, not proven causes; check each one's `query` with query_range or query_logs.
/// `related` has LogQL for the lines of the same service, instance, pod or host, and conditions of TraceQL for its spans.
/// Pass its doubts and warnings on to the user.
#[derive(Deserialize, JsonSchema)]
pub(super) struct Diagnose {
    /// The name of an active or recently resolved alert, or a selector such as `{alertname="HighLatency", job="api"}`.
    alert: Option<String>,
    /// A PromQL expression that shows the symptom.
    query: Option<String>,
    /// Approximately when the change began: `now-20m`, RFC 3339 or Unix seconds. Default with `query`: now.
    time: Option<String>,
    /// How long before that time to compare, such as `2h`. Default: chosen from the data.
    before: Option<String>,
    /// How long after that time to compare. Default: chosen from the data.
    after: Option<String>,
    /// Compare only the series of this selector, such as `{namespace="shop"}`.
    r#match: Option<String>,
    /// The maximum number of changes to return.
    #[serde(default = "number::<{ diagnose::DEFAULT_LIMIT }>")]
    #[schemars(range(min = 1, max = 30))]
    limit: usize,
}

impl Arguments for Diagnose {
    const ADVICE: &'static str =
        "Give `alert` with a name from list_alerts, or `query` with PromQL, or `time` alone.";

    async fn run(self, call: &Call) -> Result<Report, ApiError> {
        let time_ms = call.time(self.time.as_deref())?;
        let params = DiagnoseParams {
            subject: Subject::of(self.alert, self.query, time_ms, call.now_ms)?,
            // Ask for one extra change, to find out whether the list is truncated.
            limit: self.limit + 1,
            before_ms: duration_ms("before", self.before.as_deref())?,
            after_ms: duration_ms("after", self.after.as_deref())?,
            matches: Vec::from_iter(self.r#match),
            read: ReadOptions::default(),
        };
        let diagnosis = call.apis.analysis.diagnose(call.caller.clone(), params).await?;
        Ok(diagnosis_report(diagnosis, self.limit))
    }
}

pub(crate) fn diagnosis_report(mut diagnosis: Diagnosis, limit: usize) -> Report {
    let mut report = Report::default();
    let subject = diagnosis.subject.take();
    let changes = std::mem::take(&mut diagnosis.changes);
    let patterns = diagnosis
        .logs
        .as_mut()
        .map(|logs| std::mem::take(&mut logs.patterns));
    let warnings = diagnosis.other_warnings();
    diagnosis.warnings.clear();
    for (name, value) in readable(diagnosis) {
        match value {
            Value::Object(_) => report.field(&name, readable(value)),
            _ => report.field(&name, value),
        }
    }
    report.field("subject", readable(subject));
    report.warnings(warnings);
    let advice = "They are the best matches. Narrow it with `match`, or raise `limit`.";
    let percent = if patterns.as_ref().is_some_and(|patterns| !patterns.is_empty()) {
        65
    } else {
        100
    };
    let list = List::new("changes", limit, advice)
        .uncounted()
        .within_percent(percent);
    report.list(list, changes.iter().map(readable));
    if let Some(patterns) = patterns {
        let list = List::new("log_patterns", limit, advice).uncounted();
        report.list(list, patterns.iter().map(readable));
    }
    report
}

/// Returns the members of an object of the HTTP API, with times in RFC 3339 and numbers rounded.
fn readable(object: impl Serialize) -> Map<String, Value> {
    let Value::Object(mut members) = to_value(object) else {
        return Map::new();
    };
    members.remove("values");
    for (name, value) in &mut members {
        match (value.as_f64(), value) {
            (Some(seconds), value) if TIMES.contains(&name.as_str()) => {
                *value = time((seconds * 1e3).round() as i64).into()
            }
            (Some(number), value) => *value = rounded(number),
            (_, Value::Array(similar)) if name == "similar" => similar.truncate(MAX_SIMILAR),
            _ => {}
        }
    }
    members
}

/// Says for each series of an expression whether its value is usual for that time, judged by its own history, and what was
/// expected. The most unusual series comes first; a score above 1 or below -1 is unusual. A series needs a day of history.
#[derive(Deserialize, JsonSchema)]
pub(super) struct Explain {
    /// A PromQL instant vector, such as `sum by (job) (rate(http_requests_total[5m]))`.
    query: String,
    /// The time of the values: `now-1h`, RFC 3339 or Unix seconds. Default: now.
    time: Option<String>,
    /// The maximum number of series to return.
    #[serde(default = "number::<10>")]
    #[schemars(range(min = 1, max = 100))]
    limit: usize,
}

impl Arguments for Explain {
    const ADVICE: &'static str =
        "`query` is PromQL that returns an instant vector: a gauge, or the rate of a counter.";

    async fn run(self, call: &Call) -> Result<Report, ApiError> {
        let time_ms = call.time(self.time.as_deref())?.unwrap_or(call.now_ms);
        let params = ExplainParams {
            query: self.query,
            time_ms,
            limit: self.limit + 1,
            read: ReadOptions::default(),
        };
        let found = call.apis.analysis.explain(call.caller.clone(), params).await;
        let found = found.map_err(|error| about(error, "query"))?;
        let mut report = Report::default();
        report.field("time", time(time_ms));
        report.field("total", found.total);
        if found.total == 0 {
            report.note("The query has no series at this time. Check it with query.");
        }
        report.warnings(found.warnings);
        let list = List::new(
            "series",
            self.limit,
            "They are the most unusual. Select by more labels, or raise `limit`.",
        );
        report.list(list.uncounted(), found.series.iter().map(readable));
        Ok(report)
    }
}
