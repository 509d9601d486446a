//! The errors of the store.

use std::io;
use std::path::{Path, PathBuf};

use quorate_archive::ArchiveError;
use quorate_damage::MayBeDamage;

/// Why a call of the store failed.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// A call of the file system failed.
    #[error("cannot access {}: {cause}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The error of the operating system.
        cause: io::Error,
    },
    /// Bytes are missing, or are not those that were written.
    #[error("{location} is damaged: {problem}")]
    Damaged {
        /// The file or message.
        location: String,
        /// What is wrong with the file or message.
        problem: &'static str,
    },
    /// An intact file has a format that this program doesn't know.
    #[error("{location} has version {version}, which this program lacks; run a newer one")]
    UnknownFormat {
        /// The file or message.
        location: String,
        /// The version of the format.
        version: u8,
    },
    /// An intact file or message belongs to a store of another signal.
    #[error(
        "{location} holds records of signal {signal}, not {expected}; it belongs to a group of another kind"
    )]
    OtherSignal {
        /// The file or message.
        location: String,
        /// The id of the signal that the file or message belongs to.
        signal: u8,
        /// The name of the records that this store holds.
        expected: &'static str,
    },
    /// A snapshot can't be taken or installed. The state of the replica is unharmed.
    #[error("the snapshot of records failed: {0}; try again")]
    Snapshot(String),
    /// The archive can't be read. The replica is unharmed.
    #[error("the archive can't be read: {0}")]
    Archive(#[from] ArchiveError),
    /// The caller's `stop` returned true.
    #[error("the read of records was stopped before its end")]
    Stopped,
}

impl MayBeDamage for StoreError {
    fn copy_if_damage(&self) -> Option<StoreError> {
        match self {
            StoreError::Damaged { location, problem } => Some(StoreError::damaged(location, problem)),
            _ => None,
        }
    }
}

impl StoreError {
    /// Whether stored bytes are lost or changed, so that another attempt won't help.
    pub fn is_damage(&self) -> bool {
        matches!(self, StoreError::Damaged { .. })
    }

    pub(crate) fn damaged(location: impl ToString, problem: &'static str) -> StoreError {
        let location = location.to_string();
        StoreError::Damaged { location, problem }
    }

    pub(crate) fn io(path: &Path) -> impl Fn(io::Error) -> StoreError + '_ {
        move |cause| StoreError::Io {
            path: path.to_owned(),
            cause,
        }
    }

    /// Fails with `Stopped` if `stop` returns true.
    pub fn unless(stop: &dyn Fn() -> bool) -> Result<()> {
        if stop() { Err(StoreError::Stopped) } else { Ok(()) }
    }
}

/// What calls of the store return.
pub type Result<T, E = StoreError> = std::result::Result<T, E>;
