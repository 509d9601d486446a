//! Version 3 of Jaeger's API, which returns OTLP.

use std::collections::BTreeSet;

use axum::extract::{Path, Request, State};
use axum::response::Response;
use quorate_api::ApiError;
use quorate_http_server::app::App;
use quorate_http_server::params::Params;
use quorate_http_server::success::Success;
use quorate_proto::ErrorCode;
use quorate_records_api::warnings::{search_warnings, trace_warning};
use quorate_span::Kind;
use quorate_traceql::{Query, Search, SimpleQuery, TraceSummary};
use serde::Serialize;

use super::call::{Call, Fetched, not_found, respond};
use super::jaeger::DEFAULT_TRACES;
use super::otlp::resource_spans;
use super::parameters::{TimeFormat, durations, json_tags, refuse, required, trace_id, trace_limit, window};
use super::response::{JaegerOperation, Protocol, enclosed, json_text, warnings_field};

#[derive(Serialize)]
struct Services {
    services: Vec<String>,
}

#[derive(Serialize)]
struct Operations<'a> {
    operations: Vec<JaegerOperation<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Summary<'a> {
    trace_id: String,
    root_service_name: &'a str,
    root_operation_name: &'a str,
    min_start_time_unix_nano: String,
    max_end_time_unix_nano: String,
    span_count: u64,
    error_span_count: u64,
    orphan_span_count: u64,
    services: Vec<ServiceCounts<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ServiceCounts<'a> {
    name: &'a str,
    span_count: u64,
    error_span_count: u64,
}

/// Returns the name, among `names`, that the request uses for a parameter. Jaeger has renamed its parameters, and its
/// clients use both the old and the new names.
fn spelling<'a>(params: &Params, names: &[&'a str]) -> &'a str {
    let used = names.iter().find(|name| params.get(name).is_some());
    used.or(names.first()).copied().unwrap_or_default()
}

pub(crate) async fn services(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, Protocol::JaegerV3, async |call: Call| {
        let (services, warning) = call.services().await?;
        Success::object(&Services { services }, warning)
    })
    .await
}

pub(crate) async fn operations(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, Protocol::JaegerV3, async |call: Call| {
        let kind = spelling(&call.params, &["spanKind", "span_kind"]);
        let (operations, warning) = call.operations(required(&call.params, "service")?, kind).await?;
        // This API requires a kind, so an unspecified kind is reported as `internal`.
        let operations = operations.iter().map(|(name, kind)| match kind {
            Kind::Unspecified => (&**name, Kind::Internal),
            kind => (&**name, *kind),
        });
        let operations = BTreeSet::from_iter(operations)
            .into_iter()
            .map(|(name, kind)| JaegerOperation {
                name,
                span_kind: kind.name(),
            })
            .collect();
        Success::object(&Operations { operations }, warning)
    })
    .await
}

fn whole_traces(mut fetched: Fetched) -> Success {
    let partial = fetched
        .traces
        .iter()
        .filter_map(|(_, trace)| trace_warning(trace));
    fetched.warnings.extend(partial);
    let close = format!("]}}{}}}", warnings_field(&fetched.warnings));
    let items = resource_spans(fetched.traces.into_iter().flat_map(|(_, trace)| trace.spans));
    Success::json(enclosed(
        "{\"result\":{\"resourceSpans\":[".to_owned(),
        items,
        close,
    ))
    .holding(fetched.charge)
}

pub(crate) async fn trace(State(app): State<App>, Path(id): Path<String>, request: Request) -> Response {
    respond(&app, request, Protocol::JaegerV3, async move |call: Call| {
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
    respond(&app, request, Protocol::JaegerV3, async |call: Call| {
        let fetched = call.search_whole(read_search(&call.params)?).await?;
        // Respond with 404 only if there are no warnings, because an incomplete search doesn't prove that no trace
        // matches.
        if fetched.traces.is_empty() && fetched.warnings.is_empty() {
            Err(ApiError::new(ErrorCode::NotFound, "No traces found"))
        } else {
            Ok(whole_traces(fetched))
        }
    })
    .await
}

pub(crate) async fn summaries(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, Protocol::JaegerV3, async |call: Call| {
        let result = call.search(read_search(&call.params)?).await?;
        let close = format!("]{}}}", warnings_field(&search_warnings(&result)));
        let summaries = result
            .traces
            .into_iter()
            .map(|found| json_text(&show_summary(&found.summary)));
        Ok(Success::json(enclosed(
            "{\"summaries\":[".to_owned(),
            summaries,
            close,
        )))
    })
    .await
}

fn read_search(params: &Params) -> Result<Search, ApiError> {
    refuse(
        params,
        &["query.filter"],
        "filter expressions are not supported; use query.attributes",
    )?;
    let pages = ["query.pagination.pageSize", "query.pagination.pageToken"];
    refuse(
        params,
        &pages,
        "pagination is not supported; use query.searchDepth",
    )?;
    let name = |names: &[&'static str]| spelling(params, names);
    let text = |names: &[&'static str]| params.get(name(names)).map(str::to_owned);
    let (min_duration_ns, max_duration_ns) = durations(
        params,
        name(&["query.durationMin", "query.duration_min"]),
        name(&["query.durationMax", "query.duration_max"]),
    )?;
    let start = name(&["query.startTimeMin", "query.start_time_min"]);
    let end = name(&["query.startTimeMax", "query.start_time_max"]);
    let depth = name(&["query.searchDepth", "query.search_depth", "query.num_traces"]);
    Ok(Search {
        query: Query::Simple(SimpleQuery {
            service: text(&["query.serviceName", "query.service_name"]),
            operation: text(&["query.operationName", "query.operation_name", "query.span_name"]),
            tags: json_tags(params, "query.attributes")?,
            min_duration_ns,
            max_duration_ns,
        }),
        window: window(params, start, end, TimeFormat::Rfc3339)?,
        limit: trace_limit(params, depth, DEFAULT_TRACES)?,
        spans_per_set: 0,
        wants_only_ids: false,
    })
}

fn show_summary(summary: &TraceSummary) -> Summary<'_> {
    let root = summary.root.as_ref();
    let services = summary.services.iter().map(|service| ServiceCounts {
        name: &service.name,
        span_count: service.spans,
        error_span_count: service.errors,
    });
    Summary {
        trace_id: summary.trace_id.to_string(),
        root_service_name: root.map_or("", |(service, _)| service),
        root_operation_name: root.map_or("", |(_, name)| name),
        min_start_time_unix_nano: summary.start_ns.to_string(),
        max_end_time_unix_nano: summary.start_ns.saturating_add(summary.duration_ns).to_string(),
        span_count: summary.services.iter().map(|service| service.spans).sum(),
        error_span_count: summary.services.iter().map(|service| service.errors).sum(),
        orphan_span_count: summary.orphans,
        services: services.collect(),
    }
}
