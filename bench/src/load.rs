//! Sends the fleet's scrapes over remote write as fast as the servers take them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use hdrhistogram::Histogram;
use ureq::tls::{Certificate, TlsConfig};

use crate::fleet::{Hosts, SERIES_PER_HOST, Stamps};

/// A retryable refusal is retried at most this often, and after this pause.
const MAX_RETRIES: u32 = 500;
const RETRY_PAUSE: Duration = Duration::from_millis(20);
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// How much is sent, and how.
#[derive(Debug, Clone, Copy)]
pub struct LoadOptions {
    /// Rounded up to whole hosts.
    pub series: usize,
    /// Samples of each series.
    pub scrapes: u32,
    /// Between scrapes, in milliseconds.
    pub interval_ms: i64,
    /// Series of a request.
    pub batch: usize,
    /// Samples that a request has of each series; there is one for agents that send what they scrape.
    pub scrapes_per_request: u32,
    /// Concurrent connections, each with one request at a time.
    pub connections: usize,
    /// Time of the first scrape, milliseconds since the Unix epoch.
    pub start_ms: i64,
    /// Which timestamps the samples of a scrape have.
    pub stamps: Stamps,
    /// Series replaced by new ones before each scrape but the first, in percent.
    pub churn_percent: u32,
    /// Samples per second; `None`: as many as the servers take.
    pub rate: Option<f64>,
}

/// What was sent.
#[derive(Debug)]
pub struct Sent {
    /// Acknowledged samples.
    pub acked: u64,
    /// From the first request to the last answer.
    pub wall: Duration,
    /// The latency of requests, retries included, in microseconds.
    pub latency_us: Histogram<u64>,
    /// Requests that were retried.
    pub retries: u64,
    /// Bytes of all bodies as sent.
    pub sent_bytes: u64,
}

impl LoadOptions {
    /// Hosts in the fleet.
    pub fn hosts(&self) -> usize {
        self.series.div_ceil(SERIES_PER_HOST)
    }

    /// Time of the last scrape's end, milliseconds since the Unix epoch.
    pub fn end_ms(&self) -> i64 {
        self.start_ms + i64::from(self.scrapes) * self.interval_ms
    }

    /// Sends everything. Connections are spread over the targets, each a `host:port`. Stops at the first permanent
    /// refusal.
    pub fn send(&self, targets: &[String]) -> Result<Sent> {
        self.send_trusting(targets, None)
    }

    /// The same, encrypted if the targets have an `authority`, in PEM.
    pub fn send_trusting(&self, targets: &[String], authority: Option<&[u8]>) -> Result<Sent> {
        let hosts = self.hosts();
        let share = |connection: usize| {
            let from = hosts * connection / self.connections;
            Hosts::new(
                from..hosts * (connection + 1) / self.connections,
                self.interval_ms,
                self.stamps,
            )
        };
        let fleets: Vec<Hosts> = (0..self.connections).map(share).collect();
        let started = Instant::now();
        let sent = std::thread::scope(|scope| {
            let mut threads = Vec::new();
            for (fleet, target) in fleets.into_iter().zip(targets.iter().cycle()) {
                threads.push(scope.spawn(|| self.send_share(fleet, target, authority)));
            }
            let joined = threads
                .into_iter()
                .map(|thread| thread.join().map_err(|_| anyhow::anyhow!("a sender panicked"))?);
            joined.collect::<Result<Vec<Sent>>>()
        })?;
        let mut total = Sent::new()?;
        for part in sent {
            total.acked += part.acked;
            total.retries += part.retries;
            total.sent_bytes += part.sent_bytes;
            total.latency_us.add(&part.latency_us)?;
        }
        total.wall = started.elapsed();
        Ok(total)
    }

    /// When a connection that has sent `sent` samples may send more.
    fn due(&self, begun: Instant, sent: u64) -> Instant {
        match self.rate {
            Some(rate) => begun + Duration::from_secs_f64(sent as f64 * self.connections as f64 / rate),
            None => begun,
        }
    }

