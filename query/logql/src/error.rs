//! Why a query fails.

use quorate_promql::value::{EvalError, LimitKind};

/// Why a query has failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum QueryError {
    /// The query is wrong, or a metric query has encountered a line with `__error__`.
    #[error("{0}")]
    Invalid(String),
    /// The query exceeds a limit, which the message names.
    #[error("{0}")]
    TooLarge(String),
    /// The query was stopped, because [`EvalOptions::abort`](quorate_promql::value::EvalOptions::abort) reported a
    /// cancellation or a timeout.
    #[error("the query was canceled, or has timed out")]
    Aborted,
    /// The [`Engine`](crate::Engine) has no memory for the query. The field gives the reason.
    #[error("{0}")]
    Refused(String),
}

impl QueryError {
    pub(crate) fn out_of_memory(max_bytes: u64) -> QueryError {
        QueryError::TooLarge(format!(
            "the query needs more than {max_bytes} bytes of memory, which follows from \
             read.max_memory_bytes_per_query; group by fewer labels, or use a longer step or a shorter time range"
        ))
    }

    /// Converts an error of the engine. `max_bytes` is the memory limit of the whole query, which the error reports
    /// instead of the smaller limit that the operator was given.
    pub(crate) fn of_engine(error: EvalError, max_bytes: u64) -> QueryError {
        match error {
            EvalError::Limit {
                limit: LimitKind::MemoryBytes,
                ..
            } => QueryError::out_of_memory(max_bytes),
            EvalError::Limit { .. } => QueryError::TooLarge(error.to_string()),
            // The operands are in memory, so a source error can only mean that reserving memory has failed.
            EvalError::Source(error) => QueryError::Refused(error.to_string()),
            EvalError::Aborted(_) => QueryError::Aborted,
            _ => QueryError::Invalid(error.to_string()),
        }
    }
}
