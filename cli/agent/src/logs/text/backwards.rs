//! Parses the date that precedes a time of day.

use quorate_ingest::lines::calendar;

/// Year, month and day. The year is 0 if the line has none.
pub(super) type Date = (i16, i8, i8);

/// The text before a time of day, which is read from its end.
pub(super) struct Backwards<'a>(pub &'a [u8]);

impl Backwards<'_> {
    /// Parses the date at the end of the text. Returns `None` if there is no date, and `Some(None)` if it is ambiguous.
    #[inline]
    pub(super) fn date(&mut self) -> Option<Option<Date>> {
        let before_time = self.byte(b"T :_-")?;
        // Skip one more separator, if there is one. For example, MariaDB pads the hour with a space.
        self.byte(b", ");
        if before_time == b' '
            && let Some(month) = self.month()
        {
            self.byte(b" ")?;
            return Some(Some((0, month as i8, self.number(1, 2)? as i8)));
        }
        let length = self.0.len();
        let last = self.number(1, 8)?;
        let (year, month, day) = match length - self.0.len() {
            8 => (last / 10_000, last / 100 % 100, last % 100),
            // klog writes the level and `MMDD`.
            4 if matches!(self.0, [b'I' | b'W' | b'E' | b'F']) => (0, last / 100, last % 100),
            // CockroachDB writes the level and `YYMMDD`.
            6 if matches!(self.0, [b'I' | b'W' | b'E' | b'F']) => {
                (2_000 + last / 10_000, last / 100 % 100, last % 100)
            }
            4 => match self.before_year()? {
                Some((month, day)) => (last, month, day),
                None => return Some(None),
            },
            1 | 2 => match self.byte(b" -/.")? {
                // In `May 10:03:19`, the number before the colon is an hour and not a day, so there is no date.
                b' ' if before_time == b':' => return None,
                b' ' => {
                    self.byte(b" ");
                    (0, self.month()?, last)
                }
                separator => {
                    let month = self.number(1, 2).or_else(|| self.month())?;
                    self.byte(&[separator])?;
                    match self.number(4, 4) {
                        Some(year) => (year, month, last),
                        None => return self.number(1, 2).map(|_| None),
                    }
                }
            },
            _ => return None,
        };
        Some(Some((year as i16, month as i8, day as i8)))
    }

    /// Parses the month and day that precede a year. Returns `Some(None)` if their order is ambiguous.
    fn before_year(&mut self) -> Option<Option<(u32, u32)>> {
        let separator = self.byte(b" -/.")?;
        if let Some(month) = self.month() {
            self.byte(&[separator])?;
            return Some(Some((month, self.number(1, 2)?)));
        }
        self.byte(b",");
        let second = self.number(1, 2)?;
        self.byte(&[separator])?;
        if let Some(month) = self.month() {
            return Some(Some((month, second)));
        }
        // With dots, the day always comes first. With other separators the order is ambiguous. The order is not guessed
        // from values above 12, because the timestamps of a file would then be right on some days only.
        let first = self.number(1, 2)?;
        Some((separator == b'.').then_some((second, first)))
    }

    #[inline]
    fn byte(&mut self, any_of: &[u8]) -> Option<u8> {
        let (last, rest) = self.0.split_last().filter(|(last, _)| any_of.contains(last))?;
        self.0 = rest;
        Some(*last)
    }

    /// Parses the run of digits at the end of the text, if it has between `min` and `max` digits.
    #[inline]
    pub(super) fn number(&mut self, min: usize, max: usize) -> Option<u32> {
        let length = self
            .0
            .iter()
            .rev()
            .take_while(|byte| byte.is_ascii_digit())
            .count();
        let (rest, digits) = self.0.split_at(self.0.len() - length);
        (min..=max).contains(&length).then(|| {
            self.0 = rest;
            digits
                .iter()
                .fold(0, |sum, digit| sum * 10 + u32::from(digit - b'0'))
        })
    }

    fn month(&mut self) -> Option<u32> {
        let (rest, name) = self.0.split_last_chunk::<3>()?;
        let number = calendar::month(name)?;
        self.0 = rest;
        Some(number as u32)
    }
}
