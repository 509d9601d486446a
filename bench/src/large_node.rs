//! A real node that a benchmark fills with gigabytes of samples.

use std::ops::Deref;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_test_support::process::Process;
use quorate_test_support::{Server, command};

use crate::load::post;
use crate::measure::cpu_seconds;
use crate::random::Random;
use crate::servers::until;
use crate::wire::{encode_labels, put_series};

pub(crate) const DAY_MS: i64 = 86_400_000;
const SERIES: u64 = 100;
/// The minimum number of write requests. It must exceed the 512 entries that a leader keeps after a flush, so that a
/// new replica needs a snapshot.
const MIN_REQUESTS: u64 = 1_000;
const MAX_SAMPLES_PER_REQUEST: u64 = 50_000;
/// The timeout of each wait, not counting the time that the transfer is expected to take.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(300);
/// How long a node must be without compactions to count as at rest. This is longer than the delay before a node begins
/// a compaction that is due.
const QUIET: Duration = Duration::from_secs(3);
pub(crate) const STORED: &str = "quorate_group_stored_bytes";
pub(crate) const SAMPLES: &str = "quorate_group_stored_samples";

/// A node, which may be running or stopped.
pub(crate) struct Node<'a> {
    program: &'a Path,
    server: Server,
}

impl Deref for Node<'_> {
    type Target = Server;

    fn deref(&self) -> &Server {
        &self.server
    }
}

impl<'a> Node<'a> {
    pub(crate) fn new(program: &'a Path, directory: &Path, id: u64) -> Result<Node<'a>> {
        let server = Server::new(directory, id)?;
        Ok(Node { program, server })
    }

    /// Starts the node, and waits until it responds at `path`.
    pub(crate) fn start(&self, flags: &[String], path: &str) -> Result<Process> {
        let fixed = [
            "--disk-reserve-bytes=64MiB",
            "--flush-interval=2s",
            "--flush-compaction-rate=1GiB",
            "--own-metrics-interval=0",
        ];
        let flags = [&fixed.map(str::to_owned), flags].concat();
        let mut process = self.server.start(Command::new(self.program), &flags)?;
        process.await_ok(&self.http, path, TIMEOUT)?;
        Ok(process)
    }

    pub(crate) fn get(&self, path: &str) -> Result<String> {
        Ok(ureq::get(format!("http://{}{path}", self.http))
            .call()?
            .body_mut()
            .read_to_string()?)
    }

    /// The sum of a metric's series, or 0 if it has none.
    pub(crate) fn metric(&self, name: &str) -> Result<f64> {
        let text = self.get("/metrics")?;
        let lines = text
            .lines()
            .filter(|line| line.split([' ', '{']).next() == Some(name));
        let values = lines.filter_map(|line| line.rsplit(' ').next());
        Ok(values.map(str::parse::<f64>).sum::<Result<f64, _>>()?)
    }

    pub(crate) fn await_metric(&self, name: &str, at_least: f64, limit: Duration) -> Result<f64> {
        until(limit, || {
            let value = self.metric(name)?;
            ensure!(
                value >= at_least,
                "{name} of node {} is {value}, not {at_least}",
                self.id
            );
            Ok(value)
        })
    }

    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = Command::new(self.program);
        command.args(line.split(' ')).env("QUORATE_ENDPOINT", &self.grpc);
        command
    }

    pub(crate) fn run(&self, line: &str) -> Result<Vec<u8>> {
        command::output(&mut self.command(line))
    }

    /// The flags with which another node joins this one.
    pub(crate) fn invite(&self) -> Result<[String; 2]> {
        let invitation: serde_json::Value =
            serde_json::from_slice(&self.run("cluster invite --host 127.0.0.1 --json")?)?;
        let token = invitation["token"]
            .as_str()
            .context("the invitation has no token")?;
        Ok([format!("--join={}", self.grpc), format!("--join-token={token}")])
    }

    /// Writes about `bytes` of samples that can't be compressed, and waits until they are flushed. Their timestamps are
    /// spread over `span_ms`, from `start_ms` on.
    pub(crate) fn fill(&self, bytes: u64, start_ms: i64, span_ms: i64) -> Result<()> {
        let per_request = (bytes / 8 / MIN_REQUESTS).clamp(1, MAX_SAMPLES_PER_REQUEST);
        let rounds = (bytes / 8).div_ceil(per_request * SERIES);
        let step_ms = span_ms / (rounds * per_request) as i64;
        let stored = self.metric(SAMPLES)?;
        let config = ureq::Agent::config_builder().http_status_as_error(false);
        let agent: ureq::Agent = config.build().into();
        let url = format!("http://{}/api/v1/write", self.http);
        let mut random = Random::new(1);
        let mut encoder = snap::raw::Encoder::new();
        for request in 0..rounds * SERIES {
            let labels = encode_labels([("__name__", "noise"), ("series", &(request % SERIES).to_string())]);
            let first = request / SERIES * per_request;
            let sample = |at| (start_ms + at as i64 * step_ms, f64::from_bits(random.bits() >> 2));
            let mut body = Vec::new();
            put_series(&mut body, &labels, (first..first + per_request).map(sample));
            post(&agent, &url, &encoder.compress_vec(&body)?)?;
        }
        let samples = rounds * SERIES * per_request;
        self.await_metric(SAMPLES, stored + samples as f64, TIMEOUT)
            .map(drop)
    }

    /// Waits until no compaction runs.
    pub(crate) fn await_rest(&self, process: &Process) -> Result<()> {
        let state = || {
            anyhow::Ok((
                self.metric("quorate_compactions_total")?,
                cpu_seconds(process.pid())?,
            ))
        };
        until(TIMEOUT, || {
            let before = state()?;
            std::thread::sleep(QUIET);
            let after = state()?;
            ensure!(
                after.0 <= before.0 && after.1 - before.1 < 0.3,
                "node {} is still compacting",
                self.id
            );
            Ok(())
        })
    }
}
