//! Finds the level in line headers that state the level as a symbol or a number.

use super::names::{self, Level};
use crate::lines::prefixes::{mnemonic, split_priority};
use crate::push::scan;

/// Returns the level of a line that begins with a header of Redis, or with a priority of syslog such as `<11>`.
#[inline]
pub(super) fn level(text: &[u8]) -> Option<Level> {
    of_redis(text).or_else(|| names::of_severity(split_priority(text)?.0 % 8))
}

/// Returns the level in a header of Redis. Such a header has a process id, a role, the time and a symbol for the level:
/// `7:M 05 Mar 2024 14:07:09.250 # text`. Older versions leave out the year.
#[inline]
fn of_redis(text: &[u8]) -> Option<Level> {
    const TIME_LENGTHS: [usize; 2] = ["05 Mar 2024 14:07:09.250".len(), "05 Mar 14:07:09.250".len()];
    let digits = text.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let [b':', b'M' | b'S' | b'C' | b'X', b' ', rest @ ..] = &text[digits..] else {
        return None;
    };
    TIME_LENGTHS
        .iter()
        .find_map(|&length| match rest.get(length..length + 3)? {
            b" . " | b" - " => Some(Level::Debug),
            b" * " => Some(Level::Info),
            b" # " => Some(Level::Warn),
            _ => None,
        })
}

/// Returns the level of a text that begins with Cisco's facility, severity and code, such as `%ASA-4-106023:`.
pub(super) fn of_cisco(text: &[u8]) -> Option<Level> {
    let mut parts = mnemonic(text)?.rsplit(|byte| *byte == b'-').skip(1);
    match (parts.next()?, parts.next()?) {
        (severity @ [_], [_, ..]) => names::of_severity(scan::digits(severity)?),
        _ => None,
    }
}
