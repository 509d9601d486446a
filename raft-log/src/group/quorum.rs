//! Detects that a replica has been without a working quorum for too long (RFT-12).
//!
//! A leader that has lost its quorum remains leader, because no message deposes it. Likewise, a follower keeps
//! reporting a dead leader as its leader. Requests would then wait for a majority that may be gone for hours, so they
//! fail after a timeout instead.

use std::time::Duration;

use openraft::AsyncRuntime;
use openraft::async_runtime::Select2;

use super::{Group, GroupInner};

/// Why the group can make no progress.
#[derive(Debug, Clone, Copy)]
pub(super) enum Unavailable {
    /// The replica has had no contact with a quorum for this duration.
    QuorumLost(Duration),
    /// The device of the log does not respond.
    Stalled,
}

impl<R: AsyncRuntime> GroupInner<R> {
    /// Returns the time without contact after which the quorum counts as lost. `age` is the time since the last
    /// contact. A replica that doesn't lead waits two more election timeouts, and longer still if voters are distant,
    /// because a dead leader doesn't mean that the quorum is lost.
    ///
    /// A leader that has offered its leadership waits as long as a follower. It sends no more heartbeats, so if the
    /// offer is lost, it hears from nobody until the others have elected a leader.
    fn quorum_limit(&self, age: Duration) -> Duration {
        let limit = self.config.quorum_timeout();
        if self.contact.leads() {
            if age <= limit {
                // A leader's calls mostly return here, without having to look up the term.
                return limit;
            }
            let term = self.status.borrow().term;
            if !self.has_offered_in(term) {
                return limit;
            }
        }
        let limit = limit + 2 * self.config.election_timeout_max();
        if age <= limit {
            // A follower's calls mostly return here, without having to look up the round trips.
            return limit;
        }
        let status = self.status.borrow();
        let allowances = status
            .voters
            .iter()
            .flatten()
            .map(|voter| self.peers.allowance(*voter));
        limit + allowances.max().unwrap_or_default()
    }

    /// Returns the time since the last contact with a quorum, if that time exceeds the limit.
    pub(super) fn quorum_lost(&self) -> Option<Duration> {
        let age = self.contact.age();
        (age > self.quorum_limit(age)).then_some(age)
    }

    /// Waits until the quorum is lost. Returns the time since the last contact with it.
    pub(super) async fn until_quorum_lost(&self) -> Duration {
        loop {
            let overdue = self.contact.overdue();
            if let Some(age) = self.quorum_lost() {
                return age;
            }
            overdue.await;
        }
    }

    /// Wakes [`until_quorum_lost`](Self::until_quorum_lost) if the quorum is lost. Otherwise returns the shortest time
    /// after which the quorum could count as lost.
    pub(super) fn run_quorum_timer(&self) -> Option<Duration> {
        let age = self.contact.age();
        let left = self.quorum_limit(age).checked_sub(age);
        if left.is_none() {
            self.contact.notify_overdue();
        }
        left.map(|left| left + Duration::from_millis(1))
    }

    /// Whether the device of the log does not respond.
    pub(super) fn is_stalled(&self) -> bool {
        *self.stalled.borrow()
    }

    /// Waits until this replica can make no progress as leader, and returns the cause.
    pub(super) async fn until_unavailable(&self) -> Unavailable {
        let mut stalled = self.stalled.clone();
        // A closed channel means that the log is shutting down. That is handled elsewhere, so don't report it as a
        // stall.
        let until_stalled = async move {
            if stalled.wait_for(|stalled| *stalled).await.is_err() {
                std::future::pending::<()>().await;
            }
        };
        match R::select2(until_stalled, self.until_quorum_lost()).await {
            Select2::First(()) => Unavailable::Stalled,
            Select2::Second(age) => Unavailable::QuorumLost(age),
        }
    }
}

impl<R: AsyncRuntime> Group<R> {
    /// Returns the time since this replica last had contact with a working quorum.
    pub fn quorum_age(&self) -> Duration {
        self.inner.contact.age()
    }

    /// Returns the time since the last contact with a quorum, if that exceeds the limit. On a leader, the limit is
    /// [`GroupConfig::quorum_timeout_ms`](crate::GroupConfig::quorum_timeout_ms). Other replicas, and a leader that has
    /// offered its leadership, add two election timeouts and an allowance for distant voters. This call is cheap.
    pub fn quorum_lost(&self) -> Option<Duration> {
        self.inner.quorum_lost()
    }

    /// Waits until [`quorum_lost`](Self::quorum_lost) returns `Some`. Returns the time since the last contact with the
    /// quorum.
    pub async fn until_quorum_lost(&self) -> Duration {
        self.inner.until_quorum_lost().await
    }

    /// Waits until [`quorum_lost`](Self::quorum_lost) is `None`. [`Group::watch`] can't be used for this, because a
    /// leader's status stays the same when its followers come back.
    pub async fn until_quorum_regained(&self) {
        loop {
            let renewed = self.inner.contact.renewed();
            if self.quorum_lost().is_none() {
                return;
            }
            renewed.await;
        }
    }
}
