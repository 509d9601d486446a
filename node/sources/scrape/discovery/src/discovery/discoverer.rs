//! What all discovery mechanisms share: polling, retrying, and publishing their targets.

use std::fmt::Display;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use quorate_series::Labels;
use serde::de::DeserializeOwned;
use tokio::sync::watch;
use tokio::time::Instant;

use super::health::{DiscoveryHealth, ProviderHealth};
use super::json::JsonError;
use crate::http_client::{HttpClient, HttpError, blocking};
use crate::options::ScrapeOptions;

/// The timeout of one request.
pub(super) const TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum wait after a failure. It is short, because a node that has just started has no targets until an attempt
/// succeeds.
pub(super) const RETRY: Duration = Duration::from_secs(5);

/// How long the targets of a replaced source are kept while the source that replaces it keeps failing. Within this
/// time, a node that can read the new source takes the targets over. So this node writes no stale markers for targets
/// that still exist.
pub(super) const HANDOVER: Duration = Duration::from_secs(10);

/// The targets of a source. After a failure, these are the targets of the last successful refresh.
#[derive(Debug, Default, PartialEq)]
pub struct Discovered {
    /// The labels of each target, before relabelling.
    pub targets: Vec<Labels>,
    /// The message of the last error, which users see beside the targets.
    pub problem: Option<String>,
    /// The time until which a job keeps the targets of its former sources. It is `None` once this source has been read
    /// successfully.
    pub incomplete_until: Option<Instant>,
}

/// Why a request to a JSON API failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum ApiError {
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error(transparent)]
    Json(#[from] JsonError),
}

/// Runs the refreshes of one source and publishes their results.
pub(super) struct Discoverer {
    /// The configuration key of the source, such as `dns_sd_configs`.
    pub key: &'static str,
    pub options: ScrapeOptions,
    pub updates: watch::Sender<Option<Arc<Discovered>>>,
    pub failures: Counter,
    pub health: DiscoveryHealth,
    pub provider: Mutex<ProviderHealth>,
    pub started: Instant,
    /// A hash of the source, which spreads the refreshes of different sources over their interval.
    pub phase: u64,
}

impl Discoverer {
    /// Counts the error, if there is one, and passes the result to [`show`](Self::show).
    pub(super) fn publish(&self, targets: Vec<Labels>, error: Option<impl Display>) {
        self.failures.inc_by(u64::from(error.is_some()));
        self.show(targets, error);
    }

    /// Records the outcome in the discovery health, and publishes it to the subscribers if the targets or the error
    /// have changed.
    pub(super) fn show(&self, targets: Vec<Labels>, error: Option<impl Display>) {
        let mut provider = self.provider.lock();
        match error {
            Some(_) => provider.note_failure(),
            None => provider.note_success(),
        }
        let new = Discovered {
            targets,
            problem: error.map(|error| format!("{}: {error}", self.key)),
            incomplete_until: (!provider.is_read()).then(|| self.started + HANDOVER),
        };
        if self.updates.borrow().as_deref() == Some(&new) {
            return;
        }
        if let Some(error) = &new.problem {
            tracing::warn!(error, "discovery failed; its last targets stay");
        }
        self.updates.send_replace(Some(Arc::new(new)));
    }

    /// Calls `refresh` at this interval, for ever.
    pub(super) async fn poll<E: Display, F: Future<Output = Result<Vec<Labels>, E>>>(
        &self,
        interval: Duration,
        refresh: impl Fn() -> F,
    ) {
        let mut targets = Vec::new();
        loop {
            let error = refresh().await.map(|found| targets = found).err();
            self.publish_and_wait(targets.clone(), error, interval).await;
        }
    }

    /// Publishes a result and waits until the next refresh is due, which is sooner after an error.
    pub(super) async fn publish_and_wait(
        &self,
        targets: Vec<Labels>,
        error: Option<impl Display>,
        interval: Duration,
    ) {
        let interval = if error.is_some() {
            interval.min(RETRY)
        } else {
            interval
        };
        self.publish(targets, error);
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        tokio::time::sleep(until_refresh(now, interval, self.phase)).await;
    }

    /// Gets a URL and parses the response as JSON.
    pub(super) async fn json<T: DeserializeOwned + Send + 'static>(
        &self,
        client: &HttpClient,
        url: &str,
        headers: &[(&'static str, &str)],
    ) -> Result<T, ApiError> {
        let headers = [headers, &[("accept", "application/json")]].concat();
        let response = client
            .get(url, &headers, TIMEOUT, self.options.max_body_bytes)
            .await?;
        Ok(blocking(move || serde_json::from_slice(&response.body).map_err(JsonError::from)).await?)
    }
}

/// Returns the time until the next refresh. `now` counts from the Unix epoch. All nodes refresh a source at the same
/// times, so they notice its failure together. Otherwise one node would seem healthier for a while, and targets would
/// move to it.
fn until_refresh(now: Duration, interval: Duration, phase: u64) -> Duration {
    let into_ns = (now.as_nanos() + u128::from(phase)).checked_rem(interval.as_nanos());
    let left = interval - Duration::from_nanos(into_ns.and_then(|ns| ns.try_into().ok()).unwrap_or(0));
    // Skip a refresh that is due almost at once. A timer that is slightly ahead of the wall clock would otherwise cause
    // a second refresh.
    if left < interval / 100 {
        left.saturating_add(interval)
    } else {
        left
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_that_started_at_different_times_refresh_together() {
        let next_s = |now_ms| {
            let now = Duration::from_millis(now_ms);
            (now + until_refresh(now, Duration::from_secs(60), 7_000_000_000)).as_secs_f64()
        };
        assert_eq!(
            [0, 31_500, 52_999, 53_001].map(next_s),
            [53.0, 53.0, 113.0, 113.0]
        );
    }
}
