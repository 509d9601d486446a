//! Builds a table from records, or from the rows of other tables.

use std::sync::Arc;

use hashbrown::HashMap;
use quorate_attribute::{Attribute, Stream};
use quorate_packing::ints::IntsEncoder;
use quorate_series::varint::{put_i64, put_u64, zigzag};

use crate::columns::{Arrival, Encoded};
use crate::dictionary::{DictionaryBuilder, Interner};
use crate::error::Result;
use crate::field::STREAM;
use crate::rows::{Numbers, Rows};
use crate::signal::{IdColumn, Signal};
use crate::streams::put_stream;
use crate::table::{NO_REFERENCE, OTHER_REFERENCE, Table};
use crate::text::{GroupTexts, Texts, encode_by_row, split};
use crate::values;

/// The approximate number of bytes that the run key, start, duration and ids of a row take.
const ROW_BYTES: usize = 24;
/// The approximate memory of a decoded column, not counting its content.
const COLUMN_BYTES: usize = 256;
/// In a run of at most this many rows, references are resolved without a hash table.
const SHORT_RUN: usize = 32;

/// A table from which rows are copied into a builder, together with a cache of the codes that the table's items have in
/// that builder. With this cache, each item is hashed only once, instead of once per row.
pub(crate) struct CopySource<'a> {
    rows: Rows<'a>,
    /// Where the items of each property, and then of each attribute, begin in `codes`.
    firsts: Vec<usize>,
    codes: Vec<Option<u32>>,
    /// The builder's column for each attribute.
    columns: Vec<Option<u32>>,
    /// The builder's code for each of the table's shapes. A shape is the list of attribute columns that a row has.
    shapes: Vec<Option<u32>>,
    /// The table's texts, and the builder's code for each template.
    texts: Option<(Texts<'a>, Vec<Option<u32>>)>,
    /// The arrival of the last copied row, and its code in the builder.
    arrival: (Arrival, Option<u32>),
}

impl<'a> CopySource<'a> {
    pub(crate) fn of(table: &'a Table) -> Result<CopySource<'a>> {
        let rows = Rows::of(table)?;
        let mut items = 0;
        let attributes = rows.attributes.iter().map(|(_, column)| column);
        let firsts = rows.properties.iter().chain(attributes).map(|column| {
            items += column.distinct();
            items - column.distinct()
        });
        Ok(CopySource {
            firsts: firsts.collect(),
            codes: vec![None; items],
            columns: vec![None; rows.attributes.len()],
            shapes: vec![None; table.shapes()?.len()],
            texts: rows
                .texts()?
                .map(|texts| (texts, vec![None; texts.templates.dictionary.distinct()])),
            arrival: Default::default(),
            rows,
        })
    }

    /// Forgets all codes, so that rows can be copied to another builder.
    pub(crate) fn forget(&mut self) {
        // Every row has an arrival. So if the arrival has no code, no row was copied and there is nothing to clear.
        if self.arrival.1.take().is_some() {
            self.codes.fill(None);
            self.columns.fill(None);
            self.shapes.fill(None);
            self.texts.iter_mut().for_each(|(_, codes)| codes.fill(None));
        }
    }
}

/// Encodes a row's shape, which is the list of its attribute columns, into `item`. Leaves `columns` empty.
fn put_shape<'a>(item: &'a mut Vec<u8>, columns: &mut Vec<u32>) -> &'a [u8] {
    item.clear();
    put_u64(item, columns.len() as u64);
    columns.drain(..).for_each(|column| put_u64(item, column.into()));
    item
}

/// Builds a table row by row. Before a row is ended, it must be given its stream, an item for every other property, and
/// a text if the signal has texts.
pub struct TableBuilder {
    pub(crate) signal: &'static Signal,
    numbers: Vec<Numbers>,
    ids: Vec<Vec<u64>>,
    /// The columns of the properties, followed by the column of shapes and the column of arrivals.
    properties: Vec<DictionaryBuilder>,
    templates: DictionaryBuilder,
    variables: Vec<u64>,
    keys: Interner,
    /// The column of each attribute, with the last row that has the attribute.
    attributes: Vec<(DictionaryBuilder, usize)>,
    shape: Vec<u32>,
    item: Vec<u8>,
    /// The buffer for the text of a copied row.
    text: Vec<u8>,
    last_stream: Option<(Arc<Stream>, Vec<u8>)>,
    /// The approximate size of the table without compression.
    pub(crate) bytes: usize,
}

