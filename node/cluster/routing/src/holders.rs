//! Lists the replicas of a group that may be read, in order of preference.

use quorate_api::ApiError;
use quorate_cluster::meta::{GroupInfo, Members, NodeState, ReplicaRole};
use quorate_cluster::{Peers, View};
use quorate_proto::ErrorCode;

/// The nodes that may be asked to read a group, in lists of decreasing preference. A list is used only if no node of an
/// earlier list responds.
#[derive(Debug, Clone, PartialEq)]
pub struct Holders {
    /// The active nodes with a voter.
    pub(super) preferred: Vec<u64>,
    /// The draining nodes with a voter, and those whose voter is leaving.
    fallback: Vec<u64>,
    /// The nodes to which this node's link is down, relayed or slow.
    distant: Vec<u64>,
    /// The unreachable nodes, and those whose replica is damaged.
    doubtful: Vec<u64>,
    /// All members of the cluster, with their weights.
    pub(super) weights: Vec<(u64, f64)>,
}

impl Holders {
    /// Returns the nodes that hold a replica of group `id`, as this node sees them now.
    pub fn of(view: &View, id: u32, peers: &Peers) -> Result<Holders, ApiError> {
        let unplaced = || ApiError::new(ErrorCode::Internal, format!("group {id} is not placed"));
        let group = view.groups.get(&id).ok_or_else(unplaced)?;
        let weights = view.nodes.values().map(|node| (node.id, node.weight));
        let is_doubtful = |node| view.is_damaged(id, node) || peers.is_unresponsive(node);
        let holders = Holders::new(group, &view.members, weights.collect());
        Ok(holders.demote(|node| peers.is_distant(node), is_doubtful))
    }

    pub(super) fn new(group: &GroupInfo, members: &Members, weights: Vec<(u64, f64)>) -> Holders {
        let serving = group.members().filter(|(_, role)| serves(*role));
        let (preferred, fallback) = serving
            .map(|(replica, _)| replica.node)
            .partition(|node| is_preferred(group, members, *node));
        Holders {
            preferred,
            fallback,
            distant: Vec::new(),
            doubtful: Vec::new(),
            weights,
        }
    }

    pub(super) fn demote(
        mut self,
        is_distant: impl Fn(u64) -> bool,
        is_doubtful: impl Fn(u64) -> bool,
    ) -> Holders {
        for nodes in [&mut self.preferred, &mut self.fallback] {
            self.doubtful
                .extend(nodes.extract_if(.., |node| is_doubtful(*node)));
            self.distant
                .extend(nodes.extract_if(.., |node| is_distant(*node)));
        }
        self
    }

    /// Returns the first list that isn't empty, from which the next node is chosen.
    pub(super) fn best(&self) -> &[u64] {
        let lists = [&self.preferred, &self.fallback, &self.distant];
        lists
            .into_iter()
            .find(|nodes| !nodes.is_empty())
            .unwrap_or(&self.doubtful)
    }

    /// Keeps only the nodes for which `keep` is true.
    pub fn retain(&mut self, keep: impl Fn(u64) -> bool) {
        for nodes in [
            &mut self.preferred,
            &mut self.fallback,
            &mut self.distant,
            &mut self.doubtful,
        ] {
            nodes.retain(|node| keep(*node));
        }
    }

    /// Removes a node from all lists. Call this when the node is asked, so that it isn't chosen again.
    pub fn remove(&mut self, node: u64) {
        self.retain(|other| other != node);
    }
}

/// Whether a replica in this role answers reads. A replica that doesn't vote answers none, because it may still be
/// empty.
pub fn serves(role: ReplicaRole) -> bool {
    match role {
        ReplicaRole::Voter | ReplicaRole::Leaving => true,
        ReplicaRole::Joining | ReplicaRole::Learner => false,
    }
}

/// Whether `node` belongs in `Holders::preferred` for a group: it is active and holds a voter.
pub fn is_preferred(group: &GroupInfo, members: &Members, node: u64) -> bool {
    group.on(node).is_some() && members.state(node) == NodeState::Active
}
