//! Backs a cluster up, restores it into empty nodes, and recovers it after a lost majority
//! (`docs/internals/adr/0027-backups.md`).
//!
//! The leader of the meta group coordinates a backup. It asks one replica of each Raft group to upload its durable
//! state, and then writes the manifest. A shard is stored block by block, and any other kind of group is stored as its
//! snapshot.

mod archive;
mod archive_metrics;
mod archive_status;
mod background;
mod coordinator;
mod documents;
mod error;
mod jobs;
mod metrics;
mod node;
mod opening;
mod order;
mod outage;
mod ownership;
mod pinned;
pub mod recovery;
pub mod restore;
mod schedule;
mod service;
mod stopped;
mod stores;
mod uploads;

pub use archive::{Lost, SignalUsage, archive_of, archive_reader};
pub use node::NodeServices;
pub use quorate_backup_store::{ArchiveReader, ArchiveReads};
pub use service::{Backups, STORE_SETUP, start};
