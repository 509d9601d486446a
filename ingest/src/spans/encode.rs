//! Writes spans as OTLP's protobuf.

use std::collections::HashMap;
use std::sync::Arc;

use quorate_attribute::{Attribute, Stream, Value};
use quorate_span::{Event, Link, Span, Status};

use crate::wire::{fixed32_key, fixed64_key, len_key, put_varint, varint_key};

/// The spans of one resource, by scope. No list is empty.
pub(super) type ResourceSpans<'a> = Vec<Vec<&'a Span>>;

/// Groups spans by resource and scope, in the order in which those first appear.
pub(super) fn grouped(spans: &[Span]) -> Vec<ResourceSpans<'_>> {
    let mut groups: Vec<ResourceSpans<'_>> = Vec::new();
    let mut by_address = HashMap::new();
    let mut resources = HashMap::new();
    let mut scopes = HashMap::new();
    for span in spans {
        // Equal streams may have different addresses, so a stream at a new address is compared by its encoded bytes. It
        // can't be hashed directly, since floats have no hash.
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
                        out.message(2, |out| out.span(span));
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
        // The length is only known once the content is written.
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
        self.message(1, |out| {
            out.message(1, |out| {
                out.attributes(1, &stream.resource, stream.dropped_resource_attributes)
            });
            scopes(out);
            out.text(3, &stream.resource_schema_url);
        });
    }

    /// Writes a `ScopeSpans`.
    fn scope(&mut self, stream: &Stream, spans: impl FnOnce(&mut Writer)) {
        self.message(2, |out| {
            out.message(1, |out| {
                out.text(1, &stream.scope_name);
                out.text(2, &stream.scope_version);
                out.attributes(3, &stream.scope_attributes, stream.dropped_scope_attributes);
            });
            spans(out);
            out.text(3, &stream.scope_schema_url);
        });
    }

    fn span(&mut self, span: &Span) {
        self.bytes(1, &span.trace_id.to_bytes());
        self.bytes(2, &span.span_id.to_bytes());
        self.text(3, &span.trace_state);
        if let Some(parent_id) = span.parent_id {
            self.bytes(4, &parent_id.to_bytes());
        }
        self.text(5, &span.name);
        self.number(6, span.kind as u32);
        self.time(7, span.start_ns);
        self.time(8, span.end_ns());
        self.attributes(9, &span.attributes, span.dropped_attributes);
        for event in &span.events {
            self.message(11, |out| out.event(event));
        }
        self.number(12, span.dropped_events);
        for link in &span.links {
            self.message(13, |out| out.link(link));
        }
        self.number(14, span.dropped_links);
        // Even an empty status is written, as the Collector does, because readers in Go may not expect nil.
        self.message(15, |out| out.status(span.status, &span.status_message));
        self.flags(16, span.flags);
    }

    pub(super) fn status(&mut self, status: Status, message: &str) {
        self.text(2, message);
        self.number(3, status as u32);
    }

    fn event(&mut self, event: &Event) {
        self.time(1, event.time_ns);
        self.text(2, &event.name);
        self.attributes(3, &event.attributes, event.dropped_attributes);
    }

    fn link(&mut self, link: &Link) {
        self.bytes(1, &link.trace_id.to_bytes());
        self.bytes(2, &link.span_id.to_bytes());
        self.text(3, &link.trace_state);
        self.attributes(4, &link.attributes, link.dropped_attributes);
        self.flags(6, link.flags);
    }

    /// Writes attributes into `field`, and the count of dropped ones into the next field, where OTLP always has it.
    fn attributes(&mut self, field: u32, attributes: &[Attribute], dropped: u32) {
        for attribute in attributes {
            self.attribute(field, &attribute.key, &attribute.value);
        }
        self.number(field + 1, dropped);
    }

    pub(super) fn attribute(&mut self, field: u32, key: &str, value: &Value) {
        self.message(field, |out| {
            out.text(1, key);
            out.message(2, |out| out.value(value));
        });
    }

    fn value(&mut self, value: &Value) {
        match value {
            Value::Empty => {}
            Value::Text(text) => self.bytes(1, text.as_bytes()),
            Value::Bool(value) => self.varint(2, u64::from(*value)),
            Value::Int(value) => self.varint(3, value.cast_unsigned()),
            Value::Float(value) => self.fixed64(4, value.to_bits()),
            Value::Array(values) => self.message(5, |out| {
                for value in values.iter() {
                    out.message(1, |out| out.value(value));
                }
            }),
            Value::Map(attributes) => self.message(6, |out| out.attributes(1, attributes, 0)),
            Value::Bytes(bytes) => self.bytes(7, bytes),
        }
    }
}
