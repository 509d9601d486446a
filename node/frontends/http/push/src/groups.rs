//! The API of Prometheus's Pushgateway.

use std::collections::BTreeMap;
use std::time::Instant;

use axum::extract::{Request, State};
use axum::response::Response;
use http::header::CONTENT_TYPE;
use http::request::Parts;
use http::{Method, StatusCode};
use quorate_api::{ApiError, Caller, GroupPush, GroupingKey, PushedGroup, WriteReport};
use quorate_config::duration;
use quorate_http_server::app::{App, tenant};
use quorate_http_server::body;
use quorate_http_server::response::{Envelope, JsonResult, plain, refused};
use quorate_ingest::ExpositionFormat;
use quorate_proto::ErrorCode;
use quorate_runtime::off_worker;
use quorate_series::show_time_ms;
use serde::Serialize;

use super::grouping_key::key_in_path;
use super::headers::encoding;
use super::receiver::parameters;

pub(crate) async fn change(State(app): State<App>, request: Request) -> Response {
    // Respond with exactly these statuses, because clients accept no other as a success, not even 204.
    let done = match *request.method() {
        Method::DELETE => StatusCode::ACCEPTED,
        _ => StatusCode::OK,
    };
    match receive(&app, request).await.map(|report| report.refusals()) {
        Ok(Some(why)) if done == StatusCode::OK => plain(StatusCode::BAD_REQUEST, why),
        // A deletion succeeds even if stale markers were refused, because a series that is refused needs no stale
        // marker.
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

/// Returns the format of the body. It is the text format unless the content type names another exposition format,
/// because curl labels any body as a form by default.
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

/// A group in the Pushgateway's JSON. The values of pushed metrics are left out, because queries provide them.
#[derive(Serialize)]
pub(crate) struct ShownGroup<'a> {
    labels: &'a GroupingKey,
    last_push_successful: bool,
    push_time_seconds: TimeGauge<'a>,
    push_failure_time_seconds: TimeGauge<'a>,
    #[serde(flatten)]
    families: BTreeMap<&'a str, Family>,
}

/// The names of the fields of [`ShownGroup`]. A pushed family with one of these names is not shown, because its key
/// would occur twice.
const GROUP_FIELDS: [&str; 4] = [
    "labels",
    "last_push_successful",
    "push_time_seconds",
    "push_failure_time_seconds",
];

#[derive(Serialize)]
struct Family {
    time_stamp: String,
}

/// A metric family whose only sample is a time in Unix seconds.
#[derive(Serialize)]
struct TimeGauge<'a> {
    time_stamp: String,
    r#type: &'static str,
    metrics: [Sample<'a>; 1],
}

#[derive(Serialize)]
struct Sample<'a> {
    labels: &'a GroupingKey,
    value: String,
}

pub(crate) async fn list(State(app): State<App>, head: Parts) -> JsonResult<Vec<ShownGroup<'static>>> {
    let apis = app.backend.apis()?;
    let groups = apis.pushgateway.groups(&tenant(&head.extensions)?).await?;
    off_worker(!groups.is_empty(), || {
        Envelope::of(&Vec::from_iter(groups.iter().map(show)))
    })
}

fn show(group: &PushedGroup) -> ShownGroup<'_> {
    let mut families = BTreeMap::new();
    for (name, time_ms) in &group.families {
        if !GROUP_FIELDS.contains(&name.as_str()) {
            let time_stamp = show_time_ms(*time_ms);
            families.insert(name.as_str(), Family { time_stamp });
        }
    }
    ShownGroup {
        labels: &group.key,
        last_push_successful: group.pushed_ms > group.failed_ms,
        push_time_seconds: time_gauge(&group.key, group.pushed_ms),
        push_failure_time_seconds: time_gauge(&group.key, group.failed_ms),
        families,
    }
}

fn time_gauge(labels: &GroupingKey, time_ms: i64) -> TimeGauge<'_> {
    let value = (time_ms as f64 / 1_000.0).to_string();
    TimeGauge {
        time_stamp: show_time_ms(time_ms),
        r#type: "GAUGE",
        metrics: [Sample { labels, value }],
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_family_does_not_replace_a_field_of_its_group() {
        let names = GROUP_FIELDS.into_iter().chain(["up"]);
        let group = PushedGroup {
            key: [("job".to_owned(), "a".to_owned())].into(),
            pushed_ms: 1_500,
            failed_ms: 0,
            families: names.map(|name| (name.to_owned(), 1_000)).collect(),
        };
        let gauge = |time_ms, value| {
            let sample = json!({"labels": {"job": "a"}, "value": value});
            json!({"time_stamp": show_time_ms(time_ms), "type": "GAUGE", "metrics": [sample]})
        };
        let expected = json!({
            "labels": {"job": "a"},
            "last_push_successful": true,
            "push_time_seconds": gauge(1_500, "1.5"),
            "push_failure_time_seconds": gauge(0, "0"),
            "up": {"time_stamp": show_time_ms(1_000)},
        });
        let text = serde_json::to_string(&show(&group)).unwrap();
        assert_eq!(text.parse::<Value>().unwrap(), expected);
    }
}
