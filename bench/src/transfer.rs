//! Moves one large shard between two real nodes, and kills the receiver when half of it has arrived.

use std::fs::File;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use serde::Serialize;

use crate::load::post;
use crate::measure::{cpu_seconds, memory_bytes, now_ms, peak_memory_bytes, reset_peak_memory};
use crate::random::Random;
use crate::servers::until;
use crate::wire::{encode_labels, put_series};

const DAY_MS: i64 = 86_400_000;
const SERIES: u64 = 100;
/// A leader keeps 512 entries after a flush. With more requests than that, a new replica needs a snapshot.
const MIN_REQUESTS: u64 = 1_000;
const MAX_SAMPLES_PER_REQUEST: u64 = 50_000;
/// The limit for each wait, apart from the time that the transfer has to take.
const PATIENCE: Duration = Duration::from_secs(300);
/// Longer than the pause before a node begins a compaction that is due.
const QUIET: Duration = Duration::from_secs(3);
const STORED: &str = "quorate_group_stored_bytes";
const RECEIVED: &str = "quorate_snapshot_received_bytes_total";

/// What was measured.
#[derive(Debug, Serialize)]
pub struct Measured {
    /// The size of the shard's samples.
    pub size_bytes: f64,
    /// The generations that hold them.
    pub generations: f64,
    /// What the sender sent, in all attempts.
    pub sent_bytes: f64,
    /// What it left out when it resumed.
    pub skipped_bytes: f64,
    /// How far the sender's resident memory rose above that at rest.
    pub sender_extra_bytes: u64,
    /// The same of the receiver.
    pub receiver_extra_bytes: u64,
    /// The bytes received in a second, from the first byte of each attempt to the kill or the end of the install.
    pub bytes_per_second: f64,
}

/// A child process that ends when it is dropped.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _killed = self.0.kill();
        let _reaped = self.0.wait();
    }
}

/// One node, whether it runs or not.
struct Node<'a> {
    program: &'a Path,
    directory: &'a Path,
    id: u64,
    http: String,
    grpc: String,
}

