//! The templates of a table, with the offsets of their slots.

use std::ops::Range;

use super::slot::{MARKER, Slot};
use super::split::length_until;
use super::strings::{MAX_STRINGS_OF_TEXT, Strings};
use crate::dictionary::Dictionary;

/// The templates of a table, which have been validated.
pub(crate) struct Templates {
    pub(crate) dictionary: Dictionary,
    /// The slots of all templates, each with the offset of its marker in its template.
    pub(super) slots: Vec<(u32, Slot)>,
    /// The offset in `slots` at which each template begins, followed by the end of the last template.
    pub(super) slot_starts: Vec<usize>,
    /// The strings that the slots refer to. A part has none.
    pub(super) strings: Strings,
}

impl Templates {
    /// Validates the templates and finds their slots. Returns `None` if a template is malformed.
    pub(crate) fn new(dictionary: Dictionary, strings: Strings) -> Option<Templates> {
        let max_strings = if strings.count() == 0 {
            0
        } else {
            MAX_STRINGS_OF_TEXT
        };
        let mut slots = Vec::new();
        let mut slot_starts = Vec::with_capacity(dictionary.distinct() + 1);
        for template in dictionary.items() {
            slot_starts.push(slots.len());
            let mut at = 0;
            let mut string_slots = 0;
            loop {
                at += length_until(&template[at..], |word| word, |byte| !byte.is_ascii());
                if template.get(at).is_some_and(|byte| *byte != MARKER) {
                    // A marker is invalid UTF-8, so the valid chunk ends at the next marker.
                    let literal = template[at..].utf8_chunks().next();
                    at += literal.map_or(0, |chunk| chunk.valid().len());
                }
                let slot = match template[at..] {
                    [] => break,
                    [MARKER, code, ..] => Slot::of(code)?,
                    _ => return None,
                };
                slots.push((u32::try_from(at).ok()?, slot));
                string_slots += usize::from(slot == Slot::String);
                at += 2;
            }
            if string_slots > max_strings {
                return None;
            }
        }
        slot_starts.push(slots.len());
        Some(Templates {
            dictionary,
            slots,
            slot_starts,
            strings,
        })
    }

    /// Returns the number of rows that have each template.
    pub(super) fn uses(&self) -> Vec<usize> {
        let mut uses = vec![0; self.dictionary.distinct()];
        for code in &self.dictionary.codes {
            uses[*code as usize] += 1;
        }
        uses
    }

    /// Whether a template has a slot for a string.
    #[inline]
    pub(crate) fn has_strings(&self, code: u32) -> bool {
        let is_string = |(_, slot): &(u32, Slot)| *slot == Slot::String;
        self.strings.count() > 0 && self.slots[self.slot_numbers(code)].iter().any(is_string)
    }

    /// The numbers of a template's slots in `slots`.
    #[inline]
    pub(super) fn slot_numbers(&self, code: u32) -> Range<usize> {
        self.slot_starts[code as usize]..self.slot_starts[code as usize + 1]
    }

    /// Appends the text of a template with its variables.
    #[inline]
    pub(super) fn write(&self, code: u32, variables: &[u64], out: &mut Vec<u8>) {
        let bytes = 0..self.dictionary.get(code).len();
        self.write_part(code, bytes, self.slot_starts[code as usize], variables, out);
    }

    /// Like `write`, for a range of the template's bytes. `first_slot` is the number of the first slot in the range,
    /// and `variables` has the variables of the range.
    #[inline]
    pub(super) fn write_part(
        &self,
        code: u32,
        bytes: Range<usize>,
        first_slot: usize,
        variables: &[u64],
        out: &mut Vec<u8>,
    ) {
        let template = self.dictionary.get(code);
        let mut done = bytes.start;
        for (&(at, slot), variable) in self.slots[first_slot..].iter().zip(variables) {
            match template[done..at as usize] {
                [byte] => out.push(byte),
                ref literal => out.extend_from_slice(literal),
            }
            match slot {
                Slot::String => out.extend_from_slice(self.strings.get(*variable as usize)),
                _ => slot.write(*variable, out),
            }
            done = at as usize + 2;
        }
        out.extend_from_slice(&template[done..bytes.end]);
    }
}
