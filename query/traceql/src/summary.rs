//! The results of a search, which nodes also send to each other.

use quorate_attribute::{Attribute, Text};
use quorate_span::{SpanId, TraceId};
use serde::{Deserialize, Serialize};

/// The result of a search.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct SearchResult {
    /// The traces, by descending [`Found::time_ns`] and trace id.
    pub traces: Vec<Found>,
    /// How many traces were read.
    pub inspected_traces: u64,
    /// The number of traces that were too large to read in full, so that only their first spans were evaluated.
    pub truncated_traces: u64,
    /// Set if the search ended early, because it ran out of time or reached a limit on the number of traces or on the
    /// size of the result. The search goes from new to old, so traces that began at or before this time may be missing.
    pub searched_back_to_ns: Option<u64>,
    /// Set if the search outside of the window was cut short, for example by
    /// [`MAX_OUTSIDE_TRACES`](crate::MAX_OUTSIDE_TRACES). The value is a distance from the window. A trace may be
    /// missing if all its matching spans start further away than that.
    ///
    /// This field isn't serialized, because the result has no such field at format level 6. Nodes send the value
    /// separately, along with the result.
    #[serde(skip)]
    pub outside_reach_ns: Option<u64>,
}

/// A trace that matches.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Found {
    /// The start of the newest span by which the trace was found, or the edge of the window if that span is outside.
    pub time_ns: u64,
    /// The trace as a whole.
    pub summary: TraceSummary,
    /// The spans that match.
    pub span_sets: Vec<SpanSet>,
}

/// The summary of a trace that a list of search results shows.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct TraceSummary {
    /// The id of the trace.
    pub trace_id: TraceId,
    /// The service and the name of the root span, or `None` while that span hasn't arrived.
    pub root: Option<(Text, Text)>,
    /// The start of the trace's first span.
    pub start_ns: u64,
    /// The time from `start_ns` to the last end of a span.
    pub duration_ns: u64,
    /// How many spans have a parent that is missing.
    pub orphans: u64,
    /// The services of the trace, sorted by name.
    pub services: Vec<ServiceSummary>,
}

/// The counts of one service's spans in a trace.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceSummary {
    /// The name of the service.
    pub name: Text,
    /// The number of the service's spans.
    pub spans: u64,
    /// How many of the service's spans failed.
    pub errors: u64,
}

/// Spans of one trace that match together.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct SpanSet {
    /// The first spans of the set.
    pub spans: Vec<MatchedSpan>,
    /// The total number of spans in the set.
    pub matched: u64,
    /// What the pipeline has grouped by or computed, such as `count()`.
    pub attributes: Vec<Attribute>,
}

/// A span of a [`SpanSet`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct MatchedSpan {
    /// The id of the span.
    pub span_id: SpanId,
    /// The name of the span.
    pub name: Text,
    /// The start of the span, in nanoseconds.
    pub start_ns: u64,
    /// The duration of the span, in nanoseconds.
    pub duration_ns: u64,
    /// The attributes that the query names or selects.
    pub attributes: Vec<Attribute>,
}
