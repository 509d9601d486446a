//! Tests of LogQL through its public interface, with a store in memory.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod metrics;
mod patterns;
mod push_down;
mod ranges;
mod seeds;
mod stages;
mod syntax;
