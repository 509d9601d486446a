//! Delays the writes of scrapes, so that many targets are replicated together in one *round*. A round of replication
//! costs far more than a scrape's samples do.
//!
//! A scrape begins with its cycle, so its timestamp is exact. Only its write waits, until just before the wall clock
//! reaches the next multiple of a period. All nodes then write together, and each shard needs only one entry.

use std::time::Duration;

use quorate_scrape_discovery::duration;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

/// The periods that writes are aligned to. Each divides a second evenly, because rules are evaluated on whole seconds
/// and would miss a scrape whose write waits past a whole second.
const PERIODS_MS: [i64; 2] = [1_000, 500];
/// A period is used only if the scrape interval is at least this many periods long.
const PERIODS_PER_INTERVAL: i64 = 7;
/// The wait ends this long before a multiple of the period. With the default settings, the write path then releases the
/// decoded requests 52 ms before that multiple, which leaves time to commit them.
const LEAD_MS: i64 = 80;
/// The maximum number of bytes that may wait. A larger round of replication would save little per byte, and decoding
/// all of its requests at once would delay other work.
const WAITING_BYTES: u32 = 8 << 20;
/// How long a shutdown waits for the writes. They may never finish if their shard has no quorum.
const END_TIMEOUT: Duration = Duration::from_secs(1);

/// Schedules the writes that wait for a round, and limits their total size.
pub(crate) struct WriteAligner {
    bytes: Semaphore,
    ended: CancellationToken,
}

impl WriteAligner {
    pub(crate) fn new() -> WriteAligner {
        WriteAligner {
            bytes: Semaphore::new(WAITING_BYTES as usize),
            ended: CancellationToken::new(),
        }
    }

    /// Returns how long a request of this size waits, and the permit to hold until it is stored. Returns `None` if the
    /// request doesn't wait.
    pub(crate) fn join(
        &self,
        bytes: usize,
        cycle_ms: i64,
        interval_ms: i64,
        now_ms: i64,
    ) -> Option<(Duration, SemaphorePermit<'_>)> {
        if self.ended.is_cancelled() {
            return None;
        }
        let period_ms = PERIODS_MS
            .into_iter()
            .find(|period_ms| period_ms * PERIODS_PER_INTERVAL <= interval_ms)?;
        let wait_ms = (-now_ms - LEAD_MS).rem_euclid(period_ms);
        // Don't wait if the request has just missed a round, because the next round comes after the rules are
        // evaluated.
        if wait_ms > period_ms - LEAD_MS {
            return None;
        }
        // Wait only within the first third of the cycle. If this node dies during the wait, the next owner needs the
        // rest of the cycle.
        if now_ms + wait_ms - cycle_ms > interval_ms / 3 {
            return None;
        }
        let permit = self.bytes.try_acquire_many(u32::try_from(bytes).ok()?).ok()?;
        Some((duration(wait_ms), permit))
    }

    /// Waits for the time that [`WriteAligner::join`] has given, or until [`WriteAligner::end`].
    pub(crate) async fn wait(&self, time: Duration) {
        self.ended.run_until_cancelled(sleep(time)).await;
    }

    /// Ends all waits, including future ones, and gives the requests that waited some time to be stored.
    pub(crate) async fn end(&self) {
        self.ended.cancel();
        drop(timeout(END_TIMEOUT, self.bytes.acquire_many(WAITING_BYTES)).await);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wait_ms(cycle_ms: i64, interval_ms: i64, now_ms: i64) -> Option<u128> {
        let aligner = WriteAligner::new();
        let round = aligner.join(1, cycle_ms, interval_ms, now_ms);
        round.map(|(wait, _)| wait.as_millis())
    }

    #[test]
    fn a_write_waits_for_at_most_a_seventh_of_its_interval() {
        let longest = |interval_ms| (0..2_000).filter_map(|at| wait_ms(at, interval_ms, at)).max();
        assert_eq!(
            [1_000, 3_499, 3_500, 7_000, 15_000, 3_600_000].map(longest),
            [None, None, Some(420), Some(920), Some(920), Some(920)]
        );
    }

    #[test]
    fn no_write_waits_across_a_second() {
        for interval_ms in [5_000, 15_000, 60_000] {
            for at in 0..1_000 {
                let end = wait_ms(at, interval_ms, at).map(|wait| at as u128 + wait);
                let has_just_missed = at > 920 || (interval_ms == 5_000 && (421..500).contains(&at));
                assert_eq!(end.is_none(), has_just_missed, "{at}");
                assert!(matches!(end, None | Some(420 | 920)), "{at} {end:?}");
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_write_that_hangs_delays_the_end_for_a_limited_time() {
        let aligner = WriteAligner::new();
        let began = tokio::time::Instant::now();
        let _hanging = aligner.join(1, 0, 15_000, 0).unwrap();
        aligner.end().await;
        assert_eq!(began.elapsed().as_secs(), END_TIMEOUT.as_secs());
    }

    #[test]
    fn no_write_waits_beyond_a_third_of_its_cycle() {
        assert_eq!(wait_ms(920, 15_000, 5_000), Some(920));
        assert_eq!(wait_ms(919, 15_000, 5_000), None);
    }

    #[test]
    fn the_bytes_that_wait_are_limited() {
        let aligner = WriteAligner::new();
        let join = |bytes| aligner.join(bytes, 0, 15_000, 0);
        let all = join(WAITING_BYTES as usize);
        assert!(all.is_some() && join(1).is_none());
        drop(all);
        assert!(join(1).is_some());
    }
}
