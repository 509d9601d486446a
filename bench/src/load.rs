//! Sends the fleet's scrapes over remote write, as fast as the servers take them or at the pace of agents.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use hdrhistogram::Histogram;
use ureq::tls::{Certificate, TlsConfig};

use crate::fleet::{Hosts, SERIES_PER_HOST, Stamps};

/// The maximum number of retries of a request that was refused with a retryable error. Each retry waits for
/// `RETRY_PAUSE`.
const MAX_RETRIES: u32 = 500;
const RETRY_PAUSE: Duration = Duration::from_millis(20);
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// How much is sent, and how.
#[derive(Debug, Clone, Copy)]
pub struct LoadOptions {
    /// The number of series, which is rounded up to whole hosts.
    pub series: usize,
    /// The number of samples of each series.
    pub scrapes: u32,
    /// The scrape interval, in milliseconds.
    pub interval_ms: i64,
    /// The number of series in a request.
    pub batch: usize,
    /// How many samples of each series a request has. It is 1 for agents that send each scrape right away.
    pub scrapes_per_request: u32,
    /// Concurrent connections, each with one request at a time.
    pub connections: usize,
    /// Time of the first scrape, milliseconds since the Unix epoch.
    pub start_ms: i64,
    /// Which timestamps the samples of a scrape have.
    pub stamps: Stamps,
    /// The percentage of series that are replaced by new series before each scrape except the first.
    pub churn_percent: u32,
    /// The rate in samples per second, or `None` to send as fast as the servers accept.
    pub rate: Option<f64>,
}

/// Settings for sending in real time, where each connection spreads the requests of a scrape evenly over the interval.
#[derive(Debug, Clone, Copy)]
pub struct Pace {
    /// When the first request is due.
    pub begin: Instant,
    /// Whether the connections take turns. Otherwise all send at the same moments.
    pub is_staggered: bool,
}

/// What was sent.
#[derive(Debug)]
pub struct Sent {
    /// The number of acknowledged samples.
    pub acked: u64,
    /// The time from the first request to the last response.
    pub wall: Duration,
    /// The latency of requests, retries included, in microseconds.
    pub latency_us: Histogram<u64>,
}

impl LoadOptions {
    /// The default load: one scrape of one host. It is sent in the form that an agent uses, and as fast as the servers
    /// accept it.
    pub const DEFAULT: LoadOptions = LoadOptions {
        series: SERIES_PER_HOST,
        scrapes: 1,
        interval_ms: 15_000,
        batch: 2_000,
        scrapes_per_request: 1,
        connections: 2,
        start_ms: 0,
        stamps: Stamps::Target,
        churn_percent: 0,
        rate: None,
    };

    /// Returns the number of hosts in the fleet.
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

    /// Like `send`, but over TLS if an `authority` is given, which is a certificate in PEM.
    pub fn send_trusting(&self, targets: &[String], authority: Option<&[u8]>) -> Result<Sent> {
        self.send_fleets(&mut self.fleets(), targets, authority, None)
    }

    /// The hosts of each connection.
    pub fn fleets(&self) -> Vec<Hosts> {
        let hosts = self.hosts();
        let share = |connection: usize| {
            let from = hosts * connection / self.connections;
            Hosts::new(
                from..hosts * (connection + 1) / self.connections,
                self.interval_ms,
                self.stamps,
            )
        };
        (0..self.connections).map(share).collect()
    }

    /// The time between two requests of a connection at a [`Pace`].
    pub fn request_period(&self) -> Duration {
        let most_series = self.hosts().div_ceil(self.connections) * SERIES_PER_HOST;
        let interval = Duration::from_millis(self.interval_ms.unsigned_abs());
        interval.div_f64(most_series.div_ceil(self.batch).max(1) as f64)
    }

    /// Sends the next scrapes of [`LoadOptions::fleets`]. A `pace` overrides the rate.
    pub fn send_fleets(
        &self,
        fleets: &mut [Hosts],
        targets: &[String],
        authority: Option<&[u8]>,
        pace: Option<Pace>,
    ) -> Result<Sent> {
        let started = Instant::now();
        let sent = std::thread::scope(|scope| {
            let mut threads = Vec::new();
            for (connection, (fleet, target)) in fleets.iter_mut().zip(targets.iter().cycle()).enumerate() {
                let begin = pace.map(|pace| self.first_due(pace, connection));
                threads.push(scope.spawn(move || self.send_share(fleet, target, authority, begin)));
            }
            let joined = threads
                .into_iter()
                .map(|thread| thread.join().map_err(|_| anyhow::anyhow!("a sender panicked"))?);
            joined.collect::<Result<Vec<Sent>>>()
        })?;
        let mut total = Sent::new()?;
        for part in sent {
            total.acked += part.acked;
            total.latency_us.add(&part.latency_us)?;
        }
        total.wall = started.elapsed();
        Ok(total)
    }

