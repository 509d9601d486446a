//! How a cluster comes to own a store, and the commands by which an administrator overrules a refusal.

use quorate_api::{ApiError, Change};
use quorate_backup_store::{BackupStore, StoreError};
use quorate_cluster::is_recovered_from;
use quorate_config::StoreUrl;
use quorate_fault::mutant;

use crate::archive::{ArchiveState, Calls, Known, Location, Refusal};
use crate::background;
use crate::documents::{Document as _, Queue, Seeds};
use crate::error::BackupError;
use crate::node::Node;
use crate::stores::open_or_unlock;

/// The local cluster in its role as the owner of a store.
#[derive(Debug, Clone)]
pub(crate) struct Claimant {
    instance: String,
    /// Whether this cluster inherits the store of the cluster that it was recovered from. It doesn't after a recovery
    /// without `store.url`, which is how a copy of a data directory is read while the original cluster keeps running
    /// (ARC-10).
    inherits: bool,
}

impl Claimant {
    pub(crate) fn of(node: &Node) -> Result<Claimant, ApiError> {
        let instance = node.services.instance.clone();
        let seeds = Seeds::read(&node.context.documents.local())?;
        let had_no_store = seeds.is_some_and(|seeds| seeds.instance == instance && !seeds.is_in_own_store);
        Ok(Claimant {
            instance,
            inherits: !had_no_store || mutant!("old_directory_inherits_store"),
        })
    }

    /// Claims the store. Fails if it belongs to another cluster, unless `takes_over` is set or this cluster inherits
    /// the store.
    pub(crate) async fn claim(&self, store: &BackupStore, takes_over: bool) -> Result<(), StoreError> {
        let may_replace =
            |owner: &str| takes_over || (self.inherits && is_recovered_from(&self.instance, owner));
        store.claim(&self.instance, may_replace).await
    }
}

/// Makes this cluster the owner of an existing store. If the cluster has an archive, the store must be the archive's
/// store or a copy of it. Otherwise the present owner would lose its store, and this cluster couldn't use it either.
/// The next backup checks whether a copy is complete.
pub(crate) async fn take_over(calls: Calls<'_>, url: StoreUrl, record: Change) -> Result<(), BackupError> {
    let node = calls.node;
    let store = open_existing(node, url).await?;
    let known = Known::gather(calls).await?;
    let config = node.context.config.clone();
    let location = background::run(async move { known.locate(&config).await }).await?;
    if matches!(location, Location::Found(archive) if archive.store_id != store.id()) {
        return Err(Refusal::NoCopy(store.url().into()).into());
    }
    // The audit record is written first, so that a node without a quorum changes nothing.
    Queue::update(&node.context.documents, Some(record), |_| Ok(())).await?;
    let claimant = Claimant::of(node)?;
    Ok(background::run(async move { claimant.claim(&store, true).await }).await?)
}

/// Claims the store at `url` as a backup would. Does nothing if there is no store at `url` yet. Fails if the store
/// belongs to another cluster.
pub(crate) async fn claim_unless_empty(node: &Node, url: StoreUrl) -> Result<(), BackupError> {
    let store = match open_existing(node, url).await {
        Err(BackupError::Store(StoreError::Empty(_))) => return Ok(()),
        store => store?,
    };
    let claimant = Claimant::of(node)?;
    Ok(background::run(async move { claimant.claim(&store, false).await }).await?)
}

async fn open_existing(node: &Node, url: StoreUrl) -> Result<BackupStore, BackupError> {
    let config = node.context.config.clone();
    let noted = ArchiveState::read(&*node.context.documents.latest().await?)?;
    let header = noted.map(|noted| noted.header).unwrap_or_default();
    Ok(background::run(async move { open_or_unlock(&config, &url, &header).await }).await?)
}
