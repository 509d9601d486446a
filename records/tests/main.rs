//! The integration tests of the store of spans.

#![allow(clippy::unwrap_used)]

mod behaviour;
mod formats;
#[path = "../../series/tests/support/golden.rs"]
mod golden;
mod load;
mod model;
mod random;
mod replica;
mod replication;
mod restore;
mod scrub;
mod snapshots;
