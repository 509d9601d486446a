//! LogQL: its syntax, the pipeline stages that process lines, and metric queries over lines. This crate doesn't depend
//! on a particular store of lines.
//!
//! A query gives the store a filter, and runs its remaining stages on the batches that the store returns. Each Raft
//! group that stores lines computes a [`Partial`] of each range aggregation, and one node merges them.
//! `docs/reference/logql.md` describes the language.

mod error;
mod lines;
mod metrics;
mod patterns;
mod push_down;
mod query;
mod stages;
mod syntax;
mod template;
mod text;

pub use error::QueryError;
pub use lines::{LineQuery, Pipeline};
pub use metrics::{
    Aggregator, Engine, LineSource, MetricPlan, MetricQuery, OPERANDS, Operation, Partial, RangePlan, Times,
};
pub use patterns::{LinePattern, MAX_PATTERNS, PatternCounter, PatternSteps, Patterns, Shapes};
pub use query::{Query, parse, parse_lines};
pub use stages::{Stop, json_path};
pub use text::units::{is_duration, is_size};
