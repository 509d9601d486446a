//! Writes spans as OTLP's protobuf.

use std::collections::HashMap;
use std::sync::Arc;

use quorate_attribute::{Attribute, Stream, Value};
use quorate_span::{Event, Link, Span, Status};

use super::fields::{REQUEST_RESOURCE_SPANS, event, link, resource_spans, scope_spans, span, status};
use crate::push::otlp::fields::{
    LIST_VALUES, RESOURCE_ATTRIBUTES, SCOPE_ATTRIBUTES, SCOPE_NAME, SCOPE_VERSION, any_value, key_value,
};
use crate::wire::{fixed32_key, fixed64_key, len_key, put_varint, varint_key};

/// The spans of one resource, with one list for each scope. No list is empty.
pub(super) type ResourceSpans<'a> = Vec<Vec<&'a Span>>;

/// Groups spans by resource and scope. Resources and scopes are in the order of their first appearance.
pub(super) fn grouped(spans: &[Span]) -> Vec<ResourceSpans<'_>> {
    let mut groups: Vec<ResourceSpans<'_>> = Vec::new();
    let mut by_address = HashMap::new();
    let mut resources = HashMap::new();
    let mut scopes = HashMap::new();
    for span in spans {
        // Look the stream up by its address first. Equal streams may have different addresses, so a stream at a new
        // address is then looked up by its encoded bytes. The stream itself can't be hashed, because it may contain
        // floats.
        let (resource, scope) = *by_address.entry(Arc::as_ptr(&span.stream)).or_insert_with(|| {
            let mut of_resource = Writer::default();
            let mut of_scope = Writer::default();
            of_resource.resource(&span.stream, |_| {});
            of_scope.scope(&span.stream, |_| {});
            let resource = *resources.entry(of_resource.0).or_insert_with(|| {
                groups.push(Vec::new());
                groups.len() - 1
            });
            let scope = *scopes.entry((resource, of_scope.0)).or_insert_with(|| {
                groups[resource].push(Vec::new());
                groups[resource].len() - 1
            });
            (resource, scope)
        });
        groups[resource][scope].push(span);
    }
    groups
}

/// Encodes spans as a `TracesData`, which has the same bytes as an `ExportTraceServiceRequest` and as Tempo's `Trace`.
/// Spans are grouped by resource and scope, and keep their order within a group.
pub fn encode_protobuf(spans: &[Span]) -> Vec<u8> {
    let mut out = Writer::default();
    for scopes in grouped(spans) {
        out.resource(&scopes[0][0].stream, |out| {
            for spans in &scopes {
                out.scope(&spans[0].stream, |out| {
                    for span in spans {
                        out.message(scope_spans::SPANS, |out| out.span(span));
                    }
                });
            }
        });
    }
    out.0
}

/// A protobuf writer. Fields with default values are left out, except in an `AnyValue`.
#[derive(Default)]
pub(super) struct Writer(pub(super) Vec<u8>);

impl Writer {
    fn key(&mut self, key: u32) {
        put_varint(&mut self.0, key.into());
    }

    pub(super) fn message<T>(&mut self, field: u32, content: impl FnOnce(&mut Writer) -> T) -> T {
        self.key(len_key(field));
        let start = self.0.len();
        let outcome = content(self);
        // The length is known only after the content is written. So append the length prefix, and rotate it to the
        // front of the content.
        let length = self.0.len() - start;
        put_varint(&mut self.0, length as u64);
        self.0[start..].rotate_left(length);
        outcome
    }

    pub(super) fn bytes(&mut self, field: u32, bytes: &[u8]) {
        self.key(len_key(field));
        put_varint(&mut self.0, bytes.len() as u64);
        self.0.extend_from_slice(bytes);
    }

    fn varint(&mut self, field: u32, number: u64) {
        self.key(varint_key(field));
        put_varint(&mut self.0, number);
    }

    fn fixed64(&mut self, field: u32, bits: u64) {
        self.key(fixed64_key(field));
        self.0.extend(bits.to_le_bytes());
    }

    pub(super) fn text(&mut self, field: u32, text: &str) {
        if !text.is_empty() {
            self.bytes(field, text.as_bytes());
        }
    }

    pub(super) fn number(&mut self, field: u32, number: u32) {
        if number != 0 {
            self.varint(field, number.into());
        }
    }

    pub(super) fn time(&mut self, field: u32, time_ns: u64) {
        if time_ns != 0 {
            self.fixed64(field, time_ns);
        }
    }

    fn flags(&mut self, field: u32, flags: u32) {
        if flags != 0 {
            self.key(fixed32_key(field));
            self.0.extend(flags.to_le_bytes());
        }
    }

