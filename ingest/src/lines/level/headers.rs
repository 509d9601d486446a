//! Finds the level in the headers that state it as a symbol or a number.

use super::names::{self, Level};
use crate::push::scan;

/// A header of Cisco's ends within this many bytes, also behind that of syslog.
const CISCO_WITHIN_BYTES: usize = 160;
/// The highest priority of syslog, which is the lowest severity of the last facility.
const MAX_PRIORITY: u64 = 191;

/// Returns the level in a header of Redis or of Cisco.
#[inline]
pub(super) fn level(text: &[u8]) -> Option<Level> {
    of_redis(text).or_else(|| of_cisco(text))
}

/// Returns the level of a line that begins with a priority of syslog, such as `<11>`.
pub(super) fn of_priority(text: &[u8]) -> Option<Level> {
    let rest = text.strip_prefix(b"<")?;
    let length = rest.iter().take(4).position(|byte| *byte == b'>')?;
    let priority = scan::digits(&rest[..length]).filter(|priority| *priority <= MAX_PRIORITY)?;
    names::of_severity(priority % 8)
}

/// Redis writes a process id, a role, the time and a symbol for the level: `7:M 05 Mar 2024 14:07:09.250 # text`. Older
/// versions leave out the year.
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

/// Cisco's devices write a facility, a severity of syslog and a code: `%ASA-4-106023: text`.
#[inline]
fn of_cisco(text: &[u8]) -> Option<Level> {
    let start = &text[..text.len().min(CISCO_WITHIN_BYTES)];
    let header = &start[memchr::memchr(b'%', start)? + 1..];
    let is_in_header = |byte: &u8| byte.is_ascii_uppercase() || byte.is_ascii_digit() || b"_-".contains(byte);
    let length = header.iter().position(|byte| !is_in_header(byte))?;
    let mut parts = header[..length].rsplit(|byte| *byte == b'-').skip(1);
    match (parts.next()?, parts.next()?, header[length]) {
        (severity @ [_], [b'A'..=b'Z', ..], b':') => names::of_severity(scan::digits(severity)?),
        _ => None,
    }
}
