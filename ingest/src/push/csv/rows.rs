//! The rows and cells of CSV. `csv_core` accepts any bytes, so the quotes of each cell are checked here.

use std::ops::Range;

use csv_core::{ReadFieldResult, Reader, ReaderBuilder};

/// The maximum number of columns. Further cells are only counted, and the parameter `format` can't refer to them.
pub(super) const MAX_COLUMNS: usize = 4_096;

/// Holds one row at a time.
pub(super) struct Row {
    reader: Reader,
    pub(super) delimiter: u8,
    /// A buffer with the texts of the cells, followed by unused space.
    texts: Vec<u8>,
    cells: Vec<Range<usize>>,
    /// The number of cells in the row.
    pub(super) width: usize,
    /// The number of cells, not counting empty ones at the end of the row.
    pub(super) filled_width: usize,
    /// Whether a cell lacks its closing quote, or continues after it.
    pub(super) has_wrong_quotes: bool,
    /// Whether a comma between two cells could be a decimal comma in a row with another delimiter, as in `a;1,5`.
    pub(super) may_split_a_number: bool,
}

impl Row {
    pub(super) fn new(delimiter: u8) -> Row {
        Row {
            reader: ReaderBuilder::new().delimiter(delimiter).build(),
            delimiter,
            texts: vec![0; 256],
            cells: Vec::new(),
            width: 0,
            filled_width: 0,
            has_wrong_quotes: false,
            may_split_a_number: false,
        }
    }

    /// Returns the text of a cell, without its quotes and without the blanks around the cell. `index` counts from 0.
    pub(super) fn cell(&self, index: usize) -> &[u8] {
        self.cells
            .get(index)
            .map_or(&[], |cell| &self.texts[cell.clone()])
    }

    /// Reads the row at the start of `rest`, and returns the bytes that follow the row.
    pub(super) fn read<'a>(&mut self, mut rest: &'a [u8]) -> &'a [u8] {
        self.reader.reset();
        self.cells.clear();
        self.width = 0;
        self.filled_width = 0;
        self.has_wrong_quotes = false;
        self.may_split_a_number = false;
        let mut end = 0;
        let mut before = &[][..];
        loop {
            rest = &rest[rest.iter().take_while(|byte| **byte == b' ').count()..];
            let start = end;
            let (written, is_last) = self.read_cell(&mut rest, &mut end);
            let trimmed = written.trim_ascii_end();
            end = end.saturating_sub(written.len() - trimmed.len()).max(start);
            self.has_wrong_quotes |= matches!(trimmed, [b'"', inner @ ..] if !is_closed(inner));
            self.may_split_a_number |= could_be_one_number(before, trimmed);
            before = trimmed;
            self.width += 1;
            if end > start {
                self.filled_width = self.width;
            }
            if self.width <= MAX_COLUMNS {
                self.cells.push(start..end);
            }
            if is_last {
                return rest;
            }
        }
    }

    /// Writes the text of the next cell into `texts` at `end`, and advances `end`. Returns the raw cell, and whether it
    /// ends its row.
    fn read_cell<'a>(&mut self, rest: &mut &'a [u8], end: &mut usize) -> (&'a [u8], bool) {
        let all = *rest;
        loop {
            let (result, read, wrote) = self.reader.read_field(rest, &mut self.texts[*end..]);
            *rest = &rest[read..];
            *end += wrote;
            let taken = all.len() - rest.len();
            match result {
                ReadFieldResult::InputEmpty => {}
                ReadFieldResult::OutputFull => self.texts.resize(self.texts.len() * 2, 0),
                // Unless the body has ended, the last byte that was read is a delimiter or the end of a line, so it is
                // left out of the cell.
                ReadFieldResult::Field { record_end } => return (&all[..taken - read.min(1)], record_end),
                ReadFieldResult::End => return (&[], true),
            }
        }
    }
}

/// Whether the text after an opening quote ends with the closing quote, and all its other quotes are doubled.
fn is_closed(text: &[u8]) -> bool {
    text.strip_suffix(b"\"").is_some_and(|inner| {
        let mut runs = inner.chunk_by(|one, next| one == next);
        runs.all(|run| run[0] != b'"' || run.len() % 2 == 0)
    })
}

fn could_be_one_number(before: &[u8], behind: &[u8]) -> bool {
    let is_other = |byte: &&u8| !byte.is_ascii_digit() && !b"+-.".contains(byte);
    before.last().is_some_and(u8::is_ascii_digit)
        && behind.first().is_some_and(u8::is_ascii_digit)
        && [before.iter().rfind(is_other), behind.iter().find(is_other)]
            .iter()
            .any(|byte| matches!(byte, Some(b';' | b'\t' | b'|')))
}
