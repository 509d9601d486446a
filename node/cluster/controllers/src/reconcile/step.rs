//! Decides the next step that brings a group's membership closer to its placement. This module does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use quorate_cluster::meta::{GroupInfo, MoveCommand, MoveStep, ReplicaInfo, ReplicaRole};
use quorate_raft_log::{GroupMembership, MemberProgress, MembershipChange, ReplicaId};

/// What a leader does next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Does nothing, because the group matches its placement.
    Rest,
    /// Waits for these replicas to catch up.
    Await(Vec<ReplicaId>),
    /// Changes Raft's membership.
    Change(MembershipChange),
    /// Transfers the leadership to one of these voters.
    HandOver(Vec<ReplicaInfo>),
    /// Proposes a command to the meta group.
    Propose(MoveCommand),
}

/// What a leader knows of the current and future voters.
#[derive(Debug, Default)]
pub(super) struct Followers {
    pub(super) progress: BTreeMap<ReplicaId, MemberProgress>,
    /// The *lost* replicas, which aren't expected to catch up any more.
    pub(super) lost: BTreeSet<ReplicaId>,
}

impl Followers {
    fn is_caught_up(&self, replica: ReplicaId) -> bool {
        self.progress.get(&replica) == Some(&MemberProgress::CaughtUp)
    }

    /// Returns a step that waits for lagging replicas, or `None` if `voters` can become the group's voters now. For
    /// that, all of `required` and a majority of `voters` must have caught up. If Raft entered a joint configuration
    /// while a majority of the new voters is behind, the group would stop, and that can't be undone.
    fn missing(&self, voters: &BTreeSet<ReplicaId>, required: &BTreeSet<ReplicaId>) -> Option<Step> {
        let mut behind: Vec<ReplicaId> = voters.iter().copied().collect();
        behind.retain(|voter| !self.is_caught_up(*voter));
        if behind.len() * 2 < voters.len() {
            behind.retain(|voter| required.contains(voter));
        }
        (!behind.is_empty()).then_some(Step::Await(behind))
    }
}

fn ids<'a>(replicas: impl IntoIterator<Item = &'a ReplicaInfo>) -> BTreeSet<ReplicaId> {
    replicas.into_iter().map(|held| held.replica).collect()
}

/// Whether a group has the wanted voters and learners, and no move.
pub fn is_as_wanted(membership: &GroupMembership, wanted: &GroupInfo) -> bool {
    wanted.moving.is_none()
        && !membership.is_joint
        && membership.voters == ids(&wanted.replicas)
        && membership.learners == ids(&wanted.learners)
}

/// Returns the change of learners that makes Raft's members match the placement, if they differ. A former voter stays a
/// learner until its move is finished. Requests are routed to it until then, so it has to know the leader.
pub(super) fn change_of_learners(
    own: ReplicaId,
    membership: &GroupMembership,
    wanted: &GroupInfo,
) -> Option<MembershipChange> {
    let mut stray = membership.learners.clone();
    let mut missing = BTreeSet::new();
    stray.remove(&own);
    for (ReplicaInfo { replica, .. }, role) in wanted.members() {
        stray.remove(&replica);
        let is_member = membership.voters.contains(&replica) || membership.learners.contains(&replica);
        if !is_member && role != ReplicaRole::Leaving {
            missing.insert(replica);
        }
    }
    if !stray.is_empty() {
        return Some(MembershipChange::RemoveLearners(stray));
    }
    (!missing.is_empty()).then_some(MembershipChange::AddLearners(missing))
}

