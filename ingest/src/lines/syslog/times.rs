//! Parses the times of messages. Times in RFC 3164 have neither a year nor a zone.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;

use super::message::{number, split_while, word};
use crate::DecodeError;
use crate::canonical::shown;
use crate::lines::calendar;
use crate::lines::guessed::{MAX_AHEAD_NS, MIN_BACKLOG_NS};
use crate::lines::time::{Time, has_zone};

/// The maximum distance between a message's arrival and its time, if the time has no year. The year is chosen to
/// satisfy this limit. If no year does, the time is implausible.
const MAX_DISTANCE_S: i64 = 31 * 86_400;
/// The maximum length of an RFC 3339 time.
const MAX_TIME_BYTES: usize = 40;

/// The time zone that is assumed for times without a zone.
#[derive(Debug, Clone)]
pub struct Zone(TimeZone);

impl Zone {
    /// Coordinated Universal Time.
    pub const UTC: Zone = Zone(TimeZone::UTC);

    /// Finds a zone of the IANA database, such as `Europe/Berlin`.
    ///
    /// # Errors
    /// If there is none of that name.
    pub fn named(name: &str) -> Result<Zone, DecodeError> {
        TimeZone::get(name).map(Zone).map_err(|_| {
            let found = shown(name.as_bytes());
            DecodeError::Unreadable(format!(
                "expected a time zone like UTC or Europe/Berlin, found {found}"
            ))
        })
    }
}

/// Parses times, and fills in their missing parts from the time of arrival.
pub(super) struct Times<'a> {
    zone: &'a TimeZone,
    now: Timestamp,
    year: i16,
}

impl<'a> Times<'a> {
    pub(super) fn new(zone: &'a Zone, now_ns: u64) -> Times<'a> {
        let now = Timestamp::from_nanosecond(now_ns.into()).unwrap_or(Timestamp::UNIX_EPOCH);
        Times {
            zone: &zone.0,
            now,
            year: zone.0.to_datetime(now).year(),
        }
    }

    /// Reads a word like `2003-10-11T22:14:15.003Z`. `None` if it doesn't look like that.
    pub(super) fn rfc3339(&self, word: &[u8]) -> Option<Time> {
        let (_year, [b'-', _, _, b'-', _, _, b'T' | b't', ..]) = number(word, 4)? else {
            return None;
        };
        let text = std::str::from_utf8(word).ok();
        let text = text.filter(|text| text.len() <= MAX_TIME_BYTES)?;
        let local = || self.instant(text.parse().ok()?, self.zone);
        let time = own_or_invalid(text.parse().ok().or_else(local), word);
        let may_be_unset = text.get(4..10) == Some("-01-01") && text.get(11..13) == Some("00");
        Some(time.into_guess(has_zone(word), self.earliest_ns(may_be_unset, true)))
    }

    /// Reads a time like `Oct 11 22:14:15` from the start of a text, and also returns the rest of the text. The time
    /// may have a fraction. It may have a year before the month, after the day, or at its end. Cisco's devices may also
    /// add a leading `*` or `.`, and a trailing zone.
    pub(super) fn rfc3164<'t>(&self, text: &'t [u8]) -> Option<(Time, &'t [u8])> {
        let unmarked = match text {
            [b'*' | b'.', rest @ ..] => rest,
            _ => text,
        };
        let (first_year, rest) = leading_year(unmarked);
        let (month, rest) = rest.split_at_checked(3)?;
        let month = calendar::month(month)?;
        let (day, rest) = number(rest.strip_prefix(b" ")?.trim_ascii_start(), 2)?;
        let (middle_year, rest) = leading_year(rest.strip_prefix(b" ")?);
        let (hour, rest) = number(rest, 2)?;
        let (minute, rest) = number(rest.strip_prefix(b":")?, 2)?;
        let (second, rest) = number(rest.strip_prefix(b":")?, 2)?;
        let (nanosecond, rest) = fraction(rest)?;
        let (year, rest) = match first_year.or(middle_year) {
            Some(year) => (Some(year), rest),
            None => self.trailing_year(rest),
        };
        let (is_utc, rest) = cisco_zone(rest);
        if !matches!(rest, [] | [b' ' | b':', ..]) {
            return None;
        }
        let utc = TimeZone::UTC;
        let zone = if is_utc { &utc } else { self.zone };
        // A leap second, written as 60, becomes 59. The casts to `i8` are safe, because each part has at most two
        // digits.
        let second = second - i32::from(second == 60);
        let [day, hour, minute, second] = [day, hour, minute, second].map(|part| part as i8);
        let in_year = |year| {
            let local = DateTime::new(year, month, day, hour, minute, second, nanosecond);
            self.instant(local.ok()?, zone)
        };
        let latest_s = self.now.as_second() + MAX_DISTANCE_S;
        let guessed = || calendar::year_until(self.year, latest_s, |year| Some(in_year(year)?.as_second()));
        let instant = year.or_else(guessed).and_then(in_year);
        let time = own_or_invalid(instant, &text[..text.len() - rest.len()]);
        // Cisco's devices put `*` before the time until their clock is set.
        let may_be_unset = text.starts_with(b"*") || (month, day, hour) == (1, 1, 0);
        let earliest_ns = self.earliest_ns(may_be_unset, year.is_some());
        Some((time.into_guess(is_utc, earliest_ns), rest))
    }

