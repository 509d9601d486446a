//! Answers the checks and setup requests that senders make to Elasticsearch before they write. Nothing is stored.

use axum::Json;
use axum::extract::{Path, Request, State};
use axum::response::{IntoResponse, Response};
use http::{Method, StatusCode};
use quorate_http_server::app::App;
use quorate_http_server::body;
use quorate_http_server::response::{EmptyObject, plain, refused};
use serde::Serialize;

/// The version of Elasticsearch that is reported, which is the last minor version of 8. It can't be lower, because by
/// default Beats refuse a server that is older than they are. It can't be higher, because senders of version 7 don't
/// know version 9.
const VERSION: &str = "8.19.0";
const NAME: &str = "quorate";
/// The cluster UUID, which Logstash's monitoring and Beats report. It has the same length as a UUID of Elasticsearch.
const CLUSTER_UUID: &str = "quorate-00000000000000";

const UNSUPPORTED: &str = "Of Elasticsearch's API, Quorate has only _bulk and the calls that shippers make before it. Send \
                           documents to /elasticsearch/_bulk. Search and delete lines with LogQL: in the Logs view, with \
                           `quorate logs`, or at /loki/api/v1.";
/// The error for a request to list the nodes (*sniffing*). A sender that got such a list would replace its configured
/// addresses with it, and so lose the path prefix. After an error, the sender keeps its addresses.
const NO_SNIFFING: &str = "Quorate lists no nodes, because their addresses would lack the path /elasticsearch. Turn off \
                           sniffing (in Fluentd: reload_connections false), and name the nodes or a load balancer.";

/// Returns `response` if the node can store lines, and otherwise an error, so that a sender that knows several nodes
/// tries another.
fn if_ready(app: &App, response: impl IntoResponse) -> Response {
    match app.backend.apis() {
        Ok(_) => response.into_response(),
        Err(error) => refused(&error),
    }
}

#[derive(Serialize)]
struct ServerInfo {
    name: &'static str,
    cluster_name: &'static str,
    cluster_uuid: &'static str,
    version: Version,
    tagline: &'static str,
}

#[derive(Serialize)]
struct Version {
    number: &'static str,
    build_flavor: &'static str,
    build_type: &'static str,
    build_hash: &'static str,
    build_date: &'static str,
    build_snapshot: bool,
    lucene_version: &'static str,
    minimum_wire_compatibility_version: &'static str,
    minimum_index_compatibility_version: &'static str,
}

pub(super) async fn version(State(app): State<App>) -> Response {
    let info = ServerInfo {
        name: NAME,
        cluster_name: NAME,
        cluster_uuid: CLUSTER_UUID,
        version: Version {
            number: VERSION,
            build_flavor: "default",
            build_type: NAME,
            build_hash: env!("CARGO_PKG_VERSION"),
            build_date: "1970-01-01T00:00:00Z",
            build_snapshot: false,
            lucene_version: "9.12.2",
            minimum_wire_compatibility_version: "7.17.0",
            minimum_index_compatibility_version: "7.0.0",
        },
        // Clients check that the tagline is exactly Elasticsearch's.
        tagline: "You Know, for Search",
    };
    if_ready(&app, Json(info))
}

#[derive(Serialize)]
struct Health {
    cluster_name: &'static str,
    status: &'static str,
    timed_out: bool,
}

pub(super) async fn health(State(app): State<App>) -> Response {
    let health = Health {
        cluster_name: NAME,
        status: "green",
        timed_out: false,
    };
    if_ready(&app, Json(health))
}

pub(super) async fn health_as_text(State(app): State<App>) -> Response {
    let seconds = app.clock.now_ms() / 1_000;
    if_ready(&app, plain(StatusCode::OK, format!("{seconds} {NAME} green")))
}

#[derive(Serialize)]
pub(super) struct LicenseInfo {
    license: License,
    features: Features,
}

#[derive(Serialize)]
struct License {
    uid: &'static str,
    r#type: &'static str,
    mode: &'static str,
    status: &'static str,
}

#[derive(Serialize)]
struct Features {
    #[serde(rename = "ilm")]
    lifecycle_policies: Feature,
}

#[derive(Serialize)]
struct Feature {
    available: bool,
    enabled: bool,
}

/// Reports an active licence, and support for lifecycle policies. Logstash and Beats write only to a server that has a
/// licence, and they also check whether it supports lifecycle policies.
pub(super) async fn license() -> Json<LicenseInfo> {
    Json(LicenseInfo {
        license: License {
            uid: CLUSTER_UUID,
            r#type: "basic",
            mode: "basic",
            status: "active",
        },
        features: Features {
            lifecycle_policies: Feature {
                available: true,
                enabled: true,
            },
        },
    })
}

#[derive(Serialize)]
struct Acknowledged {
    acknowledged: bool,
}

/// Reports that any definition that a sender asks for, such as a template, already exists. Otherwise the sender would
/// upload a definition of several megabytes.
pub(super) async fn definition(request: Request) -> Response {
    let (head, unread) = request.into_parts();
    body::refuse(&head.headers, unread).await;
    match head.method {
        Method::GET | Method::HEAD => Json(EmptyObject {}).into_response(),
        _ => Json(Acknowledged { acknowledged: true }).into_response(),
    }
}

/// Handles a request for an index. The router can't distinguish the name of an index from that of an API, such as
/// `_search`, so this handler does.
pub(super) async fn index(Path(index): Path<String>, request: Request) -> Response {
    if index.starts_with('_') || matches!(*request.method(), Method::POST | Method::DELETE) {
        unsupported(request).await
    } else {
        definition(request).await
    }
}

#[derive(Serialize)]
pub(super) struct Refreshed {
    #[serde(rename = "_shards")]
    shards: ShardCounts,
}

#[derive(Serialize)]
struct ShardCounts {
    total: u32,
    successful: u32,
    failed: u32,
}

/// Reports a successful refresh. There is nothing to do, because a line can be read as soon as it is acknowledged.
pub(super) async fn refresh() -> Json<Refreshed> {
    Json(Refreshed {
        shards: ShardCounts {
            total: 1,
            successful: 1,
            failed: 0,
        },
    })
}

/// Refuses an unsupported request. The error is plain text, because rsyslog without its bulk mode would treat JSON as a
/// success.
pub(super) async fn unsupported(request: Request) -> Response {
    let (head, unread) = request.into_parts();
    body::refuse(&head.headers, unread).await;
    let is_sniffing = head.uri.path().starts_with("/elasticsearch/_nodes");
    let why = if is_sniffing { NO_SNIFFING } else { UNSUPPORTED };
    plain(StatusCode::BAD_REQUEST, why.into())
}
