//! Implements [`ClusterApi`]: the status of the cluster, checksums, limits and leadership transfers.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_access::Expiries;
use quorate_api::{
    ApiError, BackupApi, Cardinality, Change, ClusterApi, ClusterStatus, GroupChecksum, GroupStatus,
    HeadStats, LimitChanges, LimitsInForce, MembershipApi, NodeStatus, Overview, ReplicaStatus,
};
use quorate_cluster::groups::Replicas;
use quorate_cluster::meta::{is_scrubbed, is_shard};
use quorate_cluster::{Audit, CurrentView, Leaders, LevelKeeper, MetaReplica, Peers, View, level};
use quorate_proto::ErrorCode;
use quorate_proto::v1::{CheckStopResponse, ClusterHealth};
use quorate_replica::{Group, Shards};
use quorate_runtime::{Clock as _, SystemClock};
use quorate_storage::Shard;
use quorate_write::ShardCommands;

use crate::health::{self, Facts};
use crate::{Reports, cardinality, limits, stop_check};

const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);

/// Reports the state of the cluster as this node sees it, and carries out changes to it.
pub struct Administration {
    /// Records changes.
    pub audit: Audit,
    /// The other nodes.
    pub peers: Arc<Peers>,
    /// The local view of the meta group's state.
    pub view: Arc<CurrentView>,
    /// The local replica of the meta group.
    pub meta: MetaReplica,
    /// The shard replicas on this node.
    pub shards: Arc<Shards>,
    /// The known leaders of all groups.
    pub leaders: Arc<Leaders>,
    /// The replicas of all groups on this node.
    pub replicas: Arc<Replicas>,
    /// Proposes commands to the leaders of shards.
    pub commands: Arc<ShardCommands>,
    /// Raises the format level.
    pub level: Arc<LevelKeeper>,
    /// Gathers the reports of all nodes.
    pub reports: Arc<Reports>,
    /// The source of damaged replicas and blocked moves.
    pub membership: Arc<dyn MembershipApi>,
    /// The source of failed backups.
    pub backups: Arc<dyn BackupApi>,
    /// The source of credentials that expire soon.
    pub expiries: Arc<Expiries>,
    /// How long shards may take to apply new limits.
    pub timeout: Duration,
}

impl Administration {
    /// Returns the Raft handle of a group, if this node has a replica that serves the group.
    fn local_group(&self, group: u32) -> Option<Group> {
        self.replicas.get(group).map(|replica| replica.group().clone())
    }

    fn group_status(&self, view: &View, id: u32) -> GroupStatus {
        let mut response = GroupStatus {
            group: id,
            ..GroupStatus::default()
        };
        if let Some(info) = view.groups.get(&id) {
            let replicas = info.replicas.iter().map(|r| ReplicaStatus {
                replica: r.replica,
                node: r.node,
                voter: true,
            });
            response.replicas = replicas.collect();
        }
        response.leader_node = self.leaders.node(id);
        if let Some(group) = self.local_group(id) {
            let status = group.status();
            response.term = status.term;
            // Report no leader without a quorum. Raft would go on naming the last leader after the majority is gone.
            let leader = status.leader.filter(|_| group.quorum_lost().is_none());
            response.leader_node = leader.and_then(|leader| view.node_of(id, leader));
            response.last_log_index = status.last_log.unwrap_or(0);
            response.committed_index = status.committed.map_or(0, |p| p.index);
            response.applied_index = status.applied.map_or(0, |p| p.index);
            response.flushed_index = status.snapshot.map_or(0, |p| p.index);
            response.state = format!("{:?}", status.role).to_lowercase();
            // During a membership change there are two sets of voters. A replica counts as a voter only if it is in
            // both.
            let sets = status.voters;
            for replica in &mut response.replicas {
                replica.voter = !sets.is_empty() && sets.iter().all(|set| set.contains(&replica.replica));
            }
        }
        if let Some(replica) = self.shards.get(id) {
            response.series = replica.storage().stats().series;
            response.flushed_index = replica.storage().durable().position.map_or(0, |p| p.index);
        }
        response
    }

