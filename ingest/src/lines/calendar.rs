//! Parses the parts of dates that syslog and log files have in common.

const MONTHS: [&[u8]; 12] = [
    b"jan", b"feb", b"mar", b"apr", b"may", b"jun", b"jul", b"aug", b"sep", b"oct", b"nov", b"dec",
];

/// The number of a month such as `Jan`, from 1 to 12.
#[inline]
pub fn month(name: &[u8]) -> Option<i8> {
    let mut months = (1..).zip(MONTHS);
    months.find_map(|(number, known)| known.eq_ignore_ascii_case(name).then_some(number))
}

/// Parses the digits after a decimal point. Returns their value in nanoseconds, and the number of digits.
#[inline]
pub fn fraction(text: &[u8]) -> (u32, usize) {
    let length = text.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let used = &text[..length.min(9)];
    let value = used
        .iter()
        .fold(0, |sum, digit| sum * 10 + u32::from(digit - b'0'));
    (value * 10_u32.pow(9 - used.len() as u32), length)
}

/// Infers the year of a date that has none: the latest year that doesn't put the date after `latest_s`. `seconds_in`
/// returns the Unix time of the date in a given year.
pub fn year_until(this_year: i16, latest_s: i64, seconds_in: impl Fn(i16) -> Option<i64>) -> Option<i16> {
    // Search four years back, because the most recent 29 February may be that long ago.
    let mut years = (this_year - 4..=this_year + 1).rev();
    years.find(|year| seconds_in(*year).is_some_and(|seconds| seconds <= latest_s))
}
