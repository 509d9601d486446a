//! The node's own metrics for `/metrics`.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Weak};

use quorate_api::USAGE_TENANT;
use quorate_api::limits::MAX_SERIES;
use quorate_cluster::LinkState;
use quorate_cluster::meta::SHARD_GROUPS;
use quorate_metrics::{
    CoreMetrics, GroupMetrics, HistogramMetrics, LinkMetrics, MetricSource, Reasons, TenantMetrics,
};
use quorate_raft_log::{TransferStats, WriterStats};
use quorate_replica::Group;
use quorate_runtime::{Clock as _, SystemClock};
use quorate_sorting::Order as _;
use quorate_storage::{ExemplarAndMetadataCounts, ShardStats, Urgency};
use quorate_write::InvalidExtras;

use super::running::Node;

/// The maximum number of tenants with a series limit that get metrics. Those closest to their limit are chosen.
const MAX_TENANTS: usize = 100;
/// The maximum number of tenants without a series limit that get metrics. The largest tenants are chosen, so that the
/// metrics show who has filled a node.
const MAX_UNLIMITED_TENANTS: usize = 20;

/// Reads the metrics of a node. Once the node has been dropped, they are empty.
pub(super) struct NodeMetrics(Weak<Node>);

impl NodeMetrics {
    /// Creates a source of metrics that doesn't keep the node alive.
    pub(super) fn new(node: &Arc<Node>) -> NodeMetrics {
        NodeMetrics(Arc::downgrade(node))
    }
}

impl fmt::Debug for NodeMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NodeMetrics")
    }
}

impl MetricSource for NodeMetrics {
    fn metrics(&self) -> CoreMetrics {
        let Some(node) = self.0.upgrade() else {
            return CoreMetrics::default();
        };
        let mut reads = 0;
        let mut retired_series = 0;
        let mut tombstones = 0;
        let mut rewrite_bytes = 0;
        let mut extras = ExtraMetrics::default();
        let mut groups = vec![group_metrics(&node, &node.groups.meta.group)];
        for replica in node.groups.shards.all() {
            let stats = replica.storage().stats();
            let mut metrics = group_metrics(&node, replica.group());
            metrics.flushed_index = replica.storage().durable().position.map_or(0, |p| p.index);
            metrics.series = stats.series;
            metrics.active_series = stats.active_series;
            metrics.head_bytes = stats.head_bytes;
            metrics.generations = stats.generations;
            metrics.stored_samples = stats.flushed_samples;
            metrics.stored_bytes = stats.flushed_bytes;
            metrics.queue_depth = node.paths.batchers.depth(replica.id()) as u64;
            reads += replica.reads();
            retired_series += stats.retired_series;
            tombstones += stats.tombstones;
            rewrite_bytes += replica.storage().rewrites(Urgency::Background).bytes;
            extras.add(&stats);
            groups.push(metrics);
        }
        let mut others = node.groups.replicas.all();
        others.retain(|replica| replica.id() > *SHARD_GROUPS.end());
        groups.extend(others.iter().map(|replica| group_metrics(&node, replica.group())));
        let log = node.groups.log.stats();
        let buckets = log.sync.buckets.iter().map(|&(bound_us, count)| {
            let bound = if bound_us == u64::MAX {
                f64::INFINITY
            } else {
                bound_us as f64 / 1e6
            };
            (bound, count)
        });
        CoreMetrics {
            groups,
            links: own_links(&node),
            tenants: reported_tenants(&node),
            log_sync: HistogramMetrics {
                buckets: buckets.collect(),
                sum: log.sync.sum_us as f64 / 1e6,
            },
            gauges: gauges(&node, &log)
                .into_iter()
                .chain(extras.gauges())
                .chain(node.maintenance.planner.gauges())
                .chain(node.maintenance.scrubber.gauges())
                .chain(rewrite_gauges(tombstones, rewrite_bytes))
                .collect(),
            counters: log_counters(&log)
                .into_iter()
                .chain(snapshot_counters(node.groups.log.transfer_stats()))
                .chain([
                    (
                        "quorate_replica_reads",
                        "Series selections that the replicas on this node served, for queries of any node",
                        reads,
                    ),
                    (
                        "quorate_erased_replicas",
                        "Replicas that left this node and were erased from its disk",
                        node.groups.replicas.erased(),
                    ),
                    (
                        "quorate_retired_series",
                        "Series that were removed from the replicas on this node because their last sample expired",
                        retired_series,
                    ),
                    (
                        "quorate_start_timestamps_dropped",
                        "Start timestamps in requests to this node that were rejected, for the same reasons as samples",
                        node.paths.write.dropped_starts(),
                    ),
                ])
                .chain(node.maintenance.compaction.counters())
                .chain(node.maintenance.scrubber.counters())
                .chain(extras.counters())
                .collect(),
            by_reason: extras.dropped(node.paths.write.invalid_extras()).into(),
        }
    }
}

