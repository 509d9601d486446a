//! The nodes of a cluster, and what operators have decided about them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::invitations::Invitations;
use super::scrubs::Scrubs;
use super::settings::ClusterSettings;

/// A node as its peers know it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct NodeInfo {
    /// The id of the node. Ids are never reused.
    pub id: u64,
    /// `host:port` that peers and clients dial.
    pub grpc: String,
    /// `host:port` of the HTTP frontend.
    pub http: String,
    /// The node's zone. The replicas of a shard are placed in distinct zones where possible.
    pub zone: String,
    /// The node's share of shards and leaders, relative to the weights of the other nodes.
    pub weight: f64,
}

/// Whether a node should hold replicas. Variants are stored by position, so new ones must be appended.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeState {
    /// The node holds its share of the replicas.
    #[default]
    Active,
    /// The node's replicas move to other nodes, and it stays a member.
    Draining,
    /// The node's replicas move to other nodes, and then it is removed.
    Removing,
}

/// What an operator has decided about one node.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct NodeSettings {
    /// Whether the node should hold replicas.
    pub state: NodeState,
    /// The end of the node's maintenance window, in milliseconds since 1970. Until then, its replicas aren't rebuilt
    /// elsewhere when it is down.
    pub maintenance_until_ms: Option<i64>,
    /// Takes precedence over the zone in the node's configuration.
    pub zone: Option<String>,
    /// Takes precedence over the weight in the node's configuration.
    pub weight: Option<f64>,
}

/// What the meta state knows of the nodes apart from their [`NodeInfo`].
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Members {
    /// The settings by node. A node without an entry has the defaults.
    pub nodes: BTreeMap<u64, NodeSettings>,
    /// The nodes that were removed. Their calls are refused.
    pub removed: BTreeSet<u64>,
    /// How replicas are moved.
    pub settings: ClusterSettings,
    /// Whether an operator has asked for a rebalance. Without that, a cluster that hasn't changed since its bootstrap
    /// isn't rebalanced.
    pub balance_requested: bool,
    /// The id of the last move that was begun.
    pub last_move: u64,
    /// The invitations with which nodes join.
    pub invitations: Invitations,
    /// The scrubs and the damage of replicas.
    pub scrubs: Scrubs,
}

impl Members {
    /// Whether a node should hold replicas.
    pub fn state(&self, node: u64) -> NodeState {
        self.nodes.get(&node).map(|node| node.state).unwrap_or_default()
    }

    /// Whether a node is in a maintenance window at `now_ms`.
    pub fn is_in_maintenance(&self, node: u64, now_ms: i64) -> bool {
        let until = self.nodes.get(&node).and_then(|node| node.maintenance_until_ms);
        until.is_some_and(|until| now_ms < until)
    }

    /// Returns `node` as it announces itself, but with the zone and weight that an operator has set.
    pub fn overridden(&self, mut node: NodeInfo) -> NodeInfo {
        if let Some(settings) = self.nodes.get(&node.id) {
            node.zone = settings.zone.clone().unwrap_or(node.zone);
            node.weight = settings.weight.unwrap_or(node.weight);
        }
        node
    }
}
