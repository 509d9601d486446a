//! Formats times by Go's layouts. A layout shows how the reference time 2006-01-02 15:04:05 -0700 should look.

use jiff::ZonedDateTime;
use jiff::tz::TimeZone;

pub(super) const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
pub(super) const WEEKDAYS: [&str; 7] = [
    "Sunday",
    "Monday",
    "Tuesday",
    "Wednesday",
    "Thursday",
    "Friday",
    "Saturday",
];

/// Go's zero time, the beginning of the year 1, in Unix seconds.
pub const ZERO_TIME_S: i64 = -62_135_596_800;

/// The pieces of a layout and their meanings. If one piece is a prefix of another, the longer one comes first.
const PIECES: [(&str, Piece); 34] = {
    use Piece::*;
    [
        ("January", Month),
        ("Jan", ShortMonth),
        ("Monday", Weekday),
        ("Mon", ShortWeekday),
        ("MST", Zone),
        ("002", YearDay),
        ("01", TwoMonth),
        ("02", TwoDay),
        ("03", TwoHour12),
        ("04", TwoMinute),
        ("05", TwoSecond),
        ("06", TwoYear),
        ("15", TwoHour),
        ("2006", Year),
        ("_2006", SpacedYear),
        ("__2", SpacedYearDay),
        ("_2", SpacedDay),
        ("PM", UpperHalf),
        ("pm", LowerHalf),
        ("-07:00:00", Offset),
        ("-070000", Offset),
        ("-07:00", Offset),
        ("-0700", Offset),
        ("-07", Offset),
        ("Z07:00:00", Offset),
        ("Z070000", Offset),
        ("Z07:00", Offset),
        ("Z0700", Offset),
        ("Z07", Offset),
        ("1", OneMonth),
        ("2", OneDay),
        ("3", OneHour12),
        ("4", OneMinute),
        ("5", OneSecond),
    ]
};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Piece {
    /// A character that stands for itself.
    Literal,
    /// A fraction of a second, such as `.000` or `.999`.
    Fraction,
    Year,
    SpacedYear,
    TwoYear,
    Month,
    ShortMonth,
    TwoMonth,
    OneMonth,
    Weekday,
    ShortWeekday,
    YearDay,
    SpacedYearDay,
    TwoDay,
    SpacedDay,
    OneDay,
    TwoHour,
    TwoHour12,
    OneHour12,
    TwoMinute,
    OneMinute,
    TwoSecond,
    OneSecond,
    UpperHalf,
    LowerHalf,
    Zone,
    Offset,
}

/// The pieces of a layout, each with its text.
pub(super) fn pieces(layout: &str) -> impl Iterator<Item = (&str, Piece)> {
    let mut rest = layout;
    std::iter::from_fn(move || {
        let next = rest.chars().next()?;
        let is_piece = |(text, _): &&(&str, Piece)| {
            // "Jan" in "Janet" is not a month, and "Mon" in "Month" is not a weekday.
            let word = matches!(*text, "Jan" | "Mon");
            rest.strip_prefix(text)
                .is_some_and(|tail| !word || !tail.starts_with(|c: char| c.is_ascii_lowercase()))
        };
        let (length, piece) = match (fraction_length(rest), PIECES.iter().find(is_piece)) {
            (Some(length), _) => (length, Piece::Fraction),
            (None, Some((text, piece))) => (text.len(), *piece),
            (None, None) => (next.len_utf8(), Piece::Literal),
        };
        let text;
        (text, rest) = rest.split_at(length);
        Some((text, piece))
    })
}

fn fraction_length(layout: &str) -> Option<usize> {
    let digits = layout.strip_prefix(['.', ','])?;
    let digit = digits.chars().next().filter(|c| matches!(c, '0' | '9'))?;
    let after = digits.trim_start_matches(digit);
    (!after.starts_with(|c: char| c.is_ascii_digit())).then_some(layout.len() - after.len())
}

/// Implements Go's `time.Time.Format`.
pub fn format_time(time: &ZonedDateTime, layout: &str) -> String {
    let mut out = String::new();
    for (text, piece) in pieces(layout) {
        match piece {
            Piece::Literal => out.push_str(text),
            _ => out.push_str(&show(time, text, piece)),
        }
    }
    out
}

/// Returns the name of a month, where 1 is January.
pub fn month_name(month: i64) -> &'static str {
    MONTHS[(month.rem_euclid(12) as usize + 11) % 12]
}

/// Returns the name of a day of the week, where 0 is Sunday.
pub fn weekday_name(day: i64) -> &'static str {
    WEEKDAYS[day.rem_euclid(7) as usize]
}

/// Returns this machine's time zone from `TZ` or `/etc/localtime`, or UTC if neither gives one.
pub fn local_zone() -> TimeZone {
    TimeZone::try_system().unwrap_or(TimeZone::UTC)
}

/// Implements Go's `time.Location.String`. The name is empty for a zone that is only an offset.
pub fn zone_name(zone: &TimeZone) -> &str {
    zone.iana_name().unwrap_or_default()
}

fn fraction(time: &ZonedDateTime, layout: &str) -> String {
    let all = format!("{}{:09}", &layout[..1], time.subsec_nanosecond());
    let shown = &all[..layout.len().min(all.len())];
    if layout.ends_with('0') {
        return shown.to_owned();
    }
    shown
        .trim_end_matches('0')
        .trim_end_matches(['.', ','])
        .to_owned()
}

