//! The HTTP frontend: remote write and other pushes, Prometheus's query API, health and metrics.
//!
//! The node behind it is reached through the traits in [`quorate_api`] alone, see [`Backend`].

use quorate_api::{ApiError, Grant, Need, Role};
use quorate_runtime::Clock;

mod admin;
mod admission;
mod alerts;
mod ast;
mod backend;
mod body;
mod escape;
mod expressions;
mod extras;
mod features;
mod federate;
mod formats;
mod guarded;
mod heads;
mod json;
mod origins;
mod overview;
mod params;
mod paths;
mod proxy;
mod push;
mod query;
mod remote_read;
mod remote_write;
mod server;
mod status;
mod targets;
mod tenant_links;
mod ui;
mod write;

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{self, Next};
use axum::response::Response;
use axum::routing::{MethodRouter, any, get, post};
use http::Extensions;
use quorate_ingest::push::Naming;
use quorate_proto::ErrorCode;
use quorate_query::Features;
use tower::Layer;

pub use backend::{Backend, Running};
pub use server::serve;

use body::BodyLimits;
use guarded::{Guarded, Routes};
use heads::{Flaw, HeadLimits};
use origins::Origins;
use proxy::Proxy;
use quorate_access::{AccessControl, Descriptors, WebConfig};
use quorate_config::{Config, effective};
use quorate_metrics::Metrics;

/// The bounds of this frontend.
#[derive(Debug, Clone)]
pub struct HttpLimits {
    max_connections: u32,
    header_timeout: Duration,
    max_header_bytes: usize,
    write_body: BodyLimits,
    write_timeout: Duration,
    naming: Arc<Naming>,
    query_body: BodyLimits,
    query_timeout: Duration,
    lookback_ms: i64,
    features: Features,
    origins: Arc<Origins>,
    proxy: Arc<Proxy>,
    /// Every key of the configuration and its value.
    settings: Arc<[(String, String)]>,
}

impl HttpLimits {
    /// The bounds that follow from the configuration.
    pub fn new(config: &Config) -> HttpLimits {
        let timeout = config.write.read_body_timeout;
        HttpLimits {
            max_connections: Descriptors::of(config).http,
            header_timeout: config.http_header_timeout,
            max_header_bytes: config.http_max_header_bytes.bytes(),
            write_body: BodyLimits {
                max_bytes: config.write.max_request_bytes.0,
                timeout,
            },
            write_timeout: config.write.request_timeout,
            naming: Arc::new(config.naming()),
            query_body: BodyLimits {
                max_bytes: config.read.max_request_bytes.0,
                timeout,
            },
            query_timeout: config.read.timeout,
            lookback_ms: i64::try_from(config.read.lookback.as_millis()).unwrap_or(i64::MAX),
            features: config.query_features(),
            origins: Arc::new(Origins::new(&config.http_cors_origin.0)),
            proxy: Arc::new(Proxy::new(config)),
            settings: effective(config).into(),
        }
    }
}

/// What handlers share.
#[derive(Clone)]
pub struct App {
    backend: Arc<Backend>,
    metrics: Arc<Metrics>,
    limits: HttpLimits,
    clock: Arc<dyn Clock>,
    access: Arc<AccessControl>,
    web: Option<Arc<WebConfig>>,
    started_ms: i64,
}

impl App {
    /// A frontend to `backend` for those whom `access` lets in. The clock tells queries what now is.
    pub fn new(
        backend: Arc<Backend>,
        metrics: Arc<Metrics>,
        limits: HttpLimits,
        clock: Arc<dyn Clock>,
        access: Arc<AccessControl>,
    ) -> App {
        App {
            backend,
            metrics,
            limits,
            started_ms: clock.now_ms(),
            clock,
            access,
            web: None,
        }
    }

    /// The same, for those whom Prometheus's web configuration file lets in too.
    #[must_use]
    pub fn with_web_config(self, web: Option<Arc<WebConfig>>) -> App {
        App { web, ..self }
    }

