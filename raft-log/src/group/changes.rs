//! Conditional membership changes: a change is made only if the membership hasn't changed since the caller read it.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use openraft::async_runtime::WatchReceiver;
use openraft::raft::Precondition;
use openraft::{AsyncRuntime, ChangeMembers, Instant};

use super::Group;
use super::members::MembershipChangeError;
use crate::net::{Control, NetworkError, frame};
use crate::position::{LogPosition, ReplicaId};
use crate::type_config::{log_id, position};

/// The newest membership in a replica's log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GroupMembership {
    /// The entry that holds the membership, or `None` before the replica has any.
    pub entry: Option<LogPosition>,
    /// Whether that entry is committed.
    pub is_committed: bool,
    /// Whether the membership is a joint configuration.
    pub is_joint: bool,
    /// The voters. In a joint configuration, these are the voters of both sets.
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
    /// Makes these members the voters, and demotes the other voters to learners. The change goes through a joint
    /// configuration, unless every majority of the old voters overlaps every majority of the new ones.
    SetVoters(BTreeSet<ReplicaId>),
    /// Completes a [`SetVoters`](Self::SetVoters) that has stopped at its joint configuration.
    LeaveJoint,
}

/// How well a member keeps up with its leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemberProgress {
    /// The member doesn't respond, or has never heard from a leader.
    Silent,
    /// The member responds, but lacks entries or has many left to apply.
    Lagging,
    /// The member responds, and gets new entries in time.
    CaughtUp,
}

/// How far a member may be behind its leader and still count as caught up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MaxLag {
    /// The time within which the member must receive all entries that the leader had at the start of the check.
    pub time: Duration,
    /// How many committed entries may still be unapplied on the member after that time. This is checked separately,
    /// because storing entries can be much faster than applying them.
    pub unapplied_entries: u64,
}

impl<R: AsyncRuntime> Group<R> {
    /// The newest membership in this replica's log.
    pub fn membership(&self) -> GroupMembership {
        let metrics = self.inner.raft.metrics();
        let metrics = metrics.borrow_watched();
        let entry = metrics.membership_config.log_id();
        let newest = metrics.membership_config.membership();
        GroupMembership {
            entry: entry.as_ref().map(position),
            is_committed: entry.is_some() && metrics.committed_membership_config.log_id() == entry,
            is_joint: newest.get_joint_config().len() > 1,
            voters: newest.voter_ids().collect(),
            learners: newest.non_write_voter_ids().collect(),
        }
    }

    /// Commits a change, but only if the newest membership in the log is still `noted`, which the caller has read
    /// earlier.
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
        let _no_handover = if changes_voters {
            Some(self.inner.voters_lock.write().await)
        } else {
            None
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

    /// Checks how well `member` keeps up with the log. Call this on the leader.
    pub async fn progress_of(&self, member: ReplicaId, max_lag: MaxLag) -> MemberProgress {
        if member == self.replica() {
            return MemberProgress::CaughtUp;
        }
        // Ask the member directly, because in an idle group a dead member still appears to have the whole log.
        if self.request_last_vote(member).await.is_none() {
            return MemberProgress::Silent;
        }
        let end = self.status().last_log;
        let deadline = R::Instant::now() + max_lag.time;
        if self.catch_up(member, deadline, |_| end).await.is_err() {
            return MemberProgress::Lagging;
        }
        let committed = self.status().committed.map_or(0, |entry| entry.index);
        let is_close = |applied: u64| committed.saturating_sub(applied) <= max_lag.unapplied_entries;
        match self
            .inner
            .peers
            .call(member, Control::Applied, Bytes::new())
            .await
        {
            Ok(response) if frame::decode(&response).is_ok_and(is_close) => MemberProgress::CaughtUp,
            // An earlier release doesn't know this request, so its applied index can't be checked. Count it as caught
            // up.
            Err(NetworkError::Refused(_)) => MemberProgress::CaughtUp,
            _ => MemberProgress::Lagging,
        }
    }

    /// Handles a leader's request for the index of the last entry that this replica has applied.
    pub(crate) fn handle_applied(&self) -> Result<Bytes, NetworkError> {
        let applied = self.applied().map_or(0, |entry| entry.index);
        frame::encode(&applied).map_err(|error| NetworkError::Refused(error.to_string()))
    }
}
