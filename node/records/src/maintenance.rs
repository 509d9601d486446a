//! Background work on the replicas of record groups: flushes, compactions, and *cuts*, which remove the records that
//! have passed the retention.

use std::cell::Cell;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_api::ApiError;
use quorate_cluster::groups::{Replica, flush_blocking};
use quorate_cluster::level;
use quorate_fault::mutant;
use quorate_raft_log::{GroupId, Lane, ReplicaId, run_in_lane};
use quorate_records::{Command, Store};
use quorate_replica::purge_after_flush;
use quorate_runtime::{at_low_priority, next_tick};
use quorate_series::MAX_CLOCK_LAG_MS;
use tokio_util::sync::CancellationToken;

use crate::disk_limit::{self, max_group_bytes};
use crate::erasure::{self, NodeLogs};
use crate::fills::MIN_BLOCKS;
use crate::kind::log_bytes;
use crate::node::Node;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const RETENTION_INTERVAL: Duration = Duration::from_secs(10);
/// While memory is short, a head (a replica's unflushed records) is flushed as soon as it has this size.
const MIN_HEAD_BYTES: u64 = 1 << 20;
/// The pause after a failed compaction, which would fail again if it were retried at once.
const COMPACTION_BACKOFF: Duration = Duration::from_secs(60);
const MAX_BLOCK_BYTES: u64 = 256 << 20;
/// A flush may use `1 / SPARE_PER_SORT_BYTE` of the unused memory budget to decode and sort records.
const SPARE_PER_SORT_BYTE: u64 = 4;
/// The minimum memory for sorting. With less, a flush would too often have to split a run, such as the spans of one
/// trace.
const MIN_SORT_BYTES: u64 = 4 << 20;

/// Runs flushes, compactions, retention and erasure. Never returns, and runs no timer until the cluster stores records
/// of the signal.
pub(crate) async fn run(node: Arc<Node>, logs: NodeLogs) {
    node.placement().await;
    tokio::join!(
        flush(&node),
        compact(&node),
        expire(&node),
        erasure::run(&node, logs)
    );
}

/// When a replica was flushed.
struct Flushed {
    /// The last time that a flush also purged the replica's log.
    purged_at: Instant,
    /// Whether the replica has been flushed because of its size since `purged_at`, and so is out of phase with the
    /// other replicas.
    is_staggered: bool,
}

impl Flushed {
    fn now() -> Flushed {
        Flushed {
            purged_at: Instant::now(),
            is_staggered: false,
        }
    }
}

/// Returns the size at which a replica's head is flushed for the first time, as a fraction of the normal size that is
/// above 0 and at most 1. The arguments are the index of the group with the number of groups, and the index of the node
/// with the number of nodes.
///
/// Heads fill at the same pace, so staggering the first flush staggers all later ones. The groups of a node then flush
/// in turn, and so do the replicas of a group.
fn first_share((group, groups): (usize, usize), (node, nodes): (usize, usize)) -> f64 {
    let slots = groups * nodes;
    1.0 - ((group * nodes + node * groups) % slots) as f64 / slots as f64
}

fn first_flush_bytes(node: &Node, group: GroupId) -> u64 {
    let groups = node.record_groups();
    let peers = &node.services.peers;
    let nodes = peers.nodes();
    let share = first_share(
        (
            groups.partition_point(|other| *other < group),
            groups.len().max(1),
        ),
        (
            nodes.iter().filter(|other| other.id < peers.own()).count(),
            nodes.len().max(1),
        ),
    );
    MIN_HEAD_BYTES.max((node.flush_bytes() as f64 * share) as u64)
}

async fn flush(node: &Node) {
    let config = &node.services.config.flush;
    let memory = &node.services.memory;
    let disk = node.services.gate.room().disk();
    let mut flushed: HashMap<ReplicaId, Flushed> = HashMap::new();
    loop {
        next_tick(CHECK_INTERVAL).await;
        let stores = node.stores();
        flushed.retain(|id, _| stores.iter().any(|(replica, _)| replica.replica() == *id));
        let view = node.services.view.get();
        let writes_strings = view.is_some_and(|view| view.level >= level::LINE_STRINGS);
        for (_, store) in &stores {
            store.set_writes_strings(writes_strings || mutant!("line_strings_before_level"));
        }
        let mut records = 0;
        let mut disk_bytes = 0;
        for (replica, store) in stores {
            let _flushing = node.services.flushing.lock().await;
            let spare_bytes = memory.bytes().saturating_sub(memory.resident());
            store.set_sort_bytes(MIN_SORT_BYTES.max(spare_bytes / SPARE_PER_SORT_BYTE));
            let last = flushed.entry(replica.replica()).or_insert_with(Flushed::now);
            let max_bytes = if memory.is_tight() {
                MIN_HEAD_BYTES
            } else if last.is_staggered {
                node.flush_bytes()
            } else {
                first_flush_bytes(node, replica.id())
            };
            let max_log_bytes = config.log_bytes.0.min(disk.max_log_bytes());
            if last.purged_at.elapsed() >= config.interval || log_bytes(&replica) >= max_log_bytes {
                if replica.flush().await.is_ok() {
                    *last = Flushed::now();
                }
            } else if (store.stats().plain_head_bytes >= max_bytes || store.awaits_flush())
                && let Ok(_claim) = replica.claim_flush()
            {
                // A flush for any reason other than the head's size empties all heads at once. They are then in phase,
                // and have to be staggered again.
                last.is_staggered = !memory.is_tight() && !store.awaits_flush();
                // Flush without purging the log. Otherwise a follower that is away for a moment would need a snapshot.
                let store = store.clone();
                let flushed = flush_blocking(move || {
                    at_low_priority(|| store.flush())
                        .map(|_| None)
                        .map_err(std::io::Error::other)
                });
                purge_after_flush(replica.group(), flushed.await).await;
            }
            let stats = store.stats();
            records += stats.records;
            disk_bytes += stats.disk_bytes;
        }
        node.metrics.stored.set(records.cast_signed());
        node.metrics.disk_bytes.set(disk_bytes.cast_signed());
    }
}

