//! Finds the *ids* in texts without building the whole texts. An id is a sufficiently long sequence of hexadecimal
//! digits and hyphens.

use std::ops::Range;

use super::slot::{SHORTER, Slot};
use super::templates::Templates;
use super::variables::Texts;

/// The minimum length of an id.
pub(super) const MIN_ID_BYTES: usize = 8;
/// The minimum length of an id that has no letter. It is high enough that fractions of seconds don't count as ids.
const MIN_NUMBER_BYTES: usize = 10;

const IS_ID: [bool; 256] = {
    let mut table = [false; 256];
    let mut byte = 0;
    while byte < 128u8 {
        table[byte as usize] = byte.is_ascii_hexdigit() || byte == b'-';
        byte += 1;
    }
    table
};

#[inline]
fn is_id(byte: &u8) -> bool {
    IS_ID[usize::from(*byte)]
}

pub(super) fn has_letter(id: &[u8]) -> bool {
    id.iter().any(u8::is_ascii_alphabetic)
}

/// Visits the ids of a text, with their offsets.
#[inline]
pub(super) fn each_id(text: &[u8], mut visit: impl FnMut(usize, &[u8])) {
    let mut start = 0;
    while let Some(shortest) = text.get(start..start + MIN_ID_BYTES) {
        // `shortest` holds the bytes that an id of the minimum length would have if it began at `start`. Find the last
        // of them that can't be in an id. No id can begin between `start` and that byte, so one check usually rules out
        // several offsets.
        if let Some(other) = shortest.iter().rposition(|byte| !is_id(byte)) {
            start += other + 1;
            continue;
        }
        let id = &text[start..];
        let id = &id[..id.iter().take_while(|byte| is_id(byte)).count()];
        if id.len() >= MIN_NUMBER_BYTES || has_letter(id) {
            visit(start, id);
        }
        start += id.len() + 1;
    }
}

/// A range of a template that may contain an id. It consists of consecutive slots and the hexadecimal digits and
/// hyphens between and around them. No other byte separates the slots.
struct Stretch {
    /// The numbers of the slots within the template.
    slots: Range<usize>,
    bytes: Range<usize>,
    /// The stretch contains no id if its first variable is less than this.
    least: u64,
}

/// Appends the stretches of a template that may have an id.
fn put_stretches(templates: &Templates, code: u32, out: &mut Vec<Stretch>) {
    let template = templates.dictionary.get(code);
    let slots = &templates.slots[templates.slot_numbers(code)];
    let mut next = 0;
    while let Some(&(at, first)) = slots.get(next) {
        let from = next;
        let at = at as usize;
        let start = at - template[..at].iter().rev().take_while(|byte| is_id(byte)).count();
        let mut end = at;
        while slots.get(next).is_some_and(|(at, _)| *at as usize == end) {
            end += 2 + template[end + 2..].iter().take_while(|byte| is_id(byte)).count();
            next += 1;
        }
        let least = match (first, next - from, end - start - 2) {
            (Slot::Address | Slot::Clock { .. } | Slot::String, 1, 0) => continue,
            (Slot::Decimal, 1, around) => SHORTER[MIN_ID_BYTES.saturating_sub(around)],
            _ => 0,
        };
        out.push(Stretch {
            slots: from..next,
            bytes: start..end,
            least,
        });
    }
}

/// Visits the ids of all texts. It may also visit substrings of these ids.
pub(super) fn each_id_of_table(texts: Texts<'_>, mut visit: impl FnMut(&[u8])) {
    let templates = texts.templates;
    let dictionary = &texts.templates.dictionary;
    let mut stretches = Vec::new();
    let mut starts = vec![0];
    for (code, template) in (0..).zip(dictionary.items()) {
        each_id(template, |_, id| visit(id));
        put_stretches(templates, code, &mut stretches);
        starts.push(stretches.len());
    }
    for string in templates.strings.iter() {
        each_id(string, |_, id| visit(id));
    }
    let mut text = Vec::new();
    let mut last: (&[u8], &[u64]) = (&[], &[]);
    for (row, &code) in dictionary.codes.iter().enumerate() {
        let variables = texts.variables.of_row(row);
        let first_slot = templates.slot_numbers(code).start;
        let mut is_first = true;
        for Stretch { slots, bytes, least } in &stretches[starts[code as usize]..starts[code as usize + 1]] {
            if variables[slots.start] < *least {
                continue;
            }
            let content = (&dictionary.get(code)[bytes.clone()], &variables[slots.clone()]);
            // Skip a row's first stretch if it equals that of the previous row. This is common, because most rows begin
            // with the same date.
            if std::mem::take(&mut is_first) && std::mem::replace(&mut last, content) == content {
                continue;
            }
            text.clear();
            templates.write_part(
                code,
                bytes.clone(),
                first_slot + slots.start,
                content.1,
                &mut text,
            );
            each_id(&text, |_, id| visit(id));
        }
    }
}
