//! Integration tests of a node's Raft groups.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod departures;
