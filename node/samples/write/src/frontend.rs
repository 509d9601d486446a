//! The steps that the writes of all protocols share: checking the memory and rate limits, and counting the outcome in
//! metrics.

use std::sync::Arc;
use std::time::Instant;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_api::{ApiError, BatchPool, Caller, LentBatch, WriteApi, WriteObserver, WriteOutcome};
use quorate_cluster::room::Room;
use quorate_ingest::{Batch, DecodeLimits};
use quorate_proto::ErrorCode;
use quorate_runtime::RateLimits;

use crate::{InvalidExtras, Origin, WritePath};

/// Takes writes from every protocol.
pub struct WriteFrontend {
    path: WritePath,
    observer: Arc<dyn WriteObserver>,
    batches: BatchPool,
    rates: RateLimits,
    room: Arc<Room>,
}

impl WriteFrontend {
    /// Creates a frontend for `path` that refuses writes while `room` reports a shortage. `observer` records the
    /// metrics.
    pub fn new(path: WritePath, observer: Arc<dyn WriteObserver>, room: Arc<Room>) -> WriteFrontend {
        WriteFrontend {
            path,
            observer,
            batches: BatchPool::default(),
            rates: RateLimits::default(),
            room,
        }
    }

    /// Returns the numbers of exemplars and metadata entries that this node received and could not store.
    pub fn invalid_extras(&self) -> InvalidExtras {
        self.path.invalid_extras()
    }

    /// Returns the number of start timestamps that this node received and that their shards refused.
    pub fn dropped_starts(&self) -> u64 {
        self.path.dropped_starts()
    }

    /// Returns the number of series whose ids are cached.
    pub fn cached_series(&self) -> usize {
        self.path.cached_series()
    }

    /// Stores this node's own metrics. The memory budget and the tenant's rate limit don't apply, because the alerts
    /// about overload need these metrics. The method is not part of [`WriteApi`], so no frontend can reach it.
    ///
    /// The future is boxed, so that it is compiled in this crate. An `async fn` would be compiled again in the caller's
    /// crate, which is optimised for size. That would slow down all writes, because the first write starts the batching
    /// and forwarding tasks that all later writes use.
    pub fn store_own_metrics<'a>(
        &'a self,
        caller: &'a Caller,
        batch: &'a Batch,
    ) -> BoxFuture<'a, WriteOutcome> {
        self.write("own_metrics", caller, batch, Origin::OwnMetrics)
            .boxed()
    }

    async fn write(
        &self,
        protocol: &'static str,
        caller: &Caller,
        batch: &Batch,
        origin: Origin,
    ) -> WriteOutcome {
        let mut outcome = self
            .path
            .write(&caller.tenant, batch, origin, caller.deadline)
            .await;
        outcome.failure = outcome.failure.map(still_storable);
        self.observer.count_write(protocol, &outcome.report);
        outcome
    }

    /// Refuses a batch that exceeds the tenant's rate limit.
    fn admit(&self, tenant: &str, batch: &Batch) -> Result<(), ApiError> {
        let per_second = self.path.samples_per_second(tenant);
        let samples: usize = match per_second {
            0 => return Ok(()),
            _ => batch
                .iter()
                .map(|series| series.timestamps().len() + series.histograms().len())
                .sum(),
        };
        let taken = self
            .rates
            .take(tenant, samples as u64, per_second, Instant::now());
        taken.map_err(|wait_ms| {
            self.observer
                .count_limited("max_samples_per_second", samples as u64);
            let what = format!(
                "tenant {tenant} sends more than max_samples_per_second={per_second} to this node; \
                 to raise the limit: quorate cluster limits set max_samples_per_second=N --tenant {tenant}"
            );
            ApiError::new(ErrorCode::RateLimited, what).retry_after(wait_ms)
        })
    }
}

impl WriteApi for WriteFrontend {
    fn batch(&self) -> Result<LentBatch, ApiError> {
        self.room
            .admit_request()
            .inspect_err(|_| self.observer.count_shed())?;
        Ok(self.batches.lend())
    }

    fn decode_limits(&self, tenant: &str) -> DecodeLimits {
        self.path.decode_limits(tenant)
    }

    fn store<'a>(
        &'a self,
        protocol: &'static str,
        caller: &'a Caller,
        batch: &'a Batch,
    ) -> BoxFuture<'a, WriteOutcome> {
        async move {
            if let Err(e) = self.admit(&caller.tenant, batch) {
                return WriteOutcome {
                    failure: Some(e),
                    ..WriteOutcome::default()
                };
            }
            self.write(protocol, caller, batch, Origin::Outside).await
        }
        .boxed()
    }
}

/// Makes an error retryable. After a write is decoded, its parts can only fail for reasons within the cluster, for
/// example because an older node doesn't understand a newer node. The samples are valid, so the sender has to keep them
/// and retry.
fn still_storable(error: ApiError) -> ApiError {
    if error.code.retryable() {
        error
    } else {
        ApiError::new(ErrorCode::Internal, error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whatever_a_part_fails_with_its_samples_are_sent_again() {
        for code in ErrorCode::ALL {
            let error = still_storable(ApiError::new(*code, "why").retry_after(7));
            assert_eq!(error.code.http(), 503, "{code:?}");
            assert!(
                error.code.retryable() && error.message.contains("why"),
                "{code:?}"
            );
            assert_eq!(error.retry_after_ms.is_some(), code.retryable());
        }
    }
}
