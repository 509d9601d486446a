//! The *strings* of a row group: values of fields that would make most templates unique. Each field has a dictionary of
//! its distinct strings. The strings of all dictionaries are numbered consecutively, and the variable of a string slot
//! holds this number.

use bytes::Bytes;
use quorate_packing::ints::{self, IntsEncoder};
use quorate_series::varint::{Reader, put_bytes};

use super::slot::MARKER;
use crate::dictionary::{Dictionary, DictionaryBuilder, Interner};
use crate::page::Sections;

const VERSION: u8 = 1;
/// The maximum length of a string. A value stays in its template if it would exceed this limit or one of the next
/// three.
pub(super) const MAX_STRING_BYTES: usize = 1_024;
/// The maximum total length of the distinct strings of a row group.
pub(super) const MAX_TOTAL_BYTES: usize = 4 << 20;
/// The maximum number of dictionaries of a row group.
pub(super) const MAX_DICTIONARIES: usize = 64;
/// The maximum number of strings in one text.
pub(super) const MAX_STRINGS_OF_TEXT: usize = 256;
/// A dictionary stores prefixes and suffixes (*affixes*) separately if, on average, at least this many strings share
/// each affix.
const MIN_STRINGS_PER_AFFIX: usize = 4;
/// Fewer bytes than this are not worth an entropy code of their own.
const MIN_SECTION_BYTES: usize = 192;

/// The decoded strings of a row group.
#[derive(Default)]
pub(crate) struct Strings {
    joined: String,
    ends: Vec<u32>,
}

/// Splits a string into a prefix, a stem and a suffix. The prefix is the directory of a path. The suffix is the domain
/// of an email address, or the query of a URL.
fn split_affixes(string: &[u8]) -> [&[u8]; 3] {
    let end = memchr::memchr2(b'@', b'?', string).unwrap_or(string.len());
    let start = memchr::memrchr(b'/', &string[..end]).map_or(0, |slash| slash + 1);
    [&string[..start], &string[start..end], &string[end..]]
}

/// Returns the column of the strings' affixes, and their stems. Returns `None` if there are more than `max_affixes`
/// distinct pairs of prefix and suffix.
fn affixes_and_stems<'a>(
    strings: &'a Interner,
    split: impl Fn(&'a [u8]) -> [&'a [u8]; 3],
    max_affixes: usize,
) -> Option<(DictionaryBuilder, Vec<&'a [u8]>)> {
    let mut affixes = DictionaryBuilder::default();
    let mut stems = Vec::with_capacity(strings.len());
    let mut item = Vec::new();
    for code in 0..strings.len() as u32 {
        let [prefix, stem, suffix] = split(strings.get(code));
        item.clear();
        item.extend_from_slice(prefix);
        item.push(MARKER);
        item.extend_from_slice(suffix);
        affixes.push(&item);
        stems.push(stem);
        if affixes.distinct() > max_affixes {
            return None;
        }
    }
    Some((affixes, stems))
}

/// Appends the bytes that `put` writes. They get a section of their own if they are long enough to be worth an entropy
/// code.
fn put_section(out: &mut Sections, put: impl FnOnce(&mut Vec<u8>)) {
    let start = out.bytes.len();
    put(&mut out.bytes);
    if out.bytes.len() - start >= MIN_SECTION_BYTES {
        out.starts.extend([start, out.bytes.len()]);
    }
}

/// Encodes the dictionaries of strings. The stems of a dictionary get their own entropy code, so that random ids take
/// only the bits that their alphabet needs.
pub(super) fn encode_strings(dictionaries: &[Interner]) -> Sections {
    let mut out = Sections::default();
    let mut encoder = IntsEncoder::new();
    out.bytes.push(VERSION);
    for strings in dictionaries {
        let (affixes, stems) =
            affixes_and_stems(strings, split_affixes, strings.len() / MIN_STRINGS_PER_AFFIX)
                .or_else(|| affixes_and_stems(strings, |string| [&[], string, &[]], 1))
                .expect("all strings have the same empty affixes");
        for piece in affixes.finish(&mut encoder) {
            put_section(&mut out, |bytes| put_bytes(bytes, &piece));
        }
        let lengths = Vec::from_iter(stems.iter().map(|stem| stem.len() as i64));
        put_section(&mut out, |bytes| encoder.encode(&lengths, bytes));
        put_section(&mut out, |bytes| {
            stems.iter().for_each(|stem| bytes.extend_from_slice(stem));
        });
    }
    out.starts.dedup();
    out
}

