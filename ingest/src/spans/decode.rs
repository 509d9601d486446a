//! Reads an `ExportTraceServiceRequest`.

use std::sync::Arc;

use quorate_attribute::{Attribute, Stream};
use quorate_span::{Event, Kind, Link, Span, SpanId, Status, TraceId};

use super::decoded::{DecodedSpans, SpanLimits};
use super::fields::{REQUEST_RESOURCE_SPANS, event, link, resource_spans, scope_spans, span, status};
use super::values::{MEMORY_LIMIT, ValueReader, add_dropped};
use crate::canonical::shown;
use crate::message::{Fields, Message};
use crate::push::otlp::fields::{SCOPE_ATTRIBUTES, SCOPE_NAME, SCOPE_VERSION};
use crate::{DecodeError, push};

/// Reads an `ExportTraceServiceRequest` or a `TracesData`. An invalid span is rejected without affecting the others.
///
/// # Errors
/// If the bytes are not such a message, or if its spans take more than `max_memory_bytes`.
pub fn decode_protobuf(
    bytes: &[u8],
    limits: &SpanLimits,
    max_memory_bytes: usize,
) -> Result<DecodedSpans, DecodeError> {
    let mut decoder = Decoder::new(limits, max_memory_bytes, bytes.len());
    let mut request = Message::new(bytes);
    while let Some(of_resource) = request.next_of(REQUEST_RESOURCE_SPANS)? {
        decoder.resource_spans(of_resource)?;
    }
    Ok(decoder.finish())
}

/// Like `decode_protobuf`, for OTLP's JSON. While decoding, it also holds the request as protobuf, which is smaller
/// than `bytes` unless the request is malformed.
///
/// # Errors
/// As [`decode_protobuf`].
pub fn decode_json(
    bytes: &[u8],
    limits: &SpanLimits,
    max_memory_bytes: usize,
) -> Result<DecodedSpans, DecodeError> {
    let protobuf = push::otlp::spans_to_protobuf(push::text(bytes)?, max_memory_bytes, MEMORY_LIMIT)?;
    decode_protobuf(&protobuf, limits, max_memory_bytes)
}

impl<const N: usize> Fields<'_, N> {
    /// Reads the attributes in the field `number`. Also returns how many attributes were dropped, either by this
    /// decoder or by the sender. OTLP always has the sender's count in the field `number + 1`.
    #[inline]
    fn attributes(
        &self,
        number: u32,
        reader: &mut ValueReader,
    ) -> Result<(Vec<Attribute>, u32), DecodeError> {
        let (list, dropped) = reader.attributes(self.message, number, self.count(number))?;
        Ok((list, add_dropped(self.number(number + 1), dropped)))
    }

    /// Like `attributes`, for events or links. `read` returns `None` for an item that is dropped.
    #[inline]
    fn items<T>(
        &self,
        number: u32,
        reader: &mut ValueReader,
        read: fn(Message<'_>, &mut ValueReader) -> Result<Option<T>, DecodeError>,
    ) -> Result<(Vec<T>, u32), DecodeError> {
        let mut rest = self.message;
        let sent = self.count(number);
        let mut list = reader.list(sent)?;
        for _ in 0..sent {
            if list.len() >= reader.limits.attributes {
                reader.texts.has_truncated = true;
                break;
            }
            list.extend(read(rest.next_of(number)?.unwrap_or_default(), reader)?);
        }
        let dropped = add_dropped(self.number(number + 1), sent - list.len());
        Ok((list, dropped))
    }
}

type SpanFields<'a> = Fields<'a, 17>;

/// A stream, with the facts about it that are needed to add its spans.
pub(super) struct Source {
    stream: Arc<Stream>,
    memory_bytes: usize,
    is_truncated: bool,
}

pub(super) struct Decoder {
    reader: ValueReader,
    decoded: DecodedSpans,
}

impl Decoder {
    pub(super) fn new(limits: &SpanLimits, max_memory_bytes: usize, request_bytes: usize) -> Decoder {
        Decoder {
            reader: ValueReader::new(*limits, max_memory_bytes, request_bytes),
            decoded: DecodedSpans::default(),
        }
    }

    pub(super) fn finish(mut self) -> DecodedSpans {
        self.decoded.spans.shrink_to_fit();
        self.decoded.memory_bytes = self.reader.texts.memory_bytes;
        self.decoded
    }

    /// Builds a stream from an encoded `Resource` and an encoded `InstrumentationScope`. These encoded bytes count
    /// towards the memory limit too, because the caller keeps them.
    pub(super) fn source_of(&mut self, resource: &[u8], scope: &[u8]) -> Result<Source, DecodeError> {
        self.reader.texts.spend(resource.len() + scope.len())?;
        let of_resource = self.resource(Message::new(resource), Message::default())?;
        self.source(&of_resource, Message::new(scope), Message::default())
    }

