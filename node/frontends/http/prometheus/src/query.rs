//! The query API: `query`, `query_range`, `series`, `labels`, `label/<name>/values`.

use std::future::Future;

use axum::extract::{Path, Request, State};
use axum::response::{IntoResponse as _, Response};
use http::{HeaderValue, StatusCode};
use quorate_api::{
    ApiError, InstantParams, MetaParams, QueryCost, QueryResponse, RangeParams, ReadReport, Reserved,
};
use quorate_http_server::app::App;
use quorate_http_server::body;
use quorate_http_server::escape::unescape_label_name;
use quorate_http_server::json::{self, Data, Success};
use quorate_http_server::params::{MAX_TIME_MS, MIN_TIME_MS, Params};
use quorate_http_server::query_call::{QueryCall, about, check_matches, read_call};
use quorate_http_server::response::{failure, to_json, write_json};
use quorate_promql::value::Value;
use quorate_proto::ErrorCode;
use serde::Serialize;

const TRUNCATED: &str = "results truncated due to limit";
/// The response header that says that `limit` has truncated the result. The last warning says so too.
const TRUNCATED_HEADER: &str = "quorate-truncated";
/// The response header with the read level at which the query was served.
const LEVEL_HEADER: &str = "quorate-read-level";
/// The response header that says, as JSON, what was read from each shard.
const REPORT_HEADER: &str = "quorate-read-report";
/// The maximum length of [`REPORT_HEADER`]. Proxies commonly refuse more than 8 KiB of headers.
const MAX_REPORT_BYTES: usize = 4 << 10;

/// A finished query, ready to be written.
pub(super) struct Reply {
    data: Data,
    truncated: bool,
    warnings: Vec<String>,
    infos: Vec<String>,
    report: ReadReport,
    /// What the query cost, if the request has `stats`.
    stats: Option<String>,
    memory: Reserved,
}

impl Reply {
    pub(super) fn new<T>(answer: QueryResponse<T>, truncated: bool, data: impl FnOnce(T) -> Data) -> Reply {
        let QueryResponse {
            value,
            mut warnings,
            infos,
            report,
            cost: _,
            memory,
        } = answer;
        if truncated {
            warnings.push(TRUNCATED.into());
        }
        Reply {
            data: data(value),
            truncated,
            warnings,
            infos,
            report,
            stats: None,
            memory,
        }
    }

    fn with_stats(self, stats: Option<String>) -> Reply {
        Reply { stats, ..self }
    }
}

/// A query's cost in the format of Prometheus's `stats`.
#[derive(Serialize)]
struct Stats {
    timings: Timings,
    samples: SampleCounts,
}

/// The durations of a query's phases, in seconds. The time for sorting and reading counts as evaluation.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Timings {
    eval_total_time: f64,
    result_sort_time: u32,
    query_preparation_time: f64,
    inner_eval_time: f64,
    exec_queue_time: f64,
    exec_total_time: f64,
}

/// The samples of a query. Each sample is counted once, however many steps look at it.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct SampleCounts {
    total_queryable_samples: u64,
    samples_read: u64,
    peak_samples: u64,
    peak_memory_bytes: u64,
}

/// Returns the JSON of a query's cost, if the request asks for it.
fn stats(params: &Params, cost: &QueryCost) -> Result<Option<String>, ApiError> {
    if params.get("stats").is_none() {
        return Ok(None);
    }
    let stats = Stats {
        timings: Timings {
            eval_total_time: (cost.prepared + cost.evaluated).as_secs_f64(),
            result_sort_time: 0,
            query_preparation_time: cost.prepared.as_secs_f64(),
            inner_eval_time: cost.evaluated.as_secs_f64(),
            exec_queue_time: cost.queued.as_secs_f64(),
            exec_total_time: (cost.queued + cost.prepared + cost.evaluated).as_secs_f64(),
        },
        samples: SampleCounts {
            total_queryable_samples: cost.samples,
            samples_read: cost.samples,
            peak_samples: cost.peak_samples,
            peak_memory_bytes: cost.peak_memory_bytes,
        },
    };
    to_json(&stats).map(Some)
}

pub(super) async fn instant(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, async |app, call: QueryCall| {
        let QueryCall { apis, caller, params } = call;
        let limit = params.limit()?;
        let instant = InstantParams {
            time_ms: params.time_or("time", app.clock.now_ms())?,
            lookback_ms: params.lookback_ms()?,
            read: params.read_options()?,
            query: params.get("query").unwrap_or_default().to_string(),
        };
        let mut answer = apis
            .query
            .instant(caller, instant)
            .await
            .map_err(|error| about(error, "query"))?;
        let truncated = truncate_value(&mut answer.value, limit);
        let stats = stats(&params, &answer.cost)?;
        Ok(Reply::new(answer, truncated, Data::Value).with_stats(stats))
    })
    .await
}

pub(super) async fn range(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, async |_, call: QueryCall| {
        let QueryCall { apis, caller, params } = call;
        let limit = params.limit()?;
        let (start_ms, end_ms, step_ms) = params.range_ms()?;
        let range = RangeParams {
            start_ms,
            end_ms,
            step_ms,
            lookback_ms: params.lookback_ms()?,
            read: params.read_options()?,
            query: params.get("query").unwrap_or_default().to_string(),
        };
        let mut answer = apis
            .query
            .range(caller, range)
            .await
            .map_err(|error| about(error, "query"))?;
        let truncated = truncate_value(&mut answer.value, limit);
        let stats = stats(&params, &answer.cost)?;
        Ok(Reply::new(answer, truncated, Data::Value).with_stats(stats))
    })
    .await
}

