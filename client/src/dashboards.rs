//! Grafana's dashboard files, which a cluster stores by tenant.

use crate::call::{AttemptLimit, Client};
use crate::error::ClientError;
use quorate_proto::v1;

impl Client {
    /// The dashboards of this client's tenant, by title.
    pub async fn dashboards(&self) -> Result<Vec<v1::DashboardSummary>, ClientError> {
        self.call(AttemptLimit::WholeCall, async |attempt| {
            let request = self.request(v1::ListDashboardsRequest {}, Some(attempt.timeout));
            let reply = attempt.dashboards().list_dashboards(request).await;
            Ok(reply
                .map_err(|status| attempt.error(&status))?
                .into_inner()
                .dashboards)
        })
        .await
    }

    /// A dashboard with its text, byte for byte as it was saved.
    pub async fn dashboard(&self, uid: &str) -> Result<v1::GetDashboardResponse, ClientError> {
        self.call(AttemptLimit::WholeCall, async |attempt| {
            let message = v1::GetDashboardRequest { uid: uid.to_owned() };
            let request = self.request(message, Some(attempt.timeout));
            let reply = attempt.dashboards().get_dashboard(request).await;
            Ok(reply.map_err(|status| attempt.error(&status))?.into_inner())
        })
        .await
    }

    /// Says which panels of a file the cluster's web UI shows. Nothing is stored.
    pub async fn check_dashboard(&self, json: &str) -> Result<v1::DashboardReport, ClientError> {
        self.call(AttemptLimit::WholeCall, async |attempt| {
            let message = v1::CheckDashboardRequest {
                json: json.to_owned(),
            };
            let request = self.request(message, Some(attempt.timeout));
            let reply = attempt.dashboards().check_dashboard(request).await;
            let response = reply.map_err(|status| attempt.error(&status))?.into_inner();
            Ok(response.report.unwrap_or_default())
        })
        .await
    }

    /// Stores a file under its uid. Requires the role `rules`.
    ///
    /// If `revision` is given, the stored dashboard must have it, or must not exist for 0. Otherwise the call fails with
    /// [`Conflict`](crate::ErrorCode::Conflict), as it may when it is retried after a lost response.
    pub async fn save_dashboard(
        &self,
        json: &str,
        revision: Option<u64>,
    ) -> Result<v1::SaveDashboardResponse, ClientError> {
        self.call(AttemptLimit::WholeCall, async |attempt| {
            let json = json.to_owned();
            let request = self.request(v1::SaveDashboardRequest { json, revision }, Some(attempt.timeout));
            let reply = attempt.dashboards().save_dashboard(request).await;
            Ok(reply.map_err(|status| attempt.error(&status))?.into_inner())
        })
        .await
    }

    /// Deletes a dashboard. Requires the role `rules`.
    pub async fn delete_dashboard(&self, uid: &str) -> Result<(), ClientError> {
        self.call(AttemptLimit::WholeCall, async |attempt| {
            let message = v1::DeleteDashboardRequest { uid: uid.to_owned() };
            let request = self.request(message, Some(attempt.timeout));
            let reply = attempt.dashboards().delete_dashboard(request).await;
            reply.map(drop).map_err(|status| attempt.error(&status))
        })
        .await
    }
}
