//! The interface of the write path.

use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use quorate_ingest::{Batch, DecodeError, DecodeLimits};
use quorate_proto::{ErrorCode, RETRY_AFTER_MS};

use crate::{ApiError, Caller, LentBatch};

/// The final results of a write: samples that were stored, were duplicates or were refused.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WriteReport {
    /// Samples newly stored.
    pub stored: u64,
    /// The samples that were already stored with a bit-identical value.
    pub duplicates: u64,
    /// How many of the stored and duplicate samples are native histograms.
    pub histograms: u64,
    /// The exemplars that reached their shards. A shard keeps only the newest ones.
    pub exemplars: u64,
    /// The samples that were refused permanently, grouped by reason, in the order in which the reasons first occurred.
    pub rejections: Vec<Refused>,
}

impl WriteReport {
    /// Adds the result of another part of the write.
    pub fn add(&mut self, part: WriteReport) {
        self.stored += part.stored;
        self.duplicates += part.duplicates;
        self.histograms += part.histograms;
        self.exemplars += part.exemplars;
        for refused in part.rejections {
            match self
                .rejections
                .iter_mut()
                .find(|known| known.reason == refused.reason)
            {
                Some(known) => known.samples += refused.samples,
                None => self.rejections.push(refused),
            }
        }
    }

    /// Samples refused permanently.
    pub fn refused_samples(&self) -> u64 {
        self.rejections.iter().map(|refused| refused.samples).sum()
    }

    /// Describes the refused samples for the sender's log: first the totals, then each reason with its first
    /// occurrence. Returns `None` if nothing was refused.
    pub fn refusals(&self) -> Option<String> {
        self.rejections.first()?;
        let refused = self.refused_samples();
        let all = refused
            .saturating_add(self.stored)
            .saturating_add(self.duplicates);
        let mut out = format!("{refused} of {all} samples were refused");
        if all > refused {
            out.push_str(", the others are stored");
        }
        for rejection in &self.rejections {
            out.push_str("; ");
            if rejection.samples > 0 {
                out.push_str(&format!("{} ", rejection.samples));
            }
            out.push_str(&format!("{}, first: {}", rejection.reason, rejection.first));
        }
        Some(out)
    }

    /// Returns an upper bound on how many of a request's `points` (OpenTelemetry data points) were refused, and the
    /// reasons. The exact number is unknown, because shards count samples, and one point may become many. Returns
    /// `None` if nothing was refused.
    pub fn rejected_points(&self, points: u64) -> Option<(u64, String)> {
        Some((self.refused_samples().min(points), self.refusals()?))
    }
}

/// Samples refused for one reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refused {
    /// The reason, as in the label `reason` of `quorate_rejected_samples_total`.
    pub reason: &'static str,
    /// The number of samples. It is 0 if a series without samples or an exemplar was refused.
    pub samples: u64,
    /// A description of the first refusal, with its series, its timestamp and the limit that it violated.
    pub first: String,
}

/// Where a part of a write was committed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Receipt {
    /// The shard.
    pub shard: u32,
    /// The ring epoch that was used to route the part to its shard.
    pub epoch: u64,
    /// Term of the log entry.
    pub term: u64,
    /// Index of the log entry.
    pub index: u64,
    /// Samples of the part.
    pub samples: u64,
}

/// The outcome of a write.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WriteOutcome {
    /// The combined report of the parts whose result is final.
    pub report: WriteReport,
    /// Where those parts were committed.
    pub receipts: Vec<Receipt>,
    /// The error if some part has no final result. Its code is retryable, and sending the whole write again is
    /// harmless.
    pub failure: Option<ApiError>,
}

impl WriteOutcome {
    /// Adds the result of another part of the write. If several parts have failed, the first failure is kept.
    pub fn add(&mut self, part: WriteOutcome) {
        self.report.add(part.report);
        self.receipts.extend(part.receipts);
        self.failure = self.failure.take().or(part.failure);
    }
}

/// Returns the limit that causes refusals with this `reason`. The name is the one that `quorate cluster limits` shows.
pub fn limit_behind(reason: &str) -> Option<&'static str> {
    match reason {
        "tenant_series_limit" => Some("max_series"),
        "series_limit" => Some("max_series_per_shard"),
        "too_many_labels" => Some("max_labels"),
        "label_name_too_long" | "metric_name_too_long" => Some("max_label_name_bytes"),
        "label_value_too_long" => Some("max_label_value_bytes"),
        _ => None,
    }
}

/// Accepts samples from any protocol.
///
/// A frontend decodes a request into a [`WriteApi::batch`], within the [`WriteApi::decode_limits`] of its tenant, and
/// then calls `store`.
pub trait WriteApi: Send + Sync {
    /// Returns an empty batch. Fails with [`ErrorCode::Overloaded`] while this node has no memory for writes, so call
    /// it before allocating memory for the request.
    fn batch(&self) -> Result<LentBatch, ApiError>;
    /// The limits that a tenant's requests are decoded under.
    fn decode_limits(&self, tenant: &str) -> DecodeLimits;
    /// Routes the contents of `batch` to their shards and stores them. Metrics count the write under `protocol`.
    fn store<'a>(
        &'a self,
        protocol: &'static str,
        caller: &'a Caller,
        batch: &'a Batch,
    ) -> BoxFuture<'a, WriteOutcome>;
}

/// Repeats `attempt` while its error is retryable, but starts no attempt after `until`. Use it for senders that never
/// resend.
pub async fn hold<T, F>(until: Instant, attempt: impl Fn() -> F) -> Result<T, ApiError>
where
    F: Future<Output = Result<T, ApiError>>,
{
    loop {
        let error = match attempt().await {
            Err(error) if error.code.retryable() => error,
            resolved => return resolved,
        };
        let pause = Duration::from_millis(error.retry_after_ms.unwrap_or(RETRY_AFTER_MS));
        if pause >= until.saturating_duration_since(Instant::now()) {
            return Err(error);
        }
        tokio::time::sleep(pause).await;
    }
}

/// Converts the error of decoding a request to the error that the client sees.
impl From<DecodeError> for ApiError {
    fn from(error: DecodeError) -> ApiError {
        let code = match error {
            DecodeError::TooLarge { .. } => ErrorCode::TooLarge,
            DecodeError::RemoteWrite1 | DecodeError::RemoteWrite2 => ErrorCode::UnsupportedMedia,
            DecodeError::Snappy { .. } | DecodeError::Protobuf { .. } | DecodeError::Unreadable(_) => {
                ErrorCode::BadData
            }
        };
        ApiError::new(code, error.to_string())
    }
}

/// Counts the outcomes of writes.
pub trait WriteObserver: Send + Sync {
    /// Counts a write whose result is final.
    fn count_write(&self, protocol: &'static str, report: &WriteReport);
    /// Counts samples that a limit has refused.
    fn count_limited(&self, limit: &'static str, samples: u64);
    /// Counts a write that was refused for lack of memory.
    fn count_shed(&self);
}
