//! Describes the scrubs and the damage of replicas in the terms of the public API.

use quorate_cluster::meta::{Cluster, RepairState, is_scrubbed, scrubbed};
use quorate_controllers::planner::Status;
use quorate_proto::v1::{Healing, ReplicaScrub, healing};

/// One entry for each voter and learner of a shard or record group.
pub(super) fn describe(cluster: &Cluster, plan: &Status) -> Vec<ReplicaScrub> {
    let scrubs = &cluster.members.scrubs;
    let is_up = |node: u64| plan.nodes.iter().any(|found| found.id == node && found.is_up);
    let mut all = Vec::new();
    for (&group, info) in cluster.groups.iter().filter(|(group, _)| is_scrubbed(**group)) {
        for held in scrubbed(info) {
            let pass = scrubs.pass(group, held.replica);
            let damage = scrubs.damage(group, held.replica);
            all.push(ReplicaScrub {
                group,
                node: held.node,
                finished_ms: pass.map(|pass| pass.finished_ms),
                bytes: pass.map_or(0, |pass| pass.bytes),
                pending: scrubs.is_requested(group, held.replica)
                    || scrubs.is_awaited(group, info, held.replica),
                damage: damage.map(|damage| damage.what.clone()),
                repair: damage.map(|_| describe_repair(scrubs.repair_state((group, info), held, is_up))),
            });
        }
    }
    all
}

fn describe_repair(found: RepairState) -> Healing {
    let state = match found {
        _ if found.is_blocked() => healing::State::Blocked,
        RepairState::Copying => healing::State::Rebuilding,
        _ => healing::State::Waiting,
    };
    Healing {
        state: state.into(),
        message: found.to_string(),
    }
}