    fn send_share(&self, mut hosts: Hosts, target: &str, authority: Option<&[u8]>) -> Result<Sent> {
        let config = ureq::Agent::config_builder()
            .timeout_global(Some(REQUEST_TIMEOUT))
            .http_status_as_error(false);
        let (scheme, config) = match authority {
            None => ("http", config),
            Some(pem) => {
                let tls = TlsConfig::builder()
                    .unversioned_rustls_crypto_provider(Arc::new(
                        rustls::crypto::aws_lc_rs::default_provider(),
                    ))
                    .root_certs([Certificate::from_pem(pem)?].into());
                ("https", config.tls_config(tls.build()))
            }
        };
        let agent: ureq::Agent = config.build().into();
        let url = format!("{scheme}://{target}/api/v1/write");
        let mut encoder = snap::raw::Encoder::new();
        let (mut body, mut compressed) = (Vec::new(), Vec::new());
        let mut sent = Sent::new()?;
        let begun = Instant::now();
        for scrape in (0..self.scrapes).step_by(self.scrapes_per_request as usize) {
            let scrapes = self.scrapes_per_request.min(self.scrapes - scrape);
            if scrape > 0 && self.churn_percent > 0 {
                hosts.churn(self.churn_percent, self.hosts());
            }
            let scrape_ms = self.start_ms + i64::from(scrape) * self.interval_ms;
            for from in (0..hosts.len()).step_by(self.batch) {
                let to = (from + self.batch).min(hosts.len());
                hosts.scrape(from..to, scrape_ms, scrapes, &mut body);
                compressed.resize(snap::raw::max_compress_len(body.len()), 0);
                let length = encoder.compress(&body, &mut compressed)?;
                let request = compressed.get(..length).unwrap_or_default();
                let due = self.due(begun, sent.acked);
                std::thread::sleep(due.saturating_duration_since(Instant::now()));
                // If a slow request delays the next one, that delay counts as latency too.
                let started = match self.rate {
                    Some(_) => due,
                    None => Instant::now(),
                };
                sent.retries += u64::from(post(&agent, &url, request)?);
                sent.latency_us
                    .saturating_record(started.elapsed().as_micros() as u64);
                sent.acked += (to - from) as u64 * u64::from(scrapes);
                sent.sent_bytes += length as u64;
            }
        }
        Ok(sent)
    }
}

impl Sent {
    fn new() -> Result<Sent> {
        let latency_us =
            Histogram::new_with_bounds(1, 600_000_000, 3).context("a histogram with these bounds")?;
        Ok(Sent {
            acked: 0,
            wall: Duration::ZERO,
            latency_us,
            retries: 0,
            sent_bytes: 0,
        })
    }
}

/// The error of a request that is refused permanently.
#[derive(Debug)]
pub(crate) struct Refused(pub(crate) String);

impl std::fmt::Display for Refused {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(&self.0)
    }
}

/// Sends one remote write until it is acknowledged, and returns the number of retries.
pub(crate) fn post(agent: &ureq::Agent, url: &str, body: &[u8]) -> Result<u32> {
    let headers = [
        ("content-encoding", "snappy"),
        ("x-prometheus-remote-write-version", "0.1.0"),
    ];
    post_with(agent, url, &headers, body)
}

/// The same with any body of protobuf.
pub(crate) fn post_with(
    agent: &ureq::Agent,
    url: &str,
    headers: &[(&str, &str)],
    body: &[u8],
) -> Result<u32> {
    for retries in 0..=MAX_RETRIES {
        let mut request = agent.post(url).header("content-type", "application/x-protobuf");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let mut response = request.send(body).with_context(|| format!("POST {url}"))?;
        let status = response.status().as_u16();
        // Read to its end, so that the connection can be used again.
        let text = response.body_mut().read_to_string()?;
        match status {
            200..=299 => return Ok(retries),
            429 | 500..=599 => std::thread::sleep(RETRY_PAUSE),
            _ => bail!(Refused(format!("{url} refused a request: {status} {text}"))),
        }
    }
    bail!("{url} refused a request {MAX_RETRIES} times")
}
