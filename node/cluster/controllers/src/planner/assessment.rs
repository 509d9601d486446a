//! Computes the plan from the meta group's state and a *survey*, which is the collected reports of the nodes.

use std::collections::{BTreeMap, BTreeSet};

use quorate_api::settings::REBALANCE;
use quorate_cluster::meta::{
    Cluster, GroupInfo, META_GROUP, MoveStep, NodeState, ReplicaInfo, is_record_group, is_shard,
};
use quorate_raft_log::GroupId;
use quorate_ring::planner::{self as ring, GroupKind, Health, Plan, Reason};
use quorate_ring::{MAX_WEIGHT, MIN_WEIGHT, RingError};

use super::healing::{Healing, HealingBlocked, judge};
use super::stalls::is_given_up;
use super::survey::Survey;

/// The changes that a cluster needs, with the state and the survey from which they were derived.
pub(super) struct Assessment<'a> {
    pub cluster: &'a Cluster,
    pub survey: &'a Survey,
    /// What happens to the replicas of each active node that is down, by node id.
    pub healing: BTreeMap<u64, Healing>,
    pub plan: Plan,
}

impl<'a> Assessment<'a> {
    /// Decides which nodes are *lost*, which means that their replicas are rebuilt elsewhere, and plans the moves.
    /// `now_ms` is the Unix time, which is needed for maintenance windows.
    pub(super) fn new(cluster: &'a Cluster, survey: &'a Survey, now_ms: i64) -> Result<Self, RingError> {
        let is_active = |node| cluster.members.state(node) == NodeState::Active;
        let down = cluster
            .nodes
            .keys()
            .filter(|&&node| is_active(node) && !survey.is_up(node));
        let mut healing: BTreeMap<u64, Healing> = down
            .map(|&node| (node, judge(cluster, survey, node, now_ms)))
            .collect();
        let nodes = cluster.nodes.values().map(|node| ring::Node {
            id: node.id,
            // The configuration allows any positive weight. It is clamped so that an extreme one doesn't stop all
            // repairs.
            weight: node.weight.clamp(MIN_WEIGHT, MAX_WEIGHT),
            zone: node.zone.clone(),
            is_draining: !is_active(node.id),
            health: match healing.get(&node.id) {
                Some(Healing::Rebuilding) => Health::Lost,
                _ if survey.is_up(node.id) => Health::Up,
                _ => Health::Down,
            },
            free_bytes: survey.free_bytes(node.id),
        });
        let groups = cluster.groups.iter().map(|(&id, info)| group(id, info, survey));
        let has_changed = !is_as_bootstrapped(cluster);
        let plan = ring::plan(&ring::Cluster {
            nodes: nodes.collect(),
            groups: groups.collect(),
            replication_factor: cluster.replication_factor as usize,
            rebalance: has_changed && cluster.members.settings.get(&REBALANCE) != 0,
            resize_meta: has_changed,
        })?;
        for blocked in plan
            .blocked
            .iter()
            .filter(|blocked| blocked.reason == Reason::Repair)
        {
            if let Some(healing @ Healing::Rebuilding) = blocked.node.and_then(|node| healing.get_mut(&node))
            {
                *healing = Healing::Blocked(HealingBlocked::NoTarget(blocked.obstacle));
            }
        }
        Ok(Assessment {
            cluster,
            survey,
            healing,
            plan,
        })
    }
}

/// Whether the cluster still has the nodes and the placement that it was bootstrapped with, and nobody has requested a
/// rebalance. Such a cluster is left alone, so that an upgrade copies no data.
pub(super) fn is_as_bootstrapped(cluster: &Cluster) -> bool {
    let nodes = |replicas: &[ReplicaInfo]| replicas.iter().map(|r| r.node).collect::<BTreeSet<u64>>();
    let mut groups = cluster
        .groups
        .iter()
        .filter(|(id, _)| kind(**id) != GroupKind::Other);
    !cluster.members.balance_requested
        && groups.all(|(_, info)| {
            info.moving.is_none()
                && info.learners.is_empty()
                && nodes(&info.replicas) == nodes(&info.initial_replicas)
        })
}

fn kind(group: GroupId) -> GroupKind {
    match group {
        META_GROUP => GroupKind::Meta,
        // Record groups are as large as shards, so they are balanced like shards.
        _ if is_shard(group) || is_record_group(group) => GroupKind::Shard,
        _ => GroupKind::Other,
    }
}

/// Returns the nodes whose voters are removed by the group's current move.
pub(super) fn replaced(info: &GroupInfo) -> Vec<u64> {
    match info.moving.as_ref().map(|moving| &moving.step) {
        Some(MoveStep::CatchingUp { replaced, .. }) => replaced.clone(),
        Some(MoveStep::Switching { leaving }) => leaving.iter().map(|replica| replica.node).collect(),
        None => Vec::new(),
    }
}

/// Returns the nodes that will have a voter once the group's current move has ended.
pub fn future_voters(info: &GroupInfo) -> Vec<u64> {
    if info.is_repairing() {
        return info.replicas.iter().map(|replica| replica.node).collect();
    }
    let replaced = replaced(info);
    let nodes = info
        .replicas
        .iter()
        .chain(info.joining())
        .map(|replica| replica.node);
    nodes.filter(|node| !replaced.contains(node)).collect()
}

fn group(id: GroupId, info: &GroupInfo, survey: &Survey) -> ring::Group {
    // A learner that is still being copied to counts like a joining replica, because it takes space in the same way.
    let receiving = info.joining().iter().chain(&info.learners);
    let receiving = receiving.filter(|&&replica| survey.is_copying(info, replica));
    let stalled = survey
        .stalls()
        .filter(|stall| stall.group == id && is_given_up(stall));
    ring::Group {
        id,
        kind: kind(id),
        voters: future_voters(info),
        joining: receiving.map(|replica| replica.node).collect(),
        is_moving: info.moving.is_some(),
        learners: info.learners.iter().map(|replica| replica.node).collect(),
        avoided: stalled.map(|stall| stall.node).collect(),
        leader: info.preferred_leader,
        bytes: survey.bytes(info),
        load: survey.highest(info, |usage| usage.active_series),
    }
}