async fn compact(node: &Node) {
    let stopping = CancellationToken::new();
    let _cancels_when_dropped = stopping.clone().drop_guard();
    let mut failed_at: HashMap<ReplicaId, Instant> = HashMap::new();
    loop {
        next_tick(CHECK_INTERVAL).await;
        failed_at.retain(|_, at| at.elapsed() < COMPACTION_BACKOFF);
        let block_bytes = max_group_bytes(node) / MIN_BLOCKS;
        for (replica, store) in node.stores() {
            let id = replica.replica();
            let group = replica.id();
            let stopping = stopping.clone();
            if failed_at.contains_key(&id) {
                continue;
            }
            store.set_max_block_bytes(block_bytes.min(MAX_BLOCK_BYTES));
            let room = node.services.gate.room().clone();
            let floor_bytes = room.disk().compaction_floor_bytes();
            let compacted = run_in_lane(Lane::Low, move || {
                // Stop the compaction if the disk gets too full, so that the journal can still be written.
                let has_filled_disk = Cell::new(false);
                let stop = || {
                    has_filled_disk.set(room.disk().has_less_than(floor_bytes));
                    has_filled_disk.get() || stopping.is_cancelled() || replica.is_closed()
                };
                match store.compact(&stop) {
                    Ok(false) if has_filled_disk.get() => Err("it needs more free disk space".to_owned()),
                    compacted => compacted.map_err(|error| error.to_string()),
                }
            });
            if let Ok(Err(error)) = compacted.await {
                tracing::error!(group, %error, "a compaction of {} has failed; it is tried again in a minute", node.records());
                node.metrics.compaction_failures.inc();
                failed_at.insert(id, Instant::now());
            }
        }
    }
}

async fn expire(node: &Node) {
    let mut aged_at = Instant::now();
    loop {
        next_tick(CHECK_INTERVAL).await;
        let checks_age = aged_at.elapsed() >= RETENTION_INTERVAL;
        if checks_age {
            aged_at = Instant::now();
        }
        for (replica, store) in node.stores().into_iter().filter(|(replica, _)| replica.leads()) {
            let mut cut = disk_limit::enforce(node, &replica, &store).await;
            if checks_age && cut.is_ok() {
                cut = cut_by_age(node, &replica, &store).await;
            }
            if let Err(error) = cut {
                tracing::debug!(group = replica.id(), %error, "expired {} are not deleted yet", node.records());
            }
        }
    }
}

async fn cut_by_age(node: &Node, replica: &Replica, store: &Store) -> Result<(), ApiError> {
    let view = node.services.view.known()?;
    let now_ms = node.services.gate.stamp()?;
    let clock = view.removal_clock(now_ms);
    // If the store's time is far ahead of the clock, set it back. Otherwise new records would get arrival times in the
    // future, and would be kept until then.
    if view.level >= level::REMOVAL_TIME
        && store.now_ms().saturating_sub(clock.arrival_ms()) > MAX_CLOCK_LAG_MS
    {
        node.propose(replica, &Command::SetBack).await?;
    }
    // Don't expire records in a restored cluster before it is resumed. The backup may have been restored precisely to
    // get records that have expired since.
    if view.is_quiet() {
        return Ok(());
    }
    let retention = |tenant: String| (view.limit(node.spec.retention, &tenant), Some(tenant));
    let mut retentions: Vec<_> = store.tenants().into_iter().map(retention).collect();
    let Some(longest_ms) = retentions.iter().map(|(ms, _)| *ms).max() else {
        return Ok(());
    };
    // The longest retention needs only one cut, which applies to all tenants. Each shorter retention gets a separate
    // cut for its tenant.
    retentions.retain(|(ms, _)| *ms < longest_ms);
    retentions.insert(0, (longest_ms, None));
    for (retention_ms, tenant) in retentions {
        let before_ms = clock.removal_ms().saturating_sub_unsigned(retention_ms);
        if let Some(through_index) = store.watermark_for_age(tenant.as_deref(), before_ms) {
            node.propose(
                replica,
                &Command::Watermark {
                    tenant,
                    through_index,
                },
            )
            .await?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_the_groups_of_a_node_nor_the_replicas_of_a_group_are_flushed_together() {
        let are_apart = |mut shares: Vec<f64>| {
            shares.sort_by(f64::total_cmp);
            let gap = 0.99 / shares.len() as f64;
            shares[0] > 0.0
                && shares
                    .windows(2)
                    .all(|pair| pair[1] - pair[0] > gap && pair[1] <= 1.0)
        };
        for (groups, nodes) in [(1, 1), (3, 3), (3, 5), (8, 3), (64, 7)] {
            let share = |group, node| first_share((group, groups), (node, nodes));
            assert!((0..nodes).all(|node| are_apart((0..groups).map(|group| share(group, node)).collect())));
            assert!((0..groups).all(|group| are_apart((0..nodes).map(|node| share(group, node)).collect())));
        }
    }
}
