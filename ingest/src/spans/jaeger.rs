//! Reads the JSON that can be downloaded from Jaeger's UI. Spans are translated to OTLP as the OpenTelemetry Collector
//! translates Jaeger's spans.

use std::collections::HashMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_attribute::{SERVICE_NAME, Value};
use quorate_span::{Kind, Status, TraceId};

use super::decoded::{DecodedSpans, SpanLimits};
use super::encode::Writer;
use super::fields::{event, link, span};
use super::translate::{
    Translated, Translator, nanoseconds, span_id, status_of, text_of, trace_id, value_of,
};
use crate::DecodeError;
use crate::push::json::{Json, of_request};
use crate::push::otlp::fields::{RESOURCE_ATTRIBUTES, SCOPE_NAME, SCOPE_VERSION};
use crate::push::sink::PushError;

/// Reads a response of version 1 of Jaeger's API, `{"data":[…]}`, or a single trace from such a response. An invalid
/// span is rejected without affecting the others.
///
/// # Errors
/// If the bytes are not such JSON, or if its spans take more than `max_memory_bytes`.
pub fn decode_jaeger(
    bytes: &[u8],
    limits: &SpanLimits,
    max_memory_bytes: usize,
) -> Result<DecodedSpans, DecodeError> {
    let response = Json::parse(bytes)?;
    let mut translator = Translator::new(limits, max_memory_bytes, bytes.len());
    let [traces] = response.get(["data"]).map_err(of_request)?;
    if traces.is_null() {
        add_trace(response, &mut translator)
    } else {
        traces.items(|trace| add_trace(trace, &mut translator))
    }
    .map_err(of_request)?;
    Ok(translator.finish())
}

fn add_trace(trace: Json<'_>, translator: &mut Translator) -> Result<(), PushError> {
    let [spans, processes] = trace.get(["spans", "processes"])?;
    if !spans.is_list() {
        return Err("expected Jaeger's traces, each with a list of spans".into());
    }
    let mut by_id = HashMap::new();
    processes.fields(|id, process| {
        by_id.insert(id.to_owned(), process);
        Ok(())
    })?;
    spans.items(|span| translator.add(|out| translate(span, &by_id, out)))
}

fn translate(
    span: Json<'_>,
    processes: &HashMap<String, Json<'_>>,
    out: &mut Translated,
) -> Result<(), PushError> {
    let [
        trace,
        id,
        name,
        references,
        start,
        duration,
        tags,
        logs,
        process_id,
    ] = span.get([
        "traceID",
        "spanID",
        "operationName",
        "references",
        "startTime",
        "duration",
        "tags",
        "logs",
        "processID",
    ])?;
    out.span.text(span::NAME, &text_of(name)?);
    let process = processes.get(&text_of(process_id)?);
    let process = process.ok_or("its processID is not among the processes of its trace")?;
    let [service, process_tags] = process.get(["serviceName", "tags"])?;
    out.resource.attribute(
        RESOURCE_ATTRIBUTES,
        SERVICE_NAME,
        &Value::from(&*text_of(service)?),
    );
    each_tag(process_tags, |key, value| {
        out.resource.attribute(RESOURCE_ATTRIBUTES, key, value)
    })?;
    let trace = trace_id(trace)?;
    let start_ns = nanoseconds(start)?;
    out.span.bytes(span::TRACE_ID, &trace.to_bytes());
    out.span.bytes(span::SPAN_ID, &span_id(id)?.to_bytes());
    out.span.time(span::START_TIME, start_ns);
    out.span.time(span::END_TIME, start_ns + nanoseconds(duration)?);
    write_references(references, trace, &mut out.span)?;
    write_tags(tags, out)?;
    logs.items(|log| out.span.message(span::EVENTS, |out| write_event(log, out)))
}

/// Writes the parent and the links of a span. As in Jaeger, the parent is the first `CHILD_OF` reference within the
/// trace. If there is none, it is the first `FOLLOWS_FROM` reference within the trace, which also becomes a link.
fn write_references(references: Json<'_>, own_trace: TraceId, out: &mut Writer) -> Result<(), PushError> {
    let mut parent = None;
    let mut predecessor = None;
    references.items(|reference| {
        let [kind, trace, span] = reference.get(["refType", "traceID", "spanID"])?;
        let is_child = text_of(kind)? == "CHILD_OF";
        let trace = trace_id(trace)?;
        let span = span_id(span)?;
        if trace == own_trace && is_child && parent.is_none() {
            parent = Some(span);
            return Ok(());
        }
        predecessor = predecessor.or((trace == own_trace).then_some(span));
        out.message(span::LINKS, |out| {
            out.bytes(link::TRACE_ID, &trace.to_bytes());
            out.bytes(link::SPAN_ID, &span.to_bytes());
            let kind = if is_child { "child_of" } else { "follows_from" };
            out.attribute(link::ATTRIBUTES, "opentracing.ref_type", &kind.into());
        });
        Ok(())
    })?;
    if let Some(parent) = parent.or(predecessor) {
        out.bytes(span::PARENT_ID, &parent.to_bytes());
    }
    Ok(())
}

fn write_tags(tags: Json<'_>, out: &mut Translated) -> Result<(), PushError> {
    let mut status = Status::Unset;
    let mut has_failed = false;
    let mut message = String::new();
    each_tag(tags, |key, value| match (key, value) {
        ("error", Value::Bool(true)) => has_failed = true,
        ("otel.status_code", Value::Text(code)) => status = status_of(code),
        ("otel.status_description", Value::Text(text)) => message = text.to_string(),
        ("otel.scope.name" | "otel.library.name", Value::Text(name)) => out.scope.text(SCOPE_NAME, name),
        ("otel.scope.version" | "otel.library.version", Value::Text(text)) => {
            out.scope.text(SCOPE_VERSION, text)
        }
        ("w3c.tracestate", Value::Text(state)) => out.span.text(span::TRACE_STATE, state),
        _ => match value
            .as_text()
            .filter(|_| key == "span.kind")
            .and_then(Kind::from_name)
        {
            Some(kind) => out.span.number(span::KIND, kind as u32),
            None => out.span.attribute(span::ATTRIBUTES, key, value),
        },
    })?;
    let status = if has_failed { Status::Error } else { status };
    out.span.message(span::STATUS, |out| out.status(status, &message));
    Ok(())
}

fn write_event(log: Json<'_>, out: &mut Writer) -> Result<(), PushError> {
    let [timestamp, fields] = log.get(["timestamp", "fields"])?;
    out.time(event::TIME, nanoseconds(timestamp)?);
    each_tag(fields, |key, value| match (key, value) {
        ("event", Value::Text(name)) => out.text(event::NAME, name),
        _ => out.attribute(event::ATTRIBUTES, key, value),
    })
}

fn each_tag(tags: Json<'_>, mut each: impl FnMut(&str, &Value)) -> Result<(), PushError> {
    tags.items(|tag| {
        let [key, kind, value] = tag.get(["key", "type", "value"])?;
        // A number may be in a string. Jaeger writes strings for integers that JavaScript would round, and for floats
        // that JSON can't represent.
        let typed = match &*text_of(kind)? {
            "int64" => value.integer().map(Value::Int),
            "float64" => value.number().map(Value::Float),
            "binary" => STANDARD
                .decode(text_of(value)?)
                .ok()
                .map(|bytes| Value::Bytes(bytes.into())),
            _ => None,
        };
        each(&text_of(key)?, &typed.map_or_else(|| value_of(value), Ok)?);
        Ok(())
    })
}
