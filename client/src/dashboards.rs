//! Grafana's dashboard files, which a cluster stores by tenant.

use crate::call::{Attempt, AttemptLimit, Client};
use crate::error::ClientError;
use quorate_proto::v1;

impl Client {
    /// Returns the dashboards of this client's tenant, sorted by title.
    pub async fn dashboards(&self) -> Result<Vec<v1::DashboardSummary>, ClientError> {
        let send = async |at: Attempt, request| at.dashboards().list_dashboards(request).await;
        Ok(self
            .unary(AttemptLimit::WholeCall, v1::ListDashboardsRequest {}, send)
            .await?
            .dashboards)
    }

    /// A dashboard with its text, byte for byte as it was saved.
    pub async fn dashboard(&self, uid: &str) -> Result<v1::GetDashboardResponse, ClientError> {
        let message = v1::GetDashboardRequest { uid: uid.to_owned() };
        let send = async |at: Attempt, request| at.dashboards().get_dashboard(request).await;
        self.unary(AttemptLimit::WholeCall, message, send).await
    }

    /// Says which panels of a file the cluster's web UI shows. Nothing is stored.
    pub async fn check_dashboard(&self, json: &str) -> Result<v1::DashboardReport, ClientError> {
        let message = v1::CheckDashboardRequest {
            json: json.to_owned(),
        };
        let send = async |at: Attempt, request| at.dashboards().check_dashboard(request).await;
        let response = self.unary(AttemptLimit::WholeCall, message, send).await?;
        Ok(response.report.unwrap_or_default())
    }

    /// Stores a dashboard file under its uid. Requires the role `rules`.
    ///
    /// If `revision` is given, the stored dashboard must have that revision, and 0 means that the dashboard must not
    /// exist. Otherwise the call fails with [`Conflict`](crate::ErrorCode::Conflict). That error can also occur when
    /// the call is retried after a lost response.
    pub async fn save_dashboard(
        &self,
        json: &str,
        revision: Option<u64>,
    ) -> Result<v1::SaveDashboardResponse, ClientError> {
        let json = json.to_owned();
        let send = async |at: Attempt, request| at.dashboards().save_dashboard(request).await;
        self.unary(
            AttemptLimit::WholeCall,
            v1::SaveDashboardRequest { json, revision },
            send,
        )
        .await
    }

    /// Deletes a dashboard. Requires the role `rules`.
    pub async fn delete_dashboard(&self, uid: &str) -> Result<(), ClientError> {
        let message = v1::DeleteDashboardRequest { uid: uid.to_owned() };
        let send = async |at: Attempt, request| at.dashboards().delete_dashboard(request).await;
        self.unary(AttemptLimit::WholeCall, message, send).await.map(drop)
    }
}
