//! Lets one request of each tenant run at a time, so that a tenant with many requests delays another by one of them.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A queue for each tenant that has requests.
pub struct TenantTurns {
    max_requests: usize,
    queues: Mutex<HashMap<String, Arc<Semaphore>>>,
}

impl TenantTurns {
    /// At most `max_requests` of one tenant may run or wait.
    pub fn new(max_requests: usize) -> TenantTurns {
        let queues = Mutex::default();
        TenantTurns { max_requests, queues }
    }

    /// Waits until the tenant's earlier requests have dropped their permits. Returns `None` at once if its queue is full.
    pub async fn take(&self, tenant: &str) -> Option<OwnedSemaphorePermit> {
        let queue = {
            let mut queues = self.queues.lock();
            // Each request that runs or waits holds one reference, and the map holds another.
            queues.retain(|_, queue| Arc::strong_count(queue) > 1);
            let queue = queues.entry(tenant.to_owned());
            let queue = queue.or_insert_with(|| Arc::new(Semaphore::new(1)));
            (Arc::strong_count(queue) <= self.max_requests).then(|| queue.clone())?
        };
        queue.acquire_owned().await.ok()
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Waker};

    use super::*;

    #[tokio::test]
    async fn a_tenant_with_a_full_queue_holds_up_no_other() {
        let turns = TenantTurns::new(2);
        let running = turns.take("a").await.unwrap();
        let mut waiting = Box::pin(turns.take("a"));
        assert!(
            waiting
                .as_mut()
                .poll(&mut Context::from_waker(Waker::noop()))
                .is_pending()
        );
        assert!(turns.take("a").await.is_none());
        assert!(turns.take("b").await.is_some());

        drop(running);
        assert!(waiting.await.is_some());
        assert!(turns.take("c").await.is_some());
        assert_eq!(turns.queues.lock().len(), 1, "idle tenants are forgotten");
    }
}
