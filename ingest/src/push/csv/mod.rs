//! Reads CSV, with columns specified as in VictoriaMetrics. Ambiguous input is refused.

mod columns;
mod rows;

use std::collections::HashMap;

use self::columns::Columns;
use self::rows::{MAX_COLUMNS, Row};
use super::Context;
use super::labels::LabelSet;
use super::scan::{number, split_once};
use super::sink::{PushError, Sink};
use crate::DecodeError;
use crate::canonical::shown;

const DELIMITERS: [(&str, u8); 4] = [
    ("comma", b','),
    ("semicolon", b';'),
    ("tab", b'\t'),
    ("pipe", b'|'),
];
const DECIMAL_SIGNS: [(&str, u8); 2] = [("point", b'.'), ("comma", b',')];
/// What programs and people write for a missing value.
const MISSING: [&str; 24] = [
    "n/a",
    "na",
    "n.a.",
    "n.a",
    "<na>",
    "#n/a",
    "#value!",
    "#div/0!",
    "#ref!",
    "#num!",
    "null",
    "(null)",
    "\\n",
    "none",
    "nil",
    "<nil>",
    "undefined",
    "unknown",
    "missing",
    "no data",
    "nodata",
    "nat",
    "–",
    "—",
];

pub(super) fn decode(body: &[u8], sink: &mut Sink<'_>) -> Result<(), DecodeError> {
    let mut table = Table::new(body, &sink.context)?;
    let default_ms = sink.context.given_time_ms()?;
    let line_end = if body.contains(&b'\n') { b'\n' } else { b'\r' };
    let mut rest = body;
    let mut number = 1;
    let mut header = None;
    let mut comment = None;
    while !rest.is_empty() {
        let start = rest;
        let length = memchr::memchr2(b'\n', b'\r', start).unwrap_or(start.len());
        let line = start[..length].trim_ascii();
        rest = start.get(length + 1..).unwrap_or_default();
        let is_hint = number == 1 && announced_delimiter(line).is_some();
        if !line.is_empty() && !is_hint {
            let behind = table.row.read(start);
            let is_comment = line.starts_with(b"#") && table.width.is_none() && !table.is_data();
            if table.row.has_wrong_quotes || is_comment {
                // Only the first line of this row is consumed. If a quote made the row span further lines, these are
                // read again, so they count towards the work limit.
                sink.spend(rest.len().saturating_sub(behind.len()))?;
            } else {
                rest = behind;
            }
            let outcome = if is_comment {
                comment = Some((number, line));
                table.check_comment()
            } else {
                table.check_row().and_then(|()| {
                    if header.is_none() && table.is_header() {
                        header = Some((number, line));
                        sink.decoded.skipped += table.columns.metrics.len() as u64;
                        return table.check_header();
                    }
                    table.put(default_ms, sink)
                })
            };
            sink.settle(outcome, ("line", number, line))?;
        }
        number += memchr::memchr_iter(line_end, &start[..start.len() - rest.len()]).count();
    }
    // Sort by time. Exports often begin with the newest row, and the older rows would then be out of order.
    sink.sort_single_samples();
    match header.or(comment) {
        // If no data follows, report the supposed header as an error. It may be the only data row, with an invalid
        // value.
        Some((number, line)) if !table.has_data => {
            let outcome = Err("it has no number, and no row with values follows".into());
            sink.settle(outcome, ("line", number, line))
        }
        _ => Ok(()),
    }
}

struct Table<'a> {
    columns: Columns<'a>,
    row: Row,
    is_delimiter_given: bool,
    decimal_sign: Option<u8>,
    /// The number of cells in the first row that has all the columns that `format` names.
    width: Option<usize>,
    has_data: bool,
    labels: LabelSet,
    values: Vec<(&'a str, f64)>,
}