impl TableBuilder {
    /// A table without rows.
    pub fn new(signal: &'static Signal) -> TableBuilder {
        TableBuilder {
            signal,
            numbers: Vec::new(),
            ids: vec![Vec::new(); signal.ids.len()],
            properties: (0..=signal.arrival_column())
                .map(|_| DictionaryBuilder::default())
                .collect(),
            templates: DictionaryBuilder::default(),
            variables: Vec::new(),
            keys: Interner::default(),
            attributes: Vec::new(),
            shape: Vec::new(),
            item: Vec::new(),
            text: Vec::new(),
            last_stream: None,
            bytes: 0,
        }
    }

    pub(crate) fn rows(&self) -> usize {
        self.numbers.len()
    }

    /// Gives the next row its stream.
    pub fn push_stream(&mut self, stream: &Arc<Stream>) {
        let last = self
            .last_stream
            .take()
            .filter(|(last, _)| Arc::ptr_eq(last, stream));
        let last = last.unwrap_or_else(|| {
            let mut item = Vec::with_capacity(512);
            put_stream(&mut item, stream);
            (stream.clone(), item)
        });
        self.bytes += self.properties[STREAM].push(&last.1);
        self.last_stream = Some(last);
    }

    /// Adds attributes to the next row.
    pub fn push_attributes(&mut self, attributes: &[Attribute]) {
        let mut item = std::mem::take(&mut self.item);
        for attribute in attributes {
            item.clear();
            values::put_last_value(&mut item, &attribute.value);
            let column = self.column_of(&attribute.key);
            self.push_attribute(column, &item);
        }
        self.item = item;
    }

    /// Adds an attribute with a string value to the next row.
    pub fn push_text_attribute(&mut self, key: &str, text: &str) {
        let mut item = std::mem::take(&mut self.item);
        let column = self.column_of(key);
        item.clear();
        values::put_last_text(&mut item, text);
        self.push_attribute(column, &item);
        self.item = item;
    }

    /// Gives the next row its text.
    pub fn push_text(&mut self, text: &str) {
        let before = self.variables.len();
        self.item.clear();
        split(text, &mut self.item, &mut self.variables);
        self.bytes += self.templates.push(&self.item) + size_of_val(&self.variables[before..]);
    }

    /// Copies a row. If rows of `source` were copied to another builder before, `source` must first
    /// [forget](CopySource::forget) their codes.
    pub(crate) fn push_row(&mut self, source: &mut CopySource<'_>, row: usize) {
        let CopySource {
            rows,
            firsts,
            codes,
            columns,
            shapes,
            texts,
            arrival,
        } = source;
        for ((to, from), first) in self.properties.iter_mut().zip(&rows.properties).zip(&*firsts) {
            let code = from.codes[row];
            self.bytes += to.push_copy(&mut codes[first + code as usize], || from.get(code));
        }
        if arrival.0 != rows.arrivals[row] {
            *arrival = (rows.arrivals[row], None);
        }
        self.bytes += self.properties[self.signal.arrival_column()].push_copy(&mut arrival.1, || {
            self.item.clear();
            put_u64(&mut self.item, arrival.0.index);
            put_i64(&mut self.item, arrival.0.time_ms);
            &self.item
        });
        for &(attribute, code) in rows.cells(row) {
            let (key, from) = rows.attributes[attribute as usize];
            let column = *columns[attribute as usize].get_or_insert_with(|| self.column_of(key));
            let known = &mut codes[firsts[rows.properties.len() + attribute as usize] + code as usize];
            self.bytes += self.attributes[column as usize]
                .0
                .push_copy(known, || from.get(code));
        }
        if let Some((texts, codes)) = texts {
            self.copy_text(*texts, codes, row);
        }
        let known = &mut shapes[rows.shapes[row] as usize];
        self.bytes += self.properties[self.signal.shape_column()].push_copy(known, || {
            let cells = rows.cells(row).iter();
            self.shape
                .extend(cells.filter_map(|(attribute, _)| columns[*attribute as usize]));
            put_shape(&mut self.item, &mut self.shape)
        });
        self.push_numbers(rows.numbers(row), rows.ids.iter().map(|ids| ids[row]));
    }

