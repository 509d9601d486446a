//! The status of moves, plans and healing that is shown to operators.

use std::collections::BTreeMap;

use quorate_cluster::meta::{
    GroupInfo, META_GROUP, MoveReason, MoveStep, ReplicaInfo, ReplicaRole, is_shard,
};
use quorate_raft_log::GroupId;
use quorate_ring::planner::{Blocked, LeaderChange, Obstacle, PlannedMove};

use super::assessment::{Assessment, future_voters, replaced};
use super::healing::{Absence, Healing};
use super::stalls::{STALL_TIMEOUT, is_given_up};
use super::survey::Survey;

/// The current and planned moves of a cluster's replicas.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Status {
    /// The moves under way.
    pub moves: Vec<MoveStatus>,
    /// The moves that haven't begun, the most urgent first.
    pub planned: Vec<PlannedMove>,
    /// The planned changes of preferred leaders. They are planned only when no move is left.
    pub leaders: Vec<LeaderChange>,
    /// The changes that are needed but can't be made.
    pub blocked: Vec<Blocked>,
    /// The moves that have begun and don't advance.
    pub delayed: Vec<DelayedMove>,
    /// All members, sorted by id.
    pub nodes: Vec<NodeStatus>,
    /// The groups in which a voter is down, or fewer voters are up than the replication factor asks for.
    pub under_replicated: Vec<GroupId>,
    /// The bytes that `moves` and `planned` still have to copy.
    pub remaining_bytes: u64,
}

/// A move under way.
#[derive(Debug, Clone, PartialEq)]
pub struct MoveStatus {
    /// The group.
    pub group: GroupId,
    /// The move's id.
    pub id: u64,
    /// Why the move was begun.
    pub reason: MoveReason,
    /// When the move was begun, in milliseconds since 1970.
    pub started_ms: i64,
    /// The nodes whose replicas are catching up.
    pub add: Vec<u64>,
    /// The nodes whose voters leave.
    pub remove: Vec<u64>,
    /// Whether the new replicas have caught up and are voters. `add` is empty then.
    pub is_switching: bool,
    /// The bytes that the nodes in `add` will hold.
    pub bytes: u64,
    /// The bytes that the nodes in `add` have received.
    pub copied_bytes: u64,
}

/// A move that doesn't advance, or that was cancelled as stalled and hasn't been replaced by another move.
#[derive(Debug, Clone, PartialEq)]
pub struct DelayedMove {
    /// The group.
    pub group: GroupId,
    /// A node whose voter should leave, if the move is under way and has one.
    pub node: Option<u64>,
    /// Why the move was begun, if it is under way.
    pub reason: Option<MoveReason>,
    /// Why the move doesn't advance.
    pub delay: Delay,
}

/// Why a move doesn't advance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Delay {
    /// The copy makes no progress.
    #[error(
        "the copy to node {node} makes no progress, and is cancelled after {} minutes of that: {cause}",
        STALL_TIMEOUT.as_secs() / 60
    )]
    Stalled {
        /// The node that receives the copy.
        node: u64,
        /// The cause, as far as it is known.
        cause: StallCause,
    },
    /// The copy was cancelled because it made no progress.
    #[error("the copy to node {node} made no progress, and is tried again in some minutes: {cause}")]
    GivenUp {
        /// The node that was to receive the copy.
        node: u64,
        /// The cause, as far as it is known.
        cause: StallCause,
    },
    /// The move has made its new replicas voters, and the resulting set of voters has no majority that is up.
    #[error(
        "the new voters have no majority without node {node}, which is down. The move is reverted within a minute, unless \
         the group has begun to count that node's vote; then the group has no quorum until you start the node"
    )]
    VoterDown {
        /// A node that is down, and that holds one of the new set of voters.
        node: u64,
    },
}

/// Why a copy makes no progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum StallCause {
    /// The rest of the replica doesn't fit on the target's disk.
    #[error("that node has too little free disk space")]
    NoSpace,
    /// The target applies entries, but no faster than they are written.
    #[error("that node doesn't keep up with the writes; check its disk and its load")]
    FallsBehind,
    /// No data arrives.
    #[error(
        "no data arrives; check transfer_bytes_per_second, the network, and the logs of that node and of the group's leader"
    )]
    NoData,
}