    /// When the first request of a connection is due.
    fn first_due(&self, pace: Pace, connection: usize) -> Instant {
        let turn = if pace.is_staggered { connection } else { 0 };
        pace.begin
            + self
                .request_period()
                .mul_f64(turn as f64 / self.connections as f64)
    }

    /// Returns how long after a connection's first request the given request of the given scrape is due at a [`Pace`].
    fn paced_offset(&self, scrape: u32, request: usize) -> Duration {
        Duration::from_millis(self.interval_ms.unsigned_abs()) * scrape
            + self.request_period().mul_f64(request as f64)
    }

    /// When a connection that has sent `sent` samples may send more, if there is a rate.
    fn due_at_rate(&self, begun: Instant, sent: u64) -> Option<Instant> {
        Some(begun + Duration::from_secs_f64(sent as f64 * self.connections as f64 / self.rate?))
    }

    fn send_share(
        &self,
        hosts: &mut Hosts,
        target: &str,
        authority: Option<&[u8]>,
        paced_from: Option<Instant>,
    ) -> Result<Sent> {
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
        let mut body = Vec::new();
        let mut compressed = Vec::new();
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
                let due = match paced_from {
                    Some(first) => Some(first + self.paced_offset(scrape, from / self.batch)),
                    None => self.due_at_rate(begun, sent.acked),
                };
                // The latency is measured from the time at which the request was due. So if a slow request delays the
                // next one, that delay counts as latency too.
                let started = due.unwrap_or_else(Instant::now);
                std::thread::sleep(started.saturating_duration_since(Instant::now()));
                post(&agent, &url, request)?;
                sent.latency_us
                    .saturating_record(started.elapsed().as_micros() as u64);
                sent.acked += (to - from) as u64 * u64::from(scrapes);
            }
        }
        Ok(sent)
    }
}

impl Sent {
    /// A quantile of the latency, in milliseconds.
    pub fn latency_ms(&self, quantile: f64) -> f64 {
        self.latency_us.value_at_quantile(quantile) as f64 / 1e3
    }

    fn new() -> Result<Sent> {
        let latency_us =
            Histogram::new_with_bounds(1, 600_000_000, 3).context("a histogram with these bounds")?;
        Ok(Sent {
            acked: 0,
            wall: Duration::ZERO,
            latency_us,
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

/// Like `post`, but with any protobuf body and with the given headers.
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
        // The body is read to its end, so that the connection can be reused.
        let text = response.body_mut().read_to_string()?;
        match status {
            200..=299 => return Ok(retries),
            429 | 500..=599 => std::thread::sleep(RETRY_PAUSE),
            _ => bail!(Refused(format!("{url} refused a request: {status} {text}"))),
        }
    }
    bail!("{url} refused a request {MAX_RETRIES} times")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paced_requests_fill_the_interval_in_step_or_in_turns() {
        // The 14 hosts are split over three connections. The busiest ones have five hosts, and so send five requests in
        // an interval.
        let load = LoadOptions {
            series: 14 * SERIES_PER_HOST,
            scrapes: 2,
            batch: SERIES_PER_HOST,
            connections: 3,
            ..LoadOptions::DEFAULT
        };
        let seconds = |time: Duration| time.as_secs_f64().round();
        let offsets = [(0, 0), (0, 4), (1, 0), (1, 1)]
            .map(|(scrape, request)| seconds(load.paced_offset(scrape, request)));
        assert_eq!(offsets, [0.0, 12.0, 15.0, 18.0]);
        let begin = Instant::now();
        let firsts = |is_staggered: bool| {
            [0, 1, 2]
                .map(|connection| seconds(load.first_due(Pace { begin, is_staggered }, connection) - begin))
        };
        assert_eq!(firsts(false), [0.0, 0.0, 0.0]);
        assert_eq!(firsts(true), [0.0, 1.0, 2.0]);
    }
}
