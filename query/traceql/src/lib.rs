//! Searches for traces: TraceQL, and the simple search of Jaeger's API.
//!
//! A [`Plan`] is a checked query. [`run`] asks a [`Source`] for the traces that the plan's filter finds, newest first.
//! It rules out as many traces as possible by reading only a few columns of their spans, and evaluates the query on all
//! spans of each remaining trace. Nothing here reads a clock.

mod error;
mod evaluate;
mod function;
mod join;
mod limits;
mod metrics;
mod necessary;
mod overview;
mod plan;
mod program;
mod property;
mod request;
mod run;
mod screen;
mod simple;
mod source;
mod summary;
mod tag_traces;
mod traceql;
mod tree;

pub use error::{Position, QueryError};
pub use limits::*;
pub use metrics::*;
pub use overview::summarize;
pub use plan::{Plan, parse_field, span_filter, tag_filter};
pub use property::INTRINSICS;
pub use request::{Query, Search, SimpleQuery};
pub use run::{merge, run, run_page};
pub use source::{Batch, Outline, Source, VisitBatch, VisitTrace};
pub use summary::{Found, MatchedSpan, SearchResult, ServiceSummary, SpanSet, TraceSummary};
pub use tag_traces::TagTraces;
