//! The requests that Datadog's agent sends besides its samples. They need a response, but nothing is stored.

use axum::Json;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use quorate_http_server::body;
use serde::Serialize;

use super::error_bodies::DatadogErrors;

#[derive(Serialize)]
struct Validation {
    valid: bool,
}

#[derive(Serialize)]
struct Accepted {
    status: &'static str,
}

/// Confirms that the API key is valid. Access control has checked it already.
pub(crate) async fn validate() -> Response {
    Json(Validation { valid: true }).into_response()
}

/// Accepts and discards Datadog's events, service checks and descriptions of hosts.
pub(crate) async fn discard(request: Request) -> Response {
    let (head, unread) = request.into_parts();
    body::refuse(&head.headers, unread).await;
    (StatusCode::ACCEPTED, Json(Accepted { status: "ok" })).into_response()
}

/// Refuses sketches with a 400. After a 404, the agent would keep retrying them, and they would fill the retry queue
/// that its series also use.
pub(crate) async fn refuse_sketches(request: Request) -> Response {
    discard(request).await;
    let errors = ["sketches are not taken; send distributions to sockets.statsd_listen"];
    (StatusCode::BAD_REQUEST, Json(DatadogErrors { errors })).into_response()
}