impl<'a> Table<'a> {
    fn new(body: &[u8], context: &Context<'a>) -> Result<Table<'a>, DecodeError> {
        let missing =
            "say what the columns are, such as ?format=1:label:city,2:metric:celsius,3:time:rfc3339";
        let format = context.parameter("format");
        let columns = Columns::parse(format.ok_or_else(|| DecodeError::Unreadable(missing.into()))?)?;
        let first_line = body.split(|byte| matches!(byte, b'\n' | b'\r')).next();
        let given = choice(context, "delimiter", &DELIMITERS)?.or(first_line.and_then(announced_delimiter));
        // Use the first delimiter that splits the first row into enough columns. The default is a comma.
        let found_in = |rows: &[u8]| {
            DELIMITERS.iter().find_map(|(_, delimiter)| {
                let mut row = Row::new(*delimiter);
                row.read(rows);
                (row.width >= columns.width.max(2) && !row.has_wrong_quotes).then_some(*delimiter)
            })
        };
        let found = || found_in(behind_comments(body)).or_else(|| found_in(body.trim_ascii_start()));
        Ok(Table {
            row: Row::new(given.or_else(found).unwrap_or(b',')),
            columns,
            is_delimiter_given: given.is_some(),
            decimal_sign: choice(context, "decimal", &DECIMAL_SIGNS)?,
            width: None,
            has_data: false,
            labels: LabelSet::default(),
            values: Vec::new(),
        })
    }

    fn check_row(&mut self) -> Result<(), PushError> {
        let row = &self.row;
        let what = if row.has_wrong_quotes {
            "a cell lacks its closing quote, or goes on behind it"
        } else if row.filled_width == 0 {
            return Ok(());
        } else if row.may_split_a_number && row.delimiter == b',' && !self.is_delimiter_given {
            "its commas may be decimal commas; add delimiter=semicolon&decimal=comma, or delimiter=comma"
        } else if row.width < self.columns.width {
            "it has fewer columns than format names; if another sign separates them, name it in delimiter"
        } else if row.filled_width > *self.width.get_or_insert(row.width) {
            "it has more columns than the first row; put quotes around a cell that has the delimiter"
        } else {
            return Ok(());
        };
        Err(what.into())
    }

    /// Whether the row is data: it has a valid time, if the format has one, and a value or a marker for a missing
    /// value.
    fn is_data(&self) -> bool {
        let cell = |index: &usize| self.row.cell(*index).trim_ascii();
        let mut values = self.columns.metrics.iter().map(|(index, _)| cell(index));
        let time = self.columns.time.as_ref();
        self.row.width >= self.columns.width
            && values.any(|cell| is_missing(cell) || number(cell).is_some() || self.value(cell).is_ok())
            && time.is_none_or(|(index, format)| format.ms(cell(index)).is_ok())
    }

    /// If a comment line looks like a header, checks it with `check_header`, because some programs write their header
    /// as a comment.
    fn check_comment(&self) -> Result<(), PushError> {
        if self.row.width >= self.columns.width && self.is_header() {
            return self.check_header();
        }
        Ok(())
    }

    /// Whether the row is a header. A header comes before all values, and has words where other rows have values and
    /// times.
    fn is_header(&self) -> bool {
        if self.has_data || self.row.filled_width == 0 {
            return false;
        }
        let is_word = |cell: &[u8]| {
            let first = cell.iter().find(|byte| byte.is_ascii_alphanumeric());
            let has_letter = first.map_or(!cell.is_empty(), u8::is_ascii_alphabetic);
            has_letter && number(cell).is_none()
        };
        let mut values = self
            .columns
            .metrics
            .iter()
            .map(|(index, _)| self.row.cell(*index));
        // A marker for a missing value, such as `Na`, counts as a column's name only if `format` gives the column that
        // name.
        let is_name = |(index, name): &(usize, &str)| {
            let cell = self.row.cell(*index);
            is_word(cell) && (!is_missing(cell) || cell.eq_ignore_ascii_case(name.as_bytes()))
        };
        match &self.columns.time {
            Some((index, format)) if is_name(&(*index, "")) => {
                format.ms(self.row.cell(*index)).is_err() && values.any(is_word)
            }
            Some((index, _)) if !self.row.cell(*index).is_empty() => false,
            _ => self.columns.metrics.iter().any(is_name) && values.all(|cell| number(cell).is_none()),
        }
    }

    /// Fails if the header has one of the names in `format`, but in a different column than `format` says. The values
    /// would otherwise be stored under the wrong names.
    fn check_header(&self) -> Result<(), PushError> {
        let indexes: HashMap<_, _> = (0..self.row.width.min(MAX_COLUMNS))
            .map(|index| (self.row.cell(index).to_ascii_lowercase(), index))
            .collect();
        for (index, name) in self.columns.metrics.iter().chain(&self.columns.labels) {
            let name = name.as_bytes();
            if let Some(other) = indexes.get(&name.to_ascii_lowercase())
                && !self.row.cell(*index).eq_ignore_ascii_case(name)
            {
                let name = shown(name);
                let index = index + 1;
                let other = other + 1;
                let what =
                    format!("format has {name} in column {index}, but the header has it in column {other}");
                return Err(DecodeError::Unreadable(what).into());
            }
        }
        Ok(())
    }

    fn put(&mut self, default_ms: i64, sink: &mut Sink<'_>) -> Result<(), PushError> {
        if self.row.filled_width == 0 {
            return Ok(());
        }
        self.values.clear();
        for (index, name) in &self.columns.metrics {
            let cell = self.row.cell(*index).trim_ascii();
            if !cell.is_empty() {
                self.has_data = true;
                self.values.push((name, self.value(cell)?));
            }
        }
        sink.decoded.skipped += (self.columns.metrics.len() - self.values.len()) as u64;
        if self.values.is_empty() {
            return Ok(());
        }
        let timestamp_ms = match &self.columns.time {
            Some((index, format)) => format.ms(self.row.cell(*index).trim_ascii())?,
            None => default_ms,
        };
        self.labels.clear();
        for (index, name) in &self.columns.labels {
            self.labels.push(name, self.row.cell(*index));
        }
        self.values.iter().try_for_each(|(name, value)| {
            sink.series(&[name.as_bytes()], &self.labels)?;
            sink.sample(timestamp_ms, *value)
        })
    }

    fn value(&self, cell: &[u8]) -> Result<f64, &'static str> {
        let value = match (self.decimal_sign, split_once(cell, b',')) {
            (Some(b','), _) if cell.contains(&b'.') => {
                return Err("a value has a point, but decimal=comma; leave out separators of thousands");
            }
            (Some(b','), Some((whole, fraction))) => number(&[whole, b".", fraction].concat()),
            (_, Some(_)) => {
                return Err("a value has a comma; add decimal=comma, or leave out separators of thousands");
            }
            // Refuse a value such as `1.000` if the delimiter is a semicolon, because locales with that delimiter
            // mostly write a thousand that way.
            (None, None) if self.row.delimiter == b';' && may_have_thousands(cell) => {
                return Err("the point in a value may separate thousands; if it doesn't, add decimal=point");
            }
            _ => number(cell),
        };
        value.ok_or("a value is not a number")
    }
}

