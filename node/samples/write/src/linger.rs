//! Delays writes that aren't urgent, so that they share a replication batch.
//!
//! At a low rate, nearly all the cost of a write is the cost of its batch. So the node that has received such writes
//! holds them until a common moment, and then sends them to their leaders together. These moments are aligned to the
//! wall clock, like the ticks of the leaders' batchers.

use std::time::{Duration, Instant};

use quorate_cluster::groups::BatchLimits;
use quorate_ingest::Pace;
use quorate_runtime::{unix_time, until_multiple};

/// A write waits only if its sender has been idle for at least this many times as long as the write may have to wait.
/// If the wait slows a sender down, the sender's idle time falls below that threshold, and so its writes stop waiting.
const IDLE_FACTOR: u32 = 5;
/// Background writes wait for at most `write.idle_linger` times this factor.
const BACKGROUND_FACTOR: u32 = 5;

/// Decides how long a write waits for other writes.
#[derive(Debug, Clone, Copy)]
pub struct IdleLinger {
    longest: Duration,
    /// Writes are released this long before a tick of the batchers, so that they reach their leaders in time for that
    /// tick.
    lead: Duration,
}

impl IdleLinger {
    /// Creates the policy. `longest` is `write.idle_linger`, and `batches` are the limits by which the leaders close
    /// their entries.
    pub fn new(longest: Duration, batches: &BatchLimits) -> IdleLinger {
        IdleLinger {
            longest,
            lead: batches.step(),
        }
    }

    /// Waits for the next moment at which writes with this `pace` are released, unless that would endanger the
    /// deadline.
    pub(crate) async fn wait(&self, pace: Pace, deadline: Instant) {
        if pace == Pace::Prompt {
            return;
        }
        let left = deadline.saturating_duration_since(Instant::now());
        let delay = self.delay(pace, unix_time(), left);
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
    }

    fn delay(&self, pace: Pace, since_epoch: Duration, left: Duration) -> Duration {
        let period = match pace {
            Pace::Prompt => None,
            Pace::AfterIdle(idle) => [self.longest, self.longest / 2]
                .into_iter()
                .find(|period| *period * IDLE_FACTOR <= idle),
            Pace::Background => Some(self.longest * BACKGROUND_FACTOR),
        };
        // Skip a wait that is long compared with the time until the deadline. A write needs that time for retries and
        // elections.
        let period = period.filter(|period| *period * IDLE_FACTOR <= left);
        until_multiple(since_epoch + self.lead, period.unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(10);

    fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    fn linger(longest_ms: u64) -> IdleLinger {
        IdleLinger {
            longest: ms(longest_ms),
            lead: ms(2),
        }
    }

    #[test]
    fn a_write_waits_for_at_most_a_fifth_of_its_senders_idle_time() {
        let longest = |pace| {
            let delays = (0..1_000).map(|at| linger(50).delay(pace, ms(at), TIMEOUT));
            delays.max().unwrap()
        };
        let after_idle = [0, 124, 125, 249, 250, 15_000].map(|idle| longest(Pace::AfterIdle(ms(idle))));
        assert_eq!(after_idle, [0, 0, 25, 25, 50, 50].map(ms));
        assert_eq!(longest(Pace::Prompt), Duration::ZERO);
        assert_eq!(longest(Pace::Background), ms(250));
    }

    #[test]
    fn writes_of_one_period_go_on_together_just_before_a_tick() {
        for at in [198, 199, 220, 247] {
            for pace in [Pace::AfterIdle(TIMEOUT), Pace::Background] {
                assert_eq!(ms(at) + linger(50).delay(pace, ms(at), TIMEOUT), ms(248));
            }
        }
    }

    #[test]
    fn nothing_waits_if_it_is_turned_off_or_the_deadline_is_near() {
        for pace in [Pace::AfterIdle(TIMEOUT), Pace::Background] {
            assert_eq!(linger(0).delay(pace, ms(7), TIMEOUT), Duration::ZERO);
            assert_eq!(linger(50).delay(pace, ms(7), ms(249)), Duration::ZERO);
        }
    }
}
