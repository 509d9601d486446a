//! What `/metrics` shows of cleaning.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

#[derive(Debug, Default)]
pub(crate) struct Metrics {
    pub cache_bytes: Gauge,
    pub cache_misses: Counter,
    pub dropped: Counter,
    pub dropped_lines: Counter,
    pub redacted_lines: Counter,
    pub deduplicated: Counter,
    pub takeovers: Counter,
    pub deferred: Counter,
    pub late: Counter,
    pub windows: Counter,
    pub incomplete: Counter,
    pub retries: Counter,
}

impl Metrics {
    pub(crate) fn register(&self, registry: &mut Registry) {
        registry.register(
            "quorate_cleaning_cache_bytes",
            "Memory of the cache that holds the result of the cleaning rules for each series",
            self.cache_bytes.clone(),
        );
        for (name, help, counter) in [
            (
                "quorate_cleaning_cache_misses",
                "Times that the cleaning rules had to run because a series was not cached",
                &self.cache_misses,
            ),
            (
                "quorate_cleaning_dropped_samples",
                "Samples that relabelling dropped",
                &self.dropped,
            ),
            (
                "quorate_cleaning_dropped_lines",
                "Log lines that the cleaning rules dropped",
                &self.dropped_lines,
            ),
            (
                "quorate_cleaning_redacted_lines",
                "Log lines in which the cleaning rules replaced something",
                &self.redacted_lines,
            ),
            (
                "quorate_pair_dropped_samples",
                "Samples from the standby server of an HA pair that were dropped as duplicates",
                &self.deduplicated,
            ),
            (
                "quorate_pair_takeovers",
                "Failovers of HA pairs in which this node elected the standby server",
                &self.takeovers,
            ),
            (
                "quorate_pair_deferred_requests",
                "Requests that the standby server of an HA pair was asked to retry",
                &self.deferred,
            ),
            (
                "quorate_aggregation_late_samples",
                "Samples that arrived too late for their aggregation window",
                &self.late,
            ),
            (
                "quorate_aggregation_windows",
                "Windows that this node aggregated",
                &self.windows,
            ),
            (
                "quorate_aggregation_incomplete_windows",
                "Aggregation windows whose results are permanently incomplete",
                &self.incomplete,
            ),
            (
                "quorate_aggregation_retries",
                "Failed attempts to aggregate, which are repeated",
                &self.retries,
            ),
        ] {
            registry.register(name, help, counter.clone());
        }
    }
}
