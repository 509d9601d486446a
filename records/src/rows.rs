//! Whole rows of a table, as bytes and as records.

use std::ops::Range;
use std::sync::Arc;

use quorate_attribute::{Attribute, Stream, Text, Value, ValueRef};
use xxhash_rust::xxh3::xxh3_128;

use crate::columns::Arrival;
use crate::dictionary::Dictionary;
use crate::error::Result;
use crate::field::STREAM;
use crate::page::whole;
use crate::select::selected;
use crate::streams::{resource_with, stream};
use crate::table::Table;
use crate::text::Texts;
use crate::values;

/// Memory is preallocated for at most this many attributes per row.
const USUAL_ATTRIBUTES: usize = 12;
/// These four constants are the approximate memory of a column, a row, a value and an item while a table is decoded and
/// copied. A value is counted once per row, and an item once per distinct value.
const COLUMN_BYTES: usize = 384;
const ROW_BYTES: usize = 112;
const VALUE_BYTES: usize = 12;
const ITEM_BYTES: usize = 16;

/// The run key, the start and the duration of a row.
#[derive(Clone, Copy)]
pub struct Numbers {
    /// The key of the row's run.
    pub run_key: u128,
    /// The start, in Unix nanoseconds.
    pub start_ns: u64,
    /// The duration, which is 0 for a record that has only a time.
    pub duration_ns: u64,
}

/// A table with decoded columns. The attribute values of a range of rows are arranged row by row.
pub struct Rows<'a> {
    /// The table.
    pub table: &'a Table,
    /// The row that the first elements of `run_keys` and `cell_starts` belong to.
    first_row: usize,
    run_keys: Vec<u128>,
    /// The columns of ids.
    pub ids: Vec<&'a [u64]>,
    starts: &'a [u64],
    durations: &'a [u64],
    pub(crate) arrivals: &'a [Arrival],
    /// The code of the shape of each row.
    pub(crate) shapes: &'a [u32],
    /// The stream and the other properties.
    pub properties: Vec<&'a Dictionary>,
    /// The key and the items of each attribute.
    pub(crate) attributes: Vec<(&'a str, &'a Dictionary)>,
    /// The attribute values of all rows, row by row. Each *cell* is an index into `attributes` and the code of the
    /// value.
    cells: Vec<(u32, u32)>,
    /// The offset in `cells` at which each row begins, followed by the end of the last row.
    cell_starts: Vec<usize>,
}

