//! Times as people write them: `2026-11-21T12:00:00Z`, `1763726400.5`, `now-1h`.

use jiff::Timestamp;

use crate::duration;

/// Parses a time in RFC 3339 or Unix seconds, and returns it as milliseconds since the Unix epoch.
pub fn parse_timestamp(text: &str) -> Result<i64, String> {
    let expected = || "expected a time like 2026-11-21T12:00:00Z or 1763726400.5 (Unix seconds)".to_owned();
    if let Ok(seconds) = text.parse::<f64>() {
        let ms = (seconds * 1_000.0).round();
        // Larger values are refused, because an `f64` can't represent them to the millisecond.
        return if ms.abs() < 9e15 {
            Ok(ms as i64)
        } else {
            Err(expected())
        };
    }
    text.parse::<Timestamp>()
        .map(|time| time.as_millisecond())
        .map_err(|_| expected())
}

/// Parses a time, and returns it as milliseconds since the Unix epoch. The text may be a time that [`parse_timestamp`]
/// accepts, `now`, or a duration from now, such as `now-1h` or `-7d`.
pub fn parse(text: &str, now_ms: i64) -> Result<i64, String> {
    let offset = text.strip_prefix("now").unwrap_or(text);
    let offset_ms = |sign| {
        let duration = duration::parse(offset.strip_prefix(sign)?)?;
        i64::try_from(duration.as_millis()).ok().filter(|ms| *ms > 0)
    };
    match (text, offset_ms('-'), offset_ms('+')) {
        ("now", ..) => Ok(now_ms),
        (_, Some(before_ms), _) => Ok(now_ms.saturating_sub(before_ms)),
        (_, _, Some(after_ms)) => Ok(now_ms.saturating_add(after_ms)),
        _ => parse_timestamp(text)
            .map_err(|expected| format!("{expected}, or one from now like now-1h or +2h")),
    }
}
