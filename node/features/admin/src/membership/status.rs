//! Describes the meta state and the planner's status in the terms of the public API.

use quorate_api::settings::settings_message;
use quorate_cluster::groups::KindSpec;
use quorate_cluster::meta::{
    Cluster, GroupInfo, META_GROUP, MoveReason, NodeInfo, NodeState, ReplicaInfo, ReplicaRole,
};
use quorate_controllers::planner::{Healing, MoveStatus, PlannedMove, Status};
use quorate_fault::mutant;
use quorate_proto::v1::replica_move::{Reason, Step};
use quorate_proto::v1::{
    self, BlockedMove, GroupPlacement, LeaderMove, Member, MembershipStatus, ReplicaMove, healing, member,
};

/// Builds the membership status. The caller adds the id of the responding node, its index in the meta log, the scrubs
/// and the warnings.
pub(super) fn describe(
    cluster: &Cluster,
    plan: &Status,
    leader_of: impl Fn(u32) -> Option<u64>,
    kind_of: impl Fn(u32) -> Option<KindSpec>,
    now_ms: i64,
) -> MembershipStatus {
    let members = cluster
        .nodes
        .values()
        .map(|node| describe_member(cluster, plan, node, now_ms));
    let groups = cluster
        .groups
        .iter()
        .map(|(&group, info)| placement(group, info, leader_of(group), kind_of(group)));
    let leader_moves = plan.leaders.iter().map(|change| LeaderMove {
        group: change.group,
        from_node: change.from,
        to_node: change.to,
    });
    let blocked = plan.blocked.iter().map(|blocked| BlockedMove {
        group: blocked.group,
        node: blocked.node,
        reason: reason(blocked.reason.into()),
        message: blocked.obstacle.to_string(),
    });
    let delayed = plan.delayed.iter().map(|delayed| BlockedMove {
        group: delayed.group,
        node: delayed.node,
        reason: delayed.reason.map(reason).unwrap_or_default(),
        message: delayed.delay.to_string(),
    });
    MembershipStatus {
        settings: Some(settings_message(|setting| cluster.setting(setting))),
        members: members.collect(),
        removed: cluster.members.removed.iter().copied().collect(),
        groups: groups.collect(),
        moves: plan
            .moves
            .iter()
            .map(under_way)
            .chain(plan.planned.iter().map(planned))
            .collect(),
        leader_moves: leader_moves.collect(),
        blocked: blocked.chain(delayed).collect(),
        under_replicated: plan.under_replicated.clone(),
        ..MembershipStatus::default()
    }
}

fn describe_member(cluster: &Cluster, plan: &Status, node: &NodeInfo, now_ms: i64) -> Member {
    let members = &cluster.members;
    let until_ms = members
        .nodes
        .get(&node.id)
        .and_then(|node| node.maintenance_until_ms);
    let mut member = Member {
        id: node.id,
        grpc: node.grpc.clone(),
        zone: node.zone.clone(),
        weight: node.weight,
        state: state(cluster, node.id).into(),
        maintenance_until_ms: until_ms.filter(|_| members.is_in_maintenance(node.id, now_ms)),
        ..Member::default()
    };
    // The plan lacks nodes that have joined since it was made.
    if let Some(found) = plan.nodes.iter().find(|found| found.id == node.id) {
        member.up = found.is_up;
        member.down_for_ms = found.down_for_ms;
        member.replicas = u32::try_from(found.replicas).unwrap_or(u32::MAX);
        member.bytes = found.bytes;
        member.planned_bytes = found.planned_bytes;
        member.healing = found.healing.as_ref().map(describe_healing);
    }
    member
}

fn state(cluster: &Cluster, node: u64) -> member::State {
    // A learner of the meta group doesn't count, because even a drained member keeps one.
    let is_needed = |(&group, info): (&u32, &GroupInfo)| {
        let held = info.held_by(node);
        held.is_some_and(|(_, role)| (group, role) != (META_GROUP, ReplicaRole::Learner))
    };
    match cluster.members.state(node) {
        NodeState::Active => member::State::Active,
        NodeState::Draining if cluster.groups.iter().any(is_needed) => member::State::Draining,
        NodeState::Draining => member::State::Drained,
        NodeState::Removing => member::State::Removing,
    }
}

fn describe_healing(found: &Healing) -> v1::Healing {
    let state = match found {
        Healing::Waiting { .. } => healing::State::Waiting,
        Healing::Rebuilding => healing::State::Rebuilding,
        Healing::Blocked(_) => healing::State::Blocked,
    };
    v1::Healing {
        state: state.into(),
        message: found.to_string(),
    }
}

fn placement(
    group: u32,
    info: &GroupInfo,
    leader_node: Option<u64>,
    kind: Option<KindSpec>,
) -> GroupPlacement {
    let (kind, records) = kind.map_or(("", ""), |kind| (kind.name, kind.records));
    let nodes = |replicas: &[ReplicaInfo]| replicas.iter().map(|replica| replica.node).collect();
    GroupPlacement {
        group,
        leader_node,
        voters: nodes(&info.replicas),
        joining: nodes(info.joining()),
        leaving: nodes(info.leaving()),
        learners: nodes(&info.learners),
        kind: kind.to_owned(),
        records: records.to_owned(),
    }
}

fn under_way(moving: &MoveStatus) -> ReplicaMove {
    let step = if moving.is_switching {
        Step::Switching
    } else {
        Step::Copying
    };
    ReplicaMove {
        group: moving.group,
        from_nodes: moving.remove.clone(),
        to_nodes: moving.add.clone(),
        reason: reason(moving.reason),
        step: step.into(),
        bytes: moving.bytes,
        copied_bytes: moving.copied_bytes,
        started_ms: Some(moving.started_ms),
    }
}

fn planned(moving: &PlannedMove) -> ReplicaMove {
    ReplicaMove {
        group: moving.group,
        from_nodes: moving.remove.clone(),
        to_nodes: moving.add.clone(),
        reason: reason(moving.reason.into()),
        step: Step::Planned.into(),
        bytes: moving.bytes,
        copied_bytes: 0,
        started_ms: None,
    }
}

fn reason(reason: MoveReason) -> i32 {
    i32::from(match reason {
        MoveReason::Repair => Reason::Repair,
        MoveReason::Drain => Reason::Drain,
        MoveReason::ReplicationFactor => Reason::ReplicationFactor,
        MoveReason::Balance => Reason::Balance,
    })
}

/// Returns a warning if a cluster of several nodes keeps only one copy of the data. This happens when a cluster grows
/// from one node: it keeps its replication factor, and the single copies move to the new nodes.
pub(super) fn single_copy_warning(replication_factor: u32, nodes: usize) -> Option<String> {
    (replication_factor == 1 && nodes > 1 && !mutant!("single_copy_unmentioned")).then(|| {
        format!(
            "The replication factor is 1, so losing any of the {nodes} nodes can lose data. With three nodes, `quorate cluster \
             set replication_factor=3` keeps three copies."
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn several_nodes_with_single_copies_are_warned() {
        let warned =
            [(1, 1), (1, 2), (2, 3)].map(|(factor, nodes)| single_copy_warning(factor, nodes).is_some());
        assert_eq!(warned, [false, true, false]);
    }
}
