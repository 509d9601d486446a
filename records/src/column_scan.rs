//! Scans columns. A scan returns the values of some fields in the matching rows, without building records.

use quorate_attribute::{Column, Value, ValueRef, Window, find};
use quorate_sorting::Order as _;

use crate::dictionary::Dictionary;
use crate::error::{Result, StoreError};
use crate::extent::Extent;
use crate::field::{
    Field, FieldLocation, Filter, RESOURCE_ATTRIBUTE, SCOPE_ATTRIBUTE, SERVICE, duration_value, with_digits,
};
use crate::index::lookup_of;
use crate::keys::Lookup;
use crate::page::whole;
use crate::prefetch::MAX_BLOCKS_AT_ONCE;
use crate::reader::Reader;
use crate::scan::Source;
use crate::select::{is_id, selected};
use crate::signal::Signal;
use crate::streams::{resource_with, service_of, stream};
use crate::table::Table;
use crate::values;

/// The placeholder for a dictionary code, where a row has no value or a value hasn't been given a code yet.
const NONE: u32 = u32::MAX;

/// The matching rows of one part or row group. There is at least one. Columns are decoded when they are asked for.
pub struct Matches<'a> {
    /// The part or row group.
    pub table: &'a Table,
    /// The numbers of the rows, in ascending order.
    pub rows: Vec<usize>,
}

/// A callback that takes the matches of one table. An error ends the scan.
pub type VisitMatches<'a> = dyn FnMut(&Matches<'_>) -> Result<()> + 'a;

/// A scan whose sources have been determined.
pub struct Scan<'a> {
    /// The parts and row groups whose range of start times overlaps the window, oldest first.
    pub sources: Vec<Source>,
    /// The indexes of the sources that may match, in ascending order of their earliest start time.
    matching: Vec<usize>,
    reader: &'a Reader,
    filter: &'a Filter,
    window: Window,
}

impl Reader {
    /// Prepares a scan of the records that start in the window and match.
    pub fn scan<'a>(&'a self, filter: &'a Filter, window: Window) -> Result<Scan<'a>> {
        let (sources, mut matching) = self.sources_in(filter, window)?;
        matching.order_by_key(|source_index| sources[*source_index].extent().start_ns.min);
        Ok(Scan {
            sources,
            matching,
            reader: self,
            filter,
            window,
        })
    }

    /// Returns the parts and row groups whose range of start times overlaps the window, oldest first, and the indexes
    /// of those that may match.
    fn sources_in(&self, filter: &Filter, window: Window) -> Result<(Vec<Source>, Vec<usize>)> {
        let scanner = &self.scanner;
        let mut sources = Vec::new();
        let mut matching = Vec::new();
        let tenant = &self.tenant;
        let lookup = lookup_of(scanner.signal, filter);
        let blocks = scanner
            .holdings(tenant)
            .filter(|(_, holding)| holding.may_start_in(window));
        let blocks = Vec::from_iter(blocks.map(|(number, _)| number));
        let (archived, local) =
            blocks.split_at(blocks.partition_point(|number| scanner.view.is_archived(*number)));
        for numbers in archived.chunks(MAX_BLOCKS_AT_ONCE).chain(local.chunks(1)) {
            StoreError::unless(&|| self.must_stop(size_of_val(&sources[..])))?;
            let indexed = scanner.sources_with(numbers, tenant, &lookup, |extent| {
                extent.may_match(filter, window)
            })?;
            let mut indexed = indexed.iter().map(Source::position).peekable();
            let is_in_window = |extent: &Extent| extent.start_ns.overlaps(window);
            for source in scanner.sources_with(numbers, tenant, &Lookup::All(Vec::new()), is_in_window)? {
                matching.extend(indexed.next_if_eq(&source.position()).map(|_| sources.len()));
                sources.push(source);
            }
        }
        for part in scanner.parts(&self.tenant) {
            if part.extent.start_ns.overlaps(window) {
                StoreError::unless(&|| self.must_stop(size_of_val(&sources[..])))?;
                let may_match = part.extent.may_match(filter, window) && part.may_have(&lookup)?;
                matching.extend(may_match.then_some(sources.len()));
                sources.push(Source::Part(part.clone()));
            }
        }
        Ok((sources, matching))
    }
}

impl Scan<'_> {
    /// Visits each matching record once. The tables are visited in ascending order of their earliest start time.
    pub fn run(&self, visit: &mut VisitMatches<'_>) -> Result<()> {
        self.run_narrowed(&mut |_, _| Ok(size_of_val(&self.sources[..])), visit)
    }

    /// Like [`Scan::run`], but `narrow` gets the index of each source with matches and may deselect rows of it.
    /// `narrow` returns how many bytes of memory it holds.
    pub fn run_narrowed(
        &self,
        narrow: &mut dyn FnMut(usize, &mut [bool]) -> Result<usize>,
        visit: &mut VisitMatches<'_>,
    ) -> Result<()> {
        let scanner = &self.reader.scanner;
        let mut held_bytes = size_of_val(&self.sources[..]);
        for (done, &source_index) in self.matching.iter().enumerate() {
            StoreError::unless(&|| self.reader.must_stop(held_bytes))?;
            scanner.read_ahead(
                self.matching[done..]
                    .iter()
                    .map(|source_index| &self.sources[*source_index]),
            )?;
            let Some((table, mut selection)) =
                scanner.select(&self.sources[source_index], self.filter, self.window)?
            else {
                continue;
            };
            held_bytes = narrow(source_index, &mut selection)?;
            let rows: Vec<usize> = selected(&selection).collect();
            if !rows.is_empty() {
                visit(&Matches { table: &table, rows })?;
            }
        }
        Ok(())
    }
}

