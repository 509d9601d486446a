//! Distinguishes the timestamp of a line from a date within its message, by the text that precedes it.

use quorate_ingest::lines::{colour_length, is_level_name, without_colours};

/// The names of fields that hold the timestamp of their line. Loggers write such a field before the fields of the
/// application. A node's decoder for JSON lines has a shorter list. That decoder has to be stricter, because it also
/// removes the field from the metadata.
pub(super) const TIME_KEYS: [&[u8]; 10] = [
    b"@timestamp",
    b"time",
    b"timestamp",
    b"ts",
    b"@t",
    b"Timestamp",
    b"timeMillis",
    b"asctime",
    b"requestReceivedTimestamp",
    b"log_time",
];
/// Field names that count only if a line has none of `TIME_KEYS`, because applications use these names for their own
/// fields too.
pub(super) const WEAK_TIME_KEYS: [&[u8]; 3] = [b"datetime", b"t", b"date"];
/// Texts that precede the time in known formats, such as MySQL's slow log and the logs of Amazon's load balancers.
const KNOWN_STARTS: [&[u8]; 8] = [
    b"# Time: ",
    b"http ",
    b"https ",
    b"h2 ",
    b"grpcs ",
    b"ws ",
    b"wss ",
    b"(",
];
const WEEKDAYS: [&[u8]; 7] = [b"Mon", b"Tue", b"Wed", b"Thu", b"Fri", b"Sat", b"Sun"];

/// Whether `date` is at a position where a known log format puts the timestamp of a line. `date` is the text from the
/// start of the date onwards, and `before` is the text that precedes it in the line.
#[inline]
pub(super) fn is_position_of_time(before: &[u8], date: &[u8]) -> bool {
    before.is_empty()
        || is_header(before)
        || is_indented_header(before, date)
        || is_access_log(before, date)
        || is_logfmt_key(before)
        || KNOWN_STARTS.contains(&before)
}

/// Whether `before` is a line header, which consists only of levels, weekdays, numbers, single letters, colour codes
/// and anything in brackets. A header may follow a Docker Compose service name. The opening quote of a CSV row counts
/// too.
fn is_header(before: &[u8]) -> bool {
    let mut rest = match before {
        b"\"" => return true,
        // An indented line continues a message, so it has no header. The exception is a line with an upper-case letter
        // before the date, because an upper-case level may be padded with spaces.
        [b' ' | b'\t', ..] if !before.iter().any(u8::is_ascii_uppercase) => return false,
        _ => without_service(before),
    };
    while let [byte, after @ ..] = rest {
        if let Some(length) = colour_length(rest) {
            rest = &rest[length..];
            continue;
        }
        rest = match byte {
            b'[' => memchr::memchr(b']', after).map_or(after, |end| &after[end + 1..]),
            b' ' | b'\t' | b':' | b',' | b'|' | b'-' | b'<' | b'>' | b'#' | b'.' => after,
            _ => {
                let length = rest
                    .iter()
                    .take_while(|byte| byte.is_ascii_alphanumeric())
                    .count();
                if !is_header_word(&rest[..length]) {
                    return false;
                }
                &rest[length..]
            }
        };
    }
    true
}

/// Whether the line is indented in the way that Consul and Nomad indent their lines. The level in brackets after the
/// time distinguishes such a line from the continuation of a message.
fn is_indented_header(before: &[u8], date: &[u8]) -> bool {
    let mut parts = date.split(|byte| matches!(byte, b'[' | b']'));
    let time = parts.next().unwrap_or_default();
    let level = parts.next().unwrap_or_default();
    before.trim_ascii().is_empty() && !time.iter().any(u8::is_ascii_lowercase) && is_level_name(level)
}

fn is_header_word(word: &[u8]) -> bool {
    let is_weekday = |short: &&[u8]| word == *short || word.starts_with(short) && word.ends_with(b"day");
    match word {
        [] => false,
        [letter] if letter.is_ascii_uppercase() => true,
        // A number of ten digits doesn't count as part of the header, because it may be a Unix time and so the line's
        // real timestamp.
        _ if word.iter().all(u8::is_ascii_digit) => word.len() != 10,
        _ => is_level_name(word) || WEEKDAYS.iter().any(is_weekday),
    }
}

/// Skips a Docker Compose service prefix such as `web-1 | `.
pub(super) fn without_service(before: &[u8]) -> &[u8] {
    let name = before.iter().take_while(|byte| **byte != b' ').count();
    let rest = before[name..].trim_ascii_start();
    rest.strip_prefix(b"| ").unwrap_or(before)
}

/// Whether `date` is the time of a Common Log Format line, which has `[05/Mar/2024:` after its first fields and before
/// the quoted request.
fn is_access_log(before: &[u8], date: &[u8]) -> bool {
    let has_form = matches!(date, [_, _, b'/', _, _, _, b'/', _, _, _, _, b':', ..]);
    let quotes = memchr::memchr_iter(b'"', before).count();
    has_form && before.ends_with(b" [") && quotes.is_multiple_of(2)
}

/// Whether the line is logfmt and `before` ends with the key of a time field. The line must begin with a field, and the
/// key must not be inside the value of another field.
fn is_logfmt_key(before: &[u8]) -> bool {
    let Some(before) = before.strip_suffix(b"=").or_else(|| before.strip_suffix(b"=\"")) else {
        return false;
    };
    let (earlier, key) = before.split_at(memchr::memrchr(b' ', before).map_or(0, |space| space + 1));
    let key = without_colours(key);
    let first_word = earlier.split(|byte| *byte == b' ').next().unwrap_or_default();
    let is_logfmt = earlier.is_empty() || first_word.contains(&b'=');
    let quotes = memchr::memchr_iter(b'"', earlier).count();
    let is_time = TIME_KEYS.contains(&key) || earlier.is_empty() && WEAK_TIME_KEYS.contains(&key);
    is_logfmt && quotes.is_multiple_of(2) && is_time
}
