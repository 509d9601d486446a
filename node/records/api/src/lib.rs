//! The interfaces between frontends and the groups that store records.

mod lines;
mod reply;
mod traces;
pub mod warnings;

pub use lines::{
    Arrived, LineApi, LinePage, LineSearch, LineSelection, MAX_LINES, MAX_PAGE_BYTES, NoLines, PatternSearch,
    PendingErasure, Scanned, parse_query, query_error,
};
pub use reply::{Listed, MAX_LISTED, Reply, Restored};
pub use traces::{
    Deletion, MAX_SPANS_OF_TRACE, MAX_TRACES, NoTraces, SearchPosition, Selection, SpanPosition, Trace,
    TraceApi,
};

/// The number of nanoseconds in a millisecond. Spans and lines have their times in nanoseconds, and most requests have
/// theirs in milliseconds.
pub const NS_PER_MS: u64 = 1_000_000;
