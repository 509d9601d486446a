//! Limits the memory that requests hold while they are in flight.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use quorate_proto::ErrorCode;
use quorate_runtime::MemoryAccount;

use crate::ApiError;

/// How long senders are asked to wait when the bound is reached, in milliseconds.
const RETRY_AFTER_MS: u64 = 1_000;
/// The largest charge that counts as small, and so may use a budget's reserve. Nearly all queries are below this size.
const SMALL_BYTES: u64 = 16 << 10;
/// The reserve is the budget divided by this number.
const BYTES_PER_RESERVED_BYTE: u64 = 8;

/// A budget for the bytes that requests in flight hold, such as all writes of samples. Clones share it.
#[derive(Debug, Clone)]
pub struct BytesInFlight {
    inner: Arc<Budget>,
}

#[derive(Debug)]
struct Budget {
    limit: u64,
    /// The part of `limit` that is reserved for small charges. A large request may use the reserve too, if all other
    /// requests together hold at most `SMALL_BYTES`.
    reserve: u64,
    used: AtomicU64,
}

impl BytesInFlight {
    /// A budget of `limit` bytes.
    pub fn new(limit: u64) -> BytesInFlight {
        BytesInFlight::of(limit, 0)
    }

    /// Creates a budget that keeps a reserve for small requests, so that one tenant's large requests can't lock out all
    /// other tenants.
    pub fn with_reserve(limit: u64) -> BytesInFlight {
        BytesInFlight::of(limit, limit / BYTES_PER_RESERVED_BYTE)
    }

    /// Creates a budget in which concurrent requests get only `shared` bytes together. A request may still use the
    /// whole `limit` if it is small, or if the other requests hold almost nothing.
    pub fn shared_up_to(limit: u64, shared: u64) -> BytesInFlight {
        BytesInFlight::of(limit, limit.saturating_sub(shared))
    }

    fn of(limit: u64, reserve: u64) -> BytesInFlight {
        BytesInFlight {
            inner: Arc::new(Budget {
                limit,
                reserve,
                used: AtomicU64::new(0),
            }),
        }
    }

    /// Returns the number of bytes that are currently charged.
    pub fn used(&self) -> u64 {
        self.inner.used.load(Ordering::Relaxed)
    }

    /// Returns the maximum number of bytes that can be charged.
    pub fn limit(&self) -> u64 {
        self.inner.limit
    }

    /// Charges `bytes` until the charge is dropped. Fails with [`ErrorCode::Overloaded`] if they don't fit.
    pub fn charge(&self, bytes: u64) -> Result<Charge, ApiError> {
        let mut charge = Charge {
            budget: self.inner.clone(),
            bytes: 0,
        };
        charge.grow(bytes)?;
        Ok(charge)
    }
}

/// A request's share of [`BytesInFlight`], which is released on drop.
#[derive(Debug)]
pub struct Charge {
    budget: Arc<Budget>,
    bytes: u64,
}

impl Charge {
    /// Adds `bytes`. On [`ErrorCode::Overloaded`] the charge stays as it was.
    pub fn grow(&mut self, bytes: u64) -> Result<(), ApiError> {
        let budget = &self.budget;
        let is_small = self.bytes.saturating_add(bytes) <= SMALL_BYTES;
        let limit = |used: u64| {
            // If the other requests hold almost nothing, this request may use the reserve too. Otherwise the largest
            // allowed request would never fit.
            let is_alone = used - self.bytes <= SMALL_BYTES;
            budget.limit - if is_small || is_alone { 0 } else { budget.reserve }
        };
        let fits = |used: u64| used.checked_add(bytes).filter(|sum| *sum <= limit(used));
        match budget.used.try_update(Ordering::Relaxed, Ordering::Relaxed, fits) {
            Ok(_) => {
                self.bytes += bytes;
                Ok(())
            }
            Err(used) => Err(ApiError::new(
                ErrorCode::Overloaded,
                format!(
                    "{used} of {} bytes of requests are in flight, no room for {bytes} more",
                    limit(used)
                ),
            )
            .retry_after(RETRY_AFTER_MS)),
        }
    }

    /// Charges for memory that the request has already allocated. This method never raises the request's total charge
    /// above three quarters of the budget, and leaves any further bytes uncharged. Without that cap, a very large
    /// request would never fit, and would be asked to retry forever.
    pub fn grow_by_held(&mut self, bytes: usize) -> Result<(), ApiError> {
        let max = self.budget.limit - self.budget.limit / 4;
        self.grow(max.saturating_sub(self.bytes).min(bytes as u64))
    }

    /// Bytes charged.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }
}

impl MemoryAccount for Charge {
    type Error = ApiError;

    fn charge(&mut self, bytes: u64) -> Result<(), ApiError> {
        self.grow(bytes)
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.budget.used.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn concurrent_requests_share_less_than_one_may_take() {
        let budget = BytesInFlight::shared_up_to(10 << 20, 2 << 20);
        drop(budget.charge(10 << 20).unwrap());
        let _first = budget.charge(1 << 20).unwrap();
        let mut second = budget.charge(1 << 20).unwrap();
        let refused = second.grow(1).unwrap_err();
        assert!(
            refused.message.starts_with("2097152 of 2097152 bytes"),
            "{refused}"
        );
    }

    #[test]
    fn a_request_that_holds_more_than_the_budget_gets_its_turn() {
        let budget = BytesInFlight::new(100);
        let mut large = budget.charge(10).unwrap();
        let other = budget.charge(26).unwrap();
        assert!(large.grow_by_held(500).unwrap_err().code.retryable());
        drop(other);
        large.grow_by_held(500).unwrap();
        assert_eq!(budget.used(), 75);
    }

    #[test]
    fn large_requests_leave_the_reserve_to_small_ones() {
        let budget = BytesInFlight::with_reserve(8 << 20);
        drop(budget.charge(8 << 20).unwrap());
        let _large = [(); 7].map(|()| budget.charge(1 << 20).unwrap());
        assert!(budget.charge(SMALL_BYTES + 1).is_err());
        let _small = [(); 64].map(|()| budget.charge(SMALL_BYTES).unwrap());
        assert!(budget.charge(1).is_err());
    }

    #[test]
    fn charges_are_bounded_and_given_back() {
        let budget = BytesInFlight::new(100);
        let mut first = budget.charge(60).unwrap();
        assert_eq!(budget.charge(41).unwrap_err().code, ErrorCode::Overloaded);
        assert!(first.grow(41).is_err());
        assert_eq!((first.bytes(), budget.used()), (60, 60));
        first.grow(40).unwrap();
        assert_eq!(budget.used(), 100);
        drop(first);
        assert_eq!(budget.used(), 0);
        assert!(budget.charge(u64::MAX).is_err());
        assert!(budget.charge(100).is_ok());
    }
}
