//! Writes JSON as Go does, so that a map or an array has the same text as in Loki.

use crate::DecodeError;
use crate::message::{Field, Message};
use crate::push::otlp::fields::LIST_VALUES;
use crate::push::otlp::fields::any_value::{ARRAY, BOOL, BYTES, DOUBLE, INT, KVLIST, STRING};
use crate::push::otlp::{MAX_LINE_VALUE_DEPTH, value_text};
use crate::texts::TRUNCATION_MARK;

/// The maximum number of keys of a map that are written. It is limited because the keys are held in memory to be
/// sorted.
const MAX_KEYS: usize = 10_000;

/// A writer of JSON text that keeps only the start of the text, but counts its full length.
pub(super) struct JsonText {
    /// The start of the text. It may slightly exceed the limit, so that the caller can see that the text is too long
    /// and truncate it.
    pub(super) start: Vec<u8>,
    pub(super) bytes: usize,
    /// Whether something was left out, because a value was nested too deeply or a map had too many keys.
    pub(super) has_truncated: bool,
    max_bytes: usize,
}

impl JsonText {
    pub(super) fn new(max_bytes: usize) -> JsonText {
        JsonText {
            start: Vec::new(),
            bytes: 0,
            has_truncated: false,
            max_bytes: max_bytes + 4,
        }
    }

    pub(super) fn put(&mut self, text: &[u8]) {
        let room = self.max_bytes - self.start.len();
        self.start.extend_from_slice(&text[..text.len().min(room)]);
        self.bytes += text.len();
    }

    /// Writes a comma unless the item at `position` is the first.
    fn comma(&mut self, position: usize) {
        if position > 0 {
            self.put(b",");
        }
    }

    /// Begins the field at `position` of an object.
    pub(super) fn name(&mut self, position: usize, name: &[u8]) {
        self.comma(position);
        self.string(name);
        self.put(b":");
    }

    pub(super) fn string(&mut self, mut text: &[u8]) {
        self.put(b"\"");
        while let [byte, rest @ ..] = text {
            text = rest;
            match (byte, rest) {
                (b'"' | b'\\', _) => self.put(&[b'\\', *byte]),
                (8, _) => self.put(b"\\b"),
                (12, _) => self.put(b"\\f"),
                (b'\n', _) => self.put(b"\\n"),
                (b'\r', _) => self.put(b"\\r"),
                (b'\t', _) => self.put(b"\\t"),
                (..b' ' | b'<' | b'>' | b'&', _) => {
                    let digit = |digit: u8| b"0123456789abcdef"[usize::from(digit)];
                    self.put(&[b'\\', b'u', b'0', b'0', digit(byte >> 4), digit(byte & 15)]);
                }
                // Escape the line separator U+2028 and the paragraph separator U+2029.
                (0xe2, [0x80, last @ (0xa8 | 0xa9), rest @ ..]) => {
                    self.put(if *last == 0xa8 { b"\\u2028" } else { b"\\u2029" });
                    text = rest;
                }
                _ => self.put(&[*byte]),
            }
        }
        self.put(b"\"");
    }

    /// Writes an `AnyValue` of OTLP. `depth` is the number of values that enclose it.
    pub(super) fn value(&mut self, value: Message<'_>, depth: usize) -> Result<(), DecodeError> {
        match { value }.field()? {
            Some((ARRAY | KVLIST, Field::Bytes(_))) if depth == MAX_LINE_VALUE_DEPTH => {
                self.has_truncated = true;
                self.string(TRUNCATION_MARK.as_bytes());
            }
            Some((ARRAY, Field::Bytes(mut items))) => {
                self.put(b"[");
                let mut position = 0;
                while let Some(item) = items.next_of(LIST_VALUES)? {
                    self.comma(position);
                    self.value(item, depth + 1)?;
                    position += 1;
                }
                self.put(b"]");
            }
            Some((KVLIST, Field::Bytes(pairs))) => self.map(pairs, depth + 1)?,
            Some((DOUBLE, Field::Fixed(bits))) if !f64::from_bits(bits).is_finite() => {
                self.string(&value_text(value)?)
            }
            Some((STRING | BYTES, Field::Bytes(_))) => self.string(&value_text(value)?),
            Some((BOOL | INT, Field::Varint(_)) | (DOUBLE, Field::Fixed(_))) => self.put(&value_text(value)?),
            _ => self.put(b"null"),
        }
        Ok(())
    }

    /// Writes a map with its keys sorted. The last value of a repeated key wins.
    fn map(&mut self, mut sent: Message<'_>, depth: usize) -> Result<(), DecodeError> {
        let mut pairs = Vec::new();
        while let Some(pair) = sent.next_of(LIST_VALUES)? {
            if pairs.len() == MAX_KEYS {
                self.has_truncated = true;
                pairs.push([Message::new(TRUNCATION_MARK.as_bytes()), Message::default()]);
                break;
            }
            pairs.push(pair.parts()?);
        }
        pairs.reverse();
        pairs.sort_by_key(|[key, _]| key.bytes());
        pairs.dedup_by_key(|[key, _]| key.bytes());
        self.put(b"{");
        for (position, [key, value]) in pairs.into_iter().enumerate() {
            self.name(position, key.bytes());
            self.value(value, depth)?;
        }
        self.put(b"}");
        Ok(())
    }
}
