//! Selects the part of a plan that can begin now, and turns it into commands for the meta group.

use std::collections::BTreeMap;

use quorate_cluster::meta::{
    Command, GroupInfo, META_GROUP, MemberCommand, MoveCommand, MoveReason, MoveStep, NodeState,
};
use quorate_raft_log::GroupId;
use quorate_ring::planner::{Obstacle, Reason};

use super::assessment::Assessment;
use super::healing::Absence;
use super::stalls::is_given_up;

/// The maximum number of replicas that are copied to one node at once. Repairs are counted separately, so that they
/// never wait for other moves.
const MAX_RECEIVING: usize = 2;
/// The maximum number of replicas that are copied from one node at once. Repairs are counted separately here too.
const MAX_SENDING: usize = 4;
/// The maximum number of commands in one round of planning. It is limited because the commands are proposed one after
/// the other, and the survey gets stale meanwhile.
const MAX_COMMANDS: usize = 32;
/// The maximum number of leaders that change in one round of planning. It is limited because a new leader has to warm
/// up.
const MAX_LEADER_CHANGES: usize = 4;

/// Returns the commands that the leader of the meta group proposes in this round of planning, the most urgent first.
pub(super) fn commands(assessment: &Assessment, now_ms: i64) -> Vec<Command> {
    let Assessment { cluster, plan, .. } = assessment;
    let mut changes: Vec<(GroupId, MoveCommand)> = Vec::new();
    for (&group, info) in &cluster.groups {
        changes.extend(move_to_cancel(assessment, group, info).map(|id| (group, MoveCommand::Cancel { id })));
    }
    let mut copies = Copies::under_way(assessment);
    let idle = |group: GroupId| cluster.groups.get(&group).filter(|info| info.moving.is_none());
    for planned in &plan.moves {
        let Some(info) = idle(planned.group) else { continue };
        // A move that would drop the last intact replica waits until the remaining replicas are repaired.
        if planned.add.is_empty()
            && cluster
                .members
                .scrubs
                .drops_last_intact(planned.group, info, &planned.remove)
        {
            continue;
        }
        // A move of the meta group doesn't count against the limits on copies, because every node has its data already.
        if planned.group == META_GROUP || copies.admit(info, &planned.add, planned.reason == Reason::Repair) {
            let begin = MoveCommand::Begin {
                voters: info.replicas.iter().map(|voter| voter.replica).collect(),
                add: planned.add.clone(),
                remove: planned.remove.clone(),
                reason: planned.reason.into(),
                now_ms,
            };
            changes.push((planned.group, begin));
        }
    }
    for learners in &plan.learners {
        if idle(learners.group).is_some_and(|info| copies.admit(info, &learners.nodes, false)) {
            changes.push((learners.group, MoveCommand::SetLearners(learners.nodes.clone())));
        }
    }
    let leaders = plan.leaders.iter().take(MAX_LEADER_CHANGES);
    changes.extend(leaders.map(|change| (change.group, MoveCommand::PreferLeader(change.to))));
    let removable = cluster.nodes.keys().filter(|&&node| cluster.is_removable(node));
    let removals = removable.map(|&node| Command::Members(MemberCommand::Remove(node)));
    let changes = changes
        .into_iter()
        .map(|(group, command)| Command::Move(group, command));
    changes.chain(removals).take(MAX_COMMANDS).collect()
}

/// Returns the id of the group's move if the move should be cancelled: it can't finish, isn't needed any more, or keeps
/// a repair waiting. Only a move that is still in the step `CatchingUp` is cancelled.
fn move_to_cancel(assessment: &Assessment, group: GroupId, info: &GroupInfo) -> Option<u64> {
    let Assessment { cluster, survey, .. } = assessment;
    let moving = info.moving.as_ref()?;
    let MoveStep::CatchingUp { joining, replaced } = &moving.step else {
        return None;
    };
    let is_active = |node: u64| cluster.members.state(node) == NodeState::Active;
    let timeout_ms = cluster.members.settings.target_timeout_ms();
    let is_gone = |node: u64| {
        let missed_ms = Absence::of(cluster, survey, node).confirmed_ms();
        !survey.is_up(node) && missed_ms.is_some_and(|ms| ms >= timeout_ms)
    };
    let lacks_target = joining.iter().any(|&target| {
        let is_full = survey.free_bytes(target.node) == Some(0) && survey.is_copying(info, target);
        !is_active(target.node) || is_gone(target.node) || is_full
    });
    let is_stalled = survey
        .stalls()
        .any(|stall| stall.move_id == moving.id && is_given_up(stall));
    let is_needless = matches!(moving.reason, MoveReason::Repair | MoveReason::Drain)
        && !info.is_repairing()
        && replaced.iter().all(|&node| is_active(node) && survey.is_up(node));
    // Look for a planned repair of this group. The plan assumes that this move has finished, so it contains such a
    // repair only if this move leaves a lost voter in place.
    let mut repairs = assessment
        .plan
        .moves
        .iter()
        .take_while(|planned| planned.reason == Reason::Repair);
    let restores_copies = moving.reason == MoveReason::Repair && !info.is_repairing();
    let delays_repair = !restores_copies && repairs.any(|planned| planned.group == group);
    // A move that only removes voters can't finish if the voters that would stay have no majority among themselves,
    // even though the current voters may still have one.
    let mut blocked = assessment.plan.blocked.iter();
    let is_stranded =
        joining.is_empty() && blocked.any(|b| b.group == group && b.obstacle == Obstacle::NoQuorum);
    (lacks_target || is_stalled || is_needless || delays_repair || is_stranded).then_some(moving.id)
}

/// The number of copies in progress, keyed by the node and by whether the copies are repairs.
#[derive(Default)]
struct Copies {
    receiving: BTreeMap<(u64, bool), usize>,
    sending: BTreeMap<(u64, bool), usize>,
}

impl Copies {
    fn under_way(Assessment { cluster, survey, .. }: &Assessment) -> Copies {
        let mut copies = Copies::default();
        for (_, info) in cluster.groups.iter().filter(|(group, _)| **group != META_GROUP) {
            let is_repair = info
                .moving
                .as_ref()
                .is_some_and(|moving| moving.reason == MoveReason::Repair);
            for replica in info.joining() {
                copies.count(info, replica.node, is_repair);
            }
            for &learner in &info.learners {
                if survey.is_up(learner.node) && survey.is_copying(info, learner) {
                    copies.count(info, learner.node, false);
                }
            }
        }
        copies
    }

    fn count(&mut self, group: &GroupInfo, to: u64, is_repair: bool) {
        *self.receiving.entry((to, is_repair)).or_default() += 1;
        *self
            .sending
            .entry((group.preferred_leader, is_repair))
            .or_default() += 1;
    }

    /// Counts a copy of `group` to each of `nodes` that holds no replica of it yet. Returns false and counts nothing if
    /// the sender or a target is at its limit.
    fn admit(&mut self, group: &GroupInfo, nodes: &[u64], is_repair: bool) -> bool {
        let targets = nodes
            .iter()
            .copied()
            .filter(|&node| group.held_by(node).is_none());
        let sent = self.sending.get(&(group.preferred_leader, is_repair));
        let has_room = |node: u64| {
            let received = self.receiving.get(&(node, is_repair));
            received.is_none_or(|&count| count < MAX_RECEIVING)
                && sent.is_none_or(|&count| count < MAX_SENDING)
        };
        let is_admitted = targets.clone().all(has_room);
        if is_admitted {
            targets.for_each(|node| self.count(group, node, is_repair));
        }
        is_admitted
    }
}
