//! Reads values and lists of attributes within the limits.

use std::collections::HashMap;
use std::sync::Arc;

use quorate_attribute::{Attribute, SERVICE_NAME, Text, Value};

use super::decoded::SpanLimits;
use crate::DecodeError;
use crate::message::{Field, Message};
use crate::push::otlp::fields::any_value::{ARRAY, BOOL, BYTES, DOUBLE, INT, KVLIST, STRING};
use crate::push::otlp::fields::{LIST_VALUES, RESOURCE_ATTRIBUTES};
use crate::texts::{ALLOCATION_BYTES, TRUNCATION_MARK, Texts};

/// The maximum nesting depth of arrays and maps. A deeper value is replaced by [`TRUNCATION_MARK`].
pub const MAX_VALUE_DEPTH: usize = 8;

/// The bytes that each item of an array or map counts towards [`SpanLimits::attribute_bytes`], in addition to its
/// texts.
const ITEM_BYTES: usize = 8;
/// The longest list in which repeated keys are found by a linear scan. In a longer list, they are found by hashing.
const MAX_SCANNED_KEYS: usize = 32;

/// The name of the limit on a request's memory, as error messages show it.
pub(super) const MEMORY_LIMIT: &str = "the bytes of memory for its spans (send fewer spans in each request)";

/// Adds `dropped` to the count of dropped items that the sender reported in OTLP. The sum saturates.
pub(super) fn add_dropped(sent: u64, dropped: usize) -> u32 {
    u32::try_from(sent.saturating_add(dropped as u64)).unwrap_or(u32::MAX)
}

/// Attributes with distinct keys.
#[derive(Default)]
struct Distinct {
    list: Vec<Attribute>,
    /// The position of each key, once the list is longer than [`MAX_SCANNED_KEYS`].
    positions: Option<HashMap<Text, usize>>,
    dropped: usize,
}

impl Distinct {
    /// Adds an attribute. The last value of a repeated key wins, as in OpenTelemetry's SDKs.
    #[inline]
    fn put(&mut self, key: Text, value: Value) {
        let list = &mut self.list;
        let position = if list.len() <= MAX_SCANNED_KEYS {
            list.iter().position(|known| known.key == key)
        } else {
            let all = || list.iter().map(|known| known.key.clone()).zip(0..).collect();
            let positions = self.positions.get_or_insert_with(all);
            Some(*positions.entry(key.clone()).or_insert(list.len()))
        };
        match position.and_then(|position| list.get_mut(position)) {
            Some(known) => {
                known.value = value;
                self.dropped += 1;
            }
            None => list.push(Attribute { key, value }),
        }
    }
}

/// The state of one request.
pub(super) struct ValueReader {
    pub(super) limits: SpanLimits,
    pub(super) texts: Texts,
    mark: Text,
}

impl ValueReader {
    pub(super) fn new(limits: SpanLimits, max_memory_bytes: usize, request_bytes: usize) -> ValueReader {
        ValueReader {
            limits,
            texts: Texts::new(MEMORY_LIMIT, max_memory_bytes, request_bytes),
            mark: TRUNCATION_MARK.into(),
        }
    }

    /// Returns an empty list with capacity for `sent` items, or for the limit of attributes if that is smaller. The
    /// capacity is charged to the request's memory.
    #[inline]
    pub(super) fn list<T>(&mut self, sent: usize) -> Result<Vec<T>, DecodeError> {
        let items = sent.min(self.limits.attributes);
        self.texts.spend(items.saturating_mul(size_of::<T>()))?;
        Ok(Vec::with_capacity(items))
    }

    #[inline]
    pub(super) fn text(&mut self, bytes: &[u8]) -> Result<Text, DecodeError> {
        self.texts.within(bytes, self.limits.attribute_bytes)
    }

    /// Reads the attributes in the field `number` of a message. `sent` is how many the message has. Returns the
    /// attributes that are kept, and the number of dropped ones.
    pub(super) fn attributes(
        &mut self,
        mut message: Message<'_>,
        number: u32,
        sent: usize,
    ) -> Result<(Vec<Attribute>, usize), DecodeError> {
        let mut kept = Distinct {
            list: self.list(sent)?,
            ..Distinct::default()
        };
        for read in 0..sent {
            if kept.list.len() >= self.limits.attributes {
                self.texts.has_truncated = true;
                kept.dropped += sent - read;
                break;
            }
            let [key, value] = message.next_of(number)?.unwrap_or_default().parts()?;
            kept.put(self.text(key.bytes())?, self.whole_value(value)?);
        }
        Ok((kept.list, kept.dropped))
    }

