//! The errors of the trace APIs, and parts of their responses.

use std::iter;

use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::CONTENT_TYPE;
use quorate_api::ApiError;
use quorate_http_server::response::{add_retry_after, status_of, with_error_code};
use quorate_http_server::success::JSON;
use quorate_span::TraceId;
use serde::Serialize;

/// The media type that Tempo's clients ask for.
pub(super) const PROTOBUF: &str = "application/protobuf";

/// The API that a request belongs to. Each has its own format for errors.
#[derive(Debug, Clone, Copy)]
pub(super) enum Protocol {
    Tempo,
    Jaeger,
    JaegerV3,
}

/// A response of Jaeger's first API. `T` is the type of its items.
#[derive(Serialize)]
pub(super) struct JaegerResponse<T> {
    data: Option<Vec<T>>,
    total: usize,
    limit: usize,
    offset: usize,
    errors: Option<Vec<JaegerError>>,
}

impl<T> JaegerResponse<T> {
    pub(super) fn new(data: Option<Vec<T>>, errors: Option<Vec<JaegerError>>) -> JaegerResponse<T> {
        let total = data.as_ref().map_or(0, Vec::len);
        JaegerResponse {
            data,
            total,
            limit: 0,
            offset: 0,
            errors,
        }
    }
}

/// The reason why a request to Jaeger's first API has failed, or why its response is incomplete.
#[derive(Serialize)]
pub(super) struct JaegerError {
    /// The HTTP status of a failed request.
    #[serde(skip_serializing_if = "Option::is_none")]
    code: Option<u16>,
    #[serde(rename = "msg")]
    message: String,
    #[serde(rename = "traceID", skip_serializing_if = "Option::is_none")]
    trace_id: Option<String>,
}

impl JaegerError {
    pub(super) fn warning(message: String) -> JaegerError {
        JaegerError {
            code: None,
            message,
            trace_id: None,
        }
    }

    pub(super) fn unknown_trace(id: TraceId) -> JaegerError {
        JaegerError {
            code: None,
            message: "trace not found".to_owned(),
            trace_id: Some(id.to_string()),
        }
    }
}

/// An operation in both versions of Jaeger's API.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct JaegerOperation<'a> {
    pub(super) name: &'a str,
    pub(super) span_kind: &'static str,
}

#[derive(Serialize)]
struct JaegerV3Failure<'a> {
    error: JaegerV3Error<'a>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct JaegerV3Error<'a> {
    http_code: u16,
    message: &'a str,
}

impl Protocol {
    pub(super) fn error(self, status: StatusCode, message: &str) -> Response {
        let code = status.as_u16();
        let body = match self {
            Protocol::Tempo => return (status, format!("{message}\n")).into_response(),
            Protocol::Jaeger => {
                let error = JaegerError {
                    code: Some(code),
                    message: message.to_owned(),
                    trace_id: None,
                };
                json_text(&JaegerResponse::<()>::new(None, Some(vec![error])))
            }
            Protocol::JaegerV3 => {
                let error = JaegerV3Error {
                    http_code: code,
                    message,
                };
                json_text(&JaegerV3Failure { error })
            }
        };
        (status, [(CONTENT_TYPE, JSON)], body).into_response()
    }

    pub(super) fn failure(self, error: &ApiError) -> Response {
        let mut response = self.error(status_of(error), &error.message);
        add_retry_after(&mut response, error);
        with_error_code(response, error)
    }
}

/// Returns the JSON of a response, or of one part of a response that is written while the client reads it.
pub(super) fn json_text(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("all keys are strings")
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

/// Returns the separator that precedes the item at this position of a JSON array.
pub(super) fn comma(at: usize) -> &'static str {
    if at == 0 { "" } else { "," }
}

/// The field `warnings` with the comma before it, or nothing if there are none.
pub(super) fn warnings_field(warnings: &[String]) -> String {
    match warnings {
        [] => String::new(),
        _ => format!(",\"warnings\":{}", json_text(&warnings)),
    }
}