impl Matches<'_> {
    /// Returns the start of each matching row.
    pub fn starts_ns(&self) -> Result<Vec<u64>> {
        self.table.starts().map(|starts| self.of_rows(starts))
    }

    /// Returns the duration of each matching row.
    pub fn durations_ns(&self) -> Result<Vec<u64>> {
        self.table.durations().map(|durations| self.of_rows(durations))
    }

    fn of_rows(&self, numbers: &[u64]) -> Vec<u64> {
        self.rows.iter().map(|row| numbers[*row]).collect()
    }

    /// Returns the first value of a field in each matching row.
    pub fn column(&self, field: &Field) -> Result<Column> {
        let Matches { table, rows } = self;
        let each = |value: &dyn Fn(usize) -> Result<Option<Value>>| {
            Ok(Column {
                values: rows.iter().map(|row| value(*row)).collect::<Result<_>>()?,
                codes: (0..rows.len() as u32).collect(),
            })
        };
        match field.location {
            FieldLocation::Property(property) => {
                let items = table.property(property)?;
                let codes = rows.iter().map(|row| items.codes[*row]);
                table.intact(of_items(items, codes, |item| {
                    first_value(table.signal, property, item, field)
                }))
            }
            FieldLocation::Attribute => {
                let Some(attribute) = table.find_attribute(&field.key) else {
                    let values = vec![None];
                    let codes = vec![0; rows.len()];
                    return Ok(Column { values, codes });
                };
                let items = table.attribute(attribute)?;
                let mut codes = vec![NONE; table.rows];
                for (row, code) in table.rows_with(attribute)?.into_iter().zip(&items.codes) {
                    codes[row] = *code;
                }
                let decode = |item: &[u8]| whole(item, |reader| values::value(reader, 0)).map(Some);
                table.intact(of_items(items, rows.iter().map(|row| codes[*row]), decode))
            }
            FieldLocation::AnyAttribute => unreachable!("only filters have this field"),
            FieldLocation::Duration => each(&|row| Ok(owned(duration_value(table.durations()?[row])))),
            FieldLocation::Text => each(&|row| Ok(Some(table.texts()?.get(row, &mut Vec::new()).into()))),
            FieldLocation::RunKey => each(&|row| Ok(with_digits(&table.run_key(row)?.to_be_bytes(), owned))),
            FieldLocation::Id(number) => {
                let ids = table.ids(number)?;
                let has = is_id(table, number);
                each(&|row| Ok(with_digits(&ids[row].to_be_bytes(), owned).filter(|_| has(ids[row]))))
            }
        }
    }
}

/// Builds a column, decoding each item that a row uses only once. Returns `None` if an item is malformed.
fn of_items(
    items: &Dictionary,
    rows: impl ExactSizeIterator<Item = u32>,
    decode: impl Fn(&[u8]) -> Option<Option<Value>>,
) -> Option<Column> {
    let mut values = Vec::new();
    let mut codes = Vec::with_capacity(rows.len());
    let mut known = vec![NONE; items.distinct() + 1];
    for item in rows {
        let code = &mut known[(item as usize).min(items.distinct())];
        if *code == NONE {
            *code = values.len() as u32;
            values.push(if item == NONE {
                None
            } else {
                decode(items.get(item))?
            });
        }
        codes.push(*code);
    }
    Some(Column { values, codes })
}

fn owned(value: ValueRef<'_>) -> Option<Value> {
    match value {
        ValueRef::Text(text) => Some(text.into()),
        ValueRef::Int(number) => Some(number.into()),
        ValueRef::Bool(value) => Some(Value::Bool(value)),
        ValueRef::Float(number) => Some(Value::Float(number)),
        ValueRef::Other => None,
    }
}

/// Returns the first value of a field in an item of a property. The outer `None` means that the item is malformed, and
/// the inner `None` that the field has no value.
#[allow(clippy::option_option)]
fn first_value(signal: &Signal, property: usize, item: &[u8], field: &Field) -> Option<Option<Value>> {
    let key = &*field.key;
    let mut first = None;
    match field.number {
        SERVICE => Some(Some(service_of(item)?.into())),
        RESOURCE_ATTRIBUTE => Some(find(&resource_with(item, &[key])?.resource, key).cloned()),
        SCOPE_ATTRIBUTE => Some(find(&stream(item)?.scope_attributes, key).cloned()),
        number if number > SCOPE_ATTRIBUTE => signal.items.attribute(property, item, key),
        number => {
            signal.walk(property, item, |field, value| {
                if first.is_none() && field.number == number {
                    first = owned(value);
                }
            })?;
            Some(first)
        }
    }
}
