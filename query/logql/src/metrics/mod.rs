//! Queries that return samples.

mod aggregator;
mod engine;
mod operators;
mod partial;
mod plan;
mod range;
mod sampling;
mod sources;
mod times;
mod windows;

pub use aggregator::Aggregator;
pub use engine::{Engine, OPERANDS, Operation};
pub use partial::Partial;
pub use plan::{MetricPlan, MetricQuery};
pub use range::RangePlan;
pub use sources::LineSource;
pub use times::Times;
