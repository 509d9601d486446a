//! The timestamps at which groups are rewritten.
//!
//! Timestamps are multiples of the interval, so two nodes write the same samples if both consider themselves the owner
//! of the work. The samples for a timestamp are written half an interval after that timestamp, and the documents are
//! read only then. So any change that the rewrite misses has a later timestamp, and an old value never follows a newer
//! value.

/// The schedule of rewrites.
#[derive(Clone, Copy)]
pub(crate) struct Schedule {
    pub interval_ms: i64,
}

impl Schedule {
    /// The newest timestamp that may be written.
    pub(crate) fn due_ms(self, now_ms: i64) -> i64 {
        (now_ms - self.interval_ms / 2) / self.interval_ms * self.interval_ms
    }

    /// How long it is until the next timestamp is due.
    pub(crate) fn until_next_ms(self, now_ms: i64) -> u64 {
        (self.interval_ms - (now_ms - self.interval_ms / 2).rem_euclid(self.interval_ms)).unsigned_abs()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_ends_exactly_when_the_next_timestamp_is_due() {
        let schedule = Schedule { interval_ms: 15 };
        assert_eq!([36, 37].map(|now_ms| schedule.due_ms(now_ms)), [15, 30]);
        for now_ms in 100..200 {
            let woken_ms = now_ms + schedule.until_next_ms(now_ms) as i64;
            assert_eq!(schedule.due_ms(woken_ms - 1), schedule.due_ms(now_ms));
            assert_eq!(schedule.due_ms(woken_ms), schedule.due_ms(now_ms) + 15);
        }
    }
}
