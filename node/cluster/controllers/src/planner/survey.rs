//! What the nodes report: their replicas, their free space, and which other nodes they can't reach.

use std::collections::BTreeMap;

use quorate_cluster::meta::{GroupInfo, ReplicaInfo};
use quorate_proto::internal::{ReplicaUsage, Stall, UsageResponse};

/// The maximum number of entries by which a replica may lag behind the voters and still count as caught up.
const MAX_LAG_ENTRIES: u64 = 5_000;

/// The reports of the nodes that responded, keyed by node id.
#[derive(Debug, Clone, Default)]
pub(super) struct Survey(pub BTreeMap<u64, UsageResponse>);

impl Survey {
    pub(super) fn is_up(&self, node: u64) -> bool {
        self.0.contains_key(&node)
    }

    pub(super) fn free_bytes(&self, node: u64) -> Option<u64> {
        self.0.get(&node)?.free_bytes
    }

    /// Returns the usage that the node of `replica` reports for it, or zeros if it reports nothing.
    pub(super) fn usage(&self, replica: ReplicaInfo) -> ReplicaUsage {
        let report = self.0.get(&replica.node);
        let usage = report.and_then(|report| report.replicas.get(&replica.replica));
        usage.copied().unwrap_or_default()
    }

    /// Returns the highest value of `figure` among the voters of a group. All voters are considered because one of them
    /// may be behind or down.
    pub(super) fn highest(&self, group: &GroupInfo, figure: impl Fn(ReplicaUsage) -> u64) -> u64 {
        let voters = group.replicas.iter().chain(group.leaving());
        voters.map(|&voter| figure(self.usage(voter))).max().unwrap_or(0)
    }

    /// The size of one replica of a group.
    pub(super) fn bytes(&self, group: &GroupInfo) -> u64 {
        self.highest(group, |usage| usage.bytes)
    }

    /// Whether the group's data is still being copied to `replica`.
    pub(super) fn is_copying(&self, group: &GroupInfo, replica: ReplicaInfo) -> bool {
        let applied = self.usage(replica).applied_index;
        let newest = self.highest(group, |usage| usage.applied_index);
        applied == 0 || newest.saturating_sub(applied) > MAX_LAG_ENTRIES
    }

    /// Returns the copies that the leader of the meta group considers stalled or has given up recently.
    pub(super) fn stalls(&self) -> impl Iterator<Item = &Stall> {
        self.0.values().flat_map(|report| &report.stalls)
    }

    /// Returns how long each voter of the meta group has been unable to reach `node`, longest first. Voters that reach
    /// it are left out.
    pub(super) fn absences_ms(&self, meta: &GroupInfo, node: u64) -> Vec<u64> {
        let reports = meta.replicas.iter().filter_map(|voter| self.0.get(&voter.node));
        let absences = reports.filter_map(|report| report.absent_ms.get(&node).copied());
        let mut absences: Vec<u64> = absences.collect();
        absences.sort_unstable_by(|a, b| b.cmp(a));
        absences
    }

    /// Returns how long the leader of the meta group has led. If a former leader still claims to lead, the shorter of
    /// the two times is returned.
    pub(super) fn leading_ms(&self) -> Option<u64> {
        self.0.values().filter_map(|report| report.leading_ms).min()
    }
}
