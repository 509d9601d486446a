//! Finds what changed at the same time as an alert: `/api/v1/analysis/diagnose`.

use std::collections::BTreeMap;

use quorate_api::{ApiError, ReadOptions};
use quorate_proto::ErrorCode;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::related::Related;

/// How many changes are returned unless a request says otherwise.
pub const DEFAULT_LIMIT: usize = 10;
/// The maximum number of changes that a request may ask for.
pub const MAX_LIMIT: usize = 100;

/// What is to be diagnosed.
#[derive(Debug, Clone, PartialEq)]
pub struct DiagnoseParams {
    /// What the other series are compared with.
    pub subject: Subject,
    /// The maximum number of changes to return.
    pub limit: usize,
    /// How long before the subject's time the compared range begins, in milliseconds. With `None`, it is chosen from
    /// the data.
    pub before_ms: Option<i64>,
    /// How long after the subject's time the compared range ends, in milliseconds. With `None`, it is chosen from the
    /// data.
    pub after_ms: Option<i64>,
    /// PromQL selectors; a series is compared if it matches any. Empty: all series.
    pub matches: Vec<String>,
    /// The options for reading the series.
    pub read: ReadOptions,
}

/// What the other series are compared with.
#[derive(Debug, Clone, PartialEq)]
pub enum Subject {
    /// An active or recently resolved alert, by its name or by a selector over its labels.
    Alert(String),
    /// An expression around a time.
    Query {
        /// PromQL.
        query: String,
        /// Unix milliseconds.
        time_ms: i64,
    },
    /// Only a time, in Unix milliseconds. The diagnosis finds the series that changed at that time.
    Time(i64),
}

impl Subject {
    /// The subject of a request with these parameters. A query without a time is diagnosed at `now_ms`.
    pub fn of(
        alert: Option<String>,
        query: Option<String>,
        time_ms: Option<i64>,
        now_ms: i64,
    ) -> Result<Subject, ApiError> {
        let refuse = |message| Err(ApiError::new(ErrorCode::BadData, message));
        match (alert, query, time_ms) {
            (Some(alert), None, None) => Ok(Subject::Alert(alert)),
            (Some(_), _, _) => refuse("an alert has its own expression and time; leave out query and time"),
            (None, Some(query), _) => Ok(Subject::Query {
                query,
                time_ms: time_ms.unwrap_or(now_ms),
            }),
            (None, None, Some(time_ms)) => Ok(Subject::Time(time_ms)),
            (None, None, None) => refuse("give an alert, a query or a time"),
        }
    }
}

/// The series that changed with the subject. Times are Unix seconds.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Diagnosis {
    /// One sentence about the best-matching pattern of log lines, and one about the best-matching series.
    #[serde(default)]
    pub answer: String,
    /// The start of the compared range.
    pub start: f64,
    /// The end of the compared range.
    pub end: f64,
    /// The time between two compared points, in seconds.
    pub step: f64,
    /// When the alert became active, or the time that was asked for.
    pub time: f64,
    /// The change of the alerting series or of the expression. There is none if the request gave only a time.
    pub subject: Option<Change>,
    /// The series that changed, with the best match first.
    pub changes: Vec<Change>,
    /// How many series were compared.
    pub compared: usize,
    /// The patterns of log lines that are new or far more frequent. It is absent if no lines were compared.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub logs: Option<LogChanges>,
    /// The queries for the lines and spans of the subject's service, instance, pod or host.
    #[serde(default)]
    pub related: Related,
    /// For the user: what was left out, and the messages of the doubts.
    pub warnings: Vec<String>,
    /// The reasons why the changes may not explain what happened at the requested time. The diagnosis is unsure if
    /// there is any such reason.
    #[serde(default)]
    pub doubts: Vec<Doubt>,
}

impl Diagnosis {
    /// A sentence for each doubt, as in `Unsure: no series stands out from chance.`
    pub fn show_doubts(&self) -> impl Iterator<Item = String> {
        self.doubts
            .iter()
            .map(|doubt| format!("Unsure: {}.", doubt.message))
    }

    /// The warnings that don't repeat a doubt.
    pub fn other_warnings(&self) -> Vec<String> {
        let is_other = |warning: &&String| self.doubts.iter().all(|doubt| doubt.message != **warning);
        self.warnings.iter().filter(is_other).cloned().collect()
    }
}

/// A reason not to rely on a diagnosis.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Doubt {
    /// The kind of the doubt, for programs.
    pub kind: DoubtKind,
    /// The explanation, for the user.
    pub message: String,
}

