//! `search_traces`.

use quorate_api::{ApiError, ReadOptions};
use quorate_http_server::query_call::about;
use quorate_records_api::warnings::{reach_warning, search_warnings};
use quorate_traceql::{Found, Query, Search};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Arguments;
use super::trace::{attributes, milliseconds};
use crate::call::Call;
use crate::report::{List, Report, time_of_ns};
use crate::schema::number;

/// The maximum number of matching spans that are shown for each trace.
const MATCHED_SPANS: usize = 3;

/// Finds the newest traces that match TraceQL, such as `{ resource.service.name = "api" && status = error }` or
/// `{ span.http.route = "/cart" && duration > 500ms }`. Pass a `trace_id` to get_trace. For rates and latencies of services,
/// query the metrics `traces_spanmetrics_*` instead.
#[derive(Deserialize, JsonSchema)]
pub(super) struct SearchTraces {
    /// A TraceQL query. `{}` matches all traces, and `| select(span.NAME)` adds an attribute to the result.
    query: String,
    /// `now-15m`, RFC 3339 or Unix seconds. Default: an hour before `end`.
    start: Option<String>,
    /// Like `start`. Default: now.
    end: Option<String>,
    /// The maximum number of traces to return.
    #[serde(default = "number::<10>")]
    #[schemars(range(min = 1, max = 50))]
    limit: usize,
}

impl Arguments for SearchTraces {
    const ADVICE: &'static str = "TraceQL looks like { resource.service.name = \"api\" && status = error && duration > 1s }. \
        list_labels with the signal traces has the attributes and their values.";

    async fn run(self, call: &Call) -> Result<Report, ApiError> {
        let range = call.range(self.start.as_deref(), self.end.as_deref())?;
        let search = Search {
            query: Query::TraceQl(self.query),
            window: range.window(),
            // Ask for one extra trace, to find out whether the list is truncated.
            limit: self.limit + 1,
            spans_per_set: MATCHED_SPANS,
            wants_only_ids: false,
        };
        let result = call
            .apis
            .traces
            .search(&call.caller, search, ReadOptions::default())
            .await;
        let result = result.map_err(|error| about(error, "query"))?;
        let mut report = Report::of_range(range);
        let warnings = Vec::from_iter(search_warnings(&result).into_iter().chain(reach_warning(&result)));
        if result.traces.is_empty() && warnings.is_empty() {
            report.note("No trace matches in this time range. Check the attributes with list_labels, or try an earlier `start`.");
        }
        report.warnings(warnings);
        let advice = "They are the newest. Add conditions such as duration > 1s, or set an earlier `end`.";
        report.list(
            List::new("traces", self.limit, advice).uncounted(),
            result.traces.iter().map(trace),
        );
        Ok(report)
    }
}

#[derive(Serialize)]
struct ShownTrace<'a> {
    trace_id: String,
    root_service: Option<&'a str>,
    root_name: Option<&'a str>,
    start: String,
    duration_ms: Value,
    span_count: u64,
    error_count: u64,
    matched_count: u64,
    first_matched: Vec<ShownSpan<'a>>,
}

#[derive(Serialize)]
struct ShownSpan<'a> {
    span_id: String,
    name: &'a str,
    duration_ms: Value,
    attributes: Value,
}

fn trace(found: &Found) -> ShownTrace<'_> {
    let Found {
        summary, span_sets, ..
    } = found;
    let spans = span_sets
        .iter()
        .flat_map(|set| set.spans.iter().map(move |span| (set, span)));
    let spans = spans.take(MATCHED_SPANS).map(|(set, span)| ShownSpan {
        span_id: span.span_id.to_string(),
        name: &span.name,
        duration_ms: milliseconds(span.duration_ns),
        attributes: attributes(set.attributes.iter().chain(&span.attributes)),
    });
    ShownTrace {
        trace_id: summary.trace_id.to_string(),
        root_service: summary.root.as_ref().map(|(service, _)| &**service),
        root_name: summary.root.as_ref().map(|(_, name)| &**name),
        start: time_of_ns(summary.start_ns),
        duration_ms: milliseconds(summary.duration_ns),
        span_count: summary.services.iter().map(|service| service.spans).sum(),
        error_count: summary.services.iter().map(|service| service.errors).sum(),
        matched_count: span_sets.iter().map(|set| set.matched).sum(),
        first_matched: spans.collect(),
    }
}
