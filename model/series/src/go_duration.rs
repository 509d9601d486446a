//! Durations as Go writes them, such as `-1h2.5s`.

use crate::quote::quote;

/// Why a text is not a valid duration, in Go's words.
#[derive(Debug, thiserror::Error)]
pub enum DurationError {
    /// The text is malformed, or the duration doesn't fit in 64 bits.
    #[error("time: invalid duration {}", quote(.0.as_bytes()))]
    Invalid(String),
    /// A number in the text has no unit.
    #[error("time: missing unit in duration {}", quote(.0.as_bytes()))]
    NoUnit(String),
    /// A unit is unknown. The fields are the unit and the whole text.
    #[error("time: unknown unit {} in duration {}", quote(.0.as_bytes()), quote(.1.as_bytes()))]
    Unit(String, String),
}

const SECOND_NS: i64 = 1_000_000_000;
const DAY_NS: i64 = 86_400 * SECOND_NS;
/// The number of digits of a fraction that are read. Further digits amount to less than a nanosecond, even if the unit
/// is a year.
const FRACTION_DIGITS: usize = 18;

/// Splits a text before the first character for which `belongs` is false.
pub fn split_while(text: &str, belongs: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|next| !belongs(next)).unwrap_or(text.len()))
}

/// Parses a duration, and returns it in nanoseconds. `with_days` adds the units `d`, `w` and `y`, which Go lacks.
pub fn parse_ns(text: &str, with_days: bool) -> Result<i64, DurationError> {
    let invalid = || DurationError::Invalid(text.to_owned());
    let mut rest = text.strip_prefix(['-', '+']).unwrap_or(text);
    match rest {
        "0" => return Ok(0),
        "" => return Err(invalid()),
        _ => {}
    }
    let mut total_ns: i64 = 0;
    while !rest.is_empty() {
        let (whole, after) = split_while(rest, |next| next.is_ascii_digit());
        let (fraction, after) = match after.strip_prefix('.') {
            Some(after) => split_while(after, |next| next.is_ascii_digit()),
            None => ("", after),
        };
        if whole.is_empty() && fraction.is_empty() {
            return Err(invalid());
        }
        let (unit, after) = split_while(after, |next| next != '.' && !next.is_ascii_digit());
        let unit_ns: i64 = match unit {
            "ns" => 1,
            "us" | "µs" | "μs" => 1_000,
            "ms" => 1_000_000,
            "s" => SECOND_NS,
            "m" => 60 * SECOND_NS,
            "h" => 3_600 * SECOND_NS,
            "d" if with_days => DAY_NS,
            "w" if with_days => 7 * DAY_NS,
            "y" if with_days => 365 * DAY_NS,
            "" => return Err(DurationError::NoUnit(text.to_owned())),
            _ => return Err(DurationError::Unit(unit.to_owned(), text.to_owned())),
        };
        let whole = if whole.is_empty() {
            Ok(0)
        } else {
            whole.parse::<i64>()
        };
        let fraction = &fraction[..fraction.len().min(FRACTION_DIGITS)];
        let fraction_ns =
            fraction.parse::<i128>().unwrap_or(0) * i128::from(unit_ns) / 10_i128.pow(fraction.len() as u32);
        let sum = |whole: i64| {
            whole
                .checked_mul(unit_ns)?
                .checked_add(fraction_ns as i64)?
                .checked_add(total_ns)
        };
        total_ns = whole.ok().and_then(sum).ok_or_else(invalid)?;
        rest = after;
    }
    Ok(if text.starts_with('-') {
        -total_ns
    } else {
        total_ns
    })
}
