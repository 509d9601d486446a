//! `Diagnose`: finds the series that changed at the same time as an alert or an expression.

use quorate_analysis_api::diagnose::{DEFAULT_LIMIT, DiagnoseParams, Subject};
use quorate_proto::v1::{DiagnoseRequest, DiagnoseResponse};
use tonic::{Request, Status};

use crate::Frontend;
use crate::query::QueryService;

pub(super) async fn diagnose(
    frontend: &Frontend,
    request: Request<DiagnoseRequest>,
) -> Result<DiagnoseResponse, Status> {
    let queries = QueryService(frontend.clone());
    let (_inside, _, caller, read) = queries.enter(&request, request.get_ref().read)?;
    let wanted = request.into_inner();
    let params = DiagnoseParams {
        subject: Subject::of(
            wanted.alert,
            wanted.query,
            wanted.time_ms,
            frontend.clock.now_ms(),
        )?,
        limit: match wanted.limit {
            0 => DEFAULT_LIMIT,
            limit => limit as usize,
        },
        before_ms: wanted.before_ms,
        after_ms: wanted.after_ms,
        matches: wanted.r#match,
        read,
    };
    let diagnosis = frontend.apis()?.analysis.diagnose(caller, params).await?;
    let json = serde_json::to_string(&diagnosis).map_err(|error| Status::internal(error.to_string()))?;
    Ok(DiagnoseResponse { json })
}
