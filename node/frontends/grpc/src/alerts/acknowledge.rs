//! Acknowledges alerts, and withdraws acknowledgements.

use quorate_api::ApiError;
use quorate_proto::v1::{self, AcknowledgeAlertsResponse};
use quorate_ruler_api::{AcknowledgeChange, AlertSelection, RulerRequest, RulerResponse};
use quorate_runtime::off_worker;
use tonic::Request;

use super::{AlertsService, count, shortened, unexpected};
use crate::caller::grant;

impl AlertsService {
    /// Acknowledges the selected alerts. If `comment` is `None`, as opposed to empty, their acknowledgements are
    /// withdrawn instead.
    pub(super) async fn acknowledge<T>(
        &self,
        request: &Request<T>,
        alerts: Option<&v1::AlertSelection>,
        name: &str,
        comment: Option<String>,
        duration_ms: Option<i64>,
    ) -> Result<AcknowledgeAlertsResponse, ApiError> {
        let none = v1::AlertSelection::default();
        let v1::AlertSelection {
            fingerprints,
            matchers,
        } = alerts.unwrap_or(&none);
        let alerts = off_worker(true, || AlertSelection::parse(fingerprints, matchers)).map_err(shortened)?;
        let change = AcknowledgeChange::new(alerts, grant(request)?, name, comment)?;
        let what = off_worker(true, || change.words());
        match self
            .change(request, what, RulerRequest::acknowledge(change, duration_ms))
            .await?
        {
            RulerResponse::Acknowledged { matched, changed } => Ok(AcknowledgeAlertsResponse {
                matched: count(matched),
                changed: count(changed),
            }),
            _ => Err(unexpected()),
        }
    }
}
