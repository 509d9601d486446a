//! Tracks when a replica last belonged to a working quorum.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use openraft::{AsyncRuntime, Instant};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::sync::futures::Notified;

use crate::activity::{LastTime, SharedTime};

/// The latest evidence of a working quorum. On a leader, that is an acknowledgement by a majority. On a follower, it is
/// a heartbeat from the leader.
pub(crate) struct Contact<R: AsyncRuntime> {
    last: Mutex<LastTime<R::Instant>>,
    /// Whether this replica is the only voter, and so its own quorum.
    alone: AtomicBool,
    leads: AtomicBool,
    /// Notified each time that the node's timers find the quorum lost.
    overdue: Notify,
    /// Notified after every update that may have lowered [`Contact::age`].
    renewed: Notify,
    /// Whether this replica has ever heard from a leader.
    heard: AtomicBool,
    /// When openraft last heard from the leader. openraft doesn't see node heartbeats.
    last_own: Mutex<Option<R::Instant>>,
}

impl<R: AsyncRuntime> Contact<R> {
    /// Creates the contact of a replica that is being opened. Opening counts as contact with a quorum, because the
    /// replica has had no time to hear from its peers.
    pub(crate) fn new() -> Self {
        Self {
            last: Mutex::new(LastTime::new(Some(R::Instant::now()))),
            alone: AtomicBool::new(false),
            leads: AtomicBool::new(false),
            overdue: Notify::new(),
            renewed: Notify::new(),
            heard: AtomicBool::new(false),
            last_own: Mutex::new(None),
        }
    }

    /// Records that a message from the current leader has arrived.
    pub(crate) fn heard_now(&self) {
        let now = R::Instant::now();
        *self.last_own.lock() = Some(now);
        self.hear(now);
    }

    /// Notes that a node heartbeat has named the current leader.
    pub(crate) fn heard_by_node_heartbeat(&self) {
        self.hear(R::Instant::now());
    }

    /// Whether the leader's last message was a node heartbeat.
    pub(crate) fn is_by_node_heartbeat(&self) -> bool {
        let last = self.last.lock().get();
        last > *self.last_own.lock()
    }

    /// Makes each advance of `shared` count as contact. Repeated node heartbeats advance that time. Returns whether
    /// `shared` is new to this replica.
    pub(crate) fn share(&self, shared: &SharedTime<R::Instant>) -> bool {
        self.last.lock().share(shared)
    }

    pub(crate) fn shared(&self) -> Option<SharedTime<R::Instant>> {
        self.last.lock().shared().cloned()
    }

    fn since_last(&self) -> Duration {
        self.last.lock().get().map_or(Duration::MAX, |at| at.elapsed())
    }

    fn hear(&self, now: R::Instant) {
        self.last.lock().raise(now);
        self.heard.store(true, Relaxed);
        self.renewed.notify_waiters();
    }

    /// Returns a future that completes when the contact is next updated. An update counts even if it happens before the
    /// future is first polled.
    pub(crate) fn renewed(&self) -> Notified<'_> {
        self.renewed.notified()
    }

    /// Returns the time that remains until the leader's last message is `limit` old. Returns `None` if the message is
    /// already that old, or if the replica has never heard from a leader.
    pub(crate) fn heard_within(&self, limit: Duration) -> Option<Duration> {
        let left = limit.saturating_sub(self.since_last());
        (self.heard.load(Relaxed) && !left.is_zero()).then_some(left)
    }

    /// Whether this replica leads, according to its last status.
    pub(crate) fn leads(&self) -> bool {
        self.leads.load(Relaxed)
    }

    /// Returns a future that completes when the node's timers next find the quorum lost, even if that happens before
    /// the future is first polled.
    pub(crate) fn overdue(&self) -> Notified<'_> {
        self.overdue.notified()
    }

    pub(crate) fn notify_overdue(&self) {
        self.overdue.notify_waiters();
    }

    /// Updates the contact from the group's status. Returns whether this replica has gained or lost leadership.
    pub(crate) fn follow(&self, leads: bool, is_only_voter: bool) -> bool {
        self.alone.store(leads && is_only_voter, Relaxed);
        let has_changed = self.leads.swap(leads, Relaxed) != leads;
        if has_changed && leads {
            // Becoming leader counts as contact, because a majority has just voted for this replica.
            self.heard_now();
        }
        self.renewed.notify_waiters();
        has_changed
    }

    /// Records that a majority has acknowledged a message that this leader sent at `sent`.
    pub(crate) fn acknowledged(&self, sent: R::Instant) {
        self.last.lock().raise(sent);
        self.renewed.notify_waiters();
    }

    /// Whether this replica is its own quorum.
    pub(crate) fn is_alone(&self) -> bool {
        self.alone.load(Relaxed)
    }

    pub(crate) fn age(&self) -> Duration {
        if self.is_alone() {
            Duration::ZERO
        } else {
            self.since_last()
        }
    }
}
