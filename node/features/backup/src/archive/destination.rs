//! Decides which stores can take a backup of a cluster that has an archive.

use quorate_api::ApiError;
use quorate_archive::ItemRef;
use quorate_backup_store::{BackupStore, StoreError};
use quorate_config::{Config, StoreUrl};
use quorate_fault::mutant;

use super::calls::Calls;
use super::document::ArchiveState;
use crate::documents::Document as _;
use crate::outage::is_busy;
use crate::stores::find_store;

/// The maximum number of items that are looked up to recognize the archive's store. A store that has none of them
/// doesn't hold the archive.
const ITEMS_SOUGHT: usize = 16;

/// Why a backup can't go to a store.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Refusal {
    #[error(
        "{url} doesn't have the cluster's archive, which is in {archive}; run `quorate backup copy {archive} --to \
         {url}` into an empty place, or set store.url back. If the archive is gone for good, run `quorate backup \
         accept-store`"
    )]
    LacksArchive { url: String, archive: String },
    #[error(
        "{url} doesn't have the cluster's archive, which is in {archive}. That store still exists, so no new one is begun; \
         run `quorate backup copy {archive} --to {url}` into an empty place, or set store.url back"
    )]
    ArchiveExists { url: String, archive: String },
    #[error(
        "{0} had the cluster's archive, and is empty, an older copy or another store now; check that it is mounted and that \
         store.endpoint is right, or bring the archive back from a copy. If the archive is gone for good, or if this store \
         has just come back, run `quorate backup accept-store`"
    )]
    LostArchive(String),
    #[error(
        "{0} is not a copy of the store with the cluster's archive, so it can't hold a whole backup; use an empty place"
    )]
    NoCopy(String),
}

impl Refusal {
    /// Returns the refusal to use when the cluster's own store at `url` lacks the archive or a part of it.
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

/// What the cluster knows of its archive before it has read a store. "The document" is `ArchiveState` in the meta
/// group.
#[derive(Debug)]
pub(crate) enum Known {
    /// The document says where the items are.
    Noted(ArchiveState),
    /// The document records no items. This holds up to `ITEMS_SOUGHT` of the items that the groups list, and is empty
    /// if they list none.
    Listed(Vec<ItemRef>),
}

/// Where the archive is.
#[derive(Debug)]
pub(crate) enum Location {
    /// There is no item.
    Empty,
    Found(ArchiveState),
    /// There are items, but no store of this node has them. Holds the URL at which they should be.
    Missing(String),
}

impl Known {
    /// Reads the document, and asks the groups if the document records no items (ARC-8).
    pub(crate) async fn gather(calls: Calls<'_>) -> Result<Known, ApiError> {
        let documents = calls.node.context.documents.latest().await?;
        if let Some(noted) = ArchiveState::read(&documents)?.filter(ArchiveState::has_items) {
            return Ok(Known::Noted(noted));
        }
        if mutant!("document_decides_archive") {
            return Ok(Known::Listed(Vec::new()));
        }
        // If a group doesn't respond, its items are missing from this listing. That loses no data, because each group's
        // upload names the group's items, so the backup includes them anyway.
        let items = calls.listing().await?.items;
        Ok(Known::Listed(items.into_iter().take(ITEMS_SOUGHT).collect()))
    }

    pub(crate) async fn locate(&self, config: &Config) -> Result<Location, StoreError> {
        match self {
            Known::Noted(state) => Ok(Location::Found(state.clone())),
            Known::Listed(items) if items.is_empty() => Ok(Location::Empty),
            Known::Listed(items) => find_items(config, items).await,
        }
    }
}

async fn find_items(config: &Config, items: &[ItemRef]) -> Result<Location, StoreError> {
    let urls = config.archive_urls();
    for url in &urls {
        let store = match BackupStore::open(&config.store, url).await {
            Err(StoreError::Empty(_)) => continue,
            store => store?,
        };
        for item in items {
            if store.has_item(item).await? {
                return Ok(Location::Found(ArchiveState::at(&store)));
            }
        }
    }
    let unset =
        "the cluster has archived data, and this node has no store.url; set it to the store with the archive";
    let url = urls.first().ok_or_else(|| StoreError::Config(unset.into()))?;
    Ok(Location::Missing(url.to_string()))
}

/// Finds a store other than `except` that has the archive. Fails if none is found and some store couldn't be asked.
async fn find_source(
    config: &Config,
    state: &ArchiveState,
    except: &StoreUrl,
) -> Result<Option<BackupStore>, StoreError> {
    let noted: StoreUrl = state.store.parse().map_err(StoreError::Config)?;
    let mut urls = config.archive_urls();
    if !urls.contains(&&noted) {
        urls.push(&noted);
    }
    let mut errors = Vec::new();
    for candidate in urls.into_iter().filter(|candidate| *candidate != except) {
        match find_store(config, candidate, state.store_id).await {
            Ok(None) => {}
            Err(error) => errors.push(error),
            found => return found,
        }
    }
    errors.into_iter().max_by_key(is_busy).map_or(Ok(None), Err)
}

/// Refuses the cluster's own store if it doesn't have the archive, before anything is written there (ARC-7). `own` is
/// `None` if there is no store at `url` yet.
///
/// A store that an administrator has accepted may be an older copy. In that case, this returns another store with the
/// archive, if there is one, from which the missing objects can be fetched.
pub(crate) async fn check_own(
    config: &Config,
    (url, own): (&StoreUrl, Option<&BackupStore>),
    state: &ArchiveState,
    is_accepted: bool,
) -> Result<Result<Option<BackupStore>, Refusal>, StoreError> {
    let has_archive = own.is_some_and(|store| store.id() == state.store_id);
    if !is_accepted {
        let refusal = || Refusal::of_own(&url.to_string(), state);
        return Ok(has_archive.then_some(None).ok_or_else(refusal));
    }
    let source = match find_source(config, state, url).await {
        Err(error) if is_busy(&error) => return Err(error),
        // Ignore other errors. The user has declared that the old store is gone, and requests to such a store fail
        // permanently.
        source => source.ok().flatten(),
    };
    Ok(match source {
        // Refuse a store that lacks the archive while the source still exists. Such a store has a different encryption
        // key, so the archive could never be copied into it.
        Some(source) if !has_archive => Err(Refusal::ArchiveExists {
            url: url.to_string(),
            archive: source.url().into(),
        }),
        source => Ok(source),
    })
}

/// Opens a store other than the cluster's own, as a copy of the store that has the archive (the source). Returns the
/// copy and the source. The source isn't needed if the copy has all items.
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