    async fn health(&self) -> Result<ClusterHealth, ApiError> {
        let view = self.view.known()?;
        let membership = async {
            if view.level < level::MEMBERS {
                return None;
            }
            Some(self.membership.status().await.map_err(|error| error.to_string()))
        };
        let (overview, membership) = tokio::join!(self.overview(), membership);
        let overview = overview?;
        let voters = view
            .groups
            .iter()
            .map(|(&group, info)| (group, info.replicas.iter().map(|voter| voter.node).collect()));
        let failing_sources = view
            .nodes
            .keys()
            .filter_map(|&node| Some((node, self.peers.failing_sources(node)?)));
        Ok(health::assess(&Facts {
            kinds: self
                .replicas
                .kinds()
                .iter()
                .map(|kind| kind.spec().clone())
                .collect(),
            own: self.peers.own(),
            now_ms: SystemClock.now_ms(),
            overview: &overview,
            voters: voters.collect(),
            links: self.peers.links(),
            failing_sources: failing_sources.collect(),
            membership,
            backups: self.backups.status(0).map_err(|error| error.to_string()),
            removal_delay_ms: self.view.removal_clock(SystemClock.now_ms()).delay_ms(),
            expiring: self.expiries.expiring(SystemClock.now_ms()),
        }))
    }

    /// Returns the error for a damaged replica, which has no checksum. Clients don't retry on this error code, because
    /// a retry wouldn't help.
    fn damaged(&self, group: u32, damage: &str) -> ApiError {
        let name = self.replicas.describe(group);
        let own = self.peers.own();
        ApiError::new(
            ErrorCode::NotFound,
            format!("the replica of {name} on node {own} is damaged: {damage}"),
        )
    }

    async fn checksums(&self, wanted: Vec<u32>) -> Result<Vec<GroupChecksum>, ApiError> {
        // Clients of earlier releases request no particular group, and assume that every group in the response is a
        // shard.
        let is_wanted = |group: u32| wanted.contains(&group) || wanted.is_empty() && is_shard(group);
        let mut open = self.replicas.with_successors();
        open.dedup_by_key(|replica| replica.id());
        open.retain(|replica| is_wanted(replica.id()));
        // For the groups that the cluster's status lists, clients detect a missing replica from that status. For all
        // other groups, a missing replica is an error here.
        let view = self.view.get();
        let own = self.peers.own();
        for (&group, info) in view.iter().flat_map(|view| &view.groups) {
            if is_scrubbed(group)
                && is_wanted(group)
                && !self.replicas.is_in_status(group)
                && let Some(voter) = info.on(own)
                && !open.iter().any(|replica| replica.id() == group)
            {
                let what = format!(
                    "node {own} has not opened {}; retry",
                    self.replicas.describe(group)
                );
                return Err(match self.replicas.damage(group, voter) {
                    Some(damage) => self.damaged(group, &damage),
                    None => ApiError::new(ErrorCode::Starting, what),
                });
            }
        }
        // This `Arc` is dropped with the future when the caller goes away, which cancels the checksum.
        let waiting = Arc::new(());
        let mut groups = Vec::new();
        for replica in open {
            let group = replica.id();
            let waiting = Arc::downgrade(&waiting);
            // Known damage is reported at once, without a read. A failed read would make the client retry, and each
            // attempt can take long.
            if let Some(damage) = self
                .replicas
                .damage(group, replica.replica())
                .filter(|_| !is_shard(group))
            {
                return Err(self.damaged(group, &damage));
            }
            let sum = reading(move || replica.checksum(&|| waiting.strong_count() == 0)).await?;
            groups.extend(sum.map(|sum| GroupChecksum {
                group,
                applied_index: sum.applied_index,
                checksum: sum.hash,
                series: sum.series,
                samples: sum.items,
            }));
        }
        Ok(groups)
    }

    async fn transfer_leader(&self, group: u32, to_node: u64) -> Result<(), ApiError> {
        let view = self.view.known()?;
        let to = view.groups.get(&group).and_then(|g| g.on(to_node));
        let to = to.ok_or_else(|| {
            let what = format!("node {to_node} holds no replica of group {group}");
            ApiError::new(ErrorCode::NotFound, what)
        })?;
        let not_leader = |what: String| ApiError::new(ErrorCode::NotLeader, what);
        let local = self
            .local_group(group)
            .ok_or_else(|| not_leader(format!("this node holds no replica of group {group}")))?;
        let transferred = local.transfer_leader(to, TRANSFER_TIMEOUT).await;
        transferred.map_err(|e| not_leader(e.to_string()))
    }