/// What a doubt is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum DoubtKind {
    /// The subject has no change that differs from its noise.
    UnclearChange,
    /// The subject changed clearly, but far from the time that was asked for.
    DistantChange,
    /// There are too few samples from before the change.
    ShortHistory,
    /// No series matches better than would be expected by chance, given the number of compared series.
    NoClearMatch,
}

/// What changed in the log lines.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LogChanges {
    /// The start of the range in which lines were compared. It may be before the start of the diagnosis.
    pub start: f64,
    /// The end of the range in which lines were compared.
    pub end: f64,
    /// How many lines were compared.
    pub compared: u64,
    /// The patterns that changed, with the likeliest cause first.
    pub patterns: Vec<PatternChange>,
}

/// A pattern of lines that is new, or far more frequent than before.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PatternChange {
    /// The text of the pattern's lines, with `<_>` for the parts that vary.
    pub pattern: String,
    /// The `service_name` of the lines.
    pub service: String,
    /// The `detected_level` of the lines.
    pub level: String,
    /// A LogQL query that finds the lines.
    pub query: String,
    /// The beginning of the newest line's text.
    pub example: String,
    /// The number of the pattern's lines before the onset. It is 0 for a new pattern.
    pub before: u64,
    /// The number of the pattern's lines since the onset.
    pub after: u64,
    /// The number of lines that would be expected since the onset, given the earlier rate and the service's traffic.
    pub expected: f64,
    /// The time at which the pattern changed.
    pub onset: f64,
    /// For each point of the diagnosis, the number of the pattern's lines in the step that ends at that point.
    pub values: Vec<u64>,
    /// The number of further patterns that changed together with this one, and are grouped under it.
    pub similar_count: usize,
    /// The first few of these further patterns.
    pub similar: Vec<SimilarPattern>,
}

/// A pattern that changed with another one, such as the error of a caller.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SimilarPattern {
    /// The text of the pattern's lines, with `<_>` for the parts that vary.
    pub pattern: String,
    /// The `service_name` of the lines.
    pub service: String,
    /// A LogQL query that finds the lines.
    pub query: String,
    /// The number of the pattern's lines since its onset.
    pub after: u64,
}

impl PatternChange {
    /// Formats the counts, as in `new, 3 lines` or `90 lines, 2 expected`.
    pub fn show_counts(&self) -> String {
        let lines = if self.after == 1 { "line" } else { "lines" };
        match self.before {
            0 => format!("new, {} {lines}", self.after),
            _ => format!("{} {lines}, {:.0} expected", self.after, self.expected.ceil()),
        }
    }
}

/// One series that changed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "SeriesChange")]
pub struct Change {
    /// The labels of the series, including the metric's name.
    pub metric: BTreeMap<String, String>,
    /// A PromQL query for the values that were compared, such as the rate of a counter.
    pub query: String,
    /// What the series measures.
    pub kind: Kind,
    /// Set if the change is that the series appeared or vanished. The values are then 1 where it exists, and 0
    /// elsewhere.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub presence: Option<Presence>,
    /// The correlation with the subject, from -1 to 1. If the request gave only a time, it is the correlation with a
    /// step function that steps at the onset.
    pub correlation: f64,
    /// The mean before the onset.
    pub before: f64,
    /// The mean from the onset until the change ended.
    pub after: f64,
    /// The time at which the series changed.
    pub onset: f64,
    /// The compared points, from `start` on.
    pub values: Vec<Option<f64>>,
    /// The number of further series that changed in the same way, and are grouped under this one.
    pub similar_count: usize,
    /// The queries of the first few of these further series.
    pub similar: Vec<String>,
}

impl Change {
    /// Formats the means, as in `3 → 50`. If `rounded` formats both the same, their difference is appended.
    pub fn show_means(&self, rounded: impl Fn(f64) -> String) -> String {
        let before = rounded(self.before);
        let after = rounded(self.after);
        let sign = if self.after > self.before { "+" } else { "" };
        if before == after {
            format!("{before} → {after} ({sign}{})", rounded(self.after - self.before))
        } else {
            format!("{before} → {after}")
        }
    }
}

/// How the existence of a series changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Presence {
    /// The series began at the onset.
    Appeared,
    /// The series ended at the onset.
    Vanished,
}

/// What a series measures, judged by its name and labels.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "SeriesKind")]
pub enum Kind {
    /// Failures.
    Errors,
    /// Durations.
    Latency,
    /// Requests and traffic.
    Load,
    /// CPU, memory, disks and the like.
    Resources,
    /// Anything else.
    Other,
}
