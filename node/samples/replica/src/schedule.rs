//! Decides when shards are flushed: one at a time, staggered, and after an interval or an amount of log bytes. The
//! results of merges are applied between flushes.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_raft_log::ReplicaId;
use quorate_runtime::next_tick;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::flush::flush_and_purge;
use super::merge::{LogSpace, Merges};
use super::pace::Throttle;
use super::resources::Resources;
use super::{CompactionStats, RaftLog, Shards};

/// When to flush.
#[derive(Debug, Clone, Copy)]
pub struct FlushPolicy {
    /// Longest time between two flushes of a shard that takes writes.
    pub interval: Duration,
    /// The bytes of unflushed entries at which a shard is flushed before `interval` has passed.
    pub log_bytes: u64,
    /// The maximum number of encoded bytes that merges read per second.
    pub compaction_rate: u64,
}

/// While memory is tight, a shard is flushed at this interval if it has at least `RELIEF_BYTES` of unflushed entries.
const RELIEF_INTERVAL: Duration = Duration::from_secs(10);
const RELIEF_BYTES: u64 = 1 << 20;
/// The interval between two checks of what is due.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The interval between two searches for merges while no shard applies an entry. A search computes a plan for every
/// shard.
const QUIET_INTERVAL: Duration = Duration::from_secs(10);

/// Flushes the local shards in turn, until it is cancelled. Shards are flushed earlier while memory or disk space is
/// tight.
pub async fn run_flushes(
    shards: Arc<Shards>,
    log: RaftLog,
    space: Arc<dyn LogSpace>,
    policy: FlushPolicy,
    stats: Arc<CompactionStats>,
    resources: Arc<dyn Resources>,
    stop: CancellationToken,
) {
    let mut merges = Merges::new(
        (shards.clone(), log.clone(), space),
        stats,
        resources.clone(),
        Throttle::new(policy.compaction_rate, resources.clone(), stop.clone()),
        policy.interval,
    );
    let started = Instant::now();
    let mut last: HashMap<ReplicaId, Instant> = HashMap::new();
    // The time of the last search that found nothing to merge, and the unflushed bytes of all shards at that time.
    let mut found_nothing: Option<(Instant, u64)> = None;
    loop {
        let mut has_news = tokio::select! {
            () = stop.cancelled() => return merges.finish().await,
            () = next_tick(CHECK_INTERVAL) => false,
            () = merges.news() => true,
            () = shards.requests.notified() => true,
        };
        let all = shards.with_successors();
        let max_log_bytes = policy.log_bytes.min(resources.max_log_bytes());
        let count = u32::try_from(all.len()).unwrap_or(u32::MAX).max(1);
        for (position, replica) in (0u32..).zip(&all) {
            // Stagger the flushes: the first interval of shard i of n starts i/n of an interval late.
            let offset = policy.interval * position / count;
            let since = *last.entry(replica.replica()).or_insert(started + offset);
            let due = since.elapsed() >= policy.interval || replica.unflushed_bytes() >= max_log_bytes;
            let relieves = replica.unflushed_bytes() >= RELIEF_BYTES
                && since.elapsed() >= RELIEF_INTERVAL
                && resources.is_memory_tight();
            let is_requested = replica.is_flush_requested.swap(false, Ordering::Relaxed);
            let is_wanted = due || relieves || is_requested || replica.storage().has_many_ended();
            if is_wanted && flush_and_purge(replica, &log, &*resources).await.is_ok() {
                last.insert(replica.replica(), Instant::now());
                has_news = true;
            }
        }
        let unflushed: u64 = all.iter().map(|replica| replica.unflushed_bytes()).sum();
        let still_holds = |(at, bytes): (Instant, u64)| bytes == unflushed && at.elapsed() < QUIET_INTERVAL;
        if has_news || !found_nothing.is_some_and(still_holds) {
            // A call of `step` that ends a pass leaves the merges idle without having searched for new ones. So the
            // call counts as a search that found nothing only if the merges were already idle before it.
            let was_idle = merges.is_idle();
            merges.step(&all).await;
            found_nothing = (was_idle && merges.is_idle()).then(|| (Instant::now(), unflushed));
        }
    }
}
