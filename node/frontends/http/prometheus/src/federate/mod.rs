//! `GET /federate`: the newest sample of each selected series, in Prometheus's text format or, for clients that
//! prefer it, as protobuf messages.

mod newest;
mod protobuf;
mod text;

use axum::extract::{Request, State};
use axum::response::Response;
use http::HeaderValue;
use http::header::CONTENT_ENCODING;
use quorate_api::parsing::parse_matches;
use quorate_api::{ApiError, RawParams, RawScope};
use quorate_http_server::app::App;
use quorate_http_server::formats::{Format, Representation};
use quorate_http_server::response::refused;
use quorate_http_server::{body, query_call};
use quorate_sorting::Order as _;

use super::federate::newest::{Newest, name_of, newest};

pub(super) async fn federate(State(app): State<App>, request: Request) -> Response {
    let gzip = body::takes_gzip(request.headers());
    let wanted = Representation::of(request.headers(), &[Format::Protobuf, Format::Text]);
    match latest(&app, request).await {
        Ok(series) if wanted.format == Format::Protobuf => {
            write(wanted, protobuf::families(&series, wanted.escaping), gzip)
        }
        Ok(mut series) => {
            // Leave out the histograms with exponential buckets, because the text format can't express them. Prometheus
            // does the same.
            series.retain(|one| one.histogram.as_ref().is_none_or(|it| it.uses_custom_buckets()));
            let metrics = series.chunk_by(|a, b| {
                name_of(&a.labels) == name_of(&b.labels) && a.histogram.is_some() == b.histogram.is_some()
            });
            let families = metrics.map(|metric| text::family(metric, wanted.escaping).into_bytes());
            write(wanted, families.collect(), gzip)
        }
        Err(error) => refused(&error),
    }
}

fn write(wanted: Representation, families: Vec<Vec<u8>>, gzip: bool) -> Response {
    let (body, compressed) = body::write(families.into_iter(), gzip);
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    wanted.describe(headers);
    if compressed {
        headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    response
}

/// Returns the newest sample of each selected series. A series is left out if it has no sample within the lookback, or
/// is stale.
async fn latest(app: &App, request: Request) -> Result<Vec<Newest>, ApiError> {
    let (call, _) = query_call::read_call(app, request).await?;
    let matchers = parse_matches(&call.caller.tenant, call.params.all("match[]")).await?;
    let now_ms = app.clock.now_ms();
    let lookback_ms = call.params.lookback_ms()?.unwrap_or(app.limits.lookback_ms);
    if matchers.is_empty() {
        return Ok(Vec::new());
    }
    let params = RawParams {
        matchers,
        start_ms: now_ms.saturating_sub(lookback_ms).saturating_add(1),
        end_ms: now_ms,
        scope: RawScope::NewestSamples,
        read: call.params.read_options()?,
    };
    let answer = call.apis.query.raw(call.caller, params).await?;
    let mut found: Vec<Newest> = answer.value.into_iter().filter_map(newest).collect();
    found.order_by(|a, b| (name_of(&a.labels), &a.labels).cmp(&(name_of(&b.labels), &b.labels)));
    Ok(found)
}
