//! The commands that change where a group's replicas are. Each command is idempotent, and a command that arrives late
//! changes nothing.

use std::sync::Arc;

use quorate_api::settings::REPLACE_AFTER;
use quorate_raft_log::{GroupId, ReplicaId};
use serde::{Deserialize, Serialize};

use super::cluster::Cluster;
use super::nodes::{Members, NodeState};
use super::placement::{GroupInfo, META_GROUP, Move, MoveReason, MoveStep, ReplicaInfo, ReplicaRole};
use super::settings::ClusterSettings;

/// The maximum time for which a move waits for a target node that is down. The node may just be restarting.
const TARGET_TIMEOUT_MS: u64 = 60_000;

impl ClusterSettings {
    /// How long a move waits for a target node that is down, before the move is cancelled or reverted.
    pub fn target_timeout_ms(&self) -> u64 {
        match self.get(&REPLACE_AFTER) {
            0 => TARGET_TIMEOUT_MS,
            after_ms => after_ms.min(TARGET_TIMEOUT_MS),
        }
    }
}

/// A change of one group's placement. Variants are stored by position, so new ones must be appended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MoveCommand {
    /// Begins a move. The planner proposes it.
    Begin {
        /// The voters that the plan was made for. The command is refused if the group's voters have changed since.
        voters: Vec<ReplicaId>,
        /// The nodes that get a voter. If such a node has a learner, that learner becomes the voter.
        add: Vec<u64>,
        /// The nodes whose voters leave.
        remove: Vec<u64>,
        /// Why the move is made.
        reason: MoveReason,
        /// The time by the proposer's clock, in milliseconds since 1970.
        now_ms: i64,
    },
    /// Turns the joining replicas into voters, and marks the voters that they replace as leaving. The group's leader
    /// proposes it.
    Promote {
        /// The move.
        id: u64,
        /// The replicas that have caught up. These must be exactly the joining replicas.
        caught_up: Vec<ReplicaId>,
    },
    /// Ends a move after Raft has committed the new membership. The group's leader proposes it.
    Finish {
        /// The move.
        id: u64,
    },
    /// Ends a move that hasn't been promoted.
    Cancel {
        /// The move.
        id: u64,
    },
    /// Gives a group learners on exactly these nodes. A node that holds a replica of the group in another role gets no
    /// learner. The command is refused for the meta group, because every node must keep its replica of that group.
    SetLearners(Vec<u64>),
    /// Sets the node that should lead. It must hold a voter.
    PreferLeader(u64),
    /// Reverts a move after its `Promote`, because Raft can't change to the new voters. The group's leader proposes it.
    Revert {
        /// The id of the move. The reverted move gets a new id, so that a late `Finish` can't end it.
        id: u64,
        /// The voters in Raft's current membership. All other replicas of the move are leaving from now on.
        voters: Vec<ReplicaId>,
    },
}

/// Why a [`MoveCommand`] is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum MoveError {
    #[error("the group doesn't exist")]
    NoGroup,
    #[error("another move is under way")]
    Busy,
    #[error("its replicas have changed since the command was made")]
    Outdated,
    #[error("node {0} is not an active member")]
    NotActive(u64),
    #[error("node {0} holds a voter already")]
    HasVoter(u64),
    #[error("node {0} holds no voter")]
    NoVoter(u64),
    #[error("the move would change nothing, or leave no voter")]
    Pointless,
    #[error("the new replicas are voters already, so the move can't be cancelled")]
    Promoted,
    #[error("every node holds a replica of the meta group")]
    MetaLearners,
    #[error("only damaged replicas would stay")]
    LastIntact,
}

