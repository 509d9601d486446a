//! The rate at which merges read, and when they have to stop.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tokio_util::sync::CancellationToken;

use super::resources::Resources;

/// A merge waits when it is this far ahead of its rate.
const AHEAD: Duration = Duration::from_millis(20);
/// How often a waiting merge checks whether it still has to wait.
const WAIT_STEP: Duration = Duration::from_millis(100);

/// The rate limit for all merges of a node.
#[derive(Clone)]
pub(crate) struct Throttle {
    /// The maximum number of encoded bytes that merges read per second.
    bytes_per_second: u64,
    is_lifted: Arc<AtomicBool>,
    resources: Arc<dyn Resources>,
    stop: CancellationToken,
}

impl Throttle {
    pub(crate) fn new(bytes_per_second: u64, resources: Arc<dyn Resources>, stop: CancellationToken) -> Self {
        Self {
            bytes_per_second: bytes_per_second.max(1),
            is_lifted: Arc::default(),
            resources,
            stop,
        }
    }

    /// Sets whether merges run at full speed. This also applies to a merge that is already running.
    pub(crate) fn lift(&self, is_lifted: bool) {
        self.is_lifted.store(is_lifted, Ordering::Relaxed);
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.stop.is_cancelled()
    }

    /// The pace of a merge that begins now.
    pub(crate) fn pace(&self) -> Pace {
        Pace {
            started: Instant::now(),
            read: 0,
            floor_bytes: self.resources.compaction_floor_bytes(),
            has_filled_disk: false,
            throttle: self.clone(),
        }
    }
}

/// Keeps a merge at its rate.
pub(crate) struct Pace {
    started: Instant,
    read: u64,
    /// The free disk space at which the merge stops, so that the journal can still be written.
    floor_bytes: u64,
    /// Whether the merge has stopped because the free space fell to `floor_bytes`.
    pub(crate) has_filled_disk: bool,
    throttle: Throttle,
}

impl Pace {
    /// Counts `bytes` as read, and sleeps while the merge is ahead of its rate. Returns `Break` if the disk is too full
    /// or the node is stopping. Runs on a thread that may block.
    pub(crate) fn read(&mut self, bytes: u64) -> ControlFlow<()> {
        self.read += bytes;
        if self.throttle.resources.has_less_disk_than(self.floor_bytes) {
            self.has_filled_disk = true;
            return ControlFlow::Break(());
        }
        while !self.throttle.is_stopped() {
            if self.throttle.is_lifted.load(Ordering::Relaxed) {
                // Restart the count, so that the bytes that are read at full speed don't cause a wait later.
                self.started = Instant::now();
                self.read = 0;
            }
            let due = Duration::from_secs_f64(self.read as f64 / self.throttle.bytes_per_second as f64);
            let ahead = due.saturating_sub(self.started.elapsed());
            if ahead <= AHEAD {
                return ControlFlow::Continue(());
            }
            std::thread::sleep(ahead.min(WAIT_STEP));
        }
        ControlFlow::Break(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FakeDisk;

    #[test]
    fn a_merge_stops_at_the_floor_of_the_disk() {
        let free = FakeDisk::with_free_bytes(FakeDisk::FLOOR_BYTES);
        let mut pace = Throttle::new(1 << 20, free.clone(), CancellationToken::new()).pace();
        assert!(pace.read(1).is_continue() && !pace.has_filled_disk);
        free.set_free_bytes(FakeDisk::FLOOR_BYTES - 1);
        assert!(pace.read(1).is_break() && pace.has_filled_disk);
    }

    #[test]
    fn a_merge_keeps_its_rate_unless_it_is_lifted_and_stops() {
        let stop = CancellationToken::new();
        let throttle = Throttle::new(
            1 << 20,
            FakeDisk::with_free_bytes(FakeDisk::FLOOR_BYTES),
            stop.clone(),
        );
        let mut pace = throttle.pace();
        for _ in 0..4 {
            assert!(pace.read(32 << 10).is_continue());
        }
        // The bytes that were read are the allowance for an eighth of a second, so reading them must have taken nearly
        // that long.
        assert!(pace.started.elapsed() >= Duration::from_millis(100));
        // At the limited rate, this read would take twelve days.
        let waiting = std::thread::spawn(move || (pace.read(1 << 40), pace));
        throttle.lift(true);
        let (flow, mut pace) = waiting.join().unwrap();
        assert!(flow.is_continue());
        throttle.lift(false);
        assert!(pace.read(1).is_continue());
        stop.cancel();
        assert!(pace.read(1 << 30).is_break());
    }
}
