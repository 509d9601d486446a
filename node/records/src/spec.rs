//! What a signal declares, so that it has record groups.

use std::ops::RangeInclusive;

use quorate_api::limits::Limit;
use quorate_config::Config;
use quorate_raft_log::GroupId;
use quorate_records::Signal;
use quorate_runtime::QueueOptions;

/// The fixed properties of a signal's groups.
pub struct SignalSpec {
    /// Its columns, order and index keys.
    pub signal: &'static Signal,
    /// What the names of metrics call one record: `span`.
    pub record: &'static str,
    /// What messages call a group: `span group`.
    pub group_name: &'static str,
    /// The ids of its groups, which must be those of [record groups](quorate_cluster::meta::is_record_group).
    pub groups: RangeInclusive<GroupId>,
    /// The format level from which every node can hold its replicas.
    pub level: u32,
    /// For how long a tenant's records are kept.
    pub retention: &'static Limit,
    /// When its records move to the archive. With `None`, they never do.
    pub local_retention: Option<&'static Limit>,
    /// How many [units](crate::GroupSignal::rate_units) a node accepts from a tenant in a second.
    pub rate: &'static Limit,
    /// The key of [`SignalConfig::max_disk_bytes`], for messages.
    pub disk_key: &'static str,
    /// Takes its settings from the node's configuration.
    pub config: fn(&Config) -> SignalConfig,
}

/// The settings of a signal on one node.
pub struct SignalConfig {
    /// The number of groups that the first write of the cluster creates.
    pub groups: u32,
    /// The disk space of its replicas. With 0, it shares a part of the disk with the other signals.
    pub max_disk_bytes: u64,
    /// The queue of the requests of clients. The tenants' own limits are added to it.
    pub requests: QueueOptions,
    /// The queue of the reads of the node's replicas.
    pub replica_reads: QueueOptions,
    /// The queue of those that reach the archive.
    pub archive_reads: QueueOptions,
}
