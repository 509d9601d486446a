//! What each node adds to the overview of the cluster.

use quorate_proto::WRITES_ARE_REFUSED;
use quorate_proto::v1::ArchiveReads;
use schemars::JsonSchema;
use serde::Serialize;

use crate::shortage::Shortage;

/// Why there is no report of a node.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoReport {
    /// The node is running, but its version has no reports.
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
    /// The reasons why it is not ready; empty if it is ready.
    pub waits_for: Vec<String>,
    /// Processor time that it has used, in seconds.
    pub cpu_seconds: f64,
    /// Resident memory.
    pub resident_bytes: u64,
    /// Resident memory above which it has no room for writes.
    pub memory_budget_bytes: u64,
    /// Free space where its data is.
    pub free_disk_bytes: u64,
    /// The size of that file system.
    pub disk_bytes: u64,
    /// Free space below which it has no room for writes.
    pub disk_reserve_bytes: u64,
    /// How far its clock is ahead of the cluster's median, in milliseconds.
    pub clock_skew_ms: i64,
    /// Its replicas of all groups. Older versions report only those of the meta group and the shards.
    #[serde(skip)]
    pub replicas: Vec<ReplicaReport>,
    /// What it has read from the archive. `None` if the cluster doesn't use it.
    #[serde(skip)]
    pub archive_reads: Option<ArchiveReads>,
    /// Why it has no room for more data, if it has none.
    #[serde(skip)]
    pub shortage: Option<Shortage>,
    /// What tenants hold in the rules group. Only the leader of that group has any.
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
    /// What all tenants may hold.
    pub total_bytes: u64,
    /// What they do hold.
    pub used_bytes: u64,
    /// The tenants that hold the most, in descending order.
    pub holders: Vec<HolderReport>,
}

/// What one tenant holds of a [pool](PoolReport).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HolderReport {
    /// Its name.
    pub tenant: String,
    /// What it holds.
    pub bytes: u64,
    /// What it may hold, beside what the other tenants hold at the moment.
    pub limit_bytes: u64,
}

/// A node's report of one of its replicas.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaReport {
    /// The id of its group.
    #[serde(skip)]
    pub group: u32,
    /// Its Raft role: `leader`, `follower`.
    pub state: String,
    /// Whether a majority follows it, or the leader that it knows.
    pub has_quorum: bool,
    /// Whether it is no voter of a committed membership, or the voters are changing.
    #[serde(skip)]
    pub lacks_vote: bool,
    /// Its term.
    pub term: u64,
    /// The node that leads, as far as it knows.
    pub leader_node: Option<u64>,
    /// The last entry in its log.
    pub last_log_index: u64,
    /// The last entry that it knows to be committed.
    pub committed_index: u64,
    /// The last entry that it has applied.
    pub applied_index: u64,
    /// The last entry whose effect it has flushed.
    pub flushed_index: u64,
    /// Its series.
    pub series: u64,
}
