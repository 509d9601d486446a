//! The time range of spans or lines, and human-readable forms of times in nanoseconds.

use std::time::Duration;

use anyhow::ensure;
use clap::Args;

use crate::connect::parse_duration;
use crate::table::show_rounded;
use crate::time::{describe_range, millis, parse_time, show_time, start_of};

/// The flags that select spans by their start, or lines by their time.
#[derive(Debug, Args)]
pub(super) struct RangeArgs {
    /// The earliest start of a span, or time of a line: RFC 3339, Unix seconds, or relative, such as now-1h.
    #[arg(long, value_parser = parse_time, allow_hyphen_values = true, value_name = "TIME")]
    pub(super) start: Option<i64>,
    /// The latest start of a span, or time of a line.
    #[arg(long, value_parser = parse_time, allow_hyphen_values = true, value_name = "TIME")]
    pub(super) end: Option<i64>,
    /// Consider only the spans or lines within this duration before --end, or before now. Default: all time.
    #[arg(long, alias = "range", value_parser = parse_duration, value_name = "DURATION", conflicts_with = "start")]
    pub(super) since: Option<Duration>,
}

impl RangeArgs {
    /// Start and end in nanoseconds since the Unix epoch, where they are given.
    pub(super) fn bounds_ns(&self, now_ms: i64) -> anyhow::Result<(Option<u64>, Option<u64>)> {
        let ns = |ms: i64| u64::try_from(ms).unwrap_or(0).saturating_mul(1_000_000);
        let start_ns = start_of(self.start, self.since, self.end.unwrap_or(now_ms)).map(ns);
        let end_ns = self.end.map(|ms| ns(ms).saturating_add(999_999));
        ensure!(
            start_ns.unwrap_or(0) <= end_ns.unwrap_or(u64::MAX),
            "the start is after the end"
        );
        Ok((start_ns, end_ns))
    }
}

/// A date and time, to the millisecond.
pub(super) fn show_time_ns(time_ns: u64) -> String {
    show_time(millis(Duration::from_nanos(time_ns)), true)
}

/// Describes a time range in words, for use in a sentence about a deletion.
pub(super) fn show_bounds_ns(start_ns: Option<u64>, end_ns: Option<u64>) -> String {
    let range = describe_range(start_ns.map(show_time_ns), end_ns.map(show_time_ns));
    range.unwrap_or_else(|| "of all times".to_owned())
}

/// Formats a duration with about four digits. Below a year, it takes at most seven characters.
pub(super) fn show_duration_ns(duration_ns: u64) -> String {
    const UNITS: [(f64, &str); 6] = [
        (864e11, "d"),
        (36e11, "h"),
        (6e10, "m"),
        (1e9, "s"),
        (1e6, "ms"),
        (1e3, "µs"),
    ];
    let ns = duration_ns as f64;
    let (unit_ns, unit) = UNITS
        .into_iter()
        .find(|(unit_ns, _)| ns >= *unit_ns)
        .unwrap_or((1.0, "ns"));
    format!("{}{unit}", show_rounded(ns / unit_ns))
}
