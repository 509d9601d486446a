//! The metrics of the node's groups, links and tenants, which are read at each scrape.

use std::fmt::{self, Debug};
use std::sync::Arc;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;

/// Provides the current metrics. It is called at every scrape, so it must be quick and must not block.
pub trait MetricSource: Send + Sync + Debug + 'static {
    /// The current values.
    fn metrics(&self) -> CoreMetrics;
}

/// Metrics of one node.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct CoreMetrics {
    /// Each group with a replica on this node.
    pub groups: Vec<GroupMetrics>,
    /// The link from this node to each other node.
    pub links: Vec<LinkMetrics>,
    /// The tenants that have a series limit. The `MetricSource` has to keep this list bounded.
    pub tenants: Vec<TenantMetrics>,
    /// How long the log writer's synced writes took, in seconds.
    pub log_sync: HistogramMetrics,
    /// The gauges of the whole node. Each has its full name including the unit, its help text and its value.
    pub gauges: Vec<(&'static str, &'static str, f64)>,
    /// The counters of the whole node. Each has its full name without `_total`, its help text and its value.
    pub counters: Vec<(&'static str, &'static str, u64)>,
    /// The counters of the whole node that have the label `reason`. Each has its full name without `_total`, its help
    /// text, and its value for each reason.
    pub by_reason: Vec<(&'static str, &'static str, Reasons)>,
}

/// The metrics of the link from this node to another node.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct LinkMetrics {
    /// The id of this node.
    pub from: u64,
    /// The other node's id.
    pub to: u64,
    /// Whether this node can connect directly. This is true for a slow link too.
    pub is_up: bool,
    /// Whether the link counts as slow, because its round-trip time is too long.
    pub is_slow: bool,
    /// Whether requests go through a third node.
    pub is_relayed: bool,
    /// The round trip, if it was measured.
    pub round_trip_seconds: Option<f64>,
    /// When the link last became up, slow or down, in seconds since the Unix epoch.
    pub changed_seconds: f64,
}

/// A tenant's series and their limit.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TenantMetrics {
    /// The tenant's name.
    pub tenant: String,
    /// The tenant's series that count towards the limit, on the shards that this node leads.
    pub active_series: u64,
    /// The tenant's limit in the whole cluster, or 0 if it has none.
    pub max_series: u64,
}

/// The values of a counter by reason.
pub type Reasons = Vec<(&'static str, u64)>;

/// A snapshot of a histogram that is kept outside the metrics registry.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct HistogramMetrics {
    /// The upper bound of each bucket, and its own count of observations, which is not cumulative. The last bound is
    /// infinite.
    pub buckets: Vec<(f64, u64)>,
    /// Sum of all observations.
    pub sum: f64,
}

/// Metrics of one group's replica on this node.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct GroupMetrics {
    /// The group's id. 0 is the meta group, and shards are numbered from 1.
    pub group: u32,
    /// Raft term.
    pub term: u64,
    /// Node that leads, if one is known.
    pub leader_node: Option<u64>,
    /// Whether this replica leads.
    pub leads: bool,
    /// Whether the replica has had no contact with a majority of the group for too long.
    pub quorum_lost: bool,
    /// Newest entry in the log.
    pub last_log_index: u64,
    /// Newest entry known to be committed.
    pub committed_index: u64,
    /// Newest entry applied.
    pub applied_index: u64,
    /// The newest entry that is flushed, so that storage no longer needs the log for it.
    pub flushed_index: u64,
    /// The newest entry that has been purged from the log.
    pub purged_index: u64,
    /// Series that are not retired.
    pub series: u64,
    /// The series that count towards `max_series_per_shard`.
    pub active_series: u64,
    /// Memory of samples that aren't flushed, in bytes.
    pub head_bytes: u64,
    /// The number of generations (blocks). A full read has to go through all of them.
    pub generations: u64,
    /// Samples in storage.
    pub stored_samples: u64,
    /// The bytes that the stored samples take before block compression.
    pub stored_bytes: u64,
    /// The number of proposals that wait to be batched.
    pub queue_depth: u64,
}

/// Adapts a [`MetricSource`] to the registry.
#[derive(Debug)]
pub(super) struct MetricCollector(pub(super) Arc<dyn MetricSource>);

type GroupGauge = (&'static str, &'static str, fn(&GroupMetrics) -> Option<u64>);

