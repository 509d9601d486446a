//! The report of which replicas a query has read.

use quorate_proto::v1;
use std::time::Duration;

/// The replicas that were read for the response, and the read level.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ReadReport {
    /// The read level that was achieved: `linearizable`, `bounded` or `local`. Empty if the server did not report it.
    pub level: &'static str,
    /// Every replica that was read. A shard can have several entries, for example when a read failed over.
    pub shards: Vec<ShardRead>,
}

/// A shard's replica that was read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShardRead {
    /// The shard.
    pub shard: u32,
    /// The node whose replica was read.
    pub node: u64,
    /// The applied log index before the read.
    pub applied_before: u64,
    /// The applied log index after the read.
    pub applied_after: u64,
    /// An upper bound on the staleness of the data. `None` for local reads, where it is unknown.
    pub staleness: Option<Duration>,
}

impl From<Option<v1::ReadReport>> for ReadReport {
    fn from(report: Option<v1::ReadReport>) -> Self {
        let Some(report) = report else {
            return Self::default();
        };
        let level = match report.level() {
            v1::ReadLevel::Unspecified => "",
            v1::ReadLevel::Linearizable => "linearizable",
            v1::ReadLevel::Bounded => "bounded",
            v1::ReadLevel::Local => "local",
        };
        let shard = |read: v1::ShardRead| ShardRead {
            shard: read.shard,
            node: read.node,
            applied_before: read.applied_before,
            applied_after: read.applied_after,
            staleness: read.staleness_ms.map(Duration::from_millis),
        };
        Self {
            level,
            shards: report.shards.into_iter().map(shard).collect(),
        }
    }
}
