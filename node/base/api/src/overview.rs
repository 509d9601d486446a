//! The report that each node contributes to the overview of the cluster.

use quorate_proto::WRITES_ARE_REFUSED;
use quorate_proto::v1::ArchiveReads;
use schemars::JsonSchema;
use serde::Serialize;

use crate::shortage::Shortage;

/// Why there is no report of a node.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoReport {
    /// The node is running, but its version doesn't support reports.
    #[error("it runs an older version, which doesn't report its state")]
    OlderVersion,
    /// The request has failed, for this reason.
    #[error("{0}")]
    Failed(String),
}

/// A node's report of its own state.
#[derive(Debug, Clone, Default, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeReport {
    /// The reasons why the node is not ready; empty if it is ready.
    pub waits_for: Vec<String>,
    /// The processor time that the node has used, in seconds.
    pub cpu_seconds: f64,
    /// Resident memory.
    pub resident_bytes: u64,
    /// The resident memory above which the node has no room for writes.
    pub memory_budget_bytes: u64,
    /// The free space on the file system that holds the node's data.
    pub free_disk_bytes: u64,
    /// The size of that file system.
    pub disk_bytes: u64,
    /// The free space below which the node has no room for writes.
    pub disk_reserve_bytes: u64,
    /// How far the node's clock is ahead of the cluster's median, in milliseconds.
    pub clock_skew_ms: i64,
    /// The node's replicas of all groups. Older versions report only the replicas of the meta group and the shards.
    #[serde(skip)]
    pub replicas: Vec<ReplicaReport>,
    /// Statistics of the node's reads from the archive. `None` if the cluster doesn't use the archive.
    #[serde(skip)]
    pub archive_reads: Option<ArchiveReads>,
    /// The reason why the node has no room for more data. `None` if it has room.
    #[serde(skip)]
    pub shortage: Option<Shortage>,
    /// The memory that tenants use in the rules group. The list is empty except on the leader of that group.
    #[serde(skip)]
    pub pools: Vec<PoolReport>,
}

impl NodeReport {
    /// Whether the node isn't ready because a shard has no room.
    pub fn says_writes_are_refused(&self) -> bool {
        let mut reasons = self.waits_for.iter();
        reasons.any(|reason| reason.starts_with(WRITES_ARE_REFUSED))
    }
}

/// The memory that all tenants share for one kind of state in the rules group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PoolReport {
    /// The kind of state, such as `silences`.
    pub kind: String,
    /// The memory that all tenants together may use.
    pub total_bytes: u64,
    /// The memory that all tenants together use now.
    pub used_bytes: u64,
    /// The tenants that use the most memory, in descending order.
    pub holders: Vec<HolderReport>,
}

/// One tenant's use of a [pool](PoolReport).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HolderReport {
    /// The tenant's name.
    pub tenant: String,
    /// The memory that the tenant uses.
    pub bytes: u64,
    /// The memory that the tenant may use, given what the other tenants use at the moment.
    pub limit_bytes: u64,
}

/// A node's report of one of its replicas.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaReport {
    /// The id of the replica's group.
    #[serde(skip)]
    pub group: u32,
    /// The replica's Raft role, such as `leader` or `follower`.
    pub state: String,
    /// Whether the replica knows a leader, which may be itself, and that leader has a quorum.
    pub has_quorum: bool,
    /// Whether the replica is not a voter in the committed membership, or a change of the voters is in progress.
    #[serde(skip)]
    pub lacks_vote: bool,
    /// The replica's Raft term.
    pub term: u64,
    /// The node that leads the group, as far as the replica knows.
    pub leader_node: Option<u64>,
    /// The index of the last entry in the replica's log.
    pub last_log_index: u64,
    /// The index of the last entry that the replica knows to be committed.
    pub committed_index: u64,
    /// The index of the last entry that the replica has applied.
    pub applied_index: u64,
    /// The index of the last entry whose effect the replica has flushed.
    pub flushed_index: u64,
    /// The number of series in the replica.
    pub series: u64,
}
