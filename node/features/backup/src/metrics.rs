//! The metrics of backups. The gauges are the same on all nodes, so an alert doesn't depend on which node leads.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use quorate_metrics::Metrics;
use quorate_proto::v1::BackupStatus;

#[derive(Default)]
pub(crate) struct BackupMetrics {
    interval: Gauge,
    last_success: Gauge,
    failing: Gauge,
    stopped: Gauge,
    size: Gauge,
    quiet: Gauge,
    pub(crate) uploaded: Counter,
    pub(crate) repaired: Counter,
}

impl BackupMetrics {
    pub(crate) fn new(of_node: &Metrics) -> BackupMetrics {
        let metrics = BackupMetrics::default();
        let gauges = [
            (
                "quorate_backup_interval_seconds",
                "Time between scheduled backups; 0 if there are none",
                &metrics.interval,
            ),
            (
                "quorate_backup_last_success_timestamp_seconds",
                "Unix time at which the newest backup in the store began; 0 if there is none",
                &metrics.last_success,
            ),
            (
                "quorate_backup_failing",
                "1 if the last attempt to make a backup has failed",
                &metrics.failing,
            ),
            (
                "quorate_backup_stopped",
                "1 if this node doesn't continue the cluster's backups, and they were not disabled",
                &metrics.stopped,
            ),
            (
                "quorate_backup_size_bytes",
                "Size of all objects of the newest backup",
                &metrics.size,
            ),
            (
                "quorate_cluster_quiet",
                "1 if the cluster was restored and has not been resumed",
                &metrics.quiet,
            ),
        ];
        let counters = [
            (
                "quorate_backup_uploaded_bytes",
                "Bytes of backups that this node has uploaded",
                &metrics.uploaded,
            ),
            (
                "quorate_backup_repaired_objects",
                "Objects of backups that this node found missing or damaged, and uploaded again",
                &metrics.repaired,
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

    pub(crate) fn show(&self, status: &BackupStatus) {
        let newest = status.newest.as_ref();
        self.interval.set((status.interval_ms / 1_000).cast_signed());
        self.last_success
            .set(newest.map_or(0, |newest| newest.started_ms / 1_000));
        self.size
            .set(newest.map_or(0, |newest| newest.bytes.cast_signed()));
        self.failing.set(status.failed.is_some().into());
        self.stopped.set((!status.stopped.is_empty()).into());
        self.quiet.set(status.quiet.is_some().into());
    }
}
