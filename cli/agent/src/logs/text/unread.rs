//! Detects lines that may have a timestamp in a format that the agent can't parse.

use std::net::{IpAddr, SocketAddr};

use super::time::split_number;

/// How many bytes of a line are searched. This is more than the parser searches, because the timestamp of a CSV row may
/// be in a late column.
const SEARCHED_BYTES: usize = 2_048;

/// Whether the start of a line has a time of day, a Unix time, or a date and time without separators.
pub(super) fn seems_to_have_time(line: &[u8]) -> bool {
    let line = &line[..line.len().min(SEARCHED_BYTES)];
    let mut rest = line;
    while let Some(at) = rest.iter().position(u8::is_ascii_digit) {
        let (number, after) = split_number(&rest[at..]);
        let offset = line.len() - after.len() - number.len();
        if begins_time(number, after) && !is_address(word_around(line, offset)) {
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

/// Returns the run of hexadecimal digits, colons and dots around `offset`.
fn word_around(line: &[u8], offset: usize) -> &str {
    let is_in_word = |byte: &&u8| byte.is_ascii_hexdigit() || matches!(byte, b':' | b'.');
    let start = offset - line[..offset].iter().rev().take_while(is_in_word).count();
    let end = offset + line[offset..].iter().take_while(is_in_word).count();
    let word = str::from_utf8(&line[start..end]).unwrap_or_default();
    word.trim_end_matches([':', '.'])
}

/// Whether a word is an IP, MAC or PCI address, or a hash.
fn is_address(word: &str) -> bool {
    let is_hash = word.len() >= 32 && !word.contains([':', '.']) && word.contains(char::is_alphabetic);
    let is_mac = word.split(':').map(str::len).eq([2; 6]);
    let is_pci = word.contains(':') && word.split([':', '.']).map(str::len).eq([4, 2, 2, 1]);
    is_hash || is_mac || is_pci || word.parse::<IpAddr>().is_ok() || word.parse::<SocketAddr>().is_ok()
}
