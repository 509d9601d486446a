//! Stores the documents of `_bulk` as lines.

use std::time::Instant;

use axum::extract::{Path, Request, State};
use axum::response::Response;
use http::HeaderValue;
use http::header::WARNING;
use http::request::Parts;
use quorate_api::ApiError;
use quorate_http_server::app::App;
use quorate_http_server::response::{refused, write_json};
use quorate_http_server::{body, long_uri};
use quorate_ingest::lines::{BulkItem, LineFormat};
use quorate_intake::lines::{self, Options};
use quorate_proto::ErrorCode;

use super::filter_path::Filter;
use super::items::Pieces;
use quorate_runtime::Encoding;

use crate::headers::{encoding, media_type};
use crate::{records, write};

/// Headers, each with the query parameter that it can replace. They are for senders that can't add a query string to
/// the path.
const HEADERS: [(&str, &str); 4] = [
    ("quorate-time-fields", "time"),
    ("quorate-message-fields", "message"),
    ("quorate-label-fields", "labels"),
    ("quorate-extra-labels", "extra_label"),
];
/// The empty deflate block that ends a flush of a compressed stream.
const DEFLATE_FLUSH: [u8; 4] = [0, 0, 0xff, 0xff];
/// The warning that no ingest pipeline is run. It has the form of Elasticsearch's warnings, which its clients log.
const PIPELINE_WARNING: &str = "299 Quorate \"Quorate runs no ingest pipelines. The documents are stored as they came, with \
                                the metadata ignored_pipeline. Parse them in the shipper or in LogQL.\"";

pub(super) async fn to_any_index(State(app): State<App>, request: Request) -> Response {
    respond(&app, None, request).await
}

pub(super) async fn to_index(
    State(app): State<App>,
    Path(index): Path<String>,
    request: Request,
) -> Response {
    respond(&app, Some(index), request).await
}

/// Stores the documents and responds. Errors are sent as plain text, because rsyslog treats any JSON without failed
/// items as a success.
async fn respond(app: &App, index: Option<String>, request: Request) -> Response {
    store(app, index, request)
        .await
        .unwrap_or_else(|error| refused(&error))
}

async fn store(app: &App, index: Option<String>, request: Request) -> Result<Response, ApiError> {
    let started = Instant::now();
    let (head, body) = request.into_parts();
    let parameters = parameters(&head, index);
    let takes_gzip = body::takes_gzip(&head.headers);
    let described =
        check_media(&head).and_then(|()| Ok((Filter::of(&parameters)?, encoding(&head.headers)?)));
    let (filter, mut request, body) = records::read(app, described, Request::from_parts(head, body)).await?;
    // Logstash splits a large batch into several requests, and finishes the gzip stream only in the last request. The
    // other requests end with a flush.
    if matches!(request.encoding, Some(Encoding::Gzip)) && body.ends_with(&DEFLATE_FLUSH) {
        request.encoding = Some(Encoding::FlushedGzip);
    }
    let options = Options {
        format: LineFormat::Bulk,
        parameters: &parameters,
        now_ms: app.clock.now_ms(),
    };
    let api = &*app.backend.apis()?.lines;
    let bulk = lines::read_bulk(api, &mut request, &options, body)?;
    let caller = &request.caller;
    // Charge the response's memory before storing, so that a request isn't refused after its lines are stored.
    let held_bytes = Pieces::BYTES + bulk.items.iter().map(BulkItem::memory_bytes).sum::<usize>();
    let charge = app
        .metrics
        .responses()
        .charge(&caller.tenant, held_bytes as u64)?;
    let stored = api.store(options.format.protocol(), caller, &bulk.lines);
    write::in_time(app, caller.deadline, stored).await?;
    let pieces = Pieces::new(bulk.items, started.elapsed(), &filter, charge);
    let mut response = write_json(pieces, takes_gzip);
    if bulk.names_pipeline {
        let warning = HeaderValue::from_static(PIPELINE_WARNING);
        response.headers_mut().insert(WARNING, warning);
    }
    Ok(response)
}

/// Refuses Elasticsearch's two binary formats. Any other media type is accepted, because senders of JSON name many
/// different ones.
fn check_media(head: &Parts) -> Result<(), ApiError> {
    let media = media_type(&head.headers);
    if media.ends_with("smile") || media.ends_with("cbor") {
        let what = format!("expected JSON, such as Content-Type application/x-ndjson; found `{media:.100}`");
        return Err(ApiError::new(ErrorCode::UnsupportedMedia, what));
    }
    Ok(())
}

/// Returns the parameters of the query string, then those from the headers, and the index from the path as `_index`.
fn parameters(head: &Parts, index: Option<String>) -> Vec<(String, String)> {
    let mut parameters = Vec::from_iter(form_urlencoded::parse(long_uri::query(head)).into_owned());
    for (header, parameter) in HEADERS {
        for list in head.headers.get_all(header) {
            let list = String::from_utf8_lossy(list.as_bytes());
            let values = list.split(',').map(str::trim).filter(|value| !value.is_empty());
            parameters.extend(values.map(|value| (parameter.into(), value.into())));
        }
    }
    parameters.extend(index.map(|index| ("_index".into(), index)));
    parameters
}
