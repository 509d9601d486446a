//! The format of RFC 5424.

use super::message::{Message, split_while, without_bom, word};
use super::times::Times;
use crate::DecodeError;
use crate::lines::builder::Builder;
use crate::lines::time::Time;

/// The maximum length of the name of an element or a parameter. The RFC allows only 32 bytes, but some senders exceed
/// that.
const MAX_NAME_BYTES: usize = 128;

/// Parses the text that follows a message's version number. Returns `None` if the header is malformed.
pub(super) fn parse<'a>(text: &'a [u8], times: &Times<'_>) -> Option<Message<'a>> {
    let (time, mut rest) = match word(text) {
        (b"-", rest) => (Time::Missing, rest),
        (time, rest) => (times.rfc3339(time)?, rest),
    };
    let mut next = || {
        let part;
        let is_over = rest.is_empty();
        (part, rest) = word(rest);
        match part {
            // Fail only if the message ends before this part of the header. An empty part is not an error, because
            // rsyslog writes one for a message without a tag.
            _ if is_over => None,
            b"-" => Some(&b""[..]),
            _ => Some(part),
        }
    };
    let host = next()?;
    let app = next()?;
    let procid = next()?;
    let msgid = next()?;
    let (structured_data, text) = match rest {
        [b'-'] => (&b""[..], &b""[..]),
        [b'-', b' ', text @ ..] => (&b""[..], text),
        _ => match elements(rest, &mut |_, _, _| {}) {
            // If no text follows the structured data, use the structured data as the text too, so that the line isn't
            // empty.
            Some([] | [b' ']) => (rest, rest),
            Some([b' ', text @ ..]) => (&rest[..rest.len() - text.len()], text),
            // Otherwise all of the rest is text. This covers Heroku, which omits the structured data entirely, and
            // malformed structured data.
            _ => (&b""[..], rest),
        },
    };
    // Drop a leading space. When rsyslog converts a message from RFC 3164, it keeps the space that followed the tag.
    let text = text.strip_prefix(b" ").unwrap_or(text);
    Some(Message {
        time,
        host,
        app,
        procid,
        msgid,
        structured_data,
        ..Message::of_text(without_bom(text))
    })
}

fn name(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let (name, rest) = split_while(text, |byte| byte.is_ascii_graphic() && !b"=]\"".contains(byte));
    (1..=MAX_NAME_BYTES).contains(&name.len()).then_some((name, rest))
}

/// Parses the structured data at the start of `text`. For each parameter, calls `found` with the id of its element, its
/// name and its escaped value. An element without parameters is reported as one parameter with an empty name and the
/// value `true`. Returns the rest of the text, or `None` if the structured data is malformed.
fn elements<'a>(
    mut text: &'a [u8],
    found: &mut impl FnMut(&'a [u8], &'a [u8], &'a [u8]),
) -> Option<&'a [u8]> {
    loop {
        let (id, mut rest) = name(text.strip_prefix(b"[")?)?;
        if rest.starts_with(b"]") {
            // Accept an element without parameters only if its id has an `@`, so that a text like `[main] started` is
            // not taken for an element. Valid ids without `@` are registered with IANA, and those elements have
            // parameters.
            id.contains(&b'@').then(|| found(id, b"", b"true"))?;
        }
        while let Some(parameter) = rest.strip_prefix(b" ") {
            let (name, quoted) = name(parameter)?;
            let value = quoted.strip_prefix(b"=\"")?;
            let mut end = 0;
            while *value.get(end)? != b'"' {
                end += 1 + usize::from(value[end] == b'\\');
            }
            found(id, name, &value[..end]);
            rest = &value[end + 1..];
        }
        text = rest.strip_prefix(b"]")?;
        if !text.starts_with(b"[") {
            return Some(text);
        }
    }
}

/// Adds a field for each parameter, named `<element id>_<parameter name>`. The values of a repeated parameter are
/// joined by commas.
pub(super) fn add_fields(structured_data: &[u8], builder: &mut Builder) -> Result<(), DecodeError> {
    let mut parameters = Vec::new();
    elements(structured_data, &mut |id, name, value| {
        parameters.push((id, name, value));
    });
    parameters.sort_by_key(|(id, name, _)| (*id, *name));
    let mut key = Vec::new();
    let mut joined = Vec::new();
    for repeats in parameters.chunk_by(|one, next| (one.0, one.1) == (next.0, next.1)) {
        let (id, name, _) = repeats[0];
        key.clear();
        key.extend_from_slice(id);
        key.extend((!name.is_empty()).then_some(b'_'));
        key.extend_from_slice(name);
        joined.clear();
        for (position, (_, _, value)) in repeats.iter().enumerate() {
            joined.extend((position > 0).then_some(b','));
            unescape(value, &mut joined);
        }
        builder.field(&key, &joined)?;
    }
    Ok(())
}

/// Appends a parameter value to `plain`, with `\"`, `\\` and `\]` unescaped. Before any other character, a backslash
/// stands for itself.
fn unescape(mut value: &[u8], plain: &mut Vec<u8>) {
    while let [b'\\', byte @ (b'"' | b'\\' | b']'), rest @ ..] | [byte, rest @ ..] = value {
        plain.push(*byte);
        value = rest;
    }
}