impl<'a> Node<'a> {
    fn new(program: &'a Path, directory: &'a Path, id: u64) -> Result<Node<'a>> {
        let [http, grpc] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0"));
        Ok(Node {
            program,
            directory,
            id,
            http: http?.local_addr()?.to_string(),
            grpc: grpc?.local_addr()?.to_string(),
        })
    }

    /// Starts it, and waits until it answers at `path`.
    fn start(&self, flags: &[String], path: &str) -> Result<Process> {
        let log = self.directory.join(format!("log-{}", self.id));
        let output = File::options().create(true).append(true).open(&log)?;
        let child = Command::new(self.program)
            .args(["server", "--disk-reserve-bytes=64MiB", "--flush-interval=2s"])
            .args(["--flush-compaction-rate=1GiB", "--own-metrics-interval=0"])
            .args([
                "--http-listen",
                &self.http,
                "--grpc-listen",
                &self.grpc,
                "--data-dir",
            ])
            .arg(self.directory.join(format!("node-{}", self.id)))
            .args(flags)
            .stdout(output.try_clone()?)
            .stderr(output)
            .spawn();
        let mut process = Process(child.with_context(|| format!("can't start {}", self.program.display()))?);
        let ended = until(PATIENCE, || match process.0.try_wait()? {
            Some(status) => Ok(Some(status)),
            None => self.get(path).map(|_| None),
        })?;
        ensure!(
            ended.is_none(),
            "node {} has ended:\n{}",
            self.id,
            std::fs::read_to_string(log)?
        );
        Ok(process)
    }

    fn get(&self, path: &str) -> Result<String> {
        Ok(ureq::get(format!("http://{}{path}", self.http))
            .call()?
            .body_mut()
            .read_to_string()?)
    }

    /// The sum of a metric's series, or 0 if it has none.
    fn metric(&self, name: &str) -> Result<f64> {
        let text = self.get("/metrics")?;
        let lines = text
            .lines()
            .filter(|line| line.split([' ', '{']).next() == Some(name));
        let values = lines.filter_map(|line| line.rsplit(' ').next());
        Ok(values.map(str::parse::<f64>).sum::<Result<f64, _>>()?)
    }

    fn await_metric(&self, name: &str, at_least: f64, limit: Duration) -> Result<f64> {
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

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(self.program);
        command.args(line.split(' ')).env("QUORATE_ENDPOINT", &self.grpc);
        command
    }

    fn run(&self, line: &str) -> Result<Vec<u8>> {
        let output = self.command(line).output()?;
        ensure!(
            output.status.success(),
            "{line}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(output.stdout)
    }

    /// Writes about `bytes` of samples that can't be compressed. They lie in one day that is over, so that compaction
    /// puts nearly all of them into one generation.
    fn fill(&self, bytes: u64) -> Result<()> {
        let per_request = (bytes / 8 / MIN_REQUESTS).clamp(1, MAX_SAMPLES_PER_REQUEST);
        let rounds = (bytes / 8).div_ceil(per_request * SERIES);
        let (start_ms, step_ms) = (
            (now_ms() / DAY_MS - 2) * DAY_MS,
            DAY_MS / (rounds * per_request) as i64,
        );
        let config = ureq::Agent::config_builder().http_status_as_error(false);
        let (agent, url): (ureq::Agent, _) = (
            config.build().into(),
            format!("http://{}/api/v1/write", self.http),
        );
        let (mut random, mut encoder) = (Random::new(1), snap::raw::Encoder::new());
        for request in 0..rounds * SERIES {
            let labels = encode_labels([("__name__", "noise"), ("series", &(request % SERIES).to_string())]);
            let first = request / SERIES * per_request;
            let sample = |at| (start_ms + at as i64 * step_ms, f64::from_bits(random.next() >> 2));
            let mut body = Vec::new();
            put_series(&mut body, &labels, (first..first + per_request).map(sample));
            post(&agent, &url, &encoder.compress_vec(&body)?)?;
        }
        let samples = rounds * SERIES * per_request;
        self.await_metric("quorate_group_stored_samples", samples as f64, PATIENCE)
            .map(drop)
    }

    /// Waits until no compaction runs.
    fn await_rest(&self, process: &Process) -> Result<()> {
        let state = || {
            anyhow::Ok((
                self.metric("quorate_compactions_total")?,
                cpu_seconds(process.0.id())?,
            ))
        };
        until(PATIENCE, || {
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

    /// The flags with which another node joins this one.
    fn invite(&self) -> Result<[String; 2]> {
        let invitation: serde_json::Value =
            serde_json::from_slice(&self.run("cluster invite --host 127.0.0.1 --json")?)?;
        let token = invitation["token"]
            .as_str()
            .context("the invitation has no token")?;
        Ok([format!("--join={}", self.grpc), format!("--join-token={token}")])
    }

    /// Returns the bytes that it receives, and the time, from the first of them until a metric reaches a value.
    fn receive_until(&self, metric: &str, value: f64, limit: Duration) -> Result<(f64, Duration)> {
        let before = self.await_metric(RECEIVED, 1.0, PATIENCE)?;
        let began = Instant::now();
        self.await_metric(metric, value, limit)?;
        Ok((self.metric(RECEIVED)? - before, began.elapsed()))
    }
}

/// Measures the move of a shard of about `bytes` at a rate above 0. `program` is `quorate`, and `directory` is empty.
pub fn measure(program: &Path, directory: &Path, bytes: u64, bytes_per_second: u64) -> Result<Measured> {
    ensure!(
        bytes >= 1_000_000 && bytes_per_second > 0,
        "the size must be at least 1 MB, and the rate above 0"
    );
    let sender = Node::new(program, directory, 1)?;
    let alone = [
        "--node-id=1",
        "--shards=1",
        "--replication-factor=1",
        &format!("--peers=1={}", sender.grpc),
    ]
    .map(str::to_owned);
    let sending = sender.start(&alone, "/-/ready")?;
    sender.run(&format!(
        "cluster set rebalance=false transfer_bytes_per_second={bytes_per_second}"
    ))?;
    sender.fill(bytes)?;
    sender.await_rest(&sending)?;
    let (size_bytes, generations) = (
        sender.metric(STORED)?,
        sender.metric("quorate_group_generations")?,
    );

    let (receiver, join) = (Node::new(program, directory, 2)?, sender.invite()?);
    let receiving = receiver.start(&join, "/-/ready")?;
    let at_rest = [memory_bytes(sending.0.id())?, memory_bytes(receiving.0.id())?];
    reset_peak_memory(sending.0.id())?;
    let _draining = Process(sender.command("cluster drain 1").stdout(Stdio::null()).spawn()?);
    let limit = PATIENCE + Duration::from_secs(bytes / bytes_per_second);
    let first = receiver.receive_until(RECEIVED, size_bytes / 2.0, limit)?;
    let first_peak = peak_memory_bytes(receiving.0.id())?;
    drop(receiving);

    let receiving = receiver.start(&join, "/metrics")?;
    let second = receiver.receive_until(STORED, size_bytes, limit)?;
    let receiver_peak = peak_memory_bytes(receiving.0.id())?.max(first_peak);
    Ok(Measured {
        size_bytes,
        generations,
        sent_bytes: sender.metric("quorate_snapshot_sent_bytes_total")?,
        skipped_bytes: sender.metric("quorate_snapshot_skipped_bytes_total")?,
        sender_extra_bytes: peak_memory_bytes(sending.0.id())?.saturating_sub(at_rest[0]),
        receiver_extra_bytes: receiver_peak.saturating_sub(at_rest[1]),
        bytes_per_second: (first.0 + second.0) / (first.1 + second.1).as_secs_f64(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_move_is_throttled_and_resumed_after_its_receiver_is_killed() {
        // Test programs are in `deps`, below the directory of `quorate`.
        let built = || std::env::current_exe().unwrap().with_file_name("../quorate");
        let program = std::env::var_os("QUORATE_BIN").map_or_else(built, Into::into);
        let directory = tempfile::tempdir().unwrap();
        let measured = measure(&program, directory.path(), 16_000_000, 3_000_000).unwrap();
        assert!(measured.skipped_bytes > measured.size_bytes / 3.0, "{measured:?}");
        // What is on its way at the kill is sent twice, and that is a large part of so small a shard.
        assert!(measured.sent_bytes < measured.size_bytes * 1.4, "{measured:?}");
        assert!(measured.bytes_per_second < 4_000_000.0, "{measured:?}");
    }
}
