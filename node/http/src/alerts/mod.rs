//! Rules, alerts and notifications: Prometheus's pages about them, the ruler's API, and Alertmanager's.

mod alertmanager;
mod events;
mod filters;
mod json;
mod prometheus;
mod ruler;
mod summary;

use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use axum::routing::{get, post};
use bytes::Bytes;
use quorate_api::{ApiError, Grant, Need, Role};
use quorate_proto::ErrorCode;
use quorate_ruler_api::{LoadedGroup, NotifySource, RulerRequest, RulerResponse, ToldAlert};

use super::guarded::Routes;
use super::params::Params;
use super::{App, READ, WRITE, admin, body, grant, heads, query};
use alertmanager::{alerts, config, silences, status};

const RULES: Need = Need::Tenant(Role::Rules);

/// Whoever asks, and what came with the request.
struct Asked {
    grant: Grant,
    head: http::request::Parts,
    body: Bytes,
}

impl Asked {
    async fn read(app: &App, request: Request) -> Result<Asked, ApiError> {
        let (head, body) = request.into_parts();
        let budget = app.metrics.read_bytes_in_flight();
        let (body, _charge) = body::read_charged(&head.headers, body, app.limits.query_body, budget).await?;
        Ok(Asked {
            grant: grant(&head.extensions)?.clone(),
            head,
            body,
        })
    }

    fn text(&self) -> Result<&str, ApiError> {
        let wrong = |_| ApiError::new(ErrorCode::BadData, "the body is no UTF-8 text");
        std::str::from_utf8(&self.body).map_err(wrong)
    }

    async fn ask(&self, app: &App, request: RulerRequest) -> Result<RulerResponse, ApiError> {
        let tenant: Arc<str> = self.grant.tenant.clone();
        app.backend.apis()?.ruler.ask(tenant, request).await
    }

    fn params(&self) -> Result<Params, ApiError> {
        Params::new(&[], heads::query(&self.head))
    }

    async fn rules(&self, app: &App) -> Result<Vec<LoadedGroup>, ApiError> {
        match self.ask(app, RulerRequest::Rules).await? {
            RulerResponse::Rules(groups) => Ok(groups),
            other => Err(unexpected(&other)),
        }
    }

    async fn alerts(&self, app: &App) -> Result<Vec<ToldAlert>, ApiError> {
        match self.ask(app, RulerRequest::Alerts).await? {
            RulerResponse::Alerts(alerts) => Ok(alerts),
            other => Err(unexpected(&other)),
        }
    }

    async fn config(&self, app: &App) -> Result<Option<NotifySource>, ApiError> {
        match self.ask(app, RulerRequest::Config).await? {
            RulerResponse::Config(source) => Ok(source),
            other => Err(unexpected(&other)),
        }
    }

    /// A change is noted before it is made.
    async fn change(
        &self,
        app: &App,
        what: String,
        request: RulerRequest,
    ) -> Result<RulerResponse, ApiError> {
        let what = format!("{what} of tenant {}", self.grant.tenant);
        app.backend.apis()?.access.record(&self.grant, what).await?;
        self.ask(app, request).await
    }
}

/// An answer that doesn't fit the question is a defect.
fn unexpected(answer: &RulerResponse) -> ApiError {
    let what = format!("an unexpected answer about alerts: {answer:?}");
    ApiError::new(ErrorCode::Internal, what.chars().take(200).collect::<String>())
}

/// Errors by name, so that a page or a program finds the right one.
fn not_found(what: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::NotFound, what)
}

type Answered = Result<Response, ApiError>;

/// Answers with JSON as `data` of Prometheus's API.
fn success(result: Result<String, ApiError>) -> Response {
    result.map_or_else(|error| query::failure(&error), query::constant)
}

impl App {
    /// The routes of rules, alerts and notifications.
    pub(super) fn about_alerts(&self) -> Routes {
        let mut router = Routes::new()
            .route(
                "/api/v1/rules",
                self.observed("rules", READ, get(prometheus::rules)),
            )
            .route(
                "/api/v1/alerts",
                self.observed("alerts", READ, get(prometheus::alerts)),
            );
        for prefix in ["", "/prometheus"] {
            let path = |rest: &str| format!("{prefix}/config/v1/rules{rest}");
            let namespace = || get(ruler::namespace);
            let change_namespace = || post(ruler::put).delete(ruler::delete_namespace);
            router = router
                .route(&path(""), self.observed("ruler", READ, get(ruler::all)))
                .route(
                    &path("/{namespace}"),
                    self.observed("ruler", READ, namespace()).merge(self.observed(
                        "ruler_change",
                        RULES,
                        change_namespace(),
                    )),
                )
                .route(
                    &path("/{namespace}/{group}"),
                    self.observed("ruler", READ, get(ruler::group))
                        .merge(self.observed(
                            "ruler_change",
                            RULES,
                            axum::routing::delete(ruler::delete_group),
                        )),
                );
        }
        // As Prometheus and amtool ask, and as Grafana does of a Mimir.
        for prefix in ["/alertmanager", "/alertmanager/alertmanager"] {
            router = router.merge(self.alertmanager(prefix));
        }
        let config = get(config::show).post(config::put).delete(config::delete);
        router
            .route(
                "/alertmanager/api/v1/alerts",
                self.observed("alertmanager_config", RULES, config),
            )
            .route(
                "/api/v1/alert_events",
                self.observed("alert_events", READ, get(events::events)),
            )
            .route(
                "/api/v1/alert_summary",
                self.observed("alerts", READ, get(summary::summary)),
            )
            .route(
                "/alertmanager/api/v1/status/buildinfo",
                self.observed("status", Need::Login, get(status::build_info)),
            )
            .route(
                "/alertmanager/-/healthy",
                self.observed("healthy", Need::Nothing, get(admin::healthy)),
            )
            .route(
                "/alertmanager/-/ready",
                self.observed("ready", Need::Nothing, get(admin::ready)),
            )
            .route(
                "/api/v1/alert_receivers/{receiver}/test",
                self.observed("alert_test", RULES, post(config::test)),
            )
    }

    fn alertmanager(&self, prefix: &str) -> Routes {
        let path = |rest: &str| format!("{prefix}/api/v2{rest}");
        Routes::new()
            .route(
                &path("/status"),
                self.observed("alertmanager", READ, get(status::status)),
            )
            .route(
                &path("/receivers"),
                self.observed("alertmanager", READ, get(status::receivers)),
            )
            .route(
                &path("/alerts"),
                self.observed("alertmanager", READ, get(alerts::alerts))
                    .merge(self.observed("alertmanager_alerts", WRITE, post(alerts::put))),
            )
            .route(
                &path("/alerts/groups"),
                self.observed("alertmanager", READ, get(alerts::groups)),
            )
            .route(
                &path("/silences"),
                self.observed("alertmanager", READ, get(silences::all))
                    .merge(self.observed("alertmanager_change", RULES, post(silences::put))),
            )
            .route(
                &path("/silence/{id}"),
                self.observed("alertmanager", READ, get(silences::one))
                    .merge(self.observed(
                        "alertmanager_change",
                        RULES,
                        axum::routing::delete(silences::expire),
                    )),
            )
    }
}
