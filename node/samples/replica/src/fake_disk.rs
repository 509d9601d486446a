//! A fake of [`Resources`] for the tests of this crate and of the crates that depend on it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::resources::{DiskClaim, NoSpaceToFlush, Resources};

/// A node with ample memory, and as much free disk space as a test says.
#[derive(Debug)]
pub struct FakeDisk {
    free_bytes: AtomicU64,
}

impl FakeDisk {
    /// The free space at which compactions stop.
    pub const FLOOR_BYTES: u64 = 100;

    /// A disk with this much free space.
    pub fn with_free_bytes(bytes: u64) -> Arc<FakeDisk> {
        let free_bytes = AtomicU64::new(bytes);
        Arc::new(FakeDisk { free_bytes })
    }

    /// Changes the free space.
    pub fn set_free_bytes(&self, bytes: u64) {
        self.free_bytes.store(bytes, Ordering::Relaxed);
    }
}

impl Resources for FakeDisk {
    fn is_memory_tight(&self) -> bool {
        false
    }

    fn max_log_bytes(&self) -> u64 {
        u64::MAX
    }

    fn claim_disk(&self, needed_bytes: u64) -> Result<DiskClaim, NoSpaceToFlush> {
        let free_bytes = self.free_bytes.load(Ordering::Relaxed);
        if needed_bytes > free_bytes {
            return Err(NoSpaceToFlush {
                needed_bytes,
                free_bytes,
            });
        }
        Ok(DiskClaim::new(Arc::default(), needed_bytes))
    }

    fn compaction_floor_bytes(&self) -> u64 {
        FakeDisk::FLOOR_BYTES
    }

    fn has_less_disk_than(&self, bytes: u64) -> bool {
        self.free_bytes.load(Ordering::Relaxed) < bytes
    }
}