    /// Copies the text of a row. `codes` caches the builder's code for each template of `texts`.
    fn copy_text(&mut self, texts: Texts<'_>, codes: &mut [Option<u32>], row: usize) {
        let from = &texts.templates.dictionary;
        let code = from.codes[row];
        if texts.templates.has_strings(code) {
            // Each row group decides for itself which field values it stores as strings, so rebuild the original text
            // instead of copying the template.
            let mut buffer = std::mem::take(&mut self.text);
            self.push_text(texts.get(row, &mut buffer));
            self.text = buffer;
            return;
        }
        let variables = texts.variables.of_row(row);
        self.bytes += self
            .templates
            .push_copy(&mut codes[code as usize], || from.get(code));
        self.bytes += size_of_val(variables);
        self.variables.extend_from_slice(variables);
    }

    /// Sets a property of the next row to the item that `put` writes.
    pub fn push_property(&mut self, property: usize, put: impl FnOnce(&mut Vec<u8>)) {
        self.item.clear();
        put(&mut self.item);
        self.bytes += self.properties[property].push(&self.item);
    }

    fn column_of(&mut self, key: &str) -> u32 {
        let attribute = self.keys.intern(key.as_bytes());
        if attribute as usize == self.attributes.len() {
            self.attributes.push((DictionaryBuilder::default(), usize::MAX));
            self.bytes += COLUMN_BYTES + key.len();
        }
        attribute
    }

    #[inline]
    fn push_attribute(&mut self, attribute: u32, item: &[u8]) {
        let (column, last_row) = &mut self.attributes[attribute as usize];
        // If a row has a key more than once, store only the first value here, because filters see only that value.
        if std::mem::replace(last_row, self.numbers.len()) != self.numbers.len() {
            self.bytes += column.push(item);
            self.shape.push(attribute);
        }
    }

    /// Ends a row. `ids` has one value for each of the signal's id columns.
    pub fn end_row(&mut self, numbers: Numbers, ids: impl IntoIterator<Item = u64>) {
        let shape = put_shape(&mut self.item, &mut self.shape);
        self.bytes += self.properties[self.signal.shape_column()].push(shape);
        self.push_numbers(numbers, ids);
    }

    fn push_numbers(&mut self, numbers: Numbers, ids: impl IntoIterator<Item = u64>) {
        self.numbers.push(numbers);
        self.ids
            .iter_mut()
            .zip(ids)
            .for_each(|(column, id)| column.push(id));
        self.bytes += ROW_BYTES;
    }

    fn runs(&self) -> impl Iterator<Item = &[Numbers]> {
        self.numbers.chunk_by(|one, next| one.run_key == next.run_key)
    }

    /// Encodes the table for a part or a message.
    pub(crate) fn finish(self) -> Encoded {
        let texts = || {
            [
                self.templates.finish(&mut IntsEncoder::new()),
                [encode_by_row(&self.variables), Vec::new()],
            ]
        };
        self.encode(self.signal.has_text.then(texts))
    }

    /// Encodes the table for a row group, in which the variables are stored by column.
    pub(crate) fn finish_row_group(mut self, may_have_strings: bool) -> (Encoded, Option<GroupTexts>) {
        if !self.signal.has_text {
            return (self.encode(None), None);
        }
        let variables = std::mem::take(&mut self.variables);
        let times_ns = Vec::from_iter(self.numbers.iter().map(|row| row.start_ns));
        let templates = std::mem::take(&mut self.templates);
        let texts = GroupTexts::new(templates, variables, &times_ns, may_have_strings);
        (self.encode(Some(texts.pieces())), Some(texts))
    }