impl<'a> Rows<'a> {
    pub(crate) fn of(table: &'a Table) -> Result<Rows<'a>> {
        Rows::new(table, None, 0..table.rows)
    }

    /// Assembles the rows in `range`. With `only`, attributes with other keys are not read.
    pub fn new(table: &'a Table, only: Option<&[&str]>, range: Range<usize>) -> Result<Rows<'a>> {
        let mut attributes = Vec::new();
        let mut indexes = vec![None; table.attributes()];
        for (number, index) in indexes.iter_mut().enumerate() {
            let key = table.key(number);
            if only.is_none_or(|keys| keys.contains(&key)) {
                *index = Some(attributes.len() as u32);
                attributes.push((key, table.attribute(number)?));
            }
        }
        let shapes = table.shapes()?;
        let shape_codes = &table.shape_column()?.codes;
        let indexes_of = |shape: usize| {
            shapes[shape]
                .iter()
                .filter_map(|attribute| indexes[*attribute as usize])
        };
        // Counts how many values each attribute has in the rows with the given shape codes.
        let count_values = |rows: &[u32]| {
            let mut uses = vec![0; shapes.len()];
            let mut counts = vec![0usize; attributes.len()];
            rows.iter().for_each(|shape| uses[*shape as usize] += 1);
            for (shape, uses) in uses.into_iter().enumerate().filter(|(_, uses)| *uses > 0) {
                indexes_of(shape).for_each(|index| counts[index as usize] += uses);
            }
            counts
        };
        let lengths = attributes.iter().map(|(_, column)| column.codes.len());
        table.intact(lengths.eq(count_values(shape_codes)).then_some(()))?;
        let mut next = count_values(&shape_codes[..range.start]);
        let mut cells = Vec::with_capacity(range.len() * attributes.len().min(USUAL_ATTRIBUTES));
        let mut cell_starts = Vec::with_capacity(range.len() + 1);
        for shape in &shape_codes[range.clone()] {
            cell_starts.push(cells.len());
            for index in indexes_of(*shape as usize) {
                let next = &mut next[index as usize];
                cells.push((index, attributes[index as usize].1.codes[*next]));
                *next += 1;
            }
        }
        cell_starts.push(cells.len());
        let mut run_keys = Vec::with_capacity(range.len());
        for run in table.runs()? {
            run_keys.resize(run.rows.end.clamp(range.start, range.end) - range.start, run.key);
        }
        Ok(Rows {
            table,
            first_row: range.start,
            run_keys,
            ids: (0..table.signal.ids.len())
                .map(|number| Ok(&table.ids(number)?[..]))
                .collect::<Result<_>>()?,
            starts: table.starts()?,
            durations: table.durations()?,
            arrivals: table.arrivals()?,
            shapes: shape_codes,
            properties: (0..table.signal.shape_column())
                .map(|property| table.property(property))
                .collect::<Result<_>>()?,
            attributes,
            cells,
            cell_starts,
        })
    }

    /// Returns the approximate memory that copying all rows of the table takes.
    pub(crate) fn decoded_bytes(&self) -> Result<u64> {
        let columns = self
            .properties
            .iter()
            .chain(self.attributes.iter().map(|(_, column)| column));
        let contents =
            columns.map(|column| column.codes.len() * VALUE_BYTES + column.distinct() * ITEM_BYTES);
        let columns = (self.table.signal.fixed_columns() + self.attributes.len()) * COLUMN_BYTES;
        let variables = self.texts()?.map_or(0, |texts| texts.memory_bytes());
        Ok((columns + self.table.rows * ROW_BYTES + contents.sum::<usize>() + variables) as u64)
    }

    /// Returns the run key, the start and the duration of a row.
    #[inline]
    pub fn numbers(&self, row: usize) -> Numbers {
        Numbers {
            run_key: self.run_keys[row - self.first_row],
            start_ns: self.starts[row],
            duration_ns: self.durations[row],
        }
    }

    /// Returns the cells of a row. A cell is the index of an attribute and the code of its value.
    pub fn cells(&self, row: usize) -> &[(u32, u32)] {
        let at = row - self.first_row;
        &self.cells[self.cell_starts[at]..self.cell_starts[at + 1]]
    }

    /// The key and the value of a [cell](Rows::cells). `None` unless the value is a string.
    pub fn text_of(&self, (attribute, code): (u32, u32)) -> Option<(&'a str, &'a str)> {
        let (key, column) = self.attributes[attribute as usize];
        match whole(column.get(code), |reader| values::value_ref(reader, 0))? {
            ValueRef::Text(text) => Some((key, text)),
            _ => None,
        }
    }

    /// The texts, if the signal has any.
    pub(crate) fn texts(&self) -> Result<Option<Texts<'a>>> {
        self.table.signal.has_text.then(|| self.table.texts()).transpose()
    }

    /// The keys and items of a row's attributes.
    fn attributes_of(&self, row: usize) -> impl Iterator<Item = (&'a str, &'a [u8])> {
        self.cells(row).iter().map(|(attribute, code)| {
            let (key, column) = self.attributes[*attribute as usize];
            (key, column.get(*code))
        })
    }

    /// Returns a hash of a row's whole content. The hash doesn't depend on which table holds the row.
    pub(crate) fn hash(&self, row: usize, tenant: &str, scratch: &mut Vec<u8>) -> Result<u128> {
        let numbers = self.numbers(row);
        let arrival = self.arrivals[row];
        scratch.clear();
        scratch.extend(numbers.run_key.to_le_bytes());
        let times = [numbers.start_ns, numbers.duration_ns, arrival.time_ms as u64];
        for number in self
            .ids
            .iter()
            .map(|ids| ids[row])
            .chain([arrival.index])
            .chain(times)
        {
            scratch.extend(number.to_le_bytes());
        }
        let properties = self.properties.iter().map(|column| column.of_row(row));
        let attributes = self
            .attributes_of(row)
            .flat_map(|(key, item)| [key.as_bytes(), item]);
        for item in [tenant.as_bytes()]
            .into_iter()
            .chain(properties)
            .chain(attributes)
        {
            quorate_series::varint::put_bytes(scratch, item);
        }
        if let Some(texts) = self.texts()? {
            texts.write(row, scratch);
        }
        Ok(xxh3_128(scratch))
    }
}

/// A cache of the decoded items of a dictionary.
pub struct Decoded<T>(Vec<Option<T>>);

impl<T> Default for Decoded<T> {
    fn default() -> Decoded<T> {
        Decoded(Vec::new())
    }
}

impl<T: Clone> Decoded<T> {
    fn get(&mut self, column: &Dictionary, code: u32, decode: impl FnOnce(&[u8]) -> Option<T>) -> Option<T> {
        if self.0.is_empty() {
            self.0.resize(column.distinct(), None);
        }
        let decoded = &mut self.0[code as usize];
        if decoded.is_none() {
            *decoded = decode(column.get(code));
        }
        decoded.clone()
    }