    /// Writes a `ResourceSpans`.
    fn resource(&mut self, stream: &Stream, scopes: impl FnOnce(&mut Writer)) {
        self.message(REQUEST_RESOURCE_SPANS, |out| {
            out.message(resource_spans::RESOURCE, |out| {
                out.attributes(
                    RESOURCE_ATTRIBUTES,
                    &stream.resource,
                    stream.dropped_resource_attributes,
                )
            });
            scopes(out);
            out.text(resource_spans::SCHEMA_URL, &stream.resource_schema_url);
        });
    }

    /// Writes a `ScopeSpans`.
    fn scope(&mut self, stream: &Stream, spans: impl FnOnce(&mut Writer)) {
        self.message(resource_spans::SCOPE_SPANS, |out| {
            out.message(scope_spans::SCOPE, |out| {
                out.text(SCOPE_NAME, &stream.scope_name);
                out.text(SCOPE_VERSION, &stream.scope_version);
                out.attributes(
                    SCOPE_ATTRIBUTES,
                    &stream.scope_attributes,
                    stream.dropped_scope_attributes,
                );
            });
            spans(out);
            out.text(scope_spans::SCHEMA_URL, &stream.scope_schema_url);
        });
    }

    fn span(&mut self, span: &Span) {
        self.bytes(span::TRACE_ID, &span.trace_id.to_bytes());
        self.bytes(span::SPAN_ID, &span.span_id.to_bytes());
        self.text(span::TRACE_STATE, &span.trace_state);
        if let Some(parent_id) = span.parent_id {
            self.bytes(span::PARENT_ID, &parent_id.to_bytes());
        }
        self.text(span::NAME, &span.name);
        self.number(span::KIND, span.kind as u32);
        self.time(span::START_TIME, span.start_ns);
        self.time(span::END_TIME, span.end_ns());
        self.attributes(span::ATTRIBUTES, &span.attributes, span.dropped_attributes);
        for event in &span.events {
            self.message(span::EVENTS, |out| out.event(event));
        }
        self.number(span::DROPPED_EVENTS, span.dropped_events);
        for link in &span.links {
            self.message(span::LINKS, |out| out.link(link));
        }
        self.number(span::DROPPED_LINKS, span.dropped_links);
        // Write the status even if it is empty, as the OpenTelemetry Collector does, because a reader in Go may not
        // expect it to be nil.
        self.message(span::STATUS, |out| out.status(span.status, &span.status_message));
        self.flags(span::FLAGS, span.flags);
    }

    pub(super) fn status(&mut self, status: Status, message: &str) {
        self.text(status::MESSAGE, message);
        self.number(status::CODE, status as u32);
    }

    fn event(&mut self, event: &Event) {
        self.time(event::TIME, event.time_ns);
        self.text(event::NAME, &event.name);
        self.attributes(event::ATTRIBUTES, &event.attributes, event.dropped_attributes);
    }

    fn link(&mut self, link: &Link) {
        self.bytes(link::TRACE_ID, &link.trace_id.to_bytes());
        self.bytes(link::SPAN_ID, &link.span_id.to_bytes());
        self.text(link::TRACE_STATE, &link.trace_state);
        self.attributes(link::ATTRIBUTES, &link.attributes, link.dropped_attributes);
        self.flags(link::FLAGS, link.flags);
    }

    /// Writes attributes into `field`, and the number of dropped attributes into `field + 1`, where OTLP always has it.
    fn attributes(&mut self, field: u32, attributes: &[Attribute], dropped: u32) {
        for attribute in attributes {
            self.attribute(field, &attribute.key, &attribute.value);
        }
        self.number(field + 1, dropped);
    }

    pub(super) fn attribute(&mut self, field: u32, key: &str, value: &Value) {
        self.message(field, |out| {
            out.text(key_value::KEY, key);
            out.message(key_value::VALUE, |out| out.value(value));
        });
    }

    fn value(&mut self, value: &Value) {
        match value {
            Value::Empty => {}
            Value::Text(text) => self.bytes(any_value::STRING, text.as_bytes()),
            Value::Bool(value) => self.varint(any_value::BOOL, u64::from(*value)),
            Value::Int(value) => self.varint(any_value::INT, value.cast_unsigned()),
            Value::Float(value) => self.fixed64(any_value::DOUBLE, value.to_bits()),
            Value::Array(values) => self.message(any_value::ARRAY, |out| {
                for value in values.iter() {
                    out.message(LIST_VALUES, |out| out.value(value));
                }
            }),
            Value::Map(attributes) => self.message(any_value::KVLIST, |out| {
                out.attributes(LIST_VALUES, attributes, 0)
            }),
            Value::Bytes(bytes) => self.bytes(any_value::BYTES, bytes),
        }
    }
}
