//! Writes spans as OTLP's JSON: ids are hexadecimal, enums are numbers, and integers of 64 bits are strings.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_attribute::{Attribute, Value};
use quorate_span::{Event, Link, Span};
use serde_json::Value as Json;

use super::encode::{ResourceSpans, grouped};

/// Encodes spans as a `TracesData`, `{"resourceSpans":[…]}`. The spans are grouped as in
/// [`encode_protobuf`](super::encode_protobuf).
pub fn encode_json(spans: &[Span]) -> Json {
    single(
        "resourceSpans",
        Json::from_iter(grouped(spans).iter().map(resource_spans)),
    )
}

/// Builds an object, leaving out the fields that have default values.
fn object<const N: usize>(fields: [(&str, Json); N]) -> Json {
    let is_default = |value: &Json| match value {
        Json::Null => true,
        Json::String(text) => text.is_empty(),
        Json::Array(items) => items.is_empty(),
        other => other.as_u64() == Some(0),
    };
    Json::from_iter(fields.into_iter().filter(|(_, value)| !is_default(value)))
}

fn single(name: &str, value: impl Into<Json>) -> Json {
    Json::from_iter([(name, value)])
}

fn text(text: impl ToString) -> Json {
    Json::String(text.to_string())
}

fn resource_spans(scopes: &ResourceSpans<'_>) -> Json {
    let stream = &scopes[0][0].stream;
    let resource = object([
        ("attributes", attributes(&stream.resource)),
        (
            "droppedAttributesCount",
            stream.dropped_resource_attributes.into(),
        ),
    ]);
    object([
        ("resource", resource),
        (
            "scopeSpans",
            scopes.iter().map(|spans| scope_spans(spans)).collect(),
        ),
        ("schemaUrl", text(&stream.resource_schema_url)),
    ])
}

fn scope_spans(spans: &[&Span]) -> Json {
    let stream = &spans[0].stream;
    let scope = object([
        ("name", text(&stream.scope_name)),
        ("version", text(&stream.scope_version)),
        ("attributes", attributes(&stream.scope_attributes)),
        ("droppedAttributesCount", stream.dropped_scope_attributes.into()),
    ]);
    object([
        ("scope", scope),
        ("spans", spans.iter().copied().map(span).collect()),
        ("schemaUrl", text(&stream.scope_schema_url)),
    ])
}

fn span(span: &Span) -> Json {
    let status = object([
        ("message", text(&span.status_message)),
        ("code", (span.status as u8).into()),
    ]);
    object([
        ("traceId", text(span.trace_id)),
        ("spanId", text(span.span_id)),
        ("traceState", text(&span.trace_state)),
        ("parentSpanId", span.parent_id.map_or(Json::Null, text)),
        ("flags", span.flags.into()),
        ("name", text(&span.name)),
        ("kind", (span.kind as u8).into()),
        ("startTimeUnixNano", text(span.start_ns)),
        ("endTimeUnixNano", text(span.end_ns())),
        ("attributes", attributes(&span.attributes)),
        ("droppedAttributesCount", span.dropped_attributes.into()),
        ("events", span.events.iter().map(event).collect()),
        ("droppedEventsCount", span.dropped_events.into()),
        ("links", span.links.iter().map(link).collect()),
        ("droppedLinksCount", span.dropped_links.into()),
        ("status", status),
    ])
}

fn event(event: &Event) -> Json {
    object([
        ("timeUnixNano", text(event.time_ns)),
        ("name", text(&event.name)),
        ("attributes", attributes(&event.attributes)),
        ("droppedAttributesCount", event.dropped_attributes.into()),
    ])
}

fn link(link: &Link) -> Json {
    object([
        ("traceId", text(link.trace_id)),
        ("spanId", text(link.span_id)),
        ("traceState", text(&link.trace_state)),
        ("attributes", attributes(&link.attributes)),
        ("droppedAttributesCount", link.dropped_attributes.into()),
        ("flags", link.flags.into()),
    ])
}

fn attributes(attributes: &[Attribute]) -> Json {
    let pair = |one: &Attribute| Json::from_iter([("key", text(&one.key)), ("value", any_value(&one.value))]);
    attributes.iter().map(pair).collect()
}

fn any_value(value: &Value) -> Json {
    match value {
        Value::Empty => object([]),
        Value::Text(value) => single("stringValue", text(value)),
        Value::Bool(value) => single("boolValue", *value),
        Value::Int(value) => single("intValue", text(value)),
        Value::Float(value) => single("doubleValue", double(*value)),
        Value::Bytes(bytes) => single("bytesValue", STANDARD.encode(bytes)),
        Value::Array(values) => single(
            "arrayValue",
            single("values", Json::from_iter(values.iter().map(any_value))),
        ),
        Value::Map(entries) => single("kvlistValue", single("values", attributes(entries))),
    }
}

fn double(value: f64) -> Json {
    match value {
        f64::INFINITY => text("Infinity"),
        f64::NEG_INFINITY => text("-Infinity"),
        _ if value.is_nan() => text("NaN"),
        _ => value.into(),
    }
}
