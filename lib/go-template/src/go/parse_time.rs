//! Parses times according to Go's layouts.

use jiff::ZonedDateTime;
use jiff::civil::{Date, Time};
use jiff::tz::{Offset, TimeZone};

use super::time::{MONTHS, Piece, WEEKDAYS, pieces};

/// Why a text doesn't match a time layout. The message imitates Go's.
#[derive(Debug, thiserror::Error)]
#[error("parsing time {text:?} as {layout:?}: {kind}")]
pub struct ParseTimeError {
    text: String,
    layout: String,
    kind: Mismatch,
}

#[derive(Debug, thiserror::Error)]
enum Mismatch {
    #[error("cannot parse {found:?} as {element:?}")]
    Element { found: String, element: String },
    #[error("extra text: {0:?}")]
    ExtraText(String),
    #[error("there is no such time")]
    NoSuchTime,
}

/// The state of the parser: the remaining text, and the fields that have been parsed so far.
#[derive(Default)]
struct Reader<'t> {
    rest: &'t str,
    year: i16,
    month: Option<i8>,
    day: Option<i8>,
    year_day: Option<i16>,
    hour: i8,
    minute: i8,
    second: i8,
    nanosecond: i32,
    is_afternoon: Option<bool>,
    offset_s: Option<i32>,
    zone: Option<&'t str>,
}

/// Implements Go's `time.ParseInLocation`, with UTC as the location.
pub fn parse_time(layout: &str, text: &str) -> Result<ZonedDateTime, ParseTimeError> {
    let error = |kind| ParseTimeError {
        text: text.to_owned(),
        layout: layout.to_owned(),
        kind,
    };
    let mut reader = Reader {
        rest: text,
        ..Reader::default()
    };
    let mut pieces = pieces(layout).peekable();
    while let Some((written, piece)) = pieces.next() {
        let before = reader.rest;
        if reader.piece(written, piece).is_none() {
            return Err(error(Mismatch::Element {
                found: before.to_owned(),
                element: written.to_owned(),
            }));
        }
        match (piece, pieces.peek()) {
            (_, Some((_, Piece::Fraction))) => {}
            // The seconds may be followed by a fraction even if the layout has none.
            (Piece::TwoSecond | Piece::OneSecond, _) => _ = reader.fraction(),
            _ => {}
        }
        while written == " " && pieces.next_if(|(next, _)| *next == " ").is_some() {}
    }
    if !reader.rest.is_empty() {
        return Err(error(Mismatch::ExtraText(reader.rest.to_owned())));
    }
    reader.time().ok_or_else(|| error(Mismatch::NoSuchTime))
}

impl<'t> Reader<'t> {
    fn piece(&mut self, written: &str, piece: Piece) -> Option<()> {
        use Piece::*;
        // A piece of the layout such as `01` needs two digits. A piece such as `1` accepts one or two.
        let min = if written.starts_with('0') {
            written.len()
        } else {
            1
        };
        match piece {
            Literal if written == " " && self.rest.is_empty() => {}
            Literal if written == " " => self.rest = self.rest.strip_prefix(' ')?.trim_start_matches(' '),
            Literal => self.rest = self.rest.strip_prefix(written)?,
            Fraction if written.ends_with('9') => _ = self.fraction(),
            Fraction => _ = self.fraction().filter(|length| *length == written.len())?,
            Year => self.year = self.number(4, 4)?,
            SpacedYear => {
                self.rest = self.rest.strip_prefix('_')?;
                self.year = self.number(4, 4)?;
            }
            TwoYear => {
                self.year = self
                    .number(2, 2)
                    .map(|year: i16| year + if year >= 69 { 1_900 } else { 2_000 })?
            }
            Month | ShortMonth => self.month = Some(self.name(&MONTHS, piece == ShortMonth)? + 1),
            TwoMonth | OneMonth => self.month = Some(self.number(min, 2)?),
            Weekday | ShortWeekday => _ = self.name(&WEEKDAYS, piece == ShortWeekday)?,
            YearDay => self.year_day = Some(self.number(3, 3)?),
            SpacedYearDay => self.year_day = Some(self.spaced().number(1, 3)?),
            SpacedDay => self.day = Some(self.spaced().number(1, 2)?),
            TwoDay | OneDay => self.day = Some(self.number(min, 2)?),
            TwoHour => self.hour = self.number(1, 2)?,
            TwoHour12 | OneHour12 => self.hour = self.number(min, 2).filter(|hour| *hour <= 12)?,
            TwoMinute | OneMinute => self.minute = self.number(min, 2)?,
            TwoSecond | OneSecond => self.second = self.number(min, 2)?,
            UpperHalf | LowerHalf => {
                let morning = if piece == UpperHalf { "AM" } else { "am" };
                let half = self.take(2).filter(|half| *half == written || *half == morning)?;
                self.is_afternoon = Some(half == written);
            }
            Zone if self.rest.starts_with(['+', '-']) => self.offset_s = Some(self.offset("-07")?),
            Zone => {
                let length = self.rest.bytes().take_while(u8::is_ascii_uppercase).count();
                self.zone = Some(self.take(length).filter(|_| (3..=5).contains(&length))?);
            }
            Offset => self.offset_s = Some(self.offset(written)?),
        }
        Some(())
    }