    fn resource(&mut self, resource: Message<'_>, schema_url: Message<'_>) -> Result<Stream, DecodeError> {
        let [_, sent_dropped] = resource.numbers()?;
        self.reader.texts.has_truncated = false;
        let (resource, dropped) = self.reader.resource(resource)?;
        Ok(Stream {
            resource,
            dropped_resource_attributes: add_dropped(sent_dropped.unwrap_or(0), dropped),
            resource_schema_url: self.reader.text(schema_url.bytes())?,
            ..Stream::default()
        })
    }

    fn resource_spans(&mut self, mut message: Message<'_>) -> Result<(), DecodeError> {
        let [resource, _, schema_url] = message.parts()?;
        let of_resource = self.resource(resource, schema_url)?;
        let is_truncated = self.reader.texts.has_truncated;
        while let Some(mut of_scope) = message.next_of(resource_spans::SCOPE_SPANS)? {
            let fields = Fields::<4>::of(of_scope)?;
            if fields.count(scope_spans::SPANS) == 0 {
                continue;
            }
            self.reader.texts.has_truncated = is_truncated;
            let source = self.source(
                &of_resource,
                fields.part(scope_spans::SCOPE),
                fields.part(scope_spans::SCHEMA_URL),
            )?;
            while let Some(span) = of_scope.next_of(scope_spans::SPANS)? {
                self.add(span, &source, None)?;
            }
        }
        Ok(())
    }

    fn source(
        &mut self,
        of_resource: &Stream,
        scope: Message<'_>,
        schema_url: Message<'_>,
    ) -> Result<Source, DecodeError> {
        let reader = &mut self.reader;
        let scope = Fields::<5>::of(scope)?;
        let before_bytes = reader.texts.memory_bytes;
        let (scope_attributes, dropped_scope_attributes) = scope.attributes(SCOPE_ATTRIBUTES, reader)?;
        let stream = Arc::new(Stream {
            scope_name: reader.text(scope.bytes(SCOPE_NAME))?,
            scope_version: reader.text(scope.bytes(SCOPE_VERSION))?,
            scope_attributes,
            dropped_scope_attributes,
            scope_schema_url: reader.text(schema_url.bytes())?,
            ..of_resource.clone()
        });
        // Charge the memory of the whole stream, minus the amount that was already charged while reading the scope. So
        // the resource is charged in full for each of its scopes, because it is also stored with each of them.
        let memory_bytes = stream.memory_bytes();
        reader
            .texts
            .spend(memory_bytes.saturating_sub(reader.texts.memory_bytes - before_bytes))?;
        Ok(Source {
            stream,
            memory_bytes,
            is_truncated: reader.texts.has_truncated,
        })
    }

    /// Adds a `Span`, or rejects it. `defect` is set if the span was translated from another format, and the
    /// translation found a reason to reject it.
    pub(super) fn add(
        &mut self,
        message: Message<'_>,
        source: &Source,
        defect: Option<&'static str>,
    ) -> Result<(), DecodeError> {
        let fields = SpanFields::of(message)?;
        let ids = match defect.map_or_else(|| ids(&fields), Err) {
            Ok(ids) => ids,
            Err(why) => {
                self.reject(&fields, source, || why.into());
                return Ok(());
            }
        };
        let before_bytes = self.reader.texts.memory_bytes;
        self.reader.texts.has_truncated = source.is_truncated;
        let span = span(&fields, ids, source, &mut self.reader)?;
        let bytes = span.memory_bytes() + source.memory_bytes;
        if bytes > SpanLimits::SPAN_BYTES {
            self.reader.texts.memory_bytes = before_bytes;
            self.reject(&fields, source, || {
                let max = SpanLimits::SPAN_BYTES;
                format!(
                    "it takes {bytes} bytes with its resource, and at most {max} are allowed; \
                     record fewer or shorter attributes, events and links"
                )
            });
            return Ok(());
        }
        self.reader.texts.spend(size_of::<Span>())?;
        self.decoded.truncated += u64::from(self.reader.texts.has_truncated);
        self.decoded.spans.push(span);
        Ok(())
    }

    #[cold]
    fn reject(&mut self, span: &SpanFields<'_>, source: &Source, why: impl FnOnce() -> String) {
        let decoded = &mut self.decoded;
        decoded.rejected += 1;
        let position = decoded.spans.len() as u64 + decoded.rejected;
        decoded.first_rejection.get_or_insert_with(|| {
            let name = shown(span.bytes(span::NAME));
            let service = shown(source.stream.service().as_bytes());
            format!("span {position} ({name} of the service {service}): {}", why())
        });
    }
}