/// Applies a command for `group`. After an error, nothing has changed.
pub(super) fn apply(cluster: &mut Cluster, group: GroupId, command: MoveCommand) -> Result<(), MoveError> {
    let mut info = cluster.groups.get(&group).ok_or(MoveError::NoGroup)?.clone();
    let scrubs = &cluster.members.scrubs;
    match command {
        MoveCommand::Begin {
            voters,
            add,
            remove,
            reason,
            now_ms,
        } => {
            check_begin(cluster, &info, &voters, &add, &remove)?;
            if add.is_empty() && scrubs.drops_last_intact(group, &info, &remove) {
                return Err(MoveError::LastIntact);
            }
            let joining = add.iter().map(|&node| take_learner(cluster, &mut info, node));
            let step = MoveStep::CatchingUp {
                joining: joining.collect(),
                replaced: remove,
            };
            let members = Arc::make_mut(&mut cluster.members);
            members.last_move += 1;
            info.moving = Some(Move {
                id: members.last_move,
                reason,
                started_ms: now_ms,
                step,
            });
        }
        MoveCommand::Promote { id, caught_up } => match step_of(&info, id) {
            // The move would drop the last intact voter, because damage was found after it began. End the move, so that
            // the repair can begin.
            Some(MoveStep::CatchingUp { joining, replaced })
                if joining.is_empty() && scrubs.drops_last_intact(group, &info, &replaced) =>
            {
                end(group, &mut info, joining);
            }
            _ => promote(&mut info, id, &caught_up)?,
        },
        MoveCommand::Finish { id } => match step_of(&info, id) {
            Some(MoveStep::Switching { leaving }) => end(group, &mut info, leaving),
            Some(MoveStep::CatchingUp { .. }) => return Err(MoveError::Outdated),
            None => {}
        },
        MoveCommand::Cancel { id } => match step_of(&info, id) {
            Some(MoveStep::CatchingUp { joining, .. }) => end(group, &mut info, joining),
            Some(MoveStep::Switching { .. }) => return Err(MoveError::Promoted),
            None => {}
        },
        MoveCommand::Revert { id, voters } => match step_of(&info, id) {
            Some(MoveStep::Switching { .. }) => {
                revert(&mut info, &voters, cluster.members.last_move + 1)?;
                Arc::make_mut(&mut cluster.members).last_move += 1;
            }
            Some(MoveStep::CatchingUp { .. }) => return Err(MoveError::Outdated),
            None => {}
        },
        MoveCommand::SetLearners(_) if group == META_GROUP => return Err(MoveError::MetaLearners),
        MoveCommand::SetLearners(nodes) => {
            check_active(cluster, &nodes)?;
            info.learners.retain(|learner| nodes.contains(&learner.node));
            for node in nodes {
                if info.held_by(node).is_none() {
                    info.learners.push(allot(cluster, node));
                }
            }
        }
        MoveCommand::PreferLeader(node) => {
            info.on(node).ok_or(MoveError::NoVoter(node))?;
            info.preferred_leader = node;
        }
    }
    cluster.groups.insert(group, info);
    Ok(())
}

fn check_begin(
    cluster: &Cluster,
    info: &GroupInfo,
    voters: &[ReplicaId],
    add: &[u64],
    remove: &[u64],
) -> Result<(), MoveError> {
    if info.moving.is_some() {
        return Err(MoveError::Busy);
    }
    if !are_same(&info.replicas, voters) {
        return Err(MoveError::Outdated);
    }
    check_active(cluster, add)?;
    for (index, &node) in add.iter().enumerate() {
        if matches!(info.held_by(node), Some((_, ReplicaRole::Voter))) || add[..index].contains(&node) {
            return Err(MoveError::HasVoter(node));
        }
    }
    if let Some(&node) = remove.iter().find(|&&node| info.on(node).is_none()) {
        return Err(MoveError::NoVoter(node));
    }
    let one_stays = info.replicas.iter().any(|voter| !remove.contains(&voter.node));
    if add.is_empty() && (remove.is_empty() || !one_stays) {
        Err(MoveError::Pointless)
    } else {
        Ok(())
    }
}

fn check_active(cluster: &Cluster, nodes: &[u64]) -> Result<(), MoveError> {
    let members: &Members = &cluster.members;
    let is_active = |node: u64| cluster.nodes.contains_key(&node) && members.state(node) == NodeState::Active;
    match nodes.iter().find(|&&node| !is_active(node)) {
        Some(&node) => Err(MoveError::NotActive(node)),
        None => Ok(()),
    }
}

