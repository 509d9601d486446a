//! What changed with an alert: `/api/v1/analysis/diagnose`.

use std::collections::BTreeMap;

use quorate_api::ReadOptions;
use serde::{Deserialize, Serialize};

/// What is to be diagnosed.
#[derive(Debug, Clone, PartialEq)]
pub struct DiagnoseParams {
    /// What the other series are compared with.
    pub subject: Subject,
    /// The most changes to return.
    pub limit: usize,
    /// What to read.
    pub read: ReadOptions,
}

/// What the other series are compared with.
#[derive(Debug, Clone, PartialEq)]
pub enum Subject {
    /// An active alert, by its name or by a selector over its labels.
    Alert(String),
    /// An expression around a time.
    Query {
        /// PromQL.
        query: String,
        /// Unix milliseconds.
        time_ms: i64,
    },
    /// Nothing but a time in Unix milliseconds: which series changed then?
    Time(i64),
}

/// The series that changed with the subject. Times are Unix seconds.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Diagnosis {
    /// The start of the compared range.
    pub start: f64,
    /// Its end.
    pub end: f64,
    /// The distance of the compared points, in seconds.
    pub step: f64,
    /// When the alert became active, or the time that was asked for.
    pub time: f64,
    /// The alerting series or the expression; none for a bare time.
    pub subject: Option<Change>,
    /// The best match first.
    pub changes: Vec<Change>,
    /// How many series were compared.
    pub compared: usize,
    /// For the user: what was left out.
    pub warnings: Vec<String>,
}

/// One series that changed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Change {
    /// Its labels, with the metric's name.
    pub metric: BTreeMap<String, String>,
    /// PromQL that draws what was compared, such as the rate of a counter.
    pub query: String,
    /// What it measures.
    pub kind: Kind,
    /// From -1 to 1, with the subject; for a bare time, with a step at its onset.
    pub correlation: f64,
    /// The mean before the onset.
    pub before: f64,
    /// The mean from the onset on.
    pub after: f64,
    /// When it changed.
    pub onset: f64,
    /// The compared points, from `start` on.
    pub values: Vec<Option<f64>>,
    /// How many further series changed alike, and are folded into this one.
    pub similar_count: usize,
    /// The queries of the first of them.
    pub similar: Vec<String>,
}

/// What a series measures, judged by its name and labels.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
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
