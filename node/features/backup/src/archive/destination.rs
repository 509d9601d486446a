//! Which stores can take a backup of a cluster that has an archive.

use quorate_backup_store::{BackupStore, StoreError};
use quorate_config::{Config, StoreUrl};

use super::document::ArchiveState;
use crate::outage::is_busy;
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
        "{url} doesn't have the cluster's archive, which is in {archive}. That store still exists, so no new one is begun; \
         run `quorate backup copy {archive} --to {url}` into an empty place, or set store.url back"
    )]
    ArchiveExists { url: String, archive: String },
    #[error(
        "{0} had the cluster's archive, and is empty or another store now; check that it is mounted, or bring it back \
         from a copy. If the archive is gone for good, or if this is its store again after a take-over, run \
         `quorate backup create --take-over`"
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

/// Where the archive may be, besides the URL that the last backup has noted. A restored cluster finds it where its backup
/// was, until `store.url` has a copy.
pub(crate) fn configured_places(config: &Config) -> Vec<&StoreUrl> {
    let mut urls = Vec::from_iter(config.store.url.iter().chain(&config.restore_from));
    urls.dedup();
    urls
}

/// A store with the archive other than `except`. It is an error if none is found and one can't be asked.
async fn find_source(
    config: &Config,
    state: &ArchiveState,
    except: &StoreUrl,
) -> Result<Option<BackupStore>, StoreError> {
    let noted: StoreUrl = state.store.parse().map_err(StoreError::Config)?;
    let mut places = configured_places(config);
    if !places.contains(&&noted) {
        places.push(&noted);
    }
    let mut errors = Vec::new();
    for place in places.into_iter().filter(|place| *place != except) {
        match find_store(config, place, state.store_id).await {
            Ok(None) => {}
            Err(error) => errors.push(error),
            found => return found,
        }
    }
    errors.into_iter().max_by_key(is_busy).map_or(Ok(None), Err)
}

/// Refuses an own store that isn't one with the archive, before anything is written there (ARC-7). A store that is taken
/// over may be an older copy, so this returns another one from which to fetch what it lacks.
pub(crate) async fn check_own(
    config: &Config,
    url: &StoreUrl,
    state: &ArchiveState,
    take_over: bool,
) -> Result<Result<Option<BackupStore>, Refusal>, StoreError> {
    let has_archive = find_store(config, url, state.store_id).await?.is_some();
    if !take_over {
        let refusal = || Refusal::of_own(&url.to_string(), state);
        return Ok(has_archive.then_some(None).ok_or_else(refusal));
    }
    let source = match find_source(config, state, url).await {
        Err(error) if is_busy(&error) => return Err(error),
        // The user says that it is gone, and a site that is gone refuses every request for good.
        source => source.ok().flatten(),
    };
    Ok(match source {
        // A store with another key could never take the archive in.
        Some(source) if !has_archive => Err(Refusal::ArchiveExists {
            url: url.to_string(),
            archive: source.url().into(),
        }),
        source => Ok(source),
    })
}

/// Opens another store than the cluster's own as a copy of the one with the archive, and that one too. It isn't needed if
/// the copy has all items.
pub(crate) async fn open_copy(
    config: &Config,
    url: &StoreUrl,
    state: &ArchiveState,
) -> Result<Result<(BackupStore, Option<BackupStore>), Refusal>, StoreError> {
    let source = find_source(config, state, url).await;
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
