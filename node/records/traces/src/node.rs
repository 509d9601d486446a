//! What the service and the metrics from spans share.

use std::sync::Arc;

use quorate_api::WriteApi;
use quorate_record_groups::RecordGroups;

use crate::metrics::TraceMetrics;
use crate::signal::SpanSignal;

pub(crate) struct Node {
    pub(crate) groups: Arc<RecordGroups<SpanSignal>>,
    /// Stores the metrics that are computed from spans.
    pub(crate) write: Arc<dyn WriteApi>,
    pub(crate) metrics: TraceMetrics,
}
