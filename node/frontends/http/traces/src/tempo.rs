//! Tempo's API: traces by id, and searches.

use std::collections::HashMap;
use std::iter;
use std::sync::Arc;

use axum::extract::{Path, Request, State};
use axum::response::{IntoResponse, Response};
use http::header::ACCEPT;
use prost::Message as _;
use quorate_api::ApiError;
use quorate_attribute::{Attribute, SERVICE_NAME, Stream, UNKNOWN_SERVICE, find};
use quorate_http_server::app::App;
use quorate_http_server::build_info::BuildInfo;
use quorate_http_server::params::{Params, invalid};
use quorate_http_server::query_call::about;
use quorate_http_server::success::Success;
use quorate_ingest::spans::encode_protobuf;
use quorate_proto::ErrorCode;
use quorate_records_api::warnings::{reach_warning, search_warnings, trace_warning};
use quorate_runtime::off_worker;
use quorate_span::Span;
use quorate_traceql::{Query, Search};

use super::call::{Call, not_found, respond};
use super::otlp::{in_protobuf_json, resource_spans};
use super::parameters::{SECONDS, durations, refuse, trace_id, trace_limit, window};
use super::response::{PROTOBUF, Protocol, enclosed, json_text, warnings_field};
use super::result_attributes::ResultAttributes;
use super::tag_query;
use super::tempo_search_result::{SearchMetrics, TempoTrace};

/// The version of Tempo whose API is implemented here. Grafana enables features depending on this version.
const VERSION: &str = "2.8.0";
/// Tempo's defaults of `limit` and `spss`.
const DEFAULT_TRACES: usize = 20;
const DEFAULT_SPANS_PER_SET: usize = 3;
const MAX_SPANS_PER_SET: usize = 100;
/// A trace with more spans than this is encoded through `off_worker`, because it would block a thread that serves
/// connections for too long.
const MANY_SPANS: usize = 500;

/// The fields of `tempopb.TraceByIDResponse`. `tempopb.Trace` is encoded like OTLP's request.
#[derive(Clone, PartialEq, prost::Message)]
struct TraceByIdResponse {
    /// The encoded trace. It is always present, because Grafana reads it without a check.
    #[prost(bytes = "vec", optional, tag = "1")]
    trace: Option<Vec<u8>>,
    /// Encodes the enum `PartialStatus` as a boolean, which works because `PARTIAL` is 1.
    #[prost(bool, tag = "3")]
    is_partial: bool,
    #[prost(string, tag = "4")]
    message: String,
}

pub(crate) async fn echo() -> Response {
    "echo".into_response()
}

pub(crate) async fn build_info() -> Response {
    let info = json_text(&BuildInfo::new(VERSION));
    Success::json(iter::once(info)).respond(false)
}

fn wants_protobuf(request: &Request) -> bool {
    let offers = request.headers().get_all(ACCEPT).iter();
    offers
        .filter_map(|offer| offer.to_str().ok())
        .any(|offer| offer.contains(PROTOBUF))
}

/// Gives a service name to the resources that have none, because Grafana shows no spans of a resource without
/// attributes.
fn name_unknown_services(spans: &mut [Span]) {
    let mut named = HashMap::new();
    for span in spans {
        if find(&span.stream.resource, SERVICE_NAME).is_none() {
            let stream = named.entry(Arc::as_ptr(&span.stream)).or_insert_with(|| {
                let mut stream = Stream::clone(&span.stream);
                stream
                    .resource
                    .push(Attribute::new(SERVICE_NAME, UNKNOWN_SERVICE));
                Arc::new(stream)
            });
            span.stream = stream.clone();
        }
    }
}

fn protobuf(spans: &[Span]) -> Vec<u8> {
    off_worker(spans.len() > MANY_SPANS, || encode_protobuf(spans))
}

fn json(open: &str, spans: Vec<Span>, close: String) -> Success {
    let items = resource_spans(spans.into_iter()).map(in_protobuf_json);
    Success::json(enclosed(open.to_owned(), items, close))
}

pub(crate) async fn trace(State(app): State<App>, Path(id): Path<String>, request: Request) -> Response {
    let is_protobuf = wants_protobuf(&request);
    respond(&app, request, Protocol::Tempo, async move |call: Call| {
        let id = trace_id("trace_id", &id)?;
        let (mut trace, charge) = call.trace(id).await?;
        if trace.spans.is_empty() {
            return Err(not_found(id));
        }
        name_unknown_services(&mut trace.spans);
        let warnings = Vec::from_iter(trace_warning(&trace));
        let success = if is_protobuf {
            Success::bytes(PROTOBUF, protobuf(&trace.spans))
        } else {
            let close = format!("]{}}}", warnings_field(call.tempo_body_warnings(&warnings)));
            json("{\"batches\":[", trace.spans, close)
        };
        Ok(success.warning_of(warnings).holding(charge))
    })
    .await
}

