//! The node's own metrics about lines.

use quorate_metrics::{ByProtocol, Metrics};

#[derive(Clone, Default)]
pub(crate) struct LineMetrics {
    pub(crate) accepted: ByProtocol,
    pub(crate) truncated: ByProtocol,
    pub(crate) retimed: ByProtocol,
}

impl LineMetrics {
    pub(crate) fn new(of_node: &Metrics) -> LineMetrics {
        let metrics = LineMetrics::default();
        of_node.register(|registry| {
            let help = "Log lines that this node has acknowledged";
            registry.register("quorate_accepted_lines", help, metrics.accepted.clone());
            let help = "Accepted log lines that exceeded a limit and were truncated";
            registry.register("quorate_truncated_lines", help, metrics.truncated.clone());
            let help = "Accepted log lines that are stored at their arrival, because the time in them is implausible";
            registry.register("quorate_retimed_lines", help, metrics.retimed.clone());
        });
        metrics
    }
}
