//! Defines spans as a signal of the store: their columns and fields. All numbers here are part of the disk and wire
//! formats.

use quorate_attribute::{Attribute, Value, ValueRef, find};
use quorate_fault::mutant;
use quorate_records::field::{
    self, ATTRIBUTE, DURATION, FieldLocation, FieldRef, RESOURCE_ATTRIBUTE, SCOPE_ATTRIBUTE, SCOPE_NAME,
    SCOPE_VERSION, SERVICE, VisitField, with_digits,
};
use quorate_records::page::{rest, whole};
use quorate_records::values::{small, walk_attributes};
use quorate_records::{FieldKeys, IdColumn, Items, Order, Signal};
use quorate_span::{Field, Filter, Kind, Scope, Status};

use crate::items;

/// The numbers that identify the property columns of a span.
pub(crate) mod property {
    pub(crate) const NAME: usize = 1;
    pub(crate) const KIND: usize = 2;
    pub(crate) const STATUS: usize = 3;
    pub(crate) const DETAILS: usize = 4;
    pub(crate) const EVENTS: usize = 5;
    pub(crate) const LINKS: usize = 6;
}

/// The index, among the id columns, of the column with the spans' own ids.
pub(crate) const SPAN_IDS: usize = 0;
/// The index, among the id columns, of the column with the ids of the spans' parents. A root has 0.
pub(crate) const PARENT_IDS: usize = 1;

const NAME: u8 = 0;
const KIND: u8 = 2;
const STATUS: u8 = 3;
const STATUS_MESSAGE: u8 = 4;
const TRACE_ID: u8 = 6;
const SPAN_ID: u8 = 7;
const PARENT_ID: u8 = 8;
const EVENT_NAME: u8 = 11;
const LINK_TRACE_ID: u8 = 12;
const LINK_SPAN_ID: u8 = 13;
const EVENT_ATTRIBUTE: u8 = 35;
const LINK_ATTRIBUTE: u8 = 36;

/// The signal of spans. The run key is the trace id.
pub static SPANS: Signal = Signal {
    id: 1,
    records: "spans",
    properties: &["name", "kind", "status", "details", "events", "links"],
    ids: &[IdColumn::Random, IdColumn::Reference],
    has_text: false,
    hides_copies: true,
    order: Order::Start,
    fields: &[
        (NAME, FieldLocation::Property(property::NAME)),
        (KIND, FieldLocation::Property(property::KIND)),
        (STATUS, FieldLocation::Property(property::STATUS)),
        (STATUS_MESSAGE, FieldLocation::Property(property::STATUS)),
        (TRACE_ID, FieldLocation::RunKey),
        (SPAN_ID, FieldLocation::Id(SPAN_IDS)),
        (PARENT_ID, FieldLocation::Id(PARENT_IDS)),
        (EVENT_NAME, FieldLocation::Property(property::EVENTS)),
        (LINK_TRACE_ID, FieldLocation::Property(property::LINKS)),
        (LINK_SPAN_ID, FieldLocation::Property(property::LINKS)),
        (EVENT_ATTRIBUTE, FieldLocation::Property(property::EVENTS)),
        (LINK_ATTRIBUTE, FieldLocation::Property(property::LINKS)),
    ],
    items: &SpanItems,
};

/// Returns the number of the field that holds the attributes of `scope`.
pub(crate) fn number_of(scope: Scope) -> u8 {
    match scope {
        Scope::Resource => RESOURCE_ATTRIBUTE,
        Scope::Instrumentation => SCOPE_ATTRIBUTE,
        Scope::Span => ATTRIBUTE,
        Scope::Event => EVENT_ATTRIBUTE,
        Scope::Link => LINK_ATTRIBUTE,
    }
}

pub(crate) fn stored_field(field: &Field) -> field::Field {
    let (number, key) = match field {
        Field::Name => (NAME, ""),
        Field::Service => (SERVICE, ""),
        Field::Kind => (KIND, ""),
        Field::Status => (STATUS, ""),
        Field::StatusMessage => (STATUS_MESSAGE, ""),
        Field::Duration => (DURATION, ""),
        Field::TraceId => (TRACE_ID, ""),
        Field::SpanId => (SPAN_ID, ""),
        Field::ParentId => (PARENT_ID, ""),
        Field::ScopeName => (SCOPE_NAME, ""),
        Field::ScopeVersion => (SCOPE_VERSION, ""),
        Field::EventName => (EVENT_NAME, ""),
        Field::LinkTraceId => (LINK_TRACE_ID, ""),
        Field::LinkSpanId => (LINK_SPAN_ID, ""),
        Field::Attribute(scope, key) => (number_of(*scope), &**key),
    };
    SPANS
        .field(number, key)
        .expect("the signal declares every field of a span")
}

/// Translates a filter on spans into one on the fields of the store.
pub fn stored_filter(filter: &Filter) -> field::Filter {
    filter.map(stored_field)
}

struct SpanItems;

impl Items for SpanItems {
    fn walk(&self, property: usize, item: &[u8], visit: &mut VisitField<'_>) -> Option<()> {
        let field = FieldRef::intrinsic;
        let last_text = |bytes| str::from_utf8(bytes).ok();
        whole(item, |reader| {
            match property {
                property::NAME => visit(field(NAME), ValueRef::Text(last_text(rest(reader))?)),
                property::KIND => visit(
                    field(KIND),
                    ValueRef::Text(Kind::from_number(reader.u8()?.into())?.name()),
                ),
                property::STATUS => {
                    let status = Status::from_number(reader.u8()?.into())?;
                    visit(field(STATUS), ValueRef::Text(status.name()));
                    visit(field(STATUS_MESSAGE), ValueRef::Text(last_text(rest(reader))?));
                }
                property::DETAILS => items::details(rest(reader)).map(drop)?,
                property::EVENTS => {
                    for _ in 0..reader.varint()? {
                        reader.varint_i64()?;
                        visit(field(EVENT_NAME), ValueRef::Text(reader.text()?));
                        walk_attributes(reader, EVENT_ATTRIBUTE, visit)?;
                    }
                }
                property::LINKS => {
                    for _ in 0..reader.varint()? {
                        with_digits(reader.take(16)?, |id| visit(field(LINK_TRACE_ID), id));
                        with_digits(reader.take(8)?, |id| visit(field(LINK_SPAN_ID), id));
                        reader.text()?;
                        small(reader)?;
                        walk_attributes(reader, LINK_ATTRIBUTE, visit)?;
                    }
                }
                _ => return None,
            }
            Some(())
        })
    }

    fn attribute(&self, property: usize, item: &[u8], key: &str) -> Option<Option<Value>> {
        let of = |attributes: &[Attribute]| find(attributes, key).cloned();
        Some(match property {
            property::EVENTS => items::events(item, 0)?
                .iter()
                .find_map(|event| of(&event.attributes)),
            property::LINKS => items::links(item)?.iter().find_map(|link| of(&link.attributes)),
            _ => None,
        })
    }

    fn put_keys(&self, field: FieldRef<'_>, value: ValueRef<'_>, keys: &mut Vec<u32>) {
        if !(matches!(field.number, EVENT_NAME | EVENT_ATTRIBUTE) && mutant!("span_index_misses_events")) {
            FieldKeys::of(field).put(value, keys);
        }
    }
}
