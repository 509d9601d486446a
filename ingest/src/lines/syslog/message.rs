//! The parts of a syslog message, in the format of RFC 3164 or RFC 5424.

use crate::lines::time::Time;
use crate::push::scan;

/// The byte order mark that RFC 5424 puts before a text in UTF-8.
const BOM: &[u8] = b"\xef\xbb\xbf";

/// The parts of a syslog message. A part that the message lacks is empty.
pub(super) struct Message<'a> {
    pub(super) time: Time,
    pub(super) host: &'a [u8],
    pub(super) app: &'a [u8],
    pub(super) procid: &'a [u8],
    pub(super) msgid: &'a [u8],
    /// The sequence number that Cisco's devices put first.
    pub(super) sequence: &'a [u8],
    /// The uptime, which Cisco's devices may write instead of the time.
    pub(super) uptime: &'a [u8],
    /// The card that logged the message, on Cisco's IOS XR.
    pub(super) node_id: &'a [u8],
    /// The structured data of RFC 5424, if it is well-formed.
    pub(super) structured_data: &'a [u8],
    pub(super) text: &'a [u8],
}

impl<'a> Message<'a> {
    pub(super) fn of_text(text: &'a [u8]) -> Message<'a> {
        Message {
            time: Time::Missing,
            host: b"",
            app: b"",
            procid: b"",
            msgid: b"",
            sequence: b"",
            uptime: b"",
            node_id: b"",
            structured_data: b"",
            text,
        }
    }
}

pub(super) fn without_bom(text: &[u8]) -> &[u8] {
    text.strip_prefix(BOM).unwrap_or(text)
}

/// Splits a text into the leading bytes for which `wanted` is true, and the rest.
pub(super) fn split_while(text: &[u8], wanted: impl Fn(&u8) -> bool) -> (&[u8], &[u8]) {
    text.split_at(text.iter().take_while(|byte| wanted(byte)).count())
}

/// Splits a text at its first space, which is dropped.
pub(super) fn word(text: &[u8]) -> (&[u8], &[u8]) {
    let (word, rest) = split_while(text, |byte| *byte != b' ');
    (word, rest.get(1..).unwrap_or_default())
}

/// Parses the digits at the start of a text, and returns their value and the rest. Returns `None` if there are no
/// digits or more than `max_digits`, or if the value doesn't fit into an `i32`.
pub(super) fn number(text: &[u8], max_digits: usize) -> Option<(i32, &[u8])> {
    let (digits, rest) = split_while(text, u8::is_ascii_digit);
    if !(1..=max_digits).contains(&digits.len()) {
        return None;
    }
    Some((scan::digits(digits)?.try_into().ok()?, rest))
}
