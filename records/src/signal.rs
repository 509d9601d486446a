//! What a signal declares, so that the store can hold its records.

use std::fmt::Display;

use quorate_attribute::{Test, Value, ValueRef};

use crate::error::{Result, StoreError};
use crate::field::{COMMON, Field, FieldLocation, FieldRef, STREAM, VisitField};
use crate::keys::{FieldKeys, Lookup};
use crate::page::unseal;
use crate::streams::walk_stream;

const VERSION: u8 = 1;

/// A kind of record. Every record has a stream, attributes, a start, a duration and a *run key* of 128 bits. A flush
/// puts the records with the same run key next to each other, and the index can look up a run key. Everything that a
/// signal declares is part of the disk and wire formats.
pub struct Signal {
    /// The signal's number in the header of every format.
    pub id: u8,
    /// The name of the records in error messages and other text, such as `spans`.
    pub records: &'static str,
    /// The names of the signal's *properties*, which are numbered from 1. Property 0 is always the [stream](STREAM). A
    /// property is a column in which each record has one *item* of bytes. Equal items are stored once in a table.
    pub properties: &'static [&'static str],
    /// The signal's columns of 64-bit ids.
    pub ids: &'static [IdColumn],
    /// Whether each record has a text, in which the index finds any substring.
    pub has_text: bool,
    /// Whether reads show equal records only once.
    ///
    /// - If so, a deletion clears its tenant's fingerprints, so that the same parts can be sent again.
    /// - If not, a deletion keeps the fingerprints, because a part that is sent again would duplicate those of its
    ///   records that were not deleted.
    pub hides_copies: bool,
    /// The order of the runs in a block. The records within a run are ordered by their start, and then by their
    /// arrival.
    pub order: Order,
    /// The number and the `FieldLocation` of each field, apart from [the fields that every signal has](crate::field).
    pub fields: &'static [(u8, FieldLocation)],
    /// Reads and indexes the items of the signal's properties.
    pub items: &'static dyn Items,
}

/// How a column of ids is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IdColumn {
    /// The ids are random.
    Random,
    /// Each id refers to another record, or is 0 for no reference. The referenced record is usually in the same run,
    /// and is identified by its id in the first id column, which is [`Self::Random`].
    Reference,
}

/// How the runs of a block are sorted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// By the start time of their first record. This suits many short runs.
    Start,
    /// By their key, which suits runs that never end.
    RunKey,
}

/// Interprets the items of a signal's own properties. Filters, the index and listings all read items through this
/// trait, so they agree with each other. Its methods are called for each distinct item of a table, not for each record.
pub trait Items: Sync {
    /// Visits each value of each field in an item. Returns `None` if the item is malformed, and the store then refuses
    /// the item's part.
    fn walk(&self, property: usize, item: &[u8], visit: &mut VisitField<'_>) -> Option<()>;

    /// Returns the first value of the attribute with this key in an item. Unlike `walk`, it doesn't split an array into
    /// its elements. Only properties with attributes need to implement this. The outer `None` means that the item is
    /// malformed.
    #[allow(clippy::option_option)]
    fn attribute(&self, _property: usize, _item: &[u8], _key: &str) -> Option<Option<Value>> {
        Some(None)
    }

    /// Adds the index keys of a value that [`Items::walk`] has visited.
    fn put_keys(&self, field: FieldRef<'_>, value: ValueRef<'_>, keys: &mut Vec<u32>) {
        FieldKeys::of(field).put(value, keys);
    }

    /// Returns a condition on index keys. For every value that passes `test`, the keys that [`Items::put_keys`] adds
    /// satisfy the condition.
    fn lookup(&self, field: FieldRef<'_>, test: &Test) -> Lookup {
        FieldKeys::of(field).lookup(test)
    }
}

impl Signal {
    /// Returns the signal's field with this number, if it has one. `key` is empty unless the field is an attribute.
    pub fn field(&self, number: u8, key: &str) -> Option<Field> {
        let &(_, location) = COMMON
            .iter()
            .chain(self.fields)
            .find(|(other, _)| *other == number)?;
        Some(Field {
            number,
            key: key.into(),
            location,
        })
    }

    /// Visits each value of each field in an item of any property. `None` if the item is malformed.
    pub(crate) fn walk(
        &self,
        property: usize,
        item: &[u8],
        mut visit: impl FnMut(FieldRef<'_>, ValueRef<'_>),
    ) -> Option<()> {
        match property {
            STREAM => walk_stream(item, visit),
            _ => self.items.walk(property, item, &mut visit),
        }
    }

    /// Returns the number of the shape column, which follows the properties. A shape lists the keys of a record's
    /// attributes, as the numbers of their columns.
    pub(crate) fn shape_column(&self) -> usize {
        1 + self.properties.len()
    }

    /// Returns the number of the column with the index and time of each record's entry. That column has no rows in a
    /// part.
    pub(crate) fn arrival_column(&self) -> usize {
        self.shape_column() + 1
    }

    /// Returns the number of the column with the lengths and keys of the runs.
    pub(crate) fn run_column(&self) -> usize {
        self.arrival_column() + 1
    }

    pub(crate) fn id_column(&self, number: usize) -> usize {
        self.run_column() + 1 + number
    }

    /// Returns the number of the column with the starts and the durations.
    pub(crate) fn time_column(&self) -> usize {
        self.id_column(self.ids.len())
    }

    /// Returns the number of the column with the templates of the texts, if the signal has texts.
    pub(crate) fn template_column(&self) -> usize {
        self.time_column() + 1
    }

    /// Returns the number of the column with the variables of the texts. Every column is stored as two pieces. In a
    /// part, the first piece of this column holds the variables. In a row group, the first piece holds the strings, and
    /// the second the variables.
    pub(crate) fn variable_column(&self) -> usize {
        self.template_column() + 1
    }

    /// Returns the number of columns before the attribute columns, which is also the tag of every attribute column.
    pub(crate) fn fixed_columns(&self) -> usize {
        self.time_column() + if self.has_text { 3 } else { 1 }
    }

    /// Whether a column has codes and items.
    pub(crate) fn is_dictionary(&self, column: usize) -> bool {
        column <= self.arrival_column() || column == self.template_column() || column >= self.fixed_columns()
    }

    /// Returns the header of the format with this magic.
    pub(crate) fn header(&self, magic: &[u8; 4]) -> Vec<u8> {
        [magic, &[VERSION, self.id][..]].concat()
    }

    /// Checks the header and the checksum, and returns the bytes between them.
    pub(crate) fn content<'a>(
        &self,
        magic: &[u8; 4],
        bytes: &'a [u8],
        location: impl Display,
    ) -> Result<&'a [u8]> {
        match unseal(bytes).and_then(|content| content.strip_prefix(magic)) {
            Some([VERSION, signal, content @ ..]) if *signal == self.id => Ok(content),
            Some(&[VERSION, signal, ..]) => Err(StoreError::OtherSignal {
                location: location.to_string(),
                signal,
                expected: self.records,
            }),
            Some(&[version, _, ..]) => Err(StoreError::UnknownFormat {
                location: location.to_string(),
                version,
            }),
            _ => Err(StoreError::damaged(location, "its checksum or header is wrong")),
        }
    }
}