fn show(time: &ZonedDateTime, text: &str, piece: Piece) -> String {
    use Piece::*;
    let hour12 = (time.hour() + 11) % 12 + 1;
    let month = month_name(time.month().into());
    let weekday = weekday_name(time.weekday().to_sunday_zero_offset().into());
    match piece {
        Literal => text.to_owned(),
        Fraction => fraction(time, text),
        Year => format!("{:04}", time.year()),
        SpacedYear => format!("_{:04}", time.year()),
        TwoYear => format!("{:02}", time.year().rem_euclid(100)),
        Month => month.to_owned(),
        ShortMonth => month[..3].to_owned(),
        TwoMonth => format!("{:02}", time.month()),
        OneMonth => time.month().to_string(),
        Weekday => weekday.to_owned(),
        ShortWeekday => weekday[..3].to_owned(),
        YearDay => format!("{:03}", time.day_of_year()),
        SpacedYearDay => format!("{:3}", time.day_of_year()),
        TwoDay => format!("{:02}", time.day()),
        SpacedDay => format!("{:2}", time.day()),
        OneDay => time.day().to_string(),
        TwoHour => format!("{:02}", time.hour()),
        TwoHour12 => format!("{hour12:02}"),
        OneHour12 => hour12.to_string(),
        TwoMinute => format!("{:02}", time.minute()),
        OneMinute => time.minute().to_string(),
        TwoSecond => format!("{:02}", time.second()),
        OneSecond => time.second().to_string(),
        UpperHalf => if time.hour() < 12 { "AM" } else { "PM" }.to_owned(),
        LowerHalf => if time.hour() < 12 { "am" } else { "pm" }.to_owned(),
        Zone => {
            let zone = time.time_zone();
            let info = zone.to_offset_info(time.timestamp());
            match info.abbreviation() {
                name if zone.iana_name().is_none() && name.starts_with(['+', '-']) => offset(time, "-0700"),
                name => name.to_owned(),
            }
        }
        Offset => offset(time, text),
    }
}

/// Formats the offset from UTC according to a layout such as `-0700` or `Z07:00`.
fn offset(time: &ZonedDateTime, layout: &str) -> String {
    let seconds = time.offset().seconds();
    if seconds == 0 && layout.starts_with('Z') {
        return "Z".to_owned();
    }
    let sign = if seconds < 0 { '-' } else { '+' };
    let all = seconds.unsigned_abs();
    let between = if layout.contains(':') { ":" } else { "" };
    let mut text = format!(
        "{sign}{:02}{between}{:02}{between}{:02}",
        all / 3_600,
        all / 60 % 60,
        all % 60
    );
    text.truncate(layout.len());
    text
}

/// A time as Go prints it.
pub fn show_time(time: &ZonedDateTime) -> String {
    format_time(time, "2006-01-02 15:04:05.999999999 -0700 MST")
}

/// A duration as Go prints it: `1h2m3.5s`, `15ms`.
pub fn format_duration_ns(nanoseconds: i64) -> String {
    const MINUTE: u64 = 60_000_000_000;
    let all = nanoseconds.unsigned_abs();
    let text = match all {
        0 => "0s".to_owned(),
        1..1_000 => format!("{all}ns"),
        1_000..1_000_000 => format!("{}µs", decimal(all, 1_000)),
        1_000_000..1_000_000_000 => format!("{}ms", decimal(all, 1_000_000)),
        _ => {
            let seconds = decimal(all % MINUTE, 1_000_000_000);
            match (all / MINUTE / 60, all / MINUTE % 60) {
                (0, 0) => format!("{seconds}s"),
                (0, minutes) => format!("{minutes}m{seconds}s"),
                (hours, minutes) => format!("{hours}h{minutes}m{seconds}s"),
            }
        }
    };
    if nanoseconds < 0 { format!("-{text}") } else { text }
}

/// Formats `all / unit` as an exact decimal without trailing zeros. `unit` must be a power of ten.
fn decimal(all: u64, unit: u64) -> String {
    let digits = unit.ilog10() as usize;
    let fraction = format!("{:0digits$}", all % unit);
    let text = format!("{}.{fraction}", all / unit);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn layouts_show_what_go_shows() {
        let time: ZonedDateTime = "2026-03-04T15:06:07.089-05:00[America/New_York]".parse().unwrap();
        for (layout, text) in [
            ("2006-01-02T15:04:05Z07:00", "2026-03-04T15:06:07-05:00"),
            ("Mon Jan _2 15:04:05 2006", "Wed Mar  4 15:06:07 2026"),
            (
                "Monday, January 2 at 3:04 PM MST",
                "Wednesday, March 4 at 3:06 PM EST",
            ),
            ("02.01.06 03pm -07", "04.03.26 03pm -05"),
            ("15:04:05.000 .999 05.999999", "15:06:07.089 .089 07.089"),
            ("002 __2 Month Janet 1/2", "063  63 Month Janet 3/4"),
        ] {
            assert_eq!(format_time(&time, layout), text, "{layout}");
        }
        assert_eq!(show_time(&time), "2026-03-04 15:06:07.089 -0500 EST");
        let utc = time.with_time_zone(jiff::tz::TimeZone::UTC);
        assert_eq!(format_time(&utc, "15:04Z07:00 MST"), "20:06Z UTC");
    }

    #[test]
    fn durations_show_what_go_shows() {
        for (nanoseconds, text) in [
            (0, "0s"),
            (15, "15ns"),
            (1_500, "1.5µs"),
            (15_000_000, "15ms"),
            (-1_500_000_000, "-1.5s"),
            (60_000_000_000, "1m0s"),
            (3_723_500_000_000, "1h2m3.5s"),
            (360_000_000_000_000, "100h0m0s"),
        ] {
            assert_eq!(format_duration_ns(nanoseconds), text);
        }
    }
}