    fn take(&mut self, bytes: usize) -> Option<&'t str> {
        let taken;
        (taken, self.rest) = self.rest.split_at_checked(bytes)?;
        Some(taken)
    }

    fn spaced(&mut self) -> &mut Self {
        self.rest = self.rest.trim_start_matches(' ');
        self
    }

    fn number<T: std::str::FromStr>(&mut self, min: usize, max: usize) -> Option<T> {
        let digits = self.rest.bytes().take(max).take_while(u8::is_ascii_digit).count();
        self.take(digits).filter(|_| digits >= min)?.parse().ok()
    }

    /// Consumes the name that comes next, ignoring case, and returns its index in `names`. If `is_short` is set, only
    /// the first three letters of each name are expected.
    fn name(&mut self, names: &[&str], is_short: bool) -> Option<i8> {
        let names = names.iter().map(|name| if is_short { &name[..3] } else { name });
        let comes = |name: &str| {
            self.rest
                .get(..name.len())
                .is_some_and(|next| next.eq_ignore_ascii_case(name))
        };
        let (at, name) = (0..).zip(names).find(|(_, name)| comes(name))?;
        self.take(name.len()).map(|_| at)
    }

    /// Parses a fraction of a second if one comes next, and returns its length including the decimal separator.
    fn fraction(&mut self) -> Option<usize> {
        let after = self.rest.strip_prefix(['.', ','])?;
        let digits = after.bytes().take_while(u8::is_ascii_digit).count();
        let nine = after.get(..digits.min(9)).filter(|nine| !nine.is_empty())?;
        self.nanosecond = format!("{nine:0<9}").parse().ok()?;
        self.take(1 + digits).map(str::len)
    }

    fn offset(&mut self, layout: &str) -> Option<i32> {
        let sign = match self.take(1)? {
            "Z" if layout.starts_with('Z') => return Some(0),
            "+" => 1,
            "-" => -1,
            _ => return None,
        };
        let mut seconds = 0;
        let parts = layout.bytes().filter(u8::is_ascii_digit).count() / 2;
        for unit_s in [3_600, 60, 1].into_iter().take(parts) {
            if unit_s < 3_600 && layout.contains(':') {
                self.rest = self.rest.strip_prefix(':')?;
            }
            seconds += unit_s * self.number::<i32>(2, 2).filter(|part| *part <= 60)?;
        }
        Some(sign * seconds)
    }

    fn time(&self) -> Option<ZonedDateTime> {
        let date = Date::new(self.year, self.month.unwrap_or(1), self.day.unwrap_or(1)).ok()?;
        let date = match self.year_day {
            Some(day) => date.with().day_of_year(day).build().ok()?,
            None => date,
        };
        if self.month.is_some_and(|month| month != date.month())
            || self.day.is_some_and(|day| day != date.day())
        {
            return None;
        }
        let hour = match self.is_afternoon {
            Some(true) if self.hour < 12 => self.hour + 12,
            Some(false) if self.hour == 12 => 0,
            _ => self.hour,
        };
        let time = Time::new(hour, self.minute, self.second, self.nanosecond).ok()?;
        let offset_s = self.offset_s.unwrap_or_default();
        let zone = match self.zone {
            Some("UTC") => TimeZone::UTC,
            None if offset_s == 0 => TimeZone::UTC,
            None => TimeZone::fixed(Offset::from_seconds(offset_s).ok()?),
            // Go keeps the name of a zone and doesn't look up its offset. The sign is inverted because in POSIX,
            // offsets to the west are positive.
            Some(name) => {
                let sign = if offset_s < 0 { '+' } else { '-' };
                let all = offset_s.abs();
                TimeZone::posix(&format!(
                    "{name}{sign}{}:{:02}:{:02}",
                    all / 3_600,
                    all / 60 % 60,
                    all % 60
                ))
                .ok()?
            }
        };
        date.to_datetime(time).to_zoned_datetime(zone).ok()
    }
}
