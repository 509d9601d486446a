//! The filter and columns with which a query reads lines from the store, and the batches in which it receives them.

use std::sync::Arc;

use quorate_attribute::{Filter, Text, ValueRef};

use crate::line::{Label, Line, LineStream};

/// A field that a [`LineFilter`] can test. All values are strings. A test of a missing field fails.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LineField {
    /// The text.
    Text,
    /// A label of the stream.
    Label(Text),
    /// The line's structured metadata of this name. If the line has no metadata of this name, the stream's metadata of
    /// this name is used.
    Metadata(Text),
    /// Every value of a label, or of structured metadata of the line or its stream. A test passes if any of these
    /// values passes. A deletion can't test this field.
    AnyValue,
}

/// A condition that the store evaluates exactly. The store's index speeds up tests for equality, and
/// [`quorate_attribute::Test::Contains`] on the text.
pub type LineFilter = Filter<LineField>;

/// Whether a line passes a filter. This function defines the meaning of a filter, and the store's columns and index
/// must agree with it.
pub fn matches(filter: &LineFilter, line: &Line) -> bool {
    match filter {
        Filter::All(filters) => filters.iter().all(|filter| matches(filter, line)),
        Filter::Any(filters) => filters.iter().any(|filter| matches(filter, line)),
        Filter::Not(filter) => !matches(filter, line),
        Filter::Test(field, test) => {
            let (wanted, lists) = match field {
                LineField::Text => return test.passes(ValueRef::Text(&line.text)),
                LineField::AnyValue => {
                    let lists = [line.stream.labels(), line.stream.metadata(), &line.metadata];
                    let mut pairs = lists.into_iter().flatten();
                    return pairs.any(|(_, value)| test.passes(ValueRef::Text(value)));
                }
                LineField::Label(name) => (name, [line.stream.labels(), &[]]),
                LineField::Metadata(name) => (name, [&line.metadata[..], line.stream.metadata()]),
            };
            let mut pairs = lists.into_iter().flatten();
            let first = pairs.find(|(name, _)| name == wanted);
            first.is_some_and(|(_, value)| test.passes(ValueRef::Text(value)))
        }
    }
}

/// The columns that a query reads besides times and streams.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Needs {
    /// Whether the query reads the texts.
    pub text: bool,
    /// The names of the metadata that the query reads, or `None` for all.
    pub metadata: Option<Vec<Text>>,
}

impl Needs {
    /// All columns.
    pub const ALL: Needs = Needs {
        text: true,
        metadata: None,
    };
}

/// A batch of lines, stored as columns. A column that the query doesn't [need](Needs) is empty.
#[derive(Debug, Default)]
pub struct LineBatch {
    /// The time of each line, in nanoseconds since the Unix epoch. The lines are not sorted.
    pub times_ns: Vec<u64>,
    /// The streams of the lines.
    pub streams: Vec<Arc<LineStream>>,
    /// For each line, the index of its stream in `streams`.
    pub stream_codes: Vec<u32>,
    /// The texts, one after the other.
    pub texts: String,
    /// Where the text of each line ends in `texts`.
    pub text_ends: Vec<usize>,
    /// The distinct pairs in the lines' own metadata.
    pub metadata: Vec<Label>,
    /// The metadata pairs of all lines, line by line, as indexes into `metadata`.
    pub metadata_codes: Vec<u32>,
    /// Where the pairs of each line end in `metadata_codes`.
    pub metadata_ends: Vec<usize>,
}

#[inline]
fn range(ends: &[usize], row: usize) -> std::ops::Range<usize> {
    ends.get(row).map_or(0..0, |end| {
        row.checked_sub(1).map_or(0, |before| ends[before])..*end
    })
}

impl LineBatch {
    /// Returns the text of a line, or an empty text if the texts were not read.
    #[inline]
    pub fn text(&self, row: usize) -> &str {
        &self.texts[range(&self.text_ends, row)]
    }

    /// Returns a line's own metadata, as indexes into [`LineBatch::metadata`].
    #[inline]
    pub fn metadata_of(&self, row: usize) -> &[u32] {
        &self.metadata_codes[range(&self.metadata_ends, row)]
    }
}
