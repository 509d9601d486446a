//! Traces in the cluster: spans as a signal of record groups, the service that frontends call, and the metrics from
//! spans.
//!
//! The trace id decides which group stores a span. So a trace is in one group, unless groups were added while the trace
//! was running. A search runs at one replica of each group.

mod execute;
mod message;
mod metrics;
mod node;
mod read;
mod service;
mod signal;
mod span_metrics;
mod straddling;
mod tags;
#[cfg(test)]
mod tests;

pub use service::Traces;
pub use signal::SPAN_GROUPS;