    /// Returns the earliest plausible time of a message. `may_be_unset` says that the time may come from a clock that
    /// was never set, which starts in the first hour of some year. Such a time is trusted only if it is close to the
    /// arrival.
    fn earliest_ns(&self, may_be_unset: bool, has_year: bool) -> u64 {
        let now_ns = u64::try_from(self.now.as_nanosecond()).unwrap_or(0);
        match (may_be_unset, has_year) {
            (true, _) => now_ns.saturating_sub(MAX_AHEAD_NS),
            (false, false) => now_ns.saturating_sub(MAX_DISTANCE_S.cast_unsigned() * 1_000_000_000),
            (false, true) => MIN_BACKLOG_NS,
        }
    }

    /// Parses a year after the time. A number in that position may also be the start of the message's text, so it
    /// counts as a year only if it differs from the current year by at most 1.
    fn trailing_year<'t>(&self, text: &'t [u8]) -> (Option<i16>, &'t [u8]) {
        match text.strip_prefix(b" ").and_then(|text| number(text, 4)) {
            Some((year, rest @ [b' ' | b':', ..])) if year.abs_diff(self.year.into()) <= 1 => {
                (Some(year as i16), rest)
            }
            _ => (None, text),
        }
    }

    /// Converts a local time to an instant. When clocks are set back, an hour occurs twice, and the occurrence nearer
    /// to the arrival is used.
    fn instant(&self, local: DateTime, zone: &TimeZone) -> Option<Timestamp> {
        let both = [
            zone.to_ambiguous_timestamp(local).earlier(),
            zone.to_ambiguous_timestamp(local).later(),
        ];
        let distance_s = |instant: &Timestamp| instant.as_second().abs_diff(self.now.as_second());
        both.into_iter().flatten().min_by_key(distance_s)
    }
}

fn own_or_invalid(instant: Option<Timestamp>, sent: &[u8]) -> Time {
    match instant.map(|instant| Time::of_ns(instant.as_nanosecond())) {
        None | Some(Time::Invalid(_)) => Time::Invalid(String::from_utf8_lossy(sent).into()),
        Some(time) => time,
    }
}

fn leading_year(text: &[u8]) -> (Option<i16>, &[u8]) {
    match number(text, 4) {
        Some((year @ 1_970.., [b' ', rest @ ..])) => (Some(year as i16), rest),
        _ => (None, text),
    }
}

/// Parses a fraction like `.123` into nanoseconds, which are 0 if the text doesn't begin with a dot. Also returns the
/// rest of the text.
fn fraction(text: &[u8]) -> Option<(i32, &[u8])> {
    let Some(digits) = text.strip_prefix(b".") else {
        return Some((0, text));
    };
    let (nanoseconds, length) = calendar::fraction(digits);
    (length > 0).then_some((nanoseconds.cast_signed(), &digits[length..]))
}

/// Skips a zone like the one in ` CET: %SYS-5-…`. Returns whether the zone is UTC or GMT, and the rest of the text.
/// Other abbreviations are not interpreted, because they are ambiguous.
fn cisco_zone(text: &[u8]) -> (bool, &[u8]) {
    let (name, rest) = split_while(
        text.strip_prefix(b" ").unwrap_or_default(),
        u8::is_ascii_uppercase,
    );
    let is_utc = matches!(name, b"UTC" | b"GMT");
    // The word counts as Cisco's zone only if a mnemonic follows. IOS XR puts the process before the mnemonic.
    let is_ciscos = rest.strip_prefix(b": ").is_some_and(|text| {
        let (process, after) = word(text);
        text.starts_with(b"%") || process.ends_with(b"]:") && after.starts_with(b"%")
    });
    if is_utc && matches!(rest, [b':' | b' ', ..]) || (3..=4).contains(&name.len()) && is_ciscos {
        (is_utc, rest)
    } else {
        (false, text)
    }
}
