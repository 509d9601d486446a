//! The errors of the trace APIs, and parts of their responses.

use std::iter;

use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::CONTENT_TYPE;
use quorate_api::ApiError;
use quorate_http_server::response::{add_retry_after, status_of, with_error_code};
use quorate_http_server::success::JSON;
use serde_json::{Value, json};

/// The media type that Tempo's clients ask for.
pub(super) const PROTOBUF: &str = "application/protobuf";

/// The API that a request belongs to. Each has its own format for errors.
#[derive(Debug, Clone, Copy)]
pub(super) enum Protocol {
    Tempo,
    Jaeger,
    JaegerV3,
}

impl Protocol {
    pub(super) fn error(self, status: StatusCode, message: &str) -> Response {
        let code = status.as_u16();
        let body = match self {
            Protocol::Tempo => return (status, format!("{message}\n")).into_response(),
            Protocol::Jaeger => json!({
                "data": null, "total": 0, "limit": 0, "offset": 0, "errors": [{"code": code, "msg": message}],
            }),
            Protocol::JaegerV3 => json!({"error": {"httpCode": code, "message": message}}),
        };
        (status, [(CONTENT_TYPE, JSON)], body.to_string()).into_response()
    }

    pub(super) fn failure(self, error: &ApiError) -> Response {
        let mut response = self.error(status_of(error), &error.message);
        add_retry_after(&mut response, error);
        with_error_code(response, error)
    }
}

/// Yields `open`, then `items` with commas between them, then `close`.
pub(super) fn enclosed(
    open: String,
    items: impl Iterator<Item = impl std::fmt::Display>,
    close: String,
) -> impl Iterator<Item = String> {
    let items = items.enumerate().map(|(at, item)| format!("{}{item}", comma(at)));
    iter::once(open).chain(items).chain([close])
}

/// What precedes the item at this position of a JSON array.
pub(super) fn comma(at: usize) -> &'static str {
    if at == 0 { "" } else { "," }
}

/// The field `warnings` with the comma before it, or nothing if there are none.
pub(super) fn warnings_field(warnings: &[String]) -> String {
    match warnings {
        [] => String::new(),
        _ => format!(",\"warnings\":{}", Value::from(warnings)),
    }
}
