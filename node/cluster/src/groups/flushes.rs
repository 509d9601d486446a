//! Flushes replicas at a fixed interval, purges their logs, and gives the disk space back.

use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use quorate_fault::mutant;
use quorate_replica::purge_through;
use quorate_runtime::next_tick;
use tokio::time::Instant;

use super::host::GroupHost;

/// The time between two flushes of a node's *small* groups, which are those whose kind has no flush schedule of its
/// own.
pub const FLUSH_INTERVAL: Duration = Duration::from_secs(60);
/// The maximum number of groups that are flushed concurrently. A purge can wait for seconds, and must not hold up the
/// other groups.
const CONCURRENT_FLUSHES: usize = 4;
/// The time between two checks of whether a flush or a purge is needed early.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A small group is flushed early once it has this many unflushed bytes, because a flush holds two more copies of them
/// in memory.
const MAX_UNFLUSHED_BYTES: u64 = 8 << 20;

/// Flushes the small groups, which are those whose kind has no flush schedule of its own. A group is flushed at every
/// `interval`, or earlier after many changes. The task then reclaims the disk space of the purged entries of all logs.
/// While disk space is low, it reclaims much sooner. Never returns.
pub async fn run_flushes(host: GroupHost, interval: Duration) {
    tokio::join!(
        flush_small_groups(&host, interval),
        trim_logs_while_disk_is_low(&host)
    );
}

async fn flush_small_groups(host: &GroupHost, interval: Duration) {
    let mut interval_end = Instant::now() + interval;
    loop {
        next_tick(CHECK_INTERVAL.min(interval)).await;
        let has_interval_ended = Instant::now() >= interval_end;
        let mut due = host.replicas.with_successors();
        due.retain(|replica| !replica.spec().schedules_flushes);
        due.retain(|replica| has_interval_ended || replica.flush_bytes() >= MAX_UNFLUSHED_BYTES);
        stream::iter(due)
            .for_each_concurrent(CONCURRENT_FLUSHES, |replica| async move {
                // A flush for which there is no disk space is skipped, and tried again when the replica is next due.
                let _waits = replica.flush().await;
            })
            .await;
        if !has_interval_ended {
            continue;
        }
        // Reclaiming goes through all of RocksDB's files, so it is done only once per interval.
        if let Err(error) = host.log.reclaim().await {
            tracing::warn!(%error, "disk space of the purged log is not given back yet");
        }
        interval_end = Instant::now() + interval;
    }
}

/// While disk space is low, purges the flushed entries of the large groups (those with their own flush schedule) and
/// reclaims the space. Their logs normally keep such entries for a slow replica.
async fn trim_logs_while_disk_is_low(host: &GroupHost) {
    loop {
        next_tick(CHECK_INTERVAL).await;
        if !host.room.disk().is_low() || mutant!("logs_never_trimmed") {
            continue;
        }
        let mut large = host.replicas.with_successors();
        large.retain(|replica| replica.spec().schedules_flushes);
        stream::iter(large)
            .for_each_concurrent(CONCURRENT_FLUSHES, |replica| async move {
                let applied = replica.group().status().applied;
                let index = applied.map_or(0, |applied| applied.index);
                purge_through(replica.group(), index.saturating_sub(1)).await;
            })
            .await;
        // The error is ignored, because it would be logged every second here. `flush_small_groups` reports it once per
        // interval.
        let _unreported = host.log.reclaim().await;
    }
}
