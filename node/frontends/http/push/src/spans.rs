//! Receives spans through OTLP/HTTP, and in Zipkin's JSON.

use axum::extract::{Request, State};
use axum::response::Response;
use http::StatusCode;
use quorate_api::ApiError;
use quorate_http_server::app::App;
use quorate_http_server::response::plain;
use quorate_ingest::push::{Format, otlp};
use quorate_ingest::spans::SpanFormat;
use quorate_intake::spans::{self, PartialSuccess};
use quorate_proto::ErrorCode;

use super::headers::{by_content_type, encoding, media_type};
use super::replies::{Dialect, Reply};
use super::{records, write};

pub(crate) async fn export(State(app): State<App>, request: Request) -> Response {
    let format = by_content_type(Format::Otlp, request.headers()).map(|format| match format {
        Format::Otlp => SpanFormat::Protobuf,
        _ => SpanFormat::Json,
    });
    let reply = Reply::to_records(Dialect::Otlp, format != Ok(SpanFormat::Protobuf));
    match receive(&app, format, request).await {
        Ok(partial_success) => reply.otlp(
            StatusCode::OK,
            otlp::spans_response(partial_success, reply.is_json),
        ),
        Err(error) => reply.failed(&error),
    }
}

/// Handles Zipkin's API. It has no partial success, so the response is a 400 if any span is rejected, as it is for
/// refused samples in most protocols.
pub(crate) async fn zipkin(State(app): State<App>, request: Request) -> Response {
    let media = media_type(request.headers());
    let format = if media.contains("protobuf") || media.contains("thrift") {
        let what = format!("expected Zipkin's JSON, found `{media}`; set the sender's encoding to JSON");
        Err(ApiError::new(ErrorCode::UnsupportedMedia, what))
    } else {
        Ok(SpanFormat::Zipkin)
    };
    match receive(&app, format, request).await {
        Ok(partial_success) => match partial_success.unwrap_or_default() {
            (0, warning) => plain(StatusCode::ACCEPTED, warning),
            (_, why) => plain(StatusCode::BAD_REQUEST, why),
        },
        Err(error) => Reply::to_records(Dialect::Plain, false).failed(&error),
    }
}

async fn receive(
    app: &App,
    format: Result<SpanFormat, ApiError>,
    request: Request,
) -> Result<PartialSuccess, ApiError> {
    let described = format.and_then(|format| Ok((format, encoding(request.headers())?)));
    let (format, request, body) = records::read(app, described, request).await?;
    let traces = &*app.backend.apis()?.traces;
    let deadline = request.caller.deadline;
    write::in_time(app, deadline, spans::receive(traces, request, format, body)).await
}
