//! Integration tests of PromQL.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod absent_in_parts;
mod analysis;
mod delayed_names;
mod engine;
mod features;
mod functions;
mod hostile;
mod promqltest;
mod range_is_instants;
mod repeats;
mod short_lived;
mod stretches;
mod support;
mod threads;
