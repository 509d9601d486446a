//! Lets one request of each tenant run at a time, so that a tenant with many requests delays another by one of them.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The most requests of a tenant that run or wait.
const MAX_REQUESTS: usize = 64;
/// The longest wait for a turn.
const TIMEOUT: Duration = Duration::from_secs(10);

/// A queue for each tenant that has requests.
#[derive(Default)]
pub(crate) struct Turns(Mutex<HashMap<String, Arc<Semaphore>>>);

impl Turns {
    /// Waits until the tenant's earlier requests have dropped their permits.
    pub(crate) async fn take(&self, tenant: &str) -> Result<OwnedSemaphorePermit, ApiError> {
        let overloaded = || {
            let what = "too many requests for this tenant's dashboards are waiting; retry";
            ApiError::new(ErrorCode::Overloaded, what)
        };
        let queue = {
            let mut queues = self.0.lock();
            // Each request that runs or waits holds one reference, and the map holds another.
            queues.retain(|_, queue| Arc::strong_count(queue) > 1);
            let queue = queues.entry(tenant.to_owned());
            let queue = queue.or_insert_with(|| Arc::new(Semaphore::new(1)));
            if Arc::strong_count(queue) > MAX_REQUESTS {
                return Err(overloaded());
            }
            queue.clone()
        };
        let permit = tokio::time::timeout(TIMEOUT, queue.acquire_owned()).await;
        permit.ok().and_then(Result::ok).ok_or_else(overloaded)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_tenant_with_a_full_queue_holds_up_no_other() {
        let turns = Turns::default();
        let running = turns.take("a").await.unwrap();
        let mut waiting: Vec<_> = (1..MAX_REQUESTS).map(|_| turns.take("a").boxed()).collect();
        assert!(waiting.iter_mut().all(|turn| turn.now_or_never().is_none()));
        assert_eq!(turns.take("a").await.unwrap_err().code, ErrorCode::Overloaded);
        assert!(turns.take("b").await.is_ok());

        drop(running);
        assert!(waiting.remove(0).await.is_ok());
        drop(waiting);
        assert!(turns.take("c").await.is_ok());
        assert_eq!(turns.0.lock().len(), 1);
    }
}
