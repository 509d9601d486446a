//! Rules, alerts and notifications: Prometheus's pages about them, the ruler's API, and Alertmanager's.

mod alertmanager;
mod prometheus;
mod ruler;

use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use axum::routing::{get, post};
use bytes::Bytes;
use quorate_api::{ApiError, Grant, Need, Role, WatchAnswer, WatchRequest};
use quorate_proto::ErrorCode;

use super::guarded::Routes;
use super::{App, READ, WRITE, body, grant};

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

    async fn ask(&self, app: &App, request: WatchRequest) -> Result<WatchAnswer, ApiError> {
        let tenant: Arc<str> = self.grant.tenant.clone();
        app.backend.apis()?.watch.ask(tenant, request).await
    }

    /// A change is noted before it is made.
    async fn change(&self, app: &App, what: String, request: WatchRequest) -> Result<WatchAnswer, ApiError> {
        let what = format!("{what} of tenant {}", self.grant.tenant);
        app.backend.apis()?.access.record(&self.grant, what).await?;
        self.ask(app, request).await
    }
}

/// An answer that doesn't fit the question is a defect.
fn unexpected(answer: &WatchAnswer) -> ApiError {
    let what = format!("an unexpected answer about alerts: {answer:?}");
    ApiError::new(ErrorCode::Internal, what.chars().take(200).collect::<String>())
}

/// Errors by name, so that a page or a program finds the right one.
fn not_found(what: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::NotFound, what)
}

type Answered = Result<Response, ApiError>;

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
        let config = get(alertmanager::config);
        let change_config = post(alertmanager::put_config).delete(alertmanager::delete_config);
        router
            .route(
                "/alertmanager/api/v1/alerts",
                self.observed("alertmanager_config", RULES, config.merge(change_config)),
            )
            .route(
                "/api/v1/alert_events",
                self.observed("alert_events", READ, get(prometheus::events)),
            )
            .route(
                "/api/v1/alert_receivers/{receiver}/test",
                self.observed("alert_test", RULES, post(alertmanager::test)),
            )
    }

    fn alertmanager(&self, prefix: &str) -> Routes {
        let path = |rest: &str| format!("{prefix}/api/v2{rest}");
        Routes::new()
            .route(
                &path("/status"),
                self.observed("alertmanager", READ, get(alertmanager::status)),
            )
            .route(
                &path("/receivers"),
                self.observed("alertmanager", READ, get(alertmanager::receivers)),
            )
            .route(
                &path("/alerts"),
                self.observed("alertmanager", READ, get(alertmanager::alerts))
                    .merge(self.observed("alertmanager_alerts", WRITE, post(alertmanager::put_alerts))),
            )
            .route(
                &path("/alerts/groups"),
                self.observed("alertmanager", READ, get(alertmanager::groups)),
            )
            .route(
                &path("/silences"),
                self.observed("alertmanager", READ, get(alertmanager::silences))
                    .merge(self.observed("alertmanager_change", RULES, post(alertmanager::put_silence))),
            )
            .route(
                &path("/silence/{id}"),
                self.observed("alertmanager", READ, get(alertmanager::silence))
                    .merge(self.observed(
                        "alertmanager_change",
                        RULES,
                        axum::routing::delete(alertmanager::expire_silence),
                    )),
            )
    }
}
