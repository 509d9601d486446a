//! The cluster as the scraper's backend. Each target is scraped by the node that owns its `scrape_duration_seconds`
//! series.

use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_api::{Caller, RawParams, RawScope, ReadLevel, ReadOptions};
use quorate_cluster::WorkKey;
use quorate_context::Context;
use quorate_ingest::{Batch, DecodeError, DecodeLimits, Pace, decode_write_request};
use quorate_runtime::off_worker;
use quorate_scrape::{Backend, BackendError, Refusal, Samples, Stored, TargetKey};
use quorate_series::{Labels, MatchOp, Matcher};
use quorate_storage::RejectReason;
use tokio::sync::watch;

/// The value of the label `protocol` in the metrics that count writes.
const PROTOCOL: &str = "scrape";
/// The timeout of one attempt to read or write.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The size above which a request is decoded off the async worker, because decoding it takes milliseconds.
const LARGE_BYTES: usize = 1 << 20;

pub(crate) struct ClusterBackend(pub Context);

fn caller(key: &TargetKey) -> Caller {
    Caller {
        tenant: key.tenant.clone(),
        deadline: Instant::now() + TIMEOUT,
    }
}

fn decode(request: &[u8], limits: &DecodeLimits, batch: &mut Batch) -> Result<(), DecodeError> {
    off_worker(request.len() > LARGE_BYTES, || {
        decode_write_request(request, limits, batch)
    })
}

impl ClusterBackend {
    /// Stores what `fill` puts into an empty batch.
    async fn write(
        &self,
        key: &TargetKey,
        fill: impl FnOnce(&DecodeLimits, &mut Batch) -> Result<(), DecodeError>,
        term: Option<u64>,
        pace: Pace,
    ) -> Result<Option<Refusal>, BackendError> {
        let mut batch = self
            .0
            .write
            .batch()
            .map_err(|error| BackendError::Overloaded(error.into()))?;
        let limits = self.0.write.decode_limits(&key.tenant);
        if let Err(error) = fill(&limits, &mut batch) {
            return Ok(Some(Refusal {
                is_conflict: false,
                why: error.to_string(),
            }));
        }
        batch.set_pace(pace);
        batch.set_leader_term(term);
        let outcome = self.0.write.store(PROTOCOL, &caller(key), &batch).await;
        if let Some(error) = outcome.failure {
            return Err(BackendError::Store(error.into()));
        }
        Ok(outcome
            .report
            .rejections
            .iter()
            .find(|refused| refused.samples > 0)
            .map(|refused| Refusal {
                is_conflict: refused.reason == RejectReason::DuplicateTimestamp.as_str(),
                why: format!(
                    "{} samples were refused; the first: {}",
                    refused.samples, refused.first
                ),
            }))
    }
}

impl Backend for ClusterBackend {
    fn now_ms(&self) -> i64 {
        self.0.clock.now_ms()
    }

    fn term(&self, TargetKey { tenant, claim }: &TargetKey) -> Option<u64> {
        self.0.ownership.term(WorkKey::Series {
            tenant,
            labels: claim,
        })
    }

    fn changes(&self) -> watch::Receiver<()> {
        self.0.ownership.subscribe()
    }

    fn stores_targets_whole(&self) -> bool {
        self.0.ownership.keeps_targets_together()
    }

    fn admit(&self) -> Result<(), BackendError> {
        self.0
            .write
            .batch()
            .map(drop)
            .map_err(|error| BackendError::Overloaded(error.into()))
    }

    fn store<'a>(
        &'a self,
        key: &'a TargetKey,
        request: &'a [u8],
    ) -> BoxFuture<'a, Result<Option<Refusal>, BackendError>> {
        let fill = |limits: &DecodeLimits, batch: &mut Batch| decode(request, limits, batch);
        self.write(key, fill, None, Pace::Prompt).boxed()
    }

    fn aligns_writes(&self) -> bool {
        !self.0.config.write.idle_linger.is_zero()
    }

    fn store_in_term<'a>(
        &'a self,
        key: &'a TargetKey,
        samples: &'a Samples,
        term: u64,
        interval: Option<Duration>,
    ) -> Option<BoxFuture<'a, Result<Option<Refusal>, BackendError>>> {
        let pace = interval.map_or(Pace::Prompt, Pace::AfterIdle);
        let fill = move |limits: &DecodeLimits, batch: &mut Batch| match samples {
            Samples::Request(request) => decode(request, limits, batch),
            Samples::Values(all) => all
                .iter()
                .try_for_each(|one| batch.push_list(&one.series, (one.time_ms, &one.values), limits)),
        };
        Some(self.write(key, fill, Some(term), pace).boxed())
    }

    fn read<'a>(
        &'a self,
        key: &'a TargetKey,
        labels: &'a Labels,
        (start_ms, end_ms): (i64, i64),
    ) -> BoxFuture<'a, Result<Vec<Stored>, BackendError>> {
        async move {
            let matchers: Result<_, _> = labels
                .iter()
                .map(|(name, value)| Matcher::new(MatchOp::Eq, name, value))
                .collect();
            let params = RawParams {
                matchers: vec![matchers.map_err(|error| BackendError::Read(Box::new(error)))?],
                start_ms,
                end_ms,
                scope: RawScope::All,
                read: ReadOptions {
                    level: Some(ReadLevel::Linearizable),
                    ..ReadOptions::default()
                },
            };
            let response = self
                .0
                .query
                .raw(caller(key), params)
                .await
                .map_err(|error| BackendError::Read(error.into()))?;
            let stored = response.value.into_iter().filter_map(|series| {
                Some(Stored {
                    time_ms: *series.samples.timestamps.last()?,
                    value: *series.samples.values.last()?,
                    labels: series.labels,
                })
            });
            Ok(stored.collect())
        }
        .boxed()
    }
}