fn rewrite_gauges(tombstones: u64, bytes: u64) -> [(&'static str, &'static str, f64); 2] {
    [
        (
            "quorate_tombstones",
            "Deletions whose samples may still be on this node's disk, counted for each shard",
            tombstones as f64,
        ),
        (
            "quorate_compaction_pending_bytes",
            "Bytes of stored samples that wait to be rewritten without deleted and expired ones",
            bytes as f64,
        ),
    ]
}

fn own_links(node: &Node) -> Vec<LinkMetrics> {
    let peers = &node.groups.peers;
    let now_seconds = SystemClock.now_ms() as f64 / 1e3;
    let own = peers.links().into_iter().filter(|link| link.from == peers.own());
    own.map(|link| LinkMetrics {
        from: link.from,
        to: link.to,
        is_up: link.state != LinkState::Down && !link.refuses_connections,
        is_slow: link.state == LinkState::Slow,
        is_relayed: link.relay.is_some(),
        round_trip_seconds: link.round_trip.map(|time| time.as_secs_f64()),
        // Round down to whole seconds, so that the value stays the same from one scrape to the next.
        changed_seconds: (now_seconds - link.age.as_secs_f64()).floor(),
    })
    .collect()
}

fn reported_tenants(node: &Node) -> Vec<TenantMetrics> {
    let Some(view) = node.groups.view.get() else {
        return Vec::new();
    };
    let known = view.tenants.with_limits().chain(view.tenants.with_quotas());
    let mut series: BTreeMap<String, u64> = known.map(|tenant| (tenant.to_owned(), 0)).collect();
    for replica in node.groups.shards.all().iter().filter(|replica| replica.leads()) {
        replica.storage().for_each_tenant(|tenant, count| {
            *series.entry(tenant.to_owned()).or_default() += count;
        });
    }
    series.remove(USAGE_TENANT);
    let tenants = series.into_iter().map(|(tenant, active_series)| TenantMetrics {
        max_series: view.limit(&MAX_SERIES, &tenant),
        tenant,
        active_series,
    });
    let (mut limited, mut unlimited): (Vec<_>, Vec<_>) = tenants.partition(|tenant| tenant.max_series > 0);
    limited.order_by_key(|tenant| Reverse(tenant.active_series.saturating_mul(1_000) / tenant.max_series));
    limited.truncate(MAX_TENANTS);
    unlimited.retain(|tenant| tenant.active_series > 0);
    unlimited.order_by_key(|tenant| Reverse(tenant.active_series));
    unlimited.truncate(MAX_UNLIMITED_TENANTS);
    [limited, unlimited].concat()
}

fn gauges(node: &Node, log: &WriterStats) -> [(&'static str, &'static str, f64); 14] {
    let max_series = node
        .groups
        .view
        .get()
        .map(|view| view.limits.max_series_per_shard);
    [
        (
            "quorate_max_series_per_shard",
            "The cluster's limit of active series on one shard",
            max_series.map_or(f64::NAN, |series| series as f64),
        ),
        (
            "quorate_log_journal_bytes",
            "Size of the journal, including entries that are purged but not yet removed",
            node.groups.journal.bytes() as f64,
        ),
        (
            "quorate_format_level",
            "Format level of the cluster, which rises when an upgrade is finalized",
            node.groups.view.get().map_or(0, |view| view.level).into(),
        ),
        (
            "quorate_memory_budget_bytes",
            "Resident memory above which the node has no room for writes",
            node.groups.memory.bytes() as f64,
        ),
        (
            "quorate_memory_shedding",
            "1 while the node has no room for writes, because the memory budget is used up",
            f64::from(u8::from(node.groups.memory.sheds())),
        ),
        (
            "quorate_memory_tight",
            "1 while the node has no room for spans and log lines, because most of the memory budget is used",
            f64::from(u8::from(node.groups.memory.is_tight())),
        ),
        (
            "quorate_log_queued_operations",
            "Operations waiting for the log writer",
            log.queued_operations as f64,
        ),
        (
            "quorate_log_queued_bytes",
            "Bytes waiting for the log writer",
            log.queued_bytes as f64,
        ),
        (
            "quorate_cached_series",
            "Series whose ids this node has cached for writes",
            node.paths.write.cached_series() as f64,
        ),
        (
            "quorate_clock_skew_seconds",
            "How far this node's clock is ahead of the cluster's median",
            node.groups.gate.skew_ms() as f64 / 1e3,
        ),
        (
            "quorate_removal_delay_seconds",
            "How far the removal of expired data is held behind the clock, after a jump of the clock or a downtime",
            (node.groups.view.removal_clock(SystemClock.now_ms()).delay_ms() / 1_000) as f64,
        ),
        (
            "quorate_disk_stalled",
            "1 while a write or sync of the Raft log is stalled",
            f64::from(u8::from(log.stalled)),
        ),
        (
            "quorate_disk_headroom_bytes",
            "Free disk space beyond the reserve; at 0 the node has no room for writes",
            node.groups
                .gate
                .room()
                .disk()
                .headroom_bytes()
                .map_or(f64::NAN, |bytes| bytes as f64),
        ),
        (
            "quorate_disk_reserve_reached",
            "1 while free disk space is below the reserve",
            f64::from(u8::from(node.groups.gate.room().disk().is_below_reserve())),
        ),
    ]
}

