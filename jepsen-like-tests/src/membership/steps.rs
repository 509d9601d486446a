//! Recognizes the steps of a join, a move and a removal in the status, and the nodes that are involved in them.

use std::collections::BTreeMap;

use quorate_client::{MembershipStatus, replica_move};

use crate::checker::META_GROUP;

/// What an operator does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Operation {
    /// A node joins with a token.
    Join,
    /// A node is drained.
    Drain,
    /// The drained node gets its share back.
    Undrain,
    /// A node is removed.
    Remove,
}

/// A step of an operation, in the order in which they first happen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Step {
    /// The new node has been started, and isn't a member yet.
    Invited,
    /// The new node is a member, and has no replica yet.
    Admitted,
    /// A move is planned, and hasn't begun.
    Planned,
    /// The new replica is catching up.
    Copying,
    /// The new replica has been promoted, and the old one is leaving.
    Switching,
    /// The old replica has just been removed from the placement, and is about to be erased.
    Finished,
    /// The node has just ceased to be a member.
    Removed,
}

/// A node's role in a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Victim {
    /// The node that a replica moves away from, the node that is removed, or the member that a joining node contacts
    /// first.
    Source,
    /// The node that gets the replica, or that joins.
    Target,
    /// The leader of the group whose replica moves. In steps without a move, it is the leader of the first shard.
    Leader,
    /// The leader of the meta group.
    MetaLeader,
}

impl Operation {
    pub(super) fn steps(self) -> &'static [Step] {
        use Step::{Admitted, Copying, Finished, Invited, Planned, Removed, Switching};
        match self {
            Operation::Join => &[Invited, Admitted, Copying, Switching, Finished],
            Operation::Drain | Operation::Undrain => &[Planned, Copying, Switching, Finished],
            Operation::Remove => &[Planned, Copying, Switching, Finished, Removed],
        }
    }
}

impl Step {
    pub(super) fn victims(self) -> &'static [Victim] {
        match self {
            Step::Removed => &[Victim::Source, Victim::Leader, Victim::MetaLeader],
            _ => &[Victim::Source, Victim::Target, Victim::Leader, Victim::MetaLeader],
        }
    }
}

/// A step that is under way.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Moment {
    pub(super) step: Step,
    /// The group whose replica moves, if the step belongs to a move.
    pub(super) group: Option<u32>,
    source: Option<u64>,
    target: Option<u64>,
}

impl Moment {
    /// Returns the node that has the role `victim` in this step, if `status` shows it.
    pub(super) fn node(&self, victim: Victim, status: &MembershipStatus) -> Option<u64> {
        let leader = |group: u32| {
            let placement = status.groups.iter().find(|placement| placement.group == group)?;
            // Trust the reported leader only if the responding node has a replica of the group. Other nodes know only
            // the last leader that was reported to them, which may be outdated.
            let knows = group == META_GROUP || placement.voters.contains(&status.node);
            placement.leader_node.filter(|_| knows)
        };
        match victim {
            Victim::Source => self.source,
            Victim::Target => self.target,
            Victim::Leader => leader(self.group.unwrap_or(1)),
            Victim::MetaLeader => leader(META_GROUP),
        }
    }
}

/// Follows one operation through successive statuses.
#[derive(Debug)]
pub(super) struct Steps {
    operation: Operation,
    /// The node that joins, is drained or is removed.
    subject: u64,
    /// The moves of the previous status, by group.
    moves: BTreeMap<u32, Moment>,
    was_removed: bool,
}

impl Steps {
    pub(super) fn new(operation: Operation, subject: u64) -> Steps {
        Steps {
            operation,
            subject,
            moves: BTreeMap::new(),
            was_removed: false,
        }
    }

    /// Takes the next polled status, and returns the steps that are under way in it.
    pub(super) fn moments(&mut self, status: &MembershipStatus) -> Vec<Moment> {
        let mut before = std::mem::take(&mut self.moves);
        for moving in &status.moves {
            let step = match moving.step() {
                replica_move::Step::Copying => Step::Copying,
                replica_move::Step::Switching => Step::Switching,
                _ => Step::Planned,
            };
            // Take the target from the previous status, because a move that is switching no longer names it.
            let known = before.remove(&moving.group).and_then(|moment| moment.target);
            self.moves.entry(moving.group).or_insert(Moment {
                step,
                group: Some(moving.group),
                source: moving.from_nodes.first().copied(),
                target: moving.to_nodes.first().copied().or(known),
            });
        }
        let gone = before.into_values().filter(|moment| moment.step != Step::Planned);
        let finished = gone.map(|moment| Moment {
            step: Step::Finished,
            ..moment
        });
        let of_subject = self.of_subject(status);
        self.moves
            .values()
            .copied()
            .chain(finished)
            .chain(of_subject)
            .collect()
    }

    fn of_subject(&mut self, status: &MembershipStatus) -> Option<Moment> {
        let subject = Some(self.subject);
        let group = None;
        if status.removed.contains(&self.subject) && !std::mem::replace(&mut self.was_removed, true) {
            return Some(Moment {
                step: Step::Removed,
                group,
                source: subject,
                target: None,
            });
        }
        let step = match status.members.iter().find(|member| member.id == self.subject) {
            _ if self.operation != Operation::Join => return None,
            None => Step::Invited,
            Some(member) if member.replicas == 0 => Step::Admitted,
            Some(_) => return None,
        };
        let source = status.members.first().map(|member| member.id);
        Some(Moment {
            step,
            group,
            source,
            target: subject,
        })
    }
}

#[cfg(test)]
mod tests {
    use quorate_client::{GroupPlacement, Member, ReplicaMove};

    use super::*;

    #[test]
    fn a_join_is_followed_through_its_steps() {
        let mut steps = Steps::new(Operation::Join, 4);
        let mut status = MembershipStatus::default();
        let mut next = |status: &MembershipStatus| {
            let moments = steps.moments(status);
            Vec::from_iter(
                moments
                    .iter()
                    .map(|moment| (moment.step, moment.node(Victim::Target, status))),
            )
        };
        assert_eq!(next(&status), [(Step::Invited, Some(4))]);
        status.members.push(Member {
            id: 4,
            ..Member::default()
        });
        assert_eq!(next(&status), [(Step::Admitted, Some(4))]);
        status.members[0].replicas = 1;
        let step = replica_move::Step::Copying.into();
        status.moves.push(ReplicaMove {
            to_nodes: vec![4],
            step,
            ..ReplicaMove::default()
        });
        assert_eq!(next(&status), [(Step::Copying, Some(4))]);
        status.moves[0].set_step(replica_move::Step::Switching);
        status.moves[0].to_nodes.clear();
        assert_eq!(next(&status), [(Step::Switching, Some(4))]);
        status.moves.clear();
        assert_eq!(next(&status), [(Step::Finished, Some(4))]);
        assert_eq!(next(&status), []);
    }

    #[test]
    fn only_a_voter_is_believed_about_the_leader() {
        let moment = Moment {
            step: Step::Copying,
            group: Some(2),
            source: None,
            target: None,
        };
        let placement = GroupPlacement {
            group: 2,
            leader_node: Some(1),
            voters: vec![1, 2, 3],
            ..GroupPlacement::default()
        };
        let at = |node| MembershipStatus {
            node,
            groups: vec![placement.clone()],
            ..MembershipStatus::default()
        };
        assert_eq!(moment.node(Victim::Leader, &at(3)), Some(1));
        assert_eq!(moment.node(Victim::Leader, &at(4)), None);
    }
}
