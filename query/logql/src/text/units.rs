//! Parses numbers, durations and sizes. The error messages are those that Loki shows in `__error_details__`.

use quorate_series::go_duration::{self, DurationError, split_while};
use quorate_series::quote::quote;

/// Why a value can't be read in its unit.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UnitError {
    #[error("strconv.ParseFloat: parsing {}: invalid syntax", quote(.0.as_bytes()))]
    Number(String),
    #[error("strconv.ParseFloat: parsing {}: value out of range", quote(.0.as_bytes()))]
    NumberRange(String),
    #[error(transparent)]
    Duration(#[from] DurationError),
    #[error("unhandled size name: {0}")]
    SizeUnit(String),
    #[error("too large: {0}")]
    SizeRange(String),
}

/// How the value of a label is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unit {
    Number,
    Seconds,
    Bytes,
}

impl Unit {
    pub(crate) fn read(self, text: &str) -> Result<f64, UnitError> {
        match self {
            Unit::Number => number(text),
            Unit::Seconds => duration_ns(text).map(seconds),
            Unit::Bytes => bytes(text).map(|bytes| bytes as f64),
        }
    }
}

/// Whether a label filter can compare this value with a duration.
pub fn is_duration(text: &str) -> bool {
    duration_ns(text).is_ok()
}

/// Whether a label filter can compare this value with a size.
pub fn is_size(text: &str) -> bool {
    bytes(text).is_ok()
}

/// Converts a duration to seconds, and rounds as Go does.
pub(crate) fn seconds(duration_ns: i64) -> f64 {
    (duration_ns / 1_000_000_000) as f64 + (duration_ns % 1_000_000_000) as f64 / 1e9
}

pub(crate) fn number(text: &str) -> Result<f64, UnitError> {
    match text.parse::<f64>() {
        Ok(value) if value.is_infinite() && text.ends_with(|last: char| !last.is_alphabetic()) => {
            Err(UnitError::NumberRange(text.to_owned()))
        }
        Ok(value) => Ok(value),
        Err(_) => Err(UnitError::Number(text.to_owned())),
    }
}

/// Go's durations, such as `-1h2.5s`.
pub(crate) fn duration_ns(text: &str) -> Result<i64, UnitError> {
    Ok(go_duration::parse_ns(text, false)?)
}

/// Sizes such as `1,024`, `1.5 MB` and `2KiB`.
pub(crate) fn bytes(text: &str) -> Result<u64, UnitError> {
    let (digits, unit) = split_while(text, |next| matches!(next, '0'..='9' | '.' | ','));
    let count = if digits.contains(',') {
        number(&digits.replace(',', ""))
    } else {
        number(digits)
    }?;
    let unit = unit.trim();
    let power = |prefix: &u8| {
        b"kmgtpe"
            .iter()
            .position(|known| known.eq_ignore_ascii_case(prefix))
    };
    let factor = match unit.strip_suffix(['b', 'B']).unwrap_or(unit).as_bytes() {
        [] => Some(1),
        [prefix] => power(prefix).map(|power| 1000_u64.pow(power as u32 + 1)),
        [prefix, b'i' | b'I'] => power(prefix).map(|power| 1024_u64.pow(power as u32 + 1)),
        _ => None,
    };
    let size = count * factor.ok_or_else(|| UnitError::SizeUnit(unit.to_lowercase()))? as f64;
    if size >= u64::MAX as f64 {
        return Err(UnitError::SizeRange(text.to_owned()));
    }
    Ok(size as u64)
}
