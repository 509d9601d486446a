//! Finds the level of a line, with the same result as Loki 3.4.

use std::sync::LazyLock;

use memchr::memmem::Finder;
use quorate_line::logfmt::Pairs;
use quorate_line::{Label, quoted};

use self::Level::*;

/// The names of labels and fields that have a level. The first that a line has counts.
const NAMES: [&str; 9] = [
    "level", "LEVEL", "Level", "Severity", "severity", "SEVERITY", "lvl", "LVL", "Lvl",
];
/// The structured metadata that has OTLP's number of the level.
pub(super) const SEVERITY_NUMBER: &str = "severity_number";

#[derive(Clone, Copy)]
pub(super) enum Level {
    Trace,
    Debug,
    Info,
    Warn,
    Error,
    Critical,
    Fatal,
    Unknown,
}

/// The values of `detected_level`, in the order of [`Level`].
pub(super) const LEVELS: [&str; 8] = [
    "trace", "debug", "info", "warn", "error", "critical", "fatal", "unknown",
];

/// The values of a field in the text, in any case.
const VALUES: [(&str, Level); 13] = [
    ("info", Info),
    ("debug", Debug),
    ("warn", Warn),
    ("error", Error),
    ("warning", Warn),
    ("trace", Trace),
    ("fatal", Fatal),
    ("critical", Critical),
    ("inf", Info),
    ("dbg", Debug),
    ("wrn", Warn),
    ("err", Error),
    ("trc", Trace),
];

/// What is searched anywhere in a text without such a field, in lower and in upper case. The first of this list wins.
static WORDS: LazyLock<Vec<(Finder<'static>, Level)>> = LazyLock::new(|| {
    let words = [
        ("info", Info),
        ("err:", Error),
        ("error", Error),
        ("warn:", Warn),
        ("warning", Warn),
        ("critical:", Critical),
        ("debug:", Debug),
    ];
    let in_both_cases = |(word, level): (&str, Level)| {
        [word, &word.to_uppercase()].map(|word| (Finder::new(word).into_owned(), level))
    };
    words.into_iter().flat_map(in_both_cases).collect()
});

#[inline]
fn rank(name: &[u8]) -> Option<usize> {
    NAMES.iter().position(|known| known.as_bytes() == name)
}

/// The field whose value is the level, whatever that value is.
#[inline]
pub(super) fn named<'a>(fields: impl IntoIterator<Item = &'a Label>) -> Option<&'a Label> {
    let ranked = fields
        .into_iter()
        .filter_map(|field| Some((rank(field.0.as_bytes())?, field)));
    ranked.min_by_key(|(rank, _)| *rank).map(|(_, field)| field)
}

/// The field that has the number of the level.
#[inline]
pub(super) fn numbered<'a>(fields: impl IntoIterator<Item = &'a Label>) -> Option<&'a Label> {
    fields.into_iter().find(|(name, _)| **name == *SEVERITY_NUMBER)
}

pub(super) fn of_number(severity_number: &str) -> Level {
    match severity_number.parse::<i64>() {
        Ok(0 | 25..) => Unknown,
        Ok(..=4) => Trace,
        Ok(5..=8) => Debug,
        Ok(9..=12) | Err(_) => Info,
        Ok(13..=16) => Warn,
        Ok(17..=20) => Error,
        Ok(21..=24) => Fatal,
    }
}

/// The level that a document's field names in any case. Beside the values of Loki, it knows those of syslog, .NET and Java,
/// and the numbers of pino and Bunyan.
pub(super) fn of_name(name: &[u8]) -> Option<Level> {
    const MORE: [(&str, Level); 15] = [
        ("verbose", Trace),
        ("notice", Info),
        ("information", Info),
        ("informational", Info),
        ("severe", Error),
        ("crit", Critical),
        ("alert", Critical),
        ("emerg", Fatal),
        ("panic", Fatal),
        ("10", Trace),
        ("20", Debug),
        ("30", Info),
        ("40", Warn),
        ("50", Error),
        ("60", Fatal),
    ];
    let mut known = VALUES.iter().chain(&MORE);
    let found = known.find(|(known, _)| name.eq_ignore_ascii_case(known.as_bytes()));
    found.map(|(_, level)| *level)
}

