//! Times on the command line and in tables.

use std::time::Duration;

use clap::Args;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use quorate_config::time;
use quorate_runtime::{Clock as _, SystemClock};

use super::connect::parse_duration;

const MEAN_YEAR_MS: i64 = 31_556_952_000;

/// Returns the current time in Unix milliseconds.
pub(super) fn now_ms() -> i64 {
    SystemClock.now_ms()
}

/// Parses a time for clap: RFC 3339, Unix seconds, `now`, or a duration from now, such as `now-1h` or `-7d`.
pub(super) fn parse_time(text: &str) -> Result<i64, String> {
    time::parse(text, now_ms())
}

/// A duration in milliseconds, saturating at `i64::MAX`.
pub(super) fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

/// Date and time in the machine's time zone, to the second.
pub(super) fn show_second(timestamp_ms: i64) -> String {
    show_time(timestamp_ms.saturating_sub(timestamp_ms.rem_euclid(1_000)), true)
}

/// Formats a time in the local time zone. The date is included if `with_date`, and milliseconds if they are not zero.
pub(super) fn show_time(timestamp_ms: i64, with_date: bool) -> String {
    let Ok(time) = Timestamp::from_millisecond(timestamp_ms) else {
        // The calendar ends at the year 9999. Beyond it, the year is estimated from the mean length of a year.
        return format!("the year {}", 1970 + timestamp_ms.div_euclid(MEAN_YEAR_MS));
    };
    let format = match (with_date, timestamp_ms.rem_euclid(1_000)) {
        (true, 0) => "%Y-%m-%d %H:%M:%S",
        (true, _) => "%Y-%m-%d %H:%M:%S%.3f",
        (false, 0) => "%H:%M:%S",
        (false, _) => "%H:%M:%S%.3f",
    };
    // Tests use UTC, so that their snapshots don't depend on the machine's time zone.
    let zone = if cfg!(test) {
        TimeZone::UTC
    } else {
        TimeZone::system()
    };
    time.to_zoned_datetime(zone).strftime(format).to_string()
}

/// Describes a range of formatted times in words. Returns `None` if the range has neither a start nor an end.
pub(super) fn describe_range(start: Option<String>, end: Option<String>) -> Option<String> {
    match (start, end) {
        (None, None) => None,
        (Some(start), None) => Some(format!("since {start}")),
        (None, Some(end)) => Some(format!("until {end}")),
        (Some(start), Some(end)) => Some(format!("from {start} to {end}")),
    }
}

/// The time range flags of the commands that list series and labels.
#[derive(Debug, Clone, Args)]
pub(super) struct SpanArgs {
    /// Consider only series with samples at or after this time: RFC 3339, Unix seconds, or relative, such as now-1h.
    #[arg(long, value_parser = parse_time, allow_hyphen_values = true, value_name = "TIME")]
    start: Option<i64>,
    /// Consider only series with samples at or before this time. Default: now.
    #[arg(long, value_parser = parse_time, allow_hyphen_values = true, value_name = "TIME")]
    end: Option<i64>,
    /// Consider only series with samples in this duration before --end. Default: all time.
    #[arg(long, alias = "range", value_parser = parse_duration, value_name = "DURATION", conflicts_with = "start")]
    since: Option<Duration>,
}

impl SpanArgs {
    /// Start and end in milliseconds since the Unix epoch.
    pub(super) fn span(&self, now_ms: i64) -> (i64, i64) {
        let end = self.end.unwrap_or(now_ms);
        (start_of(self.start, self.since, end).unwrap_or(0), end)
    }
}

/// Returns the time that `--start` gives, or else the end minus `--since`.
pub(crate) fn start_of(start_ms: Option<i64>, since: Option<Duration>, end_ms: i64) -> Option<i64> {
    start_ms.or(since.map(|since| end_ms.saturating_sub(millis(since))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_rfc_3339_or_unix_seconds() {
        assert_eq!(parse_time("1763726400.5"), Ok(1_763_726_400_500));
        assert_eq!(parse_time("-1"), Ok(-1_000));
        assert_eq!(parse_time("2025-11-21T12:00:00Z"), Ok(1_763_726_400_000));
        assert_eq!(parse_time("2025-11-21T13:00:00.25+01:00"), Ok(1_763_726_400_250));
        for wrong in ["", "now-", "now1h", "now-1", "inf", "nan", "1e300", "2025-11-21"] {
            assert!(parse_time(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn times_may_be_counted_from_now() {
        for (text, offset_ms) in [
            ("now", 0),
            ("now-1h", -3_600_000),
            ("now+90s", 90_000),
            ("-1m", -60_000),
        ] {
            let before = now_ms();
            let parsed = parse_time(text).unwrap();
            let after = now_ms();
            assert!((before..=after).contains(&(parsed - offset_ms)), "{text}");
        }
    }

    #[test]
    fn a_time_beyond_the_calendar_is_no_bare_number() {
        assert_eq!(show_second(100_000 * MEAN_YEAR_MS), "the year 101970");
        assert!(show_second(i64::MAX).starts_with("the year 29"));
    }

    #[test]
    fn spans() {
        let span = |start, end, range_s: Option<u64>| {
            SpanArgs {
                start,
                end,
                since: range_s.map(Duration::from_secs),
            }
            .span(100_000)
        };
        assert_eq!(span(None, None, None), (0, 100_000));
        assert_eq!(span(Some(5), Some(6), None), (5, 6));
        assert_eq!(span(None, Some(90_000), Some(30)), (60_000, 90_000));
    }
}