    /// Like `attributes`, for a `Resource`. The service name is kept even if it comes after the maximum number of
    /// attributes, because searches find spans by it.
    pub(super) fn resource(&mut self, resource: Message<'_>) -> Result<(Vec<Attribute>, usize), DecodeError> {
        let mut rest = resource;
        let mut sent = 0;
        let mut service = None;
        while let Some(attribute) = rest.next_of(RESOURCE_ATTRIBUTES)? {
            sent += 1;
            let [key, value] = attribute.parts()?;
            if key.bytes() == SERVICE_NAME.as_bytes() {
                service = Some(value);
            }
        }
        let (mut list, _) = self.attributes(resource, RESOURCE_ATTRIBUTES, sent)?;
        if let Some(service) = service
            && quorate_attribute::find(&list, SERVICE_NAME).is_none()
        {
            list.truncate(self.limits.attributes.saturating_sub(1));
            list.push(Attribute::new(SERVICE_NAME, self.whole_value(service)?));
        }
        let dropped = sent.saturating_sub(list.len());
        Ok((list, dropped))
    }

    #[inline]
    fn whole_value(&mut self, value: Message<'_>) -> Result<Value, DecodeError> {
        let mut left_bytes = self.limits.attribute_bytes;
        self.value(value, 0, &mut left_bytes)
    }

    /// Reads an `AnyValue`. All values that are nested in one attribute share the budget `left_bytes`.
    fn value(
        &mut self,
        mut message: Message<'_>,
        depth: usize,
        left_bytes: &mut usize,
    ) -> Result<Value, DecodeError> {
        let mut last = None;
        while let Some(field) = message.field()? {
            if matches!(field.0, STRING..=BYTES) {
                last = Some(field);
            }
        }
        Ok(match last {
            Some((STRING, Field::Bytes(text))) => Value::Text(self.nested_text(text.bytes(), left_bytes)?),
            Some((BOOL, Field::Varint(bits))) => Value::Bool(bits != 0),
            Some((INT, Field::Varint(bits))) => Value::Int(bits.cast_signed()),
            Some((DOUBLE, Field::Fixed(bits))) => Value::Float(f64::from_bits(bits)),
            Some((ARRAY | KVLIST, Field::Bytes(_))) if depth == MAX_VALUE_DEPTH => {
                Value::Text(self.truncated())
            }
            Some((ARRAY, Field::Bytes(items))) => self.array(items, depth + 1, left_bytes)?,
            Some((KVLIST, Field::Bytes(items))) => self.map(items, depth + 1, left_bytes)?,
            Some((BYTES, Field::Bytes(bytes))) => self.bytes(bytes.bytes(), left_bytes)?,
            _ => Value::Empty,
        })
    }

    fn truncated(&mut self) -> Text {
        self.texts.has_truncated = true;
        self.mark.clone()
    }

    #[inline]
    fn nested_text(&mut self, bytes: &[u8], left_bytes: &mut usize) -> Result<Text, DecodeError> {
        let text = self.texts.within(bytes, *left_bytes)?;
        *left_bytes = left_bytes.saturating_sub(text.len());
        Ok(text)
    }

    fn bytes(&mut self, bytes: &[u8], left_bytes: &mut usize) -> Result<Value, DecodeError> {
        let kept: Arc<[u8]> = if bytes.len() <= *left_bytes {
            bytes.into()
        } else {
            let room = left_bytes.saturating_sub(TRUNCATION_MARK.len());
            [&bytes[..room], self.truncated().as_bytes()].concat().into()
        };
        *left_bytes = left_bytes.saturating_sub(kept.len());
        self.texts.spend(ALLOCATION_BYTES + kept.len())?;
        Ok(Value::Bytes(kept))
    }

    fn array(
        &mut self,
        mut items: Message<'_>,
        depth: usize,
        left_bytes: &mut usize,
    ) -> Result<Value, DecodeError> {
        let mut values = Vec::new();
        self.texts.spend(ALLOCATION_BYTES)?;
        while let Some(item) = items.next_of(LIST_VALUES)? {
            self.texts.spend(size_of::<Value>())?;
            if *left_bytes < ITEM_BYTES {
                values.push(Value::Text(self.truncated()));
                break;
            }
            *left_bytes -= ITEM_BYTES;
            values.push(self.value(item, depth, left_bytes)?);
        }
        Ok(Value::Array(values.into()))
    }

    fn map(
        &mut self,
        mut items: Message<'_>,
        depth: usize,
        left_bytes: &mut usize,
    ) -> Result<Value, DecodeError> {
        let mut kept = Distinct::default();
        self.texts.spend(ALLOCATION_BYTES)?;
        while let Some(item) = items.next_of(LIST_VALUES)? {
            self.texts.spend(size_of::<Attribute>())?;
            if *left_bytes < ITEM_BYTES {
                kept.put(self.truncated(), Value::Empty);
                break;
            }
            *left_bytes -= ITEM_BYTES;
            let [key, value] = item.parts()?;
            let key = self.nested_text(key.bytes(), left_bytes)?;
            kept.put(key, self.value(value, depth, left_bytes)?);
        }
        Ok(Value::Map(kept.list.into()))
    }
}
