//! Finds the fields whose values vary in a row group, and moves these values from the templates into
//! [strings](super::strings).
//!
//! Only a whole row group shows which fields vary. A field with few values, such as a level, stays in the templates,
//! where it costs nothing per row. The choices made here affect only the encoded size, not correctness.

use std::ops::Range;

use hashbrown::{HashMap, HashSet};

use super::fields::each_value;
use super::slot::{MARKER, Slot};
use super::strings::{MAX_DICTIONARIES, MAX_STRING_BYTES, MAX_STRINGS_OF_TEXT, MAX_TOTAL_BYTES};
use super::variables::Texts;
use crate::dictionary::{DictionaryBuilder, Interner};

/// A template is *rare* if at most this many rows have it. Other templates are cheap, and stay as they are.
const MAX_RARE_USES: usize = 8;
/// A row group gets strings only if at least one in this many of its rows has a rare template.
const MAX_ROWS_PER_RARE_ROW: usize = 32;
/// About this many rows with rare templates are sampled to find the fields that vary.
const SAMPLED_ROWS: usize = 256;
/// A field varies if it has at least this many distinct values in the sample.
const MIN_DISTINCT_VALUES: usize = 8;
/// A hexadecimal word with at least this many digits counts as an id. A shorter word often occurs by chance in a random
/// string.
const MIN_ID_DIGITS: u8 = 8;

/// The texts of a row group after the extraction.
pub(super) struct Extracted {
    pub(super) templates: DictionaryBuilder,
    pub(super) variables: Vec<u64>,
    pub(super) dictionaries: Vec<Interner>,
}

/// The text of a row before the extraction.
struct Row<'a> {
    code: u32,
    template: &'a [u8],
    slots: &'a [(u32, Slot)],
    variables: &'a [u64],
}

impl<'a> Row<'a> {
    fn of(texts: Texts<'a>, row: usize) -> Row<'a> {
        let templates = texts.templates;
        let code = templates.dictionary.codes[row];
        Row {
            code,
            template: templates.dictionary.get(code),
            slots: &templates.slots[templates.slot_numbers(code)],
            variables: texts.variables.of_row(row),
        }
    }

    /// Returns the indexes of the slots in a field's value, which is given as a byte range of the template. Returns
    /// `None` if the value should not become a string, because one of its slots takes much less space as a variable
    /// than as text.
    fn slots_in(&self, value: &Range<usize>) -> Option<Range<usize>> {
        let before = |offset: usize| self.slots.partition_point(|(at, _)| (*at as usize) < offset);
        let indexes = before(value.start)..before(value.end);
        let is_short = |(_, slot): &(u32, Slot)| match slot {
            Slot::Decimal | Slot::Address => true,
            Slot::Hex { digits, .. } => *digits < MIN_ID_DIGITS,
            _ => false,
        };
        self.slots[indexes.clone()]
            .iter()
            .all(is_short)
            .then_some(indexes)
    }
}

/// The choice of fields to extract, which is made from a sample of the rows.
struct Choice<'a> {
    /// The fields that vary, keyed by name, each with the number of its dictionary.
    fields: HashMap<&'a [u8], usize>,
    /// Values that occur with different variables, such as `/orders/N`. They stay in the templates.
    patterns: HashSet<&'a [u8]>,
}

impl<'a> Choice<'a> {
    fn of(sample: impl Iterator<Item = Row<'a>>) -> Choice<'a> {
        let mut first_variables = HashMap::new();
        let mut distinct = Vec::new();
        let mut patterns = HashSet::new();
        for row in sample {
            each_value(row.template, |name, bytes| {
                let Some(slots) = row.slots_in(&bytes) else {
                    return;
                };
                let value = &row.template[bytes];
                let variables = &row.variables[slots];
                let first = first_variables.entry((name, value)).or_insert_with(|| {
                    distinct.push((name, value));
                    variables
                });
                if *first != variables {
                    patterns.insert(value);
                }
            });
        }
        let mut counts: HashMap<&[u8], usize> = HashMap::new();
        let mut fields = HashMap::new();
        for (name, _) in distinct.iter().filter(|(_, value)| !patterns.contains(value)) {
            let count = counts.entry(name).or_default();
            *count += 1;
            if *count == MIN_DISTINCT_VALUES && fields.len() < MAX_DICTIONARIES {
                fields.insert(*name, fields.len());
            }
        }
        Choice { fields, patterns }
    }
}

struct Extractor<'a> {
    texts: Texts<'a>,
    choice: Choice<'a>,
    out: Extracted,
    /// For each use of a string, the index of its variable and the number of its dictionary. The variable holds a code
    /// in that dictionary until `finish` replaces the code by the string's number.
    string_uses: Vec<(usize, usize)>,
    /// The total length of all distinct strings, in bytes.
    total_bytes: usize,
    template: Vec<u8>,
    string: Vec<u8>,
}

