//! Version 2 of Alertmanager's API, and Mimir's API for the notification configuration.

pub(crate) mod alerts;
pub(crate) mod config;
pub(crate) mod routes;
pub(crate) mod silences;
pub(crate) mod status;

use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use http::header::{CACHE_CONTROL, CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderValue, StatusCode};
use quorate_api::ApiError;
use quorate_http_server::response::{status_of, with_error_code};
use quorate_proto::ErrorCode;

/// The size above which a text is parsed off the async worker, because parsing it takes a millisecond or more.
const SLOW_TO_PARSE_BYTES: usize = 64 << 10;

/// Responds with JSON as Alertmanager does.
fn respond(result: Result<impl Into<Body>, ApiError>) -> Response {
    let headers = [(CONTENT_TYPE, "application/json"), (CACHE_CONTROL, "no-store")];
    result.map_or_else(
        |error| failure(&error),
        |json| (headers, json.into()).into_response(),
    )
}

/// Responds to a change that has no result.
fn done(result: Result<(), ApiError>) -> Response {
    result.map_or_else(|error| failure(&error), |()| StatusCode::OK.into_response())
}

/// Responds with an error as Alertmanager does: the body is a JSON string.
fn failure(error: &ApiError) -> Response {
    let status = status_of(error);
    let text = serde_json::Value::from(error.message.as_str()).to_string();
    let mut response = (status, [(CONTENT_TYPE, "application/json")], text).into_response();
    if error.code.retryable() {
        response
            .headers_mut()
            .insert(RETRY_AFTER, HeaderValue::from_static("1"));
    }
    with_error_code(response, error)
}

fn bad(what: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::BadData, what)
}
