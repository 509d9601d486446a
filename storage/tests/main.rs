//! Integration tests of a shard on a real disk.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod activity;
mod archive;
mod archive_model;
mod backup;
mod cardinality;
mod changes;
mod compaction;
mod deltas;
mod durability;
mod ended;
mod ended_model;
mod exemplars_and_metadata;
mod histograms;
mod inspect;
mod model;
mod resuming;
mod retirement;
mod rewriting;
mod scrub;
mod split;
mod start_timestamps;
mod support;
mod tenant_retention;
mod wrong_clock;
