//! Stores spans in the store of records. This crate defines their columns, and the reads that only spans need, such as
//! reading whole traces and finding the final copy of a span. Like the store, it is deterministic and synchronous.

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
