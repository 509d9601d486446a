//! Words, numbers and times in lines of text.

/// Splits a line into words at blanks and tabs.
#[inline]
pub(super) fn words(mut line: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let rest = line.trim_ascii_start();
        let word;
        (word, line) = rest.split_at(memchr::memchr2(b' ', b'\t', rest).unwrap_or(rest.len()));
        (!word.is_empty()).then_some(word)
    })
}

/// Splits a text at the first `separator`, which is dropped.
#[inline]
pub(super) fn split_once(text: &[u8], separator: u8) -> Option<(&[u8], &[u8])> {
    memchr::memchr(separator, text).map(|at| (&text[..at], &text[at + 1..]))
}

#[inline]
pub(super) fn number(text: &[u8]) -> Option<f64> {
    match digits(text) {
        Some(whole) => Some(whole as f64),
        None => std::str::from_utf8(text).ok()?.parse().ok(),
    }
}

#[inline]
pub(super) fn integer(text: &[u8]) -> Option<i64> {
    match digits(text) {
        Some(whole) => whole.try_into().ok(),
        None => std::str::from_utf8(text).ok()?.parse().ok(),
    }
}

/// Parses a number that consists only of digits, which is the common case. It may have up to 19 digits, which always
/// fit into a `u64`.
#[inline]
pub(crate) fn digits(text: &[u8]) -> Option<u64> {
    if text.is_empty() || text.len() > 19 {
        return None;
    }
    text.iter().try_fold(0u64, |sum, byte| {
        byte.is_ascii_digit()
            .then(|| sum.wrapping_mul(10).wrapping_add(u64::from(byte & 0xf)))
    })
}

#[inline]
pub(super) fn ms_of_seconds(seconds: f64) -> Option<i64> {
    seconds.is_finite().then(|| (seconds * 1e3).round() as i64)
}

/// Converts a Unix time in s, ms, µs or ns to milliseconds. For times from 1973 on, the magnitude reveals the unit.
pub(super) fn ms_by_size(time: i64) -> i64 {
    match time {
        100_000_000_000_000_000.. => time / 1_000_000,
        100_000_000_000_000.. => time / 1_000,
        100_000_000_000.. => time,
        _ => time.saturating_mul(1_000),
    }
}

/// Returns the length of a Unix time's unit in nanoseconds. The unit is guessed from the time's magnitude, as in
/// `ms_by_size`.
pub(crate) fn unit_by_size(time: i128) -> i128 {
    match time {
        100_000_000_000_000_000.. => 1,
        100_000_000_000_000.. => 1_000,
        100_000_000_000.. => 1_000_000,
        _ => 1_000_000_000,
    }
}

/// Parses a time with an offset, as in RFC 3339 or as Ruby writes it.
pub(crate) fn date(text: &str) -> Option<jiff::Timestamp> {
    let as_in_ruby = |_| jiff::Timestamp::strptime("%F %T%.f %z", text);
    text.parse().or_else(as_in_ruby).ok()
}
