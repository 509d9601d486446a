//! Membership changes that are made only if the membership is still the one that they were decided for.

use std::collections::BTreeSet;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::raft::Precondition;
use openraft::{AsyncRuntime, ChangeMembers, Instant};

use super::Group;
use super::members::MembershipChangeError;
use crate::position::{LogPosition, ReplicaId};
use crate::type_config::{log_id, position};

/// The newest membership in a replica's log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GroupMembership {
    /// The entry that holds it; `None` before the group is initialized.
    pub entry: Option<LogPosition>,
    /// Whether that entry is committed.
    pub is_committed: bool,
    /// Whether it is a joint configuration.
    pub is_joint: bool,
    /// The voters; of a joint configuration, those of both sets.
    pub voters: BTreeSet<ReplicaId>,
    /// The members without a vote.
    pub learners: BTreeSet<ReplicaId>,
}

/// A change for [`Group::change_membership_if`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MembershipChange {
    /// Adds members without a vote, and doesn't wait for them to catch up.
    AddLearners(BTreeSet<ReplicaId>),
    /// Removes members without a vote.
    RemoveLearners(BTreeSet<ReplicaId>),
    /// Makes these members the voters, by a joint configuration. The other voters become learners.
    SetVoters(BTreeSet<ReplicaId>),
    /// Completes a [`SetVoters`](Self::SetVoters) that has stopped at its joint configuration.
    LeaveJoint,
}

/// How well a member follows its leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemberProgress {
    /// It doesn't answer, or has never heard from a leader.
    Silent,
    /// It answers, but lacks entries.
    Lagging,
    /// It answers, and gets new entries in time.
    CaughtUp,
}

impl<R: AsyncRuntime> Group<R> {
    /// The newest membership in this replica's log.
    pub fn membership(&self) -> GroupMembership {
        let metrics = self.inner.raft.metrics();
        let metrics = metrics.borrow_watched();
        let (entry, newest) = (
            metrics.membership_config.log_id(),
            metrics.membership_config.membership(),
        );
        GroupMembership {
            entry: entry.as_ref().map(position),
            is_committed: entry.is_some() && metrics.committed_membership_config.log_id() == entry,
            is_joint: newest.get_joint_config().len() > 1,
            voters: newest.voter_ids().collect(),
            learners: newest.learner_ids().collect(),
        }
    }

    /// Commits a change, unless the log has another membership than `noted` by now.
    pub async fn change_membership_if(
        &self,
        noted: &GroupMembership,
        change: MembershipChange,
        timeout: Duration,
    ) -> Result<(), MembershipChangeError> {
        let changes_voters = matches!(
            change,
            MembershipChange::SetVoters(_) | MembershipChange::LeaveJoint
        );
        let _no_handover = match changes_voters {
            true => Some(self.inner.voters_lock.write().await),
            false => None,
        };
        let change = match change {
            MembershipChange::AddLearners(new) => {
                ChangeMembers::AddNodes(new.into_iter().map(|replica| (replica, ())).collect())
            }
            MembershipChange::RemoveLearners(old) => ChangeMembers::RemoveNodes(old),
            MembershipChange::SetVoters(voters) => ChangeMembers::ReplaceAllVoters(voters),
            MembershipChange::LeaveJoint => ChangeMembers::AddVoterIds(BTreeSet::new()),
        };
        let unchanged = Precondition::LastMembershipLogId {
            last_membership_log_id: noted.entry.map(log_id),
        };
        let change = self.inner.raft.change_membership_if(change, true, [unchanged]);
        self.change(change, timeout).await
    }

    /// On the leader: whether `member` has, within `max_lag`, all entries that the log has now.
    pub async fn progress_of(&self, member: ReplicaId, max_lag: Duration) -> MemberProgress {
        if member == self.replica() {
            return MemberProgress::CaughtUp;
        }
        // In an idle group, a member that has died still has the whole log.
        if self.ask_last_vote(member).await.is_none() {
            return MemberProgress::Silent;
        }
        let (end, deadline) = (self.status().last_log, R::Instant::now() + max_lag);
        match self.catch_up(member, deadline, |_| end).await {
            Ok(()) => MemberProgress::CaughtUp,
            Err(_) => MemberProgress::Lagging,
        }
    }
}