fn are_same(replicas: &[ReplicaInfo], ids: &[ReplicaId]) -> bool {
    replicas.len() == ids.len() && replicas.iter().all(|replica| ids.contains(&replica.replica))
}

/// Allots a new replica id for `node`.
pub(super) fn allot(cluster: &mut Cluster, node: u64) -> ReplicaInfo {
    let replica = cluster.next_replica;
    cluster.next_replica += 1;
    ReplicaInfo { replica, node }
}

/// Removes and returns the learner on `node`, or allots a new replica if there is none.
fn take_learner(cluster: &mut Cluster, info: &mut GroupInfo, node: u64) -> ReplicaInfo {
    match info.learners.iter().position(|learner| learner.node == node) {
        Some(index) => info.learners.remove(index),
        None => allot(cluster, node),
    }
}

fn step_of(info: &GroupInfo, id: u64) -> Option<MoveStep> {
    let moving = info.moving.as_ref().filter(|moving| moving.id == id);
    moving.map(|moving| moving.step.clone())
}

fn promote(info: &mut GroupInfo, id: u64, caught_up: &[ReplicaId]) -> Result<(), MoveError> {
    let (joining, replaced) = match step_of(info, id).ok_or(MoveError::Outdated)? {
        MoveStep::Switching { .. } => return Ok(()),
        MoveStep::CatchingUp { joining, replaced } => (joining, replaced),
    };
    // Refuse if the joining replicas have changed. A node that lost its data meanwhile has a new replica, which hasn't
    // caught up.
    if !are_same(&joining, caught_up) {
        return Err(MoveError::Outdated);
    }
    let (leaving, staying) = info.replicas.iter().partition(|r| replaced.contains(&r.node));
    info.replicas = staying;
    info.replicas.extend(&joining);
    if info.on(info.preferred_leader).is_none()
        && let Some(successor) = joining.first().or(info.replicas.first())
    {
        info.preferred_leader = successor.node;
    }
    if let Some(moving) = &mut info.moving {
        moving.step = MoveStep::Switching { leaving };
    }
    Ok(())
}

/// Makes `voters` the wanted voters. The result is an ordinary move in the step `Switching`. So it finishes correctly
/// even if Raft has meanwhile changed to the voters of the original move.
fn revert(info: &mut GroupInfo, voters: &[ReplicaId], new_id: u64) -> Result<(), MoveError> {
    let (staying, leaving): (Vec<ReplicaInfo>, _) = info.serving().partition(|r| voters.contains(&r.replica));
    let first = staying.first().filter(|_| are_same(&staying, voters));
    let first = first.ok_or(MoveError::Outdated)?.node;
    info.replicas = staying;
    if info.on(info.preferred_leader).is_none() {
        info.preferred_leader = first;
    }
    if let Some(moving) = &mut info.moving {
        moving.id = new_id;
        moving.step = MoveStep::Switching { leaving };
    }
    Ok(())
}