/// Returns the next step of the leader `own`. The membership must be committed, must not be joint, and must need no
/// [`change_of_learners`].
pub(super) fn next_step(
    own: ReplicaId,
    membership: &GroupMembership,
    wanted: &GroupInfo,
    followers: &Followers,
) -> Step {
    let of_voters = change_of_voters(own, membership, wanted, followers);
    let Some(moving) = &wanted.moving else {
        return of_voters.unwrap_or(Step::Rest);
    };
    match (&moving.step, of_voters) {
        (MoveStep::Switching { .. }, Some(step)) => {
            let voters = membership.voters.iter().copied().collect();
            if must_revert(membership, wanted, followers, &step) {
                Step::Propose(MoveCommand::Revert {
                    id: moving.id,
                    voters,
                })
            } else {
                step
            }
        }
        (MoveStep::Switching { .. }, None) => Step::Propose(MoveCommand::Finish { id: moving.id }),
        // Waiting for a lagging voter (`Await`) doesn't hold up the move, because this move may be the one that
        // replaces that voter.
        (MoveStep::CatchingUp { joining, replaced }, None | Some(Step::Await(_))) => {
            let staying = wanted.replicas.iter().filter(|r| !replaced.contains(&r.node));
            let promote = Step::Propose(MoveCommand::Promote {
                id: moving.id,
                caught_up: ids(joining).into_iter().collect(),
            });
            let missing = followers.missing(&ids(staying.chain(joining)), &ids(joining));
            missing.unwrap_or(promote)
        }
        (MoveStep::CatchingUp { .. }, Some(step)) => step,
    }
}

/// Whether a move in the step `Switching` must be reverted to Raft's current voters, instead of taking the step
/// `forward`. That is the case if the new voters depend on a lost replica, while a majority of the current voters has
/// caught up.
fn must_revert(
    membership: &GroupMembership,
    wanted: &GroupInfo,
    followers: &Followers,
    forward: &Step,
) -> bool {
    let present = &membership.voters;
    let new = ids(&wanted.replicas);
    let is_needed = |voter: &ReplicaId| {
        !present.contains(voter) || matches!(forward, Step::Await(awaited) if awaited.contains(voter))
    };
    *present != new
        && new.intersection(&followers.lost).any(is_needed)
        // A revert is possible only if all current voters are still in the placement. That isn't the case if the node
        // of a voter was wiped.
        && present.is_subset(&ids(wanted.serving()))
        && followers.missing(present, &BTreeSet::new()).is_none()
}

/// Returns the next step toward the wanted voters, or `None` if the group already has those voters and one of them
/// leads.
fn change_of_voters(
    own: ReplicaId,
    membership: &GroupMembership,
    wanted: &GroupInfo,
    followers: &Followers,
) -> Option<Step> {
    let mut voters = ids(&wanted.replicas);
    if membership.voters == voters && voters.contains(&own) {
        return None;
    }
    let mut required = &voters - &membership.voters;
    if matches!(
        wanted.moving.as_ref().map(|m| &m.step),
        Some(MoveStep::Switching { .. })
    ) {
        // Don't wait for lost replicas to catch up, because no repair can begin until the move is finished. `next_step`
        // may still revert the move instead.
        required = &required - &followers.lost;
    }
    if let Some(wait) = followers.missing(&voters, &required) {
        return Some(wait);
    }
    if !voters.contains(&own) {
        let mut successors = wanted.replicas.clone();
        successors.retain(|r| membership.voters.contains(&r.replica) && followers.is_caught_up(r.replica));
        if !successors.is_empty() {
            return Some(Step::HandOver(successors));
        }
        // None of the voters that stay can take over as leader. So this replica stays a voter while the new voters are
        // added, and hands over afterwards.
        voters.insert(own);
    }
    Some(Step::Change(MembershipChange::SetVoters(voters)))
}

#[cfg(test)]
mod tests {
    use MembershipChange::{AddLearners, RemoveLearners, SetVoters};

    use super::*;
    use quorate_cluster::meta::{Move, MoveReason};

    /// Places each replica on the node that has the same id.
    fn held(replicas: &[ReplicaId]) -> Vec<ReplicaInfo> {
        let on_its_node = |&replica| ReplicaInfo {
            replica,
            node: replica,
        };
        replicas.iter().map(on_its_node).collect()
    }

    fn placed(voters: &[ReplicaId], step: Option<MoveStep>) -> GroupInfo {
        GroupInfo {
            moving: step.map(|step| Move {
                id: 7,
                reason: MoveReason::Balance,
                started_ms: 0,
                step,
            }),
            ..GroupInfo::bootstrapped(held(voters), voters[0])
        }
    }

