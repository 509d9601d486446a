//! How many more bytes the alerts of a tenant may take (`alerting.max_alerts_bytes`).

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Evaluations run at the same time, so each reserves what it adds while it goes.
pub(crate) struct AlertBudget {
    pub(crate) limit: usize,
    used: AtomicUsize,
    reserved: AtomicUsize,
}

impl AlertBudget {
    pub(crate) fn new(limit: usize) -> Arc<AlertBudget> {
        Arc::new(AlertBudget {
            limit,
            used: AtomicUsize::new(0),
            reserved: AtomicUsize::new(0),
        })
    }

    pub(crate) fn set_used(&self, bytes: usize) {
        self.used.store(bytes, Ordering::Relaxed);
    }

    pub(crate) fn reservation(self: &Arc<AlertBudget>) -> Reservation {
        Reservation {
            budget: self.clone(),
            bytes: 0,
        }
    }
}

/// Bytes that are taken until it is dropped.
pub(crate) struct Reservation {
    budget: Arc<AlertBudget>,
    bytes: usize,
}

impl Reservation {
    /// Grows the reservation to at least `bytes`. Returns `false` if that exceeds the limit.
    pub(crate) fn grow_to(&mut self, bytes: usize) -> bool {
        let more = bytes.saturating_sub(self.bytes);
        self.bytes += more;
        // Bytes count as used before their reservation ends, so whoever sees that end has to see them there.
        let reserved = self.budget.reserved.fetch_add(more, Ordering::Acquire) + more;
        more == 0 || self.budget.used.load(Ordering::Relaxed) + reserved <= self.budget.limit
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.budget.reserved.fetch_sub(self.bytes, Ordering::Release);
    }
}
