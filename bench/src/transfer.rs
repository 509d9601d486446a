//! Moves one large shard between two real nodes, and kills the receiver when half of it has arrived.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use quorate_test_support::process::Process;

use crate::backup::{WriteTimes, time_quiet_writes, time_writes_during};
use crate::large_node::{DAY_MS, Node, STORED, TIMEOUT};
use crate::measure::{memory_bytes, now_ms, peak_memory_bytes, reset_peak_memory};

const RECEIVED: &str = "quorate_snapshot_received_bytes_total";

/// What was measured.
#[derive(Debug)]
pub struct Measured {
    /// The size of the shard's samples.
    pub size_bytes: f64,
    /// The number of blocks that hold the shard's samples. Metrics call them generations.
    pub generations: f64,
    /// The bytes that the sender sent, in all attempts together.
    pub sent_bytes: f64,
    /// The bytes that the sender skipped when it resumed.
    pub skipped_bytes: f64,
    /// How far the sender's resident memory rose above its idle level.
    pub sender_extra_bytes: u64,
    /// How far the receiver's resident memory rose above its idle level.
    pub receiver_extra_bytes: u64,
    /// The transfer rate. Each attempt is timed from its first received byte until the kill or the end of the install.
    pub bytes_per_second: f64,
    /// The latencies of writes before the move, and during its first half. `None` if the run had no writes.
    pub writes: Option<[WriteTimes; 2]>,
}

impl Node<'_> {
    /// Waits until the node receives its first bytes, and then until `metric` reaches `value`. Returns the bytes
    /// received and the time elapsed during the second wait.
    fn receive_until(&self, metric: &str, value: f64, limit: Duration) -> Result<(f64, Duration)> {
        let before = self.await_metric(RECEIVED, 1.0, TIMEOUT)?;
        let began = Instant::now();
        self.await_metric(metric, value, limit)?;
        Ok((self.metric(RECEIVED)? - before, began.elapsed()))
    }
}

/// Measures the move of a shard of about `bytes`, with the transfer limited to `bytes_per_second`. `program` is the
/// path of `quorate`, and `directory` must be empty.
pub fn measure(
    program: &Path,
    directory: &Path,
    bytes: u64,
    bytes_per_second: u64,
    has_writes: bool,
) -> Result<Measured> {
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
    // The samples all lie in one past day, so compaction merges nearly all of them into one block.
    sender.fill(bytes, (now_ms() / DAY_MS - 2) * DAY_MS, DAY_MS)?;
    sender.await_rest(&sending)?;
    let size_bytes = sender.metric(STORED)?;
    let generations = sender.metric("quorate_group_generations")?;

    let receiver = Node::new(program, directory, 2)?;
    let join = sender.invite()?;
    let receiving = receiver.start(&join, "/-/ready")?;
    let writes_before = has_writes.then(|| time_quiet_writes(&sender)).transpose()?;
    let at_rest = [memory_bytes(sending.pid())?, memory_bytes(receiving.pid())?];
    reset_peak_memory(sending.pid())?;
    let _draining = Process::spawn(
        "the drain",
        sender.command("cluster drain 1"),
        &directory.join("drain.log"),
    )?;
    let limit = TIMEOUT + Duration::from_secs(bytes / bytes_per_second);
    let mut first = (0.0, Duration::ZERO);
    let mut first_half = || {
        first = receiver.receive_until(RECEIVED, size_bytes / 2.0, limit)?;
        Ok(())
    };
    let writes = match writes_before {
        Some(writes_before) => Some([writes_before, time_writes_during(&sender, first_half)?]),
        None => first_half().map(|()| None)?,
    };
    let first_peak = peak_memory_bytes(receiving.pid())?;
    drop(receiving);

    let receiving = receiver.start(&join, "/metrics")?;
    let second = receiver.receive_until(STORED, size_bytes, limit)?;
    let receiver_peak = peak_memory_bytes(receiving.pid())?.max(first_peak);
    Ok(Measured {
        size_bytes,
        generations,
        sent_bytes: sender.metric("quorate_snapshot_sent_bytes_total")?,
        skipped_bytes: sender.metric("quorate_snapshot_skipped_bytes_total")?,
        sender_extra_bytes: peak_memory_bytes(sending.pid())?.saturating_sub(at_rest[0]),
        receiver_extra_bytes: receiver_peak.saturating_sub(at_rest[1]),
        bytes_per_second: (first.0 + second.0) / (first.1 + second.1).as_secs_f64(),
        writes,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_move_is_throttled_and_resumed_after_its_receiver_is_killed() {
        let program = quorate_test_support::process::quorate_binary().unwrap();
        let directory = tempfile::tempdir().unwrap();
        let measured = measure(&program, directory.path(), 16_000_000, 3_000_000, false).unwrap();
        assert!(measured.skipped_bytes > measured.size_bytes / 3.0, "{measured:?}");
        // The margin is wide, because data that is in flight at the kill is sent twice, and in such a small shard that
        // is a large share.
        assert!(measured.sent_bytes < measured.size_bytes * 1.4, "{measured:?}");
        assert!(measured.bytes_per_second < 4_000_000.0, "{measured:?}");
    }
}
