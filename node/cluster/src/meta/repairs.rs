//! The commands that record scrubs, and that replace a damaged replica by a new one on the same node.
//!
//! Enforces SCB-1 and SCB-2.

use std::sync::Arc;

use quorate_raft_log::{GroupId, ReplicaId};
use serde::{Deserialize, Serialize};

use super::cluster::Cluster;
use super::moves::allot;
use super::nodes::NodeState;
use super::placement::{Move, MoveReason, MoveStep, is_scrubbed};
use super::scrubs::{Damage, ScrubPass, scrubbed};

/// The maximum length of a description of damage. A longer description is truncated, because every node stores it.
const MAX_DAMAGE_CHARS: usize = 400;

/// A change of the [`Scrubs`](super::scrubs::Scrubs). Variants are stored by position, so new ones must be appended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScrubCommand {
    /// Requests a scrub of every replica now.
    Request,
    /// What a node has found out about one of its replicas.
    Report {
        /// The group.
        group: GroupId,
        /// The replica.
        replica: ReplicaId,
        /// The scrub that has ended, or `None` if the damage was found by a read other than a scrub.
        pass: Option<ScrubPass>,
        /// The damage, if there is any.
        damage: Option<String>,
    },
    /// Replaces a damaged replica by a new replica on the same node. The group's leader proposes this command.
    Repair {
        /// The group.
        group: GroupId,
        /// The damaged replica.
        replica: ReplicaId,
        /// The leader, which will fill the new replica.
        source: ReplicaId,
        /// The time by the proposer's clock, in milliseconds since 1970.
        now_ms: i64,
    },
}

/// Why a [`ScrubCommand`] is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum RepairError {
    #[error("group {0} has no voter or learner with the id {1}")]
    Unknown(GroupId, ReplicaId),
    #[error("replica {0} is not damaged")]
    Intact(ReplicaId),
    #[error("replica {0} hasn't been found intact since the damage was reported")]
    Unverified(ReplicaId),
    #[error("another move of group {0} is under way")]
    Busy(GroupId),
    #[error("node {0} is being drained, which replaces its replicas anyway")]
    Draining(u64),
}

/// Applies a command. After an error, nothing has changed.
pub(super) fn apply(cluster: &mut Cluster, command: ScrubCommand) -> Result<(), RepairError> {
    match command {
        ScrubCommand::Request => {
            let scrubs = &mut Arc::make_mut(&mut cluster.members).scrubs;
            scrubs.epoch += 1;
            scrubs.requested = scrubs.epoch;
            Ok(())
        }
        ScrubCommand::Report {
            group,
            replica,
            pass,
            damage,
        } => report(cluster, (group, replica), pass, damage),
        ScrubCommand::Repair {
            group,
            replica,
            source,
            now_ms,
        } => repair(cluster, (group, replica), source, now_ms),
    }
}

/// The node of a voter or learner of a group that is scrubbed.
fn node_of(cluster: &Cluster, (group, replica): (GroupId, ReplicaId)) -> Result<u64, RepairError> {
    let info = cluster.groups.get(&group).filter(|_| is_scrubbed(group));
    let held = info.and_then(|info| scrubbed(info).find(|held| held.replica == replica));
    held.map(|held| held.node)
        .ok_or(RepairError::Unknown(group, replica))
}

fn report(
    cluster: &mut Cluster,
    key: (GroupId, ReplicaId),
    pass: Option<ScrubPass>,
    damage: Option<String>,
) -> Result<(), RepairError> {
    node_of(cluster, key)?;
    let scrubs = &mut Arc::make_mut(&mut cluster.members).scrubs;
    scrubs.replicas.retain(|(group, replica), _| {
        let info = cluster.groups.get(group);
        info.is_some_and(|info| info.members().any(|(held, _)| held.replica == *replica))
    });
    let record = scrubs.replicas.entry(key).or_default();
    // A pass from an earlier epoch than the stored one is ignored, because a retried report may arrive after a later
    // one.
    let pass = pass.filter(|pass| record.pass.is_none_or(|last| last.epoch <= pass.epoch));
    record.pass = pass.or(record.pass);
    let damage = damage.map(|what| String::from_iter(what.chars().take(MAX_DAMAGE_CHARS)));
    match (damage, &mut record.damage) {
        (Some(what), None) => {
            scrubs.epoch += 1;
            let epoch = scrubs.epoch;
            record.damage = Some(Damage { epoch, what });
        }
        (Some(what), Some(known)) if known.is_outdated_by(&what) => known.what = what,
        (Some(_), Some(_)) => {}
        // A clean pass clears the damage, because the damaged rows may have expired. A pass that began before the
        // damage was reported clears nothing, because it may have read the rows before they were damaged.
        (None, _) => {
            let began = pass.map_or(0, |pass| pass.epoch);
            record.damage.take_if(|damage| damage.epoch <= began);
        }
    }
    Ok(())
}

