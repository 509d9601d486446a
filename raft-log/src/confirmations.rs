//! What node heartbeats have confirmed of a group's leadership. openraft doesn't see them, so its lease runs out in a
//! quiescent group, and this record stands in for it. No read relies on it.

use std::time::Duration;

use openraft::{AsyncRuntime, Instant};
use parking_lot::Mutex;

use crate::position::ReplicaId;

/// The confirmations of one replica.
pub(crate) struct Confirmations<R: AsyncRuntime> {
    lease: Duration,
    state: Mutex<State<R::Instant>>,
}

struct State<I> {
    /// The term that `leadership` and `members` are about.
    term: u64,
    /// On a follower, when it last confirmed its leader. On a leader, when it sent what a majority last confirmed.
    leadership: Option<I>,
    /// On a leader, when it sent what each member last confirmed.
    members: Vec<(ReplicaId, I)>,
    /// What was sent until then doesn't count, because the group has sent heartbeats of its own.
    woken_at: Option<I>,
    /// When a heartbeat of openraft was last answered from this record.
    answered_at: Option<I>,
}

impl<I> State<I> {
    /// Goes on to `term` if it is newer. Returns whether the record is about it.
    fn enter(&mut self, term: u64) -> bool {
        if term > self.term {
            (self.term, self.leadership) = (term, None);
            self.members.clear();
        }
        term == self.term
    }
}

impl<R: AsyncRuntime> Confirmations<R> {
    /// A confirmation counts for the time of a `lease`.
    pub(crate) fn new(lease: Duration) -> Self {
        let state = State {
            term: 0,
            leadership: None,
            members: Vec::new(),
            woken_at: None,
            answered_at: None,
        };
        Self {
            lease,
            state: Mutex::new(state),
        }
    }

    /// Notes that this follower has confirmed the leader of `term`.
    pub(crate) fn follow(&self, term: u64) {
        let mut state = self.state.lock();
        if state.enter(term) {
            state.leadership = Some(R::Instant::now());
        }
    }

    /// Notes that `member` has confirmed what the leader `own` sent at `sent`. Returns whether a majority of each set
    /// of `voters` has now done so.
    pub(crate) fn note<'a, V: IntoIterator<Item = &'a ReplicaId>>(
        &self,
        (term, own): (u64, ReplicaId),
        member: ReplicaId,
        sent: R::Instant,
        voters: impl IntoIterator<Item = V>,
    ) -> bool {
        let mut state = self.state.lock();
        if !state.enter(term) || state.woken_at.is_some_and(|at| sent <= at) {
            return false;
        }
        // This also forgets the members that have left.
        let counts = |at: R::Instant| sent.saturating_duration_since(at) < self.lease;
        state
            .members
            .retain(|(other, at)| *other != member && counts(*at));
        state.members.push((member, sent));
        let has_confirmed = |voter: ReplicaId| {
            voter == own || state.members.iter().any(|(id, at)| *id == voter && *at >= sent)
        };
        let is_majority = |set: V| {
            let lead = set.into_iter().map(|id| if has_confirmed(*id) { 1 } else { -1 });
            lead.sum::<i64>() > 0
        };
        let has_quorum = voters.into_iter().all(is_majority);
        if has_quorum {
            state.leadership = state.leadership.max(Some(sent));
        }
        has_quorum
    }

    /// Forgets what the members have confirmed, so that openraft's next heartbeats reach them.
    pub(crate) fn wake(&self) {
        let mut state = self.state.lock();
        state.members.clear();
        state.woken_at = Some(R::Instant::now());
    }

    /// Whether the leader of `term` was confirmed within a lease.
    pub(crate) fn holds_lease(&self, term: u64) -> bool {
        let state = self.state.lock();
        state.term == term && state.leadership.is_some_and(|at| at.elapsed() < self.lease)
    }

    /// Whether a heartbeat of openraft to `member` needs no message, because that has confirmed within a lease.
    pub(crate) fn answer_for(&self, term: u64, member: ReplicaId) -> bool {
        let mut state = self.state.lock();
        let is_fresh = |(id, at): &(ReplicaId, R::Instant)| *id == member && at.elapsed() < self.lease;
        let answers = state.term == term && state.members.iter().any(is_fresh);
        if answers {
            state.answered_at = Some(R::Instant::now());
        }
        answers
    }

    /// Whether openraft's acknowledgement of what it sent at `sent` came from the members themselves.
    pub(crate) fn came_from_members(&self, sent: R::Instant) -> bool {
        self.state.lock().answered_at.is_none_or(|at| at < sent)
    }
}
