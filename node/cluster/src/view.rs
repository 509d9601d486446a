//! The cluster as the last applied meta state describes it, parsed once and shared.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use quorate_api::limits::MAX_SERIES;
use quorate_api::{ApiError, Limit};
use quorate_proto::ErrorCode;
use quorate_raft_log::{GroupId, ReplicaId};
use quorate_ring::{Ring, RingError};
use quorate_storage::TenantRetentions;
use tokio::sync::watch;

use super::meta::{
    Access, Cluster, ClusterLimits, DocumentKind, Documents, GroupInfo, Members, NodeInfo, ScrapeTexts,
    Tenants, is_shard,
};
use super::removal::{RemovalClock, StoredClock};

/// The name of the document that makes a cluster [quiet](View::is_quiet).
pub const QUIET_DOCUMENT: &str = "quiet";

/// Ring, placement and limits of one meta state.
#[derive(Debug)]
pub struct View {
    /// The cluster's id.
    pub cluster_id: String,
    /// Which shard a key belongs to.
    pub ring: Ring,
    /// The replicas of each group.
    pub groups: BTreeMap<GroupId, GroupInfo>,
    /// How many replicas a group should have.
    pub replication_factor: u32,
    /// Nodes by id.
    pub nodes: BTreeMap<u64, NodeInfo>,
    /// The states of nodes, and how replicas are moved.
    pub members: Arc<Members>,
    /// The cluster's limits, which decide what is stored and what is refused.
    pub limits: ClusterLimits,
    /// The limits and quotas of single tenants.
    pub tenants: Tenants,
    /// The retentions of the tenants that keep samples for less time than the cluster's retention.
    pub retentions: TenantRetentions,
    /// The formats that this node may write, see [`level`](crate::level).
    pub level: u32,
    /// Tokens, users and the audit log.
    pub access: Arc<Access>,
    /// What is scraped.
    pub scraping: Arc<ScrapeTexts>,
    /// Small documents of tenants.
    pub documents: Arc<Documents>,
    pub(crate) stored_clock: Option<StoredClock>,
}

impl View {
    /// Parses a meta state.
    pub fn new(cluster: &Cluster) -> Result<View, RingError> {
        Ok(View {
            cluster_id: cluster.id.clone(),
            ring: Ring::decode(&cluster.ring)?,
            groups: cluster.groups.clone(),
            replication_factor: cluster.replication_factor,
            nodes: cluster.nodes.clone(),
            members: cluster.members.clone(),
            limits: cluster.limits,
            tenants: cluster.tenants.clone(),
            retentions: cluster.tenants.retentions(&cluster.limits),
            level: cluster.level,
            access: cluster.access.clone(),
            scraping: cluster.scraping.clone(),
            documents: cluster.documents.clone(),
            stored_clock: StoredClock::read(&cluster.documents),
        })
    }

    /// The value of a limit for a tenant.
    pub fn limit(&self, limit: &Limit, tenant: &str) -> u64 {
        self.tenants.limit(limit, Some(tenant), &self.limits)
    }

    /// Whether this view has the same limits as `cluster`, in the same epoch of quotas.
    pub(crate) fn has_limits_of(&self, cluster: &Cluster) -> bool {
        self.limits == cluster.limits && self.tenants.has_limits_of(&cluster.tenants)
    }

    /// Returns the current epoch of quotas, which every shard has to adopt. It is 0 while no tenant has a series limit.
    pub fn quota_epoch(&self) -> u64 {
        self.tenants.quota_epoch(&self.limits)
    }

    /// Whether a tenant has a series limit, and all of that limit has been granted to shards as quota.
    pub fn used_up(&self, tenant: &str) -> bool {
        let limit = self.limit(&MAX_SERIES, tenant);
        limit > 0 && self.tenants.leased(tenant) >= limit
    }

