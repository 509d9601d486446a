//! Jaeger's first API, which Grafana and Jaeger's UI call.

use std::collections::{BTreeMap, BTreeSet};
use std::iter;

use axum::extract::{Path, Request, State};
use axum::response::Response;
use http::StatusCode;
use quorate_api::{ApiError, InstantParams};
use quorate_http_server::app::App;
use quorate_http_server::body;
use quorate_http_server::params::{Params, invalid};
use quorate_http_server::success::Success;
use quorate_promql::value::Value as PromqlValue;
use quorate_proto::ErrorCode;
use quorate_records_api::MAX_TRACES;
use quorate_span::{Kind, TraceId};
use quorate_traceql::{Query, Search, SimpleQuery};
use serde::Serialize;

use super::call::{Call, Fetched, not_found, respond};
use super::jaeger_model;
use super::parameters::{
    MICROSECONDS, durations, json_tags, required, trace_id, trace_ids, trace_limit, window,
};
use super::response::{JaegerError, JaegerOperation, JaegerResponse, Protocol, comma, json_text};

/// Jaeger's default for the number of traces.
pub(super) const DEFAULT_TRACES: usize = 100;
/// Jaeger's default for the time range of dependencies.
const DEFAULT_LOOKBACK_MS: i64 = 24 * 3_600_000;
/// The metric that counts the requests between two services. `REQUESTS_INTERVAL_MS` is the time between its samples.
const REQUESTS: &str = "traces_service_graph_request_total";
const REQUESTS_INTERVAL_MS: i64 = 15_000;

/// The requests from one service to another.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Dependency<'a> {
    parent: &'a str,
    child: &'a str,
    call_count: u64,
}

/// Returns the field `errors` of a successful response, which says why the response is incomplete.
fn errors(
    warnings: impl IntoIterator<Item = String>,
    unknown_traces: &[TraceId],
) -> Option<Vec<JaegerError>> {
    let mut errors = Vec::from_iter(warnings.into_iter().map(JaegerError::warning));
    errors.extend(unknown_traces.iter().copied().map(JaegerError::unknown_trace));
    (!errors.is_empty()).then_some(errors)
}

fn list(data: Vec<impl Serialize>, warnings: impl IntoIterator<Item = String>) -> Result<Success, ApiError> {
    let response = JaegerResponse::new(Some(data), errors(warnings, &[]));
    Success::object(&response, None)
}

/// Returns traces in the format of a [`JaegerResponse`], written span by span.
fn whole_traces(fetched: Fetched) -> Success {
    let close = format!(
        "],\"total\":{},\"limit\":0,\"offset\":0,\"errors\":{}}}",
        fetched.traces.len(),
        json_text(&errors(fetched.warnings, &fetched.unknown))
    );
    let traces = fetched.traces.into_iter().enumerate();
    let traces = traces
        .flat_map(|(at, (id, trace))| iter::once(comma(at).to_owned()).chain(jaeger_model::trace(id, trace)));
    Success::json(iter::once("{\"data\":[".to_owned()).chain(traces).chain([close])).holding(fetched.charge)
}

pub(crate) async fn services(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, Protocol::Jaeger, async |call: Call| {
        let (names, warning) = call.services().await?;
        list(names, warning)
    })
    .await
}

pub(crate) async fn operation_names(
    State(app): State<App>,
    Path(service): Path<String>,
    request: Request,
) -> Response {
    respond(&app, request, Protocol::Jaeger, async move |call: Call| {
        let (operations, warning) = call.operations(&service, "spanKind").await?;
        let names = BTreeSet::from_iter(operations.iter().map(|(name, _)| &**name));
        list(Vec::from_iter(names), warning)
    })
    .await
}

pub(crate) async fn operations(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, Protocol::Jaeger, async |call: Call| {
        let (operations, warning) = call
            .operations(required(&call.params, "service")?, "spanKind")
            .await?;
        let operations = operations.iter().map(|(name, kind)| {
            let span_kind = if *kind == Kind::Unspecified {
                ""
            } else {
                kind.name()
            };
            JaegerOperation { name, span_kind }
        });
        list(operations.collect(), warning)
    })
    .await
}

pub(crate) async fn trace(State(app): State<App>, Path(id): Path<String>, request: Request) -> Response {
    respond(&app, request, Protocol::Jaeger, async move |call: Call| {
        let id = trace_id("trace_id", &id)?;
        let fetched = call.traces(vec![id]).await?;
        if fetched.traces.is_empty() {
            Err(not_found(id))
        } else {
            Ok(whole_traces(fetched))
        }
    })
    .await
}

