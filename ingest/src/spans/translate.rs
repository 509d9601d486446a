//! Code that the decoders of Zipkin's and Jaeger's JSON share. They write each span as OTLP's protobuf and pass it to
//! the OTLP decoder, so that limits and repairs are the same for all formats.

use std::collections::HashMap;

use quorate_attribute::Value;
use quorate_span::{SpanId, Status, TraceId};

use super::decode::{Decoder, Source};
use super::decoded::{DecodedSpans, SpanLimits};
use super::encode::Writer;
use crate::message::Message;
use crate::push::json::Json;
use crate::push::sink::PushError;

/// The content of OTLP's messages for one span.
#[derive(Default)]
pub(super) struct Translated {
    pub(super) resource: Writer,
    pub(super) scope: Writer,
    pub(super) span: Writer,
}

/// The state of one request.
pub(super) struct Translator {
    decoder: Decoder,
    /// The sources, keyed by their encoded resource and scope, so that spans with the same resource and scope share one
    /// stream.
    sources: HashMap<(Vec<u8>, Vec<u8>), Source>,
}

impl Translator {
    pub(super) fn new(limits: &SpanLimits, max_memory_bytes: usize, request_bytes: usize) -> Translator {
        Translator {
            decoder: Decoder::new(limits, max_memory_bytes, request_bytes),
            sources: HashMap::new(),
        }
    }

    /// Adds the span that `translate` writes. If that fails with [`PushError::Item`], only this span is rejected.
    pub(super) fn add(
        &mut self,
        translate: impl FnOnce(&mut Translated) -> Result<(), PushError>,
    ) -> Result<(), PushError> {
        let mut out = Translated::default();
        let defect = match translate(&mut out) {
            Ok(()) => None,
            Err(PushError::Item(why)) => Some(why),
            Err(error) => return Err(error),
        };
        let key = (out.resource.0, out.scope.0);
        if !self.sources.contains_key(&key) {
            let source = self.decoder.source_of(&key.0, &key.1)?;
            self.sources.insert(key.clone(), source);
        }
        let span = Message::new(&out.span.0);
        Ok(self.decoder.add(span, &self.sources[&key], defect)?)
    }

    pub(super) fn finish(self) -> DecodedSpans {
        self.decoder.finish()
    }
}

/// Returns a string, number or boolean as text, or an empty text if the value is missing. An unpaired surrogate is
/// replaced.
pub(super) fn text_of(value: Json<'_>) -> Result<String, PushError> {
    match value.text() {
        Some(text) => Ok(text.into_owned()),
        None if value.is_null() => Ok(String::new()),
        None if value.is_string() => {
            Ok(String::from_utf8_lossy(&value.broken_text().unwrap_or_default()).into())
        }
        None => Err("it has a list or an object in place of a text".into()),
    }
}

/// Converts microseconds to nanoseconds. A missing value is 0.
pub(super) fn nanoseconds(micros: Json<'_>) -> Result<u64, PushError> {
    if micros.is_null() {
        return Ok(0);
    }
    // A negative duration comes from a clock that was set back. It becomes 0, as in the OTLP decoder.
    let ns = micros
        .integer()
        .and_then(|micros| micros.max(0).checked_mul(1_000));
    let ns = ns.ok_or("its times and its duration must be whole microseconds, before the year 2262")?;
    Ok(ns.cast_unsigned())
}

pub(super) fn trace_id(id: Json<'_>) -> Result<TraceId, PushError> {
    let wrong = "its trace id must have 1 to 32 hexadecimal digits";
    Ok(id.text().and_then(|id| id.parse().ok()).ok_or(wrong)?)
}

pub(super) fn span_id(id: Json<'_>) -> Result<SpanId, PushError> {
    let wrong = "its id and those that it refers to must have 1 to 16 hexadecimal digits";
    Ok(id.text().and_then(|id| id.parse().ok()).ok_or(wrong)?)
}

/// Parses the value of the tag `otel.status_code`. Exporters spell it in several ways, such as `OK`, `Ok` and
/// `STATUS_CODE_OK`.
pub(super) fn status_of(code: &str) -> Status {
    let name = code.trim_start_matches("STATUS_CODE_").to_ascii_lowercase();
    Status::from_name(&name).unwrap_or_default()
}

/// Converts a JSON value according to its type. Lists and objects are kept as their text.
pub(super) fn value_of(value: Json<'_>) -> Result<Value, PushError> {
    Ok(match value.raw() {
        "null" => Value::Empty,
        "true" => Value::Bool(true),
        "false" => Value::Bool(false),
        _ if value.is_string() => Value::from(&*text_of(value)?),
        raw => value
            .integer()
            .map(Value::Int)
            .or_else(|| value.number().map(Value::Float))
            .unwrap_or_else(|| raw.into()),
    })
}
