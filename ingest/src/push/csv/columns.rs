//! The parameter `format`, which says what the columns are: `1:label:city,2:metric:celsius,3:time:rfc3339`.

use std::collections::BTreeSet;

use jiff::fmt::strtime::BrokenDownTime;
use jiff::tz::Offset;

use super::rows::MAX_COLUMNS;
use crate::DecodeError;
use crate::canonical::shown;
use crate::push::scan::{integer, ms_of_seconds, number};

const MAX_LAYOUT_BYTES: usize = 100;

/// The pieces of Go's time layouts, each with its `strptime` equivalent. If one piece is a prefix of another, the
/// longer piece comes first.
const LAYOUT_PIECES: [(&str, &str); 28] = [
    ("January", "%B"),
    ("Jan", "%b"),
    ("Monday", "%A"),
    ("Mon", "%a"),
    ("2006", "%Y"),
    ("002", "%j"),
    ("01", "%m"),
    ("02", "%d"),
    ("03", "%I"),
    ("04", "%M"),
    ("05", "%S%.f"),
    ("06", "%y"),
    ("15", "%H"),
    ("_2", "%e"),
    ("PM", "%p"),
    ("pm", "%p"),
    ("-07:00", "%:z"),
    ("-0700", "%z"),
    ("Z07:00", "%:z"),
    ("Z0700", "%z"),
    ("-07", "%:::z"),
    ("Z07", "%:::z"),
    ("1", "%m"),
    ("2", "%d"),
    ("3", "%I"),
    ("4", "%M"),
    ("5", "%S%.f"),
    ("%", "%%"),
];

