//! The tests of searches, over spans in memory.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod evaluation;
mod limits;
mod meaning;
mod memory;
mod metrics;
mod properties;
mod published;
mod refusals;
mod results;
mod shared_ids;
