//! The analyzer: explains unusual values, finds what changed with an alert, and gives advice.

mod advise;
mod diagnose;
mod explain;
mod related;

use std::sync::Arc;

use futures_util::future::BoxFuture;
use quorate_analysis_api::AnalysisApi;
use quorate_analysis_api::advise::{AdviseParams, Report};
use quorate_analysis_api::diagnose::{DiagnoseParams, Diagnosis};
use quorate_analysis_api::explain::{ExplainParams, Explanations};
use quorate_analysis_api::related::{Related, RelatedParams};
use quorate_api::{ApiError, Caller};

pub use advise::Adviser;
pub use diagnose::Diagnoser;
pub use explain::Explainer;
pub use related::Relater;

/// The parts of the analyzer, as frontends call them.
pub struct Analyzer {
    /// Explains unusual values.
    pub explainer: Explainer,
    /// Finds what changed with an alert. Notifications use it too.
    pub diagnoser: Arc<Diagnoser>,
    /// Finds the lines and spans of a series.
    pub relater: Relater,
    /// Gives advice.
    pub adviser: Adviser,
}

impl AnalysisApi for Analyzer {
    fn explain(
        &self,
        caller: Caller,
        params: ExplainParams,
    ) -> BoxFuture<'_, Result<Explanations, ApiError>> {
        Box::pin(self.explainer.explain(caller, params))
    }

    fn diagnose(&self, caller: Caller, params: DiagnoseParams) -> BoxFuture<'_, Result<Diagnosis, ApiError>> {
        Box::pin(self.diagnoser.diagnose(caller, params))
    }

    fn related(&self, caller: Caller, params: RelatedParams) -> BoxFuture<'_, Result<Related, ApiError>> {
        Box::pin(self.relater.related(caller, params))
    }

    fn advise(&self, caller: Caller, params: AdviseParams) -> BoxFuture<'_, Result<Report, ApiError>> {
        Box::pin(self.adviser.advise(caller, params))
    }
}
