//! Backs up a large node to a directory while the node takes writes, and then restores it.

use std::fmt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};
use quorate_test_support::process::Process;

use crate::fleet::{Hosts, SERIES_PER_HOST, Stamps};
use crate::large_node::{DAY_MS, Node, SAMPLES, STORED, TIMEOUT};
use crate::load::post;
use crate::measure::{memory_bytes, now_ms, peak_memory_bytes, reset_peak_memory};
use crate::wire::{encode_labels, put_series};

/// The number of days of samples in the first backup.
const DAYS: i64 = 7;
const HOSTS: usize = 40;
const SCRAPE_INTERVAL_MS: i64 = 15_000;
const SCRAPES_PER_FLUSH: u32 = 60;
const FLUSHES_PER_HOUR: u32 = 4;
const WRITE_INTERVAL: Duration = Duration::from_millis(20);
const SERIES_PER_WRITE: u32 = 200;
const QUIET_WRITES: Duration = Duration::from_secs(15);
const UPLOADED: &str = "quorate_backup_uploaded_bytes_total";

/// What was measured.
#[derive(Debug)]
pub struct Measured {
    /// The size of the first backup.
    pub size_bytes: f64,
    /// How long the first backup took.
    pub backup_seconds: f64,
    /// How far the resident memory rose during the backup, compared with the idle node.
    pub backup_extra_bytes: u64,
    /// The latencies of writes before the backup.
    pub writes_before: WriteTimes,
    /// The latencies of writes during the backup.
    pub writes_during: WriteTimes,
    /// How long the restore took, from the start of an empty node until it was ready.
    pub restore_seconds: f64,
    /// The peak resident memory of the restoring node.
    pub restore_peak_bytes: u64,
}

/// The latencies of steady writes, each measured from the time at which the write was due. A single stall delays all
/// writes that become due during it, so in a short run one stall can determine the percentile.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WriteTimes {
    /// The 99th percentile.
    pub p99: Duration,
    /// The time of the slowest write.
    pub slowest: Duration,
    /// How long after the first write the slowest one was due.
    pub slowest_due_after: Duration,
}

impl WriteTimes {
    /// Summarises the latencies of one or more writes. `times` must be in the order in which the writes were due.
    fn of(mut times: Vec<Duration>) -> WriteTimes {
        let slowest = (0..).zip(times.iter().copied()).max_by_key(|(_, time)| *time);
        let (number, slowest) = slowest.unwrap_or_default();
        times.sort();
        WriteTimes {
            p99: times[times.len() * 99 / 100],
            slowest,
            slowest_due_after: WRITE_INTERVAL * number,
        }
    }
}

impl fmt::Display for WriteTimes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "p99 {:.1?}, slowest {:.1?} after {:.1?}",
            self.p99, self.slowest, self.slowest_due_after
        )
    }
}

/// Writes at a steady rate while `work` runs, and returns the latencies of the writes.
pub(crate) fn time_writes_during(node: &Node, work: impl FnOnce() -> Result<()>) -> Result<WriteTimes> {
    let is_done = AtomicBool::new(false);
    let url = format!("http://{}/api/v1/write", node.http);
    let write = || {
        let agent = ureq::agent();
        let began = Instant::now();
        let mut times = Vec::new();
        while times.is_empty() || !is_done.load(Ordering::Relaxed) {
            let due = began + WRITE_INTERVAL * times.len() as u32;
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            let mut body = Vec::new();
            for series in 0..SERIES_PER_WRITE {
                let labels = encode_labels([("__name__", "steady"), ("series", &series.to_string())]);
                put_series(&mut body, &labels, [(now_ms(), 1.0)].into_iter());
            }
            post(&agent, &url, &snap::raw::Encoder::new().compress_vec(&body)?)?;
            times.push(due.elapsed());
        }
        Ok(WriteTimes::of(times))
    };
    std::thread::scope(|scope| {
        let writer = scope.spawn(write);
        let worked = work();
        is_done.store(true, Ordering::Relaxed);
        worked.and(writer.join().map_err(|_| anyhow!("the writer has panicked"))?)
    })
}

/// Like `time_writes_during`, but while the node does nothing else.
pub(crate) fn time_quiet_writes(node: &Node) -> Result<WriteTimes> {
    time_writes_during(node, || {
        std::thread::sleep(QUIET_WRITES);
        Ok(())
    })
}

/// Creates an empty store in `directory`, and its key.
fn create_store(directory: &Path) -> Result<()> {
    std::fs::create_dir(directory.join("store"))?;
    Ok(std::fs::write(
        directory.join("key"),
        "a key that protects nothing but noise",
    )?)
}

