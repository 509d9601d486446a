//! What `/metrics` shows of cleaning.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

#[derive(Debug, Default)]
pub(crate) struct Metrics {
    pub cache_bytes: Gauge,
    pub cache_misses: Counter,
    pub dropped: Counter,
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
            "Memory that remembers what becomes of series",
            self.cache_bytes.clone(),
        );
        for (name, help, counter) in [
            (
                "quorate_cleaning_cache_misses",
                "Series that the rules ran for",
                &self.cache_misses,
            ),
            (
                "quorate_cleaning_dropped_samples",
                "Samples that relabelling dropped",
                &self.dropped,
            ),
            (
                "quorate_pair_dropped_samples",
                "Samples that were left to the other server of a pair",
                &self.deduplicated,
            ),
            (
                "quorate_pair_takeovers",
                "Standby servers that this node elected",
                &self.takeovers,
            ),
            (
                "quorate_pair_deferred_requests",
                "Requests that standby servers had to send again",
                &self.deferred,
            ),
            (
                "quorate_aggregation_late_samples",
                "Inputs that came too late for their window",
                &self.late,
            ),
            (
                "quorate_aggregation_windows",
                "Windows that this node aggregated",
                &self.windows,
            ),
            (
                "quorate_aggregation_incomplete_windows",
                "Windows that lack results for good",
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
