//! PLACEHOLDER

use quorate_analysis_api::diagnose::{DiagnoseParams, Diagnosis};
use quorate_analysis_api::{AnalysisApi, NoAnalysis};
use quorate_api::{ApiError, Caller};
use quorate_context::Context;

/// PLACEHOLDER
pub struct Diagnoser;

impl Diagnoser {
    /// PLACEHOLDER
    pub fn new(_: &Context) -> Diagnoser {
        Diagnoser
    }

    /// PLACEHOLDER
    pub async fn diagnose(&self, caller: Caller, params: DiagnoseParams) -> Result<Diagnosis, ApiError> {
        NoAnalysis.diagnose(caller, params).await
    }
}
