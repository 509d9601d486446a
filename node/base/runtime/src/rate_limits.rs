//! Limits the samples or spans per second that this node accepts from each tenant.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The size of a tenant's token bucket, in seconds of the tenant's rate. A tenant that was quiet may send this much at
/// once.
const BURST_SECONDS: f64 = 10.0;
/// Beyond this number of tenants, the buckets of idle ones are dropped.
const MAX_TENANTS: usize = 10_000;
/// The longest wait that is advised to a sender. After a large request at a low rate, the bucket may need hours to
/// refill. The sender should retry sooner than that, because the limit may be raised.
const MAX_WAIT_MS: f64 = 10_000.0;

/// A token bucket for each tenant that has a limit.
#[derive(Debug, Default)]
pub struct RateLimits {
    buckets: Mutex<HashMap<Box<str>, Bucket>>,
}

#[derive(Debug)]
struct Bucket {
    /// The tokens that are left. The number is negative after a request that was larger than what was left.
    tokens: f64,
    filled_at: Instant,
}

impl RateLimits {
    /// Takes `tokens` from a tenant's bucket, which refills at `per_second`. A whole request is admitted as long as any
    /// tokens are left, so that a request that is larger than the bucket can pass too. If no tokens are left, `Err` has
    /// the milliseconds after which to retry, from 1 to 10,000.
    ///
    /// A `per_second` of 0 means no limit.
    pub fn take(&self, tenant: &str, tokens: u64, per_second: u64, now: Instant) -> Result<(), u64> {
        if per_second == 0 || tokens == 0 {
            return Ok(());
        }
        let rate = per_second as f64;
        let full = rate * BURST_SECONDS;
        let mut buckets = self.buckets.lock();
        if buckets.len() >= MAX_TENANTS && !buckets.contains_key(tenant) {
            let quiet = Duration::from_secs_f64(BURST_SECONDS);
            buckets.retain(|_, bucket| {
                bucket.tokens < 0.0 || now.saturating_duration_since(bucket.filled_at) < quiet
            });
        }
        let bucket = buckets.entry(tenant.into()).or_insert(Bucket {
            tokens: full,
            filled_at: now,
        });
        let passed = now.saturating_duration_since(bucket.filled_at).as_secs_f64();
        bucket.tokens = (bucket.tokens + passed * rate).min(full);
        bucket.filled_at = now.max(bucket.filled_at);
        if bucket.tokens <= 0.0 {
            let wait_ms = (1.0 - bucket.tokens) / rate * 1_000.0;
            return Err(wait_ms.clamp(1.0, MAX_WAIT_MS) as u64);
        }
        bucket.tokens -= tokens as f64;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_holds_over_time_and_tenants_do_not_share_it() {
        let limits = RateLimits::default();
        let start = Instant::now();
        let mut taken = 0;
        let mut refused = 0;
        for ms in 0..100_000u64 {
            let now = start + Duration::from_millis(ms);
            match limits.take("t", 10, 1_000, now) {
                Ok(()) => taken += 10,
                Err(wait_ms) => {
                    assert!((1..=20).contains(&wait_ms), "{wait_ms}");
                    refused += 1;
                }
            }
        }
        // The expected total is 100 s at 1,000 tokens per second, plus one burst.
        assert!((109_900..=110_100).contains(&taken), "{taken}");
        assert!(refused > 0);
        let end = start + Duration::from_secs(100);
        assert!(limits.take("u", 1, 1_000, end).is_ok());
        assert!(limits.take("t", 1_000_000, 0, end).is_ok(), "no limit");
        // A request that is larger than the whole bucket passes. Later requests are refused until the bucket has
        // refilled above zero.
        let later = end + Duration::from_secs(60);
        assert!(limits.take("t", 30_000, 1_000, later).is_ok());
        let after = |seconds| limits.take("t", 1, 1_000, later + Duration::from_secs(seconds));
        assert!(matches!(after(15), Err(5_000..=5_001)));
        assert_eq!(after(21), Ok(()));
    }

    #[test]
    fn a_sender_learns_soon_that_its_limit_was_raised() {
        let limits = RateLimits::default();
        let now = Instant::now();
        assert_eq!(limits.take("t", 3_600, 1, now), Ok(()));
        assert_eq!(limits.take("t", 1, 1, now), Err(10_000));
        assert_eq!(limits.take("t", 1, 1_000, now + Duration::from_secs(10)), Ok(()));
    }
}