/// The state of one node and the replicas that it holds.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct NodeStatus {
    /// The id of the node.
    pub id: u64,
    /// Whether the node responded to the survey.
    pub is_up: bool,
    /// If the node is down, the longest time for which a voter of the meta group has been unable to reach it.
    pub down_for_ms: Option<u64>,
    /// The number of the node's replicas in any role, not counting its replica of the meta group.
    pub replicas: usize,
    /// How many of the node's replicas are preferred leaders.
    pub leaders: usize,
    /// The total size of the node's replicas.
    pub bytes: u64,
    /// The total size of the node's replicas after all moves.
    pub planned_bytes: u64,
    /// The node's free disk space beyond the reserve, if it is known.
    pub free_bytes: Option<u64>,
    /// What happens to the node's replicas. Set only if the node is active, is down, and has replicas to rebuild.
    pub healing: Option<Healing>,
}

impl Status {
    pub(super) fn new(assessment: &Assessment) -> Status {
        let Assessment {
            cluster,
            survey,
            plan,
            ..
        } = assessment;
        let groups = cluster.groups.iter();
        let moves: Vec<_> = groups
            .filter_map(|(&id, info)| move_status(id, info, survey))
            .collect();
        let copying = moves.iter().map(|moving| moving.bytes - moving.copied_bytes);
        Status {
            remaining_bytes: copying
                .chain(plan.moves.iter().map(|planned| planned.bytes))
                .sum(),
            moves,
            delayed: delayed(assessment),
            planned: plan.moves.clone(),
            leaders: plan.leaders.clone(),
            blocked: plan.blocked.clone(),
            nodes: nodes(assessment),
            under_replicated: under_replicated(&cluster.groups, cluster.replication_factor, |info, voter| {
                // A voter that is still being copied to doesn't count as usable. For example, the new voter of a node
                // that lost its disk is empty at first.
                survey.is_up(voter.node) && !survey.is_copying(info, voter)
            }),
        }
    }

    /// Whether nothing moves, and nothing is about to.
    pub fn is_at_rest(&self) -> bool {
        self.moves.is_empty() && self.planned.is_empty() && self.leaders.is_empty()
    }

    /// Returns why a replica that has to leave `node` can't be moved. A stalled copy doesn't count, because it is
    /// retried.
    pub fn obstacle_for(&self, node: u64) -> Option<&Blocked> {
        let all = self.blocked.iter().filter(|blocked| blocked.node == Some(node));
        let all = all.filter(|blocked| blocked.obstacle != Obstacle::Stalled);
        // A lost quorum is reported first, because it is the most serious obstacle. After that, the obstacle of a shard
        // is preferred, because it is more informative than that of another group.
        all.min_by_key(|blocked| (blocked.obstacle != Obstacle::NoQuorum, !is_shard(blocked.group)))
    }
}

/// Returns the groups that have too few voters for which `is_usable` holds. See [`Status::under_replicated`].
pub(super) fn under_replicated(
    groups: &BTreeMap<GroupId, GroupInfo>,
    replication_factor: u32,
    is_usable: impl Fn(&GroupInfo, ReplicaInfo) -> bool,
) -> Vec<GroupId> {
    let lacking = groups.iter().filter(|&(&group, info)| {
        let wanted = match group {
            META_GROUP => info.replicas.len(),
            _ => info.replicas.len().max(replication_factor as usize),
        };
        info.replicas
            .iter()
            .filter(|voter| is_usable(info, **voter))
            .count()
            < wanted
    });
    lacking.map(|(&group, _)| group).collect()
}

fn move_status(group: GroupId, info: &GroupInfo, survey: &Survey) -> Option<MoveStatus> {
    let moving = info.moving.as_ref()?;
    let joining = info.joining();
    let bytes = survey.bytes(info);
    Some(MoveStatus {
        group,
        id: moving.id,
        reason: moving.reason,
        started_ms: moving.started_ms,
        add: joining.iter().map(|replica| replica.node).collect(),
        remove: replaced(info),
        is_switching: matches!(moving.step, MoveStep::Switching { .. }),
        bytes: bytes * joining.len() as u64,
        copied_bytes: joining
            .iter()
            .map(|&replica| survey.usage(replica))
            .map(|usage| usage.bytes.max(usage.received_bytes).min(bytes))
            .sum(),
    })
}

