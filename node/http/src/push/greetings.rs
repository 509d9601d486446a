//! What agents ask before they send samples, or send beside them. They want an answer; nothing of it is stored.

use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use http::StatusCode;
use quorate_api::Need;
use serde_json::json;

use super::replies::INFLUX_VERSION;
use crate::{App, Routes, WRITE, body, write};

pub(super) fn routes(app: &App) -> Routes {
    let mut probes = Router::new();
    let mut of_senders = Router::new();
    for prefix in ["", "/influx"] {
        probes = probes
            .route(
                &format!("{prefix}/ping"),
                get((StatusCode::NO_CONTENT, [INFLUX_VERSION])),
            )
            .route(&format!("{prefix}/health"), get(influx_health));
        of_senders = of_senders.route(&format!("{prefix}/query"), get(influx_query).post(influx_query));
    }
    for prefix in ["", "/datadog"] {
        for (path, answer) in [
            ("api/v1/validate", get(Json(json!({"valid": true})))),
            ("api/v1/check_run", post(discard)),
            ("api/v1/metadata", post(discard)),
            ("api/beta/sketches", post(refuse_sketches)),
            ("intake", post(discard)),
        ] {
            of_senders = of_senders.route(&format!("{prefix}/{path}"), answer);
        }
    }
    app.observe(probes, "greeting", Need::Nothing)
        .merge(app.observe(of_senders, "greeting", WRITE))
}

async fn influx_health(State(app): State<App>) -> Response {
    let (status, word) = match app.backend.pending().is_empty() {
        true => (StatusCode::OK, "pass"),
        false => (StatusCode::SERVICE_UNAVAILABLE, "fail"),
    };
    (
        status,
        Json(json!({"name": "quorate", "status": word, "checks": []})),
    )
        .into_response()
}

/// Telegraf creates its database first, and others look whether it is there.
async fn influx_query(State(app): State<App>, request: Request) -> Response {
    let (head, form) = request.into_parts();
    let read = body::read_charged(
        &head.headers,
        form,
        app.limits.query_body,
        app.metrics.read_bytes_in_flight(),
    );
    let (form, _charge) = match read.await {
        Ok(read) => read,
        Err(error) => return write::refused(&error),
    };
    let places = [head.uri.query().unwrap_or_default().as_bytes(), &form];
    let statement = places
        .into_iter()
        .flat_map(form_urlencoded::parse)
        .find(|(name, _)| name == "q");
    let statement = statement.unwrap_or_default().1.trim().to_ascii_uppercase();
    let (status, answer) = if statement.starts_with("CREATE ") {
        (StatusCode::OK, json!({"results": [{"statement_id": 0}]}))
    } else if statement.starts_with("SHOW DATABASES") {
        let databases = json!({"name": "databases", "columns": ["name"], "values": [["_internal"]]});
        (
            StatusCode::OK,
            json!({"results": [{"statement_id": 0, "series": [databases]}]}),
        )
    } else {
        (
            StatusCode::BAD_REQUEST,
            json!({"error": "Quorate answers no InfluxQL; ask in PromQL at /api/v1/query"}),
        )
    };
    (status, [INFLUX_VERSION], Json(answer)).into_response()
}

/// Datadog's events, service checks and descriptions of hosts.
async fn discard(request: Request) -> Response {
    let (head, unread) = request.into_parts();
    body::refuse(&head.headers, unread).await;
    (StatusCode::ACCEPTED, Json(json!({"status": "ok"}))).into_response()
}

/// After a 404 the agent would send them again and again, from the queue that its series need.
async fn refuse_sketches(request: Request) -> Response {
    discard(request).await;
    let errors = ["sketches are not taken; send distributions to sockets.statsd_listen"];
    (StatusCode::BAD_REQUEST, Json(json!({"errors": errors}))).into_response()
}
