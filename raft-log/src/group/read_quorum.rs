//! Confirms leadership for a read index with a quorum of votes.
//!
//! Before a leader gives out a read index, it must know that no other leader was elected before the read began (RDS-1).
//! It asks the voters which leader they follow. It is enough that a majority, including the leader itself, follows it:
//!
//! - **What a response proves.** If a replica follows the leader of a term when it is asked, it has not voted in a
//!   later term yet. The terms of its votes only rise, and it sends no vote before [`LogView::vote`] shows it (RFT-2).
//!   A leader of a later term has the votes of a majority, and two majorities share a voter. So there was no such
//!   leader, and every acknowledged write was committed by this leader or an earlier one.
//! - **Every request is sent after the read began.** A response says nothing about votes given after it. So a late
//!   response to an earlier request proves nothing for this read, and each response must be tied to its own request.
//!   openraft's own confirmation is not used, because it breaks this rule: it also counts a response to entries as the
//!   response to a later message that ends at the same entry. A replica that asks for a read index sends its last vote
//!   with the request, so the leader need not ask that replica.
//! - **While voters change**, a leader needs a majority of the old voters and a majority of the new ones, so both
//!   majorities have to follow. The voter sets come from the newest membership in the leader's log, at some moment
//!   after the read began. Any other leader's newest membership is the same or an adjacent one, so each of its
//!   majorities shares a voter with each majority of this membership.
//! - **A leader that restarted** has forgotten what it committed, although the votes of all replicas, including its
//!   own, may still name it. So it doesn't act as leader until it is elected again.
//! - **A new leader** does not know how much was committed in earlier terms. It learns that when an entry of its own
//!   term is committed, and gives out no read index before then.
//! - **A single voter** is its own majority. **Learners** don't vote, so their responses don't count.
//!
//! No clock and no lease is needed.
//!
//! The read index is the newest entry that the leader knows to be committed, whether or not the leader has applied it.
//! Another replica may already have applied that entry and shown it to a reader, and a later reader must not see less
//! (RDS-6).
//!
//! [`LogView::vote`]: crate::log::LogView

use openraft::async_runtime::WatchReceiver;
use openraft::{AsyncRuntime, ServerState};
use quorate_fault::mutant;

use super::{Group, Role};
use crate::position::ReplicaId;
use crate::type_config::Membership;

/// The last vote that a replica cast, which names the leader that it follows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub struct LastVote {
    /// The replica.
    pub replica: ReplicaId,
    /// The term in which the replica voted.
    pub term: u64,
    /// The replica that got the vote.
    pub leader: ReplicaId,
}

/// The term in which a replica leads, and the voters that have to confirm it.
pub(super) struct Leadership {
    pub(super) term: u64,
    /// One set of voters, or two while they are being changed.
    pub(super) voters: Vec<Vec<ReplicaId>>,
}

impl Leadership {
    pub(super) fn new(term: u64, membership: &Membership) -> Self {
        let sets = membership.get_joint_config().iter();
        Self {
            term,
            voters: sets.map(|voters| voters.iter().copied().collect()).collect(),
        }
    }
}

impl<R: AsyncRuntime> Group<R> {
    /// This replica's last vote; `None` if it never voted.
    pub fn last_vote(&self) -> Option<LastVote> {
        let vote = self.inner.view.vote()?;
        Some(LastVote {
            replica: self.replica(),
            term: vote.term,
            leader: vote.voted_for,
        })
    }

    /// Returns the leader's [`Group::read_index`] for a read that began before the votes in `others` were reported.
    ///
    /// Returns `None` if the votes in `others` and this replica's own vote are not a majority for it, in which case
    /// more voters have to be asked. Also returns `None` if this replica does not lead, if its log's device is stalled,
    /// if it hasn't committed an entry in its term yet, and briefly after a membership change.
    pub fn read_index_with(&self, others: &[LastVote]) -> Option<u64> {
        if let Some(index) = self.planted_read_index() {
            return Some(index);
        }
        if self.inner.is_stalled() {
            return None;
        }
        self.confirmed_read_index(&self.leadership_in_metrics()?, others)
    }

    /// Returns the read index, if `responses` and this replica's own vote confirm that it leads, and it has committed
    /// an entry in its term.
    pub(super) fn confirmed_read_index(&self, lead: &Leadership, responses: &[LastVote]) -> Option<u64> {
        let own = self.last_vote()?;
        if (own.term, own.leader) != (lead.term, own.replica) || lead.voters.is_empty() {
            return None;
        }
        let follows = |voter: &ReplicaId| {
            let mut all = std::iter::once(&own).chain(responses);
            all.any(|one| one.replica == *voter && (one.term, one.leader) == (own.term, own.leader))
        };
        let is_majority =
            |voters: &Vec<ReplicaId>| voters.iter().filter(|voter| follows(voter)).count() * 2 > voters.len();
        if mutant!("learner_confirms_read") {
            let others = responses.iter().map(|one| one.replica);
            let following = others
                .filter(|other| *other != own.replica && follows(other))
                .count()
                + 1;
            if lead.voters.iter().all(|voters| following * 2 > voters.len()) {
                return self.committed_in(lead.term);
            }
        }
        if lead.voters.iter().all(is_majority) {
            self.committed_in(lead.term)
        } else {
            None
        }
    }

    /// Returns the index of the newest entry that this leader knows to be committed, if that entry is from `term`.
    pub(super) fn committed_in(&self, term: u64) -> Option<u64> {
        // Also consider the commit indexes that were sent, because openraft sends a commit index to followers before it
        // updates the log's view.
        let mut newest = self
            .inner
            .view
            .committed()
            .max(self.inner.peers.sent_committed.newest());
        if mutant!("read_index_of_applied") {
            newest = self.applied();
        }
        newest.filter(|at| at.term == term).map(|at| at.index)
    }

    /// Returns this replica's leadership according to openraft's metrics, or `None` if it does not lead. Also returns
    /// `None` briefly after a membership change, because the change reaches the metrics a little later than the log.
    fn leadership_in_metrics(&self) -> Option<Leadership> {
        let metrics = self.inner.raft.metrics();
        let metrics = metrics.borrow_watched();
        let shown = &metrics.membership_config;
        let index = shown.log_id().as_ref().map(|id| id.index);
        let is_newest = self.inner.view.has_no_members_after(index);
        (metrics.state == ServerState::Leader && is_newest)
            .then(|| Leadership::new(metrics.current_term, shown.membership()))
    }

    /// The read index that a leader with a planted bug returns.
    pub(super) fn planted_read_index(&self) -> Option<u64> {
        if mutant!("read_without_read_index") {
            let status = self.status();
            return (status.role == Role::Leader).then(|| status.applied.map_or(0, |applied| applied.index));
        }
        // The maximum age of an earlier acknowledgement that the bug accepts as confirmation of this read.
        let mut oldest = None;
        if mutant!("no_vote_guard") {
            oldest = Some(self.inner.config.election_timeout_max());
        }
        if mutant!("old_answer_confirms") {
            oldest = Some(std::time::Duration::MAX);
        }
        let oldest = oldest?;
        let metrics = self.inner.raft.metrics().borrow_watched().clone();
        let answered = self.inner.contact.age() < oldest;
        (metrics.state == ServerState::Leader && answered)
            .then(|| self.committed_in(metrics.current_term))
            .flatten()
    }
}
