//! `get_trace`: where a trace of any size has failed, and where it has spent its time.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

use quorate_api::{ApiError, ReadOptions};
use quorate_attribute::{Attribute, Value as AttributeValue};
use quorate_http_server::params::invalid;
use quorate_proto::ErrorCode;
use quorate_records_api::NS_PER_MS;
use quorate_records_api::Trace;
use quorate_records_api::warnings::trace_warning;
use quorate_runtime::off_worker;
use quorate_sorting::Order as _;
use quorate_span::{Event, IdError, Span, SpanId, Status, TraceId, separate_shared_ids};
use quorate_traceql::summarize;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::Arguments;
use crate::call::Call;
use crate::report::{List, Report, exact, rounded, time_of_ns};
use crate::schema::number;

const MAX_OPERATIONS: usize = 10;
/// The name of the span event in which OpenTelemetry records an error.
const EXCEPTION: &str = "exception";

/// Summarizes one trace: its failed spans with their attributes and exceptions, its slowest spans, and the operations that
/// took the most time. `self_ms` is the time of a span outside of its children. With `span_id`, it returns that span with
/// its attributes, events, links and children instead.
#[derive(Deserialize, JsonSchema)]
pub(super) struct GetTrace {
    /// The id of the trace, in hexadecimal digits.
    trace_id: String,
    /// The id of one of its spans.
    span_id: Option<String>,
    /// The maximum number of entries of each list of spans, events or links.
    #[serde(default = "number::<15>")]
    #[schemars(range(min = 1, max = 100))]
    limit: usize,
}

impl Arguments for GetTrace {
    const ADVICE: &'static str = "Take the ids from search_traces or from a log line. A trace may not have been sampled, or may \
        have expired.";

    async fn run(self, call: &Call) -> Result<Report, ApiError> {
        let id: TraceId = self
            .trace_id
            .parse()
            .map_err(|error: IdError| invalid("trace_id", &error.to_string()))?;
        let span_id = self.span_id.map(|text| text.parse::<SpanId>()).transpose();
        let span_id = span_id.map_err(|error| invalid("span_id", &error.to_string()))?;
        let trace = call
            .apis
            .traces
            .trace(&call.caller, id, ReadOptions::default())
            .await?;
        if trace.spans.is_empty() {
            return Err(ApiError::new(
                ErrorCode::NotFound,
                format!("trace not found: {id}"),
            ));
        }
        off_worker(true, || trace_report(trace, span_id, self.limit))
    }
}

#[derive(Serialize)]
struct Root<'a> {
    service: &'a str,
    name: &'a str,
}

/// A span without its attributes, events and links.
#[derive(Serialize)]
struct SpanOutline<'a> {
    span_id: String,
    parent_id: Option<String>,
    service: &'a str,
    name: &'a str,
    kind: &'static str,
    /// The time from the start of the trace to the start of the span.
    offset_ms: Value,
    duration_ms: Value,
    self_ms: Value,
    /// The status message of a failed span.
    error: Option<&'a str>,
}

#[derive(Serialize)]
struct FailedSpan<'a> {
    #[serde(flatten)]
    outline: SpanOutline<'a>,
    attributes: Value,
    /// The attributes of the span's last exception.
    exception: Option<Value>,
}

#[derive(Serialize)]
struct ShownOperation<'a> {
    service: &'a str,
    name: &'a str,
    spans: usize,
    errors: usize,
    self_ms: Value,
}

#[derive(Serialize)]
struct ShownEvent<'a> {
    name: &'a str,
    offset_ms: Value,
    attributes: Value,
}

#[derive(Serialize)]
struct ShownLink {
    trace_id: String,
    span_id: String,
}