/// Ends the move. The replicas in `rest` are dropped, except in the meta group, where they become learners because
/// every node keeps a replica.
fn end(group: GroupId, info: &mut GroupInfo, rest: Vec<ReplicaInfo>) {
    info.moving = None;
    if group == META_GROUP {
        info.learners.extend(rest);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;
    use crate::meta::{NodeInfo, ScrubCommand, repairs, test_cluster};

    const SHARD: GroupId = 1;

    /// Returns a cluster in which nodes 1 to 3 vote in both groups, and nodes 4 and 5 are learners of the meta group.
    fn five_nodes() -> Cluster {
        let mut cluster = test_cluster();
        for id in [4, 5] {
            let node = NodeInfo {
                id,
                ..cluster.nodes[&1].clone()
            };
            cluster.nodes.insert(id, node);
            let learner = allot(&mut cluster, id);
            cluster
                .groups
                .get_mut(&META_GROUP)
                .unwrap()
                .learners
                .push(learner);
        }
        cluster
    }

    fn ids(replicas: &[ReplicaInfo]) -> Vec<ReplicaId> {
        replicas.iter().map(|held| held.replica).collect()
    }

    fn begin(info: &GroupInfo, add: &[u64], remove: &[u64]) -> MoveCommand {
        MoveCommand::Begin {
            voters: ids(&info.replicas),
            add: add.to_vec(),
            remove: remove.to_vec(),
            reason: MoveReason::Balance,
            now_ms: 0,
        }
    }

    fn promotion(info: &GroupInfo) -> MoveCommand {
        MoveCommand::Promote {
            id: info.moving.as_ref().map_or(0, |moving| moving.id),
            caught_up: ids(info.joining()),
        }
    }

    /// Applies the command that `command` makes from the group's placement.
    fn change(cluster: &mut Cluster, group: GroupId, command: impl Fn(&GroupInfo) -> MoveCommand) {
        let command = command(&cluster.groups[&group]);
        apply(cluster, group, command).unwrap();
    }

    fn renew(cluster: &mut Cluster, group: GroupId, node: u64) {
        let info = cluster.groups.get_mut(&group).unwrap();
        info.renew(group, node, &mut cluster.next_replica);
    }

    #[test]
    fn the_last_intact_replica_is_not_dropped() {
        let mut cluster = five_nodes();
        change(&mut cluster, SHARD, |info| begin(info, &[], &[2, 3]));
        let report = ScrubCommand::Report {
            group: SHARD,
            replica: cluster.groups[&SHARD].replicas[0].replica,
            pass: None,
            damage: Some("rotten".into()),
        };
        repairs::apply(&mut cluster, report).unwrap();
        change(&mut cluster, SHARD, promotion);
        let info = cluster.groups[&SHARD].clone();
        assert_eq!((info.replicas.len(), &info.moving), (3, &None));
        let again = apply(&mut cluster, SHARD, begin(&info, &[], &[2, 3]));
        assert_eq!(again, Err(MoveError::LastIntact));
        change(&mut cluster, SHARD, |info| begin(info, &[], &[3]));
    }

    #[test]
    fn a_former_voter_is_dropped_except_from_the_meta_group() {
        for (group, left) in [(SHARD, None), (META_GROUP, Some((1, ReplicaRole::Learner)))] {
            let mut cluster = five_nodes();
            change(&mut cluster, group, |info| begin(info, &[4], &[1]));
            let early = apply(&mut cluster, group, MoveCommand::Finish { id: 1 });
            assert_eq!(early, Err(MoveError::Outdated));
            change(&mut cluster, group, promotion);
            let late = apply(&mut cluster, group, MoveCommand::Cancel { id: 1 });
            assert_eq!(late, Err(MoveError::Promoted));
            assert_eq!(cluster.groups[&group].held_by(1), Some((1, ReplicaRole::Leaving)));
            change(&mut cluster, group, |_| MoveCommand::Finish { id: 1 });
            let info = &cluster.groups[&group];
            assert_eq!((info.held_by(1), info.preferred_leader), (left, 4));
        }
    }

    #[test]
    fn a_reverted_move_drops_its_target_and_ignores_the_finish_of_the_other_direction() {
        let mut cluster = five_nodes();
        let before = ids(&cluster.groups[&SHARD].replicas);
        let revert = |voters: &[ReplicaId]| MoveCommand::Revert {
            id: 1,
            voters: voters.to_vec(),
        };
        change(&mut cluster, SHARD, |info| begin(info, &[4], &[1]));
        assert_eq!(
            apply(&mut cluster, SHARD, revert(&before)),
            Err(MoveError::Outdated)
        );
        change(&mut cluster, SHARD, promotion);
        for unknown in [&[][..], &[before[0], 77]] {
            assert_eq!(
                apply(&mut cluster, SHARD, revert(unknown)),
                Err(MoveError::Outdated)
            );
        }
        change(&mut cluster, SHARD, |_| revert(&before));
        change(&mut cluster, SHARD, |_| MoveCommand::Finish { id: 1 });
        assert_eq!(cluster.groups[&SHARD].leaving()[0].node, 4);
        change(&mut cluster, SHARD, |_| MoveCommand::Finish { id: 2 });
        let info = &cluster.groups[&SHARD];
        assert!(are_same(&info.replicas, &before) && info.held_by(4).is_none());
    }

    #[test]
    fn a_move_that_can_not_work_is_refused() {
        for (add, remove, error) in [
            (&[9][..], &[][..], MoveError::NotActive(9)),
            (&[1], &[], MoveError::HasVoter(1)),
            (&[4, 4], &[], MoveError::HasVoter(4)),
            (&[4], &[5], MoveError::NoVoter(5)),
            (&[], &[], MoveError::Pointless),
            (&[], &[1, 2, 3], MoveError::Pointless),
        ] {
            let mut cluster = five_nodes();
            let command = begin(&cluster.groups[&SHARD], add, remove);
            assert_eq!(apply(&mut cluster, SHARD, command), Err(error));
        }
    }

    /// Checks IDS-2.
    #[test]
    fn a_node_that_is_wiped_during_a_move_keeps_no_replica_id() {
        for (group, role) in [(SHARD, None), (META_GROUP, Some(ReplicaRole::Learner))] {
            let mut cluster = five_nodes();
            change(&mut cluster, group, |info| begin(info, &[4], &[1]));
            let late = promotion(&cluster.groups[&group]);
            renew(&mut cluster, group, 4);
            assert_eq!(apply(&mut cluster, group, late), Err(MoveError::Outdated));
            change(&mut cluster, group, promotion);
            let new = cluster.next_replica;
            renew(&mut cluster, group, 1);
            assert_eq!(cluster.groups[&group].held_by(1), role.map(|role| (new, role)));
        }
    }

    fn command_of(info: &GroupInfo, choice: u8, add: &[u64], remove: &[u64]) -> MoveCommand {
        let id = info.moving.as_ref().map_or(0, |moving| moving.id);
        match choice {
            0..3 => begin(info, add, remove),
            3..5 => promotion(info),
            5 => MoveCommand::Finish { id },
            6 => MoveCommand::Cancel { id },
            7 => MoveCommand::Revert {
                id,
                voters: ids(&[info.leaving(), &info.replicas[1..]].concat()),
            },
            8 => MoveCommand::SetLearners(add.to_vec()),
            _ => MoveCommand::PreferLeader(add.first().copied().unwrap_or(1)),
        }
    }

    fn held(info: &GroupInfo) -> BTreeSet<(ReplicaId, u64)> {
        info.members()
            .map(|(held, _)| (held.replica, held.node))
            .collect()
    }

    fn nodes() -> impl Strategy<Value = Vec<u64>> {
        prop::collection::vec(1..=6_u64, 0..3)
    }

    proptest! {
        #[test]
        fn commands_are_repeatable_and_keep_the_placement_valid(
            group in META_GROUP..=SHARD,
            choices in prop::collection::vec((0..10_u8, nodes(), nodes()), 1..30),
        ) {
            let mut cluster = five_nodes();
            let mut earlier = Vec::new();
            for (choice, add, remove) in choices {
                let before = cluster.clone();
                let command = command_of(&cluster.groups[&group], choice, &add, &remove);
                if apply(&mut cluster, group, command.clone()).is_err() {
                    prop_assert_eq!(&cluster, &before);
                    continue;
                }
                // The commands of this move and of all earlier moves may arrive again. They must then change nothing.
                for late in earlier.iter().chain([&command]) {
                    let mut again = cluster.clone();
                    let _ = apply(&mut again, group, MoveCommand::clone(late));
                    prop_assert_eq!(&again, &cluster, "{:?}", late);
                }
                if matches!(choice, 3..8) {
                    earlier.push(command);
                }
                let info = &cluster.groups[&group];
                let nodes: BTreeSet<u64> = held(info).iter().map(|(_, node)| *node).collect();
                prop_assert_eq!(nodes.len(), info.members().count());
                prop_assert!(group != META_GROUP || nodes.len() == 5);
                prop_assert!(info.on(info.preferred_leader).is_some());
                let new = &held(info) - &held(&before.groups[&group]);
                let are_fresh = new.iter().all(|(replica, _)| *replica >= before.next_replica);
                prop_assert!(are_fresh);
            }
        }
    }
}