/// Starts a cluster of one node, and passes it the store in `directory` with the flag `store_flag`.
fn start(node: &Node, directory: &Path, store_flag: &str) -> Result<Process> {
    let fixed = [
        "--node-id=1",
        "--replication-factor=1",
        "--backup-interval=0",
        "--limits-max-ahead=3d",
    ];
    let mut flags = Vec::from(fixed.map(str::to_owned));
    flags.push(format!("--peers=1={}", node.grpc));
    flags.push(format!("--store-key-file={}", directory.join("key").display()));
    flags.push(format!("{store_flag}={}", directory.join("store").display()));
    node.start(&flags, "/-/ready")
}

/// Writes `hours` hours of a fleet's samples, with a backup after each hour. For each backup but the first, returns the
/// bytes that it uploaded divided by the growth of the node's stored data.
pub fn measure_hours(program: &Path, directory: &Path, hours: u32) -> Result<Vec<f64>> {
    ensure!((2..=24).contains(&hours), "there must be 2 to 24 hours");
    create_store(directory)?;
    let node = Node::new(program, directory, 1)?;
    let _running = start(&node, directory, "--store-url")?;
    // The samples get tomorrow's timestamps, because compaction treats past days differently.
    let mut scrape_ms = (now_ms() / DAY_MS + 1) * DAY_MS;
    let agent = ureq::agent();
    let url = format!("http://{}/api/v1/write", node.http);
    let mut hosts = Hosts::new(0..HOSTS, SCRAPE_INTERVAL_MS, Stamps::Target);
    let mut body = Vec::new();
    let mut totals = Vec::new();
    for flush in 1..=hours * FLUSHES_PER_HOUR {
        for first in (0..hosts.len()).step_by(SERIES_PER_HOST) {
            hosts.scrape(
                first..first + SERIES_PER_HOST,
                scrape_ms,
                SCRAPES_PER_FLUSH,
                &mut body,
            );
            post(&agent, &url, &snap::raw::Encoder::new().compress_vec(&body)?)?;
        }
        scrape_ms += i64::from(SCRAPES_PER_FLUSH) * SCRAPE_INTERVAL_MS;
        let samples = hosts.len() as f64 * f64::from(flush * SCRAPES_PER_FLUSH);
        node.await_metric(SAMPLES, samples, TIMEOUT)?;
        if flush % FLUSHES_PER_HOUR == 0 {
            node.run("backup create")?;
            totals.push((node.metric(UPLOADED)?, node.metric(STORED)?));
        }
    }
    let pairs = totals.iter().zip(totals.iter().skip(1));
    Ok(pairs
        .map(|(before, after)| (after.0 - before.0) / (after.1 - before.1))
        .collect())
}

/// Measures a backup of about `bytes`, and its restore. `program` is the path of `quorate`. The nodes keep their data
/// in `directory`, and the backups go to `store`. Both directories must be empty.
pub fn measure(program: &Path, directory: &Path, store: &Path, bytes: u64) -> Result<Measured> {
    ensure!(bytes >= 1_000_000, "the size must be at least 1 MB");
    create_store(store)?;
    let source = Node::new(program, directory, 1)?;
    let running = start(&source, store, "--store-url")?;
    let pid = running.pid();
    let end_ms = (now_ms() / DAY_MS - 2) * DAY_MS;
    source.fill(bytes, end_ms - DAYS * DAY_MS, DAYS * DAY_MS)?;
    source.await_rest(&running)?;
    let samples = source.metric(SAMPLES)?;
    let writes_before = time_quiet_writes(&source)?;
    let at_rest = memory_bytes(pid)?;
    let began = Instant::now();
    reset_peak_memory(pid)?;
    let writes_during = time_writes_during(&source, || source.run("backup create").map(drop))?;
    let backup_seconds = began.elapsed().as_secs_f64();
    let size_bytes = source.metric(UPLOADED)?;
    let backup_extra_bytes = peak_memory_bytes(pid)?.saturating_sub(at_rest);

    let copy = Node::new(program, directory, 2)?;
    let began = Instant::now();
    let restored = start(&copy, store, "--restore-from")?;
    let restore_seconds = began.elapsed().as_secs_f64();
    let restore_peak_bytes = peak_memory_bytes(restored.pid())?;
    copy.await_metric(SAMPLES, samples, QUIET_WRITES)?;
    Ok(Measured {
        size_bytes,
        backup_seconds,
        backup_extra_bytes,
        writes_before,
        writes_during,
        restore_seconds,
        restore_peak_bytes,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_stall_shows_with_its_moment() {
        let mut times = vec![Duration::from_millis(5); 1_000];
        times[100] = Duration::from_millis(600);
        assert_eq!(
            WriteTimes::of(times).to_string(),
            "p99 5.0ms, slowest 600.0ms after 2.0s"
        );
    }
}
