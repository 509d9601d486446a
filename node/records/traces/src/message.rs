//! The requests and responses of reads of a span group. The variants are encoded by position, so new ones must be added
//! at the end.

use quorate_attribute::{Text, Value, Window};
use quorate_cluster::table::Blob;
use quorate_records_api::{Listed, SearchPosition, Selection, SpanPosition};
use quorate_span::{Field, Kind, Scope, TraceId};
use quorate_traceql::{MetricsQuery, PartialMetrics, Search, SearchResult};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum ReadQuery {
    Trace(TraceId),
    Search(Search),
    Keys(Selection),
    Values(Vec<Field>, Selection),
    Operations(String, Window),
    /// Asks for these traces in order, as long as they fit completely into the given number of bytes of memory.
    SmallTraces(Vec<TraceId>, usize),
    Metrics(MetricsQuery),
    TracePage(TraceId, Option<SpanPosition>),
    SearchPage(Search, Option<SearchPosition>),
    /// Replaces `Search` from format level 7 on.
    SearchWithReach(Search),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Response {
    /// Never the response to a read. This variant only keeps the positions of the others stable.
    Changed,
    /// A trace. The spans are encoded as columns, in which they share their streams.
    Trace {
        spans: Blob,
        omitted: u64,
    },
    Search(SearchResult),
    Keys(Listed<(Scope, Text)>),
    Values(Listed<Value>),
    Operations(Listed<(Text, Kind)>),
    /// The id and the encoded spans of each trace.
    SmallTraces(Vec<(TraceId, Blob)>),
    Metrics(PartialMetrics),
    /// The spans, and whether more follow.
    TracePage(Blob, bool),
    /// A result and its [`SearchResult::outside_reach_ns`].
    SearchWithReach(SearchResult, Option<u64>),
    /// Like `Trace`, but says that the archive was not searched and may have further spans. Sent from format level 7
    /// on.
    LocalTrace {
        spans: Blob,
        omitted: u64,
    },
}