fn delayed(assessment: &Assessment) -> Vec<DelayedMove> {
    let groups = assessment.cluster.groups.iter();
    let delayed = groups.filter_map(|(&group, info)| {
        Some(DelayedMove {
            delay: delay(assessment, group, info)?,
            group,
            node: replaced(info).first().copied(),
            reason: info.moving.as_ref().map(|moving| moving.reason),
        })
    });
    delayed.collect()
}

fn delay(Assessment { survey, plan, .. }: &Assessment, group: GroupId, info: &GroupInfo) -> Option<Delay> {
    let mut stalls = survey.stalls().filter(|stall| stall.group == group);
    let Some(moving) = &info.moving else {
        let stall = stalls.find(|stall| is_given_up(stall))?;
        let node = stall.node;
        let cause = stall_cause(survey, info, stall.node);
        let has_successor = plan.moves.iter().any(|planned| planned.group == group);
        return (!has_successor).then_some(Delay::GivenUp { node, cause });
    };
    match moving.step {
        MoveStep::CatchingUp { .. } => {
            let stall = stalls.find(|stall| stall.move_id == moving.id)?;
            let node = stall.node;
            let cause = stall_cause(survey, info, stall.node);
            Some(Delay::Stalled { node, cause })
        }
        MoveStep::Switching { .. } => {
            let mut down = info.replicas.clone();
            down.retain(|voter| !survey.is_up(voter.node));
            let node = down.first()?.node;
            (down.len() * 2 >= info.replicas.len()).then_some(Delay::VoterDown { node })
        }
    }
}

fn stall_cause(survey: &Survey, info: &GroupInfo, node: u64) -> StallCause {
    let target = info.joining().iter().find(|target| target.node == node);
    let usage = target.map(|&target| survey.usage(target)).unwrap_or_default();
    let missing_bytes = survey
        .bytes(info)
        .saturating_sub(usage.bytes.max(usage.received_bytes));
    match survey.free_bytes(node) {
        Some(free) if free <= missing_bytes => StallCause::NoSpace,
        _ if usage.applied_index > 0 && usage.received_bytes == 0 => StallCause::FallsBehind,
        _ => StallCause::NoData,
    }
}

fn nodes(assessment: &Assessment) -> Vec<NodeStatus> {
    let Assessment { cluster, survey, .. } = assessment;
    let empty = |&id: &u64| {
        let status = NodeStatus {
            id,
            is_up: survey.is_up(id),
            down_for_ms: (!survey.is_up(id)).then(|| Absence::of(cluster, survey, id).longest_ms()),
            free_bytes: survey.free_bytes(id),
            ..NodeStatus::default()
        };
        (id, status)
    };
    let mut nodes: BTreeMap<u64, NodeStatus> = cluster.nodes.keys().map(empty).collect();
    let planned: BTreeMap<_, _> = assessment.plan.moves.iter().map(|m| (m.group, m)).collect();
    for (&group, info) in &cluster.groups {
        let bytes = survey.bytes(info);
        for (replica, role) in info.members() {
            let Some(node) = nodes.get_mut(&replica.node) else {
                continue;
            };
            if matches!(role, ReplicaRole::Voter | ReplicaRole::Leaving) {
                node.healing = assessment.healing.get(&node.id).copied();
            }
            if group != META_GROUP {
                node.replicas += 1;
                node.leaders += usize::from(info.preferred_leader == node.id);
                node.bytes += match role {
                    ReplicaRole::Voter | ReplicaRole::Leaving => bytes,
                    ReplicaRole::Joining | ReplicaRole::Learner => survey.usage(replica).bytes,
                };
            }
        }
        let mut voters = future_voters(info);
        if let Some(planned) = planned.get(&group) {
            voters.retain(|node| !planned.remove.contains(node));
            voters.extend(&planned.add);
        }
        for voter in voters {
            nodes.entry(voter).and_modify(|node| node.planned_bytes += bytes);
        }
    }
    nodes.into_values().collect()
}
