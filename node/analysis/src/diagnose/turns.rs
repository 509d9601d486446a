//! Bounds the diagnoses that run at once. Each tenant has one place in the queue, so tenants take turns.

use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_runtime::TenantTurns;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

/// The most diagnoses that run on a node at once.
const MAX_RUNNING: usize = 2;
/// The most diagnoses of one tenant that run or wait.
const MAX_OF_TENANT: usize = 16;

pub(super) struct Turns {
    running: Semaphore,
    tenants: TenantTurns,
}

/// The right to run a diagnosis.
pub(super) struct Turn<'a> {
    _running: SemaphorePermit<'a>,
    _of_tenant: OwnedSemaphorePermit,
}

impl Turns {
    pub(super) fn new() -> Turns {
        Turns {
            running: Semaphore::new(MAX_RUNNING),
            tenants: TenantTurns::new(MAX_OF_TENANT),
        }
    }

    pub(super) async fn take(&self, tenant: &str) -> Result<Turn<'_>, ApiError> {
        let closed = |_| ApiError::new(ErrorCode::ShuttingDown, "the node is stopping");
        let of_tenant = self.tenants.take(tenant).await.ok_or_else(|| {
            let message = format!("{MAX_OF_TENANT} diagnoses of this tenant run or wait already; retry");
            ApiError::new(ErrorCode::Overloaded, message)
        })?;
        Ok(Turn {
            _running: self.running.acquire().await.map_err(closed)?,
            _of_tenant: of_tenant,
        })
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_tenant_with_many_diagnoses_does_not_keep_another_waiting() {
        let turns = Turns::new();
        let [busy, second, third] = ["busy", "second", "third"];
        let running = turns.take(busy).await.unwrap();
        let mut waiting: Vec<_> = (1..MAX_OF_TENANT).map(|_| turns.take(busy).boxed()).collect();
        assert!(waiting.iter_mut().all(|turn| turn.now_or_never().is_none()));
        assert_eq!(turns.take(busy).await.err().unwrap().code, ErrorCode::Overloaded);

        let other = turns.take(second).now_or_never().unwrap().unwrap();
        let mut last = turns.take(third).boxed();
        assert!((&mut last).now_or_never().is_none(), "only two run at once");
        drop(running);
        assert!((&mut waiting[0]).now_or_never().is_none());
        assert!(last.now_or_never().unwrap().is_ok());
        drop(other);
    }
}
