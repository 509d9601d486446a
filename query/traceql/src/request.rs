//! What a search asks for. Nodes send it to each other.

use quorate_attribute::Window;
use serde::{Deserialize, Serialize};

/// A search for traces.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Search {
    /// The condition on the traces.
    pub query: Query,
    /// The time window. TraceQL finds the traces that overlap it, and a simple search those with a matching span that
    /// starts within it.
    pub window: Window,
    /// The most traces to return. They are the newest ones.
    pub limit: usize,
    /// The most spans to return of each span set.
    pub spans_per_set: usize,
    /// Whether the caller reads nothing of a summary but the id. Then a trace is read only if the query needs it.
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

/// The form of Jaeger's search.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct SimpleQuery {
    /// The span's service.
    pub service: Option<String>,
    /// The span's name.
    pub operation: Option<String>,
    /// Attributes of any scope, with values as text. `error` stands for the status as well.
    pub tags: Vec<(String, String)>,
    /// The shortest duration, included.
    pub min_duration_ns: Option<u64>,
    /// The longest duration, included.
    pub max_duration_ns: Option<u64>,
}
