//! Opens the store of a backup and claims it. A store that exists is not written to before that (ARC-10).

use std::sync::Arc;

use quorate_backup_store::{BackupId, BackupStore, Choice, KeyChange, Manifest, StoreError};
use quorate_config::{Config, StoreUrl};
use quorate_fault::mutant;

use crate::archive::{ArchiveState, Calls, Refusal, check_own, locate, open_copy};
use crate::error::BackupError;
use crate::order::Order;
use crate::ownership::Claimant;
use crate::{background, outage};

/// The store of a backup, which the cluster has claimed.
pub(crate) struct Opened {
    pub(crate) store: BackupStore,
    pub(crate) is_own: bool,
    /// Where the archive is, if there are items.
    pub(crate) archive: Option<ArchiveState>,
    /// Another store with the archive, from which this one gets what it lacks.
    pub(crate) source: Option<BackupStore>,
    /// Its newest manifest, unless that is damaged.
    pub(crate) previous: Option<Manifest>,
    /// The name of that one.
    pub(crate) newest: Option<BackupId>,
    pub(crate) warnings: Vec<String>,
}

/// A store that suits the backup, and isn't claimed yet.
struct Found {
    store: BackupStore,
    source: Option<BackupStore>,
    warning: Option<String>,
}

impl Found {
    fn of(store: BackupStore, source: Option<BackupStore>) -> Found {
        Found {
            store,
            source,
            warning: None,
        }
    }
}

struct Opening {
    config: Arc<Config>,
    url: StoreUrl,
    order: Order,
    is_own: bool,
    archive: Option<ArchiveState>,
    claimant: Claimant,
}

pub(crate) async fn open(calls: Calls<'_>, order: &Order) -> Result<Opened, BackupError> {
    let node = calls.node;
    let opening = Opening {
        config: node.context.config.clone(),
        url: order.store.parse().map_err(StoreError::Config)?,
        order: order.clone(),
        is_own: node.own_store().as_ref() == Some(&order.store),
        archive: locate::<BackupError>(calls).await?,
        claimant: Claimant::of(node)?,
    };
    let max_outage = order.max_outage();
    let claimed =
        background::run(async move { outage::retry(max_outage, outage::is_busy, || opening.claim()).await });
    let mut opened = match claimed.await {
        Err(StoreError::Empty(url)) => return Err(BackupError::Emptied(url)),
        opened => opened??,
    };
    let change = key_change(calls, &mut opened).await?;
    let store = opened.store;
    let mended = background::run(async move {
        let mend = || async {
            let mut store = store.clone();
            store.mend_headers(change).await.map(|()| store)
        };
        outage::retry(max_outage, outage::is_busy, mend).await
    });
    opened.store = mended.await?;
    Ok(opened)
}

/// A key that has opened the store goes on doing so until all nodes have the new one.
async fn key_change(calls: Calls<'_>, opened: &mut Opened) -> Result<KeyChange, StoreError> {
    if !opened.store.has_another_key() {
        return Ok(KeyChange::Complete);
    }
    let Err(why) = calls.unwrap_on_others(opened.store.new_header()?).await else {
        return Ok(KeyChange::Complete);
    };
    opened.warnings.push(format!(
        "another key than the first one in store.key_file still opens {}, because {why}; give all nodes the same key \
         file, and make another backup",
        opened.store.url()
    ));
    Ok(KeyChange::Partial)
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
            archive: self.archive.clone(),
            source: found.source,
            previous,
            newest,
            warnings: Vec::from_iter(found.warning),
        }))
    }

    async fn find(&self) -> Result<Result<Found, Refusal>, StoreError> {
        match &self.archive {
            Some(archive) if self.is_own => self.find_own(archive).await,
            Some(archive) => {
                let stores = open_copy(&self.config, &self.url, archive).await?;
                Ok(stores.map(|(store, source)| Found::of(store, source)))
            }
            None => Ok(Ok(Found::of(self.open_or_create().await?, None))),
        }
    }

    /// The cluster's own store, which has to have the archive. The cluster's copy of the header stands in for lost ones.
    async fn find_own(&self, archive: &ArchiveState) -> Result<Result<Found, Refusal>, StoreError> {
        let locked = match check_own(&self.config, &self.url, archive, self.order.take_over).await {
            Ok(Ok(source)) => return Ok(Ok(Found::of(self.open_or_create().await?, source))),
            Ok(Err(refusal)) => return Ok(Err(refusal)),
            Err(error) if error.is_locked() => error,
            Err(error) => return Err(error),
        };
        let store = BackupStore::open_by_header(&self.config.store, &self.url, &archive.header).await?;
        let cause = match &locked {
            StoreError::KeyLost(_) => {
                "were missing, and were written again; check that no lifecycle rule deletes its objects"
            }
            _ => {
                "didn't open with store.key_file, and were written again; check that nothing else writes there"
            }
        };
        Ok(Ok(Found {
            store: store.ok_or(locked)?,
            source: None,
            warning: Some(format!(
                "the objects `store` and `store.copy` of {} {cause}",
                self.url
            )),
        }))
    }

    /// An own store that had backups and is empty now is probably not mounted.
    async fn open_or_create(&self) -> Result<BackupStore, StoreError> {
        let may_create = self.order.take_over || !(self.is_own && self.order.was_used);
        BackupStore::open_or_create(&self.config.store, &self.url, may_create).await
    }
}
