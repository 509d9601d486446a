//! The rate limit that all background transfers of a node share.

use std::time::Duration;

use openraft::{AsyncRuntime, Instant};
use parking_lot::Mutex;

use crate::runtime::TokioRuntime;

/// The bucket holds at most the tokens that accumulate in this time. This burst allowance compensates for late timers
/// and for short pauses of the callers.
const BURST: Duration = Duration::from_millis(250);
/// The maximum duration of one sleep. It bounds how long a waiting caller takes to notice a new rate.
const LONGEST_SLEEP: Duration = Duration::from_millis(250);
/// The shortest sleep. Without it, a rounded sleep of zero would never advance a simulation's clock.
const SHORTEST_SLEEP: Duration = Duration::from_millis(1);

/// A token bucket whose tokens are bytes. A request may be larger than the bucket: it is granted as soon as the balance
/// isn't negative, and later requests wait until the debt is repaid.
pub struct TokenBucket<R: AsyncRuntime = TokioRuntime> {
    /// Serves the callers in the order of their arrival.
    queue: tokio::sync::Mutex<()>,
    tokens: Mutex<Tokens<R::Instant>>,
}

struct Tokens<I> {
    bytes_per_second: u64,
    /// The available tokens. Negative while bytes that were granted aren't paid for yet.
    bytes: f64,
    refilled: I,
}

impl<I: Instant> Tokens<I> {
    fn refill(&mut self) {
        let now = I::now();
        let rate = self.bytes_per_second as f64;
        let earned = now.saturating_duration_since(self.refilled).as_secs_f64() * rate;
        self.bytes = match self.bytes_per_second {
            0 => 0.0,
            _ => (self.bytes + earned).min(BURST.as_secs_f64() * rate),
        };
        self.refilled = now;
    }

    /// Takes `bytes` and returns `None` if the balance isn't negative. Otherwise takes nothing, and returns how long to
    /// sleep before the next attempt.
    fn take(&mut self, bytes: u64) -> Option<Duration> {
        self.refill();
        if self.bytes >= 0.0 {
            self.bytes -= bytes as f64;
            return None;
        }
        let seconds = (-self.bytes / self.bytes_per_second as f64).min(LONGEST_SLEEP.as_secs_f64());
        Some(Duration::from_secs_f64(seconds).max(SHORTEST_SLEEP))
    }
}

impl<R: AsyncRuntime> TokenBucket<R> {
    /// An empty bucket. A rate of 0 means no limit.
    pub fn new(bytes_per_second: u64) -> Self {
        Self {
            queue: tokio::sync::Mutex::new(()),
            tokens: Mutex::new(Tokens {
                bytes_per_second,
                bytes: 0.0,
                refilled: R::Instant::now(),
            }),
        }
    }

    /// The rate in bytes per second; 0 means no limit.
    pub fn rate(&self) -> u64 {
        self.tokens.lock().bytes_per_second
    }

    /// Changes the rate, also for callers that are waiting.
    pub fn set_rate(&self, bytes_per_second: u64) {
        let mut tokens = self.tokens.lock();
        tokens.refill();
        tokens.bytes_per_second = bytes_per_second;
    }

    /// Waits until `bytes` may be read, written or sent. If the future is dropped, nothing is taken.
    pub async fn take(&self, bytes: u64) {
        let _first = self.queue.lock().await;
        loop {
            let Some(pause) = self.tokens.lock().take(bytes) else {
                return;
            };
            R::sleep(pause).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join;
    use quorate_virtual_time::SimRuntime;

    use super::*;

    type Now = <SimRuntime as AsyncRuntime>::Instant;

    #[test]
    fn takers_share_the_rate_and_an_idle_bucket_saves_little() {
        SimRuntime::new(1).block_on(async {
            let bucket = TokenBucket::<SimRuntime>::new(1_000_000);
            SimRuntime::sleep(Duration::from_secs(3_600)).await;
            let started = Now::now();
            let take_5_mb = || async {
                for _ in 0..50 {
                    bucket.take(100_000).await;
                }
                started.elapsed().as_millis()
            };
            let (first, second) = join(take_5_mb(), take_5_mb()).await;
            for ms in [first, second] {
                assert!((9_000..10_000).contains(&ms), "{first} and {second} ms");
            }
        });
    }

    #[test]
    fn a_new_rate_reaches_those_who_wait() {
        for rate in [0, 1 << 40] {
            SimRuntime::new(1).block_on(async move {
                let bucket = TokenBucket::<SimRuntime>::new(1);
                let started = Now::now();
                bucket.take(1 << 30).await;
                let raise = async {
                    SimRuntime::sleep(Duration::from_secs(60)).await;
                    bucket.set_rate(rate);
                };
                join(bucket.take(1), raise).await;
                assert_eq!((started.elapsed().as_secs(), bucket.rate()), (60, rate));
            });
        }
    }
}
