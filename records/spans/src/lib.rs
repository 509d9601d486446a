//! Spans in the store of records: their columns, and the reads that only they need, such as of whole traces and of the final
//! copies of spans. It is deterministic and synchronous, as the store is.

mod arrivals;
mod calls;
mod columns;
mod copies;
mod fields;
mod gather;
mod items;
mod reader;
mod restore;
mod rows;
mod sources;
mod store;

pub use arrivals::{Arrivals, SpanProjection, VisitTrace, may_be_unfinished};
pub use calls::Calls;
pub use fields::{SPANS, stored_filter};
pub use gather::{Outlines, TraceLimits};
pub use reader::{MAX_FURTHER_FAILED_SPANS, Reader};
pub use rows::{decode_spans, encode_part, encode_spans, span_table};
pub use store::Spans;
