//! The pauses between retries. Every retry loop of Quorate uses this crate.

use std::time::Duration;

/// Exponential backoff with jitter. The pause doubles with each failure, up to a maximum. Each pause is shortened at
/// random by up to half, so that callers which failed together don't retry together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Backoff {
    initial: Duration,
    max: Duration,
}

impl Backoff {
    /// Creates a backoff whose first pause is at most `initial`. No pause is longer than the greater of `initial` and
    /// `max`.
    pub const fn new(initial: Duration, max: Duration) -> Backoff {
        Backoff { initial, max }
    }

    /// The pause after `failures` consecutive failures, without jitter.
    pub fn ceiling(&self, failures: u32) -> Duration {
        let factor = 1u32.checked_shl(failures.saturating_sub(1)).unwrap_or(u32::MAX);
        self.initial
            .saturating_mul(factor)
            .min(self.max.max(self.initial))
    }

    /// Returns the pause after `failures` consecutive failures, for callers that supply their own random number. A
    /// `jitter` of 0 gives half of the [`ceiling`](Self::ceiling), and 1 gives all of it.
    pub fn pause(&self, failures: u32, jitter: f64) -> Duration {
        let ceiling = self.ceiling(failures);
        let half = ceiling / 2;
        let jitter = if jitter.is_nan() {
            1.0
        } else {
            jitter.clamp(0.0, 1.0)
        };
        half + (ceiling - half).mul_f64(jitter).min(ceiling - half)
    }

    /// Begins to count the failures of one operation.
    pub const fn retries(self) -> Retries {
        Retries {
            backoff: self,
            failures: 0,
        }
    }
}

/// The consecutive failures of one operation.
#[derive(Debug, Clone)]
pub struct Retries {
    backoff: Backoff,
    failures: u32,
}

impl Retries {
    /// Counts a failure, and returns how long to wait before the next attempt.
    pub fn next_pause(&mut self) -> Duration {
        self.failures = self.failures.saturating_add(1);
        self.backoff.pause(self.failures, rand::random())
    }

    /// The failures since the last [`reset`](Self::reset).
    pub fn failures(&self) -> u32 {
        self.failures
    }

    /// Notes a success, after which the pauses are short again.
    pub fn reset(&mut self) {
        self.failures = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    const BACKOFF: Backoff = Backoff::new(ms(100), ms(1_000));

    #[test]
    fn pauses_double_up_to_the_maximum() {
        let ceilings = [0, 1, 2, 3, 4, 5, 33, u32::MAX].map(|failures| BACKOFF.ceiling(failures));
        assert_eq!(ceilings, [100, 100, 200, 400, 800, 1_000, 1_000, 1_000].map(ms));
        assert_eq!(Backoff::new(ms(100), ms(10)).ceiling(3), ms(100));
    }

    #[test]
    fn jitter_takes_off_at_most_a_half() {
        let pauses = [-1.0, 0.0, 0.5, 1.0, 7.0, f64::NAN].map(|jitter| BACKOFF.pause(2, jitter));
        assert_eq!(pauses, [100, 100, 150, 200, 200, 200].map(ms));
        let longest = Backoff::new(Duration::MAX, Duration::MAX);
        assert!(longest.pause(9, 1.0) > Duration::MAX / 2);
    }

    #[test]
    fn a_success_makes_the_pauses_short_again() {
        let mut retries = BACKOFF.retries();
        let pauses: Vec<Duration> = (0..6).map(|_| retries.next_pause()).collect();
        assert!(pauses[0] <= ms(100) && pauses[5] >= ms(500), "{pauses:?}");
        assert_eq!(retries.failures(), 6);
        retries.reset();
        assert!(retries.next_pause() <= ms(100));
    }
}
