//! Dictionary encoding: a column is stored as its distinct items and a code for each row.

use std::hash::BuildHasher;

use bytes::{Buf as _, Bytes};
use hashbrown::{DefaultHashBuilder, HashTable};
use quorate_packing::ints::{self, IntsEncoder};
use quorate_series::varint::{Reader, put_u64};

use crate::page::rest;

/// Assigns codes to byte strings, in the order of their first occurrence.
#[derive(Default)]
pub(crate) struct Interner {
    bytes: Vec<u8>,
    ends: Vec<usize>,
    /// Each code with the hash of its string. Storing the hash lets the table grow without reading the strings again.
    codes: HashTable<(u32, u32)>,
    hasher: DefaultHashBuilder,
}

#[inline]
fn item<'a>(bytes: &'a [u8], ends: &[usize], code: u32) -> &'a [u8] {
    let start = code.checked_sub(1).map_or(0, |before| ends[before as usize]);
    &bytes[start..ends[code as usize]]
}

/// Widens a hash to 64 bits by repeating it, because the hash table uses both the lowest and the highest bits.
#[inline]
fn spread(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

impl Interner {
    pub(crate) fn len(&self) -> usize {
        self.ends.len()
    }

    pub(crate) fn get(&self, code: u32) -> &[u8] {
        item(&self.bytes, &self.ends, code)
    }

    pub(crate) fn intern(&mut self, new: &[u8]) -> u32 {
        let hash = self.hasher.hash_one(new) as u32;
        let is_it = |&(other, code): &(u32, u32)| other == hash && self.get(code) == new;
        if let Some((_, code)) = self.codes.find(spread(hash), is_it) {
            return *code;
        }
        let code = self.ends.len() as u32;
        self.bytes.extend_from_slice(new);
        self.ends.push(self.bytes.len());
        self.codes
            .insert_unique(spread(hash), (hash, code), |(hash, _)| spread(*hash));
        code
    }
}

/// Returns how many bytes a code takes. The first bytes of all codes are stored together as a *plane*, then the second
/// bytes, and so on. This suits the entropy coder of zstd.
fn planes(distinct: usize) -> usize {
    (usize::BITS - distinct.leading_zeros()).div_ceil(8).max(1) as usize
}

/// Returns the offset in a column's encoded codes at which each plane begins, except the first plane.
pub(crate) fn plane_starts(codes: &[u8]) -> Vec<usize> {
    let mut reader = Reader::new(codes);
    let planes = reader.varint_usize().map_or(1, planes);
    let start = |plane| reader.position() + reader.remaining() / planes * plane;
    (1..planes).map(start).collect()
}

/// Returns the *symbol* that is stored for a row: 0 if the row's item is new, and otherwise the item's code plus 1. A
/// column of unique items thus has only zeros, which compress to almost nothing.
#[inline]
fn symbol(code: u32, is_new: bool) -> u32 {
    if is_new { 0 } else { code + 1 }
}

#[derive(Default)]
pub(crate) struct DictionaryBuilder {
    items: Interner,
    /// The [`symbol`] of each row.
    symbols: Vec<u32>,
    last: Option<u32>,
}

impl DictionaryBuilder {
    /// Returns the number of distinct items.
    pub(crate) fn distinct(&self) -> usize {
        self.items.len()
    }

    /// Adds a row, and returns the approximate number of bytes by which the column grew.
    pub(crate) fn push(&mut self, item: &[u8]) -> usize {
        let known = self.items.ends.len();
        let code = match self.last {
            Some(last) if self.items.get(last) == item => last,
            _ => self.items.intern(item),
        };
        self.last = Some(code);
        let is_new = code as usize == known;
        self.symbols.push(symbol(code, is_new));
        if is_new { 2 + item.len() } else { 1 }
    }

    /// Like [`DictionaryBuilder::push`], for an item of another column. `known` caches the item's code in this column.
    #[inline]
    pub(crate) fn push_copy<'a>(
        &mut self,
        known: &mut Option<u32>,
        item: impl FnOnce() -> &'a [u8],
    ) -> usize {
        if let Some(code) = *known {
            self.symbols.push(symbol(code, false));
            return 1;
        }
        let bytes = self.push(item());
        *known = self.last;
        bytes
    }

    /// Returns the column as a reader would decode it, without copying the items.
    pub(crate) fn into_dictionary(self) -> Dictionary {
        let mut codes = self.symbols;
        symbols_to_codes(&mut codes).expect("a builder refers only to the items that it has");
        Dictionary {
            bytes: self.items.bytes.into(),
            ends: self.items.ends,
            codes,
        }
    }

    /// Returns the encoded codes and the encoded items.
    pub(crate) fn finish(&self, encoder: &mut IntsEncoder) -> [Vec<u8>; 2] {
        encode(&self.symbols, &self.items.bytes, &self.items.ends, encoder)
    }
}

