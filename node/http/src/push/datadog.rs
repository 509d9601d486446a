//! What Datadog's agent asks before it sends samples, or sends beside them. It wants an answer; nothing of it is stored.

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use http::StatusCode;
use serde_json::json;

use crate::{App, Routes, WRITE, body};

pub(super) fn routes(app: &App) -> Routes {
    let mut of_senders = Router::new();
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
    app.observe(of_senders, "greeting", WRITE)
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