type Ids = (TraceId, SpanId, Option<SpanId>);

fn ids(span: &SpanFields<'_>) -> Result<Ids, &'static str> {
    let trace_id = TraceId::from_bytes(span.bytes(span::TRACE_ID))
        .ok_or("its trace id must have 16 bytes, which are 32 hexadecimal digits in JSON")?;
    let span_id = SpanId::from_bytes(span.bytes(span::SPAN_ID))
        .ok_or("its span id must have 8 bytes, which are 16 hexadecimal digits in JSON")?;
    let parent_id = optional_id(span.bytes(span::PARENT_ID), SpanId::from_bytes)
        .ok_or("its parent's id must be empty or have 8 bytes, which are 16 hexadecimal digits in JSON")?;
    match (trace_id.0, span_id.0) {
        (0, _) => Err("its trace id must not be all zeros"),
        (_, 0) => Err("its span id must not be all zeros"),
        _ => Ok((trace_id, span_id, Some(parent_id).filter(|id| id.0 != 0))),
    }
}

/// Parses an id with `read`. An empty id is read as zero.
fn optional_id<T: Default>(bytes: &[u8], read: fn(&[u8]) -> Option<T>) -> Option<T> {
    if bytes.is_empty() {
        Some(T::default())
    } else {
        read(bytes)
    }
}

fn span(
    fields: &SpanFields<'_>,
    (trace_id, span_id, parent_id): Ids,
    source: &Source,
    reader: &mut ValueReader,
) -> Result<Span, DecodeError> {
    let status = Fields::<4>::of(fields.part(span::STATUS))?;
    let (attributes, dropped_attributes) = fields.attributes(span::ATTRIBUTES, reader)?;
    let (events, dropped_events) = fields.items(span::EVENTS, reader, event)?;
    let (links, dropped_links) = fields.items(span::LINKS, reader, link)?;
    let end_ns = fields.number(span::END_TIME);
    // If the start is missing, use the end. A start of 0 would stretch the trace back to 1970.
    let start_ns = if fields.number(span::START_TIME) == 0 {
        end_ns
    } else {
        fields.number(span::START_TIME)
    };
    Ok(Span {
        stream: source.stream.clone(),
        trace_id,
        span_id,
        parent_id,
        trace_state: reader.text(fields.bytes(span::TRACE_STATE))?,
        flags: fields.number(span::FLAGS) as u32,
        name: reader.text(fields.bytes(span::NAME))?,
        kind: Kind::from_number(fields.number(span::KIND)).unwrap_or_default(),
        start_ns,
        // The end may precede the start if the clock was set back. Use a duration of 0 then, because rejecting the span
        // would orphan its children.
        duration_ns: end_ns.saturating_sub(start_ns),
        status: Status::from_number(status.number(status::CODE)).unwrap_or_default(),
        status_message: reader.text(status.bytes(status::MESSAGE))?,
        attributes,
        dropped_attributes,
        events,
        dropped_events,
        links,
        dropped_links,
    })
}

fn event(message: Message<'_>, reader: &mut ValueReader) -> Result<Option<Event>, DecodeError> {
    let fields = Fields::<5>::of(message)?;
    let (attributes, dropped_attributes) = fields.attributes(event::ATTRIBUTES, reader)?;
    Ok(Some(Event {
        time_ns: fields.number(event::TIME),
        name: reader.text(fields.bytes(event::NAME))?,
        attributes,
        dropped_attributes,
    }))
}

/// Reads a link, or returns `None` if one of its ids has an invalid length. OpenTelemetry allows a link to have empty
/// or zero ids, since its attributes may still be of use.
fn link(message: Message<'_>, reader: &mut ValueReader) -> Result<Option<Link>, DecodeError> {
    let fields = Fields::<7>::of(message)?;
    let trace_id = optional_id(fields.bytes(link::TRACE_ID), TraceId::from_bytes);
    let Some((trace_id, span_id)) =
        trace_id.zip(optional_id(fields.bytes(link::SPAN_ID), SpanId::from_bytes))
    else {
        return Ok(None);
    };
    let (attributes, dropped_attributes) = fields.attributes(link::ATTRIBUTES, reader)?;
    Ok(Some(Link {
        trace_id,
        span_id,
        trace_state: reader.text(fields.bytes(link::TRACE_STATE))?,
        flags: fields.number(link::FLAGS) as u32,
        attributes,
        dropped_attributes,
    }))
}
