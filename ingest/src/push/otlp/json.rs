//! Converts OpenTelemetry's JSON to protobuf, so that the same decoders serve both encodings.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;

use self::Type::*;
use crate::DecodeError;
use crate::push::json::{Json, MAX_DEPTH, of_request};
use crate::push::sink::PushError;
use crate::wire::{fixed32_key, fixed64_key, len_key, put_varint, varint_key};

/// The maximum nesting depth of arrays and maps in a log record. Deeper values are truncated.
pub(crate) const MAX_LINE_VALUE_DEPTH: usize = 20;
/// The error for a point's attribute that is nested more than [`MAX_DEPTH`] protobuf messages deep.
const TOO_DEEP: &str =
    "an attribute is nested too deeply: JSON takes 8 levels of maps; flatten it, or send protobuf";
const SEVERITY_PREFIX: &str = "SEVERITY_NUMBER_";

/// The type of a field. The variants from `Request` on are messages, and the earlier ones are scalars.
#[derive(Clone, Copy)]
enum Type {
    Text,
    Hex,
    /// The id of a trace or span. If it is not hexadecimal, only the span that contains it is rejected, and not the
    /// whole request.
    Id,
    /// The id of a trace or span in a log record. The record is kept no matter how the id is written.
    LineId,
    /// The time of a log record. The record is kept no matter how large the time is.
    LineTime,
    Base64,
    Varint,
    /// The `intValue` of an `AnyValue`.
    IntValue,
    Zigzag,
    Fixed,
    Fixed32,
    Double,
    Request,
    ResourceMetrics,
    Resource,
    ScopeMetrics,
    Scope,
    Metric,
    /// A gauge, sum, histogram or summary. Holds the type of its data points.
    Data(&'static Type),
    NumberPoint,
    HistogramPoint,
    ExponentialPoint,
    SummaryPoint,
    Buckets,
    Quantile,
    Exemplar,
    TraceRequest,
    ResourceSpans,
    ScopeSpans,
    Span,
    Event,
    Link,
    Status,
    LogsRequest,
    ResourceLogs,
    ScopeLogs,
    LogRecord,
    KeyValue,
    AnyValue,
    /// An array or a map. Holds the type of its items.
    List(&'static Type),
}

/// Returns the number and type of the field `name` of a message, or `None` if the decoders don't use that field.
fn field(message: Type, name: &str) -> Option<(u32, Type)> {
    Some(match (message, name) {
        (Request, "resourceMetrics") => (1, ResourceMetrics),
        (ResourceMetrics, "resource") => (1, Resource),
        (ResourceMetrics, "scopeMetrics") => (2, ScopeMetrics),
        (Resource | ExponentialPoint, "attributes") => (1, KeyValue),
        (ScopeMetrics, "scope") => (1, Scope),
        (ScopeMetrics, "metrics") => (2, Metric),
        (ScopeMetrics, "schemaUrl") => (3, Text),
        (Scope | Metric, "name") => (1, Text),
        (Scope, "version") => (2, Text),
        (Scope, "attributes") => (3, KeyValue),
        (Metric, "description") => (2, Text),
        (Metric, "unit") => (3, Text),
        (Metric, "gauge") => (5, Data(&NumberPoint)),
        (Metric, "sum") => (7, Data(&NumberPoint)),
        (Metric, "histogram") => (9, Data(&HistogramPoint)),
        (Metric, "exponentialHistogram") => (10, Data(&ExponentialPoint)),
        (Metric, "summary") => (11, Data(&SummaryPoint)),
        (Data(point), "dataPoints") => (1, *point),
        (Data(_), "aggregationTemporality") => (2, Varint),
        (Data(_), "isMonotonic") => (3, Varint),
        (NumberPoint | HistogramPoint | ExponentialPoint | SummaryPoint, "startTimeUnixNano") => (2, Fixed),
        (NumberPoint | HistogramPoint | ExponentialPoint | SummaryPoint, "timeUnixNano") => (3, Fixed),
        (NumberPoint, "asDouble") => (4, Double),
        (NumberPoint, "exemplars") => (5, Exemplar),
        (NumberPoint | Exemplar, "asInt") => (6, Fixed),
        (NumberPoint | SummaryPoint, "attributes") => (7, KeyValue),
        (NumberPoint | SummaryPoint, "flags") => (8, Varint),
        (HistogramPoint | ExponentialPoint | SummaryPoint, "count") => (4, Fixed),
        (HistogramPoint | ExponentialPoint | SummaryPoint, "sum") => (5, Double),
        (HistogramPoint, "bucketCounts") => (6, Fixed),
        (HistogramPoint, "explicitBounds") => (7, Double),
        (HistogramPoint, "exemplars") => (8, Exemplar),
        (HistogramPoint, "attributes") => (9, KeyValue),
        (HistogramPoint | ExponentialPoint, "flags") => (10, Varint),
        (ExponentialPoint, "scale") => (6, Zigzag),
        (ExponentialPoint, "zeroCount") => (7, Fixed),
        (ExponentialPoint, "positive") => (8, Buckets),
        (ExponentialPoint, "negative") => (9, Buckets),
        (ExponentialPoint, "exemplars") => (11, Exemplar),
        (ExponentialPoint, "zeroThreshold") => (14, Double),
        (SummaryPoint, "quantileValues") => (6, Quantile),
        (Buckets, "offset") => (1, Zigzag),
        (Buckets, "bucketCounts") => (2, Varint),
        (Quantile, "quantile") => (1, Double),
        (Quantile, "value") => (2, Double),
        (Exemplar, "timeUnixNano") => (2, Fixed),
        (Exemplar, "asDouble") => (3, Double),
        (Exemplar, "spanId") => (4, Hex),
        (Exemplar, "traceId") => (5, Hex),
        (Exemplar, "filteredAttributes") => (7, KeyValue),
        (KeyValue, "key") => (1, Text),
        (KeyValue, "value") => (2, AnyValue),
        (AnyValue, "stringValue") => (1, Text),
        (AnyValue, "boolValue") => (2, Varint),
        (AnyValue, "intValue") => (3, IntValue),
        (AnyValue, "doubleValue") => (4, Double),
        (AnyValue, "arrayValue") => (5, List(&AnyValue)),
        (AnyValue, "kvlistValue") => (6, List(&KeyValue)),
        (AnyValue, "bytesValue") => (7, Base64),
        (List(item), "values") => (1, *item),
        // Like the OpenTelemetry Collector, also accept the snake-case field names of the `.proto` files. If such
        // fields were ignored, their data would be acknowledged and lost.
        _ if name.contains('_') => return field(message, &camel_case(name)),
        _ => return field_of_spans(message, name),
    })
}

/// Like `field`, for the fields that only spans use.
fn field_of_spans(message: Type, name: &str) -> Option<(u32, Type)> {
    Some(match (message, name) {
        (TraceRequest, "resourceSpans") => (1, ResourceSpans),
        (ResourceSpans, "resource") => (1, Resource),
        (ResourceSpans, "scopeSpans") => (2, ScopeSpans),
        (ResourceSpans | ScopeSpans, "schemaUrl") => (3, Text),
        (Resource, "droppedAttributesCount") => (2, Varint),
        (ScopeSpans, "scope") => (1, Scope),
        (ScopeSpans, "spans") => (2, Span),
        (Scope | Event, "droppedAttributesCount") => (4, Varint),
        (Span | Link, "traceId") => (1, Id),
        (Span | Link, "spanId") => (2, Id),
        (Span | Link, "traceState") => (3, Text),
        (Span, "parentSpanId") => (4, Id),
        (Span, "name") => (5, Text),
        (Span, "kind") => (6, Varint),
        (Span, "startTimeUnixNano") => (7, Fixed),
        (Span, "endTimeUnixNano") => (8, Fixed),
        (Span, "attributes") => (9, KeyValue),
        (Span, "droppedAttributesCount") => (10, Varint),
        (Span, "events") => (11, Event),
        (Span, "droppedEventsCount") => (12, Varint),
        (Span, "links") => (13, Link),
        (Span, "droppedLinksCount") => (14, Varint),
        (Span, "status") => (15, Status),
        (Span, "flags") => (16, Fixed32),
        (Event, "timeUnixNano") => (1, Fixed),
        (Event, "name") => (2, Text),
        (Event, "attributes") => (3, KeyValue),
        (Link, "attributes") => (4, KeyValue),
        (Link, "droppedAttributesCount") => (5, Varint),
        (Link, "flags") => (6, Fixed32),
        (Status, "message") => (2, Text),
        (Status, "code") => (3, Varint),
        _ => return field_of_lines(message, name),
    })
}

/// Like `field`, for the fields that only log records use.
fn field_of_lines(message: Type, name: &str) -> Option<(u32, Type)> {
    Some(match (message, name) {
        (LogsRequest, "resourceLogs") => (1, ResourceLogs),
        (ResourceLogs, "resource") => (1, Resource),
        (ResourceLogs, "scopeLogs") => (2, ScopeLogs),
        (ScopeLogs, "scope") => (1, Scope),
        (ScopeLogs, "logRecords") => (2, LogRecord),
        (LogRecord, "timeUnixNano") => (1, LineTime),
        (LogRecord, "severityNumber") => (2, Varint),
        (LogRecord, "severityText") => (3, Text),
        (LogRecord, "body") => (5, AnyValue),
        (LogRecord, "attributes") => (6, KeyValue),
        (LogRecord, "droppedAttributesCount") => (7, Varint),
        (LogRecord, "flags") => (8, Fixed32),
        (LogRecord, "traceId") => (9, LineId),
        (LogRecord, "spanId") => (10, LineId),
        (LogRecord, "observedTimeUnixNano") => (11, LineTime),
        (LogRecord, "eventName") => (12, Text),
        _ => return None,
    })
}

fn camel_case(name: &str) -> String {
    let with_previous = name.chars().zip([' '].into_iter().chain(name.chars()));
    let letters = with_previous.filter(|(letter, _)| *letter != '_');
    letters
        .map(|(letter, previous)| {
            if previous == '_' {
                letter.to_ascii_uppercase()
            } else {
                letter
            }
        })
        .collect()
}

pub(super) fn metrics_to_protobuf(body: &[u8], max_bytes: usize) -> Result<Vec<u8>, DecodeError> {
    to_protobuf(Request, body, max_bytes, "max_decompressed_bytes")
}

/// Converts a request with spans to protobuf. The size of the result is limited to `max_bytes` or to the size of the
/// body, whichever is larger. `limit` is the name of that limit in error messages.
pub(crate) fn spans_to_protobuf(
    body: &[u8],
    max_bytes: usize,
    limit: &'static str,
) -> Result<Vec<u8>, DecodeError> {
    to_protobuf(TraceRequest, body, max_bytes.max(body.len()), limit)
}

/// Like `spans_to_protobuf`, for log records.
pub(crate) fn lines_to_protobuf(
    body: &[u8],
    max_bytes: usize,
    limit: &'static str,
) -> Result<Vec<u8>, DecodeError> {
    to_protobuf(LogsRequest, body, max_bytes.max(body.len()), limit)
}

fn to_protobuf(
    request: Type,
    body: &[u8],
    max_bytes: usize,
    limit: &'static str,
) -> Result<Vec<u8>, DecodeError> {
    let mut writer = Writer {
        out: Vec::new(),
        max_bytes,
        limit,
        request,
    };
    writer
        .message(request, Json::parse(body)?, 0)
        .map_err(of_request)?;
    Ok(writer.out)
}

struct Writer {
    out: Vec<u8>,
    max_bytes: usize,
    limit: &'static str,
    request: Type,
}

impl Writer {
    fn message(&mut self, message: Type, object: Json<'_>, depth: usize) -> Result<(), PushError> {
        // Limit the nesting depth. For metrics, exceeding it is an error. For spans and lines, deeper values are
        // silently left out, because their decoders truncate values before this depth anyway.
        match self.request {
            Request if depth == MAX_DEPTH => return Err(TOO_DEEP.into()),
            TraceRequest if depth == MAX_DEPTH => return Ok(()),
            // An attribute's value is six messages deep, and each nested map adds three more.
            LogsRequest if depth == 6 + 3 * MAX_LINE_VALUE_DEPTH => return Ok(()),
            _ => {}
        }
        // Accept a bare list, because some senders leave out the object that should wrap the values.
        if let (List(item), true) = (message, object.is_list()) {
            return object.items(|value| self.value((1, *item), value, depth));
        }
        object.fields(|name, value| {
            let written = match field(message, name) {
                Some(field @ (_, List(_))) if value.is_list() => self.value(field, value, depth),
                Some(field) if value.is_list() || value.is_null() => {
                    value.items(|item| self.value(field, item, depth))
                }
                Some(field) => self.value(field, value, depth),
                None if depth == 0 && is_signal(name) => Err(match message {
                    TraceRequest => "only spans are taken here".into(),
                    LogsRequest => "only log records are taken here".into(),
                    _ => "only metrics are taken here".into(),
                }),
                None if matches!(message, TraceRequest) && name == "batches" => Err(
                    "this is an export of Tempo; OTLP calls the list resourceSpans, and has hexadecimal ids"
                        .into(),
                ),
                None if matches!(message, ResourceLogs)
                    && camel_case(name) == "instrumentationLibraryLogs" =>
                {
                    Err("OTLP calls this list scopeLogs since its version 0.15; upgrade the sender".into())
                }
                None => Ok(()),
            };
            written.map_err(|error| match error {
                PushError::Item(what) => {
                    DecodeError::Unreadable(format!("the field {name:.64} can't be read: {what}")).into()
                }
                error => error,
            })
        })
    }

    fn value(&mut self, (number, kind): (u32, Type), value: Json<'_>, depth: usize) -> Result<(), PushError> {
        if self.out.len() > self.max_bytes {
            return Err(DecodeError::too_large(self.limit, self.out.len(), self.max_bytes).into());
        }
        let (number, kind) = match kind {
            // JavaScript's SDK sends every whole number as `intValue`, no matter how large it is. A number that doesn't
            // fit into an `i64` is converted to a `doubleValue`.
            IntValue if is_huge(value) => (4, Double),
            IntValue => (number, Varint),
            _ => (number, kind),
        };
        let key = match kind {
            Varint | Zigzag => varint_key(number),
            Fixed | LineTime | Double => fixed64_key(number),
            Fixed32 => fixed32_key(number),
            _ => len_key(number),
        };
        put_varint(&mut self.out, u64::from(key));
        let whole = || whole(value).ok_or("expected a whole number");
        let text = || value.text().ok_or("expected a text");
        let start = self.out.len();
        match kind {
            Varint => put_varint(&mut self.out, whole()?.cast_unsigned()),
            Zigzag => {
                let whole = i32::try_from(whole()?).map_err(|_| "expected a number of 32 bits")?;
                put_varint(
                    &mut self.out,
                    u64::from((whole << 1 ^ whole >> 31).cast_unsigned()),
                );
            }
            LineTime if whole().is_err() && is_huge(value) => self.out.extend(u64::MAX.to_le_bytes()),
            Fixed | LineTime => self.out.extend(whole()?.to_le_bytes()),
            Fixed32 => {
                let whole = u32::try_from(whole()?).map_err(|_| "expected a number of 32 bits")?;
                self.out.extend(whole.to_le_bytes());
            }
            Double => self
                .out
                .extend(value.number().ok_or("expected a number")?.to_le_bytes()),
            Text => match text() {
                Ok(text) => self.out.extend(text.bytes()),
                // In spans and log records, accept half of a surrogate pair, because JavaScript's SDK can cut a long
                // value in the middle of a pair.
                Err(what) if !matches!(self.request, Request) => {
                    self.out.extend(value.broken_text().ok_or(what)?)
                }
                Err(what) => return Err(what.into()),
            },
            // Write an invalid id as a single byte. No id has that length, so the decoder rejects the span.
            Id => self.out.extend(hex(&text()?).unwrap_or_else(|| vec![0])),
            Hex => self
                .out
                .extend(hex(&text()?).ok_or("expected hexadecimal digits")?),
            LineId => {
                let text = text()?;
                let id = hex(&text).or_else(|| base64(&text));
                self.out.extend(id.as_deref().unwrap_or(text.as_bytes()));
            }
            Base64 => self.out.extend(base64(&text()?).ok_or("expected base64")?),
            message => self.message(message, value, depth + 1)?,
        }
        if key == len_key(number) {
            // The length is known only after the content is written. So append the length prefix, and rotate it to the
            // front of the content.
            let end = self.out.len();
            put_varint(&mut self.out, (end - start) as u64);
            self.out[start..].rotate_left(end - start);
        }
        Ok(())
    }
}

/// Whether a top-level field holds metrics, spans or logs. A request with data of the wrong signal must be refused,
/// because that data would be acknowledged but not stored.
fn is_signal(name: &str) -> bool {
    matches!(
        &*camel_case(name),
        "resourceMetrics" | "resourceSpans" | "resourceLogs"
    )
}

/// Whether a number is too large to be read as an `i64`.
fn is_huge(value: Json<'_>) -> bool {
    value.integer().is_none()
        && value
            .number()
            .is_some_and(|number| number.is_finite() && number.abs() >= 9e18)
}

/// Returns a whole number, a boolean or the name of an enum value as the 64 bits that protobuf encodes.
fn whole(value: Json<'_>) -> Option<i64> {
    match &*value.text()? {
        "false" | "AGGREGATION_TEMPORALITY_UNSPECIFIED" => Some(0),
        "true" | "AGGREGATION_TEMPORALITY_DELTA" => Some(1),
        "AGGREGATION_TEMPORALITY_CUMULATIVE" => Some(2),
        "SPAN_KIND_UNSPECIFIED" | "STATUS_CODE_UNSET" => Some(0),
        "SPAN_KIND_INTERNAL" | "STATUS_CODE_OK" => Some(1),
        "SPAN_KIND_SERVER" | "STATUS_CODE_ERROR" => Some(2),
        "SPAN_KIND_CLIENT" => Some(3),
        "SPAN_KIND_PRODUCER" => Some(4),
        "SPAN_KIND_CONSUMER" => Some(5),
        text if text.starts_with(SEVERITY_PREFIX) => severity(&text[SEVERITY_PREFIX.len()..]),
        text => text
            .parse()
            .ok()
            .map(u64::cast_signed)
            .or_else(|| value.integer()),
    }
}

/// The number of a severity such as `INFO` or `WARN2`.
fn severity(name: &str) -> Option<i64> {
    let word = name.trim_end_matches(['2', '3', '4']);
    let mut firsts = ["TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL"]
        .into_iter()
        .zip((1..).step_by(4));
    match firsts.find(|(known, _)| *known == word) {
        Some((_, first)) => Some(
            first
                + name[word.len()..]
                    .parse::<u8>()
                    .map_or(0, |step| i64::from(step) - 1),
        ),
        None => (name == "UNSPECIFIED").then_some(0),
    }
}

fn base64(text: &str) -> Option<Vec<u8>> {
    STANDARD_NO_PAD.decode(text.trim_end_matches('=')).ok()
}

fn hex(text: &str) -> Option<Vec<u8>> {
    let digit = |at: usize| char::from(*text.as_bytes().get(at)?).to_digit(16);
    (0..text.len())
        .step_by(2)
        .map(|at| Some((digit(at)? << 4 | digit(at + 1)?) as u8))
        .collect()
}