    /// Returns the item of a row, which is decoded on first use.
    pub fn of_row(
        &mut self,
        column: &Dictionary,
        row: usize,
        decode: impl FnOnce(&[u8]) -> Option<T>,
    ) -> Option<T> {
        self.get(column, column.codes[row], decode)
    }
}

/// Decodes the fields that records of every signal have. Equal streams and strings are decoded once, and shared between
/// the records.
pub struct RowDecoder<'a> {
    /// The columns of the table.
    pub rows: Rows<'a>,
    streams: Decoded<Arc<Stream>>,
    attributes: Vec<(Text, Decoded<Value>)>,
    only: Option<&'a [&'a str]>,
}

impl<'a> RowDecoder<'a> {
    /// Creates a decoder for the selected rows only. With `only`, records and resources have just the attributes with
    /// these keys, and streams have no scope.
    pub fn new(table: &'a Table, only: Option<&'a [&'a str]>, selection: &[bool]) -> Result<RowDecoder<'a>> {
        let end = selection.iter().rposition(|is| *is).map_or(0, |last| last + 1);
        let rows = Rows::new(table, only, selected(selection).next().unwrap_or(0)..end)?;
        Ok(RowDecoder {
            streams: Decoded::default(),
            attributes: rows
                .attributes
                .iter()
                .map(|(key, _)| ((*key).into(), Decoded::default()))
                .collect(),
            only,
            rows,
        })
    }

    /// The stream of a row. `None` if it is malformed.
    pub fn stream(&mut self, row: usize) -> Option<Arc<Stream>> {
        let only = self.only;
        self.streams.of_row(self.rows.properties[STREAM], row, |item| {
            only.map_or_else(|| stream(item), |keys| resource_with(item, keys))
                .map(Arc::new)
        })
    }

    /// The attributes of a row. `None` if one is malformed.
    pub fn attributes(&mut self, row: usize) -> Option<Vec<Attribute>> {
        let cells = self.rows.cells(row);
        let mut attributes = Vec::with_capacity(cells.len());
        for (attribute, code) in cells {
            let (key, decoded) = &mut self.attributes[*attribute as usize];
            let decode = |item: &[u8]| whole(item, |reader| values::value(reader, 0));
            let value = decoded.get(self.rows.attributes[*attribute as usize].1, *code, decode)?;
            attributes.push(Attribute::new(key.clone(), value));
        }
        Some(attributes)
    }
}
