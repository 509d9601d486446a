//! Notices that a line may state a time in a form that the agent doesn't read.

use super::time::SEARCHED_BYTES;

/// Whether the start of a line has a time of day, a Unix time, or a date and time without separators.
pub(super) fn seems_to_have_time(line: &[u8]) -> bool {
    let mut rest = &line[..line.len().min(SEARCHED_BYTES)];
    while let Some(start) = rest.iter().position(u8::is_ascii_digit) {
        let (number, after) = split_number(&rest[start..]);
        if begins_time(number, after) {
            return true;
        }
        rest = after;
    }
    false
}

fn begins_time(number: &[u8], after: &[u8]) -> bool {
    let (separator, after) = after.split_first().unwrap_or((&b'\n', &[]));
    let (second, after) = split_number(after);
    match (number.len(), separator, second.len()) {
        // `14:07` and `1:2:35`.
        (1 | 2, b':', 1 | 2) => true,
        // `14.07.09` and `14-07-09`.
        (2, b'.' | b'-', 2) => after.starts_with(&[*separator]),
        // `081109 203615` and `20081109T203615`.
        (6 | 8, _, 6) => true,
        // A Unix time, or `20081109203615`.
        (10 | 13 | 14 | 16 | 17 | 19, ..) => matches!(number[0], b'1' | b'2'),
        _ => false,
    }
}

fn split_number(text: &[u8]) -> (&[u8], &[u8]) {
    let digits = text.iter().take_while(|byte| byte.is_ascii_digit());
    text.split_at(digits.count())
}
