//! The time of a line, as its sender has written it.

use jiff::civil::DateTime;
use jiff::tz::Offset;

use super::guessed::Guess;
use crate::push::scan;

/// The maximum number of bytes that are kept of an invalid time.
const MAX_SHOWN_BYTES: usize = 128;

pub(super) enum Time {
    /// Nanoseconds since the Unix epoch.
    Own(u64),
    /// A time that is used only if it is plausible. A time before `earliest_ns` is implausible, and so is one that is
    /// too far after the line's arrival.
    Guessed {
        guess: Guess,
        earliest_ns: u64,
    },
    Missing,
    /// The text that was sent as the time, if it can't be parsed or is outside the range that queries support.
    Invalid(String),
}

impl Time {
    pub(super) fn is_valid(&self) -> bool {
        matches!(self, Time::Own(_) | Time::Guessed { .. })
    }

    /// Turns a valid time into `Time::Guessed`, and leaves other values unchanged.
    #[inline]
    pub(super) fn into_guess(self, has_zone: bool, earliest_ns: u64) -> Time {
        let Time::Own(time_ns) = self else {
            return self;
        };
        let guess = Guess { time_ns, has_zone };
        Time::Guessed { guess, earliest_ns }
    }

    /// Converts Unix nanoseconds. 0 becomes `Missing`, because senders write 0 if they have no time. A time that
    /// doesn't fit into an `i64` becomes `Invalid`, because it can't be queried with Loki's API.
    #[inline]
    pub(super) fn of_ns(time_ns: i128) -> Time {
        match i64::try_from(time_ns) {
            Ok(0) => Time::Missing,
            Ok(time_ns @ 1..) => Time::Own(time_ns.cast_unsigned()),
            _ => Time::Invalid(time_ns.to_string()),
        }
    }

    /// Parses a date or a number. For a number, `unit_of` returns the length of the number's unit in nanoseconds.
    #[inline]
    pub(super) fn parse(text: &[u8], unit_of: fn(i128) -> i128) -> Time {
        let time_ns = match scan::digits(text) {
            Some(whole) => Some(i128::from(whole) * unit_of(whole.into())),
            None if text.is_empty() => Some(0),
            None => std::str::from_utf8(text)
                .ok()
                .and_then(|text| fraction_ns(text, unit_of).or_else(|| date_ns(text))),
        };
        match time_ns.map(Time::of_ns) {
            None | Some(Time::Invalid(_)) => {
                Time::Invalid(String::from_utf8_lossy(&text[..text.len().min(MAX_SHOWN_BYTES)]).into())
            }
            Some(time) => time,
        }
    }
}

/// Returns the nanoseconds per unit for a timestamp that ought to be in nanoseconds. If the timestamp would be in 1970,
/// but another unit puts it between 2001 and 2096, the sender is assumed to have used that unit.
#[inline]
pub(super) fn unit_of_nanoseconds(number: i128) -> i128 {
    match number {
        1_000_000_000..4_000_000_000 => 1_000_000_000,
        1_000_000_000_000..4_000_000_000_000 => 1_000_000,
        1_000_000_000_000_000..4_000_000_000_000_000 => 1_000,
        _ => 1,
    }
}

/// Whether the text of a valid time implies a zone, because it is a Unix time or ends with `Z` or an offset.
#[inline]
pub(super) fn has_zone(time: &[u8]) -> bool {
    let Some(colon) = memchr::memchr(b':', time) else {
        return true;
    };
    time[colon..].iter().any(|byte| b"Zz+-".contains(byte))
}

/// Parses a number with a fraction or an exponent into nanoseconds. The digits of a fraction are read exactly, because
/// a float lacks the precision for nanoseconds.
fn fraction_ns(text: &str, unit_of: fn(i128) -> i128) -> Option<i128> {
    if text.contains(['e', 'E']) {
        // Formatting the float removes the exponent.
        return fraction_ns(&text.parse::<f64>().ok()?.to_string(), unit_of);
    }
    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let whole = i128::from(scan::digits(whole.as_bytes())?);
    let fraction = &fraction.as_bytes()[..fraction.len().min(9)];
    let unit = unit_of(whole);
    Some(whole * unit + i128::from(scan::digits(fraction)?) * unit / 10_i128.pow(fraction.len() as u32))
}

/// Parses a date and time into Unix nanoseconds. A time without an offset is taken as UTC.
fn date_ns(text: &str) -> Option<i128> {
    let in_utc = || Offset::UTC.to_timestamp(text.parse::<DateTime>().ok()?).ok();
    Some(scan::date(text).or_else(in_utc)?.as_nanosecond())
}

/// Tracks whether the timestamps in a request are specific enough to distinguish it from a later request with the same
/// texts. Only with such timestamps is a second, identical request treated as a resend.
#[derive(Default)]
pub(super) struct StatedTimes {
    first_ns: Option<u64>,
    are_distinct: bool,
    is_one_missing: bool,
}

impl StatedTimes {
    #[inline]
    pub(super) fn note(&mut self, time: &Time) {
        self.is_one_missing |= !time.is_valid();
        let time_ns = match time {
            Time::Own(time_ns) => *time_ns,
            // Ignore guessed times before `earliest_ns`. They may come from a clock that was never set, which repeats
            // the same times after each boot.
            Time::Guessed { guess, earliest_ns } if guess.time_ns >= *earliest_ns => guess.time_ns,
            _ => return,
        };
        let first_ns = *self.first_ns.get_or_insert(time_ns);
        self.are_distinct |= time_ns != first_ns || !time_ns.is_multiple_of(1_000_000);
    }

    pub(super) fn identify_request(&self) -> bool {
        self.are_distinct && !self.is_one_missing
    }
}
