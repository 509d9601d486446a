//! The parts of a node that backups use.

use std::sync::Arc;

use quorate_api::{ApiError, Change};
use quorate_backup_store::ArchiveReader;
use quorate_cluster::groups::{GroupClient, KindSpec, Replicas};
use quorate_cluster::meta::DocumentOutcome;
use quorate_cluster::{CurrentView, Gate};
use quorate_context::Context;
use quorate_proto::ErrorCode;
use quorate_raft_log::GroupId;
use quorate_replica::Shards;

use crate::documents::Document;
use crate::metrics::BackupMetrics;

/// What backups need besides the [`Context`], because they read the replicas of all groups.
#[derive(Clone)]
pub struct NodeServices {
    /// The placement.
    pub view: Arc<CurrentView>,
    /// The open replicas of all kinds.
    pub replicas: Arc<Replicas>,
    /// The open replicas of shards.
    pub shards: Arc<Shards>,
    /// The cluster's id and origin, as [`instance_name`](quorate_cluster::instance_name) joins them.
    pub instance: String,
    /// The gate, which knows whether this is a *second cluster*: one that was bootstrapped by accident beside the
    /// original cluster. A second cluster must not write to the original's store.
    pub gate: Arc<Gate>,
    /// The reader through which the replicas read their archived data.
    pub archive: Arc<ArchiveReader>,
}

pub(crate) struct Node {
    pub(crate) context: Context,
    pub(crate) services: NodeServices,
    pub(crate) metrics: BackupMetrics,
}

impl Node {
    /// The URL of the cluster's own store.
    pub(crate) fn own_store(&self) -> Option<String> {
        self.context.config.store.url.as_ref().map(ToString::to_string)
    }

    /// Replaces or removes a document, and waits until this node sees the change.
    pub(crate) async fn store<T: Document>(
        &self,
        value: Option<T>,
        record: Option<Change>,
    ) -> Result<(), ApiError> {
        let documents = &self.context.documents;
        let change = T::change(value.as_ref());
        match documents.compare_and_set(change, record).await? {
            DocumentOutcome::Stored(revision) => documents.catch_up(revision).await,
            // A conflict can't happen, because the change is unconditional.
            DocumentOutcome::Conflict(_) => {}
            DocumentOutcome::Full(why) => return Err(ApiError::new(ErrorCode::Overloaded, why)),
        }
        Ok(())
    }

    pub(crate) fn client(&self, group: GroupId) -> GroupClient {
        let peers = self.context.peers.clone();
        let view = self.services.view.clone();
        GroupClient::new(group, &self.services.replicas, peers, view)
    }

    /// Returns the ids of the nodes that have a voter of a group, in ascending order.
    pub(crate) fn voters(&self, group: GroupId) -> Result<Vec<u64>, ApiError> {
        let view = self.services.view.known()?;
        let replicas = view
            .groups
            .get(&group)
            .into_iter()
            .flat_map(|info| &info.replicas);
        let mut nodes = Vec::from_iter(replicas.map(|voter| voter.node));
        nodes.sort_unstable();
        Ok(nodes)
    }

    /// Returns the time before which the data of this kind of group is due for archiving.
    pub(crate) fn archived_before_ms(&self, kind: &KindSpec) -> Option<i64> {
        kind.archived_before_ms(&*self.services.view.get()?, self.now_ms())
    }

    pub(crate) fn is_archivable(&self, group: GroupId) -> bool {
        let kind = self.services.replicas.kind(group);
        kind.is_some_and(|kind| kind.spec().local_retention.is_some())
    }

    pub(crate) fn archivable_groups(&self) -> Result<Vec<GroupId>, ApiError> {
        let view = self.services.view.known()?;
        Ok(view
            .groups
            .keys()
            .copied()
            .filter(|group| self.is_archivable(*group))
            .collect())
    }

    pub(crate) fn now_ms(&self) -> i64 {
        self.context.clock.now_ms()
    }

    /// The time between scheduled backups; 0 if there are none.
    pub(crate) fn interval_ms(&self) -> i64 {
        let config = &self.context.config;
        let interval_ms = i64::try_from(config.backup.interval.as_millis()).unwrap_or(i64::MAX);
        if config.store.url.is_some() {
            interval_ms
        } else {
            0
        }
    }
}
