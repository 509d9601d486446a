//! Restores a backup into empty nodes.
//!
//! The bootstrapping node makes the new cluster's meta state from the backup's, and installs it in its replica of the
//! meta group. Then the initial members of every other group download the same state, their *seed*, before they take
//! part in the group. If the new cluster has more shards than the backup, each new shard takes its part of one of the
//! backup's shards.

mod bootstrap;
mod download;
mod seeded;
mod split;

use quorate_backup_store::{BackupId, StoreError};
use quorate_cluster::meta::Documents;
use quorate_storage::StorageError;

use crate::documents::{Document as _, Seeds};

pub use bootstrap::Restore;
pub use download::Download;
pub use seeded::Seeder;
pub(crate) use split::source_of;
pub use split::{AskedShards, unresumed_shards};

/// For this long after a restore, the backup's samples that are older than the retention are only hidden, and not yet
/// deleted.
pub(crate) const HOLD_MS: i64 = 24 * 3_600_000;

/// Returns the backup that the cluster with these documents was restored from. Returns `None` if it wasn't restored, or
/// has been recovered since.
pub fn restored_backup(documents: &Documents) -> Option<BackupId> {
    let seeds = Seeds::read(documents)
        .ok()?
        .filter(|seeds| !seeds.is_in_own_store)?;
    seeds.groups.into_values().next()?
}

/// Why a backup, or one of its groups, can't be restored.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The backup can't be read from the store.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The manifest of the chosen backup is damaged.
    #[error("{0}; `quorate backup verify` shows which backups are whole, and --at chooses one")]
    Manifest(StoreError),
    /// The meta row of a shard can't be read.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The state can't be installed on this node.
    #[error(transparent)]
    Install(#[from] std::io::Error),
    /// The backup's shards can't be split into the requested number of shards.
    #[error("backup {backup}: {why}. To restore it as it is, set shards to {shards}")]
    Shards {
        /// The name of the backup.
        backup: BackupId,
        /// The number of shards in the backup.
        shards: u32,
        /// The reason.
        why: quorate_ring::RingError,
    },
    /// The backup is incomplete, or this version can't restore it.
    #[error("backup {backup} can't be restored: {why}")]
    Unusable {
        /// The name of the backup.
        backup: String,
        /// The reason, and what to do.
        why: String,
    },
}
