//! Retries and timeouts for the reads and writes of a cycle.

use std::time::Duration;

use quorate_backoff::Backoff;
use tokio::time::{sleep, timeout};

use crate::backend::BackendError;

/// The back-off between attempts. It needs no jitter, because the cycles of targets are spread already.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(2));

/// Why a scrape was not stored, or stored samples were not read.
#[derive(Debug, thiserror::Error)]
pub(super) enum StoreError {
    #[error("{0}")]
    Backend(BackendError),
    #[error("no answer within {0:?}")]
    Timeout(Duration),
    #[error("another node owns the target now")]
    OwnerChanged,
}

/// Runs `writes`. After `takeover` completes, the writes get half of `grace` and are then abandoned, because the next
/// owner will finish the cycle.
pub(super) async fn until_replaced<T>(
    takeover: impl Future,
    grace: Duration,
    writes: impl Future<Output = Result<T, StoreError>>,
) -> Result<T, StoreError> {
    let replaced = async {
        takeover.await;
        sleep(grace / 2).await;
    };
    tokio::select! {
        biased;
        () = replaced => Err(StoreError::OwnerChanged),
        written = writes => written,
    }
}

/// Retries until an attempt succeeds, or until `limit` has elapsed.
pub(super) async fn retry<T, F: Future<Output = Result<T, BackendError>>>(
    limit: Duration,
    attempt: impl Fn() -> F,
) -> Result<T, StoreError> {
    let mut failure = None;
    let attempts = async {
        let mut failures = 0;
        loop {
            match attempt().await {
                Ok(done) => return done,
                Err(why) => failure = Some(why),
            }
            failures += 1;
            sleep(BACKOFF.ceiling(failures)).await;
        }
    };
    let done = timeout(limit, attempts).await;
    done.map_err(|_| failure.map_or(StoreError::Timeout(limit), StoreError::Backend))
}
