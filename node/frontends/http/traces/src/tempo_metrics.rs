//! Tempo's API: TraceQL metrics queries.

use axum::extract::{Request, State};
use axum::response::Response;
use http::StatusCode;
use quorate_api::ApiError;
use quorate_http_server::app::App;
use quorate_http_server::params::{Params, invalid};
use quorate_http_server::success::Success;
use quorate_runtime::{Clock as _, SystemClock, off_worker};
use quorate_traceql::{MAX_EXEMPLARS, MetricsQuery, MetricsResult, Step};
use serde::Serialize;

use super::call::{Call, respond};
use super::parameters::{refuse, required};
use super::response::Protocol;
use super::tempo_series;

/// Tempo's default of `since`.
const DEFAULT_RANGE_NS: u64 = 3_600_000_000_000;
/// An integer with up to this many digits is read as seconds. As in Tempo, a longer one is read as nanoseconds.
const DIGITS_OF_SECONDS: usize = 10;
/// A result with more samples than this is encoded through `off_worker`, because it would block a thread that serves
/// connections for too long.
const MANY_SAMPLES: usize = 5_000;

pub(crate) async fn range(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, Protocol::Tempo, async |call: Call| {
        let step = duration_ns(&call.params, "step")?.map_or(Step::Default, Step::Nanoseconds);
        run(&call, step, tempo_series::range).await
    })
    .await
}

pub(crate) async fn instant(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, Protocol::Tempo, async |call: Call| {
        run(&call, Step::Whole, tempo_series::instant).await
    })
    .await
}

pub(crate) async fn summary() -> Response {
    let message =
        "the summary of metrics is not supported; send a TraceQL metrics query to /tempo/api/metrics/query";
    Protocol::Tempo.error(StatusCode::BAD_REQUEST, message)
}

async fn run<B: Serialize>(
    call: &Call,
    step: Step,
    body: fn(MetricsResult) -> B,
) -> Result<Success, ApiError> {
    let query = read_query(&call.params, step, ns_of_ms(SystemClock.now_ms()))?;
    let result = call.apis.traces.metrics(&call.caller, query, call.read).await?;
    let warnings = result.warnings.clone();
    let samples: usize = result.series.iter().map(|series| series.samples.len()).sum();
    let success = off_worker(samples > MANY_SAMPLES, || call.charged_json(&body(result)))?;
    Ok(success.warning_of(warnings))
}

fn read_query(params: &Params, step: Step, now_ns: u64) -> Result<MetricsQuery, ApiError> {
    refuse(params, &["maxSeries"], "a result is never cut; use topk()")?;
    let text = required(params, "q").or_else(|missing| params.get("query").ok_or(missing))?;
    let end_ns = time_ns(params, "end")?.unwrap_or(now_ns);
    let since_ns = duration_ns(params, "since")?.unwrap_or(DEFAULT_RANGE_NS);
    let start_ns = time_ns(params, "start")?.unwrap_or(end_ns.min(now_ns).saturating_sub(since_ns));
    if end_ns <= start_ns {
        return Err(invalid("end", "it must be after start"));
    }
    Ok(MetricsQuery {
        text: text.to_owned(),
        start_ns,
        end_ns,
        now_ns,
        step,
        // As in Tempo, 0 stands for the default.
        exemplars: params
            .count("exemplars")?
            .filter(|count| *count > 0)
            .unwrap_or(MAX_EXEMPLARS),
    })
}

fn ns_of_ms(ms: i64) -> u64 {
    u64::try_from(ms).unwrap_or(0).saturating_mul(1_000_000)
}

fn time_ns(params: &Params, name: &str) -> Result<Option<u64>, ApiError> {
    let Some(text) = params.get(name) else {
        return Ok(None);
    };
    match text.parse() {
        Ok(time_ns) if text.len() > DIGITS_OF_SECONDS => Ok(Some(time_ns)),
        _ => Ok(Some(ns_of_ms(params.time(name)?))),
    }
}

/// Parses a duration in Prometheus's or Go's syntax, and returns it in nanoseconds. It is rounded down to whole
/// milliseconds, like the times of samples.
fn duration_ns(params: &Params, name: &str) -> Result<Option<u64>, ApiError> {
    let of_go = params
        .get(name)
        .and_then(|text| text.parse::<jiff::SignedDuration>().ok());
    let of_go = of_go.and_then(|duration| i64::try_from(duration.as_nanos()).ok());
    let of_go_ms = of_go.map(|duration_ns| duration_ns / 1_000_000);
    match params
        .duration_ms(name)
        .or_else(|error| of_go_ms.map(Some).ok_or(error))?
    {
        Some(..=0) => Err(invalid(name, "expected a duration of at least 1ms")),
        duration_ms => Ok(duration_ms.map(ns_of_ms)),
    }
}
