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
use quorate_traceql::{Query, Search, ServiceSummary, SimpleQuery, TraceSummary};
use serde_json::{Value, json};

use super::call::{Call, Fetched, not_found, respond};
use super::jaeger::DEFAULT_TRACES;
use super::otlp::resource_spans;
use super::parameters::{TimeFormat, durations, json_tags, refuse, required, trace_id, trace_limit, window};
use super::response::{Protocol, enclosed, warnings_field};

/// The spelling of a parameter that the request uses. Jaeger has renamed them, and its clients use all names.
fn spelling<'a>(params: &Params, names: &[&'a str]) -> &'a str {
    let used = names.iter().find(|name| params.get(name).is_some());
    used.or(names.first()).copied().unwrap_or_default()
}

pub(crate) async fn services(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, Protocol::JaegerV3, async |call: Call| {
        let (names, warning) = call.services().await?;
        Ok(Success::object(json!({"services": names}), warning))
    })
    .await
}

pub(crate) async fn operations(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, Protocol::JaegerV3, async |call: Call| {
        let kind = spelling(&call.params, &["spanKind", "span_kind"]);
        let (operations, warning) = call.operations(required(&call.params, "service")?, kind).await?;
        // This API requires a kind.
        let operations = operations.iter().map(|(name, kind)| match kind {
            Kind::Unspecified => (&**name, Kind::Internal),
            kind => (&**name, *kind),
        });
        let operations = BTreeSet::from_iter(operations).into_iter();
        let operations: Value = operations
            .map(|(name, kind)| json!({"name": name, "spanKind": kind.name()}))
            .collect();
        Ok(Success::object(json!({"operations": operations}), warning))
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
        // An incomplete search doesn't prove that no trace matches.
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
            .map(|found| summary_json(&found.summary));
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

fn summary_json(summary: &TraceSummary) -> Value {
    let (service, name) = summary
        .root
        .as_ref()
        .map_or(("", ""), |(service, name)| (service, name));
    let services = summary.services.iter();
    let service_json = |one: &ServiceSummary| json!({"name": &*one.name, "spanCount": one.spans, "errorSpanCount": one.errors});
    json!({
        "traceId": summary.trace_id.to_string(),
        "rootServiceName": service,
        "rootOperationName": name,
        "minStartTimeUnixNano": summary.start_ns.to_string(),
        "maxEndTimeUnixNano": summary.start_ns.saturating_add(summary.duration_ns).to_string(),
        "spanCount": services.clone().map(|one| one.spans).sum::<u64>(),
        "errorSpanCount": services.clone().map(|one| one.errors).sum::<u64>(),
        "orphanSpanCount": summary.orphans,
        "services": services.map(service_json).collect::<Value>(),
    })
}
