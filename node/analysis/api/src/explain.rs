//! Why a value is unusual: `/api/v1/analysis/explain`.

use std::collections::BTreeMap;

use quorate_api::ReadOptions;
use serde::{Deserialize, Serialize};

/// How many series are explained if the request doesn't say.
pub const DEFAULT_LIMIT: usize = 20;

/// What is to be explained.
#[derive(Debug, Clone, PartialEq)]
pub struct ExplainParams {
    /// PromQL: an instant vector, or an expression that calls `anomaly_` functions on one.
    pub query: String,
    /// Unix milliseconds.
    pub time_ms: i64,
    /// The most series to explain; 0 is all.
    pub limit: usize,
    /// What to read.
    pub read: ReadOptions,
}

/// The series of an expression, the most unusual first.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Explanations {
    /// At most as many as were asked for.
    pub series: Vec<Explanation>,
    /// How many series the expression has.
    pub total: usize,
    /// For the user: the result may be wrong or incomplete.
    pub warnings: Vec<String>,
}

/// One series at one time.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Explanation {
    /// Its labels.
    pub metric: BTreeMap<String, String>,
    /// What `anomaly_score` returns, if anything.
    pub score: Option<f64>,
    /// Why, in a sentence.
    pub sentence: String,
}
