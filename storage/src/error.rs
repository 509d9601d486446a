//! Errors of the store.

use quorate_archive::ArchiveError;

use crate::entry::EntryError;
use crate::head::chunk::ChunkError;

/// Why the store could not do what was asked. Rejected samples are not errors, see
/// [`crate::PartOutcome`].
#[derive(Clone, Debug, thiserror::Error)]
pub enum StorageError {
    /// RocksDB or the file system failed.
    #[error("shard {shard}: {action} failed: {detail}; check the disk, then restart the node")]
    Io {
        /// The shard, 0 for the whole store.
        shard: u32,
        /// What was being done.
        action: &'static str,
        /// The error message from RocksDB or the operating system.
        detail: String,
    },
    /// Stored bytes are damaged.
    #[error("shard {shard}: {what} is damaged: {detail}")]
    Corrupt {
        /// The shard.
        shard: u32,
        /// Which row or file.
        what: String,
        /// What is wrong with the row or file.
        detail: String,
    },
    /// A committed entry can't be decoded. Applying further entries would make the replica diverge.
    #[error("shard {shard}: entry {index} of the log cannot be applied: {cause}")]
    Entry {
        /// The shard.
        shard: u32,
        /// The entry's index in the log.
        index: u64,
        /// What is wrong with the entry.
        cause: EntryError,
    },
    /// An earlier failure left the shard's state in doubt.
    #[error("shard {shard} refuses work since an earlier failure: {reason}; restart the node")]
    Poisoned {
        /// The shard.
        shard: u32,
        /// The first failure.
        reason: String,
    },
    /// The caller has called methods in an order that isn't allowed.
    #[error("shard {shard}: {detail}")]
    Misuse {
        /// The shard.
        shard: u32,
        /// What was called and what has to happen first.
        detail: String,
    },
    /// A query asks for more than its limits allow.
    #[error("the selector matches more than {max} {what}; narrow it or raise the limit")]
    TooMuch {
        /// What is counted.
        what: &'static str,
        /// The limit.
        max: u64,
    },
    /// Archived samples can't be read. The replica itself is intact.
    #[error("shard {shard}: the archived samples of {days} can't be read: {cause}")]
    Archive {
        /// The shard.
        shard: u32,
        /// The affected day, or the first and the last of several days.
        days: String,
        /// Why the archive can't be read.
        cause: ArchiveError,
    },
    /// A snapshot's bytes are malformed or inconsistent.
    #[error("shard {shard}: the received snapshot is damaged: {detail}; it has to be sent again")]
    Snapshot {
        /// The shard.
        shard: u32,
        /// What is wrong with the snapshot.
        detail: String,
    },
}

impl StorageError {
    /// Whether stored bytes are wrong, or the disk can't read them. Trying again won't help then.
    pub fn is_damage(&self) -> bool {
        match self {
            Self::Corrupt { .. } => true,
            // RocksDB passes on only the text of `EIO`, which glibc and musl word differently.
            Self::Io { action, detail, .. } => {
                action.starts_with("reading")
                    && (detail.ends_with("Input/output error") || detail.ends_with("I/O error"))
            }
            _ => false,
        }
    }

    pub(crate) fn rocks(shard: u32, action: &'static str) -> impl FnOnce(rocksdb::Error) -> Self {
        move |error| match error.kind() {
            rocksdb::ErrorKind::Corruption => {
                Self::corrupt(shard, "the database", &format!("{action} failed: {error}"))
            }
            _ => Self::Io {
                shard,
                action,
                detail: error.to_string(),
            },
        }
    }

    pub(crate) fn io(shard: u32, action: &'static str) -> impl FnOnce(std::io::Error) -> Self {
        move |error| Self::Io {
            shard,
            action,
            detail: error.to_string(),
        }
    }

    pub(crate) fn chunk(shard: u32, series: u64) -> impl FnOnce(ChunkError) -> Self {
        move |error| Self::corrupt(shard, format!("a chunk of series {series}"), &error.to_string())
    }

    pub(crate) fn corrupt(shard: u32, what: impl Into<String>, detail: &str) -> Self {
        Self::Corrupt {
            shard,
            what: what.into(),
            detail: detail.to_owned(),
        }
    }

    pub(crate) fn snapshot(shard: u32, detail: &str) -> Self {
        Self::Snapshot {
            shard,
            detail: detail.to_owned(),
        }
    }

    pub(crate) fn misuse(shard: u32, detail: impl Into<String>) -> Self {
        Self::Misuse {
            shard,
            detail: detail.into(),
        }
    }
}