/// The meaning of the columns, each with its index, counting from 0.
#[derive(Default)]
pub(super) struct Columns<'a> {
    pub(super) metrics: Vec<(usize, &'a str)>,
    pub(super) labels: Vec<(usize, &'a str)>,
    pub(super) time: Option<(usize, TimeFormat)>,
    /// How many cells a row needs.
    pub(super) width: usize,
}

pub(super) enum TimeFormat {
    Seconds,
    /// A Unix time in a unit finer than a millisecond. Holds the number of units per millisecond.
    Finer(i64),
    Rfc3339,
    /// Patterns of `strptime`: one for each way to write the zone.
    Custom(Vec<String>),
}

impl<'a> Columns<'a> {
    pub(super) fn parse(format: &'a str) -> Result<Columns<'a>, DecodeError> {
        let mut columns = Columns::default();
        let mut seen = BTreeSet::new();
        for entry in format.split(',') {
            columns.add(entry.trim(), &mut seen).map_err(|what| {
                DecodeError::Unreadable(format!("format has {}: {what}", shown(entry.as_bytes())))
            })?;
        }
        if columns.metrics.is_empty() {
            let what = "format needs a column with values, such as 2:metric:celsius";
            return Err(DecodeError::Unreadable(what.into()));
        }
        Ok(columns)
    }

    fn add(&mut self, entry: &'a str, seen: &mut BTreeSet<usize>) -> Result<(), &'static str> {
        const EXPECTED: &str = "expected COLUMN:metric:NAME, COLUMN:label:NAME or COLUMN:time:FORMAT";
        let (column, rest) = entry.split_once(':').ok_or(EXPECTED)?;
        let column = column.parse().ok().filter(|at| (1..=MAX_COLUMNS).contains(at));
        let column: usize = column.ok_or("expected a column from 1 to 4096")?;
        if !seen.insert(column) {
            return Err("its column is named twice");
        }
        self.width = self.width.max(column);
        match rest.split_once(':').filter(|(_, name)| !name.is_empty()) {
            Some(("metric", name)) => self.metrics.push((column - 1, name)),
            Some(("label", name)) => self.labels.push((column - 1, name)),
            Some(("time", _)) if self.time.is_some() => return Err("only one column can be the time"),
            Some(("time", name)) => self.time = Some((column - 1, TimeFormat::parse(name)?)),
            _ => return Err(EXPECTED),
        }
        Ok(())
    }
}

impl TimeFormat {
    fn parse(name: &str) -> Result<TimeFormat, &'static str> {
        Ok(match (name, name.strip_prefix("custom:")) {
            ("unix_s", _) => TimeFormat::Seconds,
            ("unix_ms", _) => TimeFormat::Finer(1),
            ("unix_ns", _) => TimeFormat::Finer(1_000_000),
            ("rfc3339", _) => TimeFormat::Rfc3339,
            (_, Some(layout)) if layout.len() > MAX_LAYOUT_BYTES => {
                return Err("a layout has at most 100 bytes");
            }
            (_, Some(layout)) if !layout.contains("06") => {
                return Err("a layout shows how 2006-01-02 15:04:05 -0700 is written, with its year");
            }
            (_, Some(layout)) => TimeFormat::Custom(patterns(layout)),
            _ => return Err("expected the time as unix_s, unix_ms, unix_ns, rfc3339 or custom:LAYOUT"),
        })
    }

    pub(super) fn ms(&self, text: &[u8]) -> Result<i64, &'static str> {
        match self {
            // Refuse exponents, because spreadsheets round long numbers to something like 1.7E+09.
            TimeFormat::Seconds => number(text)
                .filter(|_| !text.iter().any(u8::is_ascii_alphabetic))
                .and_then(ms_of_seconds)
                .ok_or("its time is not seconds since 1970, in digits"),
            TimeFormat::Finer(units) => integer(text)
                .map(|time| time / units)
                .ok_or("its time is not a whole number"),
            TimeFormat::Rfc3339 => std::str::from_utf8(text)
                .ok()
                .and_then(|text| text.parse().ok())
                .map(jiff::Timestamp::as_millisecond)
                .ok_or("its time is not like 2024-05-01T12:00:00Z; other forms need time:custom:LAYOUT"),
            TimeFormat::Custom(patterns) => patterns
                .iter()
                .find_map(|pattern| {
                    let time = BrokenDownTime::parse(pattern, text).ok()?;
                    let offset = time.offset().unwrap_or(Offset::UTC);
                    Some(
                        offset
                            .to_timestamp(time.to_datetime().ok()?)
                            .ok()?
                            .as_millisecond(),
                    )
                })
                .ok_or("its time doesn't fit the layout in format"),
        }
    }
}

fn patterns(layout: &str) -> Vec<String> {
    let in_utc = layout
        .replace("Z07:00", "Z")
        .replace("Z0700", "Z")
        .replace("Z07", "Z");
    // Zone abbreviations other than UTC and GMT are ambiguous, so they are accepted only if the layout also has an
    // offset. Some abbreviations are numeric, like `+03`.
    let zones: &[&str] = if layout.contains("-07") || layout.contains("Z07") {
        &["UTC", "GMT", "%Q", "%:::z"]
    } else {
        &["UTC", "GMT"]
    };
    let mut patterns = Vec::new();
    for layout in [layout, &in_utc] {
        patterns.extend(zones.iter().map(|zone| pattern(layout, zone)));
    }
    patterns.dedup();
    patterns
}

fn pattern(mut layout: &str, zone: &str) -> String {
    let mut pattern = String::new();
    while let Some(next) = layout.chars().next() {
        let (piece, directive) = LAYOUT_PIECES
            .into_iter()
            .chain([("MST", zone)])
            .find(|(piece, _)| layout.starts_with(piece))
            .unwrap_or((&layout[..next.len_utf8()], &layout[..next.len_utf8()]));
        pattern.push_str(directive);
        layout = &layout[piece.len()..];
        // Seconds may always have a fraction, whether the layout shows one or not.
        if directive.ends_with("%.f") && (layout.starts_with(".0") || layout.starts_with(".9")) {
            layout = layout[1..].trim_start_matches(['0', '9']);
        }
    }
    pattern
}