pub(crate) fn trace_report(
    mut trace: Trace,
    span_id: Option<SpanId>,
    limit: usize,
) -> Result<Report, ApiError> {
    separate_shared_ids(&mut trace.spans);
    let summary = summarize(&trace.spans);
    let mut report = Report::default();
    report.field("trace_id", summary.trace_id.to_string());
    report.field("start", time_of_ns(summary.start_ns));
    report.field("duration_ms", milliseconds(summary.duration_ns));
    if let Some((service, name)) = &summary.root {
        report.field("root", Root { service, name });
    }
    report.field("span_count", trace.spans.len() as u64 + trace.omitted);
    report.field(
        "spans_without_their_parent",
        Some(summary.orphans).filter(|orphans| *orphans > 0),
    );
    report.warnings(trace_warning(&trace));
    let tree = Tree::of(&trace.spans, summary.start_ns);
    let Some(id) = span_id else {
        tree.write_overview(&mut report, limit);
        return Ok(report);
    };
    let Some(span) = trace.spans.iter().find(|span| span.span_id == id) else {
        let why = trace_warning(&trace)
            .map(|warning| format!("; {warning}"))
            .unwrap_or_default();
        return Err(ApiError::new(
            ErrorCode::NotFound,
            format!("span not found: {id}{why}"),
        ));
    };
    tree.write_span(&mut report, span, limit);
    Ok(report)
}

/// The spans of a trace with their children.
struct Tree<'a> {
    spans: &'a [Span],
    start_ns: u64,
    /// The children of each span, ordered by their start.
    children: HashMap<SpanId, Vec<&'a Span>>,
}

/// The spans of one service and name.
#[derive(Default)]
struct Operation {
    spans: usize,
    errors: usize,
    self_ns: u64,
}

