//! Tracks whether any group of the node has changed. As long as no group has changed, node heartbeats
//! (`liveness/mod.rs`) are repeated without checking each group, so that the cost of an idle node doesn't grow with the
//! number of its groups.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

/// All groups are checked again after this time, even if none has reported a change. That is needed because a group
/// whose openraft core hangs reports nothing.
pub(crate) const RECHECK_AFTER: Duration = Duration::from_secs(2);

/// Shows whether any group of a node has changed.
pub(crate) struct Activity {
    changes: AtomicU64,
    stalled: watch::Receiver<bool>,
    rescheduled: Notify,
}

/// Identifies the state of a node's groups at some moment. As long as `Activity::is_current` returns true for a
/// version, no group has changed since that moment.
#[derive(Clone, Copy)]
pub(crate) struct Version(u64);

impl Activity {
    /// Creates the tracker. `stalled` says whether the log's device hangs.
    pub(crate) fn new(stalled: watch::Receiver<bool>) -> Self {
        Self {
            changes: AtomicU64::new(0),
            stalled,
            rescheduled: Notify::new(),
        }
    }

    /// Records that a group may have changed since the last heartbeats were built.
    pub(crate) fn note_change(&self) {
        self.changes.fetch_add(1, SeqCst);
    }

    /// Makes the node's timers run at once, because a group's timer may now be due earlier than the group had reported.
    pub(crate) fn reschedule(&self) {
        self.rescheduled.notify_one();
    }

    pub(crate) async fn rescheduled(&self) {
        self.rescheduled.notified().await;
    }

    /// Returns the current version. Call this before checking the groups.
    pub(crate) fn version(&self) -> Version {
        Version(self.changes.load(SeqCst))
    }

    pub(crate) fn is_current(&self, version: Version) -> bool {
        self.changes.load(SeqCst) == version.0 && !*self.stalled.borrow()
    }
}

/// The time at which a whole set of node heartbeats was last confirmed. All groups that are named in those heartbeats
/// share this time.
#[derive(Clone)]
pub(crate) struct SharedTime<I>(Arc<Mutex<Option<I>>>);

impl<I: Ord + Copy> SharedTime<I> {
    pub(crate) fn new() -> Self {
        Self(Arc::default())
    }

    pub(crate) fn get(&self) -> Option<I> {
        *self.0.lock()
    }

    pub(crate) fn raise(&self, to: I) {
        let mut time = self.0.lock();
        *time = (*time).max(Some(to));
    }

    pub(crate) fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

/// The time of a group's last contact of some kind. It is the later of two times: one that the group has recorded
/// itself, and a `SharedTime` that repeated node heartbeats advance.
pub(crate) struct LastTime<I> {
    own: Option<I>,
    shared: Option<SharedTime<I>>,
}

impl<I: Ord + Copy> LastTime<I> {
    pub(crate) fn new(own: Option<I>) -> Self {
        Self { own, shared: None }
    }

    pub(crate) fn get(&self) -> Option<I> {
        self.own.max(self.shared.as_ref().and_then(SharedTime::get))
    }

    pub(crate) fn raise(&mut self, to: I) {
        self.own = self.own.max(Some(to));
    }

    /// Makes this time follow `shared` from now on, instead of any earlier shared time. Returns whether `shared`
    /// differs from the earlier one.
    pub(crate) fn share(&mut self, shared: &SharedTime<I>) -> bool {
        let is_new = !self.shared.as_ref().is_some_and(|known| known.is(shared));
        if is_new {
            self.own = self.get();
            self.shared = Some(shared.clone());
        }
        is_new
    }

    pub(crate) fn shared(&self) -> Option<&SharedTime<I>> {
        self.shared.as_ref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_rises_with_what_it_shares_and_never_goes_back() {
        let mut last = LastTime::new(Some(1));
        let first = SharedTime::new();
        let second = SharedTime::new();
        last.share(&first);
        assert_eq!(last.get(), Some(1));
        first.raise(5);
        last.raise(3);
        assert_eq!(last.get(), Some(5));
        last.share(&second);
        first.raise(9);
        assert_eq!(last.get(), Some(5));
        second.raise(6);
        assert_eq!(last.get(), Some(6));
    }
}
