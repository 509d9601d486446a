//! The errors of the template functions that Prometheus and Alertmanager add to Go's.

use std::sync::Arc;

use quorate_go_template::ExecError;
use quorate_go_template::go::format_significant;
use quorate_promql::parse::DurationError;

/// Why a template function failed. Where Prometheus or Go has the same error, its message is used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FunctionError {
    #[error("wrong arguments")]
    Arguments,
    #[error("wrong arguments: got {0}")]
    ArgumentCount(usize),
    #[error("can't convert {0:?} to float")]
    TextIsNoFloat(Arc<str>),
    #[error("can't convert {0} to float")]
    TypeIsNoFloat(&'static str),
    #[error("first() called on vector with no elements")]
    EmptyVector,
    #[error(transparent)]
    Duration(#[from] DurationError),
    #[error("{} seconds since 1970 are no time between the years 1678 and 2262", format_significant(*.0, 4))]
    TimestampOutOfRange(f64),
    #[error("illegal base64 data")]
    Base64,
    #[error("invalid URL escape")]
    UrlEscape,
    #[error("{0} takes a number")]
    CountArgument(&'static str),
    #[error("{0} takes no arguments")]
    NoArguments(&'static str),
    #[error("routeLabels takes the name of a label")]
    RouteLabelArgument,
    #[error("the route label {0:?} depends on itself")]
    RouteLabelCycle(Arc<str>),
}

impl From<FunctionError> for ExecError {
    fn from(error: FunctionError) -> ExecError {
        ExecError::function(error)
    }
}
