//! PLACEHOLDER

use quorate_analysis_api::explain::{ExplainParams, Explanations};
use quorate_analysis_api::{AnalysisApi, NoAnalysis};
use quorate_api::{ApiError, Caller};
use quorate_context::Context;

/// PLACEHOLDER
pub struct Explainer;

impl Explainer {
    /// PLACEHOLDER
    pub fn new(_: &Context) -> Explainer {
        Explainer
    }

    /// PLACEHOLDER
    pub async fn explain(&self, caller: Caller, params: ExplainParams) -> Result<Explanations, ApiError> {
        NoAnalysis.explain(caller, params).await
    }
}
