//! Why a metrics query is refused.

use std::time::Duration;

use crate::error::QueryError;
use crate::limits::{MAX_METRICS_BYTES, MAX_SAMPLES, MAX_SERIES, MAX_STEPS};

/// Why a metrics query is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MetricsError {
    /// The text of the query is wrong.
    #[error(transparent)]
    Query(#[from] QueryError),
    /// The step is too short for the time range. The field suggests a step that is long enough.
    #[error("the time range exceeds the limit of {MAX_STEPS} steps; use a step of at least {0:?}")]
    Steps(Duration),
    /// The series take too much memory while they are computed.
    #[error(
        "the series exceed the limit of {} MiB for a metrics query; group by attributes with fewer values, or use a longer step",
        MAX_METRICS_BYTES >> 20
    )]
    Memory,
    /// The result has too many series.
    #[error(
        "the result exceeds the limit of {MAX_SERIES} series; group by attributes with fewer values, or add topk()"
    )]
    Series,
    /// The result has too many samples.
    #[error("the result exceeds the limit of {MAX_SAMPLES} samples; use a longer step, or add topk()")]
    Samples,
    /// A partial result belongs to another query.
    #[error("a replica has answered with series that don't fit the query")]
    Mismatch,
}
