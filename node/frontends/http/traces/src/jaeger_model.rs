//! A trace in the JSON of Jaeger's first API. It follows OpenTelemetry's mapping of spans to other formats.

use std::collections::HashMap;
use std::iter;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_attribute::{Attribute, SERVICE_NAME, Stream, Value, find};
use quorate_records_api::Trace;
use quorate_records_api::warnings::trace_warning;
use quorate_sorting::Order as _;
use quorate_span::{Event, Kind, Span, SpanId, Status, TraceId};
use serde::{Serialize, Serializer};

use super::otlp::double;
use super::response::{comma, enclosed, json_text};

/// JavaScript rounds larger integers, so Jaeger sends them as strings.
const MAX_SAFE_INTEGER: u64 = (1 << 53) - 1;

/// Returns the parts of the JSON of a trace.
pub(super) fn trace(id: TraceId, trace: Trace) -> impl Iterator<Item = String> {
    let mut warnings = trace_warning(&trace).map(|warning| vec![warning]);
    let open = format!(
        "{{\"traceID\":\"{id}\",\"warnings\":{},\"processes\":{{",
        json_text(&warnings)
    );
    let (streams, numbers) = processes(&trace.spans);
    let processes = streams.into_iter().enumerate();
    let processes = processes
        .map(|(at, stream)| format!("{}\"p{}\":{}", comma(at), at + 1, json_text(&process(&stream))));
    // Jaeger's UI and Grafana show only the warnings of spans, so the first span repeats those of the trace.
    let spans = iter::zip(trace.spans, numbers).map(move |(one, number)| span(&one, number, warnings.take()));
    let spans = enclosed("},\"spans\":[".to_owned(), spans, "]}".to_owned());
    iter::once(open).chain(processes).chain(spans)
}

/// Returns one stream for each distinct resource, and the number of each span's resource. The numbers start at 1.
fn processes(spans: &[Span]) -> (Vec<Arc<Stream>>, Vec<usize>) {
    let mut streams = Vec::new();
    let mut by_address = HashMap::new();
    let mut by_content = HashMap::new();
    let number = |span: &Span| {
        *by_address.entry(Arc::as_ptr(&span.stream)).or_insert_with(|| {
            let content = json_text(&process(&span.stream));
            *by_content.entry(content).or_insert_with(|| {
                streams.push(span.stream.clone());
                streams.len()
            })
        })
    };
    let numbers = spans.iter().map(number).collect();
    (streams, numbers)
}

/// A resource in Jaeger's JSON.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Process<'a> {
    service_name: &'a str,
    tags: Vec<Tag<'a>>,
}

fn process(stream: &Stream) -> Process<'_> {
    let others = stream.resource.iter().filter(|one| &*one.key != SERVICE_NAME);
    let mut others: Vec<_> = others.collect();
    others.order_by_key(|one| &one.key);
    Process {
        service_name: stream.service(),
        tags: others.into_iter().map(Tag::of).collect(),
    }
}

/// A span in Jaeger's JSON. Times are in microseconds.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct JaegerSpan<'a> {
    #[serde(rename = "traceID")]
    trace_id: String,
    #[serde(rename = "spanID")]
    span_id: String,
    operation_name: &'a str,
    references: Vec<Reference>,
    start_time: u64,
    duration: u64,
    tags: Vec<Tag<'a>>,
    logs: Vec<Log<'a>>,
    #[serde(rename = "processID")]
    process_id: String,
    warnings: Option<Vec<String>>,
}

/// The parent of a span, or one of its links.
#[derive(Serialize)]
struct Reference {
    #[serde(rename = "refType")]
    kind: ReferenceKind,
    #[serde(rename = "traceID")]
    trace_id: String,
    #[serde(rename = "spanID")]
    span_id: String,
}

#[derive(Serialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
enum ReferenceKind {
    ChildOf,
    FollowsFrom,
}