impl<'a> Tree<'a> {
    fn of(spans: &'a [Span], start_ns: u64) -> Tree<'a> {
        let mut children = HashMap::<SpanId, Vec<&Span>>::new();
        for span in spans {
            if let Some(parent) = span.parent_id {
                children.entry(parent).or_default().push(span);
            }
        }
        for siblings in children.values_mut() {
            siblings.order_by_key(|span| span.start_ns);
        }
        Tree {
            spans,
            start_ns,
            children,
        }
    }

    fn children(&self, span: &Span) -> &[&'a Span] {
        self.children.get(&span.span_id).map_or(&[], Vec::as_slice)
    }

    /// Returns the time within a span in which none of its children ran. Spans are ranked by this time, because in a
    /// ranking by duration the ancestors of one slow span would fill the list.
    fn self_ns(&self, span: &Span) -> u64 {
        let mut own_ns = 0;
        let mut covered_to_ns = span.start_ns;
        for child in self.children(span) {
            own_ns += child.start_ns.min(span.end_ns()).saturating_sub(covered_to_ns);
            covered_to_ns = covered_to_ns.max(child.end_ns());
        }
        own_ns + span.end_ns().saturating_sub(covered_to_ns)
    }

    fn write_overview(&self, report: &mut Report, limit: usize) {
        let mut timed = Vec::from_iter(self.spans.iter().map(|span| (span, self.self_ns(span))));
        // An error usually propagates up through the callers, so failed spans without a failed child are the most
        // informative.
        let mut failed = Vec::from_iter(self.spans.iter().filter(|span| has_failed(span)));
        failed.order_by_cached_key(|span| self.children(span).iter().any(|child| has_failed(child)));
        // Order the spans round-robin by operation, so that a thousand equal errors don't hide a different one.
        let mut turns = HashMap::<(&str, &str), usize>::new();
        let mut failed = Vec::from_iter(failed.into_iter().map(|span| {
            let turn = turns.entry((span.service(), &span.name)).or_default();
            *turn += 1;
            (*turn, span)
        }));
        failed.order_by_key(|(turn, _)| *turn);
        let advice = "Operations take turns in it. Raise `limit`, or select others with search_traces.";
        let list = List::new("failed_spans", limit, advice).within_percent(55);
        report.list(list, failed.into_iter().map(|(_, span)| self.failure(span)));

        let mut operations = BTreeMap::<(&str, &str), Operation>::new();
        for (span, self_ns) in &timed {
            let operation = operations.entry((span.service(), &span.name)).or_default();
            operation.spans += 1;
            operation.errors += usize::from(has_failed(span));
            operation.self_ns = operation.self_ns.saturating_add(*self_ns);
        }
        if self.spans.len() > limit {
            let mut operations = Vec::from_iter(operations);
            operations.order_by_key(|(_, operation)| Reverse(operation.self_ns));
            let items = operations
                .into_iter()
                .map(|((service, name), operation)| ShownOperation {
                    service,
                    name,
                    spans: operation.spans,
                    errors: operation.errors,
                    self_ms: milliseconds(operation.self_ns),
                });
            let list = List::new("operations", MAX_OPERATIONS, "They took the most time.");
            report.list(list.within_percent(30), items);
        }

        timed.order_by_key(|(_, self_ns)| Reverse(*self_ns));
        let list = List::new(
            "slowest_spans",
            limit,
            "Raise `limit`, or pass a `span_id` to see that span's children.",
        );
        report.list(list, timed.into_iter().map(|(span, _)| self.outline(span)));
    }

    fn write_span(&self, report: &mut Report, span: &Span, limit: usize) {
        let list = |name| List::new(name, limit, "Raise `limit`.");
        report.field("span", self.outline(span));
        report.field("attributes", attributes(&span.attributes));
        report.field("resource", attributes(&span.stream.resource));
        let mut events = Vec::from_iter(&span.events);
        events.order_by_key(|event| &*event.name != EXCEPTION);
        report.list(
            list("events").within_percent(60),
            events.into_iter().map(|event| self.event(event)),
        );
        let links = span.links.iter().map(|link| ShownLink {
            trace_id: link.trace_id.to_string(),
            span_id: link.span_id.to_string(),
        });
        report.list(list("links").within_percent(30), links);
        let mut children = self.children(span).to_vec();
        children.order_by_key(|child| (!has_failed(child), Reverse(child.duration_ns)));
        let list = List::new(
            "children",
            limit,
            "The failed and the longest ones come first. Raise `limit`.",
        );
        report.list(list, children.into_iter().map(|child| self.outline(child)));
    }

    fn outline<'s>(&self, span: &'s Span) -> SpanOutline<'s> {
        SpanOutline {
            span_id: span.span_id.to_string(),
            parent_id: span.parent_id.map(|id| id.to_string()),
            service: span.service(),
            name: &span.name,
            kind: span.kind.name(),
            offset_ms: milliseconds(span.start_ns.saturating_sub(self.start_ns)),
            duration_ms: milliseconds(span.duration_ns),
            self_ms: milliseconds(self.self_ns(span)),
            error: has_failed(span).then_some(&*span.status_message),
        }
    }

    fn failure<'s>(&self, span: &'s Span) -> FailedSpan<'s> {
        let exception = span.events.iter().rfind(|event| &*event.name == EXCEPTION);
        FailedSpan {
            outline: self.outline(span),
            attributes: attributes(&span.attributes),
            exception: exception.map(|event| attributes(&event.attributes)),
        }
    }

    fn event<'e>(&self, event: &'e Event) -> ShownEvent<'e> {
        ShownEvent {
            name: &event.name,
            offset_ms: milliseconds(event.time_ns.saturating_sub(self.start_ns)),
            attributes: attributes(&event.attributes),
        }
    }
}

fn has_failed(span: &Span) -> bool {
    span.status == Status::Error
}

pub(super) fn milliseconds(duration_ns: u64) -> Value {
    rounded(duration_ns as f64 / NS_PER_MS as f64)
}

/// Attributes as an object. Numbers and booleans keep their types, since TraceQL compares by them.
pub(super) fn attributes<'a>(attributes: impl IntoIterator<Item = &'a Attribute>) -> Value {
    let member = |Attribute { key, value }: &Attribute| {
        let value = match value {
            AttributeValue::Bool(value) => Value::from(*value),
            AttributeValue::Int(value) => Value::from(*value),
            AttributeValue::Float(value) => exact(*value),
            other => other.to_string().into(),
        };
        (key.to_string(), value)
    };
    Map::from_iter(attributes.into_iter().map(member)).into()
}
