//! The survey, in which a surviving node reports its replicas and its view of the cluster.

use std::collections::{BTreeMap, BTreeSet};

use quorate_backup_store::BackupId;
use quorate_cluster::NodeInfo;
use quorate_cluster::meta::Cluster;
use quorate_raft_log::{GroupId, LogPosition, ReplicaId};
use serde::{Deserialize, Serialize};

use super::plan::Plan;
use crate::restore::restored_backup;

pub(super) const MAGIC: &[u8; 4] = b"QSUR";

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Survey {
    pub(super) node: u64,
    pub(super) cluster_id: String,
    pub(super) origin: String,
    /// The other members that answer this node and have data.
    pub(super) reachable: BTreeSet<u64>,
    /// The placement that the node knows. `None` while its meta replica is empty.
    pub(super) placement: Option<Placement>,
    pub(super) replicas: Vec<ReplicaSurvey>,
    /// The last plan that the node has applied.
    pub(super) applied: Option<Plan>,
}

/// An excerpt of the meta state.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Placement {
    /// The index of the last entry in the meta state.
    pub(super) index: u64,
    pub(super) level: u32,
    pub(super) nodes: BTreeMap<u64, NodeInfo>,
    pub(super) removed: BTreeSet<u64>,
    pub(super) groups: BTreeSet<GroupId>,
    pub(super) replication_factor: u32,
    pub(super) next_replica: ReplicaId,
    /// The backup that the cluster was restored from.
    pub(super) restored: Option<BackupId>,
}

impl Placement {
    pub(super) fn of(index: u64, cluster: &Cluster) -> Placement {
        Placement {
            index,
            level: cluster.level,
            nodes: cluster.nodes.clone(),
            removed: cluster.members.removed.clone(),
            groups: cluster.groups.keys().copied().collect(),
            replication_factor: cluster.replication_factor,
            next_replica: cluster.next_replica,
            restored: restored_backup(&cluster.documents),
        }
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct ReplicaSurvey {
    pub(super) group: GroupId,
    pub(super) replica: ReplicaId,
    /// The newest entry in the replica's log.
    pub(super) last: Option<LogPosition>,
    /// The voters according to the replica's log: one set, or two during a change.
    pub(super) voters: Vec<Vec<ReplicaId>>,
    /// For a shard, the time of the last entry that the replica has applied, in Unix milliseconds.
    pub(super) time_ms: Option<i64>,
    /// Whether some of the replica's rows are known to be unreadable.
    pub(super) is_damaged: bool,
}
