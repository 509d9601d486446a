//! Which stores can take a backup of a cluster that has an archive.

use quorate_backup_store::{BackupStore, StoreError};
use quorate_config::{Config, StoreUrl};

use super::document::ArchiveState;
use crate::stores::find_store;

/// Why a backup can't go to a store.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Refusal {
    #[error(
        "{url} doesn't have the cluster's archive, which is in {archive}; run `quorate backup copy {archive} --to \
         {url}` into an empty place, or set store.url back. If the archive is gone for good, run `quorate backup create \
         --take-over`"
    )]
    LacksArchive { url: String, archive: String },
    #[error(
        "{0} had the cluster's archive and doesn't have it now; check that it is mounted, or bring it back from a copy. If \
         the archive is gone for good, run `quorate backup create --take-over`"
    )]
    LostArchive(String),
    #[error(
        "{0} is not a copy of the store with the cluster's archive, so it can't hold a whole backup; use an empty place"
    )]
    NoCopy(String),
}

impl Refusal {
    /// The cluster's own store at `url` doesn't have the archive, or not all of it.
    pub(crate) fn of_own(url: &str, state: &ArchiveState) -> Refusal {
        if url == state.store {
            return Refusal::LostArchive(url.into());
        }
        Refusal::LacksArchive {
            url: url.into(),
            archive: state.store.clone(),
        }
    }
}

/// Refuses an own store that isn't the one with the archive, before anything is written there (ARC-7).
pub(crate) async fn check_own(
    config: &Config,
    url: &StoreUrl,
    state: &ArchiveState,
    take_over: bool,
) -> Result<Result<(), Refusal>, StoreError> {
    if find_store(config, url, state.store_id).await?.is_some() {
        return Ok(Ok(()));
    }
    let former: StoreUrl = state.store.parse().map_err(StoreError::Config)?;
    // A store with another key could never take the archive in, so it begins only if that isn't to be found.
    let may_begin = take_over && !matches!(find_store(config, &former, state.store_id).await, Ok(Some(_)));
    Ok(if may_begin {
        Ok(())
    } else {
        Err(Refusal::of_own(&url.to_string(), state))
    })
}

/// Opens another store than the cluster's own as a copy of the one with the archive, and that one too. It isn't needed if
/// the copy has all items.
pub(crate) async fn open_copy(
    config: &Config,
    url: &StoreUrl,
    state: &ArchiveState,
) -> Result<Result<(BackupStore, Option<BackupStore>), Refusal>, StoreError> {
    let mut source = Ok(None);
    for place in config.store.url.iter().chain(&config.restore_from) {
        if !matches!(source, Ok(Some(_))) {
            source = find_store(config, place, state.store_id).await;
        }
    }
    if let Ok(Some(source)) = source {
        return match source.open_copy(&config.store, url).await {
            Err(StoreError::OtherStore(url)) => Ok(Err(Refusal::NoCopy(url))),
            copy => Ok(Ok((copy?, Some(source)))),
        };
    }
    match find_store(config, url, state.store_id).await? {
        Some(copy) => Ok(Ok((copy, None))),
        None => source.map(|_| Err(Refusal::LostArchive(state.store.clone()))),
    }
}
