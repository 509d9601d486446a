//! OTLP's JSON as Jaeger and Tempo write it.

use std::iter;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_ingest::spans::encode_json;
use quorate_span::{Kind, Span, Status};
use serde_json::Value as Json;

/// Spans are encoded in batches of about this much memory, because their JSON takes several times as much.
const BATCH_BYTES: usize = 256 << 10;

/// Returns the items of `resourceSpans`. The same resource may occur in several items.
pub(super) fn resource_spans(mut spans: impl Iterator<Item = Span>) -> impl Iterator<Item = Json> {
    let batches = iter::from_fn(move || {
        let mut batch = Vec::new();
        let mut bytes = 0;
        while bytes < BATCH_BYTES
            && let Some(span) = spans.next()
        {
            bytes += span.memory_bytes();
            batch.push(span);
        }
        (!batch.is_empty()).then_some(batch)
    });
    batches.flat_map(|batch| match encode_json(&batch)["resourceSpans"].take() {
        Json::Array(items) => items,
        _ => Vec::new(),
    })
}

/// Converts an item of `resourceSpans` to protobuf's standard JSON, as Tempo writes it: ids are base64, and enums are
/// names.
pub(super) fn in_protobuf_json(mut resource: Json) -> Json {
    for span in items(&mut resource, "scopeSpans").flat_map(|scope| items(scope, "spans")) {
        ids_to_base64(span);
        items(span, "links").for_each(ids_to_base64);
        if let Some(kind) = span.get_mut("kind")
            && let Some(known) = kind.as_u64().and_then(Kind::from_number)
        {
            *kind = format!("SPAN_KIND_{}", known.name().to_uppercase()).into();
        }
        if let Some(code) = span.pointer_mut("/status/code")
            && let Some(known) = code.as_u64().and_then(Status::from_number)
        {
            *code = format!("STATUS_CODE_{}", known.name().to_uppercase()).into();
        }
    }
    resource
}

fn items<'a>(object: &'a mut Json, key: &'static str) -> impl Iterator<Item = &'a mut Json> {
    object
        .get_mut(key)
        .and_then(Json::as_array_mut)
        .into_iter()
        .flatten()
}

fn ids_to_base64(object: &mut Json) {
    for (key, bytes) in [("traceId", 16), ("spanId", 8), ("parentSpanId", 8)] {
        if let Some(id) = object.get_mut(key)
            && let Some(Ok(number)) = id.as_str().map(|hex| u128::from_str_radix(hex, 16))
        {
            *id = STANDARD.encode(&number.to_be_bytes()[16 - bytes..]).into();
        }
    }
}

/// Converts a float to JSON. NaN and the infinities, which JSON lacks, become protobuf's strings for them.
pub(super) fn double(value: f64) -> Json {
    match value {
        f64::INFINITY => "Infinity".into(),
        f64::NEG_INFINITY => "-Infinity".into(),
        _ if value.is_nan() => "NaN".into(),
        _ => value.into(),
    }
}
