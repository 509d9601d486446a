//! A part or a row group. Its columns are read and decoded when they are first asked for.

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use quorate_packing::ints;
use quorate_series::varint::{Reader, unzigzag};

use crate::columns::{Arrival, Column, Piece, decode_list};
use crate::dictionary::Dictionary;
use crate::error::{Result, StoreError};
use crate::files::OpenFile;
use crate::page::{list, unpack, whole};
use crate::signal::{IdColumn, Signal};
use crate::text::{Strings, Templates, Texts, Variables};
use crate::values::small;

/// In a column of references, says that the record has no reference.
pub(crate) const NO_REFERENCE: i64 = 0;
/// In a column of references, says that the referenced id is stored separately. A number above this one encodes the
/// distance to the row that has the referenced id.
pub(crate) const OTHER_REFERENCE: i64 = 1;

enum Origin {
    /// The table is in memory, with all pieces inline in its list of columns. For a part, this holds the arrival that
    /// all rows share.
    Memory(Option<Arrival>),
    /// The table is in a file. The number is the offset of the table's first page of pieces.
    File(Arc<OpenFile>, u64),
}

/// Consecutive rows with one run key.
pub struct Run {
    /// The run key of the rows.
    pub key: u128,
    /// The numbers of the rows.
    pub rows: Range<usize>,
}

/// A part or a row group.
pub struct Table {
    /// The number of rows.
    pub rows: usize,
    pub(crate) signal: &'static Signal,
    origin: Origin,
    columns: Vec<Column>,
    dictionaries: Vec<OnceLock<Dictionary>>,
    runs: OnceLock<Vec<Run>>,
    ids: Vec<OnceLock<Vec<u64>>>,
    starts: OnceLock<Vec<u64>>,
    durations: OnceLock<Vec<u64>>,
    arrivals: OnceLock<Vec<Arrival>>,
    shapes: OnceLock<Vec<Vec<u32>>>,
    templates: OnceLock<Templates>,
    variables: OnceLock<Variables>,
}

fn damaged(origin: &Origin) -> StoreError {
    let problem = "a column is malformed, or its checksum is wrong";
    match origin {
        Origin::Memory(_) => StoreError::damaged("a message with records", problem),
        Origin::File(file, _) => file.damaged(problem),
    }
}

impl Table {
    pub(crate) fn in_memory(
        signal: &'static Signal,
        list: &Bytes,
        arrival: Option<Arrival>,
    ) -> Result<Table> {
        let table = Table::new(signal, Some(list), Origin::Memory(arrival))?;
        // This check limits how much memory a corrupt row count can allocate.
        let code_bytes = table.piece(signal.shape_column(), 0)?.len();
        table.intact((code_bytes >= table.rows).then_some(()))?;
        Ok(table)
    }

    pub(crate) fn in_file(
        signal: &'static Signal,
        file: Arc<OpenFile>,
        offset: u64,
        list_bytes: usize,
    ) -> Result<Table> {
        let list = unpack(file.read(offset, list_bytes)?);
        Table::new(
            signal,
            list.as_ref(),
            Origin::File(file, offset + list_bytes as u64),
        )
    }

    fn new(signal: &'static Signal, list: Option<&Bytes>, origin: Origin) -> Result<Table> {
        let (rows, columns) = list
            .and_then(|list| decode_list(list, signal.fixed_columns()))
            .ok_or_else(|| damaged(&origin))?;
        Ok(Table {
            rows,
            signal,
            origin,
            dictionaries: columns.iter().map(|_| OnceLock::new()).collect(),
            columns,
            runs: OnceLock::new(),
            ids: signal.ids.iter().map(|_| OnceLock::new()).collect(),
            starts: OnceLock::new(),
            durations: OnceLock::new(),
            arrivals: OnceLock::new(),
            shapes: OnceLock::new(),
            templates: OnceLock::new(),
            variables: OnceLock::new(),
        })
    }

    /// Returns the decoded value, or an error that reports this table as damaged if `decoded` is `None`.
    pub fn intact<T>(&self, decoded: Option<T>) -> Result<T> {
        decoded.ok_or_else(|| damaged(&self.origin))
    }

    fn piece(&self, column: usize, which: usize) -> Result<Bytes> {
        match (&self.columns[column].pieces[which], &self.origin) {
            (Piece::Inline(bytes), _) => Ok(bytes.clone()),
            (Piece::Page { offset, length }, Origin::File(file, first)) => {
                self.intact(unpack(file.read(first.saturating_add(*offset), *length)?))
            }
            (Piece::Page { .. }, Origin::Memory(_)) => self.intact(None),
        }
    }

