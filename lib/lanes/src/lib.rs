//! The two priority lanes of a node's work. A thread in the low lane gets less CPU time, and its disk writes are paced.
//!
//! `docs/internals/adr/0035-lanes.md` says how the journal and the connections to peers follow the lanes.

mod pacing;
mod threads;

pub use pacing::{PIECE_BYTES, PacedFile, Pacer};
pub use threads::{at_low_priority, lower_priority, thread_lane};

/// The priority of work.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Lane {
    /// Samples, alerts, and the work that keeps the cluster running.
    High,
    /// Records (spans and log lines), large snapshots and backups. They yield to the high lane, but always get a share
    /// of the resources.
    Low,
}