/// Reads one dictionary. Appends its strings to `joined`, and their end offsets to `ends`.
fn read_dictionary(reader: &mut Reader<'_>, joined: &mut Vec<u8>, ends: &mut Vec<u32>) -> Option<()> {
    let codes = reader.bytes()?;
    let column = Dictionary::decode(codes, Bytes::copy_from_slice(reader.bytes()?))?;
    let affixes = column.items().map(|item| {
        let marker = memchr::memchr(MARKER, item)?;
        Some((&item[..marker], &item[marker + 1..]))
    });
    let affixes: Vec<_> = affixes.collect::<Option<_>>()?;
    let mut lengths = Vec::new();
    ints::decode_column(reader, column.codes.len(), &mut lengths, |length| length as usize)?;
    for (code, length) in column.codes.iter().zip(lengths) {
        let (prefix, suffix) = affixes[*code as usize];
        let start = joined.len();
        joined.extend_from_slice(prefix);
        joined.extend_from_slice(reader.take(length)?);
        joined.extend_from_slice(suffix);
        if !(1..=MAX_STRING_BYTES).contains(&(joined.len() - start)) || joined.len() > MAX_TOTAL_BYTES {
            return None;
        }
        ends.push(joined.len() as u32);
    }
    Some(())
}

impl Strings {
    /// The reverse of [`encode_strings`]. For a row group without strings, `bytes` is empty. Returns `None` if the
    /// bytes are malformed.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Strings> {
        let mut reader = match bytes {
            [] => return Some(Strings::default()),
            [VERSION, dictionaries @ ..] => Reader::new(dictionaries),
            _ => return None,
        };
        let mut joined = Vec::with_capacity(MAX_TOTAL_BYTES.min(2 * bytes.len()));
        let mut ends = Vec::new();
        for _ in 0..MAX_DICTIONARIES {
            if !reader.is_empty() {
                read_dictionary(&mut reader, &mut joined, &mut ends)?;
            }
        }
        let joined = String::from_utf8(joined).ok()?;
        let are_texts = ends.iter().all(|end| joined.is_char_boundary(*end as usize));
        (reader.is_empty() && are_texts).then_some(Strings { joined, ends })
    }

    pub(super) fn count(&self) -> usize {
        self.ends.len()
    }

    /// Returns the string that has this number. The bytes are valid UTF-8.
    #[inline]
    pub(super) fn get(&self, number: usize) -> &[u8] {
        let start = number.checked_sub(1).map_or(0, |before| self.ends[before]);
        &self.joined()[start as usize..self.ends[number] as usize]
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &[u8]> {
        (0..self.count()).map(|number| self.get(number))
    }

    /// Returns all strings, with nothing between them.
    #[inline]
    pub(super) fn joined(&self) -> &[u8] {
        self.joined.as_bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn dictionary<T: AsRef<[u8]>>(strings: impl IntoIterator<Item = T>) -> Interner {
        let mut dictionary = Interner::default();
        for string in strings {
            dictionary.intern(string.as_ref());
        }
        dictionary
    }

    fn count(dictionaries: &[Interner]) -> Option<usize> {
        Strings::decode(&encode_strings(dictionaries).bytes).map(|strings| strings.count())
    }

    #[test]
    fn a_reader_refuses_strings_beyond_a_limit() {
        let long = |bytes| count(&[dictionary(["x".repeat(bytes)])]);
        assert_eq!(long(MAX_STRING_BYTES), Some(1));
        assert_eq!(long(MAX_STRING_BYTES + 1), None);

        let many = |number| count(&Vec::from_iter((0..number).map(|_| dictionary(["x"]))));
        assert_eq!(many(MAX_DICTIONARIES), Some(MAX_DICTIONARIES));
        assert_eq!(many(MAX_DICTIONARIES + 1), None);

        let fitting = MAX_TOTAL_BYTES / MAX_STRING_BYTES;
        let full = || dictionary((0..fitting).map(|number| format!("{number:MAX_STRING_BYTES$}")));
        assert_eq!(count(&[full()]), Some(fitting));
        assert_eq!(count(&[full(), dictionary(["x"])]), None);
    }

    #[test]
    fn a_reader_refuses_another_version_and_a_character_that_is_cut() {
        let mut bytes = encode_strings(&[dictionary(["x"])]).bytes;
        bytes[0] += 1;
        assert!(Strings::decode(&bytes).is_none());
        assert_eq!(count(&[dictionary("ü".as_bytes().chunks(1))]), None);
    }
}