fn repair(
    cluster: &mut Cluster,
    (group, replica): (GroupId, ReplicaId),
    source: ReplicaId,
    now_ms: i64,
) -> Result<(), RepairError> {
    let node = node_of(cluster, (group, replica))?;
    let mut info = cluster.groups[&group].clone();
    let scrubs = &cluster.members.scrubs;
    if !scrubs.is_damaged(group, replica) {
        return Err(RepairError::Intact(replica));
    }
    if !scrubs.is_source(group, &info, source) {
        return Err(RepairError::Unverified(source));
    }
    if info.moving.is_some() {
        return Err(RepairError::Busy(group));
    }
    if cluster.members.state(node) != NodeState::Active {
        return Err(RepairError::Draining(node));
    }
    let successor = allot(cluster, node);
    match info
        .learners
        .iter_mut()
        .find(|learner| learner.replica == replica)
    {
        Some(learner) => *learner = successor,
        // The damaged voter keeps its vote and its log until the move has replaced it.
        None => {
            let members = Arc::make_mut(&mut cluster.members);
            members.last_move += 1;
            info.moving = Some(Move {
                id: members.last_move,
                reason: MoveReason::Repair,
                started_ms: now_ms,
                step: MoveStep::CatchingUp {
                    joining: vec![successor],
                    replaced: vec![node],
                },
            });
        }
    }
    cluster.groups.insert(group, info);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::moves::{self, MoveCommand};
    use crate::meta::placement::{FIRST_ALLOTTED_REPLICA, ReplicaInfo, ReplicaRole};
    use crate::meta::scrubs::{RepairState, UNOPENED};
    use crate::meta::test_cluster;

    const SHARD: GroupId = 1;
    const NEW: ReplicaId = FIRST_ALLOTTED_REPLICA;

    fn damage(cluster: &mut Cluster, replica: ReplicaId) {
        report(cluster, (SHARD, replica), None, Some("a slab".into())).unwrap();
    }

    fn intact_at(cluster: &mut Cluster, replica: ReplicaId, epoch: u64) {
        let pass = ScrubPass {
            epoch,
            finished_ms: 5,
            bytes: 6,
        };
        report(cluster, (SHARD, replica), Some(pass), None).unwrap();
    }

    fn intact(cluster: &mut Cluster, replica: ReplicaId) {
        let epoch = cluster.members.scrubs.epoch;
        intact_at(cluster, replica, epoch);
    }

    fn try_repair(cluster: &mut Cluster, replica: ReplicaId, source: ReplicaId) -> Result<(), RepairError> {
        let before = cluster.clone();
        repair(cluster, (SHARD, replica), source, 0).inspect_err(|_| assert_eq!(*cluster, before))
    }

    /// Returns the repair state of the initial voter `replica`, whose node has the same id.
    fn state(cluster: &Cluster, replica: ReplicaId, is_up: bool) -> RepairState {
        let node = replica;
        let scrubs = &cluster.members.scrubs;
        scrubs.repair_state(
            (SHARD, &cluster.groups[&SHARD]),
            ReplicaInfo { replica, node },
            |_| is_up,
        )
    }

    /// Checks SCB-1.
    #[test]
    fn a_repair_copies_only_from_a_replica_that_was_found_intact_since() {
        let mut cluster = test_cluster();
        intact(&mut cluster, 3);
        assert_eq!(try_repair(&mut cluster, 1, 3), Err(RepairError::Intact(1)));
        damage(&mut cluster, 1);
        damage(&mut cluster, 2);
        assert_eq!(state(&cluster, 1, true), RepairState::Verifying);
        for source in [1, 2, 3, 9] {
            let refused = try_repair(&mut cluster, 1, source);
            assert_eq!(refused, Err(RepairError::Unverified(source)));
        }
        intact(&mut cluster, 3);
        assert_eq!(state(&cluster, 1, true), RepairState::Queued);
        assert_eq!(state(&cluster, 1, false), RepairState::PeersDown);
        damage(&mut cluster, 3);
        assert_eq!(state(&cluster, 1, true), RepairState::AllDamaged);
        assert_eq!(try_repair(&mut cluster, 1, 3), Err(RepairError::Unverified(3)));
        cluster.groups.get_mut(&SHARD).unwrap().replicas.truncate(1);
        assert_eq!(state(&cluster, 1, true), RepairState::OnlyCopy);
    }

    #[test]
    fn only_replicas_that_cannot_be_opened_cost_a_group_its_quorum() {
        let mut cluster = test_cluster();
        let close = |cluster: &mut Cluster, replica| {
            report(cluster, (SHARD, replica), None, Some(format!("{UNOPENED}a file"))).unwrap();
        };
        let lacks_quorum = |cluster: &Cluster, voteless| {
            let scrubs = &cluster.members.scrubs;
            scrubs.lacks_quorum(SHARD, &cluster.groups[&SHARD], voteless)
        };
        damage(&mut cluster, 1);
        damage(&mut cluster, 2);
        assert!(!lacks_quorum(&cluster, Some(3)));
        close(&mut cluster, 1);
        assert!(!lacks_quorum(&cluster, None) && lacks_quorum(&cluster, Some(3)));
        close(&mut cluster, 2);
        intact(&mut cluster, 3);
        assert_eq!(state(&cluster, 1, true), RepairState::NoQuorum);
        damage(&mut cluster, 2);
        assert_eq!(state(&cluster, 1, true), RepairState::Queued);
    }

    /// Checks SCB-2.
    #[test]
    fn a_damaged_voter_stays_until_its_successor_has_caught_up_and_one_is_replaced_at_a_time() {
        let mut cluster = test_cluster();
        damage(&mut cluster, 1);
        damage(&mut cluster, 2);
        intact(&mut cluster, 3);
        try_repair(&mut cluster, 1, 3).unwrap();
        assert_eq!(cluster.groups[&SHARD].held_by(1), Some((1, ReplicaRole::Voter)));
        assert_eq!(state(&cluster, 1, true), RepairState::Copying);
        let caught_up = vec![NEW];
        for step in [
            MoveCommand::Promote { id: 1, caught_up },
            MoveCommand::Finish { id: 1 },
        ] {
            assert_eq!(try_repair(&mut cluster, 2, 3), Err(RepairError::Busy(SHARD)));
            assert_eq!(cluster.groups[&SHARD].node_of(NEW), Some(1));
            moves::apply(&mut cluster, SHARD, step).unwrap();
            assert_eq!(cluster.groups[&SHARD].held_by(1), Some((NEW, ReplicaRole::Voter)));
        }
        assert_eq!(
            try_repair(&mut cluster, 1, 3),
            Err(RepairError::Unknown(SHARD, 1))
        );
        try_repair(&mut cluster, 2, 3).unwrap();
        intact(&mut cluster, NEW);
        assert!(
            !cluster.members.scrubs.is_damaged(SHARD, 1),
            "its record is dropped"
        );
    }

    /// Checks IDS-2.
    #[test]
    fn a_node_that_is_wiped_during_a_repair_keeps_neither_replica_id() {
        let mut cluster = test_cluster();
        damage(&mut cluster, 1);
        intact(&mut cluster, 3);
        try_repair(&mut cluster, 1, 3).unwrap();
        cluster.replace_replicas(1);
        let on_node = cluster.groups[&SHARD]
            .members()
            .filter(|(held, _)| held.node == 1);
        let are_new: Vec<bool> = on_node.map(|(held, _)| held.replica > NEW).collect();
        assert_eq!(are_new, [true, true]);
    }

    #[test]
    fn a_damaged_learner_is_replaced_without_a_move() {
        let mut cluster = test_cluster();
        let info = cluster.groups.get_mut(&SHARD).unwrap();
        info.learners = info.replicas.split_off(2);
        damage(&mut cluster, 3);
        intact(&mut cluster, 1);
        try_repair(&mut cluster, 3, 1).unwrap();
        let info = &cluster.groups[&SHARD];
        assert_eq!(
            (info.held_by(3), &info.moving),
            (Some((NEW, ReplicaRole::Learner)), &None)
        );
    }

    #[test]
    fn only_a_pass_that_began_later_answers_a_request_or_clears_damage() {
        let mut cluster = test_cluster();
        damage(&mut cluster, 1);
        apply(&mut cluster, ScrubCommand::Request).unwrap();
        for (began, is_damaged, is_requested) in [
            (0, true, true),
            (1, false, true),
            (2, false, false),
            (0, false, false),
        ] {
            intact_at(&mut cluster, 1, began);
            let scrubs = &cluster.members.scrubs;
            let found = (scrubs.is_damaged(SHARD, 1), scrubs.is_requested(SHARD, 1));
            assert_eq!(found, (is_damaged, is_requested), "epoch {began}");
        }
    }
}
