//! Decides when a group is reconciled, so that idle groups cost almost nothing.

use std::time::Duration;

use quorate_raft_log::Leadership;
use quorate_runtime::next_tick;
use tokio::sync::watch;
use tokio::time::Instant;

/// After a change of the leadership or the view, a leader reconciles in every tick for this long, because a new leader
/// may still be applying its predecessor's entries.
const ACTIVE_FOR: Duration = Duration::from_secs(10);
/// How often a leader reconciles when it hasn't been notified of any change.
const QUIET_TICK: Duration = Duration::from_secs(10);

/// Decides in which ticks a replica is reconciled.
pub(super) struct ReconcileTrigger {
    leadership: watch::Receiver<Leadership>,
    view: watch::Receiver<()>,
    until: Instant,
}

impl ReconcileTrigger {
    /// Creates a trigger that lets a leader reconcile in every tick for the first `ACTIVE_FOR`. `view` signals each new
    /// view.
    pub(super) fn new(
        leadership: watch::Receiver<Leadership>,
        view: watch::Receiver<()>,
    ) -> ReconcileTrigger {
        ReconcileTrigger {
            leadership,
            view,
            until: Instant::now() + ACTIVE_FOR,
        }
    }

    /// Records that there is work, or may be soon, so that a leader reconciles in every tick for the next `ACTIVE_FOR`.
    pub(super) fn renew(&mut self) {
        self.until = Instant::now() + ACTIVE_FOR;
    }

    /// Waits until the replica should be reconciled in the next tick. A replica that doesn't lead waits without a
    /// timer.
    pub(super) async fn needed(&mut self, leads: bool) {
        if leads && Instant::now() < self.until {
            return;
        }
        // A dropped sender counts as a change. This doesn't cause a busy loop, because the caller also waits for a
        // tick.
        tokio::select! {
            _ = self.leadership.changed() => {}
            _ = self.view.changed(), if leads => {}
            () = next_tick(QUIET_TICK), if leads => return,
        }
        self.renew();
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use quorate_raft_log::Role;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn followers_sleep_and_leaders_look_rarely_until_something_changes() {
        let (elections, leadership) = watch::channel(Leadership {
            role: Role::Follower,
            term: 1,
            leader: None,
        });
        let (views, view) = watch::channel(());
        let mut trigger = ReconcileTrigger::new(leadership, view);
        let slept = tokio::time::timeout(10 * QUIET_TICK, trigger.needed(false)).await;
        assert!(slept.is_err());
        let is_needed =
            |trigger: &mut ReconcileTrigger, leads| trigger.needed(leads).now_or_never().is_some();
        elections.send_modify(|leadership| leadership.role = Role::Leader);
        assert!(is_needed(&mut trigger, false) && is_needed(&mut trigger, true));

        tokio::time::advance(ACTIVE_FOR).await;
        assert!(!is_needed(&mut trigger, true));
        let looked = tokio::time::timeout(2 * QUIET_TICK, trigger.needed(true)).await;
        assert!(looked.is_ok() && !is_needed(&mut trigger, true));
        views.send_replace(());
        assert!(!is_needed(&mut trigger, false));
        assert!(is_needed(&mut trigger, true) && is_needed(&mut trigger, true));
    }
}
