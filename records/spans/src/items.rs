//! Encodes the details, events and links of a span as the items of dictionaries.

use quorate_attribute::Text;
use quorate_records::page::{list, whole};
use quorate_records::values::{attributes, put_attributes, small};
use quorate_series::varint::{Reader, put_bytes, put_i64, put_u64};
use quorate_span::{Event, Link, Span, SpanId, TraceId};

/// The fields of a span that filters can't test.
#[derive(Clone)]
pub(crate) struct Details {
    pub(crate) trace_state: Text,
    pub(crate) flags: u32,
    pub(crate) dropped_attributes: u32,
    pub(crate) dropped_events: u32,
    pub(crate) dropped_links: u32,
    /// Whether the span was restored from a backup. Metrics have already counted such a span.
    pub(crate) is_restored: bool,
}

/// Marks a restored span. It is the first bit above OTLP's flags, and is used from format level 7 on.
const RESTORED: u64 = 1 << 32;

pub(crate) fn put_details(out: &mut Vec<u8>, span: &Span, is_restored: bool) {
    put_bytes(out, span.trace_state.as_bytes());
    put_u64(
        out,
        u64::from(span.flags) | if is_restored { RESTORED } else { 0 },
    );
    for number in [span.dropped_attributes, span.dropped_events, span.dropped_links] {
        put_u64(out, number.into());
    }
}

pub(crate) fn details(bytes: &[u8]) -> Option<Details> {
    whole(bytes, |reader| {
        let trace_state = reader.text()?.into();
        let flags = reader.varint()?;
        Some(Details {
            trace_state,
            flags: u32::try_from(flags & !RESTORED).ok()?,
            is_restored: flags & RESTORED != 0,
            dropped_attributes: small(reader)?,
            dropped_events: small(reader)?,
            dropped_links: small(reader)?,
        })
    })
}

pub(crate) fn put_events(out: &mut Vec<u8>, span: &Span) {
    put_u64(out, span.events.len() as u64);
    for event in &span.events {
        put_i64(out, event.time_ns.wrapping_sub(span.start_ns) as i64);
        put_bytes(out, event.name.as_bytes());
        put_attributes(out, &event.attributes, 0);
        put_u64(out, event.dropped_attributes.into());
    }
}

pub(crate) fn events(bytes: &[u8], start_ns: u64) -> Option<Vec<Event>> {
    let event = |reader: &mut Reader<'_>| {
        Some(Event {
            time_ns: start_ns.wrapping_add(reader.varint_i64()? as u64),
            name: reader.text()?.into(),
            attributes: attributes(reader, 0)?,
            dropped_attributes: small(reader)?,
        })
    };
    whole(bytes, |reader| list(reader, event))
}

pub(crate) fn put_links(out: &mut Vec<u8>, span: &Span) {
    put_u64(out, span.links.len() as u64);
    for link in &span.links {
        out.extend(link.trace_id.to_bytes());
        out.extend(link.span_id.to_bytes());
        put_bytes(out, link.trace_state.as_bytes());
        put_u64(out, link.flags.into());
        put_attributes(out, &link.attributes, 0);
        put_u64(out, link.dropped_attributes.into());
    }
}

pub(crate) fn links(bytes: &[u8]) -> Option<Vec<Link>> {
    let link = |reader: &mut Reader<'_>| {
        Some(Link {
            trace_id: TraceId(u128::from_be_bytes(reader.array()?)),
            span_id: SpanId(u64::from_be_bytes(reader.array()?)),
            trace_state: reader.text()?.into(),
            flags: small(reader)?,
            attributes: attributes(reader, 0)?,
            dropped_attributes: small(reader)?,
        })
    };
    whole(bytes, |reader| list(reader, link))
}
