//! Finds the timestamp in the text of a line.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::fmt::strtime::BrokenDownTime;
use jiff::tz::{Offset, TimeZone};
use quorate_ingest::lines::calendar::{self, fraction};
use quorate_ingest::lines::guessed::{Guess, MAX_AHEAD_NS};

use super::backwards::{Backwards, Date};
use super::header::{TIME_KEYS, WEAK_TIME_KEYS, is_position_of_time, without_service};
use super::nesting::Nesting;

const SECOND_NS: u64 = 1_000_000_000;
/// In a line that isn't JSON, a time must begin within this many bytes.
const SEARCHED_BYTES: usize = 128;
/// `SEARCHED_BYTES`, plus room for the rest of a timestamp that begins at the end of the searched bytes.
const EXAMINED_BYTES: usize = SEARCHED_BYTES + 48;
/// How far a line's time may be ahead of the machine's.
const MAX_AHEAD_S: i64 = (MAX_AHEAD_NS / SECOND_NS).cast_signed();
/// How far a time without a year may be ahead of the machine's. A time further ahead belongs to the previous year. The
/// margin is larger than the error that any wrong time zone causes.
const MAX_AHEAD_WITHOUT_YEAR_S: i64 = 2 * 86_400;
/// Common abbreviations of time zones. Most are ambiguous, so they are never converted to an offset. They are only used
/// to detect that the `time_zone` setting is wrong.
const ZONES: [&[u8]; 28] = [
    b"PST", b"PDT", b"MST", b"MDT", b"CST", b"CDT", b"EST", b"EDT", b"AKST", b"AKDT", b"HST", b"WET",
    b"WEST", b"BST", b"CET", b"CEST", b"EET", b"EEST", b"MSK", b"IST", b"HKT", b"JST", b"KST", b"AWST",
    b"AEST", b"AEDT", b"NZST", b"NZDT",
];
/// The first parts of the names of zones, such as `Europe/Paris`, which PHP writes after a time.
const REGIONS: [&[u8]; 8] = [
    b"Africa",
    b"America",
    b"Asia",
    b"Atlantic",
    b"Australia",
    b"Europe",
    b"Indian",
    b"Pacific",
];
/// The prefixes with which MongoDB and loguru nest the time of a line in an object, up to the closing quote of the
/// inner key.
const WRAPPED_KEYS: [&[u8]; 2] = [br#""t":{"$date"#, br#""time": {"repr"#];

/// Why a time in a line is not used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NoTime {
    Missing,
    /// Day and month may be in either order.
    Ambiguous,
    /// The time names a zone other than the configured one.
    OtherZone,
}

/// A date, an hour, a minute, and the UTC offset in seconds if the line states one.
type Minute = (Date, i8, i8, Option<i32>);

/// Parses the timestamps of lines that were read at the same moment.
pub(super) struct Times<'a> {
    zone: &'a TimeZone,
    now_s: i64,
    /// The last minute that was looked up, with its Unix time. Successive lines mostly have the same minute, and
    /// looking it up in the zone is slow.
    last: Option<(Minute, i64)>,
}

