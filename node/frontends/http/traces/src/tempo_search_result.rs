//! The JSON of the result of Tempo's search.

use std::collections::BTreeMap;

use quorate_traceql::{Found, SpanSet};
use serde::Serialize;

use super::result_attributes::ResultAttributes;
use super::tempo_series::TempoLabel;

/// Tempo's name for the service of a trace without a root.
const NO_ROOT: &str = "<root span not yet received>";

/// How much a search has read. Tempo's clients regard a search as incomplete if `completed_jobs` is less than
/// `total_jobs`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SearchMetrics {
    inspected_traces: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    completed_jobs: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    total_jobs: Option<u32>,
}

impl SearchMetrics {
    pub(super) fn new(inspected_traces: u64, is_incomplete: bool) -> SearchMetrics {
        SearchMetrics {
            inspected_traces: count(inspected_traces),
            completed_jobs: is_incomplete.then_some(0),
            total_jobs: is_incomplete.then_some(1),
        }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct TempoTrace<'a> {
    #[serde(rename = "traceID")]
    trace_id: String,
    root_service_name: &'a str,
    root_trace_name: &'a str,
    start_time_unix_nano: String,
    duration_ms: u32,
    service_stats: BTreeMap<&'a str, ServiceStats>,
    /// The first of `span_sets`. The field is deprecated, but older clients read only this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    span_set: Option<TempoSpanSet<'a>>,
    span_sets: Vec<TempoSpanSet<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ServiceStats {
    span_count: u32,
    error_count: u32,
}

#[derive(Serialize)]
struct TempoSpanSet<'a> {
    spans: Vec<TempoSpan<'a>>,
    matched: u32,
    attributes: Vec<TempoLabel>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct TempoSpan<'a> {
    #[serde(rename = "spanID")]
    span_id: String,
    name: &'a str,
    start_time_unix_nano: String,
    duration_nanos: String,
    attributes: Vec<TempoLabel>,
}

impl<'a> TempoTrace<'a> {
    pub(super) fn new(found: &'a Found, attributes: &ResultAttributes) -> TempoTrace<'a> {
        let summary = &found.summary;
        let root = summary.root.as_ref();
        let service_stats = summary.services.iter().map(|service| {
            let stats = ServiceStats {
                span_count: count(service.spans),
                error_count: count(service.errors),
            };
            (&*service.name, stats)
        });
        TempoTrace {
            trace_id: summary.trace_id.to_string(),
            root_service_name: root.map_or(NO_ROOT, |(service, _)| service),
            root_trace_name: root.map_or("", |(_, name)| name),
            start_time_unix_nano: summary.start_ns.to_string(),
            duration_ms: count(summary.duration_ns / 1_000_000),
            service_stats: service_stats.collect(),
            span_set: found.span_sets.first().map(|set| span_set(set, attributes)),
            span_sets: found
                .span_sets
                .iter()
                .map(|set| span_set(set, attributes))
                .collect(),
        }
    }
}

fn span_set<'a>(set: &'a SpanSet, attributes: &ResultAttributes) -> TempoSpanSet<'a> {
    let spans = set.spans.iter().map(|span| TempoSpan {
        span_id: span.span_id.to_string(),
        name: &span.name,
        start_time_unix_nano: span.start_ns.to_string(),
        duration_nanos: span.duration_ns.to_string(),
        attributes: attributes.convert(&span.attributes),
    });
    TempoSpanSet {
        spans: spans.collect(),
        matched: count(set.matched),
        attributes: attributes.convert(&set.attributes),
    }
}

/// Caps a count at 32 bits. Tempo's counts have that size, and its clients fail to decode larger ones.
fn count(number: u64) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}
