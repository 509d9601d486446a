//! Which replicas of a shard may be read.

use quorate_api::ApiError;
use quorate_cluster::meta::{GroupInfo, Members, NodeState, ReplicaRole};
use quorate_cluster::{Peers, View};
use quorate_proto::ErrorCode;

/// The nodes that may be asked for a shard.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Holders {
    /// The active nodes that answer, with a voter that isn't known to be damaged.
    pub(super) preferred: Vec<u64>,
    /// The draining or silent nodes with a voter, and those whose voter is leaving or damaged. They are asked if no other answers.
    pub(super) fallback: Vec<u64>,
    /// All members of the cluster, with their weights.
    pub(super) weights: Vec<(u64, f64)>,
}

impl Holders {
    pub(crate) fn of(view: &View, shard: u32, peers: &Peers) -> Result<Holders, ApiError> {
        let unplaced = || ApiError::new(ErrorCode::Internal, format!("shard {shard} is not placed"));
        let group = view.groups.get(&shard).ok_or_else(unplaced)?;
        let weights = view.nodes.values().map(|node| (node.id, node.weight));
        let mut holders = Holders::new(group, &view.members, weights.collect());
        let doubtful = holders
            .preferred
            .extract_if(.., |node| view.is_damaged(shard, *node) || peers.is_silent(*node));
        holders.fallback.extend(doubtful);
        Ok(holders)
    }

    pub(super) fn new(group: &GroupInfo, members: &Members, weights: Vec<(u64, f64)>) -> Holders {
        let serving = group.members().filter(|(_, role)| serves(*role));
        let (preferred, fallback) = serving
            .map(|(replica, _)| replica.node)
            .partition(|node| is_preferred(group, members, *node));
        Holders {
            preferred,
            fallback,
            weights,
        }
    }

    /// Takes a node out, because it is being asked.
    pub(super) fn remove(&mut self, node: u64) {
        self.preferred.retain(|other| *other != node);
        self.fallback.retain(|other| *other != node);
    }
}

/// Whether a replica in this role answers reads. One that doesn't vote may still be empty.
pub(crate) fn serves(role: ReplicaRole) -> bool {
    match role {
        ReplicaRole::Voter | ReplicaRole::Leaving => true,
        ReplicaRole::Joining | ReplicaRole::Learner => false,
    }
}

/// Whether `node` is among the first to be asked for a group.
pub(crate) fn is_preferred(group: &GroupInfo, members: &Members, node: u64) -> bool {
    group.on(node).is_some() && members.state(node) == NodeState::Active
}
