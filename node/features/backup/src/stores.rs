//! Opens a store whose id is known.

use quorate_backup_store::{BackupStore, StoreError};
use quorate_config::{Config, StoreUrl};

use crate::pinned::UploadError;

/// The store at `url`, unless that is empty or another one.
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

/// The store that the coordinator has found at `url`, for an upload.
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