    /// The bounds of the heads of requests.
    fn head_limits(&self) -> HeadLimits {
        HeadLimits {
            max_bytes: self.limits.max_header_bytes,
            budget: self.metrics.read_bytes_in_flight().clone(),
        }
    }

    /// Every endpoint, for paths as clients write them.
    pub fn router(&self) -> Router {
        let (proxy, mut routes) = (&self.limits.proxy, self.routes());
        if !proxy.prefix().is_empty() {
            // Only where no route has the whole path, so that a prefix such as /metrics hides none.
            let strip = middleware::map_request_with_state(proxy.clone(), paths::strip_prefix);
            routes = routes.clone().fallback_service(strip.layer(routes));
        }
        // Around the routes, since a layer of theirs sees a request only when its route is chosen.
        let tidy = middleware::map_request_with_state(proxy.clone(), paths::tidy);
        Router::new().fallback_service(tidy.layer(routes))
    }

    fn routes(&self) -> Router {
        let write = || post(remote_write::remote_write);
        let query = || get(query::instant).post(query::instant);
        let range = || get(query::range).post(query::range);
        Routes::new()
            .route("/api/v1/write", self.observed("write", WRITE, write()))
            .route("/api/v1/push", self.observed("write", WRITE, write()))
            .route("/api/v1/receive", self.observed("write", WRITE, write()))
            .route("/api/v1/query", self.observed("query", READ, query()))
            .route("/api/v1/query_range", self.observed("query_range", READ, range()))
            .route(
                "/api/v1/series",
                self.observed("series", READ, get(query::series).post(query::series)),
            )
            .route(
                "/api/v1/labels",
                self.observed("labels", READ, get(query::label_names).post(query::label_names)),
            )
            .route(
                "/api/v1/label/{name}/values",
                self.observed("label_values", READ, get(query::label_values)),
            )
            .route(
                "/api/v1/metadata",
                self.observed("metadata", READ, get(extras::metadata)),
            )
            .route(
                "/api/v1/query_exemplars",
                self.observed(
                    "query_exemplars",
                    READ,
                    get(extras::exemplars).post(extras::exemplars),
                ),
            )
            .route(
                "/api/v1/format_query",
                self.observed(
                    "format_query",
                    Need::Login,
                    get(expressions::format).post(expressions::format),
                ),
            )
            .route(
                "/api/v1/parse_query",
                self.observed(
                    "parse_query",
                    Need::Login,
                    get(expressions::parse).post(expressions::parse),
                ),
            )
            .route(
                "/api/v1/read",
                self.observed("read", READ, post(remote_read::read)),
            )
            .route(
                "/federate",
                self.observed("federate", READ, get(federate::federate)),
            )
            .merge(self.push_routes())
            .merge(self.about_the_node())
            .merge(self.about_alerts())
            .merge(self.about_stored_series())
            .route(
                "/-/healthy",
                self.observed("healthy", Need::Nothing, get(admin::healthy)),
            )
            .route(
                "/-/ready",
                self.observed("ready", Need::Nothing, get(admin::ready)),
            )
            .route(
                "/metrics",
                self.observed("metrics", Need::Cluster(Role::Read), get(admin::metrics)),
            )
            .merge(self.about_refused_heads())
            .finish()
            .fallback(admin::nothing_here)
            .method_not_allowed_fallback(admin::wrong_method)
            .layer(middleware::from_fn_with_state(self.clone(), origins::allow))
            .with_state(self.clone())
    }

    /// Where requests go on to whose heads are refused.
    fn about_refused_heads(&self) -> Routes {
        let (max_bytes, budget) = (
            self.limits.max_header_bytes,
            self.metrics.read_bytes_in_flight().limit(),
        );
        Flaw::ALL.into_iter().fold(Routes::new(), |routes, flaw| {
            let answer = any(async move || flaw.answer(max_bytes, budget));
            routes.route(flaw.path(), self.observed("refused", Need::Nothing, answer))
        })
    }

