//! Numbers, durations and sizes. Errors have the words that Loki shows in `__error_details__`.

use quorate_series::quote::quote;

/// Why a value isn't of its unit.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UnitError {
    #[error("strconv.ParseFloat: parsing {}: invalid syntax", quote(.0.as_bytes()))]
    Number(String),
    #[error("strconv.ParseFloat: parsing {}: value out of range", quote(.0.as_bytes()))]
    NumberRange(String),
    #[error("time: invalid duration {}", quote(.0.as_bytes()))]
    Duration(String),
    #[error("time: missing unit in duration {}", quote(.0.as_bytes()))]
    NoTimeUnit(String),
    #[error("time: unknown unit {} in duration {}", quote(.0.as_bytes()), quote(.1.as_bytes()))]
    TimeUnit(String, String),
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

/// Rounds as Go does.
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

fn split_while(text: &str, belongs: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|next| !belongs(next)).unwrap_or(text.len()))
}

/// Go's durations, such as `-1h2.5s`.
pub(crate) fn duration_ns(text: &str) -> Result<i64, UnitError> {
    let invalid = || UnitError::Duration(text.to_owned());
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
            "s" => 1_000_000_000,
            "m" => 60_000_000_000,
            "h" => 3_600_000_000_000,
            "" => return Err(UnitError::NoTimeUnit(text.to_owned())),
            _ => return Err(UnitError::TimeUnit(unit.to_owned(), text.to_owned())),
        };
        let whole = if whole.is_empty() {
            Ok(0)
        } else {
            whole.parse::<i64>()
        };
        let fraction = &fraction[..fraction.len().min(18)];
        let scale = unit_ns as f64 / 10_f64.powi(fraction.len() as i32);
        let fraction_ns = (fraction.parse::<u64>().unwrap_or(0) as f64 * scale) as i64;
        let sum = |whole: i64| {
            whole
                .checked_mul(unit_ns)?
                .checked_add(fraction_ns)?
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
