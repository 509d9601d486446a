//! The endpoint that an export is sent to by remote write.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use http::StatusCode;
use quorate_outgoing::Error;

use super::endpoint::{Attempts, Endpoint, MAX_ATTEMPTS, REQUEST_TIMEOUT, retry_after};

/// The size limit of a response, which is enough for any error message.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

const BEHIND: &str = "the receiver has newer samples. Prometheus accepts older ones if it is empty and scrapes nothing, \
                      or within its storage.tsdb.out_of_order_time_window";

/// A remote-write endpoint. Requests are sent one at a time, so that each series stays in order.
pub(super) struct Receiver {
    endpoint: Endpoint,
    /// Whether any request has succeeded. Connection errors are retried only after the first success.
    known: bool,
}

/// Why an attempt failed.
enum Failure {
    /// The connection failed.
    Unreachable(anyhow::Error),
    /// The request was not accepted. It can be retried. The duration, if any, is how long the receiver asks to wait.
    Throttled(anyhow::Error, Option<Duration>),
    /// Like `Throttled`, but the request may have been accepted.
    Transient(anyhow::Error, Option<Duration>),
    /// The receiver already has these or newer samples of a series.
    OutOfOrder(anyhow::Error),
    Permanent(anyhow::Error),
}

impl Receiver {
    /// A receiver at `url`. `config` is a file in the format of Prometheus's `http_config`.
    pub(super) fn new(url: &str, config: Option<&Path>, timeout: Duration) -> anyhow::Result<Receiver> {
        Ok(Receiver {
            endpoint: Endpoint::new(url, config, timeout.max(REQUEST_TIMEOUT))?,
            known: false,
        })
    }

    /// Sends a `prometheus.WriteRequest`, with retries. `in_doubt` says whether the receiver may already have this
    /// request. This function sets it after an attempt with an unknown outcome.
    ///
    /// Returns `true` if the request was accepted. Returns `false` if the request is in doubt and is rejected as out of
    /// order, because that is how Prometheus responds to a repeated request.
    pub(super) async fn send(&mut self, request: &[u8], in_doubt: &mut bool) -> anyhow::Result<bool> {
        let body = Bytes::from(snap::raw::Encoder::new().compress_vec(request)?);
        let mut attempts = Attempts::new(Some(MAX_ATTEMPTS));
        loop {
            let (error, wait) = match self.post(body.clone()).await {
                Ok(()) => {
                    self.known = true;
                    return Ok(true);
                }
                Err(Failure::OutOfOrder(_)) if *in_doubt => return Ok(false),
                Err(Failure::Unreachable(error)) if self.known => (error, None),
                Err(Failure::Unreachable(error) | Failure::OutOfOrder(error) | Failure::Permanent(error)) => {
                    return Err(error);
                }
                Err(Failure::Throttled(error, wait)) => (error, wait),
                Err(Failure::Transient(error, wait)) => {
                    *in_doubt = true;
                    (error, wait)
                }
            };
            attempts.pause(error, wait).await?;
        }
    }

    async fn post(&self, body: Bytes) -> Result<(), Failure> {
        let headers = [
            ("content-type", "application/x-protobuf"),
            ("content-encoding", "snappy"),
            ("x-prometheus-remote-write-version", "0.1.0"),
        ];
        let response = self.endpoint.post(&headers, body, MAX_RESPONSE_BYTES).await;
        let response = response.map_err(|error| match &error {
            Error::Connect { .. } => Failure::Unreachable(error.into()),
            _ if error.is_passing() => Failure::Transient(error.into(), None),
            _ => Failure::Permanent(error.into()),
        })?;
        if response.status.is_success() {
            return Ok(());
        }
        let message = String::from_utf8_lossy(&response.body);
        let summary = self.endpoint.summary(&response);
        let wait = retry_after(&response);
        let behind = || anyhow::anyhow!("{summary}\n{BEHIND}");
        Err(match response.status.as_u16() {
            408 | 429 => Failure::Throttled(anyhow::Error::msg(summary), wait),
            500.. => Failure::Transient(anyhow::Error::msg(summary), wait),
            _ if is_out_of_order(response.status, &message) => Failure::OutOfOrder(behind()),
            400 if message.contains("out of bounds") || message.contains("too old sample") => {
                Failure::Permanent(behind())
            }
            _ => Failure::Permanent(anyhow::Error::msg(summary)),
        })
    }
}

/// Whether an error says that samples are out of order. It recognises the messages of Prometheus, Thanos and Mimir.
/// Quorate's differently worded errors aren't matched, because Quorate accepts repeated samples.
fn is_out_of_order(status: StatusCode, message: &str) -> bool {
    [StatusCode::BAD_REQUEST, StatusCode::CONFLICT].contains(&status)
        && (message.contains("out of order") || message.contains("sample-out-of-order"))
}