pub(crate) async fn search(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, Protocol::Jaeger, async |call: Call| {
        let ids = trace_ids(&call.params, "traceID")?;
        let fetched = match ids.len() {
            0 => call.search_whole(read_search(&call.params)?).await?,
            1..=MAX_TRACES => call.traces(ids).await?,
            more => {
                return Err(invalid(
                    "traceID",
                    &format!("expected at most {MAX_TRACES}, found {more}"),
                ));
            }
        };
        Ok(whole_traces(fetched))
    })
    .await
}

fn read_search(params: &Params) -> Result<Search, ApiError> {
    let mut tags = json_tags(params, "tags")?;
    for tag in params.all("tag") {
        let wrong = || invalid("tag", &format!("expected KEY:VALUE, found {tag:?}"));
        let (key, value) = tag.split_once(':').ok_or_else(wrong)?;
        tags.push((key.to_owned(), value.to_owned()));
    }
    let (min_duration_ns, max_duration_ns) = durations(params, "minDuration", "maxDuration")?;
    Ok(Search {
        query: Query::Simple(SimpleQuery {
            service: params.get("service").map(str::to_owned),
            operation: params.get("operation").map(str::to_owned),
            tags,
            min_duration_ns,
            max_duration_ns,
        }),
        window: window(params, "start", "end", MICROSECONDS)?,
        limit: trace_limit(params, "limit", DEFAULT_TRACES)?,
        spans_per_set: 0,
        wants_only_ids: false,
    })
}

pub(crate) async fn dependencies(State(app): State<App>, request: Request) -> Response {
    let now_ms = app.clock.now_ms();
    respond(&app, request, Protocol::Jaeger, async move |call: Call| {
        let instant = InstantParams {
            query: requests_query(milliseconds(&call.params, "lookback")?.unwrap_or(DEFAULT_LOOKBACK_MS)),
            time_ms: milliseconds(&call.params, "endTs")?.unwrap_or(now_ms),
            lookback_ms: None,
            read: call.read,
        };
        let answer = call.apis.query.instant(call.caller.clone(), instant).await?;
        let PromqlValue::Vector(samples) = &answer.value else {
            return Err(ApiError::new(
                ErrorCode::Internal,
                "the query for dependencies returned no vector",
            ));
        };
        let service = call.params.get("service");
        let mut calls = BTreeMap::new();
        for sample in samples {
            let count = sample.value.round() as u64;
            if let (Some(client), Some(server)) = (sample.labels.get("client"), sample.labels.get("server"))
                && count > 0
                && service.is_none_or(|service| service == client || service == server)
            {
                calls.insert((client, server), count);
            }
        }
        let dependencies = calls.into_iter().map(|((parent, child), call_count)| Dependency {
            parent,
            child,
            call_count,
        });
        list(dependencies.collect(), answer.warnings.clone())
    })
    .await
}

/// Returns the query that counts the requests between each pair of services. `increase` extrapolates, and can double
/// the count of a new series, so it is used only for series with a counter reset. The range is extended by one
/// interval, so that it includes the last sample before the lookback period as the baseline.
fn requests_query(lookback_ms: i64) -> String {
    let range = format!("{REQUESTS}[{}ms]", lookback_ms + REQUESTS_INTERVAL_MS);
    format!(
        "sum by (client, server) (\
         (max_over_time({range}) - min_over_time({range}) and resets({range}) == 0) or increase({range}))"
    )
}

fn milliseconds(params: &Params, name: &str) -> Result<Option<i64>, ApiError> {
    // The longest duration that PromQL can express is about 292 years.
    const MAX_MS: i64 = 9_000_000_000_000;
    let parse = |text: &str| {
        let ms = text.parse().ok().filter(|ms| (0..=MAX_MS).contains(ms));
        ms.ok_or_else(|| {
            invalid(
                name,
                &format!("expected whole milliseconds up to {MAX_MS}, found {text:?}"),
            )
        })
    };
    params.get(name).map(parse).transpose()
}

/// Refuses Jaeger's metrics queries, with the status that its UI takes to mean that the Monitor tab has no data source.
pub(crate) async fn metrics() -> Response {
    let message = "Jaeger's metrics queries are not supported; query traces_spanmetrics_calls_total and \
                   traces_spanmetrics_latency with PromQL instead";
    Protocol::Jaeger.error(StatusCode::NOT_IMPLEMENTED, message)
}

/// Refuses to convert an OTLP file. Jaeger's UI sends such a file here when a user opens one.
pub(crate) async fn transform(request: Request) -> Response {
    let (head, upload) = request.into_parts();
    body::refuse(&head.headers, upload).await;
    let message =
        "converting a file of OTLP is not supported; send it to /v1/traces, and open the trace by its id";
    Protocol::Jaeger.error(StatusCode::NOT_IMPLEMENTED, message)
}
