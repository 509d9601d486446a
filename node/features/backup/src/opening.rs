//! Opens the store of a backup and *claims* it, which marks this cluster as its owner. An existing store is not written
//! to before it is claimed (ARC-10).

use std::sync::Arc;

use quorate_backup_store::{
    BackupId, BackupStore, Choice, HeaderState, KeyChange, Manifest, Reason, StoreError,
};
use quorate_config::{Config, StoreUrl};
use quorate_fault::mutant;

use crate::archive::{ArchiveState, Calls, FirstKeys, Known, Location, Refusal, check_own, open_copy};
use crate::error::BackupError;
use crate::order::Order;
use crate::ownership::Claimant;
use crate::stores::open_or_unlock;
use crate::{background, outage};

/// The store of a backup, which the cluster has claimed.
pub(crate) struct Opened {
    pub(crate) store: BackupStore,
    pub(crate) is_own: bool,
    /// Where the archive is, if there are items.
    pub(crate) archive: Option<ArchiveState>,
    /// Another store that has the archive. Objects that this store lacks are copied from there.
    pub(crate) source: Option<BackupStore>,
    /// The store's newest manifest, unless that is damaged.
    pub(crate) previous: Option<Manifest>,
    /// The id of the store's newest backup.
    pub(crate) newest: Option<BackupId>,
    pub(crate) warnings: Vec<String>,
}

/// A store that suits the backup, and isn't claimed yet.
struct Found {
    store: BackupStore,
    source: Option<BackupStore>,
    archive: Option<ArchiveState>,
}

struct Opening {
    config: Arc<Config>,
    url: StoreUrl,
    order: Order,
    is_own: bool,
    archive: Known,
    claimant: Claimant,
}

pub(crate) async fn open(calls: Calls<'_>, order: &Order) -> Result<Opened, BackupError> {
    let node = calls.node;
    let opening = Opening {
        config: node.context.config.clone(),
        url: order.store.parse().map_err(StoreError::Config)?,
        order: order.clone(),
        is_own: node.own_store().as_ref() == Some(&order.store),
        archive: Known::gather(calls).await?,
        claimant: Claimant::of(node)?,
    };
    let max_outage = order.max_outage();
    let claimed =
        background::run(async move { outage::retry(max_outage, outage::is_busy, || opening.claim()).await });
    let mut opened = match claimed.await {
        Err(StoreError::Empty(url)) => return Err(BackupError::Emptied(url)),
        opened => opened??,
    };
    opened.warnings.extend(lock_warning(&opened.store));
    // A scheduled backup that writes no header needn't compare keys with the other nodes. A requested backup always
    // compares them, because users request a backup to finish a key change.
    if opened.store.headers() == [HeaderState::Current; 2] && order.reason != Reason::Request {
        return Ok(opened);
    }
    let first_keys = calls.compare_keys(opened.store.new_header()?).await;
    // The old key must keep opening the store until all nodes have the new key.
    let change = match first_keys {
        FirstKeys::Equal => KeyChange::Complete,
        FirstKeys::DifferOn(_) | FirstKeys::Unknown(_) => KeyChange::Partial,
    };
    let store = opened.store;
    let mended = background::run(async move {
        let mend = || async {
            let mut store = store.clone();
            store.mend_headers(change).await.map(|()| store)
        };
        outage::retry(max_outage, outage::is_busy, mend).await
    });
    opened.store = mended.await?;
    let own = node.context.peers.own();
    opened
        .warnings
        .extend(key_warning(own, first_keys, &opened.store));
    Ok(opened)
}

/// Returns a warning if a key change is not finished. `own` is this node.
fn key_warning(own: u64, first_keys: FirstKeys, store: &BackupStore) -> Option<String> {
    let why = match first_keys {
        FirstKeys::DifferOn(other) => {
            format!("store.key_file begins with different keys on nodes {own} and {other}")
        }
        FirstKeys::Unknown(why) if store.has_another_key() => why,
        FirstKeys::Unknown(_) | FirstKeys::Equal => return None,
    };
    Some(format!(
        "the change of the key of {} is not finished, because {why}. Keep the old key, give all nodes the same key file, \
         and make another backup",
        store.url()
    ))
}

/// Returns a warning if the store could be opened only with the cluster's copy of its header.
fn lock_warning(store: &BackupStore) -> Option<String> {
    let cause = match store.headers() {
        [HeaderState::Broken, HeaderState::Broken] => {
            "were missing or damaged, and were written again; check that no lifecycle rule deletes its objects"
        }
        headers if headers.into_iter().any(HeaderState::opens) => return None,
        _ => "didn't open with store.key_file, and were written again; check that nothing else writes there",
    };
    Some(format!(
        "the objects `store` and `store.copy` of {} {cause}",
        store.url()
    ))
}

impl Opening {
    async fn claim(&self) -> Result<Result<Opened, Refusal>, StoreError> {
        let mut found = match self.find().await? {
            Ok(found) => found,
            Err(refusal) => return Ok(Err(refusal)),
        };
        if mutant!("key_changed_before_claim") {
            found.store.mend_headers(KeyChange::Complete).await?;
        }
        let store = found.store;
        self.claimant.claim(&store, self.order.take_over).await?;
        let newest = store.backups().await?.pop();
        let previous = match store.find(Choice::Newest).await {
            Err(StoreError::NoBackup { .. }) => None,
            Err(error) if error.is_damage() => None,
            previous => Some(previous?),
        };
        Ok(Ok(Opened {
            store,
            is_own: self.is_own,
            archive: found.archive,
            source: found.source,
            previous,
            newest,
            warnings: Vec::new(),
        }))
    }

    async fn find(&self) -> Result<Result<Found, Refusal>, StoreError> {
        match self.archive.locate(&self.config).await? {
            Location::Found(archive) if self.is_own => self.find_own(archive).await,
            Location::Found(archive) => {
                let stores = open_copy(&self.config, &self.url, &archive).await?;
                Ok(stores.map(|(store, source)| Found {
                    store,
                    source,
                    archive: Some(archive),
                }))
            }
            Location::Missing(url) if !(self.is_own && self.order.take_over) => {
                Ok(Err(Refusal::LostArchive(url)))
            }
            // Continue without the archive. The backup reports the missing items as lost, and then archives nothing
            // more.
            Location::Missing(_) | Location::Empty => Ok(Ok(Found {
                store: self.open_or_create().await?,
                source: None,
                archive: None,
            })),
        }
    }

    /// Opens the cluster's own store, and refuses it unless it has the archive.
    async fn find_own(&self, archive: ArchiveState) -> Result<Result<Found, Refusal>, StoreError> {
        let existing = match open_or_unlock(&self.config, &self.url, &archive.header).await {
            Err(StoreError::Empty(_)) => None,
            store => Some(store?),
        };
        let own = (&self.url, existing.as_ref());
        let source = match check_own(&self.config, own, &archive, self.order.take_over).await? {
            Ok(source) => source,
            Err(refusal) => return Ok(Err(refusal)),
        };
        let store = match existing {
            Some(store) => store,
            None => self.open_or_create().await?,
        };
        Ok(Ok(Found {
            store,
            source,
            archive: Some(archive),
        }))
    }

    /// Opens the store, or creates it if that is safe. The cluster's own store is not created again without a takeover:
    /// if it had backups and is empty now, it is probably not mounted.
    async fn open_or_create(&self) -> Result<BackupStore, StoreError> {
        let may_create = self.order.take_over || !(self.is_own && self.order.was_used);
        BackupStore::open_or_create(&self.config.store, &self.url, may_create).await
    }
}
