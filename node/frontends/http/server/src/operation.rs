//! The routes that every node has, whichever APIs it serves: health, readiness, metrics and the web UI.

use axum::Router;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use http::header::CONTENT_ENCODING;
use http::{HeaderMap, HeaderValue, StatusCode};
use quorate_api::{ApiError, Need};
use quorate_proto::ErrorCode;
use quorate_proto::WRITES_ARE_REFUSED;

use crate::app::App;
use crate::backend::{NO_QUORUM, SHARDS_WITHOUT_QUORUM};
use crate::formats::{Format, Representation};
use crate::long_uri::HeadError;
use crate::routes::description::Body::{self, Empty, Media};
use crate::routes::description::{ErrorFormat, Parameter, required};
use crate::routes::route::Method::Get;
use crate::routes::route::{READ_ALL, Section, group, route};
use crate::routes::schema::Schema::Text;
use crate::{body, response, tenant_links, ui};

/// Reports that the process is running. It doesn't check whether the node can serve requests, because a failed liveness
/// probe causes a restart, which wouldn't help.
async fn healthy() -> Response {
    "quorate is healthy.\n".into_response()
}

/// Reports whether requests should be sent here. If not, the response has a line for each thing that the node waits
/// for.
async fn ready(State(app): State<App>, uri: http::Uri) -> Response {
    let mut pending = app.backend.pending();
    // A lost quorum or a lack of space makes all nodes unready at once. A load balancer would then drop all of them,
    // and the web UI would be unreachable when it is needed most. So a probe can exclude these reasons with
    // `?exclude=quorum`.
    if uri.query() == Some("exclude=quorum") {
        let of_all_nodes = [NO_QUORUM, SHARDS_WITHOUT_QUORUM, WRITES_ARE_REFUSED];
        pending.retain(|reason| !of_all_nodes.iter().any(|beginning| reason.starts_with(beginning)));
    }
    if pending.is_empty() {
        "quorate is ready.\n".into_response()
    } else {
        let text = format!("quorate is not ready:\n{}\n", pending.join("\n"));
        (StatusCode::SERVICE_UNAVAILABLE, text).into_response()
    }
}

async fn metrics(State(app): State<App>, headers: HeaderMap) -> Response {
    let formats = [Format::OpenMetrics1, Format::OpenMetrics0, Format::Text];
    let wanted = Representation::of(&headers, &formats);
    let rendered = match wanted.format {
        Format::Text => app.metrics.render_text(),
        _ => app.metrics.render(),
    };
    let Ok(text) = rendered else {
        return response::failure(&ApiError::new(
            ErrorCode::Internal,
            "the metrics can't be written",
        ));
    };
    let (body, compressed) = body::write(std::iter::once(text), body::takes_gzip(&headers));
    let mut response = Response::new(body);
    wanted.describe(response.headers_mut());
    if compressed {
        response
            .headers_mut()
            .insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    response
}

/// The response at `/` for clients that only check for a server. Browsers get the web UI.
const FRONT_PAGE: &str = "This is a node of Quorate. It answers Prometheus's API at /api/v1.\n";

/// The routes of this file.
pub fn section() -> Section {
    const LINE: Body = Media(&["text/plain"], "one line");
    const TENANT: Parameter = required("tenant", Text, "The tenant to select in the web UI.");
    let exposition = Media(
        &["text/plain", "application/openmetrics-text"],
        "the exposition format that `Accept` prefers",
    );
    let routes = vec![
        route(&[Get], "/-/healthy", healthy)
            .guard(Need::Nothing, "healthy")
            .describe("Check that the process runs", 200, LINE)
            .also_below("/alertmanager"),
        route(&[Get], "/-/ready", ready)
            .guard(Need::Nothing, "ready")
            .describe("Check that the node can serve requests", 200, LINE)
            .also_below("/alertmanager")
            // Senders for Loki, such as Vector, check these paths before they write.
            .also_at(&["/ready", "/logs/ready"])
            .details(
                "A node is ready while it can write to every shard and read it linearizably. Otherwise it returns 503, with a \
                 line for each thing that it waits for. With `?exclude=quorum`, a node that has caught up once stays ready \
                 while shards have no quorum or no room.",
            )
            .errors(&[503]),
        route(&[Get], "/metrics", metrics)
            .guard(READ_ALL, "metrics")
            .describe("Get the node's own metrics", 200, exposition),
        group("/", ui::routes(FRONT_PAGE))
            .guard(Need::Nothing, "page")
            .describe("Open the web UI", 200, Media(&["text/html", "text/plain"], "the web UI, or one line if `Accept` lacks HTML"))
            .details("The views of the web UI, such as `/explore`, and its files are directly below `/`."),
        route(&[Get], "/tenants/{tenant}", tenant_links::redirect)
            .guard(Need::Nothing, "page")
            .describe("Redirect to the web UI of a tenant", 302, Empty)
            .details("Links in the notifications of a tenant begin with this path.")
            .error_format(ErrorFormat::Prometheus)
            .parameters(&[TENANT]),
        route(&[Get], "/tenants/{tenant}/{*view}", tenant_links::redirect)
            .guard(Need::Nothing, "page")
            .describe("Redirect to a view of the web UI of a tenant", 302, Empty)
            .error_format(ErrorFormat::Prometheus)
            .parameters(&[TENANT, required("view", Text, "A view of the web UI, such as `alerts`.")])
            .errors(&[404]),
        group("/-/refused/{reason}", malformed_requests())
            .guard(Need::Nothing, "refused")
            .describe("Explain a malformed request", 400, LINE)
            .details("Clients don't call this route. The node redirects a request here internally if it can't parse its head.")
            .parameters(&[required("reason", Text, "What is wrong, such as `not-http`.")])
            .errors(&[414, 431, 503, 505]),
    ];
    Section {
        title: "Health, metrics and the web UI",
        introduction: "Use `/-/healthy` as a liveness probe and `/-/ready` as a readiness probe.",
        error_format: ErrorFormat::Text,
        routes,
    }
}

fn malformed_requests() -> Router<App> {
    HeadError::ALL.into_iter().fold(Router::new(), |router, error| {
        let explain = async move |State(app): State<App>| {
            error.response(
                app.limits.max_header_bytes,
                app.metrics.read_bytes_in_flight().limit(),
            )
        };
        router.route(error.path(), any(explain))
    })
}
