//! PLACEHOLDER

use quorate_analysis_api::advise::{AdviseParams, Report};
use quorate_analysis_api::{AnalysisApi, NoAnalysis};
use quorate_api::{ApiError, Caller};
use quorate_context::Context;

/// PLACEHOLDER
pub struct Adviser;

impl Adviser {
    /// PLACEHOLDER
    pub fn new(_: &Context) -> Adviser {
        Adviser
    }

    /// PLACEHOLDER
    pub async fn advise(&self, caller: Caller, params: AdviseParams) -> Result<Report, ApiError> {
        NoAnalysis.advise(caller, params).await
    }
}
