//! The queue in which tenants wait for a limited number of permits.
//!
//! A free permit goes to the waiting tenant with the fewest running requests. Tenants with the same number take turns.
//! So if one tenant floods the queue, a tenant without running requests waits only until one running request ends. The
//! requests of one tenant start in the order of their arrival.

mod options;
mod state;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;

pub use options::{Bound, QueueError, QueueOptions, Reserve};
pub use state::QueueStats;
use state::State;

/// Permits that tenants share. Clones share the permits too. Each operation takes O(log n) time, and a tenant without
/// requests takes no memory.
#[derive(Debug, Clone)]
pub struct FairQueue(Arc<Mutex<State>>);

/// The right to run a request. Dropping the permit frees it for another request.
#[derive(Debug)]
#[must_use = "the permit is released when it is dropped"]
pub struct Permit {
    queue: FairQueue,
    tenant: Arc<str>,
    id: u64,
}

impl FairQueue {
    /// An empty queue.
    pub fn new(options: QueueOptions) -> FairQueue {
        FairQueue(Arc::new(Mutex::new(State::new(options))))
    }

    /// Waits for a permit, until `deadline` if there is one. Dropping the future removes the request from the queue.
    pub async fn acquire(&self, tenant: &str, deadline: Option<Instant>) -> Result<Permit, QueueError> {
        self.acquire_within(tenant, Bound::NONE, deadline).await
    }

    /// Like [`acquire`](Self::acquire), for a tenant that has a limit of its own on its running requests. The
    /// `max_running` of the tenant's latest request applies to all its waiting requests.
    pub async fn acquire_within(
        &self,
        tenant: &str,
        max_running: Bound,
        deadline: Option<Instant>,
    ) -> Result<Permit, QueueError> {
        let (start, started) = oneshot::channel();
        let (tenant, id) = self.0.lock().enqueue(tenant, max_running, start)?;
        // The permit is created before the request waits, so that dropping it cleans up wherever the future is
        // canceled.
        let permit = Permit {
            queue: self.clone(),
            tenant,
            id,
        };
        let Some(deadline) = deadline else {
            // This can't fail, because the sender is dropped without sending only when the permit is dropped.
            let _ = started.await;
            return Ok(permit);
        };
        if tokio::time::timeout_at(deadline, started).await.is_err() {
            let error = self.0.lock().time_out(&permit.tenant);
            return Err(error);
        }
        Ok(permit)
    }

    /// Changes a tenant's limit of running requests. The new limit applies to the tenant's requests that are already
    /// waiting.
    pub fn set_max_running(&self, tenant: &str, max_running: Bound) {
        self.0.lock().set_max_running(tenant, max_running);
    }

    /// The current numbers, for metrics.
    pub fn stats(&self) -> QueueStats {
        self.0.lock().stats()
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.queue.0.lock().leave(&self.tenant, self.id);
    }
}
