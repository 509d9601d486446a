//! When a replica last belonged to a working quorum.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use openraft::{AsyncRuntime, Instant};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::sync::futures::Notified;

/// The newest sign of a quorum: on a leader, an acknowledgement by a majority; on a follower, a
/// heartbeat of its leader.
pub(crate) struct Contact<R: AsyncRuntime> {
    last: Mutex<R::Instant>,
    /// This replica is the only voter, so it is its own quorum.
    alone: AtomicBool,
    leads: AtomicBool,
    /// Notified when this replica gains or loses leadership.
    role: Notify,
    /// Notified after every update that may have lowered [`Contact::age`].
    renewed: Notify,
    /// Whether a leader was ever heard of.
    heard: AtomicBool,
}

impl<R: AsyncRuntime> Contact<R> {
    /// Opening counts as contact with a quorum, because the replica has had no time to hear from its peers.
    pub(crate) fn new() -> Self {
        Self {
            last: Mutex::new(R::Instant::now()),
            alone: AtomicBool::new(false),
            leads: AtomicBool::new(false),
            role: Notify::new(),
            renewed: Notify::new(),
            heard: AtomicBool::new(false),
        }
    }

    /// Notes a message of the current leader.
    pub(crate) fn heard_now(&self) {
        *self.last.lock() = R::Instant::now();
        self.heard.store(true, Relaxed);
        self.renewed.notify_waiters();
    }

    /// Completes at the first update after this call, even if it is polled later.
    pub(crate) fn renewed(&self) -> Notified<'_> {
        self.renewed.notified()
    }

    /// How long until the leader's last message is `limit` old; `None` if it is that old already.
    pub(crate) fn heard_within(&self, limit: Duration) -> Option<Duration> {
        let left = limit.saturating_sub(self.last.lock().elapsed());
        (self.heard.load(Relaxed) && !left.is_zero()).then_some(left)
    }

    /// Whether this replica leads, as far as its status said.
    pub(crate) fn leads(&self) -> bool {
        self.leads.load(Relaxed)
    }

    /// Returns once this replica begins to lead, or ceases to.
    pub(crate) async fn role_changed(&self) {
        self.role.notified().await;
    }

    /// Updates the contact from the group's status and the time since a quorum acknowledged this replica as leader.
    pub(crate) fn follow(&self, leads: bool, is_only_voter: bool, acked_ago: Option<Duration>) {
        self.alone.store(leads && is_only_voter, Relaxed);
        if self.leads.swap(leads, Relaxed) != leads {
            if leads {
                // A majority has just voted for it.
                self.heard_now();
            }
            self.role.notify_one();
        }
        if let Some(age) = acked_ago.filter(|_| leads) {
            let now = R::Instant::now();
            let mut last = self.last.lock();
            if now.saturating_duration_since(*last) > age {
                *last = now - age;
            }
        }
        self.renewed.notify_waiters();
    }

    pub(crate) fn age(&self) -> Duration {
        match self.alone.load(Relaxed) {
            true => Duration::ZERO,
            false => self.last.lock().elapsed(),
        }
    }
}
