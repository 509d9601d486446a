//! Opens a store that the cluster has used before.

use quorate_backup_store::{BackupStore, StoreError};
use quorate_config::{Config, StoreUrl};

use crate::pinned::UploadError;

/// Opens a store. If the store's headers are lost or encrypted with another key, `header`, the cluster's copy of a
/// header, is used instead.
pub(crate) async fn open_or_unlock(
    config: &Config,
    url: &StoreUrl,
    header: &[u8],
) -> Result<BackupStore, StoreError> {
    match BackupStore::open(&config.store, url).await {
        Err(error) if error.is_locked() => {
            let store = BackupStore::open_by_header(&config.store, url, header).await?;
            store.ok_or(error)
        }
        opened => opened,
    }
}

/// Opens the store at `url`. Returns `None` if the location is empty, or holds a store whose id isn't `id`.
pub(crate) async fn find_store(
    config: &Config,
    url: &StoreUrl,
    id: u128,
) -> Result<Option<BackupStore>, StoreError> {
    match BackupStore::open(&config.store, url).await {
        Err(StoreError::Empty(_)) => Ok(None),
        opened => Ok(Some(opened?).filter(|store| store.id() == id)),
    }
}

/// Opens the store at `url` for an upload. Fails unless the store has the `id` that the coordinator of the backup has
/// found at that URL.
pub(crate) async fn open_store(config: &Config, url: &str, id: u128) -> Result<BackupStore, UploadError> {
    let url: StoreUrl = url.parse().map_err(UploadError::Failed)?;
    let other = || {
        format!("its {url} is not the one that the other nodes have; mount the same directory on all nodes")
    };
    let mut store = find_store(config, &url, id)
        .await?
        .ok_or_else(|| UploadError::Failed(other()))?;
    store.pace_beside(&config.data_dir).await;
    Ok(store)
}
