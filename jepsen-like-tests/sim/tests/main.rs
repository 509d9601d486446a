//! Integration tests of the simulation and its harness.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod determinism;
mod disk_errors;
mod harness;
mod moves;
mod records;
mod seeds;
