//! Cleans pushed samples and log lines as each tenant's file says (`docs/guides/cleaning.md`).
//!
//! Writes pass through the [`Cleaner`] before they reach the write path. It deduplicates the samples of Prometheus HA
//! pairs, relabels series, and stores the inputs of aggregation under a separate tenant. Its [`Backend`] stores the
//! state that all nodes must agree on.

mod aggregation;
mod backend;
mod cache;
mod cleaner;
mod deduplication;
mod documents;
mod durations;
mod file;
mod lines;
mod metrics;
mod overlap;
mod request;
mod stored;
#[cfg(test)]
mod tests;

pub use backend::{Backend, CleaningOptions, Document, Key, Put};
pub use cleaner::Cleaner;
pub use file::Cleaning;
