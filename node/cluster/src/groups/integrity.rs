//! What a kind of group has to provide so that its replicas can be scrubbed, repaired and compared
//! (`docs/internals/scrub.md`).

use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Converts the error of a kind's storage to the form that the cluster expects. If `is_damage` is set, the result has
/// the error kind [`io::ErrorKind::InvalidData`].
pub fn storage_error(is_damage: bool, error: impl Into<Box<dyn Error + Send + Sync>>) -> io::Error {
    if is_damage {
        io::Error::new(io::ErrorKind::InvalidData, error)
    } else {
        io::Error::other(error)
    }
}

/// Whether a [`storage_error`] means that stored data is damaged or missing.
pub fn is_damage(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::InvalidData
}

/// A scrub in progress. It doesn't keep its replica alive, so the replica may be removed between two steps.
pub struct Scrub(Box<dyn FnMut() -> io::Result<Option<u64>> + Send + Sync>);

impl Scrub {
    /// Creates a scrub of `storage`. Each call of `step` reads about one more megabyte, and returns the number of bytes
    /// read, or `None` at the end of an intact replica.
    pub fn new<S: Send + Sync + 'static>(
        storage: &Arc<S>,
        mut step: impl FnMut(&S) -> io::Result<Option<u64>> + Send + Sync + 'static,
    ) -> Scrub {
        let storage = Arc::downgrade(storage);
        Scrub(Box::new(move || match storage.upgrade() {
            Some(storage) => step(&storage),
            None => Err(io::Error::other("the replica was closed")),
        }))
    }

    /// Reads the next part of the replica, blocking on the disk. Returns the number of bytes read, or `None` at the
    /// end. The caller has to hold a reference to the open replica, so that it isn't erased meanwhile.
    pub fn step(&mut self) -> io::Result<Option<u64>> {
        (self.0)()
    }
}

/// A summary of what a replica shows to readers. Replicas that have applied the same entries have equal checksums.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Checksum {
    /// The index of the last entry that the replica had applied.
    pub applied_index: u64,
    /// A hash of the replica's content.
    pub hash: u64,
    /// The number of series, if the replica stores any.
    pub series: u64,
    /// The number of samples or spans.
    pub items: u64,
}

/// Drops files from the kernel's page cache, which would hide damage on the disk from a scrub.
pub fn evict(files: &[PathBuf]) {
    for file in files {
        // A missing file is no error, because a compaction may have removed it meanwhile.
        if let Err(error) = evict_file(file)
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(file = %file.display(), %error, "the scrub may read this file from the page cache");
        }
    }
}

fn evict_file(path: &Path) -> io::Result<()> {
    let file = std::fs::File::open(path)?;
    Ok(rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed)?)
}