/// Returns a trace. As in Tempo, an unknown id gives an empty trace, because Grafana takes a 404 to mean that the route
/// is missing.
pub(crate) async fn trace_v2(State(app): State<App>, Path(id): Path<String>, request: Request) -> Response {
    let is_protobuf = wants_protobuf(&request);
    respond(&app, request, Protocol::Tempo, async move |call: Call| {
        refuse(
            &call.params,
            &["q"],
            "filtering the spans of a trace is not supported",
        )?;
        let (mut trace, charge) = call.trace(trace_id("trace_id", &id)?).await?;
        name_unknown_services(&mut trace.spans);
        let warning = trace_warning(&trace);
        let success = if is_protobuf {
            let response = TraceByIdResponse {
                trace: Some(protobuf(&trace.spans)),
                is_partial: trace.is_partial(),
                message: warning.unwrap_or_default(),
            };
            Success::bytes(PROTOBUF, response.encode_to_vec())
        } else {
            let status = if trace.is_partial() {
                ",\"status\":\"PARTIAL\""
            } else {
                ""
            };
            let message = warning.map(|message| format!(",\"message\":{}", json_text(&message)));
            let close = format!("]}}{status}{}}}", message.unwrap_or_default());
            json("{\"trace\":{\"resourceSpans\":[", trace.spans, close)
        };
        Ok(success.holding(charge))
    })
    .await
}

pub(crate) async fn search(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, Protocol::Tempo, async |call: Call| {
        let source = if call.params.get("q").is_some() {
            "q"
        } else {
            "tags"
        };
        let result = call.search(read_search(&call.params)?).await;
        let result = result.map_err(|error| about(error, source))?;
        let mut warnings = search_warnings(&result);
        // An incomplete search without results fails. Grafana shows no warnings, so an empty result would look as if no
        // trace matched.
        if let Some(warning) = warnings.first()
            && result.traces.is_empty()
        {
            return Err(ApiError::new(ErrorCode::Timeout, warning.clone()));
        }
        let is_incomplete = !warnings.is_empty();
        warnings.extend(reach_warning(&result));
        let close = format!(
            "],\"metrics\":{}{}}}",
            json_text(&SearchMetrics::new(result.inspected_traces, is_incomplete)),
            warnings_field(call.tempo_body_warnings(&warnings))
        );
        let attributes = ResultAttributes::new(&result.traces);
        let traces = result
            .traces
            .into_iter()
            .map(move |found| json_text(&TempoTrace::new(&found, &attributes)));
        Ok(Success::json(enclosed("{\"traces\":[".to_owned(), traces, close)).warning_of(warnings))
    })
    .await
}

fn read_search(params: &Params) -> Result<Search, ApiError> {
    let (min_ns, max_ns) = durations(params, "minDuration", "maxDuration")?;
    let query = match params.get("q") {
        Some(query) => {
            let why = "it can't be combined with q; put the condition into the query";
            refuse(params, &["tags", "minDuration", "maxDuration"], why)?;
            query.to_owned()
        }
        None => tag_query::traceql(params.get("tags").unwrap_or_default(), min_ns, max_ns)
            .map_err(|message| invalid("tags", &message))?,
    };
    let spans_per_set = match params.count("spss")? {
        None => DEFAULT_SPANS_PER_SET,
        Some(0) => MAX_SPANS_PER_SET,
        Some(spans @ ..=MAX_SPANS_PER_SET) => spans,
        Some(spans) => {
            return Err(invalid(
                "spss",
                &format!("expected at most {MAX_SPANS_PER_SET}, found {spans}"),
            ));
        }
    };
    let mut window = window(params, "start", "end", SECONDS)?;
    if params.get("end").is_some() {
        // As in Tempo, the range ends at the beginning of the second that `end` names.
        window.end_ns -= window.end_ns % 1_000_000_000;
    }
    Ok(Search {
        query: Query::TraceQl(query),
        window,
        limit: trace_limit(params, "limit", DEFAULT_TRACES)?,
        spans_per_set,
        wants_only_ids: false,
    })
}