fn references(span: &Span) -> Vec<Reference> {
    let reference = |kind, trace_id: TraceId, span_id: SpanId| Reference {
        kind,
        trace_id: trace_id.to_string(),
        span_id: span_id.to_string(),
    };
    let parent = span
        .parent_id
        .map(|parent| reference(ReferenceKind::ChildOf, span.trace_id, parent));
    let links = span.links.iter().map(|link| {
        let kind = match find(&link.attributes, "opentracing.ref_type").and_then(Value::as_text) {
            Some("child_of") => ReferenceKind::ChildOf,
            _ => ReferenceKind::FollowsFrom,
        };
        reference(kind, link.trace_id, link.span_id)
    });
    parent.into_iter().chain(links).collect()
}

fn span(span: &Span, process: usize, warnings: Option<Vec<String>>) -> String {
    let fields = fields(span);
    let attributes = span.attributes.iter().chain(&span.stream.scope_attributes);
    let attributes = attributes.filter(|one| find(&fields, &one.key).is_none());
    let event_names = Vec::from_iter(span.events.iter().map(name_attribute));
    let logs = iter::zip(&span.events, &event_names).map(|(event, name)| Log {
        timestamp: event.time_ns / 1_000,
        fields: name.iter().chain(&event.attributes).map(Tag::of).collect(),
    });
    let span = JaegerSpan {
        trace_id: span.trace_id.to_string(),
        span_id: span.span_id.to_string(),
        operation_name: &span.name,
        references: references(span),
        start_time: span.start_ns / 1_000,
        duration: span.duration_ns / 1_000,
        tags: attributes.chain(&fields).map(Tag::of).collect(),
        logs: logs.collect(),
        process_id: format!("p{process}"),
        warnings,
    };
    json_text(&span)
}

/// Converts the fields of an OTLP span that have no counterpart in Jaeger's spans to attributes.
fn fields(span: &Span) -> Vec<Attribute> {
    let kind = if span.kind == Kind::Unspecified {
        ""
    } else {
        span.kind.name()
    };
    let status = match span.status {
        Status::Unset => "",
        Status::Ok => "OK",
        Status::Error => "ERROR",
    };
    let texts = [
        ("span.kind", kind),
        ("otel.status_code", status),
        ("otel.status_description", &span.status_message),
        ("otel.scope.name", &span.stream.scope_name),
        ("otel.scope.version", &span.stream.scope_version),
        ("w3c.tracestate", &span.trace_state),
    ];
    let texts = texts.into_iter().filter(|(_, text)| !text.is_empty());
    let mut fields: Vec<_> = texts.map(|(key, text)| Attribute::new(key, text)).collect();
    fields.extend((span.status == Status::Error).then(|| Attribute::new("error", true)));
    fields
}

/// An event in Jaeger's JSON.
#[derive(Serialize)]
struct Log<'a> {
    timestamp: u64,
    fields: Vec<Tag<'a>>,
}

/// Returns the name of an event as the attribute `event`, unless the event has no name or already has that attribute.
fn name_attribute(event: &Event) -> Option<Attribute> {
    let is_needed = !event.name.is_empty() && find(&event.attributes, "event").is_none();
    is_needed.then(|| Attribute::new("event", &*event.name))
}

#[derive(Serialize)]
struct Tag<'a> {
    key: &'a str,
    r#type: &'static str,
    #[serde(serialize_with = "tag_value")]
    value: &'a Value,
}

impl Tag<'_> {
    fn of(Attribute { key, value }: &Attribute) -> Tag<'_> {
        let r#type = match value {
            Value::Bool(_) => "bool",
            Value::Int(_) => "int64",
            Value::Float(_) => "float64",
            Value::Bytes(_) => "binary",
            _ => "string",
        };
        Tag { key, r#type, value }
    }
}

fn tag_value<S: Serializer>(value: &Value, out: S) -> Result<S::Ok, S::Error> {
    match value {
        Value::Text(text) => out.serialize_str(text),
        Value::Bool(value) => out.serialize_bool(*value),
        Value::Int(value) if value.unsigned_abs() <= MAX_SAFE_INTEGER => out.serialize_i64(*value),
        Value::Float(value) => double(*value).serialize(out),
        Value::Bytes(bytes) => out.serialize_str(&STANDARD.encode(bytes)),
        other => out.collect_str(other),
    }
}
