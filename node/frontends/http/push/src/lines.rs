//! Receives log lines through Loki's push API, through OTLP/HTTP, and as JSON lines.

use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::CONTENT_ENCODING;
use quorate_api::ApiError;
use quorate_http_server::app::App;
use quorate_http_server::long_uri;
use quorate_ingest::lines::LineFormat;
use quorate_ingest::push::{Format, otlp};
use quorate_intake::lines::{self, Options};
use quorate_runtime::Encoding;

use super::headers::{by_content_type, encoding, media_type};
use super::replies::{Dialect, Reply};
use super::{records, write};

/// Handles Loki's push. As in Loki, every content type other than JSON means protobuf.
pub(crate) async fn loki(State(app): State<App>, mut request: Request) -> Response {
    let format = match &*media_type(request.headers()) {
        "application/json" => LineFormat::LokiJson,
        _ => LineFormat::Loki,
    };
    // Snappy compression is part of Loki's format. Some senders also name it in this header, which is removed so that
    // the body isn't decompressed twice.
    if request
        .headers()
        .get(CONTENT_ENCODING)
        .is_some_and(|name| name == "snappy")
    {
        request.headers_mut().remove(CONTENT_ENCODING);
    }
    let (parameters, request) = parameters(request);
    without_content(receive(&app, Ok(format), &parameters, request).await)
}

pub(crate) async fn export(State(app): State<App>, request: Request) -> Response {
    let format = by_content_type(Format::Otlp, request.headers()).map(|format| match format {
        Format::Otlp => LineFormat::Otlp,
        _ => LineFormat::OtlpJson,
    });
    let reply = Reply::to_records(Dialect::Otlp, format != Ok(LineFormat::Otlp));
    match receive(&app, format, &[], request).await {
        Ok(warning) => reply.otlp(StatusCode::OK, otlp::lines_response(warning, reply.is_json)),
        Err(error) => reply.failed(&error),
    }
}

pub(crate) async fn import(State(app): State<App>, request: Request) -> Response {
    let (parameters, request) = parameters(request);
    without_content(receive(&app, Ok(LineFormat::JsonLines), &parameters, request).await)
}

fn parameters(request: Request) -> (Vec<(String, String)>, Request) {
    let (head, body) = request.into_parts();
    let parameters = form_urlencoded::parse(long_uri::query(&head))
        .into_owned()
        .collect();
    (parameters, Request::from_parts(head, body))
}

/// Responds to a success with 204 and no body, as these senders expect. The response therefore can't report truncated
/// lines. Only the marks on those lines and the node's metrics show the truncation.
fn without_content(outcome: Result<Option<String>, ApiError>) -> Response {
    match outcome {
        Ok(_) => StatusCode::NO_CONTENT.into_response(),
        Err(error) => Reply::to_records(Dialect::Plain, false).failed(&error),
    }
}

async fn receive(
    app: &App,
    format: Result<LineFormat, ApiError>,
    parameters: &[(String, String)],
    request: Request,
) -> Result<Option<String>, ApiError> {
    let described = format.and_then(|format| Ok((format, encoding(request.headers())?)));
    let (format, mut request, body) = records::read(app, described, request).await?;
    // For Loki, `deflate` means a raw stream without zlib's header. Detect this by the first byte: zlib's header begins
    // with the compression method 8, and a raw deflate stream never does.
    if matches!(request.encoding, Some(Encoding::Deflate)) && body.first().is_some_and(|byte| byte & 15 != 8)
    {
        request.encoding = Some(Encoding::RawDeflate);
    }
    let options = Options {
        format,
        parameters,
        now_ms: app.clock.now_ms(),
    };
    let api = &*app.backend.apis()?.lines;
    let deadline = request.caller.deadline;
    write::in_time(app, deadline, lines::receive(api, request, options, body)).await
}
