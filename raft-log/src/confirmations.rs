//! Records which heartbeats have confirmed a group's leadership.
//!
//! openraft sees neither node heartbeats (`liveness/mod.rs`) nor late responses to its own heartbeats. So openraft's
//! lease expires in a quiescent group, and in a group whose members have long round trips. This record is used instead
//! of openraft's lease. Reads never rely on the record.

use std::time::Duration;

use openraft::{AsyncRuntime, Instant};
use parking_lot::Mutex;

use crate::activity::{LastTime, SharedTime};
use crate::position::ReplicaId;

/// The kind of heartbeat that a member has accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Source {
    NodeHeartbeat,
    /// A heartbeat of openraft that was answered in time.
    Heartbeat,
    /// A heartbeat of openraft that was answered after openraft had stopped waiting.
    LateHeartbeat,
}

/// The newest heartbeat that a member has accepted.
struct Accepted<I> {
    member: ReplicaId,
    sent: I,
    source: Source,
}

/// The confirmations of one replica.
pub(crate) struct Confirmations<R: AsyncRuntime> {
    own: ReplicaId,
    lease: Duration,
    state: Mutex<State<R::Instant>>,
}

struct State<I> {
    /// The term that the confirmations are about.
    term: u64,
    /// On a follower, the time at which it last confirmed its leader. On a leader, the send time of the newest
    /// heartbeat that a majority has confirmed.
    leadership: LastTime<I>,
    /// On a leader, the send time of the newest heartbeat that all members have confirmed, apart from absent ones
    /// (`net/absent.rs`).
    all_members: LastTime<I>,
    /// On a leader, the newest heartbeat that each member has accepted.
    members: Vec<Accepted<I>>,
    /// The voters: one set, or two while they are being changed.
    voters: Vec<Vec<ReplicaId>>,
    /// When the group was last woken. After a wake-up, openraft's heartbeats must really be sent to the members, so
    /// node heartbeats from before the wake-up can't replace them.
    woken_at: Option<I>,
    /// When a response to one of openraft's heartbeats was last generated from this record, instead of coming from the
    /// member.
    responded_at: Option<I>,
}

impl<I: Ord + Copy> State<I> {
    /// Advances the record to `term` if that is newer. Returns whether the record is now about `term`.
    fn enter(&mut self, term: u64) -> bool {
        if term > self.term {
            self.term = term;
            self.leadership = LastTime::new(None);
            self.members.clear();
            self.all_members = LastTime::new(None);
        }
        term == self.term
    }

    /// Returns when the leader `own` sent the newest heartbeat that a majority of each set of voters has accepted.
    fn accepted_by_majority(&self, own: ReplicaId) -> Option<I> {
        let has_accepted = |voter: &&ReplicaId, at: I| {
            **voter == own
                || self
                    .members
                    .iter()
                    .any(|one| one.member == **voter && one.sent >= at)
        };
        let is_majority =
            |set: &Vec<ReplicaId>, at| set.iter().filter(|id| has_accepted(id, at)).count() * 2 > set.len();
        let times = self.members.iter().map(|one| one.sent);
        let accepted = times.filter(|at| self.voters.iter().all(|set| is_majority(set, *at)));
        accepted.max().filter(|_| !self.voters.is_empty())
    }
}

impl<R: AsyncRuntime> Confirmations<R> {
    /// Creates an empty record. A confirmation is valid for the duration `lease`.
    pub(crate) fn new(own: ReplicaId, lease: Duration) -> Self {
        let state = State {
            term: 0,
            leadership: LastTime::new(None),
            all_members: LastTime::new(None),
            members: Vec::new(),
            voters: Vec::new(),
            woken_at: None,
            responded_at: None,
        };
        Self {
            own,
            lease,
            state: Mutex::new(state),
        }
    }

    /// Records that this follower has confirmed the leader of `term`. Each later advance of `heard` counts as another
    /// confirmation.
    pub(crate) fn follow(&self, term: u64, heard: &SharedTime<R::Instant>) {
        let mut state = self.state.lock();
        if state.enter(term) {
            state.leadership.raise(R::Instant::now());
            state.leadership.share(heard);
        }
    }

    /// Makes each advance of `confirmed` count as a confirmation of this replica's leadership in `term`, by all members
    /// that aren't absent.
    pub(crate) fn lead(&self, term: u64, confirmed: &SharedTime<R::Instant>) {
        let mut state = self.state.lock();
        if state.enter(term) {
            state.leadership.share(confirmed);
            state.all_members.share(confirmed);
        }
    }

    pub(crate) fn set_voters(&self, voters: &[Vec<ReplicaId>]) {
        let mut state = self.state.lock();
        if state.voters != voters {
            state.voters = voters.to_vec();
        }
    }

    /// Records that `member` has accepted a heartbeat that this leader of `term` sent at `sent`. Returns the send time
    /// of the newest heartbeat that a majority has accepted.
    ///
    /// Returns `None` if no majority has accepted one. Also returns `None`, and records nothing, if `term` is outdated
    /// or the member has already accepted a newer heartbeat.
    pub(crate) fn note(
        &self,
        term: u64,
        member: ReplicaId,
        sent: R::Instant,
        source: Source,
    ) -> Option<R::Instant> {
        let mut state = self.state.lock();
        let is_newer = |one: &Accepted<R::Instant>| one.member == member && one.sent > sent;
        if !state.enter(term) || state.members.iter().any(is_newer) {
            return None;
        }
        // Drop confirmations that are older than a lease. This also removes the members that have left the group.
        let counts = |at: R::Instant| sent.saturating_duration_since(at) < self.lease;
        state
            .members
            .retain(|one| one.member != member && counts(one.sent));
        state.members.push(Accepted { member, sent, source });
        let accepted = state.accepted_by_majority(self.own)?;
        state.leadership.raise(accepted);
        Some(accepted)
    }

    /// Makes openraft's next heartbeats really be sent to the members, even if the members have recently confirmed node
    /// heartbeats.
    pub(crate) fn wake(&self) {
        let mut state = self.state.lock();
        state.all_members = LastTime::new(None);
        state.woken_at = Some(R::Instant::now());
    }

    /// Whether the leader of `term` was confirmed within a lease.
    pub(crate) fn holds_lease(&self, term: u64) -> bool {
        let state = self.state.lock();
        state.term == term && state.leadership.get().is_some_and(|at| at.elapsed() < self.lease)
    }

    /// Returns whether openraft's heartbeat to `member` can be answered from this record, without waiting for the
    /// member. That is the case if the last heartbeat that the member has accepted in `term` is of the kind `source`,
    /// and was sent within a lease. Node heartbeats from before the last wake-up don't count.
    ///
    /// If the result is true, the time is recorded in `responded_at`.
    pub(crate) fn response_counts(&self, term: u64, member: ReplicaId, source: Source) -> bool {
        let mut state = self.state.lock();
        let own = state
            .members
            .iter()
            .find(|one| (one.member, one.source) == (member, source));
        let mut last = own.map(|one| one.sent);
        if source == Source::NodeHeartbeat {
            last = last
                .filter(|at| Some(*at) > state.woken_at)
                .max(state.all_members.get());
        }
        let responses = state.term == term && last.is_some_and(|at| at.elapsed() < self.lease);
        if responses {
            state.responded_at = Some(R::Instant::now());
        }
        responses
    }

    /// Whether the quorum acknowledgement that openraft has for the send time `sent` is based on real responses of the
    /// members, as opposed to responses that were generated from this record.
    pub(crate) fn came_from_members(&self, sent: R::Instant) -> bool {
        self.state.lock().responded_at.is_none_or(|at| at < sent)
    }
}
