//! The reads of one diagnosis, with its caller's tenant, deadline and read level.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use futures_util::stream::BoxStream;
use quorate_api::{ApiError, Caller, QueryApi, RawParams, RawPart, RawScope, ReadOptions};
use quorate_proto::ErrorCode;
use quorate_series::Matcher;

use super::grid;

/// The upper bound of the timeout for reading lines and spans.
const MAX_WAIT_FOR_RECORDS: Duration = Duration::from_secs(20);

/// What the steps of one diagnosis share.
pub(super) struct Request {
    pub(super) query: Arc<dyn QueryApi>,
    pub(super) caller: Caller,
    pub(super) read: ReadOptions,
    pub(super) now_ms: i64,
    pub(super) lookback_ms: i64,
    pub(super) before_ms: Option<i64>,
    pub(super) after_ms: Option<i64>,
}

/// How far apart the samples of some series are.
#[derive(Debug, Clone, Copy)]
pub(super) struct Intervals {
    /// A quarter of the series have this interval or a shorter one.
    pub(super) short_ms: i64,
    pub(super) longest_ms: i64,
}

impl Request {
    /// Returns the caller for reading log lines and spans. Its deadline is earlier, so that the diagnosis can still
    /// respond in time if those reads are too slow.
    pub(super) fn caller_for_records(&self) -> Caller {
        let now = Instant::now();
        let left = self.caller.deadline.saturating_duration_since(now);
        Caller {
            tenant: self.caller.tenant.clone(),
            deadline: now + (left * 2 / 3).min(MAX_WAIT_FOR_RECORDS),
        }
    }

    pub(super) fn stream(
        &self,
        matchers: Vec<Vec<Matcher>>,
        start_ms: i64,
        end_ms: i64,
        scope: RawScope,
    ) -> BoxStream<'static, Result<RawPart, ApiError>> {
        let params = RawParams {
            matchers,
            start_ms,
            end_ms,
            scope,
            read: self.read,
        };
        self.query.raw_stream(self.caller.clone(), params)
    }

    /// Returns the sample intervals of the first series that are found around a time, or `None` if none of those series
    /// has two samples.
    pub(super) async fn intervals(
        &self,
        matchers: &[Vec<Matcher>],
        time_ms: i64,
    ) -> Result<Option<Intervals>, ApiError> {
        // The short range is tried first, because it is cheap. The long range finds series with hours between their
        // samples.
        for reach_ms in [5 * 60_000, 6 * 3_600_000] {
            let mut parts = self.stream(
                matchers.to_vec(),
                time_ms - reach_ms,
                time_ms + reach_ms,
                RawScope::FirstPart,
            );
            let series = parts
                .next()
                .await
                .transpose()?
                .map(|part| part.series)
                .unwrap_or_default();
            let intervals = series
                .iter()
                .filter_map(|series| grid::interval_ms(&series.samples.timestamps));
            let mut intervals: Vec<i64> = intervals.collect();
            intervals.sort_unstable();
            if let Some(longest_ms) = intervals.last().copied() {
                let short_ms = intervals[intervals.len() / 4];
                return Ok(Some(Intervals { short_ms, longest_ms }));
            }
        }
        Ok(None)
    }

    /// Returns the range around `time_ms`, in Unix milliseconds. `before_ms` and `after_ms` are defaults, which the
    /// request can override. The range doesn't extend past the present, except to include `time_ms`.
    pub(super) fn range_ms(&self, time_ms: i64, before_ms: i64, after_ms: i64) -> (i64, i64) {
        let end_ms = time_ms + self.after_ms.unwrap_or(after_ms);
        (
            time_ms - self.before_ms.unwrap_or(before_ms),
            end_ms.min(self.now_ms.max(time_ms)),
        )
    }
}

/// Runs `work` on a thread for blocking work.
pub(super) fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> impl Future<Output = Result<T, ApiError>> {
    let task = tokio::task::spawn_blocking(work);
    async {
        task.await
            .map_err(|_| ApiError::new(ErrorCode::ShuttingDown, "the node is stopping"))
    }
}