pub(super) fn of_text(text: &str) -> Level {
    let mut best = Best::default();
    match text.trim().as_bytes() {
        [b'{', fields @ .., b'}'] => in_json(fields, &mut best),
        _ if memchr::memchr(b'=', text.as_bytes()).is_some() => in_logfmt(text, &mut best),
        _ => None,
    };
    if let Some((_, Some(level))) = best.0 {
        return level;
    }
    let possible = possible_levels(text.as_bytes());
    let mut words = WORDS
        .iter()
        .filter(|(_, level)| possible >> *level as u8 & 1 == 1);
    let found = words.find(|(word, _)| word.find(text.as_bytes()).is_some());
    found.map_or(Unknown, |(_, level)| *level)
}

/// A bit for each level whose [`WORDS`] begin with three letters that the text has. One pass, which the compiler
/// vectorizes, is faster than a search for each word.
fn possible_levels(text: &[u8]) -> u8 {
    let [second, third] = [1, 2].map(|start| text.get(start..).unwrap_or_default());
    text.iter()
        .zip(second)
        .zip(third)
        .fold(0, |levels, ((first, second), third)| {
            let bit = |start: &[u8; 3], level: Level| {
                let matches =
                    (first | 0x20 == start[0]) & (second | 0x20 == start[1]) & (third | 0x20 == start[2]);
                u8::from(matches) << level as u8
            };
            levels
                | bit(b"inf", Info)
                | bit(b"err", Error)
                | bit(b"war", Warn)
                | bit(b"cri", Critical)
                | bit(b"deb", Debug)
        })
}

/// The rank of the best name so far, and the level that its first value names.
#[derive(Default)]
struct Best(Option<(usize, Option<Level>)>);

impl Best {
    /// Returns `None` if no better name can follow.
    fn offer(&mut self, rank: usize, value: &[u8]) -> Option<()> {
        if self.0.is_none_or(|(best, _)| rank < best) {
            let known = VALUES
                .iter()
                .find(|(known, _)| known.as_bytes().eq_ignore_ascii_case(value));
            self.0 = Some((rank, known.map(|(_, level)| *level)));
        }
        (rank > 0).then_some(())
    }
}

/// Offers the fields of the outermost object. Like Loki, it doesn't check that the text is valid.
fn in_json(mut rest: &[u8], best: &mut Best) -> Option<()> {
    let mut depth = 0_usize;
    loop {
        let byte;
        (byte, rest) = rest.split_first()?;
        match byte {
            b'"' => {
                let name;
                (name, rest) = quoted::split(rest, b'"')?;
                if let (0, [b':', value @ ..]) = (depth, rest.trim_ascii_start()) {
                    rest = value.trim_ascii_start();
                    match (rank(name), rest) {
                        (Some(rank), [b'"', value @ ..]) => {
                            best.offer(rank, quoted::split(value, b'"')?.0)?
                        }
                        (Some(rank), _) => best.offer(rank, b"")?,
                        (None, _) => {}
                    }
                }
            }
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth = depth.checked_sub(1)?,
            b':' if depth == 0 => return None,
            _ => {}
        }
    }
}

/// Offers the fields before the first syntax error. Names are in any case.
fn in_logfmt(text: &str, best: &mut Best) -> Option<()> {
    let (mut pairs, mut buffer) = (Pairs::of(text), Vec::new());
    loop {
        let (name, value) = pairs.read(&mut buffer).ok()??;
        if let Some(rank) = NAMES.iter().position(|known| known.eq_ignore_ascii_case(name)) {
            best.offer(rank, value.as_bytes())?;
        }
    }
}
