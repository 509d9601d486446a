//! Reads the labels of a stream in Loki's protobuf, such as `{job="api", pod="a"}`.

use quorate_line::{Label, quoted};

use super::builder::Builder;
use crate::{DecodeError, METRIC_NAME_LABEL};

/// Parses a label string. If the string is malformed, it becomes the value of a single label, so that the stream's
/// lines are still stored and can be found.
pub(super) fn read(text: &[u8], builder: &mut Builder) -> Result<Vec<Label>, DecodeError> {
    // Most streams have at most this many labels, including the service that may be added.
    let mut labels = Vec::with_capacity(8);
    let mut of_name = Vec::new();
    let mut of_value = Vec::new();
    let text = text.trim_ascii();
    let (name, braces) = text.split_at(memchr::memchr(b'{', text).unwrap_or(0));
    if !name.is_empty() {
        labels.push(builder.label(METRIC_NAME_LABEL.as_bytes(), name.trim_ascii())?);
    }
    let mut rest = match braces {
        [b'{', pairs @ .., b'}'] => Some(pairs.trim_ascii()),
        [] => Some(braces),
        _ => None,
    };
    while let Some(pairs @ [_, ..]) = rest {
        rest = None;
        if let Some((name, value, after)) = pair(pairs, &mut of_name, &mut of_value) {
            labels.push(builder.label(name, value)?);
            rest = Some(after);
        }
    }
    match rest {
        Some(_) => Ok(labels),
        None => Ok(vec![builder.label(b"invalid_labels", text)?]),
    }
}

/// Parses the first label. Returns its name, its value, and the text after its comma.
#[inline]
fn pair<'a: 'b, 'b>(
    text: &'a [u8],
    of_name: &'b mut Vec<u8>,
    of_value: &'b mut Vec<u8>,
) -> Option<(&'b [u8], &'b [u8], &'a [u8])> {
    let (name, rest) = match string(text, of_name) {
        Some(quoted) => quoted,
        None => {
            let (name, rest) =
                text.split_at(text.iter().position(|byte| matches!(byte, b'=' | b',' | b'"'))?);
            (name.trim_ascii_end(), rest)
        }
    };
    let (value, rest) = string(
        rest.trim_ascii_start().strip_prefix(b"=")?.trim_ascii_start(),
        of_value,
    )?;
    match rest.trim_ascii_start() {
        [b',', rest @ ..] | rest @ [] => Some((name, value, rest.trim_ascii_start())),
        _ => None,
    }
}

/// Parses the quoted string at the start of `text`. Returns its content and the rest of the text.
#[inline]
fn string<'a: 'b, 'b>(text: &'a [u8], buffer: &'b mut Vec<u8>) -> Option<(&'b [u8], &'a [u8])> {
    match text {
        [quote @ (b'"' | b'\''), rest @ ..] => {
            let (content, rest) = quoted::split(rest, *quote)?;
            // Vector doesn't escape its values, so a string with any invalid escape is taken literally. For example, in
            // `C:\logs\app.log` the invalid `\l` shows that `\a` is not meant as an escape either.
            Some((quoted::unescaped_if_valid(content, buffer), rest))
        }
        [b'`', rest @ ..] => memchr::memchr(b'`', rest).map(|end| (&rest[..end], &rest[end + 1..])),
        _ => None,
    }
}