    /// Deleting series, and counting them.
    fn about_stored_series(&self) -> Routes {
        Routes::new()
            .route(
                "/api/v1/admin/tsdb/delete_series",
                self.observed(
                    "delete_series",
                    Need::Tenant(Role::Admin),
                    post(query::delete_series).put(query::delete_series),
                ),
            )
            .route(
                "/api/v1/admin/tsdb/clean_tombstones",
                self.observed(
                    "clean_tombstones",
                    Need::Tenant(Role::Admin),
                    post(query::clean_tombstones).put(query::clean_tombstones),
                ),
            )
            .route(
                "/api/v1/status/cardinality",
                self.observed("cardinality", READ, get(status::cardinality)),
            )
            .route(
                "/api/v1/status/tsdb",
                self.observed("tsdb_status", READ, get(status::tsdb)),
            )
    }

    /// What pages and clients ask about a Prometheus before they trust it.
    fn about_the_node(&self) -> Routes {
        let free = ui::routes(admin::FRONT_PAGE).merge(tenant_links::routes());
        let about_the_program = Router::new()
            .route("/api/v1/status/buildinfo", get(admin::build_info))
            .route("/api/v1/features", get(features::features));
        let about_the_cluster = Router::new()
            .route("/api/v1/status/runtimeinfo", get(admin::runtime_info))
            .route("/api/v1/status/cluster", get(overview::cluster))
            .route("/api/v1/status/config", get(admin::config))
            .route("/api/v1/status/flags", get(admin::flags));
        let mut of_a_tenant = Router::new()
            .route("/api/v1/targets", get(targets::targets))
            .route("/api/v1/alertmanagers", get(targets::alertmanagers))
            .route("/api/v1/scrape_pools", get(targets::pools));
        for (path, data) in admin::EMPTY {
            of_a_tenant = of_a_tenant.route(path, get(async move || query::constant(data)));
        }
        self.observe(free, "page", Need::Nothing)
            .merge(self.observe(about_the_program, "status", Need::Login))
            .merge(self.observe(about_the_cluster, "status", Need::Cluster(Role::Read)))
            .merge(self.observe(of_a_tenant, "status", READ))
    }

    /// Lets those in who have what a route needs, counts its requests under `handler`, and lets shutdown wait for them.
    fn observed(&self, handler: &'static str, need: Need, route: MethodRouter<App>) -> Guarded {
        let observe = move |State(app): State<App>, request: Request, next: Next| {
            observe(app, handler, need, request, next)
        };
        Guarded(route.layer(middleware::from_fn_with_state(self.clone(), observe)))
    }

    /// The same for several routes that aren't told apart.
    fn observe(&self, routes: Router<App>, handler: &'static str, need: Need) -> Routes {
        let observe = move |State(app): State<App>, request: Request, next: Next| {
            observe(app, handler, need, request, next)
        };
        Routes(routes.route_layer(middleware::from_fn_with_state(self.clone(), observe)))
    }
}

const WRITE: Need = Need::Tenant(Role::Write);
const READ: Need = Need::Tenant(Role::Read);

async fn observe(app: App, handler: &'static str, need: Need, mut request: Request, next: Next) -> Response {
    let started = Instant::now();
    let _running = app.backend.running(handler);
    let response = match admission::admit(&app, need, &mut request).await {
        Ok(grant) => {
            request.extensions_mut().insert(grant);
            next.run(request).await
        }
        Err(error) => admission::refused(need, &error, request).await,
    };
    app.metrics
        .count_request(handler, response.status().as_u16(), started.elapsed());
    response
}

/// Who was let in.
fn grant(extensions: &Extensions) -> Result<&Grant, ApiError> {
    let unasked = || ApiError::new(ErrorCode::Internal, "the request passed no access control");
    extensions.get::<Grant>().ok_or_else(unasked)
}

/// The tenant that a request was let in for.
fn tenant(extensions: &Extensions) -> Result<Arc<str>, ApiError> {
    Ok(grant(extensions)?.tenant.clone())
}