pub(super) async fn series(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, async |_, call: QueryCall| {
        if call.params.all("match[]").is_empty() {
            return Err(ApiError::new(ErrorCode::BadData, "no match[] parameter provided"));
        }
        let (limit, meta) = meta_params(&call, |error| about(error, "match[]")).await?;
        let answer = call.apis.query.series(call.caller, meta).await;
        let mut answer = answer.map_err(|error| about(error, "match[]"))?;
        let truncated = truncate(&mut answer.value, limit);
        Ok(Reply::new(answer, truncated, Data::Series))
    })
    .await
}

pub(super) async fn label_names(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, async |_, call: QueryCall| {
        let (limit, meta) = meta_params(&call, |error| error).await?;
        let answer = call.apis.query.label_names(call.caller, meta).await;
        let mut answer = answer.map_err(|error| about(error, "match[]"))?;
        let truncated = truncate(&mut answer.value, limit);
        Ok(Reply::new(answer, truncated, Data::Strings))
    })
    .await
}

pub(super) async fn label_values(
    State(app): State<App>,
    Path(name): Path<String>,
    request: Request,
) -> Response {
    respond(&app, request, async move |_, call: QueryCall| {
        let (limit, meta) = meta_params(&call, |error| error).await?;
        let name = unescape_label_name(&name);
        if name.is_empty() {
            return Err(ApiError::new(
                ErrorCode::BadData,
                format!("invalid label name: {name:?}"),
            ));
        }
        let answer = call.apis.query.label_values(call.caller, name, meta).await;
        let mut answer = answer.map_err(|error| about(error, "match[]"))?;
        let truncated = truncate(&mut answer.value, limit);
        Ok(Reply::new(answer, truncated, Data::Strings))
    })
    .await
}

/// Reads the request, runs `run` within its deadline, and writes the result.
pub(super) async fn respond<F, R>(app: &App, request: Request, run: F) -> Response
where
    F: FnOnce(App, QueryCall) -> R,
    R: Future<Output = Result<Reply, ApiError>>,
{
    let gzip = body::takes_gzip(request.headers());
    let outcome = async {
        let (call, timeout) = read_call(app, request).await?;
        let deadline = call.caller.deadline;
        let finished = tokio::time::timeout_at(deadline.into(), run(app.clone(), call)).await;
        finished.unwrap_or_else(|_| {
            let message = format!(
                "query timed out in query execution after {} ms",
                timeout.as_millis()
            );
            Err(ApiError::new(ErrorCode::Timeout, message))
        })
    };
    match outcome.await {
        Ok(Reply {
            data: Data::Nothing, ..
        }) => StatusCode::NO_CONTENT.into_response(),
        Ok(reply) => success(reply, gzip),
        Err(error) => failure(&error),
    }
}

/// Reads the parameters of a request for series or labels, and returns them with the limit on results. `explain` adapts
/// the error for an invalid selector, because Prometheus's error names the parameter in a request for series, but not
/// in one for labels.
async fn meta_params(
    QueryCall { caller, params, .. }: &QueryCall,
    explain: impl Fn(ApiError) -> ApiError,
) -> Result<(Option<usize>, MetaParams), ApiError> {
    let limit = params.limit()?;
    let start_ms = params.time_or("start", MIN_TIME_MS)?;
    let end_ms = params.time_or("end", MAX_TIME_MS)?;
    // An end before the start is not an error here: as in Prometheus, nothing is found then.
    let matches = params.all("match[]");
    check_matches(&caller.tenant, matches.clone())
        .await
        .map_err(explain)?;
    let meta = MetaParams {
        matches,
        start_ms,
        end_ms,
        max_results: limit.map(|limit| limit.saturating_add(1)),
        read: params.read_options()?,
    };
    Ok((limit, meta))
}

fn truncate<T>(items: &mut Vec<T>, limit: Option<usize>) -> bool {
    match limit {
        Some(limit) if items.len() > limit => {
            items.truncate(limit);
            true
        }
        _ => false,
    }
}

fn truncate_value(value: &mut Value, limit: Option<usize>) -> bool {
    match value {
        Value::Vector(samples) => truncate(samples, limit),
        Value::Matrix(series) => truncate(series, limit),
        Value::Scalar { .. } | Value::String { .. } => false,
    }
}

fn success(reply: Reply, gzip: bool) -> Response {
    let Reply {
        data,
        truncated,
        warnings,
        infos,
        report,
        stats,
        memory,
    } = reply;
    let pieces = Success::new(data, &warnings, &infos).with_stats(stats);
    let mut response = write_json(memory.keep_during(pieces), gzip);
    let headers = response.headers_mut();
    headers.insert(LEVEL_HEADER, HeaderValue::from_static(report.level.as_str()));
    if truncated {
        headers.insert(TRUNCATED_HEADER, HeaderValue::from_static("true"));
    }
    let text = json::report(&report);
    if text.len() <= MAX_REPORT_BYTES
        && let Ok(value) = HeaderValue::from_bytes(text.as_bytes())
    {
        headers.insert(REPORT_HEADER, value);
    }
    response
}
