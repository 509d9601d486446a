//! The properties and settings that a signal must provide to be stored in record groups.

use std::ops::RangeInclusive;

use quorate_api::limits::Limit;
use quorate_config::Config;
use quorate_raft_log::GroupId;
use quorate_records::Signal;
use quorate_runtime::QueueOptions;

/// The fixed properties of a signal's groups.
pub struct SignalSpec {
    /// The signal's columns, sort order and index keys.
    pub signal: &'static Signal,
    /// The word for one record in metric names, such as `span`.
    pub record: &'static str,
    /// The name of a group in messages, such as `span group`.
    pub group_name: &'static str,
    /// The ids of the signal's groups, which must be those of [record groups](quorate_cluster::meta::is_record_group).
    pub groups: RangeInclusive<GroupId>,
    /// The format level from which every node can hold replicas of these groups.
    pub level: u32,
    /// For how long a tenant's records are kept.
    pub retention: &'static Limit,
    /// The limit that says when records move to the archive. With `None`, they never do.
    pub local_retention: Option<&'static Limit>,
    /// The limit on the [units](crate::GroupSignal::rate_units) per second that a node accepts from a tenant.
    pub rate: &'static Limit,
    /// The configuration key of [`SignalConfig::max_disk_bytes`], for messages.
    pub disk_key: &'static str,
    /// Extracts the signal's settings from the node's configuration.
    pub config: fn(&Config) -> SignalConfig,
}

/// The settings of a signal on one node.
pub struct SignalConfig {
    /// The number of groups that the first write of the cluster creates.
    pub groups: u32,
    /// The disk space for the signal's replicas. With 0, the signal shares a part of the disk with the other signals.
    pub max_disk_bytes: u64,
    /// The queue of the requests of clients. Each tenant's own limit on concurrent requests applies in addition to
    /// these options.
    pub requests: QueueOptions,
    /// The queue of the reads of the node's replicas.
    pub replica_reads: QueueOptions,
    /// The queue of the reads that reach the archive.
    pub archive_reads: QueueOptions,
}
