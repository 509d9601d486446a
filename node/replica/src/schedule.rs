//! When shards are flushed: one at a time, staggered, bounded by time and by log bytes. Between flushes, what
//! merges wrote takes effect.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_raft_log::ReplicaId;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::flush::flush_and_purge;
use super::merge::{LogSpace, Merges};
use super::pace::Throttle;
use super::{CompactionStats, RaftLog, Shards};

/// When to flush.
#[derive(Debug, Clone, Copy)]
pub struct FlushPolicy {
    /// Longest time between two flushes of a shard that takes writes.
    pub interval: Duration,
    /// Log bytes after which a shard is flushed before its time.
    pub log_bytes: u64,
    /// Encoded bytes that the merging of what was flushed reads in a second at most.
    pub compaction_rate: u64,
}

/// While memory is tight, a shard is flushed so often, if it has so much log behind it.
const RELIEF_INTERVAL: Duration = Duration::from_secs(10);
const RELIEF_BYTES: u64 = 1 << 20;
/// Between two looks at what is due.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Flushes the local shards in turn until cancelled, earlier while `memory_is_tight`.
pub async fn run_flushes(
    shards: Arc<Shards>,
    log: RaftLog,
    space: Arc<dyn LogSpace>,
    policy: FlushPolicy,
    stats: Arc<CompactionStats>,
    memory_is_tight: impl Fn() -> bool + Send,
    stop: CancellationToken,
) {
    let mut merges = Merges::new(
        (shards.clone(), log.clone(), space),
        stats,
        Throttle::new(policy.compaction_rate, stop.clone()),
        policy.interval,
    );
    let started = Instant::now();
    let mut last: HashMap<ReplicaId, Instant> = HashMap::new();
    loop {
        tokio::select! {
            () = stop.cancelled() => return merges.finish().await,
            () = tokio::time::sleep(CHECK_INTERVAL) => {}
            () = merges.news() => {}
            () = shards.requests.notified() => {}
        }
        let all = shards.with_successors();
        let count = u32::try_from(all.len()).unwrap_or(u32::MAX).max(1);
        for (position, replica) in (0u32..).zip(&all) {
            // Staggered: shard i of n starts its first interval i/n of an interval late.
            let offset = policy.interval * position / count;
            let since = *last.entry(replica.replica()).or_insert(started + offset);
            let due = since.elapsed() >= policy.interval || replica.unflushed_bytes() >= policy.log_bytes;
            let relieves = memory_is_tight()
                && since.elapsed() >= RELIEF_INTERVAL
                && replica.unflushed_bytes() >= RELIEF_BYTES;
            let is_requested = replica.is_flush_requested.swap(false, Ordering::Relaxed);
            if due || relieves || is_requested || replica.storage().has_many_ended() {
                flush_and_purge(replica, &log).await;
                last.insert(replica.replica(), Instant::now());
            }
        }
        merges.step(&all).await;
    }
}
