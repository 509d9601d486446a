//! The metrics of the archive. They are collected at a scrape, and only while the cluster uses the archive.

use std::fmt;
use std::sync::{Arc, Weak};

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use quorate_archive::ArchiveUsage;
use quorate_config::local_retention::LocalRetention;

use crate::archive::ArchiveState;
use crate::archive_status;
use crate::documents::Document as _;
use crate::node::Node;

/// The name of a gauge, its help text, and a function that returns its value for a replica.
type ReplicaGauge = (&'static str, &'static str, fn(&ArchiveUsage) -> u64);

/// The gauges for each replica. They have the label `group`, so that a query can count one replica of each group.
const OF_REPLICAS: [ReplicaGauge; 4] = [
    (
        "quorate_archive_local_bytes",
        "Bytes of a replica's flushed data on this node's disk",
        |usage| usage.local_bytes,
    ),
    (
        "quorate_archive_stored_bytes",
        "Bytes of a group's data in the archive",
        |usage| usage.archived_bytes,
    ),
    (
        "quorate_archive_overdue_seconds",
        "For how long the oldest local data of a replica has been due for the archive",
        |usage| usage.overdue_ms / 1_000,
    ),
    (
        "quorate_archive_pending_deletions",
        "Deletions of a group whose data stays in the archive until a backup rewrites it",
        |usage| usage.pending_deletions,
    ),
];

/// Collects the metrics of the archive. The reference is weak because the node holds the registry, which holds this
/// collector.
#[derive(Debug)]
pub(crate) struct ArchiveMetrics(pub(crate) Weak<Node>);

impl Collector for ArchiveMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        // `is_used` fails while the node is starting, and the metrics are left out until then.
        let is_used = |node: &Arc<Node>| archive_status::is_used(node).unwrap_or(false);
        let Some(node) = self.0.upgrade().filter(is_used) else {
            return Ok(());
        };
        encode_replicas(&node, &mut encoder)?;
        encode_node(&node, &mut encoder)
    }
}

fn encode_replicas(node: &Node, encoder: &mut DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
    let replicas = node.services.replicas.all().into_iter();
    let usages = Vec::from_iter(replicas.filter_map(|replica| {
        let signal = LocalRetention::named(replica.spec().local_retention?.name)?.signal;
        let usage = replica
            .archivable()?
            .usage(node.archived_before_ms(replica.spec()));
        Some((signal, replica.id().to_string(), usage))
    }));
    if usages.is_empty() {
        return Ok(());
    }
    for (name, help, read) in OF_REPLICAS {
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (signal, group, usage) in &usages {
            let labels = [("signal", *signal), ("group", group.as_str())];
            ConstGauge::new(read(usage)).encode(family.encode_family(&labels)?)?;
        }
    }
    Ok(())
}

fn encode_node(node: &Node, encoder: &mut DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
    let reads = archive_status::reads(node);
    // A read error is ignored here, because the status of backups already reports it.
    let state = ArchiveState::read(&node.context.documents.local()).unwrap_or(None);
    let gauges = [
        (
            "quorate_archive_lost_items",
            "Archived items of which a backup has found an object missing or damaged",
            state.map_or(0, |state| state.lost.len() as u64),
        ),
        (
            "quorate_archive_cache_bytes",
            "Size of this node's disk cache of the archive",
            reads.cache_bytes,
        ),
        (
            "quorate_archive_cache_capacity_bytes",
            "The most that this cache may hold now, which store.cache_bytes and the free disk space limit",
            reads.cache_capacity_bytes,
        ),
    ];
    let counters = [
        (
            "quorate_archive_requests",
            "Requests of this node to the store for archived data, without their retries",
            reads.requests,
        ),
        (
            "quorate_archive_failed_requests",
            "Requests for archived data that have failed or got no response",
            reads.failed_requests,
        ),
        (
            "quorate_archive_lost_reads",
            "Requests for archived data that met a missing or damaged object",
            reads.lost_reads,
        ),
        (
            "quorate_archive_read_bytes",
            "Bytes of archived data that the store has sent to this node",
            reads.read_bytes,
        ),
        (
            "quorate_archive_cache_hits",
            "Frames of archived data that were read from the cache",
            reads.cache_hits,
        ),
        (
            "quorate_archive_cache_misses",
            "Frames of archived data that were read from the store",
            reads.cache_misses,
        ),
    ];
    for (name, help, value) in gauges {
        ConstGauge::new(value).encode(encoder.encode_descriptor(name, help, None, MetricType::Gauge)?)?;
    }
    for (name, help, value) in counters {
        ConstCounter::new(value).encode(encoder.encode_descriptor(
            name,
            help,
            None,
            MetricType::Counter,
        )?)?;
    }
    Ok(())
}
