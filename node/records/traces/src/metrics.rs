//! The node's own metrics about spans.

use prometheus_client::metrics::counter::Counter;
use quorate_metrics::{ByProtocol, Metrics};

#[derive(Default)]
pub(crate) struct TraceMetrics {
    pub(crate) accepted: ByProtocol,
    pub(crate) rejected: ByProtocol,
    pub(crate) truncated: ByProtocol,
    pub(crate) span_metric_failures: Counter,
    pub(crate) old_spans: Counter,
}

impl TraceMetrics {
    pub(crate) fn new(of_node: &Metrics) -> TraceMetrics {
        let metrics = TraceMetrics::default();
        let families = [
            (
                "quorate_accepted_spans",
                "Spans that this node has acknowledged",
                &metrics.accepted,
            ),
            (
                "quorate_rejected_spans",
                "Spans that this node has rejected as invalid",
                &metrics.rejected,
            ),
            (
                "quorate_truncated_spans",
                "Accepted spans that exceeded a limit and were truncated",
                &metrics.truncated,
            ),
        ];
        let counters = [
            (
                "quorate_span_metric_failures",
                "Times that metrics from spans could not be computed or were not all stored",
                &metrics.span_metric_failures,
            ),
            (
                "quorate_span_metric_old_spans",
                "Spans that this node has left out of the metrics from spans, because they arrived too long after their end",
                &metrics.old_spans,
            ),
        ];
        of_node.register(|registry| {
            for (name, help, family) in families {
                registry.register(name, help, family.clone());
            }
            for (name, help, counter) in counters {
                registry.register(name, help, counter.clone());
            }
        });
        metrics
    }
}
