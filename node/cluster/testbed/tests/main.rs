//! Integration tests of Raft groups in a cluster of one process.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod flushes;
mod moves;
mod new_kind;
