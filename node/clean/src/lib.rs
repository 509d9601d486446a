//! Cleans pushed samples as each tenant's file says (`docs/guides/cleaning.md`).
//!
//! The [`Cleaner`] stands in front of the write path. It takes the samples of one server of each pair, relabels them,
//! and sets the inputs of aggregation aside. All that nodes must agree on is kept by its [`Ground`].

mod aggregation;
mod cache;
mod cleaner;
mod documents;
mod file;
mod ground;
mod keys;
mod metrics;
mod overlap;
mod pairs;
mod request;
mod stored;
#[cfg(test)]
mod tests;

pub use cleaner::Cleaner;
pub use file::Cleaning;
pub use ground::{CleaningOptions, Document, Ground, Key, Put};