    fn catching_up(voters: &[ReplicaId], joining: &[ReplicaId], replaced: &[u64]) -> GroupInfo {
        let joining = held(joining);
        let replaced = replaced.to_vec();
        placed(voters, Some(MoveStep::CatchingUp { joining, replaced }))
    }

    fn switching(voters: &[ReplicaId], leaving: &[ReplicaId]) -> GroupInfo {
        let leaving = held(leaving);
        placed(voters, Some(MoveStep::Switching { leaving }))
    }

    fn raft(voters: &[ReplicaId], learners: &[ReplicaId]) -> GroupMembership {
        GroupMembership {
            voters: voters.iter().copied().collect(),
            learners: learners.iter().copied().collect(),
            ..GroupMembership::default()
        }
    }

    fn all_but(unreachable: &[ReplicaId]) -> Followers {
        let progress = |replica| {
            if unreachable.contains(&replica) {
                (replica, MemberProgress::Silent)
            } else {
                (replica, MemberProgress::CaughtUp)
            }
        };
        Followers {
            progress: (1..=9).map(progress).collect(),
            lost: BTreeSet::new(),
        }
    }

    /// Returns the step that replica 1 takes as the leader.
    fn step(membership: &GroupMembership, wanted: &GroupInfo, unreachable: &[ReplicaId]) -> Step {
        let of_learners = change_of_learners(1, membership, wanted).map(Step::Change);
        of_learners.unwrap_or_else(|| next_step(1, membership, wanted, &all_but(unreachable)))
    }

    fn set_voters(voters: &[ReplicaId]) -> Step {
        Step::Change(SetVoters(voters.iter().copied().collect()))
    }

    fn promote(caught_up: &[ReplicaId]) -> Step {
        let caught_up = caught_up.to_vec();
        Step::Propose(MoveCommand::Promote { id: 7, caught_up })
    }

    #[test]
    fn a_move_adds_promotes_switches_finishes_and_removes() {
        let begun = catching_up(&[1, 2, 3], &[4], &[3]);
        let promoted = switching(&[1, 2, 4], &[3]);
        let before = raft(&[1, 2, 3], &[4]);
        let after = raft(&[1, 2, 4], &[3]);
        let finished = placed(&[1, 2, 4], None);
        let add = Step::Change(AddLearners([4].into()));
        assert_eq!(step(&raft(&[1, 2, 3], &[]), &begun, &[]), add);
        assert_eq!(step(&before, &begun, &[4]), Step::Await(vec![4]));
        assert_eq!(step(&before, &begun, &[3]), promote(&[4]));
        assert_eq!(step(&before, &promoted, &[3]), set_voters(&[1, 2, 4]));
        let finish = Step::Propose(MoveCommand::Finish { id: 7 });
        assert_eq!(step(&after, &promoted, &[]), finish);
        assert_eq!(step(&raft(&[1, 2, 4], &[]), &promoted, &[]), finish);
        let remove = Step::Change(RemoveLearners([3].into()));
        assert_eq!(step(&after, &finished, &[]), remove);
        assert!(!is_as_wanted(&after, &finished) && is_as_wanted(&raft(&[1, 2, 4], &[]), &finished));
    }

    #[test]
    fn wanted_learners_stay_learners() {
        let mut wanted = placed(&[1], None);
        wanted.learners = held(&[2]);
        let add = Step::Change(AddLearners([2].into()));
        assert_eq!(step(&raft(&[1], &[]), &wanted, &[]), add);
        assert_eq!(step(&raft(&[1], &[2]), &wanted, &[]), Step::Rest);
        assert!(is_as_wanted(&raft(&[1], &[2]), &wanted));
    }