const GROUP_GAUGES: [GroupGauge; 16] = [
    (
        "quorate_group_term",
        "Current Raft term of the local replica",
        |group| Some(group.term),
    ),
    (
        "quorate_group_leader_node",
        "Node that leads the group; absent while it is unknown or the group has no quorum",
        |group| group.leader_node,
    ),
    ("quorate_group_leads", "1 if this node leads the group", |group| {
        Some(u64::from(group.leads))
    }),
    (
        "quorate_group_quorum_lost",
        "1 while the group has had no reachable majority for raft.quorum_timeout",
        |group| Some(u64::from(group.quorum_lost)),
    ),
    (
        "quorate_group_last_log_index",
        "Index of the last entry in the local Raft log",
        |group| Some(group.last_log_index),
    ),
    (
        "quorate_group_committed_index",
        "Index of the last entry that the local replica knows to be committed",
        |group| Some(group.committed_index),
    ),
    (
        "quorate_group_applied_index",
        "Index of the last entry that the local replica has applied",
        |group| Some(group.applied_index),
    ),
    (
        "quorate_group_flushed_index",
        "Index of the last entry that the local replica has flushed to storage",
        |group| Some(group.flushed_index),
    ),
    (
        "quorate_group_purged_index",
        "Index of the last entry that was purged from the local Raft log",
        |group| Some(group.purged_index),
    ),
    (
        "quorate_group_series",
        "Series of the shard that retention has not removed yet",
        |group| Some(group.series),
    ),
    (
        "quorate_group_active_series",
        "Active series of the shard, which count towards max_series_per_shard",
        |group| Some(group.active_series),
    ),
    (
        "quorate_group_head_bytes",
        "Memory of unflushed samples",
        |group| Some(group.head_bytes),
    ),
    (
        "quorate_group_generations",
        "Generations (sets of flushed samples) of the shard; compaction reduces their number",
        |group| Some(group.generations),
    ),
    (
        "quorate_group_stored_samples",
        "Flushed samples of the shard",
        |group| Some(group.stored_samples),
    ),
    (
        "quorate_group_stored_bytes",
        "Size of the shard's flushed samples, before RocksDB's block compression",
        |group| Some(group.stored_bytes),
    ),
    (
        "quorate_group_queue_depth",
        "Writes that wait at the shard's leader to be batched",
        |group| Some(group.queue_depth),
    ),
];

type TenantGauge = (&'static str, &'static str, fn(&TenantMetrics) -> Option<u64>);

const TENANT_GAUGES: [TenantGauge; 2] = [
    (
        "quorate_tenant_active_series",
        "Active series of a tenant, which count towards its max_series, on the shards that this node leads",
        |tenant| Some(tenant.active_series),
    ),
    (
        "quorate_tenant_max_series",
        "A tenant's max_series in the whole cluster",
        |tenant| Some(tenant.max_series).filter(|series| *series > 0),
    ),
];

type LinkGauge = (&'static str, &'static str, fn(&LinkMetrics) -> Option<f64>);

const LINK_GAUGES: [LinkGauge; 5] = [
    (
        "quorate_link_up",
        "1 if this node can connect directly to the other node",
        |link| Some(link.is_up.into()),
    ),
    (
        "quorate_link_slow",
        "1 while the round trip is above 200 ms, or far above what is usual for this link",
        |link| Some(link.is_slow.into()),
    ),
    (
        "quorate_link_relayed",
        "1 while this node sends its requests to the other node through a third one",
        |link| Some(link.is_relayed.into()),
    ),
    (
        "quorate_link_round_trip_seconds",
        "Round trip of probes to the other node, without the time that busy nodes waited for a CPU; absent while this node can't connect directly",
        |link| link.round_trip_seconds.filter(|_| link.is_up),
    ),
    (
        "quorate_link_last_change_timestamp_seconds",
        "When the link last became up, slow or down",
        |link| Some(link.changed_seconds),
    ),
];

