//! Backs a large node up to a directory while it takes writes, and restores it.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};
use serde::Serialize;

use crate::large_node::{DAY_MS, Node, Process, SAMPLES, STORED};
use crate::load::post;
use crate::measure::{memory_bytes, now_ms, peak_memory_bytes, reset_peak_memory};
use crate::wire::{encode_labels, put_series};

const HOUR_MS: i64 = 3_600_000;
/// The first backup has so many days.
const DAYS: i64 = 7;
const HOUR_BYTES: u64 = 8_000_000;
const WRITE_INTERVAL: Duration = Duration::from_millis(20);
const SERIES_PER_WRITE: u32 = 200;
const QUIET_WRITES: Duration = Duration::from_secs(15);
const UPLOADED: &str = "quorate_backup_uploaded_bytes_total";

/// What was measured.
#[derive(Debug, Serialize)]
pub struct Measured {
    /// The size of the first backup.
    pub size_bytes: f64,
    /// How long it took.
    pub backup_seconds: f64,
    /// How far resident memory rose above that at rest meanwhile.
    pub backup_extra_bytes: u64,
    /// The 99th percentile of the time of a write, before the backup and during it.
    pub write_p99_seconds: [f64; 2],
    /// From the start of an empty node until it is ready.
    pub restore_seconds: f64,
    /// The most resident memory of that node.
    pub restore_peak_bytes: u64,
    /// For each further hour of samples, what its backup uploaded, divided by what the node stores more.
    pub hourly_ratios: Vec<f64>,
}

/// Writes at a steady rate while `work` runs. Returns the 99th percentile of the time from when a write was due.
fn write_p99_during(node: &Node, work: impl FnOnce() -> Result<()>) -> Result<f64> {
    let (is_done, url) = (
        AtomicBool::new(false),
        format!("http://{}/api/v1/write", node.http),
    );
    let write = || {
        let (agent, began, mut seconds) = (ureq::agent(), Instant::now(), Vec::new());
        while seconds.is_empty() || !is_done.load(Ordering::Relaxed) {
            let due = began + WRITE_INTERVAL * seconds.len() as u32;
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            let mut body = Vec::new();
            for series in 0..SERIES_PER_WRITE {
                let labels = encode_labels([("__name__", "steady"), ("series", &series.to_string())]);
                put_series(&mut body, &labels, [(now_ms(), 1.0)].into_iter());
            }
            post(&agent, &url, &snap::raw::Encoder::new().compress_vec(&body)?)?;
            seconds.push(due.elapsed().as_secs_f64());
        }
        seconds.sort_by(f64::total_cmp);
        Ok(seconds[seconds.len() * 99 / 100])
    };
    std::thread::scope(|scope| {
        let (writer, worked) = (scope.spawn(write), work());
        is_done.store(true, Ordering::Relaxed);
        worked.and(writer.join().map_err(|_| anyhow!("the writer has panicked"))?)
    })
}

fn back_up_hours(node: &Node, process: &Process, start_ms: i64, hours: u32) -> Result<Vec<f64>> {
    // The steady writes aren't part of an hour.
    node.run("backup create")?;
    let back_up_hour = |hour: u32| {
        let (stored, uploaded) = (node.metric(STORED)?, node.metric(UPLOADED)?);
        node.fill(HOUR_BYTES, start_ms + i64::from(hour) * HOUR_MS, HOUR_MS)?;
        node.await_rest(process)?;
        node.run("backup create")?;
        Ok((node.metric(UPLOADED)? - uploaded) / (node.metric(STORED)? - stored))
    };
    (0..hours).map(back_up_hour).collect()
}

/// Measures a backup of about `bytes`, and one after each of some more `hours`. `program` is `quorate`, and `directory`
/// is empty.
pub fn measure(program: &Path, directory: &Path, bytes: u64, hours: u32) -> Result<Measured> {
    ensure!(
        bytes >= 1_000_000 && hours <= 24,
        "the size must be at least 1 MB, with at most 24 hours"
    );
    let (store, key) = (directory.join("store"), directory.join("key"));
    std::fs::create_dir(&store)?;
    std::fs::write(&key, "a key that protects nothing but noise")?;
    let flags = |node: &Node, store_flag: &str| {
        let fixed = ["--node-id=1", "--replication-factor=1", "--backup-interval=0"].map(str::to_owned);
        let mut flags = Vec::from(fixed);
        flags.push(format!("--peers=1={}", node.grpc));
        flags.push(format!("--store-key-file={}", key.display()));
        flags.push(format!("{store_flag}={}", store.display()));
        flags
    };
    let source = Node::new(program, directory, 1)?;
    let running = source.start(&flags(&source, "--store-url"), "/-/ready")?;
    let (pid, end_ms) = (running.0.id(), (now_ms() / DAY_MS - 2) * DAY_MS);
    source.fill(bytes, end_ms - DAYS * DAY_MS, DAYS * DAY_MS)?;
    source.await_rest(&running)?;
    let samples = source.metric(SAMPLES)?;
    let quiet_p99 = write_p99_during(&source, || {
        std::thread::sleep(QUIET_WRITES);
        Ok(())
    })?;
    let (at_rest, began) = (memory_bytes(pid)?, Instant::now());
    reset_peak_memory(pid)?;
    let busy_p99 = write_p99_during(&source, || source.run("backup create").map(drop))?;
    let (backup_seconds, size_bytes) = (began.elapsed().as_secs_f64(), source.metric(UPLOADED)?);
    let backup_extra_bytes = peak_memory_bytes(pid)?.saturating_sub(at_rest);

    let (copy, began) = (Node::new(program, directory, 2)?, Instant::now());
    let restored = copy.start(&flags(&copy, "--restore-from"), "/-/ready")?;
    let (restore_seconds, restore_peak_bytes) =
        (began.elapsed().as_secs_f64(), peak_memory_bytes(restored.0.id())?);
    copy.await_metric(SAMPLES, samples, QUIET_WRITES)?;
    drop(restored);
    Ok(Measured {
        size_bytes,
        backup_seconds,
        backup_extra_bytes,
        write_p99_seconds: [quiet_p99, busy_p99],
        restore_seconds,
        restore_peak_bytes,
        hourly_ratios: back_up_hours(&source, &running, end_ms, hours)?,
    })
}
