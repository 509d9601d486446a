//! The lines and spans that belong to a series or an alert: `/api/v1/analysis/related`.

use quorate_api::ReadOptions;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The series or alert for which related lines and spans are searched.
#[derive(Debug, Clone, PartialEq)]
pub struct RelatedParams {
    /// The labels of a series or an alert, as a selector such as `{job="shop"}`.
    pub series: Option<String>,
    /// The PromQL query that produced the series. Its first selector supplies the labels that an aggregation has
    /// dropped.
    pub query: Option<String>,
    /// The start of the time range, in Unix milliseconds.
    pub start_ms: i64,
    /// The end of the time range.
    pub end_ms: i64,
    /// The options for reading.
    pub read: ReadOptions,
}

/// Queries for the lines and spans of the same service, instance, pod or host. A query is included only if it finds
/// something in the time range.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Related {
    /// LogQL for the lines. It is absent if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lines: Option<String>,
    /// The conditions of TraceQL for the spans, without braces. They are absent if there are no spans.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spans: Option<String>,
    /// What could not be searched, and why.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}
