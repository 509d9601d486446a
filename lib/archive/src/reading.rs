//! Reading items.

use std::fmt::Debug;
use std::sync::Arc;

use crate::item::{Directory, ItemRef};
use crate::rows::Frame;

/// Why an item can't be read. None of these errors indicates damage to the replica that reads the item.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ArchiveError {
    /// The store doesn't respond, refuses the request, or isn't configured. The text tells the operator what to do.
    #[error("{0}")]
    Unavailable(String),
    /// An object is missing or damaged.
    #[error(
        "{0}; bring it back from a copy of the store, or give its data up with `quorate archive discard-lost`"
    )]
    Lost(String),
}

/// Reads items through a cache. Every call may block until the store responds, so a state machine must never call these
/// methods while it applies Raft entries.
pub trait Archive: Debug + Send + Sync {
    /// Returns the directories of these items, in the same order. Uncached directories are requested together.
    fn directories(&self, items: &[ItemRef]) -> Result<Vec<Arc<Directory>>, ArchiveError>;

    /// Returns one frame, whose number must be below [`Directory::frames`].
    fn frame(&self, item: &ItemRef, frame: usize) -> Result<Frame, ArchiveError>;

    /// Loads frames into the cache, with many concurrent requests. Adjacent frames that are listed in ascending order
    /// share a request. Loads only as many frames as the cache can keep for one reader, and returns whether all
    /// requested frames were loaded.
    fn prefetch(&self, frames: &[(ItemRef, usize)]) -> Result<bool, ArchiveError>;
}

/// The archive of a program that has no store.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoArchive;

fn no_store<T>() -> Result<T, ArchiveError> {
    let what = "no store is configured; set store.url to the store that holds the archive";
    Err(ArchiveError::Unavailable(what.into()))
}

impl Archive for NoArchive {
    fn directories(&self, items: &[ItemRef]) -> Result<Vec<Arc<Directory>>, ArchiveError> {
        if items.is_empty() {
            Ok(Vec::new())
        } else {
            no_store()
        }
    }

    fn frame(&self, _: &ItemRef, _: usize) -> Result<Frame, ArchiveError> {
        no_store()
    }

    fn prefetch(&self, frames: &[(ItemRef, usize)]) -> Result<bool, ArchiveError> {
        if frames.is_empty() { Ok(true) } else { no_store() }
    }
}
