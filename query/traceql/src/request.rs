//! The request of a search, which nodes also send to each other.

use quorate_attribute::Window;
use serde::{Deserialize, Serialize};

/// A search for traces.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Search {
    /// The condition on the traces.
    pub query: Query,
    /// The time window. TraceQL finds the traces that overlap the window. A simple search finds the traces with a
    /// matching span that starts within the window.
    pub window: Window,
    /// The maximum number of traces to return. The newest ones are returned.
    pub limit: usize,
    /// The maximum number of spans to return for each span set.
    pub spans_per_set: usize,
    /// Whether the caller uses only the trace ids of the summaries. If so, a trace is read only if that is needed to
    /// evaluate the query.
    pub wants_only_ids: bool,
}

/// The condition on traces.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Query {
    /// The text of a TraceQL query.
    TraceQl(String),
    /// Conditions that one span has to meet.
    Simple(SimpleQuery),
}

/// The conditions of Jaeger's search form.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct SimpleQuery {
    /// The span's service.
    pub service: Option<String>,
    /// The span's name.
    pub operation: Option<String>,
    /// The attributes that the span must have, in any scope, with their values as text. The key `error` also matches
    /// the span's status.
    pub tags: Vec<(String, String)>,
    /// The minimum duration of the span, inclusive.
    pub min_duration_ns: Option<u64>,
    /// The maximum duration of the span, inclusive.
    pub max_duration_ns: Option<u64>,
}
