//! The interface of the device that stores the logs.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use super::record::Record;
use crate::position::{LogKey, LogPosition, ReplicaId};

/// Called once when a write or sync failed, with the reason. Production aborts the process: after a
/// failed fsync the kernel may have dropped the pages, so trying again would acknowledge lost data.
pub(crate) type OnFatal = Arc<dyn Fn(&str) + Send + Sync>;

/// A replica's vote: which leader it accepts in which term.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct StoredVote {
    /// The term.
    pub term: u64,
    /// The candidate, or leader, voted for.
    pub voted_for: ReplicaId,
    /// Whether a quorum has granted the vote, which makes the candidate the leader.
    pub committed: bool,
}

/// A *rider*: a row that another part of the node wants to have written with the log's next synced batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RiderRow {
    /// The column family of the row.
    pub cf: &'static str,
    /// The key of the row.
    pub key: Vec<u8>,
    /// The value of the row. `None` deletes the key.
    pub value: Option<Vec<u8>>,
}

/// One change, applied in order with all others of its batch.
#[derive(Debug, Clone)]
pub enum DeviceOp {
    /// Adds entries; their indexes ascend without holes and none of them is stored yet.
    Append(LogKey, Vec<Record>),
    /// Replaces the vote.
    Vote(LogKey, StoredVote),
    /// Replaces the committed position.
    Committed(LogKey, Option<LogPosition>),
    /// Removes every entry from this index on.
    Truncate(LogKey, u64),
    /// Removes the entries in this range of indexes, and records the position of the last removed entry.
    Purge(LogKey, Range<u64>, LogPosition),
    /// Removes everything that is stored for one replica.
    Erase(LogKey),
    /// Rows of other parts of the node, written in the same batch.
    Rider(Vec<RiderRow>),
}

impl DeviceOp {
    /// Returns the log that the operation changes, or `None` for a rider.
    pub(super) fn log(&self) -> Option<LogKey> {
        match self {
            DeviceOp::Append(log, _)
            | DeviceOp::Vote(log, _)
            | DeviceOp::Committed(log, _)
            | DeviceOp::Truncate(log, _)
            | DeviceOp::Purge(log, ..)
            | DeviceOp::Erase(log) => Some(*log),
            DeviceOp::Rider(_) => None,
        }
    }
}

/// What a device knows of a replica after a restart.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RecoveredLog {
    /// The vote, if one was ever saved.
    pub vote: Option<StoredVote>,
    /// The last committed position that was saved.
    pub committed: Option<LogPosition>,
    /// The last purged position.
    pub purged: Option<LogPosition>,
    /// Index of the oldest entry stored after `purged`.
    pub first: Option<u64>,
    /// The newest entry stored after `purged`.
    pub last: Option<LogPosition>,
}

impl RecoveredLog {
    /// Whether nothing was ever stored, which means that the replica is new.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// Stores the logs of all groups of a node.
///
/// All writes come from one thread. A batch is atomic and batches are ordered: what survives a
/// crash is a prefix of what was written, at least up to the last sync (RFT-1).
pub trait LogDevice: Send + Sync + 'static {
    /// Writes `ops` as one atomic batch. With `sync`, this batch and all earlier ones are durable when the call
    /// returns, and `ops` may be empty.
    fn write(&self, ops: &[DeviceOp], sync: bool) -> io::Result<()>;

    /// Returns consecutive entries from the start of `range`. Stops before the payloads exceed `max_bytes`, but returns
    /// at least one entry if the first one exists.
    fn read(&self, log: LogKey, range: Range<u64>, max_bytes: usize) -> io::Result<Vec<Record>>;

    /// Returns the stored state of one replica's log.
    fn recover(&self, log: LogKey) -> io::Result<RecoveredLog>;

    /// Returns all replicas for which something is stored.
    fn logs(&self) -> io::Result<Vec<LogKey>>;

    /// Frees the disk space of purged entries, as far as that is cheap. May be called from any thread.
    fn reclaim(&self) -> io::Result<()> {
        Ok(())
    }

    /// Frees the disk space of an erased log, as far as that is cheap.
    fn reclaim_erased(&self, _log: LogKey) -> io::Result<()> {
        Ok(())
    }

    /// Returns how long a sync takes in virtual time, for a simulated device. A real device spends that time inside
    /// `write`.
    fn simulated_sync(&self) -> Duration {
        Duration::ZERO
    }
}