    /// Whether the cluster was restored from a backup and hasn't been resumed. A quiet cluster starts nothing that is
    /// visible outside, because the original cluster may still be running.
    pub fn is_quiet(&self) -> bool {
        self.documents
            .get(DocumentKind::Backups, "", QUIET_DOCUMENT)
            .is_some()
    }

    /// Returns the clock that decides what may be removed when the wall clock shows `wall_ms`. Below
    /// [`REMOVAL_TIME`](crate::level::REMOVAL_TIME), the wall clock alone decides.
    pub fn removal_clock(&self, wall_ms: i64) -> RemovalClock {
        let stored = self.stored_clock.as_ref();
        stored.map_or_else(|| RemovalClock::new(wall_ms), |stored| stored.at(wall_ms))
    }

    /// Whether the cluster's last stored time is far ahead of `wall_ms`. If the clock was set back on most nodes, this
    /// is true only for a moment, until the corrected time is stored.
    pub fn is_ahead_of(&self, wall_ms: i64) -> bool {
        self.stored_clock
            .as_ref()
            .is_some_and(|stored| stored.is_ahead_of(wall_ms))
    }

    /// Every shard, in order.
    pub fn shards(&self) -> impl Iterator<Item = u32> + '_ {
        self.groups.keys().copied().filter(|group| is_shard(*group))
    }

    /// Whether the voter of `group` on `node` is known to be damaged.
    pub fn is_damaged(&self, group: GroupId, node: u64) -> bool {
        let voter = self.groups.get(&group).and_then(|info| info.on(node));
        voter.is_some_and(|voter| self.members.scrubs.is_damaged(group, voter))
    }

    /// The node of a replica.
    pub fn node_of(&self, group: GroupId, replica: ReplicaId) -> Option<u64> {
        self.groups.get(&group)?.node_of(replica)
    }
}

/// The current [`View`]; empty until the cluster is bootstrapped.
#[derive(Debug, Default)]
pub struct CurrentView {
    view: ArcSwapOption<View>,
    changes: watch::Sender<()>,
}

impl CurrentView {
    /// The view, if there is one yet.
    pub fn get(&self) -> Option<Arc<View>> {
        self.view.load_full()
    }

    /// Returns the view. Until there is one, fails with an error for clients.
    pub fn known(&self) -> Result<Arc<View>, ApiError> {
        let forming = || ApiError::new(ErrorCode::Starting, "the cluster is still forming; retry");
        self.get().ok_or_else(forming)
    }

    /// Waits until `wanted` is true of the view, or until the timeout `limit` has passed. This is needed because a node
    /// learns of a change in the meta group a moment after the change is made.
    pub async fn learn(&self, limit: Duration, wanted: impl Fn(&View) -> bool) {
        let _ = tokio::time::timeout(limit, self.until(wanted)).await;
    }

    /// Waits until `wanted` is true of the view, and returns the view.
    pub async fn until(&self, wanted: impl Fn(&View) -> bool) -> Arc<View> {
        let mut changes = self.changes.subscribe();
        loop {
            if let Some(view) = self.get().filter(|view| wanted(view)) {
                return view;
            }
            // This can't fail, because the sender lives as long as `self`.
            let _ = changes.changed().await;
        }
    }

    /// Returns [`View::removal_clock`], or a clock that follows the wall clock while the cluster is forming.
    pub fn removal_clock(&self, wall_ms: i64) -> RemovalClock {
        let view = self.get();
        view.map_or_else(|| RemovalClock::new(wall_ms), |view| view.removal_clock(wall_ms))
    }

    /// Returns a receiver that is notified whenever the view is replaced.
    pub fn subscribe(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// Replaces the view.
    pub fn set(&self, view: Arc<View>) {
        if let Some(clock) = &view.stored_clock {
            clock.follow(self.get().as_ref().and_then(|old| old.stored_clock.as_ref()));
        }
        self.view.store(Some(view));
        self.changes.send_replace(());
    }
}
