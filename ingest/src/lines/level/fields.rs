//! The fields in which loggers put the level, and their order of precedence.

use quorate_attribute::Text;
use quorate_line::Label;

use super::names::{self, Level};
use super::words::without_colours;
use crate::push::scan;

/// The structured metadata that has OTLP's number of the level.
pub(in crate::lines) const SEVERITY_NUMBER: &str = "severity_number";

/// The names of the fields that hold a level, in order of precedence. They are matched case-insensitively.
const NAMES: [&str; 18] = [
    "level",
    "severity",
    "lvl",
    SEVERITY_NUMBER,
    "log.level",
    "log_level",
    "loglevel",
    "severity_text",
    "severitytext",
    "levelname",
    "level_name",
    "@l",
    "@level",
    // The two previous names as they are normalized for metadata.
    "key_l",
    "key_level",
    "error_severity",
    "syslog_severity",
    "priority",
];
/// The number of names at the start of `NAMES` that accept any value. If no field has a known level, the value of a
/// label or metadata field with one of these names is used verbatim as the level.
const VERBATIM_NAMES: usize = 3;

/// A field whose name is one of [`NAMES`].
#[derive(Clone, Copy)]
pub(in crate::lines) struct LevelField {
    rank: usize,
    /// Whether the name is `PRIORITY` in capitals, which only systemd's journal writes. In other spellings, the field
    /// is usually the priority of a job or a ticket.
    is_of_journal: bool,
}

impl LevelField {
    #[inline]
    pub(in crate::lines) fn named(name: &[u8]) -> Option<LevelField> {
        let rank = NAMES
            .iter()
            .position(|known| known.as_bytes().eq_ignore_ascii_case(name))?;
        Some(LevelField {
            rank,
            is_of_journal: name == b"PRIORITY",
        })
    }
}

/// Whether a label with this name can state the level of a stream's lines. The label `priority` is excluded, because it
/// describes the workload.
#[inline]
pub(in crate::lines) fn is_label(name: &str) -> bool {
    !name.eq_ignore_ascii_case("priority")
}

/// The level from the field with the highest precedence so far, together with that field's rank. A lower rank means a
/// higher precedence.
#[derive(Default)]
pub(super) struct Best(Option<(usize, Level)>);

impl Best {
    #[inline]
    pub(super) fn offer(&mut self, field: LevelField, value: &[u8]) {
        if let Some(found) = ranked_level(field, value)
            && self.0.is_none_or(|(best, _)| found.0 < best)
        {
            self.0 = Some(found);
        }
    }

    /// Whether the level is final, because no other field can take precedence over it.
    pub(super) fn is_final(&self) -> bool {
        matches!(self.0, Some((0, _)))
    }

    pub(super) fn level(&self) -> Option<Level> {
        self.0.map(|(_, level)| level)
    }
}

/// Returns the rank of a field and the level that its value states, or `None` if the value is no known level. A numeric
/// value ranks after all words, because libraries use the same numbers for different levels. The exception is
/// `severity_number`, whose numbers OpenTelemetry defines.
#[inline]
fn ranked_level(field: LevelField, value: &[u8]) -> Option<(usize, Level)> {
    let rank = field.rank;
    // Tools that keep all numbers as floats write `50.0`.
    let Some(number) = scan::digits(value.strip_suffix(b".0").unwrap_or(value)) else {
        let undecorated = || of_name(without_distance(without_colours(value).trim_ascii()));
        return Some((rank, of_name(value).or_else(undecorated)?));
    };
    let level = match NAMES[rank] {
        SEVERITY_NUMBER => return Some((rank, names::of_opentelemetry_number(number)?)),
        "severity" | "syslog_severity" => names::of_severity(number),
        "priority" if field.is_of_journal => names::of_severity(number),
        "priority" => None,
        _ => names::of_logger_number(number),
    };
    Some((NAMES.len() + rank, level?))
}

#[inline]
fn of_name(name: &[u8]) -> Option<Level> {
    match name {
        [letter] => names::of_letter(*letter),
        word => Some(names::word(word)?.level),
    }
}

/// Strips the offset from a level such as `WARN+2`. Go's `slog` uses such offsets for levels that lie between two named
/// levels.
#[inline]
fn without_distance(value: &[u8]) -> &[u8] {
    match value {
        [word @ .., b'+' | b'-', b'1'..=b'9'] if word.len() > 1 => word,
        _ => value,
    }
}

/// The level that labels or metadata state.
pub(in crate::lines) enum Stated<'a> {
    Known(Level),
    /// A level that is specific to the sender, such as `audit`.
    Other(&'a Text),
}

#[inline]
pub(in crate::lines) fn stated<'a>(fields: impl Iterator<Item = &'a Label>) -> Option<Stated<'a>> {
    let mut best = Best::default();
    let mut verbatim: Option<(usize, &Text)> = None;
    for (name, value) in fields {
        let Some(field) = LevelField::named(name.as_bytes()) else {
            continue;
        };
        best.offer(field, value.as_bytes());
        let best_rank = verbatim.map_or(VERBATIM_NAMES, |(rank, _)| rank);
        if field.rank < best_rank && !value.is_empty() {
            verbatim = Some((field.rank, value));
        }
    }
    let other = verbatim.map(|(_, value)| Stated::Other(value));
    best.level().map(Stated::Known).or(other)
}
