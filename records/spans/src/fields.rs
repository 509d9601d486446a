//! Finds the values of fields in the items of dictionaries, without an allocation. Filters, the index and listings all
//! see spans through these functions, so they agree with each other.

use quorate_series::varint::Reader;
use quorate_span::{Attribute, Field, Kind, Scope, Status, Stream, ValueRef};

use crate::columns::Tag;
use crate::page::{rest, whole};
use crate::values::{self, MAX_DEPTH, small};

const NAME: u8 = 0;
const SERVICE: u8 = 1;
const KIND: u8 = 2;
const STATUS: u8 = 3;
const STATUS_MESSAGE: u8 = 4;
const DURATION: u8 = 5;
const TRACE_ID: u8 = 6;
const SPAN_ID: u8 = 7;
const PARENT_ID: u8 = 8;
const SCOPE_NAME: u8 = 9;
const SCOPE_VERSION: u8 = 10;
const EVENT_NAME: u8 = 11;
const LINK_TRACE_ID: u8 = 12;
const LINK_SPAN_ID: u8 = 13;
/// The attributes of the first of [`SCOPES`].
const ATTRIBUTES: u8 = 32;
const SCOPES: [Scope; 5] = [
    Scope::Resource,
    Scope::Instrumentation,
    Scope::Span,
    Scope::Event,
    Scope::Link,
];

/// A borrowed [`Field`]. Its number is a part of the formats.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FieldRef<'a> {
    pub(crate) number: u8,
    /// Empty unless it is an attribute.
    pub(crate) key: &'a str,
}

impl<'a> FieldRef<'a> {
    fn intrinsic(number: u8) -> FieldRef<'a> {
        FieldRef { number, key: "" }
    }

    pub(crate) fn attribute(scope: Scope, key: &'a str) -> FieldRef<'a> {
        let number = ATTRIBUTES + SCOPES.iter().take_while(|other| **other != scope).count() as u8;
        FieldRef { number, key }
    }

    pub(crate) fn of(field: &'a Field) -> FieldRef<'a> {
        FieldRef::intrinsic(match field {
            Field::Name => NAME,
            Field::Service => SERVICE,
            Field::Kind => KIND,
            Field::Status => STATUS,
            Field::StatusMessage => STATUS_MESSAGE,
            Field::Duration => DURATION,
            Field::TraceId => TRACE_ID,
            Field::SpanId => SPAN_ID,
            Field::ParentId => PARENT_ID,
            Field::ScopeName => SCOPE_NAME,
            Field::ScopeVersion => SCOPE_VERSION,
            Field::EventName => EVENT_NAME,
            Field::LinkTraceId => LINK_TRACE_ID,
            Field::LinkSpanId => LINK_SPAN_ID,
            Field::Attribute(scope, key) => return FieldRef::attribute(*scope, key),
        })
    }

    /// Its scope, if it is an attribute.
    pub(crate) fn scope(self) -> Option<Scope> {
        SCOPES
            .get(usize::from(self.number.checked_sub(ATTRIBUTES)?))
            .copied()
    }

    pub(crate) fn to_field(self) -> Option<Field> {
        Some(match self.number {
            NAME => Field::Name,
            SERVICE => Field::Service,
            KIND => Field::Kind,
            STATUS => Field::Status,
            STATUS_MESSAGE => Field::StatusMessage,
            DURATION => Field::Duration,
            TRACE_ID => Field::TraceId,
            SPAN_ID => Field::SpanId,
            PARENT_ID => Field::ParentId,
            SCOPE_NAME => Field::ScopeName,
            SCOPE_VERSION => Field::ScopeVersion,
            EVENT_NAME => Field::EventName,
            LINK_TRACE_ID => Field::LinkTraceId,
            LINK_SPAN_ID => Field::LinkSpanId,
            _ => Field::Attribute(self.scope()?, self.key.into()),
        })
    }
}

/// Where the values of a field are.
pub(crate) enum FieldColumn<'a> {
    Property(Tag),
    Attribute(&'a str),
    Duration,
    TraceId,
    SpanId,
    ParentId,
}

pub(crate) fn place_of(field: &Field) -> FieldColumn<'_> {
    FieldColumn::Property(match field {
        Field::Name => Tag::Name,
        Field::Kind => Tag::Kind,
        Field::Status | Field::StatusMessage => Tag::Status,
        Field::Service | Field::ScopeName | Field::ScopeVersion => Tag::Stream,
        Field::Attribute(Scope::Resource | Scope::Instrumentation, _) => Tag::Stream,
        Field::EventName | Field::Attribute(Scope::Event, _) => Tag::Events,
        Field::LinkTraceId | Field::LinkSpanId | Field::Attribute(Scope::Link, _) => Tag::Links,
        Field::Attribute(Scope::Span, key) => return FieldColumn::Attribute(key),
        Field::Duration => return FieldColumn::Duration,
        Field::TraceId => return FieldColumn::TraceId,
        Field::SpanId => return FieldColumn::SpanId,
        Field::ParentId => return FieldColumn::ParentId,
    })
}

/// Calls `with` with the digits of an id of at most 16 bytes.
pub(crate) fn with_digits<T>(id: &[u8], with: impl FnOnce(ValueRef<'_>) -> T) -> T {
    let mut digits = [0; 32];
    for (pair, byte) in digits.chunks_exact_mut(2).zip(id) {
        pair.copy_from_slice(&[byte >> 4, byte & 15].map(|half| b"0123456789abcdef"[usize::from(half)]));
    }
    with(ValueRef::Text(
        str::from_utf8(&digits[..2 * id.len()]).expect("digits are ASCII"),
    ))
}

/// A duration as filters see it.
pub(crate) fn duration_value(duration_ns: u64) -> ValueRef<'static> {
    ValueRef::Int(i64::try_from(duration_ns).unwrap_or(i64::MAX))
}

