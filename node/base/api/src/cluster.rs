//! Administration of the cluster: its status, its limits and its leaders.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::BoxFuture;
use quorate_proto::v1::{CheckStopResponse, ClusterHealth};

use crate::{ApiError, Cardinality, HeadStats, Limit, NoReport, NodeReport};

/// The cluster's status as this node sees it, together with each node's report of its own state.
#[derive(Debug, Clone, PartialEq)]
pub struct Overview {
    /// The status as this node sees it.
    pub status: ClusterStatus,
    /// The number of ring slots that each shard owns.
    pub slots: BTreeMap<u32, usize>,
    /// The report of each node, or the reason why there is none, keyed by the node's id.
    pub reports: BTreeMap<u64, Result<NodeReport, NoReport>>,
}

/// The cluster, as this node sees it.
#[derive(Debug, Clone, PartialEq)]
pub struct ClusterStatus {
    /// The id that the cluster got when it was bootstrapped.
    pub cluster_id: String,
    /// The epoch of the ring.
    pub ring_epoch: u64,
    /// Every node.
    pub nodes: Vec<NodeStatus>,
    /// Every group, the meta group first.
    pub groups: Vec<GroupStatus>,
    /// The format level at which nodes write.
    pub format_level: u32,
    /// The highest format level that this node knows. It is higher than `format_level` until an upgrade is finalized.
    pub highest_format_level: u32,
}

/// A node.
#[derive(Debug, Clone, PartialEq)]
pub struct NodeStatus {
    /// The node's id.
    pub id: u64,
    /// The address at which the node serves HTTP.
    pub http: String,
    /// The address at which the node serves gRPC.
    pub grpc: String,
    /// The node's zone, or empty if it has none.
    pub zone: String,
    /// The node's share of the load, relative to the weights of the other nodes.
    pub weight: f64,
    /// Whether the node has recently responded to the local node.
    pub reachable: bool,
    /// The version that the node runs, or empty if that is unknown.
    pub version: String,
}

/// A Raft group. The fields about the local replica are 0 if this node has no replica of it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GroupStatus {
    /// The group's id. 0 is the meta group, and shards are numbered from 1.
    pub group: u32,
    /// The replicas that the placement names.
    pub replicas: Vec<ReplicaStatus>,
    /// The node that leads, if it is known.
    pub leader_node: Option<u64>,
    /// The term of the local replica.
    pub term: u64,
    /// The last entry in the log of the local replica.
    pub last_log_index: u64,
    /// The last entry that the local replica knows to be committed.
    pub committed_index: u64,
    /// The last entry that the local replica has applied.
    pub applied_index: u64,
    /// The last entry whose effect the local replica has flushed.
    pub flushed_index: u64,
    /// The number of series in the local replica.
    pub series: u64,
    /// The Raft role of the local replica, such as `leader` or `follower`.
    pub state: String,
}

/// A replica of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicaStatus {
    /// The replica's id.
    pub replica: u64,
    /// The node that holds the replica.
    pub node: u64,
    /// Whether the replica is a voter.
    pub voter: bool,
}

/// The checksum of a replica on this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GroupChecksum {
    /// The shard or span group.
    pub group: u32,
    /// The last entry that the replica had applied.
    pub applied_index: u64,
    /// The checksum over tenants, labels, timestamps and the bits of values, or over spans.
    pub checksum: u64,
    /// The number of series.
    pub series: u64,
    /// The number of samples, or of spans for a span group.
    pub samples: u64,
}

/// The limits in force.
#[derive(Debug, Clone)]
pub struct LimitsInForce {
    /// The value of each limit in [`LIMITS`](crate::LIMITS).
    pub limits: Vec<LimitValue>,
    /// Tenants that have limits of their own.
    pub tenants: Vec<String>,
}

/// A limit and its value.
#[derive(Debug, Clone, Copy)]
pub struct LimitValue {
    /// The limit.
    pub limit: &'static Limit,
    /// The value in force.
    pub value: u64,
    /// Whether the value is the tenant's own override, rather than the value for all tenants.
    pub own: bool,
}

/// Changes of limits: all of them are made, or none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LimitChanges {
    /// The tenant whose limits change. `None` changes the limits of all tenants that don't override them.
    pub tenant: Option<String>,
    /// The names of the limits, with their new values. `None` removes the tenant's override.
    pub changes: Vec<(String, Option<u64>)>,
}

/// Reports the status of the cluster, and administers it.
pub trait ClusterApi: Send + Sync {
    /// The id of this node.
    fn node(&self) -> u64;
    /// The status of the cluster.
    fn status(&self) -> Result<ClusterStatus, ApiError>;
    /// Returns the status with a recent report of every node. A node that doesn't answer in time is listed with an
    /// error.
    fn overview(&self) -> BoxFuture<'_, Result<Arc<Overview>, ApiError>>;
    /// Returns the cluster's problems. This needs no quorum.
    fn health(&self) -> BoxFuture<'_, Result<ClusterHealth, ApiError>>;
    /// Whether these nodes can be stopped together now.
    fn check_stop(&self, nodes: BTreeSet<u64>) -> BoxFuture<'_, Result<CheckStopResponse, ApiError>>;
    /// Computes the checksums of the local replicas of these shards and span groups, or of all shards if none is named.
    fn checksums(&self, groups: Vec<u32>) -> BoxFuture<'_, Result<Vec<GroupChecksum>, ApiError>>;
    /// Returns statistics of a tenant's series, in lists of at most `limit` entries. Scans every series on this node.
    fn head_stats(&self, tenant: Arc<str>, limit: usize) -> BoxFuture<'_, Result<HeadStats, ApiError>>;
    /// Like `head_stats`, but also reports series churn and the use of memory and disk. It reads flushed chunks, so it
    /// takes seconds.
    fn cardinality(&self, tenant: Arc<str>, limit: usize) -> BoxFuture<'_, Result<Cardinality, ApiError>>;
    /// Transfers the leadership of a group to a node. Fails with
    /// [`ErrorCode::NotLeader`](quorate_proto::ErrorCode::NotLeader) if this node doesn't lead the group now.
    fn transfer_leader(&self, group: u32, to_node: u64) -> BoxFuture<'_, Result<(), ApiError>>;
    /// Returns the limits in force for all tenants, or for one.
    fn limits(&self, tenant: Option<&str>) -> Result<LimitsInForce, ApiError>;
    /// Changes limits, and returns the limits that are then in force. Completes when every shard has applied them.
    fn set_limits(
        &self,
        changes: LimitChanges,
        record: crate::Change,
    ) -> BoxFuture<'_, Result<LimitsInForce, ApiError>>;
    /// Lets nodes write the newest formats that all of them support, and returns the new format level. This can't be
    /// undone.
    fn finalize(&self) -> BoxFuture<'_, Result<u32, ApiError>>;
}
