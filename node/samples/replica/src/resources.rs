//! What flushes and compactions need to know of their node.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The memory and the disk of a node.
pub trait Resources: Send + Sync {
    /// Whether memory should be given back, by flushing early.
    fn is_memory_tight(&self) -> bool;
    /// Returns the log size at which a shard has to be flushed, given the available disk space.
    fn max_log_bytes(&self) -> u64;
    /// Reserves disk space for a flush. A flush that runs out of space ends the process, so no flush begins without a
    /// reservation.
    fn claim_disk(&self, bytes: u64) -> Result<DiskClaim, NoSpaceToFlush>;
    /// The free disk space at which a compaction that begins now has to stop.
    fn compaction_floor_bytes(&self) -> u64;
    /// Whether fewer than `bytes` are free on the disk, and not claimed.
    fn has_less_disk_than(&self, bytes: u64) -> bool;
}

/// Why a flush has to wait. Its entries stay in the log meanwhile.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "a flush needs {} MiB of disk space, and {} MiB are free; add some",
    needed_bytes.div_ceil(1 << 20),
    free_bytes >> 20
)]
pub struct NoSpaceToFlush {
    /// The bytes that the flush may write, with a margin for the journal.
    pub needed_bytes: u64,
    /// The free space that other flushes haven't claimed.
    pub free_bytes: u64,
}

/// Disk space that counts as used until this is dropped.
#[derive(Debug)]
#[must_use]
pub struct DiskClaim {
    sum_bytes: Arc<AtomicU64>,
    bytes: u64,
}

impl DiskClaim {
    /// Adds `bytes` to the sum of all claims.
    pub fn new(sum_bytes: Arc<AtomicU64>, bytes: u64) -> DiskClaim {
        sum_bytes.fetch_add(bytes, Ordering::Relaxed);
        DiskClaim { sum_bytes, bytes }
    }
}

impl Drop for DiskClaim {
    fn drop(&mut self) {
        self.sum_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}