    #[test]
    fn a_leader_that_leaves_hands_over_to_a_voter_that_stays_and_answers() {
        let before = raft(&[1, 2, 3], &[4]);
        let wanted = switching(&[2, 3, 4], &[1]);
        assert_eq!(step(&before, &wanted, &[2]), Step::HandOver(held(&[3])));
        // Replica 1 was elected during the joint configuration, and became a learner when that ended.
        let after = raft(&[2, 3, 4], &[1]);
        assert_eq!(step(&after, &wanted, &[]), Step::HandOver(held(&[2, 3, 4])));
    }

    #[test]
    fn the_only_voter_gives_its_successor_a_vote_before_it_hands_over() {
        let wanted = switching(&[2], &[1]);
        assert_eq!(step(&raft(&[1], &[2]), &wanted, &[]), set_voters(&[1, 2]));
        assert_eq!(
            step(&raft(&[1, 2], &[]), &wanted, &[]),
            Step::HandOver(held(&[2]))
        );
    }

    #[test]
    fn voters_change_only_if_a_majority_of_the_new_ones_has_caught_up() {
        let three = raft(&[1, 2, 3], &[]);
        let begun = catching_up(&[1, 2, 3], &[], &[3]);
        let promoted = switching(&[1, 2], &[3]);
        assert_eq!(step(&three, &begun, &[2]), Step::Await(vec![2]));
        assert_eq!(step(&three, &begun, &[3]), promote(&[]));
        assert_eq!(step(&three, &promoted, &[2]), Step::Await(vec![2]));
    }

    /// Returns the step that replica 1 takes when the replicas in `lost` are lost.
    fn without(lost: &[ReplicaId], membership: &GroupMembership, wanted: &GroupInfo) -> Step {
        let mut followers = all_but(lost);
        followers.lost.extend(lost);
        next_step(1, membership, wanted, &followers)
    }

    #[test]
    fn a_move_whose_new_voters_need_a_lost_replica_is_reverted() {
        for (present, learners, new, leaving, lost) in [
            (&[1][..], &[4][..], &[4][..], &[1][..], 4),
            (&[1, 2], &[4], &[1, 4], &[2], 4),
            (&[1, 2], &[4], &[2, 4], &[1], 4),
            (&[1, 2, 3], &[4], &[1, 2, 4], &[3], 4),
            (&[1, 2, 3], &[], &[1, 2], &[3], 2),
            // In this case the leader has already made the new replicas voters, and can't hand over its leadership.
            (&[1, 4, 5], &[2], &[4, 5], &[1, 2], 5),
        ] {
            let membership = raft(present, learners);
            let wanted = switching(new, leaving);
            assert_eq!(step(&membership, &wanted, &[lost]), Step::Await(vec![lost]));
            let voters = present.to_vec();
            let revert = Step::Propose(MoveCommand::Revert { id: 7, voters });
            assert_eq!(without(&[lost], &membership, &wanted), revert);
        }
    }

    #[test]
    fn a_move_is_not_reverted_to_voters_that_are_no_better() {
        let before = raft(&[1, 2, 3], &[4]);
        let forward = set_voters(&[1, 2, 4]);
        let wiped_source = switching(&[1, 2, 4], &[]);
        assert_eq!(without(&[3, 4], &before, &wiped_source), forward);
        let lost_bystander = without(&[2], &before, &switching(&[1, 2, 4], &[3]));
        assert_eq!(lost_bystander, forward);
        let has_its_vote = without(&[4], &raft(&[1, 4], &[]), &switching(&[4], &[1]));
        assert_eq!(has_its_vote, Step::Await(vec![4]));
    }

    #[test]
    fn a_wiped_voter_is_refilled_and_holds_up_no_move() {
        let wanted = placed(&[1, 2, 5], None);
        let refilling = raft(&[1, 2, 3], &[5]);
        assert_eq!(step(&refilling, &wanted, &[3, 5]), Step::Await(vec![5]));
        assert_eq!(step(&refilling, &wanted, &[3]), set_voters(&[1, 2, 5]));
        let replacing = catching_up(&[1, 2, 5], &[6], &[5]);
        assert_eq!(
            step(&raft(&[1, 2, 3], &[5, 6]), &replacing, &[3, 5]),
            promote(&[6])
        );
    }
}
