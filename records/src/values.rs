//! Encodes values and attributes as the items of dictionaries.

use quorate_attribute::{Attribute, Value, ValueRef};
use quorate_series::varint::{Reader, put_bytes, put_i64, put_u64};

use crate::field::FieldRef;
use crate::page::{list, rest, whole};

pub(crate) const EMPTY: u8 = 0;
pub(crate) const TEXT: u8 = 1;
pub(crate) const FALSE: u8 = 2;
pub(crate) const TRUE: u8 = 3;
pub(crate) const INT: u8 = 4;
pub(crate) const FLOAT: u8 = 5;
pub(crate) const BYTES: u8 = 6;
pub(crate) const ARRAY: u8 = 7;
pub(crate) const MAP: u8 = 8;
/// The tag of a text that takes up the rest of a dictionary item. No length is stored, because the dictionary knows
/// where the item ends.
pub(crate) const LAST_TEXT: u8 = 9;
/// The maximum nesting depth of values, which is twice what the decoders of incoming requests accept. Deeper values are
/// stored as empty.
pub(crate) const MAX_DEPTH: usize = 64;

/// Appends a value that is the last thing in its item.
pub(crate) fn put_last_value(out: &mut Vec<u8>, value: &Value) {
    match value {
        Value::Text(text) => put_last_text(out, text),
        value => put_value(out, value, 0),
    }
}

pub(crate) fn put_last_text(out: &mut Vec<u8>, text: &str) {
    out.push(LAST_TEXT);
    out.extend_from_slice(text.as_bytes());
}

pub(crate) fn put_value(out: &mut Vec<u8>, value: &Value, depth: usize) {
    match value {
        Value::Empty => out.push(EMPTY),
        Value::Array(_) | Value::Map(_) if depth == MAX_DEPTH => out.push(EMPTY),
        Value::Text(text) => {
            out.push(TEXT);
            put_bytes(out, text.as_bytes());
        }
        Value::Bool(value) => out.push(if *value { TRUE } else { FALSE }),
        Value::Int(value) => {
            out.push(INT);
            put_i64(out, *value);
        }
        Value::Float(value) => {
            out.push(FLOAT);
            out.extend(value.to_le_bytes());
        }
        Value::Bytes(bytes) => {
            out.push(BYTES);
            put_bytes(out, bytes);
        }
        Value::Array(values) => {
            out.push(ARRAY);
            put_u64(out, values.len() as u64);
            values.iter().for_each(|value| put_value(out, value, depth + 1));
        }
        Value::Map(attributes) => {
            out.push(MAP);
            put_attributes(out, attributes, depth + 1);
        }
    }
}

pub(crate) fn value(reader: &mut Reader<'_>, depth: usize) -> Option<Value> {
    Some(match reader.u8()? {
        EMPTY => Value::Empty,
        TEXT => reader.text()?.into(),
        LAST_TEXT => str::from_utf8(rest(reader)).ok()?.into(),
        FALSE => Value::Bool(false),
        TRUE => Value::Bool(true),
        INT => Value::Int(reader.varint_i64()?),
        FLOAT => Value::Float(reader.f64()?),
        BYTES => Value::Bytes(reader.bytes()?.into()),
        ARRAY if depth < MAX_DEPTH => Value::Array(list(reader, |reader| value(reader, depth + 1))?),
        MAP if depth < MAX_DEPTH => Value::Map(attributes(reader, depth + 1)?.into()),
        _ => return None,
    })
}

/// Appends a list of attributes. `depth` is 0 unless the list is nested within a value.
pub fn put_attributes(out: &mut Vec<u8>, attributes: &[Attribute], depth: usize) {
    put_u64(out, attributes.len() as u64);
    for attribute in attributes {
        put_bytes(out, attribute.key.as_bytes());
        put_value(out, &attribute.value, depth);
    }
}

/// The reverse of [`put_attributes`].
pub fn attributes(reader: &mut Reader<'_>, depth: usize) -> Option<Vec<Attribute>> {
    list(reader, |reader| {
        Some(Attribute::new(reader.text()?, value(reader, depth)?))
    })
}

/// Reads a varint. Returns `None` if it doesn't fit into 32 bits.
#[inline]
pub fn small(reader: &mut Reader<'_>) -> Option<u32> {
    u32::try_from(reader.varint()?).ok()
}

/// Visits the value in an item of an attribute's column. If the value is a non-empty array, visits its elements
/// instead. Returns `None` if the item is malformed.
pub(crate) fn walk_attribute(item: &[u8], mut visit: impl FnMut(ValueRef<'_>)) -> Option<()> {
    whole(item, |reader| elements(reader, &mut visit))
}

fn elements(reader: &mut Reader<'_>, visit: &mut impl FnMut(ValueRef<'_>)) -> Option<()> {
    let mut array = *reader;
    if array.u8()? == ARRAY
        && let count @ 1.. = array.varint()?
    {
        *reader = array;
        return (0..count).try_for_each(|_| value_ref(reader, 1).map(&mut *visit));
    }
    value_ref(reader, 0).map(visit)
}

pub(crate) fn value_ref<'a>(reader: &mut Reader<'a>, depth: usize) -> Option<ValueRef<'a>> {
    Some(match reader.u8()? {
        EMPTY => ValueRef::Other,
        TEXT => ValueRef::Text(reader.text()?),
        LAST_TEXT => ValueRef::Text(str::from_utf8(rest(reader)).ok()?),
        FALSE => ValueRef::Bool(false),
        TRUE => ValueRef::Bool(true),
        INT => ValueRef::Int(reader.varint_i64()?),
        FLOAT => ValueRef::Float(reader.f64()?),
        BYTES => reader.bytes().map(|_| ValueRef::Other)?,
        tag @ (ARRAY | MAP) if depth < MAX_DEPTH => {
            for _ in 0..reader.varint()? {
                if tag == MAP {
                    reader.text()?;
                }
                value_ref(reader, depth + 1)?;
            }
            ValueRef::Other
        }
        _ => return None,
    })
}

/// Visits each value in a list of attributes as a value of the field `number`. Then skips the count of dropped
/// attributes that follows the list.
pub fn walk_attributes(
    reader: &mut Reader<'_>,
    number: u8,
    visit: &mut (impl FnMut(FieldRef<'_>, ValueRef<'_>) + ?Sized),
) -> Option<()> {
    for _ in 0..reader.varint()? {
        let field = FieldRef {
            number,
            key: reader.text()?,
        };
        elements(reader, &mut |value| visit(field, value))?;
    }
    small(reader).map(drop)
}
