//! The API of Prometheus's Pushgateway.

use std::time::Instant;

use axum::extract::{Request, State};
use axum::response::Response;
use http::header::CONTENT_TYPE;
use http::request::Parts;
use http::{Method, StatusCode};
use quorate_api::{ApiError, Caller, GroupPush, PushedGroup, WriteReport};
use quorate_config::duration;
use quorate_http_server::app::{App, tenant};
use quorate_http_server::body;
use quorate_http_server::response::{self, plain, refused};
use quorate_ingest::ExpositionFormat;
use quorate_proto::ErrorCode;
use quorate_runtime::off_worker;
use quorate_series::show_time_ms;
use serde_json::{Value, json};

use super::grouping_key::key_in_path;
use super::headers::encoding;
use super::receiver::parameters;

pub(crate) async fn change(State(app): State<App>, request: Request) -> Response {
    // Clients treat no other status as a success, not even 204.
    let done = match *request.method() {
        Method::DELETE => StatusCode::ACCEPTED,
        _ => StatusCode::OK,
    };
    match receive(&app, request).await.map(|report| report.refusals()) {
        Ok(Some(why)) if done == StatusCode::OK => plain(StatusCode::BAD_REQUEST, why),
        // A deletion succeeds even if stale markers were refused, because a refused series needs no marker.
        Ok(_) => plain(done, String::new()),
        Err(error) => refused(&error),
    }
}

async fn receive(app: &App, request: Request) -> Result<WriteReport, ApiError> {
    let (mut head, body) = request.into_parts();
    let (body, mut charge) = body::read_charged(
        &head.headers,
        body,
        app.limits.write_body,
        app.metrics.bytes_in_flight(),
    )
    .await?;
    let key = key_in_path(&mut head).await?;
    let apis = app.backend.apis()?;
    let caller = Caller {
        tenant: tenant(&head.extensions)?,
        deadline: Instant::now() + app.limits.write_timeout,
    };
    if head.method == Method::DELETE {
        app.check_writers_tenant(&head)?;
        return apis.pushgateway.change(&caller, key, None).await;
    }
    let encoding = encoding(&head.headers)?;
    let max_bytes = apis.write.decode_limits(&caller.tenant).max_decompressed_bytes;
    let unpacked = encoding
        .map(|encoding| encoding.unpack(&body, max_bytes, &mut charge))
        .transpose()?;
    let push = GroupPush {
        body: unpacked.as_deref().unwrap_or(&body),
        format: exposition_format(&head),
        keeps_others: head.method == Method::POST,
        ttl_ms: ttl_ms(&head)?,
    };
    apis.pushgateway.change(&caller, key, Some(push)).await
}

/// The format is text unless the header names another one, because curl labels any body as a form.
fn exposition_format(head: &Parts) -> ExpositionFormat {
    let media = head
        .headers
        .get(CONTENT_TYPE)
        .and_then(|value| value.to_str().ok()?.split(';').next());
    match media.unwrap_or_default().trim() {
        "application/vnd.google.protobuf" => ExpositionFormat::Protobuf {
            native_histograms: true,
            classic_too: true,
        },
        "application/openmetrics-text" => ExpositionFormat::OpenMetrics,
        _ => ExpositionFormat::Text,
    }
}

fn ttl_ms(head: &Parts) -> Result<Option<i64>, ApiError> {
    let Some((_, text)) = parameters(&head.uri).into_iter().find(|(name, _)| name == "ttl") else {
        return Ok(None);
    };
    let ms = duration::parse(&text).and_then(|ttl| i64::try_from(ttl.as_millis()).ok());
    ms.map(Some).ok_or_else(|| {
        ApiError::new(
            ErrorCode::BadData,
            format!("expected a ttl like 90m or 2d, found `{text:.100}`"),
        )
    })
}

pub(crate) async fn list(State(app): State<App>, head: Parts) -> Response {
    let groups = async {
        app.backend
            .apis()?
            .pushgateway
            .groups(&tenant(&head.extensions)?)
            .await
    };
    match groups.await {
        Ok(groups) => response::constant(off_worker(!groups.is_empty(), || {
            let groups: Vec<_> = groups.iter().map(|group| show(group).to_string()).collect();
            format!("[{}]", groups.join(","))
        })),
        Err(error) => response::failure(&error),
    }
}

/// Returns a group in the Pushgateway's JSON. The values of pushed metrics are left out; queries provide them.
fn show(group: &PushedGroup) -> Value {
    let families = group
        .families
        .iter()
        .map(|(name, ms)| (name, json!({"time_stamp": show_time_ms(*ms)})));
    let mut shown: Value = families.collect();
    for (name, ms) in [
        ("push_time_seconds", group.pushed_ms),
        ("push_failure_time_seconds", group.failed_ms),
    ] {
        let sample = json!({"labels": group.key, "value": (ms as f64 / 1_000.0).to_string()});
        shown[name] = json!({"time_stamp": show_time_ms(ms), "type": "GAUGE", "metrics": [sample]});
    }
    shown["labels"] = json!(group.key);
    shown["last_push_successful"] = json!(group.pushed_ms > group.failed_ms);
    shown
}
