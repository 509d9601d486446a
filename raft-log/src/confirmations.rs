//! What node heartbeats have confirmed of a group's leadership. openraft doesn't see them, so its lease runs out in a
//! quiescent group, and this record stands in for it. No read relies on it.

use std::time::Duration;

use openraft::{AsyncRuntime, Instant};
use parking_lot::Mutex;

use crate::activity::{LastTime, SharedTime};
use crate::position::ReplicaId;

/// The confirmations of one replica.
pub(crate) struct Confirmations<R: AsyncRuntime> {
    lease: Duration,
    state: Mutex<State<R::Instant>>,
}

struct State<I> {
    /// The term that the confirmations are about.
    term: u64,
    /// On a follower, when it last confirmed its leader. On a leader, when it sent what a majority last confirmed.
    leadership: LastTime<I>,
    /// On a leader, when it sent what all members last confirmed.
    all_members: LastTime<I>,
    /// On a leader, when it sent what each member last confirmed.
    members: Vec<(ReplicaId, I)>,
    /// What was sent until then doesn't count, because the group has sent heartbeats of its own.
    woken_at: Option<I>,
    /// When a heartbeat of openraft was last answered from this record.
    answered_at: Option<I>,
}

impl<I: Ord + Copy> State<I> {
    /// Goes on to `term` if it is newer. Returns whether the record is about it.
    fn enter(&mut self, term: u64) -> bool {
        if term > self.term {
            (self.term, self.leadership) = (term, LastTime::new(None));
            self.forget_members();
        }
        term == self.term
    }

    fn forget_members(&mut self) {
        self.members.clear();
        self.all_members = LastTime::new(None);
    }
}

impl<R: AsyncRuntime> Confirmations<R> {
    /// A confirmation counts for the time of a `lease`.
    pub(crate) fn new(lease: Duration) -> Self {
        let state = State {
            term: 0,
            leadership: LastTime::new(None),
            all_members: LastTime::new(None),
            members: Vec::new(),
            woken_at: None,
            answered_at: None,
        };
        Self {
            lease,
            state: Mutex::new(state),
        }
    }

    /// Notes that this follower has confirmed the leader of `term`, and does so again whenever `heard` rises.
    pub(crate) fn follow(&self, term: u64, heard: &SharedTime<R::Instant>) {
        let mut state = self.state.lock();
        if state.enter(term) {
            state.leadership.raise(R::Instant::now());
            state.leadership.share(heard);
        }
    }

    /// Notes that all members have confirmed this leader of `term` whenever `confirmed` rises.
    pub(crate) fn lead(&self, term: u64, confirmed: &SharedTime<R::Instant>) {
        let mut state = self.state.lock();
        if state.enter(term) {
            state.leadership.share(confirmed);
            state.all_members.share(confirmed);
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
            state.leadership.raise(sent);
        }
        has_quorum
    }

    /// Forgets what the members have confirmed, so that openraft's next heartbeats reach them.
    pub(crate) fn wake(&self) {
        let mut state = self.state.lock();
        state.forget_members();
        state.woken_at = Some(R::Instant::now());
    }

    /// Whether the leader of `term` was confirmed within a lease.
    pub(crate) fn holds_lease(&self, term: u64) -> bool {
        let state = self.state.lock();
        state.term == term && state.leadership.get().is_some_and(|at| at.elapsed() < self.lease)
    }

    /// Whether a heartbeat of openraft to `member` needs no message, because that has confirmed within a lease.
    pub(crate) fn answer_for(&self, term: u64, member: ReplicaId) -> bool {
        let mut state = self.state.lock();
        let own = state.members.iter().find(|(id, _)| *id == member);
        let last = state.all_members.get().max(own.map(|(_, at)| *at));
        let answers = state.term == term && last.is_some_and(|at| at.elapsed() < self.lease);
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
