//! Aligns the timers of a node's groups, so that they fire at the same moments.

use std::time::Duration;

use openraft::{AsyncRuntime, Instant};

/// A clock that all groups of a node share, so that the multiples of an interval are the same moments for all of them.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Beats<I> {
    start: I,
    /// The clock's reading at `start`.
    offset: Duration,
}

impl<I: Instant> Beats<I> {
    /// Creates a clock whose current reading is `offset`.
    pub(crate) fn new(offset: Duration) -> Self {
        Self {
            start: I::now(),
            offset,
        }
    }

    /// Returns the first instant after `now` at which the clock's reading is a multiple of `interval`.
    pub(crate) fn next(&self, now: I, interval: Duration) -> I {
        let since_ns = (self.offset + now.saturating_duration_since(self.start)).as_nanos();
        let into_ns = since_ns.checked_rem(interval.as_nanos()).unwrap_or(0);
        now + interval - Duration::from_nanos(u64::try_from(into_ns).unwrap_or(0))
    }
}

/// Waits until `beat`, a time that `Beats::next` has returned. This uses a timeout instead of a sleep, because our
/// `TokioRuntime` rounds sleeps up, but not timeouts. A sleep could end after the beat, and so need a wake-up of its
/// own.
pub(crate) async fn until_beat<R: AsyncRuntime>(beat: R::Instant) {
    let _ = R::timeout_at(beat, std::future::pending::<()>()).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn beats_are_multiples_on_the_shared_clock_and_never_two_at_once() {
        let ms = Duration::from_millis;
        let beats = Beats::<<crate::TokioRuntime as AsyncRuntime>::Instant>::new(ms(760));
        for (now_ms, next_ms) in [(0, 65), (64, 65), (65, 140), (150, 215)] {
            let next = beats.next(beats.start + ms(now_ms), ms(75));
            assert_eq!(next, beats.start + ms(next_ms), "at {now_ms} ms");
        }
    }
}
