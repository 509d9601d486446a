//! Reading items.

use std::fmt::Debug;
use std::sync::Arc;

use crate::item::{Directory, ItemRef};
use crate::rows::Frame;

/// Why an item can't be read. It is never damage of the replica that reads.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ArchiveError {
    /// The store doesn't respond, refuses, or isn't configured. The text says what to do.
    #[error("{0}")]
    Unavailable(String),
    /// An object is missing or damaged.
    #[error(
        "{0}; bring it back from a copy of the store, or give its data up with `quorate archive discard-lost`"
    )]
    Lost(String),
}

/// Reads items through a cache. Every call may block until the store responds, so apply must never make one.
pub trait Archive: Debug + Send + Sync {
    /// The directories of these items, in their order. Those that aren't cached are requested together.
    fn directories(&self, items: &[ItemRef]) -> Result<Vec<Arc<Directory>>, ArchiveError>;

    /// One frame, whose number is below [`Directory::frames`].
    fn frame(&self, item: &ItemRef, frame: usize) -> Result<Frame, ArchiveError>;

    /// Brings frames into the cache, with many requests at a time. Neighbours in ascending order share a request. It takes
    /// only as many as the cache can keep for one reader, and returns whether those were all.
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