/// Encodes the symbols of a column's rows, and its items, which end at `ends` in `bytes`.
fn encode(symbols: &[u32], bytes: &[u8], ends: &[usize], encoder: &mut IntsEncoder) -> [Vec<u8>; 2] {
    let distinct = ends.len();
    let mut codes = Vec::with_capacity(4 + symbols.len() * planes(distinct));
    put_u64(&mut codes, distinct as u64);
    for plane in 0..planes(distinct) {
        codes.extend(symbols.iter().map(|symbol| (symbol >> (8 * plane)) as u8));
    }
    let lengths: Vec<i64> = (0..distinct as u32)
        .map(|code| item(bytes, ends, code).len() as i64)
        .collect();
    let mut items = Vec::with_capacity(16 + distinct + bytes.len());
    encoder.encode(&lengths, &mut items);
    items.extend_from_slice(bytes);
    [codes, items]
}

/// The reverse of [`symbols_to_codes`].
fn codes_to_symbols(codes: &[u32]) -> Vec<u32> {
    let mut symbols = Vec::with_capacity(codes.len());
    let mut known = 0;
    for &code in codes {
        let is_new = code == known;
        symbols.push(symbol(code, is_new));
        known += u32::from(is_new);
    }
    symbols
}

/// Replaces the symbols of a [`DictionaryBuilder`] by codes, and returns the number of distinct items. Returns `None` if a
/// symbol refers to an item that no earlier row has.
fn symbols_to_codes(symbols: &mut [u32]) -> Option<usize> {
    // This loop has no branches, because a processor can't predict which items are new.
    let mut known = 0u32;
    let mut is_valid = true;
    for symbol in symbols {
        let is_new = *symbol == 0;
        is_valid &= *symbol <= known;
        *symbol = std::hint::select_unpredictable(is_new, known, symbol.wrapping_sub(1));
        known = known.wrapping_add(is_new.into());
    }
    is_valid.then_some(known as usize)
}

/// A decoded column. Each code has an item, and each item is used.
pub struct Dictionary {
    bytes: Bytes,
    ends: Vec<usize>,
    /// The code of each row.
    pub codes: Vec<u32>,
}

impl Dictionary {
    pub(crate) fn decode(codes: &[u8], mut items: Bytes) -> Option<Dictionary> {
        let mut reader = Reader::new(codes);
        let distinct = u32::try_from(reader.varint()?).ok()? as usize;
        let symbols = rest(&mut reader);
        let count = symbols.len() / planes(distinct);
        if count * planes(distinct) != symbols.len() || distinct > count {
            return None;
        }
        let (first, higher) = symbols.split_at(count);
        let mut codes: Vec<u32> = first.iter().map(|byte| u32::from(*byte)).collect();
        for (plane, bytes) in (1..).zip(higher.chunks(count.max(1))) {
            for (code, byte) in codes.iter_mut().zip(bytes) {
                *code |= u32::from(*byte) << (8 * plane);
            }
        }
        let known = symbols_to_codes(&mut codes)?;
        let mut reader = Reader::new(&items);
        let mut ends = Vec::with_capacity(distinct);
        ints::decode_column(&mut reader, distinct, &mut ends, |length| length as usize)?;
        let mut end = 0usize;
        for length in &mut ends {
            end = end.checked_add(*length)?;
            *length = end;
        }
        items.advance(reader.position());
        let bytes = items;
        (known == distinct && end == bytes.len()).then_some(Dictionary { bytes, ends, codes })
    }

    /// The reverse of [`Dictionary::decode`].
    pub(crate) fn encode(&self, encoder: &mut IntsEncoder) -> [Vec<u8>; 2] {
        encode(&codes_to_symbols(&self.codes), &self.bytes, &self.ends, encoder)
    }

    /// Returns the number of distinct items.
    #[inline]
    pub fn distinct(&self) -> usize {
        self.ends.len()
    }

    /// Returns the item that has this code.
    #[inline]
    pub fn get(&self, code: u32) -> &[u8] {
        item(&self.bytes, &self.ends, code)
    }

    /// The item of a row.
    #[inline]
    pub fn of_row(&self, row: usize) -> &[u8] {
        self.get(self.codes[row])
    }

    /// The items, in the order of their codes.
    pub fn items(&self) -> impl Iterator<Item = &[u8]> {
        (0..self.ends.len() as u32).map(|code| self.get(code))
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_builder_and_its_dictionary_have_the_same_rows_and_encoding(rows in vec("[a-t]{0,2}", 0..900)) {
            let mut builder = DictionaryBuilder::default();
            for item in &rows {
                builder.push(item.as_bytes());
            }
            let encoded = builder.finish(&mut IntsEncoder::new());
            let dictionary = builder.into_dictionary();
            prop_assert_eq!(dictionary.encode(&mut IntsEncoder::new()), encoded);
            for (row, item) in rows.iter().enumerate() {
                prop_assert_eq!(dictionary.of_row(row), item.as_bytes());
            }
        }
    }
}