fn log_counters(log: &WriterStats) -> [(&'static str, &'static str, u64); 4] {
    [
        (
            "quorate_log_batches",
            "Batches that the log writer wrote",
            log.batches,
        ),
        (
            "quorate_log_operations",
            "Operations that the log writer wrote",
            log.operations,
        ),
        (
            "quorate_log_bytes",
            "Bytes of entries that the log writer wrote",
            log.bytes,
        ),
        (
            "quorate_disk_stalls",
            "Times that a write or sync of the Raft log stalled",
            log.stalls,
        ),
    ]
}

fn snapshot_counters(stats: TransferStats) -> [(&'static str, &'static str, u64); 5] {
    [
        (
            "quorate_snapshot_sent_bytes",
            "Bytes of shards' snapshots that this node sent",
            stats.sent_bytes,
        ),
        (
            "quorate_snapshot_skipped_bytes",
            "Bytes of shards' snapshots that this node didn't send, because the receiver had kept them from an earlier attempt",
            stats.skipped_bytes,
        ),
        (
            "quorate_snapshot_received_bytes",
            "Bytes of shards' snapshots that this node received",
            stats.received_bytes,
        ),
        (
            "quorate_snapshots_deferred",
            "Attempts to send this node a snapshot that had to wait for other snapshots",
            stats.deferred,
        ),
        (
            "quorate_snapshots_refused",
            "Attempts to send this node a snapshot that it refused or broke off for lack of disk space",
            stats.refused,
        ),
    ]
}

/// The counts of exemplars and metadata, summed over all replicas of this node.
#[derive(Default)]
struct ExtraMetrics {
    exemplars: u64,
    metadata: u64,
    counts: ExemplarAndMetadataCounts,
}

impl ExtraMetrics {
    fn add(&mut self, stats: &ShardStats) {
        self.exemplars += stats.exemplars;
        self.metadata += stats.metadata;
        self.counts += stats.exemplars_and_metadata;
    }

    fn gauges(&self) -> [(&'static str, &'static str, f64); 2] {
        [
            (
                "quorate_exemplars",
                "Exemplars that the replicas of this node keep",
                self.exemplars as f64,
            ),
            (
                "quorate_metadata_families",
                "Metric families whose metadata the replicas of this node keep",
                self.metadata as f64,
            ),
        ]
    }

    fn counters(&self) -> [(&'static str, &'static str, u64); 2] {
        [
            (
                "quorate_exemplars_stored",
                "Exemplars that the replicas on this node stored",
                self.counts.exemplars,
            ),
            (
                "quorate_metadata_stored",
                "Metadata updates of metric families that the replicas on this node stored",
                self.counts.metadata,
            ),
        ]
    }

    fn dropped(&self, invalid: InvalidExtras) -> [(&'static str, &'static str, Reasons); 2] {
        let counts = &self.counts;
        [
            (
                "quorate_exemplars_dropped",
                "Exemplars that were dropped, by reason; invalid ones count on the receiving node, others on each replica",
                vec![
                    ("duplicate", counts.duplicate_exemplars),
                    ("out_of_order", counts.out_of_order_exemplars),
                    ("out_of_bounds", counts.out_of_bounds_exemplars),
                    ("no_series", counts.orphaned_exemplars),
                    ("disabled", counts.disabled_exemplars),
                    ("invalid", invalid.exemplars),
                ],
            ),
            (
                "quorate_metadata_dropped",
                "Metadata updates that were dropped, by reason: invalid, or limit for max_metadata_per_shard",
                vec![("limit", counts.dropped_metadata), ("invalid", invalid.metadata)],
            ),
        ]
    }
}

fn group_metrics(node: &Node, group: &Group) -> GroupMetrics {
    let status = group.status();
    // Report no leader if the quorum is lost. Raft itself keeps naming the last leader in that case.
    let leader = status.leader.filter(|_| group.quorum_lost().is_none());
    let leader_node = leader.and_then(|leader| {
        let known = node.groups.view.get()?.node_of(group.group(), leader);
        known.or((leader == group.replica()).then(|| node.groups.peers.own()))
    });
    GroupMetrics {
        group: group.group(),
        term: status.term,
        leader_node,
        leads: leader == Some(group.replica()),
        last_log_index: status.last_log.unwrap_or(0),
        committed_index: status.committed.map_or(0, |p| p.index),
        // Only the node's active replica reports a lost quorum. A replica that is joining or has left may have no
        // contact with a leader although its group works.
        quorum_lost: group.quorum_lost().is_some() && node.groups.replicas.get(group.group()).is_some(),
        applied_index: status.applied.map_or(0, |p| p.index),
        purged_index: status.purged.map_or(0, |p| p.index),
        flushed_index: status.snapshot.map_or(0, |p| p.index),
        ..GroupMetrics::default()
    }
}
