//! A server of another product that a command sends requests to, and the backoff between retries.

use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use http::header::RETRY_AFTER;
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use quorate_backoff::{Backoff, Retries};
use quorate_outgoing::{Client, Error, HttpConfig, MaskedUrl, Request, Response};
use quorate_proto::with_causes;
use quorate_terminal::progress::warn;

/// The maximum number of attempts per request before the export fails. The pauses between the attempts add up to
/// between one and two minutes.
pub(super) const MAX_ATTEMPTS: u32 = 10;
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(30));
/// The longest `Retry-After` that is honoured.
const LONGEST_WAIT: Duration = Duration::from_secs(300);
/// The minimum timeout of an export's request.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// A URL with its credentials.
pub struct Endpoint {
    client: Client,
    url: MaskedUrl,
    timeout: Duration,
}

impl Endpoint {
    /// Creates the endpoint for `url`. `config` is a file in the format of Prometheus's `http_config`.
    pub fn new(url: &str, config: Option<&Path>, timeout: Duration) -> anyhow::Result<Endpoint> {
        let (config, folder) = match config {
            None => (HttpConfig::default(), Path::new("")),
            Some(path) => {
                let shown_path = || path.display().to_string();
                let text = quorate_config::read_file(path)?;
                let config = HttpConfig::from_yaml(&text)
                    .map_err(anyhow::Error::msg)
                    .with_context(shown_path)?;
                (config, path.parent().unwrap_or(Path::new("")))
            }
        };
        Ok(Endpoint {
            client: Client::new(&config, folder)?,
            url: MaskedUrl::new(url),
            timeout,
        })
    }

    /// Reads the URL once.
    pub async fn get(&self, max_response_bytes: usize) -> Result<Response, Error> {
        self.send(Method::GET, &[], Bytes::new(), max_response_bytes)
            .await
    }

    pub(super) async fn post(
        &self,
        headers: &[(&'static str, &'static str)],
        body: Bytes,
        max_response_bytes: usize,
    ) -> Result<Response, Error> {
        self.send(Method::POST, headers, body, max_response_bytes).await
    }

    async fn send(
        &self,
        method: Method,
        headers: &[(&'static str, &'static str)],
        body: Bytes,
        max_response_bytes: usize,
    ) -> Result<Response, Error> {
        let header = |&(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value));
        let request = Request {
            method,
            url: self.url.reveal().to_owned(),
            headers: headers.iter().map(header).collect::<HeaderMap>(),
            body,
            timeout: self.timeout,
            max_response_bytes,
        };
        self.client.send(request).await
    }

    /// The server, the status and the start of the body, for an error.
    pub fn summary(&self, response: &Response) -> String {
        let url = self.url.to_string();
        let message = String::from_utf8_lossy(&response.body);
        let url = url.split('?').next().unwrap_or_default();
        let summary = format!("{url} answered {}: {:.1000}", response.status, message.trim());
        summary.trim_end_matches(": ").to_owned()
    }
}

/// How long the server asks its client to wait.
pub(super) fn retry_after(response: &Response) -> Option<Duration> {
    let seconds = response.headers.get(RETRY_AFTER)?.to_str().ok()?.parse().ok();
    seconds.map(Duration::from_secs)
}

/// The failed attempts of one request.
pub(super) struct Attempts {
    retries: Retries,
    max: Option<u32>,
}

impl Attempts {
    /// Allows up to `max` attempts. Without `max`, a request is retried until it succeeds.
    pub(super) fn new(max: Option<u32>) -> Attempts {
        Attempts {
            retries: BACKOFF.retries(),
            max,
        }
    }

    /// Prints a warning about a failed attempt, and backs off. The pause lasts at least `wait`, the server's
    /// `Retry-After`, which is capped at `LONGEST_WAIT`. After the last attempt, returns the error instead.
    pub(super) async fn pause(&mut self, error: anyhow::Error, wait: Option<Duration>) -> anyhow::Result<()> {
        let pause = self.retries.next_pause();
        if let Some(max) = self.max.filter(|max| self.retries.failures() == *max) {
            return Err(error).with_context(|| format!("failed after {max} attempts"));
        }
        warn(format_args!("{}; trying again", with_causes(error.as_ref())));
        tokio::time::sleep(pause.max(wait.unwrap_or_default().min(LONGEST_WAIT))).await;
        Ok(())
    }
}
