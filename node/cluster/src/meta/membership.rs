//! The commands with which operators drain, remove and change nodes, and set how replicas move.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::cluster::Cluster;
use super::nodes::{ClusterSettings, NodeSettings, NodeState};
use super::placement::{META_GROUP, ReplicaRole};

/// A change of nodes or settings. Stored by position: append only.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum MemberCommand {
    /// Drains nodes, has them removed, or makes them active again.
    SetState {
        /// The nodes.
        nodes: Vec<u64>,
        /// Their new state.
        state: NodeState,
    },
    /// Removes a node that is [`NodeState::Removing`] and holds only a learner of the meta group. The planner proposes it.
    Remove(u64),
    /// Begins or ends a maintenance window.
    SetMaintenance {
        /// The node.
        node: u64,
        /// The end, in milliseconds since 1970. `None` ends it now.
        until_ms: Option<i64>,
    },
    /// Overrides what a node's configuration says. `None` leaves a value as it is.
    SetNode {
        /// The node.
        node: u64,
        /// Its zone.
        zone: Option<String>,
        /// Its weight.
        weight: Option<f64>,
    },
    /// Changes settings of the cluster.
    Set(Vec<Setting>),
}

/// A setting with its new value, see [`ClusterSettings`]. Stored by position: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Setting {
    /// The number of voters that a group gets, as far as there are nodes.
    ReplicationFactor(u32),
    /// [`ClusterSettings::replace_after_ms`]
    ReplaceAfterMs(u64),
    /// [`ClusterSettings::rebalance`]
    Rebalance(bool),
}

/// Why a [`MemberCommand`] is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum MemberError {
    #[error("node {0} is not a member; `quorate cluster status` lists the members")]
    Unknown(u64),
    #[error("no active node would be left; add a node first")]
    LastNode,
    #[error("node {0} isn't being removed, or still holds replicas")]
    NotRemovable(u64),
}

/// Applies a command. After an error, nothing has changed.
pub(super) fn apply(cluster: &mut Cluster, command: MemberCommand) -> Result<(), MemberError> {
    match command {
        MemberCommand::SetState { nodes, state } => {
            if let Some(&node) = nodes.iter().find(|node| !cluster.nodes.contains_key(node)) {
                return Err(MemberError::Unknown(node));
            }
            let stays =
                |node: &u64| !nodes.contains(node) && cluster.members.state(*node) == NodeState::Active;
            if state != NodeState::Active && !cluster.nodes.keys().any(stays) {
                return Err(MemberError::LastNode);
            }
            for node in nodes {
                settings_of(cluster, node)?.state = state;
            }
        }
        MemberCommand::Remove(node) => remove(cluster, node)?,
        MemberCommand::SetMaintenance { node, until_ms } => {
            settings_of(cluster, node)?.maintenance_until_ms = until_ms;
        }
        MemberCommand::SetNode { node, zone, weight } => {
            let settings = settings_of(cluster, node)?;
            settings.zone = zone.or(settings.zone.take());
            settings.weight = weight.or(settings.weight);
            if let Some(info) = cluster.nodes.get_mut(&node) {
                *info = cluster.members.overridden(info.clone());
            }
        }
        MemberCommand::Set(settings) => settings.into_iter().for_each(|setting| set(cluster, setting)),
    }
    Ok(())
}

fn settings_of(cluster: &mut Cluster, node: u64) -> Result<&mut NodeSettings, MemberError> {
    match cluster.nodes.contains_key(&node) {
        true => Ok(Arc::make_mut(&mut cluster.members).nodes.entry(node).or_default()),
        false => Err(MemberError::Unknown(node)),
    }
}

fn set(cluster: &mut Cluster, setting: Setting) {
    let settings: &mut ClusterSettings = &mut Arc::make_mut(&mut cluster.members).settings;
    match setting {
        Setting::ReplicationFactor(factor) => cluster.replication_factor = factor,
        Setting::ReplaceAfterMs(ms) => settings.replace_after_ms = ms,
        Setting::Rebalance(enabled) => settings.rebalance = enabled,
    }
}

fn remove(cluster: &mut Cluster, node: u64) -> Result<(), MemberError> {
    if cluster.members.removed.contains(&node) {
        return Ok(());
    }
    let holds_replicas = cluster
        .groups
        .iter()
        .any(|(&group, info)| match info.held_by(node) {
            None => false,
            Some((_, role)) => (group, role) != (META_GROUP, ReplicaRole::Learner),
        });
    if holds_replicas || cluster.members.state(node) != NodeState::Removing {
        return Err(MemberError::NotRemovable(node));
    }
    if let Some(meta) = cluster.groups.get_mut(&META_GROUP) {
        meta.learners.retain(|learner| learner.node != node);
    }
    cluster.nodes.remove(&node);
    cluster.joins.remove(&node);
    let members = Arc::make_mut(&mut cluster.members);
    members.nodes.remove(&node);
    members.removed.insert(node);
    Ok(())
}
