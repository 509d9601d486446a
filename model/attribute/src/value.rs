//! Attributes and their typed values.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// A text that many records can share.
pub type Text = Arc<str>;

/// The value of an attribute: OTLP's `AnyValue`. Decoders bound its depth.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Value {
    /// No value.
    Empty,
    /// A string.
    Text(Text),
    /// A boolean.
    Bool(bool),
    /// An integer.
    Int(i64),
    /// A floating-point number.
    Float(f64),
    /// Bytes.
    Bytes(Arc<[u8]>),
    /// An array.
    Array(Arc<[Value]>),
    /// A list of keys and values.
    Map(Arc<[Attribute]>),
}

/// A key and its value. The keys of one list are distinct, and their order has no meaning.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Attribute {
    /// The key.
    pub key: Text,
    /// The value.
    pub value: Value,
}

impl Attribute {
    /// An attribute with this key and value.
    pub fn new(key: impl Into<Text>, value: impl Into<Value>) -> Attribute {
        let key = key.into();
        let value = value.into();
        Attribute { key, value }
    }

    /// Estimates the bytes that the attribute takes if it shares no memory with others.
    pub fn memory_bytes(&self) -> usize {
        size_of::<Text>() + ALLOCATION_BYTES + self.key.len() + self.value.memory_bytes()
    }
}

/// The overhead of a reference-counted allocation, in bytes.
const ALLOCATION_BYTES: usize = 32;

/// The value of the attribute with this key.
pub fn find<'a>(attributes: &'a [Attribute], key: &str) -> Option<&'a Value> {
    let found = attributes.iter().find(|attribute| &*attribute.key == key);
    found.map(|attribute| &attribute.value)
}

impl Value {
    /// Returns the string, or `None` if the value has another type.
    pub fn as_text(&self) -> Option<&str> {
        match self {
            Value::Text(text) => Some(text),
            _ => None,
        }
    }

    /// Estimates the bytes that the value takes if it shares no memory with others.
    pub fn memory_bytes(&self) -> usize {
        let content = match self {
            Value::Empty | Value::Bool(_) | Value::Int(_) | Value::Float(_) => return size_of::<Value>(),
            Value::Text(text) => text.len(),
            Value::Bytes(bytes) => bytes.len(),
            Value::Array(values) => values.iter().map(Value::memory_bytes).sum(),
            Value::Map(attributes) => attributes.iter().map(Attribute::memory_bytes).sum(),
        };
        size_of::<Value>() + ALLOCATION_BYTES + content
    }

    fn show_nested(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Text(text) => write!(out, "{text:?}"),
            Value::Empty => out.write_str("null"),
            other => write!(out, "{other}"),
        }
    }
}

/// Formats the value for people to read. Strings are quoted only within arrays and maps, and bytes are hexadecimal.
impl fmt::Display for Value {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let comma = |at: usize| if at > 0 { "," } else { "" };
        match self {
            Value::Empty => Ok(()),
            Value::Text(text) => out.write_str(text),
            Value::Bool(value) => write!(out, "{value}"),
            Value::Int(value) => write!(out, "{value}"),
            Value::Float(value) => write!(out, "{value}"),
            Value::Bytes(bytes) => bytes.iter().try_for_each(|byte| write!(out, "{byte:02x}")),
            Value::Array(values) => {
                out.write_str("[")?;
                for (at, value) in values.iter().enumerate() {
                    out.write_str(comma(at))?;
                    value.show_nested(out)?;
                }
                out.write_str("]")
            }
            Value::Map(attributes) => {
                out.write_str("{")?;
                for (at, Attribute { key, value }) in attributes.iter().enumerate() {
                    write!(out, "{}{key:?}:", comma(at))?;
                    value.show_nested(out)?;
                }
                out.write_str("}")
            }
        }
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Value {
        Value::Text(text.into())
    }
}

impl From<i64> for Value {
    fn from(value: i64) -> Value {
        Value::Int(value)
    }
}

impl From<bool> for Value {
    fn from(value: bool) -> Value {
        Value::Bool(value)
    }
}

/// A dictionary-encoded column that holds the first value of one field for each row. An array counts as one value.
#[derive(Debug, Clone)]
pub struct Column {
    /// The dictionary. `None` stands for a missing field. Every entry is used by some row, and entries need not be
    /// distinct.
    pub values: Vec<Option<Value>>,
    /// For each row, the index of its value in `values`.
    pub codes: Vec<u32>,
}

/// Estimates the bytes that a text takes on the heap.
pub fn text_bytes(text: &Text) -> usize {
    if text.is_empty() {
        0
    } else {
        ALLOCATION_BYTES + text.len()
    }
}

/// Estimates the bytes that a list of attributes takes on the heap.
pub fn list_bytes(attributes: &[Attribute]) -> usize {
    attributes.iter().map(Attribute::memory_bytes).sum()
}
