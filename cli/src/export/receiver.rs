//! The endpoint that an export is sent to by remote write.

use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use http::header::RETRY_AFTER;
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use quorate_outgoing::{Client, Error, HttpConfig, MaskedUrl, Request};

use crate::import::progress::warn;

/// Tries of a request before the export fails. The pauses between them take a minute.
const TRIES: u32 = 10;
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const LONGEST_PAUSE: Duration = Duration::from_secs(15);
/// The longest `Retry-After` that is followed.
const LONGEST_WAIT: Duration = Duration::from_secs(300);
/// The least time that a request is given.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// More than any error says.
const MAX_ANSWER_BYTES: usize = 1 << 20;

const BEHIND: &str = "the receiver has newer samples. A Prometheus takes older ones if it is empty and scrapes nothing, \
                      or within its storage.tsdb.out_of_order_time_window";

/// Takes one request at a time, so that a series stays in order.
pub(super) struct Receiver {
    client: Client,
    url: MaskedUrl,
    timeout: Duration,
    /// Something was taken. From then on a receiver that is away is waited for.
    known: bool,
}

/// Why a try failed.
enum Failure {
    /// Nobody is there.
    Absent(anyhow::Error),
    /// It was not taken now, and may be after this time, if the receiver names one.
    Throttled(anyhow::Error, Option<Duration>),
    /// The same, but it may have been taken.
    Passing(anyhow::Error, Option<Duration>),
    /// The receiver has these or newer samples of a series.
    OutOfOrder(anyhow::Error),
    Final(anyhow::Error),
}

impl Receiver {
    /// At this URL, as a file in the form of Prometheus's `http_config` says.
    pub(super) fn new(url: &str, config: Option<&Path>, timeout: Duration) -> anyhow::Result<Receiver> {
        let (config, folder) = match config {
            None => (HttpConfig::default(), Path::new("")),
            Some(path) => {
                let place = || path.display().to_string();
                let text = quorate_config::read_file(path)?;
                let config = HttpConfig::from_yaml(&text)
                    .map_err(anyhow::Error::msg)
                    .with_context(place)?;
                (config, path.parent().unwrap_or(Path::new("")))
            }
        };
        Ok(Receiver {
            client: Client::new(&config, folder)?,
            url: MaskedUrl::new(url),
            timeout: timeout.max(REQUEST_TIMEOUT),
            known: false,
        })
    }

    /// Sends a `prometheus.WriteRequest`. `in_doubt` says whether the receiver may have it already, and is set by a try
    /// that leaves that open. Prometheus refuses what it gets twice as out of order: that answer gives `false` then.
    pub(super) async fn send(&mut self, request: &[u8], in_doubt: &mut bool) -> anyhow::Result<bool> {
        let body = Bytes::from(snap::raw::Encoder::new().compress_vec(request)?);
        let (mut pause, mut tries) = (FIRST_PAUSE, 1);
        loop {
            let (error, wait) = match self.post(body.clone()).await {
                Ok(()) => {
                    self.known = true;
                    return Ok(true);
                }
                Err(Failure::OutOfOrder(_)) if *in_doubt => return Ok(false),
                Err(Failure::Absent(error)) if self.known => (error, None),
                Err(Failure::Absent(error) | Failure::OutOfOrder(error) | Failure::Final(error)) => {
                    return Err(error);
                }
                Err(Failure::Throttled(error, wait)) => (error, wait),
                Err(Failure::Passing(error, wait)) => {
                    *in_doubt = true;
                    (error, wait)
                }
            };
            if tries == TRIES {
                return Err(error).with_context(|| format!("{TRIES} tries"));
            }
            warn(format_args!("{error:#}; trying again"));
            tokio::time::sleep(pause.max(wait.unwrap_or_default().min(LONGEST_WAIT))).await;
            (pause, tries) = (LONGEST_PAUSE.min(pause * 2), tries + 1);
        }
    }

    async fn post(&self, body: Bytes) -> Result<(), Failure> {
        let headers = [
            ("content-type", "application/x-protobuf"),
            ("content-encoding", "snappy"),
            ("x-prometheus-remote-write-version", "0.1.0"),
        ];
        let header = |(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value));
        let request = Request {
            method: Method::POST,
            url: self.url.reveal().to_owned(),
            headers: headers.into_iter().map(header).collect::<HeaderMap>(),
            body,
            timeout: self.timeout,
            max_answer_bytes: MAX_ANSWER_BYTES,
        };
        let response = self.client.send(request).await.map_err(|error| match &error {
            Error::Connect { .. } => Failure::Absent(error.into()),
            _ if error.is_passing() => Failure::Passing(error.into(), None),
            _ => Failure::Final(error.into()),
        })?;
        if response.status.is_success() {
            return Ok(());
        }
        let said = String::from_utf8_lossy(&response.body);
        let answer = format!("{} answered {}: {:.1000}", self.url, response.status, said.trim());
        let answer = answer.trim_end_matches(": ").to_owned();
        let seconds = response
            .headers
            .get(RETRY_AFTER)
            .and_then(|value| value.to_str().ok()?.parse().ok());
        let wait = seconds.map(Duration::from_secs);
        let behind = || anyhow::anyhow!("{answer}\n{BEHIND}");
        Err(match response.status.as_u16() {
            408 | 429 => Failure::Throttled(anyhow::Error::msg(answer), wait),
            500.. => Failure::Passing(anyhow::Error::msg(answer), wait),
            _ if is_out_of_order(response.status, &said) => Failure::OutOfOrder(behind()),
            400 if said.contains("out of bounds") || said.contains("too old sample") => {
                Failure::Final(behind())
            }
            _ => Failure::Final(anyhow::Error::msg(answer)),
        })
    }
}

/// In the words of Prometheus, Thanos and Mimir. Quorate takes the same samples twice, and has other words.
fn is_out_of_order(status: StatusCode, said: &str) -> bool {
    [StatusCode::BAD_REQUEST, StatusCode::CONFLICT].contains(&status)
        && (said.contains("out of order") || said.contains("sample-out-of-order"))
}
