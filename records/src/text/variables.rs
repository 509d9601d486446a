//! The variables of a table. A part stores them row by row, which is fast. A row group stores them in columns, which is
//! compact. Slots share a column if the same bytes precede them in their templates.

use hashbrown::HashMap;
use quorate_series::varint::{Reader, put_u64};

use super::columns::{ColumnReader, ColumnWriter};
use super::slot::Slot;
use super::templates::Templates;
use crate::page::{Sections, whole};

/// The maximum number of variables in a table, which bounds the memory that decoding a damaged table can take. A row
/// group ends long before it has this many.
const MAX_VARIABLES: usize = 1 << 25;

/// The variables of all rows.
pub(crate) struct Variables {
    pub(crate) values: Vec<u64>,
    /// The offset at which the variables of each row begin, followed by the end of the last row.
    starts: Vec<u32>,
}

/// Encodes variables row by row, as parts store them.
pub(crate) fn encode_by_row(values: &[u64]) -> Vec<u8> {
    let mut out = Vec::with_capacity(3 * values.len());
    values.iter().for_each(|value| put_u64(&mut out, *value));
    out
}

/// The assignment of slots to columns.
struct Layout {
    /// The column of each slot of the templates.
    columns: Vec<u32>,
    /// For each column, its kind of slot, and the offset at which its variables begin in the list of all columns'
    /// variables.
    starts: Vec<(Slot, usize)>,
    variables: usize,
}

/// Returns the *context* of the slot at the end of `bytes`. Except for a string, that is the last 16 bytes, which
/// include the slot's own code. Slots with the same context share a column.
fn context(bytes: &[u8], slot: Slot) -> u128 {
    let number = |bytes: &[u8]| {
        bytes
            .iter()
            .fold(0, |number, byte| number << 8 | u128::from(*byte))
    };
    let last = &bytes[bytes.len().saturating_sub(size_of::<u128>())..];
    if slot != Slot::String {
        return number(last);
    }
    // The context of a string is only the name of its field. So all uses of a dictionary share one column, whichever
    // value precedes them.
    let mut words = last.rsplit(|byte| !byte.is_ascii_alphabetic() && !b"_.".contains(byte));
    number(words.find(|word| !word.is_empty()).unwrap_or_default()) << 8 | u128::from(slot.code())
}

impl Layout {
    fn of(templates: &Templates) -> Layout {
        let uses = templates.uses();
        let mut known = HashMap::new();
        let mut starts = Vec::new();
        let mut columns = Vec::with_capacity(templates.slots.len());
        for (code, template) in (0..).zip(templates.dictionary.items()) {
            for &(at, slot) in &templates.slots[templates.slot_numbers(code)] {
                let context = context(&template[..at as usize + 2], slot);
                let column = *known.entry(context).or_insert_with(|| {
                    starts.push((slot, 0));
                    starts.len() as u32 - 1
                });
                starts[column as usize].1 += uses[code as usize];
                columns.push(column);
            }
        }
        let mut variables = 0;
        for (_, start) in &mut starts {
            variables += std::mem::replace(start, variables);
        }
        Layout {
            columns,
            starts,
            variables,
        }
    }

    fn ranges(&self) -> impl Iterator<Item = (Slot, std::ops::Range<usize>)> {
        let ends = self.starts.iter().skip(1).map(|(_, start)| *start);
        let ranges = self.starts.iter().zip(ends.chain([self.variables]));
        ranges.map(|((slot, start), end)| (*slot, *start..end))
    }

    /// Visits each variable row by row, with its row, its column and its index among the variables of all columns.
    #[inline]
    fn each(&self, templates: &Templates, mut visit: impl FnMut(usize, usize, usize)) {
        let mut next: Vec<usize> = self.starts.iter().map(|(_, start)| *start).collect();
        for (row, code) in templates.dictionary.codes.iter().enumerate() {
            for column in &self.columns[templates.slot_numbers(*code)] {
                let index = &mut next[*column as usize];
                visit(row, *column as usize, *index);
                *index += 1;
            }
        }
    }
}

impl Variables {
    fn starts(templates: &Templates) -> Option<Vec<u32>> {
        let mut starts = Vec::with_capacity(templates.dictionary.codes.len() + 1);
        let mut end = 0;
        starts.push(0);
        for code in &templates.dictionary.codes {
            end += templates.slot_numbers(*code).len();
            starts.push((end <= MAX_VARIABLES).then_some(end as u32)?);
        }
        Some(starts)
    }

    /// Wraps the variables of all rows. Returns `None` unless there is exactly one variable for each slot.
    pub(crate) fn new(templates: &Templates, values: Vec<u64>) -> Option<Variables> {
        let starts = Variables::starts(templates)?;
        (*starts.last()? as usize == values.len()).then_some(Variables { values, starts })
    }

