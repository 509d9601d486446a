//! Waits for a store that is unavailable, and distinguishes its outage from the failure of one node.

use std::time::Duration;

use quorate_backoff::Backoff;
use quorate_backup_store::StoreError;
use quorate_fault::mutant;
use tokio::time::{Instant, sleep};

use crate::pinned::UploadError;

/// For how long a backup waits for a store that throttles or is unreachable.
pub(crate) const MAX_OUTAGE: Duration = Duration::from_secs(600);
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(5));
/// The maximum duration of a probe that still proves that the store was available. A slower probe may have been
/// retried, and so may have succeeded only because an outage ended.
const PROMPT_PROBE: Duration = Duration::from_secs(1);
/// After this many successful probes, the node is blamed even if they were slow, because the store may just be far
/// away.
const MAX_PROBES: u32 = 5;

/// Repeats `request` for up to `timeout`, as long as `is_transient` returns true for its error.
pub(crate) async fn retry<T, F: Future<Output = Result<T, StoreError>>>(
    timeout: Duration,
    is_transient: fn(&StoreError) -> bool,
    request: impl Fn() -> F,
) -> Result<T, StoreError> {
    let deadline = Instant::now() + timeout;
    let mut retries = BACKOFF.retries();
    loop {
        match request().await {
            Err(error) if is_transient(&error) && Instant::now() < deadline => {
                tracing::warn!(%error, "the backup waits for its store");
            }
            ended => return ended,
        }
        sleep(retries.next_pause()).await;
    }
}

/// Whether the store throttles, fails or is unreachable.
pub(crate) fn is_unavailable(error: &StoreError) -> bool {
    matches!(error, StoreError::Unavailable { .. })
}

/// Whether the store has itself responded that it is unavailable. A missing response doesn't count, because it may mean
/// that the address is wrong.
pub(crate) fn is_busy(error: &StoreError) -> bool {
    matches!(
        error,
        StoreError::Unavailable {
            has_responded: true,
            ..
        }
    )
}

/// Why a node's upload has failed.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The fault is with this node, so another replica may succeed.
    Node(UploadError),
    /// The store doesn't work for the coordinator either, so no other replica is tried.
    Store(UploadError),
}

/// Retries an upload whose requests to the store fail, for at least `min_time`. It then decides whether the node or the
/// store is at fault. Blaming the node is costly, because another replica would then upload the whole shard again. So
/// the node is blamed only if its upload fails between two successful `probe`s by the coordinator.
pub(crate) async fn upload_or_blame<T, U, P>(
    min_time: Duration,
    upload: impl Fn() -> U,
    probe: impl Fn() -> P,
) -> Result<T, Fault>
where
    U: Future<Output = Result<T, UploadError>>,
    P: Future<Output = Result<(), StoreError>>,
{
    let mut deadline = None;
    let mut probes = 0;
    let mut retries = BACKOFF.retries();
    loop {
        let error = match upload().await {
            Err(error @ UploadError::Request(_)) => error,
            ended => return ended.map_err(Fault::Node),
        };
        let failed = Instant::now();
        if failed < *deadline.get_or_insert(failed + min_time) {
            sleep(retries.next_pause()).await;
            continue;
        }
        if mutant!("outage_blamed_on_replica") {
            return Err(Fault::Node(error));
        }
        if probe().await.is_err() {
            return Err(Fault::Store(error));
        }
        probes += 1;
        if probes >= MAX_PROBES || (probes > 1 && failed.elapsed() < PROMPT_PROBE) {
            return Err(Fault::Node(error));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::ready;

    use super::*;

    fn unavailable(has_responded: bool) -> StoreError {
        StoreError::Unavailable {
            action: "write",
            location: "s3://b".into(),
            detail: "503".into(),
            has_responded,
        }
    }

    /// Returns a request that fails `times` times, and then succeeds.
    fn failing<E: Clone>(times: u32, error: E) -> impl Fn() -> std::future::Ready<Result<(), E>> {
        let calls = Cell::new(0);
        move || {
            let has_recovered = calls.replace(calls.get() + 1) >= times;
            ready(has_recovered.then_some(()).ok_or_else(|| error.clone()))
        }
    }

    #[tokio::test]
    async fn a_replica_is_replaced_only_if_the_store_works_for_others() {
        let error = UploadError::from(unavailable(true));
        let ended = |uploads, probes| {
            let probe = failing(probes, unavailable(true));
            upload_or_blame(Duration::ZERO, failing(uploads, error.clone()), probe)
        };
        // The outage ends while the coordinator probes the store.
        assert_eq!(ended(1, 0).await, Ok(()));
        assert_eq!(ended(u32::MAX, u32::MAX).await, Err(Fault::Store(error.clone())));
        assert_eq!(ended(u32::MAX, 0).await, Err(Fault::Node(error.clone())));
    }

    #[tokio::test]
    async fn only_a_transient_error_is_retried_and_only_until_the_timeout() {
        let once = |has_responded| failing(1, unavailable(has_responded));
        assert_eq!(retry(MAX_OUTAGE, is_unavailable, once(false)).await, Ok(()));
        assert!(retry(MAX_OUTAGE, is_busy, once(false)).await.is_err());
        assert!(retry(Duration::ZERO, is_busy, once(true)).await.is_err());
    }
}
