//! Tracks which messages of a partition with log lines may be stored already (KFK-4). A write of such messages looks
//! for their lines, and adds only the missing ones. Any other write is *unchecked*.

use std::time::{Duration, Instant};

/// The timeout of an unchecked write. It includes the reader's check that it still owns the partition. It isn't
/// configurable, because the next reader relies on it to know how long to wait after a takeover.
pub(crate) const UNCHECKED_WRITE: Duration = Duration::from_secs(4);
/// How long after its deadline an unchecked write may still be committed or lost.
const SETTLING: Duration = Duration::from_secs(1);

/// Tracks which messages an earlier write, by this reader or by another, may have stored already.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Repeats {
    /// No message at or after this offset has been stored.
    end: i64,
    /// Whether `end` has to be taken from the next fetch.
    is_end_unknown: bool,
    /// Until this time, an earlier write may still add lines, so a search for stored lines could miss them.
    unsettled_until: Option<Instant>,
}

impl Repeats {
    /// Records that this reader has taken the partition over. The former reader may have stored, or still be storing,
    /// any message that the partition has by now.
    pub(crate) fn taken_over(&mut self, now: Instant) {
        self.moved();
        self.unsettled_until = Some(now + UNCHECKED_WRITE + SETTLING);
    }

    /// Records that the offset has moved, possibly back to stored messages.
    pub(crate) fn moved(&mut self) {
        self.is_end_unknown = true;
    }

    /// How long to wait before the next fetch.
    pub(crate) fn pause(&self, now: Instant) -> Duration {
        self.unsettled_until
            .map_or(Duration::ZERO, |until| until.saturating_duration_since(now))
    }

    /// Records the end of the partition, as a fetch has reported it.
    pub(crate) fn fetched(&mut self, end: i64) {
        if std::mem::take(&mut self.is_end_unknown) {
            self.end = end;
        }
    }

    pub(crate) fn may_be_stored(&self, offset: i64) -> bool {
        offset < self.end
    }

    /// Records that a write of the messages before `end` begins. Call this before the write, because the write's future
    /// may be dropped at any point.
    pub(crate) fn writing(&mut self, end: i64, now: Instant) {
        self.end = self.end.max(end);
        self.unsettled_until = Some(now + UNCHECKED_WRITE + SETTLING);
    }

    /// Records that the last write has succeeded.
    pub(crate) fn written(&mut self) {
        self.unsettled_until = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_messages_that_an_earlier_write_may_have_had_cost_a_read() {
        let mut repeats = Repeats::default();
        let now = Instant::now();
        repeats.fetched(100);
        assert!(!repeats.may_be_stored(0));
        repeats.writing(10, now);
        repeats.written();
        assert!(!repeats.may_be_stored(10) && repeats.pause(now).is_zero());

        // This write fails.
        repeats.writing(20, now);
        assert!(repeats.may_be_stored(19) && !repeats.may_be_stored(20));
        assert!(repeats.pause(now) > UNCHECKED_WRITE);

        let later = now + Duration::from_secs(60);
        assert!(repeats.pause(later).is_zero());
        repeats.taken_over(later);
        assert!(repeats.pause(later) > UNCHECKED_WRITE);
        repeats.fetched(200);
        repeats.fetched(300);
        assert!(repeats.may_be_stored(199) && !repeats.may_be_stored(200));
    }
}
