//! Lets the scrapes of many targets share a round of replication, which costs far more than a scrape's samples do.
//!
//! A scrape begins at its slot, so its timestamp is exact. Only its write waits, for the next multiple of a period of
//! the wall clock. All nodes then write together, and each shard needs one entry.

use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};

use crate::keys::duration;

/// Each period divides the longer ones, so that targets with different intervals share rounds too.
const PERIODS_MS: [i64; 3] = [2_000, 1_000, 500];
/// An interval is at least this many periods long.
const PERIODS_PER_INTERVAL: i64 = 7;
/// The wait ends this long before the round, so that the requests are decoded in time for it.
const LEAD_MS: i64 = 30;
/// How much may wait. With more, a round is cheap for its size, and decoding it all at once would delay other work.
const WAITING_BYTES: usize = 8 << 20;

/// The scrapes that wait for a round.
pub(crate) struct Rounds {
    bytes: Semaphore,
}

impl Rounds {
    pub(crate) fn new() -> Rounds {
        Rounds {
            bytes: Semaphore::new(WAITING_BYTES),
        }
    }

    /// How long a request of this size waits, and the permit to hold meanwhile. `None`: it is stored immediately.
    pub(crate) fn join(
        &self,
        bytes: usize,
        slot_ms: i64,
        interval_ms: i64,
        now_ms: i64,
    ) -> Option<(Duration, SemaphorePermit<'_>)> {
        let period_ms = PERIODS_MS
            .into_iter()
            .find(|period_ms| period_ms * PERIODS_PER_INTERVAL <= interval_ms)?;
        let wait_ms = (-now_ms - LEAD_MS).rem_euclid(period_ms);
        // If this node dies while it waits, the next owner needs the rest of the slot.
        if now_ms + wait_ms - slot_ms > interval_ms / 3 {
            return None;
        }
        let permit = self.bytes.try_acquire_many(u32::try_from(bytes).ok()?).ok()?;
        Some((duration(wait_ms), permit))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wait_ms(slot_ms: i64, interval_ms: i64, now_ms: i64) -> Option<u128> {
        let rounds = Rounds::new();
        let round = rounds.join(1, slot_ms, interval_ms, now_ms);
        round.map(|(wait, _)| wait.as_millis())
    }

    #[test]
    fn a_write_waits_for_at_most_a_seventh_of_its_interval() {
        let longest = |interval_ms| (0..2_000).filter_map(|at| wait_ms(at, interval_ms, at)).max();
        assert_eq!(
            [1_000, 3_499, 3_500, 7_000, 15_000, 3_600_000].map(longest),
            [None, None, Some(499), Some(999), Some(1_999), Some(1_999)]
        );
    }

    #[test]
    fn no_write_waits_beyond_a_third_of_its_slot() {
        assert_eq!(wait_ms(970, 15_000, 5_000), Some(970));
        assert_eq!(wait_ms(969, 15_000, 5_000), None);
    }

    #[test]
    fn only_so_many_bytes_wait() {
        let rounds = Rounds::new();
        let join = |bytes| rounds.join(bytes, 0, 15_000, 0);
        let all = join(WAITING_BYTES);
        assert!(all.is_some() && join(1).is_none());
        drop(all);
        assert!(join(1).is_some());
    }
}
