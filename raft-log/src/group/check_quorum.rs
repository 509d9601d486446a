//! Silences a leader that gets no response from a majority, so that its followers can vote again (AVL-1).
//!
//! A follower that hears from its leader votes for no other candidate. If that leader can't commit, one such follower
//! may keep a connected majority from electing a new leader. So the leader sends neither heartbeats nor entries until a
//! majority responds again. To find out when that happens, it asks the voters for their last votes, because this
//! request doesn't renew their leases.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use openraft::AsyncRuntime;
use openraft::raft::VoteRequest;
use quorate_fault::mutant;

use super::{Group, GroupInner, LastVote};
use crate::log::StoredVote;
use crate::net::frame;
use crate::position::ReplicaId;
use crate::type_config::log_id;

impl<R: AsyncRuntime> GroupInner<R> {
    /// Starts a probe of the voters if this replica leads without a quorum and no probe is running. Returns whether the
    /// leader is paused. A paused leader must send nothing but probes.
    pub(super) fn check_quorum(self: &Arc<Self>) -> bool {
        if !self.leads_without_quorum() {
            self.peers.flags.is_paused.store(false, Relaxed);
            return false;
        }
        if let Ok(permit) = self.probing.clone().try_acquire_owned() {
            let group = Group { inner: self.clone() };
            drop(R::spawn(async move {
                group.probe_voters().await;
                drop(permit);
            }));
        }
        self.peers.is_paused()
    }

    fn leads_without_quorum(&self) -> bool {
        // This doesn't use `quorum_lost`, whose timeout is longer once the leader has offered its leadership. Such a
        // leader sends no heartbeats, so the probe may be its only way to learn of its successor, and shouldn't be
        // delayed.
        let is_overdue = self.contact.age() > self.config.quorum_timeout();
        self.contact.leads() && is_overdue && !mutant!("heartbeats_without_quorum")
    }
}

impl<R: AsyncRuntime> Group<R> {
    async fn probe_voters(&self) {
        let inner = &self.inner;
        let is_paused = &self.inner.peers.flags.is_paused;
        let pauses = !self.majority_responds().await && inner.leads_without_quorum();
        let was_paused = is_paused.swap(pauses, Relaxed);
        if pauses && !was_paused {
            tracing::debug!(log = %inner.log, "no majority responds to this leader; it lets the others elect");
        } else if was_paused && !pauses {
            inner.peers.note_missed();
        }
    }

    /// Asks the voters for their last votes, and returns whether a majority responds. If a voter has voted for another
    /// replica in a later term, this leader steps down and the result is false.
    async fn majority_responds(&self) -> bool {
        let status = self.status();
        let voters: BTreeSet<ReplicaId> = status.voters.iter().flatten().copied().collect();
        let others = voters.into_iter().filter(|voter| *voter != status.replica);
        let mut requests: FuturesUnordered<_> = others.map(|voter| self.request_last_vote(voter)).collect();
        let mut responded = BTreeSet::from([status.replica]);
        while let Some(response) = requests.next().await {
            let Some(vote) = response else { continue };
            if vote.term > status.term && vote.leader != status.replica {
                self.enter_term_of(vote).await;
                return false;
            }
            responded.insert(vote.replica);
            let is_majority =
                |set: &Vec<ReplicaId>| set.iter().filter(|id| responded.contains(id)).count() * 2 > set.len();
            if status.voters.iter().all(is_majority) {
                return true;
            }
        }
        false
    }

    /// Moves this replica to the term of `later`, as a rejected heartbeat would.
    ///
    /// openraft sends no heartbeats after it has offered its leadership to another replica. So without this step, a
    /// leader would never learn of a successor that can't connect to it. The vote is only recorded locally, so it
    /// elects nobody.
    async fn enter_term_of(&self, later: LastVote) {
        let vote = StoredVote {
            term: later.term,
            voted_for: later.leader,
            committed: false,
        };
        let request = VoteRequest {
            vote: frame::from_stored(vote),
            last_log_id: self.last_position().map(log_id),
            // Mark the request as a leadership transfer, so that it overrides this leader's own lease.
            leadership_transfer_from: self.inner.view.vote().map(frame::from_stored),
        };
        // A failure can be ignored, because the next probe finds the same term and tries again.
        let _ = self.inner.raft.vote(request).await;
    }
}
