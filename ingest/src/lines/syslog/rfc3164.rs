//! Parses the BSD format of syslog. RFC 3164 only describes existing practice, so any part of a message may be missing.
//! Anything that isn't recognized stays in the message's text.

use super::message::{Message, split_while, without_bom, word};
use super::times::Times;
use crate::lines::prefixes::mnemonic;
use crate::lines::time::Time;

/// The maximum length of a host name in DNS. The same limit is used for the other parts of the header.
const MAX_NAME_BYTES: usize = 255;

/// Parses the text that follows a message's priority, or the whole message if it has no priority.
pub(super) fn parse<'a>(text: &'a [u8], has_priority: bool, times: &Times<'_>) -> Message<'a> {
    let mut message = Message::of_text(text);
    let start = text.strip_prefix(b" ").unwrap_or(text);
    if let Some((time, rest)) = time(start, times) {
        message.time = time;
        message.text = rest;
        // No host follows if a colon comes next, or in `last message repeated`, which BSD's syslogd writes without a
        // host.
        if !rest.starts_with(b":") && !rest.starts_with(b" last message repeated ") {
            host(&mut message);
        }
        message.text = after_separator(message.text);
    } else if let Some(of_cisco) = cisco(start, times) {
        message = of_cisco;
    } else if !has_priority {
        return message;
    }
    tag(&mut message);
    message.msgid = mnemonic(message.text.trim_ascii_start()).unwrap_or_default();
    message.text = without_bom(message.text);
    message
}

fn time<'a>(text: &'a [u8], times: &Times<'_>) -> Option<(Time, &'a [u8])> {
    times.rfc3164(text).or_else(|| {
        let first = word(text).0;
        let first = first.strip_suffix(b":").unwrap_or(first);
        Some((times.rfc3339(first)?, &text[first.len()..]))
    })
}

/// Skips a space, a colon and another space, each only if it is there.
fn after_separator(mut text: &[u8]) -> &[u8] {
    text = text.strip_prefix(b" ").unwrap_or(text);
    match text {
        [b':', b' ', rest @ ..] | [b':', rest @ ..] => rest,
        _ => text,
    }
}

fn is_host(name: &[u8]) -> bool {
    let is_allowed = |byte: &u8| byte.is_ascii_alphanumeric() || b".-_:/@".contains(byte);
    (1..=MAX_NAME_BYTES).contains(&name.len()) && name.iter().all(is_allowed) && !name.ends_with(b":")
}

/// Takes the word after the time as the host, unless it is a tag or the whole text.
fn host(message: &mut Message<'_>) {
    let start = message.text.trim_ascii_start();
    let (first, rest) = word(start);
    let name = match first.strip_suffix(b":") {
        Some(name) if mnemonic(rest).is_some() => name,
        _ => first,
    };
    if is_host(name) && !rest.is_empty() {
        // UniFi's devices write their host name twice.
        let (second, after) = word(rest);
        let is_repeated = second == name && word(after).0.ends_with(b":");
        message.host = name;
        message.text = if is_repeated { after } else { &start[name.len()..] };
    }
}

/// Reads a header like `52: router1: 000048: *Mar  1 18:46:11.123 UTC: `. Any part may be missing, but there must be a
/// sequence number with its colon, unless the header is that of IOS XR.
fn cisco<'a>(mut text: &'a [u8], times: &Times<'_>) -> Option<Message<'a>> {
    let mut message = Message::of_text(text);
    let mut has_number = false;
    for _ in 0..4 {
        if let Some(of_ios_xr) = ios_xr(text, times) {
            let sequence = message.sequence;
            return Some(Message {
                sequence,
                ..of_ios_xr
            });
        }
        let (first, rest) = word(text);
        match first.strip_suffix(b":")? {
            digits if digits.len() <= 20 && digits.iter().all(u8::is_ascii_digit) => {
                has_number = true;
                if message.sequence.is_empty() {
                    message.sequence = digits;
                }
            }
            uptime if has_number && is_uptime(uptime) => {
                return Some(Message {
                    uptime,
                    text: rest,
                    ..message
                });
            }
            name if message.host.is_empty() && is_host(name) => message.host = name,
            _ => return None,
        }
        text = rest;
        // Without a sequence number, a leading `name:` is an ordinary tag, and the header isn't Cisco's.
        if !has_number {
            continue;
        }
        if let Some((time, rest)) = time(text, times) {
            message.time = time;
            message.text = after_separator(rest);
            return Some(message);
        }
        if mnemonic(text).is_some() {
            return Some(Message { text, ..message });
        }
    }
    None
}

/// Whether a word is an uptime as Cisco writes it: `00:00:46`, `1d02h`, `1w2d` or `2y13w`.
fn is_uptime(word: &[u8]) -> bool {
    const SHAPES: [&[u8]; 5] = [b"0:0:0", b"0:0:0.0", b"0d0h", b"0w0d", b"0y0w"];
    let runs = word.chunk_by(|one, other| one.is_ascii_digit() && other.is_ascii_digit());
    let shape = runs.map(|run| if run[0].is_ascii_digit() { b'0' } else { run[0] });
    SHAPES.iter().any(|known| shape.clone().eq(known.iter().copied()))
}

/// Reads `router1 RP/0/RSP0/CPU0:Mar  1 18:46:11.123 : `, where the host may be missing.
fn ios_xr<'a>(text: &'a [u8], times: &Times<'_>) -> Option<Message<'a>> {
    let (first, rest) = word(text);
    let has_host = is_host(first) && !first.contains(&b'/');
    let (host, text) = if has_host { (first, rest) } else { (&b""[..], text) };
    let (node_id, rest) = split_while(text, |byte| byte.is_ascii_alphanumeric() || *byte == b'/');
    if !node_id.contains(&b'/') || node_id.len() > MAX_NAME_BYTES {
        return None;
    }
    let (time, rest) = time(rest.strip_prefix(b":")?, times)?;
    Some(Message {
        time,
        host,
        node_id,
        ..Message::of_text(after_separator(rest))
    })
}

/// Takes `app: `, `app[12]: ` or `app[12] ` from the start of the text.
fn tag(message: &mut Message<'_>) {
    let is_allowed = |byte: &u8| byte.is_ascii_alphanumeric() || b".-_/@+()".contains(byte);
    let (app, rest) = split_while(message.text, is_allowed);
    let (procid, rest) = match rest {
        [b'[', rest @ ..] => match split_while(rest, is_allowed) {
            (procid, [b']', rest @ ..]) if matches!(rest, [] | [b':' | b' ', ..]) => (procid, rest),
            _ => return,
        },
        [b':'] | [b':', b' ', ..] => (&b""[..], rest),
        _ => return,
    };
    // Don't accept a number as the app name. It is probably a counter, and would put each message into its own stream.
    let is_name = app.len() <= MAX_NAME_BYTES && !app.iter().all(u8::is_ascii_digit);
    if is_name && procid.len() <= MAX_NAME_BYTES {
        message.app = app;
        message.procid = procid;
        message.text = after_separator(rest);
    }
}