impl<'a> Times<'a> {
    pub(super) fn new(zone: &'a TimeZone, now_ns: u64) -> Times<'a> {
        Times {
            zone,
            now_s: (now_ns / SECOND_NS).cast_signed(),
            last: None,
        }
    }

    /// Finds a time in one of the common formats.
    #[inline]
    pub(super) fn find(&mut self, line: &[u8]) -> Result<Guess, NoTime> {
        if line.first() == Some(&b'{') {
            return self.in_json(line);
        }
        match (self.in_text(line), without_service(line)) {
            (Err(NoTime::Missing), json @ [b'{', ..]) => self.in_json(json),
            (found, _) => found,
        }
    }

    /// Finds the time near the start of a line that isn't JSON.
    #[inline]
    fn in_text(&mut self, line: &[u8]) -> Result<Guess, NoTime> {
        let line = &line[..line.len().min(EXAMINED_BYTES)];
        if let Some(found) = unix_time_in(line).and_then(|text| number(text).ok()) {
            // A number in brackets may be an id, such as that of a thread. So it is used as a Unix time only if the
            // line has no written date.
            return match self.written(line) {
                Err(NoTime::Missing) => Ok(found),
                written => written,
            };
        }
        if line.is_ascii() {
            return self.written(line);
        }
        // Replace no-break spaces. Some locales put them into dates, and Java puts one before `PM`.
        let mut plain = [0; EXAMINED_BYTES];
        let mut length = 0;
        let mut rest = line;
        while let [byte, after @ ..] = rest {
            (plain[length], rest) = match rest {
                [0xc2, 0xa0, after @ ..] | [0xe2, 0x80, 0xaf, after @ ..] => (b' ', after),
                _ => (*byte, after),
            };
            length += 1;
        }
        self.written(&plain[..length])
    }

    /// Reads a date with a time of day.
    #[inline]
    pub(super) fn written(&mut self, text: &[u8]) -> Result<Guess, NoTime> {
        let mut colons = memchr::memchr_iter(b':', text).take_while(|colon| *colon < SEARCHED_BYTES);
        let found = colons.find_map(|colon| self.around(text, colon));
        found.unwrap_or(Err(NoTime::Missing))
    }

    /// Finds a time that has the strftime format `format` and begins at the start of a word, within the first
    /// `SEARCHED_BYTES` of the line.
    pub(super) fn find_by(&mut self, format: &str, line: &[u8]) -> Result<Guess, NoTime> {
        let is_start = |at: &usize| *at == 0 || !line[at - 1].is_ascii_alphanumeric() && line[*at] != b' ';
        let mut starts = (0..line.len().min(SEARCHED_BYTES)).filter(is_start);
        let found = starts.find_map(|at| {
            let (time, _) = BrokenDownTime::parse_prefix(format, &line[at..]).ok()?;
            if let Some(exact) = time.timestamp() {
                return Some((exact.as_second(), exact.subsec_nanosecond(), true));
            }
            let date = (time.year().unwrap_or(0), time.month()?, time.day()?);
            let clock = time.to_time().ok()?;
            let minute = (
                date,
                clock.hour(),
                clock.minute(),
                time.offset().map(Offset::seconds),
            );
            Some((
                self.seconds(minute)? + i64::from(clock.second()),
                clock.subsec_nanosecond(),
                time.offset().is_some(),
            ))
        });
        let (seconds, nanos, has_zone) = found.ok_or(NoTime::Missing)?;
        guess(seconds, nanos.unsigned_abs(), has_zone)
    }

    /// Finds the time in a field of the outermost JSON object. Times in nested objects are ignored, except under
    /// `WRAPPED_KEYS`.
    fn in_json(&mut self, line: &[u8]) -> Result<Guess, NoTime> {
        let mut nesting = Nesting::of(line);
        let mut weak = None;
        for colon in memchr::memchr_iter(b':', line) {
            let Some(before) = line[..colon].strip_suffix(b"\"") else {
                continue;
            };
            let is_key = |key: &&[u8]| {
                before
                    .strip_suffix(*key)
                    .is_some_and(|rest| rest.ends_with(b"\""))
            };
            let is_weak = WEAK_TIME_KEYS.iter().any(is_key);
            let is_outer = (is_weak || TIME_KEYS.iter().any(is_key)) && !nesting.is_inner(colon);
            if !is_outer && !WRAPPED_KEYS.iter().any(|key| before.ends_with(key)) {
                continue;
            }
            let value = line[colon + 1..].trim_ascii_start();
            let value = value.strip_prefix(b"\"").unwrap_or(value);
            let value = &value[..memchr::memchr(b'"', value).unwrap_or(value.len())];
            match number(value).or_else(|_| self.written(value)) {
                Err(NoTime::Missing) => {}
                found if is_weak => weak = weak.or(Some(found)),
                found => return found,
            }
        }
        weak.unwrap_or(Err(NoTime::Missing))
    }

    /// Parses the time whose hour ends at the offset `colon`. Returns `None` if the text there is not the line's
    /// timestamp.
    #[inline]
    fn around(&mut self, text: &[u8], colon: usize) -> Option<Result<Guess, NoTime>> {
        let minute = two_digits(&text[colon + 1..])?;
        let rest = &text[colon + 3..];
        if is_cut_off(rest) {
            return None;
        }
        let mut before = Backwards(&text[..colon]);
        let mut rest = rest;
        let mut hour = before.number(1, 2)? as i8;
        let mut second = 0;
        let mut nanos = 0;
        if let Some(seconds) = rest.strip_prefix(b":") {
            second = two_digits(seconds)?;
            rest = &seconds[2..];
            if let [separator @ (b'.' | b',' | b':'), digits @ ..] = rest {
                let (value, length) = fraction(digits);
                nanos = match (separator, length) {
                    // After a colon, Java writes a number of milliseconds and not a fraction, so leading zeros may be
                    // missing.
                    (b':', 1) => value / 100,
                    (b':', 2) => value / 10,
                    _ => value,
                };
                rest = &digits[length..];
            }
        }
        if let [b' ', half @ (b'A' | b'P'), b'M', after @ ..] = rest {
            hour = hour % 12 + if *half == b'P' { 12 } else { 0 };
            rest = after;
        }
        let date = before.date()?;
        if second > 60 || !is_position_of_time(before.0, &text[before.0.len()..]) {
            return None;
        }
        let Some(mut date) = date else {
            return Some(Err(NoTime::Ambiguous));
        };
        let (offset, rest) = offset(rest);
        let (year, after_year) = year_after(rest).unwrap_or((0, rest));
        if date.0 == 0 {
            date.0 = year;
        }
        let nanos = microseconds_after(after_year).unwrap_or(nanos);
        let seconds = self.seconds((date, hour, minute, offset))?;
        if offset.is_none() && self.names_other_zone(rest, seconds) {
            return Some(Err(NoTime::OtherZone));
        }
        Some(guess(seconds + i64::from(second), nanos, offset.is_some()))
    }

    #[inline]
    fn names_other_zone(&self, after_time: &[u8], seconds: i64) -> bool {
        let [b' ', rest @ ..] = after_time else {
            return false;
        };
        let length = rest
            .iter()
            .take_while(|byte| byte.is_ascii_alphanumeric())
            .count();
        let name = &rest[..length];
        if rest.get(length) == Some(&b'/') && REGIONS.contains(&name) {
            return self.has_other_offset(rest, seconds);
        }
        // Around a daylight saving change, the abbreviations of both standard and summer time match the configured
        // zone.
        let is_own = |seconds| {
            Timestamp::from_second(seconds)
                .is_ok_and(|time| self.zone.to_offset_info(time).abbreviation().as_bytes() == name)
        };
        matches!(name, [.., b'T' | b'K'])
            && ZONES.contains(&name)
            && !is_own(seconds)
            && !is_own(seconds - 3_600)
    }

    /// Whether the zone whose name begins `text`, such as `Europe/Paris`, has another offset than the configured zone
    /// at the Unix time `seconds`. An unknown zone counts as having another offset.
    #[cold]
    fn has_other_offset(&self, text: &[u8], seconds: i64) -> bool {
        let is_in_name = |byte: &&u8| byte.is_ascii_alphabetic() || b"/_-".contains(byte);
        let name = &text[..text.iter().take_while(is_in_name).count()];
        let named = str::from_utf8(name)
            .ok()
            .and_then(|name| TimeZone::get(name).ok());
        match (named, Timestamp::from_second(seconds)) {
            (Some(named), Ok(time)) => named.to_offset(time) != self.zone.to_offset(time),
            _ => true,
        }
    }

    #[inline]
    fn seconds(&mut self, minute: Minute) -> Option<i64> {
        if self.last.is_none_or(|(known, _)| known != minute) {
            self.last = Some((minute, self.looked_up(minute)?));
        }
        self.last.map(|(_, seconds)| seconds)
    }

    fn looked_up(&self, ((year, month, day), hour, minute, offset): Minute) -> Option<i64> {
        let in_year = |year| {
            let time = DateTime::new(year, month, day, hour, minute, 0, 0).ok()?;
            if let Some(offset) = offset {
                return Some(
                    Offset::from_seconds(offset)
                        .ok()?
                        .to_timestamp(time)
                        .ok()?
                        .as_second(),
                );
            }
            // An hour is repeated when summer time ends. Use its second occurrence unless that is still in the future.
            let either = self.zone.to_ambiguous_timestamp(time);
            let earlier = either.earlier().ok()?.as_second();
            let later = either.later().ok()?.as_second();
            Some(if later <= self.now_s + MAX_AHEAD_S {
                later
            } else {
                earlier
            })
        };
        if year != 0 {
            return in_year(year);
        }
        let this_year = self
            .zone
            .to_datetime(Timestamp::from_second(self.now_s).ok()?)
            .year();
        in_year(calendar::year_until(
            this_year,
            self.now_s + MAX_AHEAD_WITHOUT_YEAR_S,
            in_year,
        )?)
    }
}

#[inline]
fn guess(seconds: i64, nanos: u32, has_zone: bool) -> Result<Guess, NoTime> {
    if seconds <= 0 {
        return Err(NoTime::Missing);
    }
    let whole_ns = seconds.cast_unsigned().saturating_mul(SECOND_NS);
    let time_ns = whole_ns.saturating_add(nanos.into());
    Ok(Guess { time_ns, has_zone })
}

/// Returns the text from the position at which Squid, Mosquitto, Nagios and auditd write a Unix time, if the line has
/// such a form.
#[inline]
fn unix_time_in(line: &[u8]) -> Option<&[u8]> {
    const AUDIT: &[u8] = b" msg=audit(";
    if line.starts_with(b"type=") || line.starts_with(b"node=") {
        return Some(&line[memchr::memmem::find(line, AUDIT)? + AUDIT.len()..]);
    }
    if mantissa_of(line).is_some() {
        return Some(line);
    }
    let bracketed = line.strip_prefix(b"[");
    let time = bracketed.unwrap_or(line);
    let (seconds, after) = split_number(time);
    let has_form = match after {
        [b']', ..] => bracketed.is_some(),
        [b':', b' ', ..] => bracketed.is_none(),
        [b'.', rest @ ..] => matches!(
            split_number(rest),
            ([_, ..], [b' ' | b'\t' | b':' | b',' | b']', ..])
        ),
        _ => false,
    };
    let is_time = has_form && seconds.len() == 10 && seconds.starts_with(b"1");
    is_time.then_some(time)
}

/// Returns the digits after the point, if the text begins with Unix seconds as zap writes them: `1.70964402925e+09`.
#[inline]
fn mantissa_of(text: &[u8]) -> Option<&[u8]> {
    let (digits, after) = split_number(text.strip_prefix(b"1.")?);
    after.starts_with(b"e+09").then_some(digits)
}

/// Parses a Unix time in seconds, milliseconds, microseconds or nanoseconds. The seconds must have ten digits, as they
/// do from September 2001 on.
fn number(text: &[u8]) -> Result<Guess, NoTime> {
    if let Some(mantissa) = mantissa_of(text) {
        let mut nanoseconds = *b"1000000000000000000";
        let length = mantissa.len().min(nanoseconds.len() - 1);
        nanoseconds[1..=length].copy_from_slice(&mantissa[..length]);
        return number(&nanoseconds);
    }
    let (digits, _) = split_number(text);
    if !matches!(digits.len(), 10 | 13 | 16 | 19) {
        return Err(NoTime::Missing);
    }
    let nanos = match &text[10..] {
        [b'.', rest @ ..] => fraction(rest).0,
        rest => fraction(rest).0,
    };
    let seconds = text[..10]
        .iter()
        .fold(0, |sum, digit| sum * 10 + i64::from(digit - b'0'));
    guess(seconds, nanos, true)
}

/// Splits a text into its leading digits and the rest.
#[inline]
pub(super) fn split_number(text: &[u8]) -> (&[u8], &[u8]) {
    let digits = text.iter().take_while(|byte| byte.is_ascii_digit());
    text.split_at(digits.count())
}

#[inline]
fn two_digits(text: &[u8]) -> Option<i8> {
    match text {
        [tens @ b'0'..=b'9', ones @ b'0'..=b'9', ..] => Some(((tens - b'0') * 10 + (ones - b'0')) as i8),
        _ => None,
    }
}

/// Parses the UTC offset that follows a time of day. Returns the offset in seconds, and the rest of the text.
#[inline]
fn offset(text: &[u8]) -> (Option<i32>, &[u8]) {
    let unspaced = text.strip_prefix(b" ").unwrap_or(text);
    let named = unspaced
        .strip_prefix(b"UTC")
        .or_else(|| unspaced.strip_prefix(b"GMT"));
    // An offset with a single digit, as in `GMT-5`.
    if let Some([sign @ (b'+' | b'-'), hour @ b'0'..=b'9', rest @ ..]) = named
        && !rest.first().is_some_and(u8::is_ascii_digit)
    {
        let minutes = rest.strip_prefix(b":").and_then(two_digits);
        let seconds = i32::from(hour - b'0') * 3_600 + i32::from(minutes.unwrap_or(0)) * 60;
        let rest = &rest[minutes.map_or(0, |_| 3)..];
        return (Some(if *sign == b'-' { -seconds } else { seconds }), rest);
    }
    if let [sign @ (b'+' | b'-'), digits @ ..] = named.unwrap_or(unspaced)
        && let Some(hours @ 0..=14) = two_digits(digits)
    {
        let rest = digits[2..].strip_prefix(b":").unwrap_or(&digits[2..]);
        let minutes = two_digits(rest);
        // A sign and two digits after a space are more likely part of the message. So after a space, an offset must
        // have minutes.
        if minutes.is_some() || unspaced.len() == text.len() {
            let seconds = i32::from(hours) * 3_600 + i32::from(minutes.unwrap_or(0)) * 60;
            let rest = &rest[minutes.map_or(0, |_| 2)..];
            return (Some(if *sign == b'-' { -seconds } else { seconds }), rest);
        }
    }
    match named.or_else(|| text.strip_prefix(b"Z")) {
        Some(rest) => (Some(0), rest),
        None => (None, text),
    }
}

/// Whether the minute or the second is followed by further digits. That happens when another writer's line begins in
/// the middle of a timestamp.
#[inline]
fn is_cut_off(after_minute: &[u8]) -> bool {
    matches!(after_minute, [b'0'..=b'9', ..] | [b':', _, _, b'0'..=b'9', ..])
}

/// Parses OpenVPN's `us=445895`, which follows the time or its year, and returns it in nanoseconds.
#[inline]
fn microseconds_after(text: &[u8]) -> Option<u32> {
    let (digits, _) = split_number(text.strip_prefix(b" us=")?);
    let microseconds = Backwards(digits).number(1, 6)?;
    Some(microseconds * 1_000)
}

/// Parses the year at the end of a `ctime` date such as `Mon Jan 12 15:04:05 2006`. Returns the year and the rest of
/// the text.
#[inline]
fn year_after(text: &[u8]) -> Option<(i16, &[u8])> {
    match text {
        [b' ', year @ ..] if !year.get(4).is_some_and(u8::is_ascii_alphanumeric) => {
            let century = two_digits(year).filter(|century| matches!(century, 19 | 20))?;
            let number = i16::from(century) * 100 + i16::from(two_digits(&year[2..])?);
            Some((number, &year[4..]))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn ns(text: &str) -> u64 {
        text.parse::<Timestamp>().unwrap().as_nanosecond() as u64
    }

    fn find(line: &str, now: &str) -> Result<u64, NoTime> {
        let found = Times::new(&TimeZone::get("Europe/Berlin").unwrap(), ns(now)).find(line.as_bytes());
        found.map(|guess| guess.time_ns)
    }

    #[test]
    fn the_common_formats_give_the_same_time() {
        let whole = [
            "2024-03-05T13:07:09Z a",
            "2024-03-05 14:07:09 a",
            "2024-03-05 14:07:09 -12 degrees",
            "2024/03/05 14:07:09 [error] a",
            "    2024/03/05 14:07:09 [INFO] client: a",
            " 2024-03-05T13:07:09Z [WARN]  agent: a",
            "2024-03-05 13:07:09 UTC [12] LOG: a",
            "2024-03-05 08:07:09 GMT-5 a",
            "2024-03-05 18:37:09 GMT+5:30 a",
            "2024-03-05T08:07:09-05:00 a",
            "20240305 14:07:09 a",
            "1709644029: a",
            "[1709644029] a",
            "05 Mar 14:07:09 - a",
            r#"2024-03-05T13:07:09Z | {"date":"2019-04-01 10:00:00"}"#,
            "[1554112800] 2024-03-05 14:07:09 a",
            "I240305 14:07:09 1 a",
            "2024-03-05  8:07:09-05:00 0 [Note] a",
            "\x1b[36mtime\x1b[0m=2024-03-05T13:07:09Z a",
            "<189>52: 10.0.0.1 Mar  5 14:07:09 a",
            "2001:db8::12:34 - bob [05/Mar/2024:15:07:09 +0200] \"GET /\"",
            "192.168.10.5 - - [05/Mar/2024:15:07:09 +0200] \"GET /\"",
            "shop:443 172.16.100.9 - \"\" [05/Mar/2024:15:07:09 +0200] \"GET /\"",
            "https 2024-03-05T13:07:09Z app/shop",
            "# Time: 2024-03-05T13:07:09Z",
            "web-1  | [ERROR] Tuesday, 05 Mar 2024 14:07:09 a",
            " INFO [pool (1)] 2024-03-05 14:07:09 a",
            "\x1b[2m2024-03-05T13:07:09Z\x1b[0m a",
            "\"2024-03-05 14:07:09\",\"shop\"",
            "E, [2024-03-05T14:07:09 #1] ERROR -- : a",
            "type=order until=2019-01-01T00:00:00Z ts=2024-03-05T13:07:09Z",
            "Mar  5 14:07:09 host sshd[1]: a",
            "[Tue Mar 05 14:07:09 2024] [error] a",
            "Tue, 05 Mar 2024 13:07:09 GMT a",
            "Mar 05, 2024 2:07:09 PM org.Main run",
            "Mar\u{a0}05, 2024 2:07:09\u{202f}PM org.Main run",
            "05.03.2024 14:07:09 a",
            "2024-03-05 14:07:09 CET [12] LOG: a",
            "2024-03-05 14:07:09 POST /",
            "[05-Mar-2024 14:07:09 Europe/Paris] a",
            "level=info ts=2024-03-05T13:07:09Z msg=a",
            "time=\"2024-03-05T14:07:09+01:00\" level=info",
        ];
        let with_fraction = [
            "INFO  [main] 2024-03-05 14:07:09,250 a",
            "I0305 14:07:09.250000       1 main.go:1] a",
            "05-Mar-2024 14:07:09.250 INFO a",
            "Tue Mar  5 14:07:09 2024 us=250000 a",
            "2024-03-05 14:07:09 us=250000 a",
            "1:M 05 Mar 2024 14:07:09.250 * a",
            "1:M 05 Mar 14:07:09.250 * a",
            r#"caddy  | {"level":"info","ts":1709644029.25}"#,
            "1709644029.250 12 TCP_MISS",
            "1.70964402925e+09\tINFO\ta",
            r#"{"ts":1.70964402925e+09}"#,
            "type=LOGIN msg=audit(1709644029.250:7): a",
            r#"{"level":30,"time":1709644029250,"msg":"a"}"#,
            r#"{"ts":1709644029.25,"time":1500000000}"#,
            r#"{"t":{"$date":"2024-03-05T13:07:09.250+00:00"},"attr":{"time":1609644029}}"#,
            r#"{"a":"\"}","pod":{"time":"2020-01-01T00:00:00Z"},"requestReceivedTimestamp":"2024-03-05T13:07:09.25Z"}"#,
            r#"{"record": {"elapsed": {"repr": "0:00:01"}, "time": {"repr": "2024-03-05 13:07:09.25+00:00"}}}"#,
            r#"{"date":"2019-01-01 00:00:00","t":1609644029,"time":"2024-03-05T13:07:09.25Z"}"#,
            r#"{"until":"2020-01-01T00:00:00Z", "@timestamp": "2024-03-05T13:07:09.25Z"}"#,
        ];
        for (lines, time) in [
            (&whole[..], "2024-03-05T13:07:09Z"),
            (&with_fraction, "2024-03-05T13:07:09.25Z"),
        ] {
            for line in lines {
                assert_eq!(find(line, "2024-06-01T00:00Z"), Ok(ns(time)), "{line}");
            }
        }
    }

    #[test]
    fn milliseconds_after_a_colon_may_lack_their_zeros() {
        for (written, time) in [(":7", ".007"), (":11", ".011"), (":250", ".25"), (",11", ".11")] {
            let found = find(&format!("20240305-14:07:09{written}|a"), "2024-06-01T00:00Z");
            assert_eq!(found, Ok(ns(&format!("2024-03-05T13:07:09{time}Z"))), "{written}");
        }
    }

    #[test]
    fn a_doubtful_time_is_not_used() {
        for (line, why) in [
            ("03/05/2024 14:07:09 a", NoTime::Ambiguous),
            ("24/03/05 14:07:09 a", NoTime::Ambiguous),
            ("[1554112800] 03/05/2024 14:07:09 a", NoTime::Ambiguous),
            ("the certificate expired at 2019-01-01 00:00:00", NoTime::Missing),
            ("msg=a until=2019-01-01T00:00:00Z", NoTime::Missing),
            ("2024-03-05 05:07:09.123 PST [12] LOG: a", NoTime::OtherZone),
            ("[05-Mar-2024 05:07:09 America/Los_Angeles] a", NoTime::OtherZone),
            ("2024-02-30 14:07:09 a", NoTime::Missing),
            ("2024-03-05T14:2024-03-05T14:07:09Z a", NoTime::Missing),
            ("2024-03-05T14:07:2024-03-05T14:07:09Z a", NoTime::Missing),
        ] {
            assert_eq!(find(line, "2024-06-01T00:00Z"), Err(why), "{line}");
        }
    }

    #[test]
    fn a_date_in_a_message_is_no_time() {
        for line in [
            r#"  Parameters: {"since"=>"2019-04-01T10:00:00Z"}"#,
            "SELECT * FROM t WHERE created > '2019-04-01 10:00:00'",
            "WARNING:root:invoice is overdue (2019-04-01 10:00:00)",
            "Last-Modified: Mon, 01 Apr 2019 10:00:00 GMT",
            "    2019-04-01 10:00:00",
            "    2019-04-01 10:00:00 was the last [error]",
            "booked for 04/01/2019 10:00:00",
            "booked date=2019-04-01T10:00:00Z",
            r#"level=info msg="sent time=2019-04-01T10:00:00Z""#,
            r#"GET "/a [01/Apr/2019:10:00:00 +0000]""#,
            r#"{"order":{"time":"2019-04-01T10:00:00Z"}}"#,
            "type=order id=(1554112800)",
            "Mar 14:07:09 has no day",
            "1554112800.pdf was sent",
            "1554112800.1.pdf was sent",
            "1554112800:bob signed in",
            "- 1554112800 2019.04.01 #8# Apr 1 10:00:00 a",
        ] {
            assert_eq!(find(line, "2024-06-01T00:00Z"), Err(NoTime::Missing), "{line}");
        }
    }

    #[test]
    fn a_missing_year_and_a_repeated_hour_are_not_in_the_future() {
        for (line, now, time) in [
            ("Dec 31 23:00:00 a", "2024-01-01T00:00Z", "2023-12-31T22:00Z"),
            ("2024-10-27 02:30:00", "2024-10-27T00:30Z", "2024-10-27T00:30Z"),
            ("2024-10-27 02:30:00", "2024-10-27T01:30Z", "2024-10-27T01:30Z"),
        ] {
            assert_eq!(find(line, now), Ok(ns(time)), "{line} at {now}");
        }
    }

    #[test]
    fn a_given_format_is_found_after_other_words() {
        let zone = TimeZone::UTC;
        let mut times = Times::new(&zone, ns("2024-06-01T00:00Z"));
        let found = times.find_by("%m/%d/%Y %I:%M:%S %p", b"WARN [03/05/2024 02:07:09 PM] a");
        assert_eq!(found.unwrap().time_ns, ns("2024-03-05T14:07:09Z"));
    }

    proptest! {
        #[test]
        fn no_line_causes_a_panic(line in r#"(\{"ts":|type=\(|[0-9]{1,10}|[0-9]{2}:[0-9]{2}|2024-01-01 |Mar| PM|UTC|[-+:., /TZ"=é]){0,14}"#) {
            let _any = find(&line, "2024-06-01T00:00Z");
        }
    }
}
