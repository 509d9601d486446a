//! The integration tests of the store of records, with spans as its signal.

#![allow(clippy::unwrap_used)]

mod archive;
mod behaviour;
mod formats;
mod load;
mod model;
mod random;
mod replica;
mod replication;
mod restore;
mod scan;
mod scrub;
mod snapshots;
