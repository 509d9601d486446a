//! Responses in Prometheus's envelope and in plain text.

use std::marker::PhantomData;

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::header::{CONTENT_ENCODING, CONTENT_TYPE, RETRY_AFTER, VARY};
use http::{HeaderValue, StatusCode};
use quorate_api::{ApiError, ResponseBudget};
use quorate_proto::ErrorCode;
use schemars::JsonSchema;
use serde::Serialize;

use crate::body;

const JSON: HeaderValue = HeaderValue::from_static("application/json");

/// What a handler of [`typed_route`](crate::routes::route::typed_route) returns.
pub type JsonResult<T> = Result<Envelope<T>, Failure>;

/// A successful response with a `T` as its `data`.
pub struct Envelope<T> {
    body: Bytes,
    /// The marker makes `Envelope` contravariant in `T`, so a handler may serialize a borrowing `T<'a>` and return an
    /// `Envelope<T<'static>>`.
    kind: PhantomData<fn(T)>,
}

impl<T: Serialize> Envelope<T> {
    /// Writes `data`.
    pub fn of(data: &T) -> JsonResult<T> {
        Envelope::with_warnings(data, Vec::new())
    }

    /// Writes `data`, and the warnings after it.
    pub fn with_warnings(data: &T, warnings: Vec<String>) -> JsonResult<T> {
        Ok(Envelope {
            body: enveloped(&to_json(data)?, &warnings),
            kind: PhantomData,
        })
    }
}

impl<T> Envelope<T> {
    /// Charges the response to `budget` until it is sent.
    pub fn charged(self, budget: &ResponseBudget, tenant: &str) -> JsonResult<T> {
        Ok(Envelope {
            body: budget.charge_body(tenant, self.body)?,
            kind: PhantomData,
        })
    }
}

impl<T> IntoResponse for Envelope<T> {
    fn into_response(self) -> Response {
        json(self.body)
    }
}

/// An error that is sent in Prometheus's form.
pub struct Failure(ApiError);

impl From<ApiError> for Failure {
    fn from(error: ApiError) -> Failure {
        Failure(error)
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        failure(&self.0)
    }
}

/// The body of a failed response.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "Error", rename_all = "camelCase")]
pub struct ErrorBody<'a> {
    #[schemars(extend("enum" = ["error"]))]
    status: &'a str,
    /// The class of the error, such as `bad_data` or `timeout`.
    error_type: &'a str,
    /// What is wrong, for people. Its wording may change.
    error: &'a str,
}

/// A time in RFC 3339.
#[derive(Serialize, JsonSchema)]
#[schemars(inline, description = "", extend("format" = "date-time"))]
pub struct Rfc3339(pub String);

/// The JSON `{}`.
#[derive(Default, Serialize)]
pub struct EmptyObject {}

/// The JSON `[]`.
pub type EmptyArray = [(); 0];

/// A value as JSON.
pub fn to_json(value: &impl Serialize) -> Result<String, ApiError> {
    serde_json::to_string(value).map_err(|error| ApiError::new(ErrorCode::Internal, error.to_string()))
}

/// A successful response whose `data` is this JSON.
pub fn constant(data: impl AsRef<str>) -> Response {
    with_warnings(data.as_ref(), &[])
}

/// A successful response whose `data` is this JSON, with warnings.
pub fn with_warnings(data: &str, warnings: &[String]) -> Response {
    json(enveloped(data, warnings))
}

/// The body of a successful response whose `data` is this JSON.
pub fn enveloped(data: &str, warnings: &[String]) -> Bytes {
    let warnings = match warnings {
        [] => String::new(),
        _ => format!(",\"warnings\":{}", serde_json::Value::from(warnings)),
    };
    let parts = ["{\"status\":\"success\",\"data\":", data, &warnings, "}"];
    parts.concat().into()
}

/// A successful response with this JSON as its body.
pub fn json(body: Bytes) -> Response {
    write_json(std::iter::once(body), false)
}

/// Returns a successful response whose body consists of these pieces. The body is compressed if `gzip` is true.
pub fn write_json<P>(pieces: impl Iterator<Item = P> + Send + 'static, gzip: bool) -> Response
where
    P: AsRef<[u8]> + Into<Bytes> + Send + 'static,
{
    let (body, compressed) = body::write(pieces, gzip);
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, JSON);
    headers.insert(VARY, HeaderValue::from_static("Accept-Encoding"));
    if compressed {
        headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    response
}

/// A failed response in Prometheus's form.
pub fn failure(error: &ApiError) -> Response {
    let body = ErrorBody {
        status: "error",
        error_type: error.code.prometheus_type(),
        error: &error.message,
    };
    let mut response = (status_of(error), axum::Json(body)).into_response();
    add_retry_after(&mut response, error);
    with_error_code(response, error)
}

/// Adds the header `Quorate-Error-Code`. Several codes share a status, and clients must not match on the message.
pub fn with_error_code(mut response: Response, error: &ApiError) -> Response {
    let code = HeaderValue::from_static(error.code.name());
    response.headers_mut().insert("quorate-error-code", code);
    response
}

/// The HTTP status of an error.
pub fn status_of(error: &ApiError) -> StatusCode {
    StatusCode::from_u16(error.code.http()).unwrap_or(StatusCode::SERVICE_UNAVAILABLE)
}

/// The response to a failed write: the reason, and when to retry.
pub fn refused(error: &ApiError) -> Response {
    let status = status_of(error);
    let mut response = plain(status, error.to_string());
    add_retry_after(&mut response, error);
    response
}

/// Adds `Retry-After`, in whole seconds and at least one, to the response to a retryable failure.
pub fn add_retry_after(response: &mut Response, error: &ApiError) {
    if error.code.retryable() {
        let seconds = error.retry_after_ms.unwrap_or(1_000).div_ceil(1_000).max(1);
        response
            .headers_mut()
            .insert(RETRY_AFTER, HeaderValue::from(seconds));
    }
}

/// A response in plain text, as senders log it.
pub fn plain(status: StatusCode, mut text: String) -> Response {
    if !text.is_empty() {
        text.push('\n');
    }
    let mut response = Response::new(Body::from(text));
    *response.status_mut() = status;
    if status != StatusCode::NO_CONTENT {
        let plain = HeaderValue::from_static("text/plain; charset=utf-8");
        response.headers_mut().insert(CONTENT_TYPE, plain);
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_error_has_the_form_of_prometheus() {
        let response = failure(&ApiError::new(ErrorCode::BadData, "no \"x\""));
        assert_eq!(response.headers()["quorate-error-code"], "bad_data");
        assert_eq!(
            axum::body::to_bytes(response.into_body(), usize::MAX)
                .await
                .unwrap(),
            r#"{"status":"error","errorType":"bad_data","error":"no \"x\""}"#
        );
    }
}
