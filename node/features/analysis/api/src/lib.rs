//! The interface between the frontends and the analysis feature. The result types are serialized as the JSON of the
//! HTTP API, which the CLI reads too.

pub mod advise;
pub mod diagnose;
pub mod explain;
pub mod explanation;
pub mod related;

use futures_util::future::{BoxFuture, ready};
use quorate_api::{ApiError, Caller};
use quorate_proto::ErrorCode;

use advise::{AdviseParams, Report};
use diagnose::{DiagnoseParams, Diagnosis};
use explain::{ExplainParams, Explanations};
use related::{Related, RelatedParams};

/// Answers questions about a tenant's series that a query can't.
pub trait AnalysisApi: Send + Sync {
    /// Says why the values of an expression are usual or unusual.
    fn explain(&self, caller: Caller, params: ExplainParams)
    -> BoxFuture<'_, Result<Explanations, ApiError>>;
    /// Ranks the series that changed with an alert or an expression.
    fn diagnose(&self, caller: Caller, params: DiagnoseParams) -> BoxFuture<'_, Result<Diagnosis, ApiError>>;
    /// Finds the log lines and spans of the same service, instance, pod or host as a series.
    fn related(&self, caller: Caller, params: RelatedParams) -> BoxFuture<'_, Result<Related, ApiError>>;
    /// Lists the data that could be dropped, scraped less often or moved.
    fn advise(&self, caller: Caller, params: AdviseParams) -> BoxFuture<'_, Result<Report, ApiError>>;
}

/// An `AnalysisApi` that knows no series and no alerts, for the tests of frontends.
pub struct NoAnalysis;

impl AnalysisApi for NoAnalysis {
    fn explain(&self, _: Caller, _: ExplainParams) -> BoxFuture<'_, Result<Explanations, ApiError>> {
        Box::pin(ready(Ok(Explanations::default())))
    }

    fn diagnose(&self, _: Caller, _: DiagnoseParams) -> BoxFuture<'_, Result<Diagnosis, ApiError>> {
        Box::pin(ready(Err(ApiError::new(ErrorCode::NotFound, "no such alert"))))
    }

    fn related(&self, _: Caller, _: RelatedParams) -> BoxFuture<'_, Result<Related, ApiError>> {
        Box::pin(ready(Ok(Related::default())))
    }

    fn advise(&self, _: Caller, _: AdviseParams) -> BoxFuture<'_, Result<Report, ApiError>> {
        Box::pin(ready(Ok(Report::default())))
    }
}
