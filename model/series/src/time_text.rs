//! Units of time, and the texts of times and durations in messages.

use jiff::{SignedDuration, Timestamp};

/// An hour in milliseconds.
pub const HOUR_MS: i64 = 3_600_000;
/// A day of 24 hours in milliseconds.
pub const DAY_MS: i64 = 24 * HOUR_MS;
/// The maximum difference between the clocks of two nodes that accept writes. If a stored time is further in the future
/// than this, the clocks must have been set back. The value is part of format level 7, because the result of applying a
/// Raft entry depends on it.
pub const MAX_CLOCK_LAG_MS: i64 = 5 * 60_000;

/// Formats a time in Unix milliseconds as an RFC 3339 date, such as `2026-11-21T12:00:00.5Z`. A time beyond the year
/// 9999 is written as a number.
pub fn show_time_ms(timestamp_ms: i64) -> String {
    Timestamp::from_millisecond(timestamp_ms)
        .map_or_else(|_| format!("{timestamp_ms} ms"), |time| time.to_string())
}

/// A duration in milliseconds, as in `1h 30m`.
pub fn show_duration_ms(duration_ms: u64) -> String {
    let duration = i64::try_from(duration_ms).map_or(SignedDuration::MAX, SignedDuration::from_millis);
    format!("{duration:#}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn people_read_dates() {
        assert_eq!(show_time_ms(1_763_726_400_500), "2025-11-21T12:00:00.5Z");
        assert_eq!(show_time_ms(-1_000), "1969-12-31T23:59:59Z");
        assert_eq!(show_time_ms(i64::MAX), "9223372036854775807 ms");
        assert_eq!(show_duration_ms(5_400_000), "1h 30m");
    }
}
