//! The commands with which operators drain, remove and change nodes, and set how replicas move.

use std::sync::Arc;

use quorate_api::settings::{MAX_GROUPS_OF_SIGNAL, REBALANCE, REPLICATION_FACTOR, Setting, SettingKind};
use quorate_ring::{MAX_WEIGHT, MIN_WEIGHT};
use serde::{Deserialize, Serialize};

use super::cluster::Cluster;
use super::nodes::{NodeSettings, NodeState};
use super::placement::{META_GROUP, ReplicaRole};
use super::repairs::{self, RepairError, ScrubCommand};
use super::settings::{SettingChange, SettingError};

/// The maximum length of a zone's name. It equals the maximum length of a domain name.
const MAX_ZONE_BYTES: usize = 253;

/// A change of nodes or settings. Variants are stored by position, so new ones must be appended.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum MemberCommand {
    /// Starts to drain or remove nodes, or makes them active again.
    SetState {
        /// The nodes.
        nodes: Vec<u64>,
        /// The new state of the nodes.
        state: NodeState,
    },
    /// Removes a node that is [`NodeState::Removing`] and holds only a learner of the meta group. The planner proposes
    /// this command.
    Remove(u64),
    /// Begins or ends a maintenance window.
    SetMaintenance {
        /// The node.
        node: u64,
        /// The end of the window, in milliseconds since 1970. `None` ends the window now.
        until_ms: Option<i64>,
    },
    /// Overrides what a node's configuration says. `None` leaves a value as it is.
    SetNode {
        /// The node.
        node: u64,
        /// The node's new zone.
        zone: Option<String>,
        /// The node's new weight.
        weight: Option<f64>,
    },
    /// Changes settings of the cluster.
    Set(Vec<SettingChange>),
    /// Requests a scrub, records the result of a scrub, or begins a repair.
    Scrub(ScrubCommand),
}

/// Why a [`MemberCommand`] is refused.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub(super) enum MemberError {
    #[error("node {0} is not a member; `quorate cluster status` lists the members")]
    Unknown(u64),
    #[error(transparent)]
    Repair(#[from] RepairError),
    #[error("no active node would be left; add a node first")]
    LastNode,
    #[error("node {0} isn't being removed, or still holds replicas")]
    NotRemovable(u64),
    #[error("weight {0} is out of range; use a number from {MIN_WEIGHT} to {MAX_WEIGHT}")]
    Weight(f64),
    #[error("the zone is too long or has control characters; use a name of at most {MAX_ZONE_BYTES} bytes")]
    Zone,
    #[error(transparent)]
    Setting(#[from] SettingError),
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
        MemberCommand::Scrub(command) => repairs::apply(cluster, command)?,
        MemberCommand::Remove(node) => remove(cluster, node)?,
        MemberCommand::SetMaintenance { node, until_ms } => {
            settings_of(cluster, node)?.maintenance_until_ms = until_ms;
        }
        MemberCommand::SetNode { node, zone, weight } => {
            check_node(zone.as_deref(), weight)?;
            let settings = settings_of(cluster, node)?;
            settings.zone = zone.or(settings.zone.take());
            settings.weight = weight.or(settings.weight);
            if let Some(info) = cluster.nodes.get_mut(&node) {
                *info = cluster.members.overridden(info.clone());
            }
            Arc::make_mut(&mut cluster.members).balance_requested = true;
        }
        MemberCommand::Set(changes) => set(cluster, &changes)?,
    }
    Ok(())
}

fn check_node(zone: Option<&str>, weight: Option<f64>) -> Result<(), MemberError> {
    if zone.is_some_and(|zone| zone.len() > MAX_ZONE_BYTES || zone.contains(char::is_control)) {
        return Err(MemberError::Zone);
    }
    // This check also refuses NaN, which no range contains.
    match weight.filter(|weight| !(MIN_WEIGHT..=MAX_WEIGHT).contains(weight)) {
        Some(weight) => Err(MemberError::Weight(weight)),
        None => Ok(()),
    }
}

fn settings_of(cluster: &mut Cluster, node: u64) -> Result<&mut NodeSettings, MemberError> {
    if cluster.nodes.contains_key(&node) {
        Ok(Arc::make_mut(&mut cluster.members).nodes.entry(node).or_default())
    } else {
        Err(MemberError::Unknown(node))
    }
}

fn set(cluster: &mut Cluster, changes: &[SettingChange]) -> Result<(), SettingError> {
    let settings = changes.iter().map(|change| change.check(cluster.level));
    let settings = settings.collect::<Result<Vec<_>, _>>()?;
    for (setting, change) in settings.iter().zip(changes) {
        let now = cluster.setting(setting);
        if matches!(setting.kind, SettingKind::Groups(_)) && change.value < now {
            return Err(SettingError::Lowered(setting.name, change.value, now));
        }
    }
    let members = Arc::make_mut(&mut cluster.members);
    for (setting, &SettingChange { value, .. }) in settings.into_iter().zip(changes) {
        if setting.id == REPLICATION_FACTOR.id {
            cluster.replication_factor = value as u32;
        } else {
            members.settings.set(setting, value);
        }
        members.balance_requested |= setting.id == REBALANCE.id && value != 0;
    }
    Ok(())
}

