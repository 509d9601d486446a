//! The node's own metrics about the groups of a signal.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use quorate_metrics::Metrics;

use crate::spec::SignalSpec;

#[derive(Default)]
pub(crate) struct GroupMetrics {
    pub(crate) stored: Gauge,
    pub(crate) disk_bytes: Gauge,
    pub(crate) disk_limit_cuts: Counter,
    pub(crate) disk_limit_refusals: Counter,
    pub(crate) compaction_failures: Counter,
    pub(crate) read_failures: Counter,
}

impl GroupMetrics {
    pub(crate) fn new(spec: &SignalSpec, of_node: &Metrics) -> GroupMetrics {
        let record = spec.record;
        let records = spec.signal.records;
        let disk_key = spec.disk_key;
        let metrics = GroupMetrics::default();
        let gauges = [
            (
                format!("quorate_stored_{records}"),
                format!("Number of {records} in the replicas of this node"),
                &metrics.stored,
            ),
            (
                format!("quorate_{record}_disk_bytes"),
                format!("Size of the flushed {records} of this node"),
                &metrics.disk_bytes,
            ),
        ];
        let counters = [
            (
                format!("quorate_{record}_disk_limit_deletions"),
                format!("Times that this node deleted the oldest {records} because of {disk_key}"),
                &metrics.disk_limit_cuts,
            ),
            (
                format!("quorate_{record}_disk_limit_refusals"),
                format!("Times that this node refused {records} because of {disk_key}"),
                &metrics.disk_limit_refusals,
            ),
            (
                format!("quorate_{record}_compaction_failures"),
                format!("Compactions of {records} that have failed"),
                &metrics.compaction_failures,
            ),
            (
                format!("quorate_{record}_read_failures"),
                format!("Reads of {records} that met a damaged or unreadable file on this node"),
                &metrics.read_failures,
            ),
        ];
        of_node.register(|registry| {
            for (name, help, gauge) in gauges {
                registry.register(name, help, gauge.clone());
            }
            for (name, help, counter) in counters {
                registry.register(name, help, counter.clone());
            }
        });
        metrics
    }
}