fn is_missing(cell: &[u8]) -> bool {
    let is_dashes = !cell.is_empty() && cell.iter().all(|byte| b"-?.*_".contains(byte));
    is_dashes
        || MISSING
            .iter()
            .any(|mark| cell.eq_ignore_ascii_case(mark.as_bytes()))
}

fn behind_comments(body: &[u8]) -> &[u8] {
    let mut rest = body.trim_ascii_start();
    while rest.starts_with(b"#") {
        rest = rest[memchr::memchr2(b'\n', b'\r', rest).unwrap_or(rest.len())..].trim_ascii_start();
    }
    rest
}

fn may_have_thousands(cell: &[u8]) -> bool {
    let digits = cell.strip_prefix(b"-").unwrap_or(cell);
    digits.len() <= 7 && matches!(digits, [b'1'..=b'9', .., b'.', _, _, _])
}

/// Returns the delimiter from a first line like `sep=;`, which Excel honours.
fn announced_delimiter(line: &[u8]) -> Option<u8> {
    match line.strip_prefix(b"sep=")? {
        [] => Some(b'\t'),
        [sign] => DELIMITERS
            .iter()
            .map(|(_, known)| *known)
            .find(|known| known == sign),
        _ => None,
    }
}

/// Returns the character that a parameter chooses from `signs`, either by its name or literally.
fn choice(context: &Context<'_>, parameter: &str, signs: &[(&str, u8)]) -> Result<Option<u8>, DecodeError> {
    let Some(given) = context.parameter(parameter) else {
        return Ok(None);
    };
    let found = signs
        .iter()
        .find(|(name, sign)| given == *name || given.as_bytes() == [*sign]);
    found.map(|(_, sign)| Some(*sign)).ok_or_else(|| {
        let names: Vec<_> = signs.iter().map(|(name, _)| *name).collect();
        let names = names.join(", ");
        let found = shown(given.as_bytes());
        DecodeError::Unreadable(format!(
            "expected {parameter} to be one of {names}; found {found}"
        ))
    })
}
