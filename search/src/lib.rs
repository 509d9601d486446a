//! Searches for traces: TraceQL, and the simple search of Jaeger's API.

mod request;
mod summary;

pub use request::{Query, Search, SimpleQuery};
pub use summary::{Found, MatchedSpan, SearchResult, ServiceSummary, SpanSet, TraceSummary};