impl Collector for MetricCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let metrics = self.0.metrics();
        for (name, help, read) in GROUP_GAUGES {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for group in &metrics.groups {
                let Some(value) = read(group) else { continue };
                let labels = [("group", group.group)];
                ConstGauge::<u64>::new(value).encode(family.encode_family(&labels)?)?;
            }
        }
        for (name, help, read) in LINK_GAUGES {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for link in &metrics.links {
                let Some(value) = read(link) else { continue };
                let labels = [("from", link.from), ("to", link.to)];
                ConstGauge::<f64>::new(value).encode(family.encode_family(&labels)?)?;
            }
        }
        for (name, help, read) in TENANT_GAUGES {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for tenant in &metrics.tenants {
                let Some(value) = read(tenant) else { continue };
                let labels = [("tenant", tenant.tenant.as_str())];
                ConstGauge::<u64>::new(value).encode(family.encode_family(&labels)?)?;
            }
        }
        for (name, help, value) in &metrics.gauges {
            let gauge = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            ConstGauge::<f64>::new(*value).encode(gauge)?;
        }
        for (name, help, value) in &metrics.counters {
            let counter = encoder.encode_descriptor(name, help, None, MetricType::Counter)?;
            ConstCounter::<u64>::new(*value).encode(counter)?;
        }
        for (name, help, reasons) in &metrics.by_reason {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Counter)?;
            for (reason, value) in reasons {
                let labels = [("reason", *reason)];
                ConstCounter::<u64>::new(*value).encode(family.encode_family(&labels)?)?;
            }
        }
        let sync = &metrics.log_sync;
        if sync.buckets.is_empty() {
            return Ok(());
        }
        let help = "Duration of synced writes to the Raft log";
        let mut encoder =
            encoder.encode_descriptor("quorate_log_sync_seconds", help, None, MetricType::Histogram)?;
        let count = sync.buckets.iter().map(|(_, count)| count).sum();
        encoder.encode_histogram::<NoLabelSet>(sync.sum, count, &sync.buckets, None)
    }
}

#[cfg(test)]
mod tests {
    use super::super::Metrics;
    use super::*;
    use quorate_config::Config;

    #[derive(Debug)]
    struct Source;

    impl MetricSource for Source {
        fn metrics(&self) -> CoreMetrics {
            let led = GroupMetrics {
                group: 3,
                term: 7,
                leader_node: Some(2),
                applied_index: 40,
                ..Default::default()
            };
            CoreMetrics {
                groups: vec![GroupMetrics::default(), led],
                links: vec![LinkMetrics {
                    from: 1,
                    to: 2,
                    is_relayed: true,
                    round_trip_seconds: Some(0.5),
                    changed_seconds: 60.0,
                    ..LinkMetrics::default()
                }],
                tenants: Vec::new(),
                log_sync: HistogramMetrics {
                    buckets: vec![(0.001, 2), (f64::INFINITY, 1)],
                    sum: 0.5,
                },
                gauges: vec![(
                    "quorate_log_queue_bytes",
                    "Bytes waiting for the log writer",
                    12.0,
                )],
                counters: vec![("quorate_log_syncs", "Synced writes", 3)],
                by_reason: vec![("quorate_drops", "What was dropped", vec![("late", 4)])],
            }
        }
    }

    #[test]
    fn groups_and_histograms_are_rendered() {
        let metrics = Metrics::new(&Config::default());
        metrics.collect_from(Arc::new(Source));
        let text = metrics.render().unwrap();
        for line in [
            "quorate_group_term{group=\"3\"} 7",
            "quorate_group_leader_node{group=\"3\"} 2",
            "quorate_group_applied_index{group=\"0\"} 0",
            "quorate_link_up{from=\"1\",to=\"2\"} 0.0",
            "quorate_link_relayed{from=\"1\",to=\"2\"} 1.0",
            "quorate_link_last_change_timestamp_seconds{from=\"1\",to=\"2\"} 60.0",
            "quorate_log_queue_bytes 12.0",
            "quorate_log_syncs_total 3",
            "quorate_drops_total{reason=\"late\"} 4",
            "quorate_log_sync_seconds_bucket{le=\"0.001\"} 2",
            "quorate_log_sync_seconds_bucket{le=\"+Inf\"} 3",
            "quorate_log_sync_seconds_count 3",
            "quorate_log_sync_seconds_sum 0.5",
        ] {
            assert!(text.lines().any(|found| found == line), "{line}\n{text}");
        }
        assert!(!text.contains("quorate_link_round_trip_seconds{"));
        assert!(!text.contains("quorate_group_leader_node{group=\"0\"}"));
    }
}
