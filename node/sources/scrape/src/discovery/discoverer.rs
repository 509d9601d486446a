//! What all discovery mechanisms share: polling, retrying, and publishing their targets.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use quorate_series::Labels;
use serde::de::DeserializeOwned;
use tokio::sync::watch;

use super::json::JsonError;
use crate::backend::ScrapeOptions;
use crate::http_client::{HttpClient, HttpError, blocking};

/// The timeout of one request.
pub(super) const TIMEOUT: Duration = Duration::from_secs(30);
/// The longest wait after a failure. A node that has just started has no targets until an attempt succeeds.
pub(super) const RETRY: Duration = Duration::from_secs(5);

/// The targets of a source. After a failure, they are those of the last success.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Discovered {
    pub targets: Vec<Labels>,
    /// The message of the last error, which users see beside the targets.
    pub problem: Option<String>,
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
}

impl Discoverer {
    /// Counts the error, and wakes the subscribers if the targets or the error have changed.
    pub(super) fn publish(&self, targets: Vec<Labels>, error: Option<impl Display>) {
        self.failures.inc_by(u64::from(error.is_some()));
        let new = Discovered {
            targets,
            problem: error.map(|error| format!("{}: {error}", self.key)),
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
        let pause = if error.is_some() {
            interval.min(RETRY)
        } else {
            interval
        };
        self.publish(targets, error);
        tokio::time::sleep(pause).await;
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