impl Extractor<'_> {
    /// Adds the text of a value to a dictionary, and returns its code. Returns `None` if it would exceed a limit.
    fn intern(
        &mut self,
        dictionary: usize,
        row: &Row<'_>,
        bytes: Range<usize>,
        slots: Range<usize>,
    ) -> Option<u32> {
        let templates = self.texts.templates;
        let first_slot = templates.slot_numbers(row.code).start + slots.start;
        self.string.clear();
        templates.write_part(
            row.code,
            bytes,
            first_slot,
            &row.variables[slots],
            &mut self.string,
        );
        if self.string.len() > MAX_STRING_BYTES.min(MAX_TOTAL_BYTES - self.total_bytes) {
            return None;
        }
        let dictionary = &mut self.out.dictionaries[dictionary];
        let known = dictionary.len();
        let code = dictionary.intern(&self.string);
        if code as usize == known {
            self.total_bytes += self.string.len();
        }
        Some(code)
    }

    /// Adds a row, with strings in place of the values of the chosen fields.
    fn push_with_strings(&mut self, row: &Row<'_>) {
        let max_uses = self.string_uses.len() + MAX_STRINGS_OF_TEXT;
        let mut done_bytes = 0;
        let mut done_slots = 0;
        self.template.clear();
        each_value(row.template, |name, bytes| {
            if let Some(&dictionary) = self.choice.fields.get(name)
                && self.string_uses.len() < max_uses
                && let Some(slots) = row.slots_in(&bytes)
                && (slots.is_empty() || !self.choice.patterns.contains(&row.template[bytes.clone()]))
                && let Some(code) = self.intern(dictionary, row, bytes.clone(), slots.clone())
            {
                self.template
                    .extend_from_slice(&row.template[done_bytes..bytes.start]);
                self.template.extend_from_slice(&[MARKER, Slot::String.code()]);
                let variables = &mut self.out.variables;
                variables.extend_from_slice(&row.variables[done_slots..slots.start]);
                self.string_uses.push((variables.len(), dictionary));
                variables.push(code.into());
                done_bytes = bytes.end;
                done_slots = slots.end;
            }
        });
        self.template.extend_from_slice(&row.template[done_bytes..]);
        self.out.templates.push(&self.template);
        self.out.variables.extend_from_slice(&row.variables[done_slots..]);
    }

    /// Replaces the code of each string, which is specific to its dictionary, by its number across all dictionaries.
    /// Returns `None` if there is no string.
    fn finish(mut self) -> Option<Extracted> {
        let mut firsts = Vec::new();
        let mut count = 0;
        for dictionary in &self.out.dictionaries {
            firsts.push(count);
            count += dictionary.len() as u64;
        }
        for (index, dictionary) in self.string_uses {
            self.out.variables[index] += firsts[dictionary];
        }
        self.out.dictionaries.retain(|dictionary| dictionary.len() > 0);
        (count > 0).then_some(self.out)
    }
}

/// Extracts strings from the texts of a row group, which must not have strings yet. Returns `None` if too few rows have
/// a rare template, or no field varies enough.
pub(super) fn extract_strings(texts: Texts<'_>) -> Option<Extracted> {
    let codes = &texts.templates.dictionary.codes;
    let uses = texts.templates.uses();
    let is_rare = |row: &usize| uses[codes[*row] as usize] <= MAX_RARE_USES;
    let rare_rows = (0..codes.len()).filter(is_rare).count();
    if rare_rows * MAX_ROWS_PER_RARE_ROW < codes.len() {
        return None;
    }
    // Use an odd stride, so that rows that repeat with an even period are not always sampled at the same phase.
    let sample = (0..codes.len())
        .filter(is_rare)
        .step_by((rare_rows / SAMPLED_ROWS) | 1);
    let choice = Choice::of(sample.map(|row| Row::of(texts, row)));
    if choice.fields.is_empty() {
        return None;
    }
    let mut extractor = Extractor {
        texts,
        out: Extracted {
            templates: DictionaryBuilder::default(),
            variables: Vec::with_capacity(texts.variables.values.len() + choice.fields.len() * rare_rows),
            dictionaries: choice.fields.iter().map(|_| Interner::default()).collect(),
        },
        choice,
        string_uses: Vec::new(),
        total_bytes: 0,
        template: Vec::new(),
        string: Vec::new(),
    };
    let mut new_codes = vec![None; uses.len()];
    for number in 0..codes.len() {
        let row = Row::of(texts, number);
        if is_rare(&number) {
            extractor.push_with_strings(&row);
        } else {
            let out = &mut extractor.out;
            out.templates
                .push_copy(&mut new_codes[row.code as usize], || row.template);
            out.variables.extend_from_slice(row.variables);
        }
    }
    extractor.finish()
}
