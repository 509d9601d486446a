//! Writes the samples of rules to the shards, by the normal write path.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_api::{ApiError, Caller, WriteApi, WriteReport};
use quorate_ingest::{BucketSpan, DecodeLimits, HistogramRef, MAX_REQUEST_BYTES, WireCount};
use quorate_runtime::off_worker;
use quorate_series::histogram::{Histogram, Span};

use crate::backend::{Recorder, Refusal, Sample};

/// The protocol label of these writes in metrics.
const PROTOCOL: &str = "rules";
/// The maximum number of samples in one write.
const MAX_SAMPLES: usize = 10_000;
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// The shards of the cluster.
pub(crate) struct Shards(pub(crate) Arc<dyn WriteApi>);

impl Recorder for Shards {
    fn write<'a>(
        &'a self,
        tenant: &'a Arc<str>,
        samples: Vec<&'a Sample>,
    ) -> BoxFuture<'a, Result<Option<Refusal>, ApiError>> {
        async move {
            // The limit on the bytes of a request protects against external senders. It is raised to the maximum here,
            // because these samples are in memory already.
            let limits = DecodeLimits {
                max_decompressed_bytes: MAX_REQUEST_BYTES,
                ..self.0.decode_limits(tenant)
            };
            let max = limits.max_series_per_request.min(limits.max_samples_per_request);
            let mut report = WriteReport::default();
            for samples in samples.chunks(max.clamp(1, MAX_SAMPLES)) {
                let mut batch = self.0.batch()?;
                off_worker(samples.len() > MAX_SAMPLES / 10, || {
                    for (time_ms, sample) in samples {
                        let number = sample.histogram.is_none().then_some((*time_ms, sample.value));
                        batch.push_series(sample.labels.iter(), number, &limits)?;
                        if let Some(histogram) = &sample.histogram {
                            push_histogram(histogram, *time_ms, |histogram| {
                                batch.push_histogram(histogram, &limits)
                            })?;
                        }
                    }
                    Ok::<(), ApiError>(())
                })?;
                let caller = Caller {
                    tenant: tenant.clone(),
                    deadline: Instant::now() + WRITE_TIMEOUT,
                };
                let outcome = self.0.store(PROTOCOL, &caller, &batch).await;
                outcome.failure.map_or(Ok(()), Err)?;
                report.add(outcome.report);
            }
            Ok(report.refusals().map(|text| Refusal {
                text,
                samples: report.refused_samples(),
                are_duplicates: report
                    .rejections
                    .iter()
                    .all(|refused| refused.reason == "duplicate_timestamp"),
            }))
        }
        .boxed()
    }
}

/// Converts a histogram to the form that the write path takes, and passes it to `push`.
fn push_histogram<T>(
    histogram: &Histogram,
    timestamp_ms: i64,
    push: impl FnOnce(&HistogramRef<'_>) -> T,
) -> T {
    let spans = |spans: &[Span]| -> Vec<BucketSpan> {
        let spans = spans.iter();
        spans
            .map(|span| BucketSpan {
                offset: span.offset,
                length: span.length,
            })
            .collect()
    };
    push(&HistogramRef {
        timestamp_ms,
        count: WireCount::Float(histogram.count),
        sum: histogram.sum,
        schema: histogram.schema,
        zero_threshold: histogram.zero_threshold,
        zero_count: WireCount::Float(histogram.zero_count),
        reset_hint: 0,
        negative_spans: &spans(&histogram.negative_spans),
        negative_deltas: &[],
        negative_counts: &histogram.negative_buckets,
        positive_spans: &spans(&histogram.positive_spans),
        positive_deltas: &[],
        positive_counts: &histogram.positive_buckets,
        custom_values: &histogram.custom_values,
    })
}