    /// Returns the storage of each shard replica on this node.
    fn storages(&self) -> Vec<Arc<Shard>> {
        let replicas = self.shards.all();
        replicas.iter().map(|r| r.storage().clone()).collect()
    }
}

impl ClusterApi for Administration {
    fn node(&self) -> u64 {
        self.peers.own()
    }

    fn status(&self) -> Result<ClusterStatus, ApiError> {
        let view = self.view.known()?;
        let nodes = self.peers.nodes().into_iter().map(|info| NodeStatus {
            reachable: self.peers.reachable(info.id),
            version: self.peers.release(info.id).map(|r| r.version).unwrap_or_default(),
            id: info.id,
            http: info.http,
            grpc: info.grpc,
            zone: info.zone,
            weight: info.weight,
        });
        let groups = view
            .groups
            .keys()
            .filter(|group| self.replicas.is_in_status(**group));
        let groups = groups.map(|group| self.group_status(&view, *group));
        Ok(ClusterStatus {
            cluster_id: view.cluster_id.clone(),
            ring_epoch: view.ring.epoch(),
            nodes: nodes.collect(),
            groups: groups.collect(),
            format_level: view.level,
            highest_format_level: level::HIGHEST,
        })
    }

    fn overview(&self) -> BoxFuture<'_, Result<Arc<Overview>, ApiError>> {
        async {
            let reports = self.reports.all().await;
            // The status is read after the reports, so that peers that responded count as reachable.
            let mut status = self.status()?;
            for group in status.groups.iter_mut().filter(|group| group.state.is_empty()) {
                let replicas = reports.values().flatten().flat_map(|report| &report.replicas);
                let working = replicas.filter(|replica| replica.group == group.group && replica.has_quorum);
                if let Some(newest) = working.max_by_key(|replica| replica.term) {
                    group.leader_node = newest.leader_node;
                }
            }
            Ok(Arc::new(Overview {
                status,
                slots: self.view.known()?.ring.owned(),
                reports,
            }))
        }
        .boxed()
    }

    fn health(&self) -> BoxFuture<'_, Result<ClusterHealth, ApiError>> {
        self.health().boxed()
    }

    fn check_stop(&self, nodes: BTreeSet<u64>) -> BoxFuture<'_, Result<CheckStopResponse, ApiError>> {
        stop_check::check(&self.reports, &self.meta, nodes).boxed()
    }

    fn checksums(&self, groups: Vec<u32>) -> BoxFuture<'_, Result<Vec<GroupChecksum>, ApiError>> {
        self.checksums(groups).boxed()
    }

    fn head_stats(&self, tenant: Arc<str>, limit: usize) -> BoxFuture<'_, Result<HeadStats, ApiError>> {
        let shards = self.storages();
        reading(move || Ok(cardinality::head_stats(&shards, &tenant, limit))).boxed()
    }

    fn cardinality(&self, tenant: Arc<str>, limit: usize) -> BoxFuture<'_, Result<Cardinality, ApiError>> {
        let shards = self.storages();
        reading(move || cardinality::cardinality(&shards, &tenant, limit).map_err(io::Error::other)).boxed()
    }

    fn transfer_leader(&self, group: u32, to_node: u64) -> BoxFuture<'_, Result<(), ApiError>> {
        self.transfer_leader(group, to_node).boxed()
    }

    fn limits(&self, tenant: Option<&str>) -> Result<LimitsInForce, ApiError> {
        Ok(limits::in_force(&*self.view.known()?, tenant))
    }

    fn set_limits(
        &self,
        changes: LimitChanges,
        record: Change,
    ) -> BoxFuture<'_, Result<LimitsInForce, ApiError>> {
        async move {
            limits::check_local_retentions(&changes, &*self.backups)?;
            limits::set(
                &self.view,
                &self.audit,
                &self.commands,
                self.timeout,
                changes,
                record,
            )
            .await
        }
        .boxed()
    }

    fn finalize(&self) -> BoxFuture<'_, Result<u32, ApiError>> {
        self.level.finalize().boxed()
    }
}

/// Reads storage on a blocking thread.
async fn reading<T: Send + 'static>(
    read: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, ApiError> {
    tokio::task::spawn_blocking(read)
        .await
        .map_err(|_| ApiError::new(ErrorCode::ShuttingDown, "the node is stopping"))?
        .map_err(|e| ApiError::new(ErrorCode::Internal, e.to_string()))
}