    fn once<'a, T>(
        &self,
        cell: &'a OnceLock<T>,
        decode: impl FnOnce() -> Result<Option<T>>,
    ) -> Result<&'a T> {
        if let Some(decoded) = cell.get() {
            return Ok(decoded);
        }
        let decoded = self.intact(decode()?)?;
        Ok(cell.get_or_init(|| decoded))
    }

    fn numbers(&self, column: usize, which: usize) -> Result<Vec<u64>> {
        let mut numbers = Vec::new();
        let decode =
            |reader: &mut Reader<'_>| ints::decode_column(reader, self.rows, &mut numbers, |n| n as u64);
        self.intact(whole(&self.piece(column, which)?, decode))?;
        Ok(numbers)
    }

    fn decode_dictionary(&self, column: usize) -> Result<Option<Dictionary>> {
        let decoded = Dictionary::decode(&self.piece(column, 0)?, self.piece(column, 1)?);
        Ok(decoded
            .filter(|decoded| column >= self.signal.fixed_columns() || decoded.codes.len() == self.rows))
    }

    fn dictionary(&self, column: usize) -> Result<&Dictionary> {
        self.once(&self.dictionaries[column], || self.decode_dictionary(column))
    }

    pub(crate) fn templates(&self) -> Result<&Templates> {
        assert!(self.signal.has_text, "{} have no text", self.signal.records);
        self.once(&self.templates, || {
            let dictionary = self.decode_dictionary(self.signal.template_column())?;
            let strings = match self.origin {
                Origin::Memory(_) => Strings::default(),
                Origin::File(..) => {
                    self.intact(Strings::decode(&self.piece(self.signal.variable_column(), 0)?))?
                }
            };
            Ok(dictionary.and_then(|dictionary| Templates::new(dictionary, strings)))
        })
    }

    /// The text of each row. The signal must have texts.
    pub fn texts(&self) -> Result<Texts<'_>> {
        let templates = self.templates()?;
        let column = self.signal.variable_column();
        let variables = self.once(&self.variables, || {
            Ok(match self.origin {
                Origin::Memory(_) => Variables::decode_by_row(templates, &self.piece(column, 0)?),
                Origin::File(..) => {
                    Variables::decode_by_column(templates, self.starts()?, &self.piece(column, 1)?)
                }
            })
        })?;
        Ok(Texts { templates, variables })
    }

    /// Returns the column of a property, which has a code for each row.
    pub fn property(&self, property: usize) -> Result<&Dictionary> {
        self.dictionary(property)
    }

    /// The shape of each row.
    pub(crate) fn shape_column(&self) -> Result<&Dictionary> {
        self.dictionary(self.signal.shape_column())
    }

    /// The number of columns of attributes.
    pub(crate) fn attributes(&self) -> usize {
        self.columns.len() - self.signal.fixed_columns()
    }

    pub(crate) fn key(&self, attribute: usize) -> &str {
        str::from_utf8(&self.columns[self.signal.fixed_columns() + attribute].key)
            .expect("the list was checked")
    }

    /// Returns the number of the attribute with this key, or `None` if no row has it.
    pub fn find_attribute(&self, key: &str) -> Option<usize> {
        self.columns[self.signal.fixed_columns()..]
            .iter()
            .position(|column| column.key == key.as_bytes())
    }

    /// Returns the column of an attribute, which has a code for each row whose shape lists the attribute.
    pub(crate) fn attribute(&self, attribute: usize) -> Result<&Dictionary> {
        self.dictionary(self.signal.fixed_columns() + attribute)
    }

    /// Returns the rows that have an attribute, in ascending order. The n-th of these rows has the n-th code in the
    /// attribute's column.
    pub fn rows_with(&self, attribute: usize) -> Result<Vec<usize>> {
        let has: Vec<bool> = self
            .shapes()?
            .iter()
            .map(|shape| shape.contains(&(attribute as u32)))
            .collect();
        let shapes = &self.shape_column()?.codes;
        let rows: Vec<usize> = (0..self.rows).filter(|row| has[shapes[*row] as usize]).collect();
        self.intact((rows.len() == self.attribute(attribute)?.codes.len()).then_some(rows))
    }

    /// Returns the attributes of each shape, after checking that they exist and are distinct.
    pub(crate) fn shapes(&self) -> Result<&Vec<Vec<u32>>> {
        self.once(&self.shapes, || {
            let mut last_shape = vec![usize::MAX; self.attributes()];
            let shapes = self.shape_column()?.items().enumerate().map(|(shape, item)| {
                let attribute = |reader: &mut Reader<'_>| {
                    let attribute = small(reader)?;
                    let last = std::mem::replace(last_shape.get_mut(attribute as usize)?, shape);
                    (last != shape).then_some(attribute)
                };
                whole(item, |reader| list(reader, attribute))
            });
            Ok(shapes.collect())
        })
    }

    /// Returns the runs, which cover all rows and are never empty. Several runs may have the same key.
    pub fn runs(&self) -> Result<&Vec<Run>> {
        self.once(&self.runs, || {
            let lengths = self.piece(self.signal.run_column(), 0)?;
            let ids = self.piece(self.signal.run_column(), 1)?;
            let mut decoded = Vec::new();
            let mut end = 0usize;
            let ids = ids.as_chunks().0;
            self.intact(ints::decode_all(&lengths, ids.len(), &mut decoded).ok())?;
            let runs = ids.iter().zip(decoded).map(|(id, length)| {
                let start = end;
                end = end.checked_add(usize::try_from(length).ok().filter(|length| *length > 0)?)?;
                Some(Run {
                    key: u128::from_be_bytes(*id),
                    rows: start..end,
                })
            });
            let runs: Option<Vec<Run>> = runs.collect();
            Ok(runs.filter(|_| end == self.rows))
        })
    }

    /// The run key of a row.
    pub fn run_key(&self, row: usize) -> Result<u128> {
        let runs = self.runs()?;
        Ok(runs[runs.partition_point(|run| run.rows.end <= row)].key)
    }

    /// The id of each row, in one of the signal's columns of ids.
    pub fn ids(&self, number: usize) -> Result<&Vec<u64>> {
        let column = self.signal.id_column(number);
        self.once(&self.ids[number], || match self.signal.ids[number] {
            IdColumn::Random => {
                let bytes = self.piece(column, 0)?;
                let ids = bytes.as_chunks().0.iter().map(|id| u64::from_be_bytes(*id));
                Ok((bytes.len() == 8 * self.rows).then(|| ids.collect()))
            }
            IdColumn::Reference => self.references(column),
        })
    }

    fn references(&self, column: usize) -> Result<Option<Vec<u64>>> {
        let ids = self.ids(0)?;
        let others = self.piece(column, 1)?;
        let mut others = Reader::new(&others);
        let mut references = self.numbers(column, 0)?;
        let resolved = references
            .iter_mut()
            .enumerate()
            .try_for_each(|(row, reference)| {
                *reference = match *reference as i64 {
                    NO_REFERENCE => 0,
                    OTHER_REFERENCE => u64::from_be_bytes(others.array()?),
                    _ => *ids.get((row as i64).wrapping_sub(unzigzag(*reference - 1)) as usize)?,
                };
                Some(())
            });
        Ok(resolved.map(|()| references))
    }

    /// The start of each row, in nanoseconds since the Unix epoch.
    pub fn starts(&self) -> Result<&Vec<u64>> {
        self.once(&self.starts, || {
            let mut starts = self.numbers(self.signal.time_column(), 0)?;
            let mut first = 0;
            for run in self.runs()? {
                let mut before: u64 = first;
                for start in &mut starts[run.rows.clone()] {
                    before = before.wrapping_add(*start);
                    *start = before;
                }
                first = starts[run.rows.start];
            }
            Ok(Some(starts))
        })
    }

    /// The duration of each row, in nanoseconds.
    pub fn durations(&self) -> Result<&Vec<u64>> {
        self.once(&self.durations, || {
            self.numbers(self.signal.time_column(), 1).map(Some)
        })
    }

    /// Returns the entry that wrote each row.
    pub fn arrivals(&self) -> Result<&Vec<Arrival>> {
        self.once(&self.arrivals, || {
            if let Origin::Memory(Some(arrival)) = self.origin {
                return Ok(Some(vec![arrival; self.rows]));
            }
            let column = self.property(self.signal.arrival_column())?;
            let arrival = |reader: &mut Reader<'_>| {
                let index = reader.varint()?;
                let time_ms = reader.varint_i64()?;
                Some(Arrival { index, time_ms })
            };
            let items: Option<Vec<Arrival>> = column.items().map(|item| whole(item, arrival)).collect();
            Ok(items.map(|items| column.codes.iter().map(|code| items[*code as usize]).collect()))
        })
    }
}
