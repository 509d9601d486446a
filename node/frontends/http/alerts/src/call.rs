//! A request for the ruler.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use quorate_api::{ApiError, Change, Grant};
use quorate_http_server::app::{App, grant};
use quorate_http_server::params::Params;
use quorate_http_server::{body, long_uri, precondition};
use quorate_proto::ErrorCode;
use quorate_ruler_api::on_call::OnCallState;
use quorate_ruler_api::{
    DispatchedAlert, LoadedGroup, NotifySource, Precondition, RulerRequest, RulerResponse,
};
use quorate_runtime::Permit;
use tokio::time::Instant;

/// How long a request for a list waits for a permit while its tenant's other list requests are running.
const MAX_LIST_WAIT: Duration = Duration::from_secs(10);

/// An admitted request for the ruler, with its body.
pub(crate) struct RulerCall {
    pub(crate) grant: Grant,
    pub(crate) head: http::request::Parts,
    pub(crate) body: Bytes,
    /// A request for a list keeps its permit until the response is serialised.
    _list_permit: Option<Permit>,
}

impl RulerCall {
    pub(crate) async fn read(app: &App, request: Request) -> Result<RulerCall, ApiError> {
        let (head, body) = request.into_parts();
        let budget = app.metrics.read_bytes_in_flight();
        let (body, _charge) = body::read_charged(&head.headers, body, app.limits.query_body, budget).await?;
        Ok(RulerCall {
            grant: grant(&head.extensions)?.clone(),
            head,
            body,
            _list_permit: None,
        })
    }

    /// Reads a request for a list that may be large, and waits for a permit, because a tenant may run only a few such
    /// requests at a time.
    pub(crate) async fn read_for_list(app: &App, request: Request) -> Result<RulerCall, ApiError> {
        let call = RulerCall::read(app, request).await?;
        let deadline = Instant::now() + MAX_LIST_WAIT;
        let permit = app
            .alert_responses
            .acquire(&call.grant.tenant, Some(deadline))
            .await?;
        Ok(RulerCall {
            _list_permit: Some(permit),
            ..call
        })
    }

    pub(crate) fn text(&self) -> Result<&str, ApiError> {
        let wrong = |_| ApiError::new(ErrorCode::BadData, "the body is no UTF-8 text");
        std::str::from_utf8(&self.body).map_err(wrong)
    }

    pub(crate) async fn send(&self, app: &App, request: RulerRequest) -> Result<RulerResponse, ApiError> {
        let tenant: Arc<str> = self.grant.tenant.clone();
        app.backend.apis()?.ruler.ask(tenant, request).await
    }

    pub(crate) fn params(&self) -> Result<Params, ApiError> {
        Params::new(&[], long_uri::query(&self.head))
    }

    pub(crate) fn precondition(&self) -> Result<Precondition, ApiError> {
        precondition::read(&self.head.headers)
    }

    pub(crate) async fn rules(&self, app: &App) -> Result<Vec<LoadedGroup>, ApiError> {
        match self.send(app, RulerRequest::Rules).await? {
            RulerResponse::Rules(groups) => Ok(groups),
            other => Err(unexpected(&other)),
        }
    }

    pub(crate) async fn alerts(&self, app: &App) -> Result<Vec<DispatchedAlert>, ApiError> {
        match self.send(app, RulerRequest::Alerts).await? {
            RulerResponse::Alerts(alerts) => Ok(alerts),
            other => Err(unexpected(&other)),
        }
    }

    pub(crate) async fn config(&self, app: &App) -> Result<Option<NotifySource>, ApiError> {
        match self.send(app, RulerRequest::Config).await? {
            RulerResponse::Config(source) => Ok(source),
            other => Err(unexpected(&other)),
        }
    }

    pub(crate) async fn on_call(&self, app: &App) -> Result<OnCallState, ApiError> {
        match self.send(app, RulerRequest::OnCall).await? {
            RulerResponse::OnCall(state) => Ok(state),
            other => Err(unexpected(&other)),
        }
    }

    /// Charges the memory of a list's response body to the tenant until the body is sent.
    pub(crate) fn charge_list(&self, app: &App, body: impl Into<Bytes>) -> Result<Bytes, ApiError> {
        app.metrics.responses().charge_body(&self.grant.tenant, body)
    }

    /// Records a change in the audit log, and then makes it.
    pub(crate) async fn change(
        &self,
        app: &App,
        what: String,
        request: RulerRequest,
    ) -> Result<RulerResponse, ApiError> {
        let what = what + &self.of_tenant();
        app.backend.apis()?.access.record(&self.grant, what).await?;
        self.send(app, request).await
    }

    /// Returns the newest record in the audit log that is about this tenant and satisfies `wanted`. `wanted` gets the
    /// record's description without the tenant.
    pub(crate) fn last_change(
        &self,
        app: &App,
        wanted: impl Fn(&str) -> bool,
    ) -> Result<Option<Change>, ApiError> {
        let of_tenant = self.of_tenant();
        let mut changes = app.backend.apis()?.access.changes()?.into_iter();
        Ok(changes.rfind(|change| change.what.strip_suffix(&of_tenant).is_some_and(&wanted)))
    }

    fn of_tenant(&self) -> String {
        format!(" of tenant {}", self.grant.tenant)
    }
}

/// The error for a response of the wrong kind, which is a bug.
pub(crate) fn unexpected(response: &RulerResponse) -> ApiError {
    // The error shows only the variant, because some responses hold secrets.
    let what = format!(
        "an unexpected response about alerts: {:?}",
        std::mem::discriminant(response)
    );
    ApiError::new(ErrorCode::Internal, what)
}

/// The error for an object that does not exist.
pub(crate) fn not_found(what: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::NotFound, what)
}

pub(crate) type HandlerResult = Result<Response, ApiError>;
