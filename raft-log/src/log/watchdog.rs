//! Detects a device that does not respond (RFT-12). A hung disk returns no error: the write just doesn't return, and
//! everything after it waits.

use std::sync::{Arc, Weak};
use std::time::Duration;

use openraft::{AsyncRuntime, Instant};
use tokio::sync::watch;

use super::device::OnFatal;
use super::stats::Counters;
use crate::beats::{Beats, until_beat};
use crate::config::LogOptions;

/// The number of checks per stall timeout.
const LOOKS: u32 = 10;

/// Starts a task that watches the writer through `counters`, until the counters are dropped. The returned receiver
/// shows whether the device is stalled. The task calls `on_fatal` if one write takes longer than `stall_abort_ms`.
pub(super) fn start<R: AsyncRuntime>(
    counters: &Arc<Counters>,
    options: &LogOptions,
    on_fatal: OnFatal,
) -> watch::Receiver<bool> {
    let (sender, stalled) = watch::channel(false);
    let watchdog = Watchdog {
        every: Duration::from_millis(options.stall_timeout_ms.max(LOOKS.into())) / LOOKS,
        abort: Duration::from_millis(options.stall_abort_ms),
        batch: None,
        stuck: 0,
        calm: 0,
        stalled: sender,
    };
    let beats = Beats::new(options.tick_time);
    drop(R::spawn(watchdog.run::<R>(
        Arc::downgrade(counters),
        beats,
        on_fatal,
    )));
    stalled
}

struct Watchdog {
    every: Duration,
    abort: Duration,
    /// The batch seen at the last check.
    batch: Option<u64>,
    /// The number of consecutive checks that found the same batch being written. Checks are counted instead of
    /// measuring time, so that a pause of the whole process isn't mistaken for a stalled device.
    stuck: u32,
    /// The number of checks since the device last took longer than half the timeout.
    calm: u32,
    stalled: watch::Sender<bool>,
}

impl Watchdog {
    async fn run<R: AsyncRuntime>(
        mut self,
        counters: Weak<Counters>,
        beats: Beats<R::Instant>,
        on_fatal: OnFatal,
    ) {
        loop {
            until_beat::<R>(beats.next(R::Instant::now(), self.every)).await;
            let Some(counters) = counters.upgrade() else {
                return;
            };
            let before = *self.stalled.borrow();
            let now = self.look(counters.writing());
            if before != now {
                counters.stalled(now);
                self.stalled.send_replace(now);
                let for_ms = self.for_so_long().as_millis();
                if now {
                    tracing::error!(for_ms, "the log's device does not answer")
                } else {
                    tracing::warn!("the log's device answers again")
                }
            }
            if self.for_so_long() >= self.abort {
                let reason = format!("the log's device has not answered for {:?}", self.for_so_long());
                on_fatal(&reason);
                return;
            }
        }
    }

    fn for_so_long(&self) -> Duration {
        self.every * self.stuck
    }

    /// Checks the running write, and returns whether the device is stalled. The device becomes stalled when a write
    /// exceeds the timeout. It stays stalled until it has worked well for the length of another timeout, because a disk
    /// that responds only intermittently is as unusable as one that hangs.
    fn look(&mut self, batch: Option<u64>) -> bool {
        self.stuck = match batch {
            Some(_) if batch == self.batch => self.stuck + 1,
            _ => 0,
        };
        self.batch = batch;
        self.calm = if self.stuck > LOOKS / 2 {
            0
        } else {
            self.calm.saturating_add(1)
        };
        if *self.stalled.borrow() {
            self.calm < LOOKS
        } else {
            self.stuck >= LOOKS
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_batch_that_takes_long_is_a_stall() {
        let (sender, stalled) = watch::channel(false);
        let mut watchdog = Watchdog {
            every: Duration::from_millis(1),
            abort: Duration::from_secs(1),
            batch: None,
            stuck: 0,
            calm: 0,
            stalled: sender,
        };
        let mut looks = |batches: &[Option<u64>]| {
            for batch in batches {
                let now = watchdog.look(*batch);
                watchdog.stalled.send_replace(now);
            }
            *stalled.borrow()
        };
        // The device is not stalled if it writes one batch after another, or if it is idle.
        let busy: Vec<_> = (1..100).map(Some).collect();
        assert!(!looks(&busy));
        assert!(!looks(&[None; 100]));
        // The first check that sees a batch says nothing about how long the batch takes.
        assert!(!looks(&[Some(100); 10]));
        assert!(looks(&[Some(100)]));
        assert!(looks(&[Some(100); 50]));
        // The device responds again, but counts as stalled until it has worked well for a while.
        assert!(looks(&[None; 3]));
        assert!(looks(&[Some(101); 8]), "nearly as slow as before");
        assert!(looks(&[None; 9]));
        assert!(!looks(&[None]));
    }
}