    /// Encodes all columns. `texts` has the pieces of the templates and of the variables.
    fn encode(&self, texts: Option<[[Vec<u8>; 2]; 2]>) -> Encoded {
        let mut encoder = IntsEncoder::new();
        let properties = self
            .properties
            .iter()
            .map(|column| (Vec::new(), column.finish(&mut encoder)));
        let mut columns: Vec<_> = properties.collect();
        let mut ints = |values: Vec<i64>| {
            let mut out = Vec::new();
            encoder.encode(&values, &mut out);
            out
        };
        let lengths = ints(self.runs().map(|run| run.len() as i64).collect());
        let run_keys = self.runs().flat_map(|run| run[0].run_key.to_be_bytes());
        columns.push((Vec::new(), [lengths, run_keys.collect()]));
        for (column, ids) in self.signal.ids.iter().zip(&self.ids) {
            let pieces = match column {
                IdColumn::Random => [ids.iter().flat_map(|id| id.to_be_bytes()).collect(), Vec::new()],
                IdColumn::Reference => {
                    let (numbers, others) = self.references(ids);
                    [ints(numbers), others]
                }
            };
            columns.push((Vec::new(), pieces));
        }
        let durations = ints(self.numbers.iter().map(|row| row.duration_ns as i64).collect());
        columns.push((Vec::new(), [ints(self.start_differences()), durations]));
        columns.extend(texts.into_iter().flatten().map(|pieces| (Vec::new(), pieces)));
        for (attribute, (column, _)) in self.attributes.iter().enumerate() {
            columns.push((
                self.keys.get(attribute as u32).to_vec(),
                column.finish(&mut encoder),
            ));
        }
        Encoded {
            rows: self.rows(),
            fixed: self.signal.fixed_columns(),
            columns,
        }
    }

    /// Returns the start times as differences. The first row of a run is relative to the first row of the previous run.
    /// Every other row is relative to the row before it. In a row group whose runs are in `Order::Start`, no difference
    /// is negative.
    fn start_differences(&self) -> Vec<i64> {
        let mut differences = Vec::with_capacity(self.rows());
        let mut first = 0;
        for run in self.runs() {
            let mut before = std::mem::replace(&mut first, run[0].start_ns);
            for row in run {
                differences.push(row.start_ns.wrapping_sub(before) as i64);
                before = row.start_ns;
            }
        }
        differences
    }

    /// Encodes a column of references to ids, such as the ids of parent spans. Returns two things:
    ///
    /// - a number for each row, which gives the distance to the referenced row in the same run, or is `NO_REFERENCE` or
    ///   `OTHER_REFERENCE`;
    /// - the bytes of the ids that `OTHER_REFERENCE` stands for, which no other row of the same run has.
    fn references(&self, references: &[u64]) -> (Vec<i64>, Vec<u8>) {
        let mut numbers = Vec::with_capacity(self.rows());
        let mut others = Vec::new();
        for run in self.runs() {
            let rows = numbers.len()..numbers.len() + run.len();
            let ids = || self.ids[0][rows.clone()].iter().copied();
            let row_by_id: Option<HashMap<u64, usize>> =
                (run.len() > SHORT_RUN).then(|| ids().zip(0..).collect());
            for (own_row, reference) in references[rows.clone()].iter().enumerate() {
                let target = match &row_by_id {
                    Some(row_by_id) => row_by_id.get(reference).copied(),
                    None => ids().position(|id| id == *reference),
                };
                numbers.push(match target {
                    _ if *reference == 0 => NO_REFERENCE,
                    Some(target) if target != own_row => 1 + zigzag(own_row as i64 - target as i64) as i64,
                    _ => {
                        others.extend(reference.to_be_bytes());
                        OTHER_REFERENCE
                    }
                });
            }
        }
        (numbers, others)
    }
}