impl Cluster {
    /// The value of any setting.
    pub fn setting(&self, setting: &Setting) -> u64 {
        if setting.id == REPLICATION_FACTOR.id {
            return self.replication_factor.into();
        }
        let stored = self.members.settings.get(setting);
        match setting.kind {
            // Report the number of existing groups if it exceeds the stored setting. That can happen because groups are
            // also added when the first record arrives, which doesn't change the setting.
            SettingKind::Groups(first) => {
                stored.max(self.groups.range(first..first + MAX_GROUPS_OF_SIGNAL).count() as u64)
            }
            _ => stored,
        }
    }

    /// Whether `node` is being removed, and holds nothing but a learner of the meta group.
    pub fn is_removable(&self, node: u64) -> bool {
        self.members.state(node) == NodeState::Removing
            && self.groups.iter().all(|(&group, info)| {
                let held = info.held_by(node);
                held.is_none_or(|(_, role)| (group, role) == (META_GROUP, ReplicaRole::Learner))
            })
    }
}

fn remove(cluster: &mut Cluster, node: u64) -> Result<(), MemberError> {
    if cluster.members.removed.contains(&node) {
        return Ok(());
    }
    if !cluster.is_removable(node) {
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

#[cfg(test)]
mod tests {
    use quorate_api::settings::{REPLACE_AFTER, SCRUB_INTERVAL, TRANSFER_RATE};

    use super::*;
    use crate::level;
    use crate::meta::test_cluster;

    fn cluster() -> Cluster {
        Cluster {
            level: level::MEMBERS,
            ..test_cluster()
        }
    }

    fn set_state(nodes: &[u64], state: NodeState) -> MemberCommand {
        let nodes = nodes.to_vec();
        MemberCommand::SetState { nodes, state }
    }

    fn set_node(node: u64, zone: Option<&str>, weight: Option<f64>) -> MemberCommand {
        let zone = zone.map(str::to_owned);
        MemberCommand::SetNode { node, zone, weight }
    }

    #[test]
    fn a_refused_command_changes_nothing() {
        let after_a_good_one = |setting, value| {
            MemberCommand::Set(vec![
                SettingChange::new(&REBALANCE, 0),
                SettingChange::new(&setting, value),
            ])
        };
        for (command, why) in [
            (set_state(&[1, 9], NodeState::Draining), "node 9 is not a member"),
            (set_state(&[1, 2, 3], NodeState::Removing), "no active node"),
            (MemberCommand::Remove(1), "isn't being removed"),
            (set_node(9, None, Some(1.0)), "node 9 is not a member"),
            (set_node(1, Some("a"), Some(0.0)), "weight 0 is out of range"),
            (set_node(1, None, Some(f64::NAN)), "weight NaN is out of range"),
            (set_node(1, Some(&"z".repeat(254)), Some(2.0)), "253 bytes"),
            (set_node(1, Some("a\nb"), None), "control characters"),
            (after_a_good_one(REPLICATION_FACTOR, 0), "use 1 to 7"),
            (after_a_good_one(REPLICATION_FACTOR, 8), "use 1 to 7"),
            (after_a_good_one(REPLACE_AFTER, 999), "at least 1s"),
            (after_a_good_one(TRANSFER_RATE, 50), "at least 10KB"),
            (after_a_good_one(SCRUB_INTERVAL, 999), "scrub_interval of 999 ms"),
        ] {
            let mut changed = cluster();
            let error = apply(&mut changed, command).unwrap_err().to_string();
            assert!(error.contains(why), "{error}");
            assert_eq!(changed, cluster(), "{error}");
        }
    }

    #[test]
    fn zone_and_weight_are_set_one_at_a_time_and_outlast_an_announcement() {
        let mut cluster = cluster();
        let announced = cluster.nodes[&2].clone();
        apply(&mut cluster, set_node(2, Some("b"), None)).unwrap();
        apply(&mut cluster, set_node(2, None, Some(2.5))).unwrap();
        let node = &cluster.nodes[&2];
        assert_eq!((node.zone.as_str(), node.weight), ("b", 2.5));
        assert_eq!(cluster.members.overridden(announced), *node);
        assert!(cluster.members.balance_requested);
    }

    #[test]
    fn a_node_is_removed_only_when_it_is_empty_and_then_for_good() {
        let mut cluster = cluster();
        apply(&mut cluster, set_state(&[3], NodeState::Removing)).unwrap();
        let remove = |cluster: &mut Cluster| apply(cluster, MemberCommand::Remove(3));
        for group in [META_GROUP, 1] {
            assert_eq!(remove(&mut cluster), Err(MemberError::NotRemovable(3)));
            let info = cluster.groups.get_mut(&group).unwrap();
            info.learners = info.replicas.split_off(2);
        }
        assert_eq!(remove(&mut cluster), Err(MemberError::NotRemovable(3)));
        cluster.groups.get_mut(&1).unwrap().learners.clear();
        assert_eq!((remove(&mut cluster), remove(&mut cluster)), (Ok(()), Ok(())));
        assert!(cluster.members.removed.contains(&3) && cluster.groups[&META_GROUP].learners.is_empty());
        let back = apply(&mut cluster, set_state(&[3], NodeState::Active));
        assert_eq!(back, Err(MemberError::Unknown(3)));
    }
}
