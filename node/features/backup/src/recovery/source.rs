//! Finds and verifies the backups that a recovery can use.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::TryStreamExt as _;
use quorate_backup_store::{BackupId, BackupStore, Choice, Manifest, ObjectRef, StoreError};
use quorate_config::StoreConfig;
use quorate_raft_log::GroupId;

use super::assessment::Assessment;
use crate::background;
use crate::restore::source_of;

/// The timeout for finding the newest backup. The store may have been lost together with the nodes, and must not block
/// a recovery that doesn't need it.
const STORE_TIMEOUT: Duration = Duration::from_secs(10);

/// Why a backup is of no use.
#[derive(Debug, thiserror::Error)]
pub(super) enum SourceError {
    #[error("this node has no store.url")]
    NoStore,
    #[error("backup {0} is of another cluster")]
    Foreign(BackupId),
    #[error("the store has not responded within {} s", STORE_TIMEOUT.as_secs())]
    Timeout,
    #[error(transparent)]
    Store(#[from] StoreError),
}

async fn find(config: &StoreConfig, choice: Choice) -> Result<(BackupStore, Manifest), SourceError> {
    let (config, url) = (config.clone(), config.url.clone().ok_or(SourceError::NoStore)?);
    background::run(async move {
        let store = BackupStore::open(&config, &url).await?;
        let manifest = store.find(choice).await?;
        Ok((store, manifest))
    })
    .await
}

/// Returns the newest backup, for a comparison with the survivors. Returns `None` if there is no store, the store has
/// no backup, or its newest backup is from another cluster.
pub(super) async fn newest(
    config: &StoreConfig,
    assessment: &Assessment<'_>,
) -> Result<Option<Manifest>, SourceError> {
    let found = tokio::time::timeout(STORE_TIMEOUT, find(config, Choice::Newest)).await;
    match found.unwrap_or(Err(SourceError::Timeout)) {
        Err(SourceError::NoStore | SourceError::Store(StoreError::NoBackup { .. })) => Ok(None),
        found => found.map(|(_, manifest)| Some(manifest).filter(|manifest| assessment.is_own(manifest))),
    }
}

/// Returns the backup from which the groups without a survivor are restored. It first reads all objects of those
/// groups, because a plan can't be changed once it is applied.
pub(super) async fn verified(
    config: &StoreConfig,
    choice: Choice,
    assessment: &Assessment<'_>,
) -> Result<Manifest, SourceError> {
    let (store, manifest) = match (find(config, choice).await?, assessment.restored()) {
        (found, restored) if assessment.is_own(&found.1) || restored == Some(found.1.id) => found,
        // The newest backup is from another cluster, so this cluster has made none since its restore. Use the backup
        // that it was restored from.
        (_, Some(restored)) if choice == Choice::Newest => find(config, Choice::Named(restored)).await?,
        ((_, foreign), _) => return Err(SourceError::Foreign(foreign.id)),
    };
    let lost: Vec<GroupId> = assessment.lost_groups();
    background::run(async move {
        // Collect the indexes in a set, because several lost shards may have been split from the same shard of the
        // backup.
        let entries = lost.into_iter().filter_map(|group| source_of(&manifest, group));
        let indexes: BTreeSet<ObjectRef> = entries.map(|entry| entry.index).collect();
        for index in indexes {
            let objects = store
                .index(&index)
                .await?
                .without_items()
                .objects()
                .copied()
                .collect();
            let mut reads = std::pin::pin!(store.read_all(objects));
            while reads.try_next().await?.is_some() {}
        }
        Ok(manifest)
    })
    .await
}