    /// The reverse of [`encode_by_row`].
    pub(crate) fn decode_by_row(templates: &Templates, bytes: &[u8]) -> Option<Variables> {
        let starts = Variables::starts(templates)?;
        let count = Some(*starts.last()? as usize).filter(|count| *count <= bytes.len())?;
        let mut values = vec![0; count];
        whole(bytes, |reader| {
            let mut values = values.iter_mut();
            values.try_for_each(|value| reader.varint_of_column().map(|read| *value = read))
        })?;
        Some(Variables { values, starts })
    }

    /// Encodes the variables by column, as row groups store them. The timestamps of the rows are used to predict the
    /// times of day in their texts.
    pub(crate) fn encode_by_column(&self, templates: &Templates, times_ns: &[u64]) -> Sections {
        let layout = Layout::of(templates);
        let mut values = vec![0; layout.variables];
        let mut errors = vec![0; layout.variables];
        let mut next = 0;
        layout.each(templates, |row, column, index| {
            values[index] = self.values[next];
            if let slot @ Slot::Clock { .. } = layout.starts[column].0 {
                errors[index] = values[index].wrapping_sub(slot.predicted(times_ns[row]));
            }
            next += 1;
        });
        let mut writer = ColumnWriter::default();
        for (slot, range) in layout.ranges() {
            let errors = matches!(slot, Slot::Clock { .. }).then(|| &errors[range.clone()]);
            writer.put(&values[range], errors);
        }
        writer.finish()
    }

    /// The reverse of [`Variables::encode_by_column`].
    pub(crate) fn decode_by_column(
        templates: &Templates,
        times_ns: &[u64],
        bytes: &[u8],
    ) -> Option<Variables> {
        let starts = Variables::starts(templates)?;
        let layout = Layout::of(templates);
        let mut reader = ColumnReader::new(Reader::new(bytes))?;
        let mut columns = vec![0; layout.variables];
        let are_errors = layout.ranges().map(|(_, range)| reader.read(&mut columns[range]));
        let are_errors: Vec<bool> = are_errors.collect::<Option<_>>()?;
        let strings = templates.strings.count() as u64;
        for (_, range) in layout.ranges().filter(|(slot, _)| *slot == Slot::String) {
            columns[range]
                .iter()
                .all(|number| *number < strings)
                .then_some(())?;
        }
        let mut next: Vec<usize> = layout.starts.iter().map(|(_, start)| *start).collect();
        // For each template, the indexes of its variables that are stored as errors of a prediction.
        let mut predicted = Vec::new();
        let mut predicted_starts = vec![0];
        for code in 0..templates.dictionary.distinct() as u32 {
            let of_slots = layout.columns[templates.slot_numbers(code)].iter().enumerate();
            let errors = of_slots.filter(|(_, column)| are_errors[**column as usize]);
            predicted.extend(errors.map(|(at, column)| (at, layout.starts[*column as usize].0)));
            predicted_starts.push(predicted.len());
        }
        let mut values = Vec::with_capacity(layout.variables);
        for (code, time_ns) in templates.dictionary.codes.iter().zip(times_ns) {
            let first = values.len();
            let of_slots = &layout.columns[templates.slot_numbers(*code)];
            values.extend(of_slots.iter().map(|column| {
                let index = &mut next[*column as usize];
                columns[std::mem::replace(index, index.wrapping_add(1))]
            }));
            for (at, slot) in
                &predicted[predicted_starts[*code as usize]..predicted_starts[*code as usize + 1]]
            {
                values[first + at] = values[first + at].wrapping_add(slot.predicted(*time_ns));
            }
        }
        reader.is_empty().then_some(Variables { values, starts })
    }

    #[inline]
    pub(crate) fn of_row(&self, row: usize) -> &[u64] {
        &self.values[self.starts[row] as usize..self.starts[row + 1] as usize]
    }
}

/// The texts of a table.
#[derive(Clone, Copy)]
pub struct Texts<'a> {
    pub(crate) templates: &'a Templates,
    pub(crate) variables: &'a Variables,
}

impl Texts<'_> {
    /// Returns the approximate memory of the decoded slots and variables.
    pub(crate) fn memory_bytes(&self) -> usize {
        let lists = [
            size_of_val(&*self.variables.values),
            size_of_val(&*self.templates.slots),
        ];
        lists.iter().sum::<usize>() + 2 * size_of_val(&*self.variables.starts)
    }

    /// Returns the number of distinct strings that are stored in dictionaries.
    pub fn strings(&self) -> usize {
        self.templates.strings.count()
    }

    /// Appends the text of a row, which is UTF-8.
    #[inline]
    pub fn write(&self, row: usize, out: &mut Vec<u8>) {
        let code = self.templates.dictionary.codes[row];
        self.templates.write(code, self.variables.of_row(row), out);
    }

    /// Writes the text of a row into `buffer`, and returns it.
    pub fn get<'a>(&self, row: usize, buffer: &'a mut Vec<u8>) -> &'a str {
        buffer.clear();
        self.write(row, buffer);
        str::from_utf8(buffer).expect("templates and strings are checked, and other variables are ASCII")
    }
}
