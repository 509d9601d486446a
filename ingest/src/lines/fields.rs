//! Normalizes the names of labels and of structured metadata, and fits lists of fields into their limits.

use std::collections::{HashMap, HashSet};
use std::fmt::Write as _;

use quorate_attribute::Text;
use quorate_line::Label;
use xxhash_rust::xxh3::xxh3_64;

use super::json_text::JsonText;
use crate::DecodeError;
use crate::texts::Texts;

/// The maximum length of a name. A longer name is truncated. Loki has the same limit for labels.
const MAX_NAME_BYTES: usize = 1_024;
/// The overhead that `quorate_line` counts for a field, besides its texts.
const FIELD_BYTES: usize = size_of::<Label>() + 64;
/// The memory that is reserved for the field into which excess fields are joined.
const JOINED_BYTES: usize = 16 << 10;
/// The longest list in which repeated names are found by a linear scan. In a longer list, they are found by hashing.
const MAX_SCANNED_NAMES: usize = 16;

pub(super) fn memory_bytes((name, value): &Label) -> usize {
    FIELD_BYTES + name.len() + value.len()
}

/// Whether `name` has only the characters of a Prometheus label name, and doesn't begin with a digit.
#[inline]
pub(super) fn is_label_name(name: &[u8]) -> bool {
    matches!(name, [b'a'..=b'z' | b'A'..=b'Z' | b'_', ..])
        && name.len() <= MAX_NAME_BYTES
        && name
            .iter()
            .all(|byte| byte.is_ascii_alphanumeric() || *byte == b'_')
}

/// Returns the name that Loki gives to the structured metadata `key`. If `key` is nested in a map, `prefix` is the name
/// of that map.
pub(super) fn normalized(
    prefix: &str,
    key: &[u8],
    name: &mut String,
    texts: &mut Texts,
) -> Result<Text, DecodeError> {
    name.clear();
    match key {
        _ if !prefix.is_empty() => name.extend([prefix, "_"]),
        [] | [b'0'..=b'9', ..] => name.push_str("key_"),
        _ => {}
    }
    // A character has at most four bytes, so this prefix is enough to fill the longest name.
    let start = String::from_utf8_lossy(&key[..key.len().min(4 * (MAX_NAME_BYTES + 1))]);
    name.extend(
        start
            .chars()
            .map(|letter| if letter.is_alphanumeric() { letter } else { '_' }),
    );
    if name.starts_with('_') && !name.starts_with("__") {
        name.insert_str(0, "key");
    }
    if name.len() > MAX_NAME_BYTES {
        // Append a hash, so that two long names with the same beginning remain distinct after truncation.
        let hash = xxh3_64(name.as_bytes()) ^ xxh3_64(key).rotate_left(1);
        let end = (0..=MAX_NAME_BYTES - 17).rfind(|end| name.is_char_boundary(*end));
        name.truncate(end.unwrap_or(0));
        write!(name, "_{hash:016x}").expect("a string takes any text");
        texts.has_truncated = true;
    }
    texts.within(name.as_bytes(), MAX_NAME_BYTES)
}

#[inline]
pub(super) fn has_repeats(fields: &[Label]) -> bool {
    if fields.len() > MAX_SCANNED_NAMES {
        return HashSet::<&str>::from_iter(fields.iter().map(|(name, _)| &**name)).len() < fields.len();
    }
    let is_repeated = |(at, (name, _)): (usize, &Label)| fields[..at].iter().any(|(other, _)| other == name);
    fields.iter().enumerate().any(is_repeated)
}

/// Keeps only the last of the fields with the same name, as a Loki query does.
#[inline]
pub(super) fn keep_last(fields: &mut Vec<Label>) {
    if has_repeats(fields) {
        remove_repeats(fields);
    }
}

/// Like [`keep_last`], for a caller that already knows that there are repeats.
#[cold]
pub(super) fn remove_repeats(fields: &mut Vec<Label>) {
    let mut seen = HashSet::new();
    fields.reverse();
    fields.retain(|(name, _)| seen.insert(name.clone()));
    fields.reverse();
}

/// Makes repeated names unique by appending `_2`, `_3` and so on. The first field with each name is unchanged.
#[cold]
pub(super) fn number_repeats(fields: &mut [Label], texts: &mut Texts) -> Result<(), DecodeError> {
    let taken: HashSet<Text> = fields.iter().map(|(name, _)| name.clone()).collect();
    let mut last_numbers = HashMap::<Text, usize>::new();
    let mut buffer = String::new();
    for (name, _) in fields {
        let number = last_numbers.entry(name.clone()).or_default();
        *number += 1;
        while *number > 1 {
            let numbered = normalized(name, number.to_string().as_bytes(), &mut buffer, texts)?;
            if !taken.contains(&numbered) {
                *name = numbered;
                break;
            }
            *number += 1;
        }
    }
    Ok(())
}

/// The limits of a list of structured metadata.
#[derive(Clone, Copy)]
pub(super) struct Room {
    pub(super) fields: usize,
    pub(super) memory_bytes: usize,
    /// The name of the field that holds all fields that don't fit, as a JSON object.
    pub(super) joined_name: &'static str,
}

impl Room {
    #[inline]
    pub(super) fn holds(self, fields: &[Label]) -> bool {
        fields.len() <= self.fields && fields.iter().map(memory_bytes).sum::<usize>() <= self.memory_bytes
    }

    /// Keeps the fields that fit, preferring earlier fields, and joins the other fields into one field named
    /// `joined_name`.
    #[cold]
    pub(super) fn join(self, fields: &mut Vec<Label>, texts: &mut Texts) -> Result<(), DecodeError> {
        let mut left_bytes = self.memory_bytes - FIELD_BYTES - self.joined_name.len();
        let mut joined = JsonText::new(left_bytes);
        let mut kept = 0;
        let mut position = 0;
        joined.put(b"{");
        fields.retain(|field| {
            let fits = kept + 1 < self.fields && memory_bytes(field) + JOINED_BYTES <= left_bytes;
            let stays = fits && *field.0 != *self.joined_name;
            if stays {
                kept += 1;
                left_bytes -= memory_bytes(field);
            } else {
                joined.name(position, field.0.as_bytes());
                joined.string(field.1.as_bytes());
                position += 1;
            }
            stays
        });
        joined.put(b"}");
        fields.push((self.joined_name.into(), texts.within(&joined.start, left_bytes)?));
        texts.has_truncated = true;
        Ok(())
    }
}
