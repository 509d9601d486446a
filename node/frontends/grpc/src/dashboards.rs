//! `quorate.v1.Dashboards`: Grafana's dashboard files.

use quorate_dashboards_api::{MAX_BYTES, Summary, report_message};
use quorate_proto::v1::dashboards_server::Dashboards;
use quorate_proto::v1::{
    CheckDashboardRequest, CheckDashboardResponse, DashboardSummary, DeleteDashboardRequest,
    DeleteDashboardResponse, GetDashboardRequest, GetDashboardResponse, ListDashboardsRequest,
    ListDashboardsResponse, SaveDashboardRequest, SaveDashboardResponse,
};
use tonic::{Request, Response, Status};

use super::Frontend;
use super::caller::grant;

/// The size limit of a request. It is well above the limit of a dashboard file, so that a somewhat oversized file gets
/// an error that names the file's limit, and not a generic gRPC error.
pub(super) const MAX_REQUEST_BYTES: usize = 2 * MAX_BYTES;

/// The service.
pub(super) struct DashboardsService(pub(super) Frontend);

#[tonic::async_trait]
impl Dashboards for DashboardsService {
    async fn list_dashboards(
        &self,
        request: Request<ListDashboardsRequest>,
    ) -> Result<Response<ListDashboardsResponse>, Status> {
        let _inside = self.0.gate.enter()?;
        let listed = self.0.apis()?.dashboards.list(&grant(&request)?.tenant).await?;
        Ok(Response::new(ListDashboardsResponse {
            dashboards: listed.into_iter().map(summary_message).collect(),
        }))
    }

    async fn get_dashboard(
        &self,
        request: Request<GetDashboardRequest>,
    ) -> Result<Response<GetDashboardResponse>, Status> {
        let _inside = self.0.gate.enter()?;
        let tenant = &grant(&request)?.tenant;
        let uid = &request.get_ref().uid;
        let (summary, json) = self.0.apis()?.dashboards.get(tenant, uid).await?;
        let summary = Some(summary_message(summary));
        Ok(Response::new(GetDashboardResponse { summary, json }))
    }

    async fn check_dashboard(
        &self,
        request: Request<CheckDashboardRequest>,
    ) -> Result<Response<CheckDashboardResponse>, Status> {
        let _inside = self.0.gate.enter()?;
        let tenant = &grant(&request)?.tenant;
        let json = &request.get_ref().json;
        let _charge = self.0.metrics.read_bytes_in_flight().charge(json.len() as u64)?;
        let report = Some(report_message(
            self.0.apis()?.dashboards.check(tenant, json).await?,
        ));
        Ok(Response::new(CheckDashboardResponse { report }))
    }

    async fn save_dashboard(
        &self,
        request: Request<SaveDashboardRequest>,
    ) -> Result<Response<SaveDashboardResponse>, Status> {
        let _inside = self.0.gate.enter()?;
        let by = grant(&request)?;
        let SaveDashboardRequest { json, revision } = request.get_ref();
        let _charge = self.0.metrics.read_bytes_in_flight().charge(json.len() as u64)?;
        let saved = self.0.apis()?.dashboards.save(by, json, *revision).await?;
        Ok(Response::new(SaveDashboardResponse {
            summary: Some(summary_message(saved.summary)),
            report: Some(report_message(saved.report)),
            changed: saved.is_changed,
        }))
    }

    async fn delete_dashboard(
        &self,
        request: Request<DeleteDashboardRequest>,
    ) -> Result<Response<DeleteDashboardResponse>, Status> {
        let _inside = self.0.gate.enter()?;
        let by = grant(&request)?;
        let uid = &request.get_ref().uid;
        self.0.apis()?.dashboards.delete(by, uid, None).await?;
        Ok(Response::new(DeleteDashboardResponse {}))
    }
}

fn summary_message(summary: Summary) -> DashboardSummary {
    DashboardSummary {
        uid: summary.uid,
        title: summary.title,
        tags: summary.tags,
        revision: summary.revision,
        updated_at_ms: summary.updated_at_ms,
        updated_by: summary.updated_by,
        bytes: summary.bytes,
    }
}