/// Visits the value in an item of an attribute's column, or its elements. `None` if the item is malformed.
pub(crate) fn walk_attribute(item: &[u8], mut visit: impl FnMut(ValueRef<'_>)) -> Option<()> {
    whole(item, |reader| elements(reader, &mut visit))
}

fn elements(reader: &mut Reader<'_>, visit: &mut impl FnMut(ValueRef<'_>)) -> Option<()> {
    let mut array = *reader;
    if array.u8()? == values::ARRAY
        && let count @ 1.. = array.varint()?
    {
        *reader = array;
        return (0..count).try_for_each(|_| value(reader, 1).map(&mut *visit));
    }
    value(reader, 0).map(visit)
}

fn value<'a>(reader: &mut Reader<'a>, depth: usize) -> Option<ValueRef<'a>> {
    Some(match reader.u8()? {
        values::EMPTY => ValueRef::Other,
        values::TEXT => ValueRef::Text(reader.text()?),
        values::LAST_TEXT => ValueRef::Text(str::from_utf8(rest(reader)).ok()?),
        values::FALSE => ValueRef::Bool(false),
        values::TRUE => ValueRef::Bool(true),
        values::INT => ValueRef::Int(reader.varint_i64()?),
        values::FLOAT => ValueRef::Float(reader.f64()?),
        values::BYTES => reader.bytes().map(|_| ValueRef::Other)?,
        tag @ (values::ARRAY | values::MAP) if depth < MAX_DEPTH => {
            for _ in 0..reader.varint()? {
                if tag == values::MAP {
                    reader.text()?;
                }
                value(reader, depth + 1)?;
            }
            ValueRef::Other
        }
        _ => return None,
    })
}

/// Reads a list of attributes, and the number of dropped ones.
fn attributes(
    reader: &mut Reader<'_>,
    scope: Scope,
    visit: &mut impl FnMut(FieldRef<'_>, ValueRef<'_>),
) -> Option<()> {
    for _ in 0..reader.varint()? {
        let field = FieldRef::attribute(scope, reader.text()?);
        elements(reader, &mut |value| visit(field, value))?;
    }
    small(reader).map(drop)
}

/// A stream that has nothing but the attributes of its resource with these keys.
pub(crate) fn resource_with(stream: &[u8], keys: &[&str]) -> Option<Stream> {
    let (reader, mut resource) = (&mut Reader::new(stream), Vec::with_capacity(1));
    reader.bytes()?;
    for _ in 0..reader.varint()? {
        let key = reader.bytes()?;
        match keys.iter().find(|wanted| wanted.as_bytes() == key) {
            Some(key) => resource.push(Attribute::new(*key, values::value(reader, 0)?)),
            None => value(reader, 0).map(drop)?,
        }
    }
    Some(Stream {
        resource,
        ..Stream::default()
    })
}

/// Visits each value of each field in an item of one of the properties. `None` if the item is malformed.
pub(crate) fn walk_property(
    tag: Tag,
    item: &[u8],
    mut visit: impl FnMut(FieldRef<'_>, ValueRef<'_>),
) -> Option<()> {
    let (field, last_text) = (FieldRef::intrinsic, |bytes| str::from_utf8(bytes).ok());
    whole(item, |reader| {
        match tag {
            Tag::Name => visit(field(NAME), ValueRef::Text(last_text(rest(reader))?)),
            Tag::Kind => visit(
                field(KIND),
                ValueRef::Text(Kind::from_number(reader.u8()?.into())?.name()),
            ),
            Tag::Status => {
                let status = Status::from_number(reader.u8()?.into())?;
                visit(field(STATUS), ValueRef::Text(status.name()));
                visit(field(STATUS_MESSAGE), ValueRef::Text(last_text(rest(reader))?));
            }
            Tag::Stream => {
                visit(field(SERVICE), ValueRef::Text(reader.text()?));
                attributes(reader, Scope::Resource, &mut visit)?;
                reader.text()?;
                visit(field(SCOPE_NAME), ValueRef::Text(reader.text()?));
                visit(field(SCOPE_VERSION), ValueRef::Text(reader.text()?));
                attributes(reader, Scope::Instrumentation, &mut visit)?;
                reader.text()?;
            }
            Tag::Events => {
                for _ in 0..reader.varint()? {
                    reader.varint_i64()?;
                    visit(field(EVENT_NAME), ValueRef::Text(reader.text()?));
                    attributes(reader, Scope::Event, &mut visit)?;
                }
            }
            Tag::Links => {
                for _ in 0..reader.varint()? {
                    with_digits(reader.take(16)?, |id| visit(field(LINK_TRACE_ID), id));
                    with_digits(reader.take(8)?, |id| visit(field(LINK_SPAN_ID), id));
                    reader.text()?;
                    small(reader)?;
                    attributes(reader, Scope::Link, &mut visit)?;
                }
            }
            Tag::Details => values::details(rest(reader)).map(drop)?,
            Tag::Shape | Tag::Arrival | Tag::TraceId | Tag::SpanId | Tag::Parent | Tag::Times => return None,
        }
        Some(())
    })
}
