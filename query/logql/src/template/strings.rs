//! The template functions for strings.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode_str;
use quorate_go_template::Value::{Bool, Int, Text};
use quorate_go_template::go::{to_lower, to_upper};
use quorate_go_template::{ExecError, Value, escape_query};

/// Converts a number to a size. A negative number counts as 0.
fn size(number: i64) -> usize {
    usize::try_from(number).unwrap_or(0)
}

/// Returns an upper bound on the number of bytes that a call adds to its text argument. Only functions whose result may
/// be much longer than their arguments are considered. For all others, it returns 0.
pub(super) fn growth_bytes(name: &str, arguments: &[Value]) -> usize {
    match (name, arguments) {
        ("repeat", [Int(count), Text(text)]) => size(*count).saturating_mul(text.len()),
        ("indent" | "nindent", [Int(count), Text(text)]) => {
            size(*count).saturating_mul(text.split('\n').count())
        }
        ("alignLeft" | "alignRight", [Int(width), _]) => size(*width),
        ("replace", [Text(old), Text(new), Text(text)])
        | ("Replace", [Text(text), Text(old), Text(new), _]) => {
            text.matches(&**old).count().saturating_mul(new.len())
        }
        _ => 0,
    }
}

/// Calls a function for strings. Returns `None` if no function has this name and takes these arguments.
pub(super) fn call(name: &str, arguments: &[Value]) -> Option<Result<Value, ExecError>> {
    Some(Ok(match (name, arguments) {
        ("lower" | "ToLower", [Text(text)]) => to_lower(text).into(),
        ("upper" | "ToUpper", [Text(text)]) => to_upper(text).into(),
        ("title", [Text(text)]) => title(text).into(),
        ("trim" | "TrimSpace", [Text(text)]) => text.trim().into(),
        ("trimAll", [Text(set), Text(text)]) | ("Trim", [Text(text), Text(set)]) => {
            text.trim_matches(any_of(set)).into()
        }
        ("TrimLeft", [Text(text), Text(set)]) => text.trim_start_matches(any_of(set)).into(),
        ("TrimRight", [Text(text), Text(set)]) => text.trim_end_matches(any_of(set)).into(),
        ("trimPrefix", [Text(part), Text(text)]) | ("TrimPrefix", [Text(text), Text(part)]) => {
            text.strip_prefix(&**part).unwrap_or(text).into()
        }
        ("trimSuffix", [Text(part), Text(text)]) | ("TrimSuffix", [Text(text), Text(part)]) => {
            text.strip_suffix(&**part).unwrap_or(text).into()
        }
        ("contains", [Text(part), Text(text)]) => Bool(text.contains(&**part)),
        ("hasPrefix", [Text(part), Text(text)]) => Bool(text.starts_with(&**part)),
        ("hasSuffix", [Text(part), Text(text)]) => Bool(text.ends_with(&**part)),
        ("replace", [Text(old), Text(new), Text(text)]) => text.replace(&**old, new).into(),
        ("Replace", [Text(text), Text(old), Text(new), Int(count)]) => text
            .replacen(&**old, new, usize::try_from(*count).unwrap_or(usize::MAX))
            .into(),
        ("repeat", [Int(count @ 0..), Text(text)]) => text.repeat(size(*count)).into(),
        ("indent" | "nindent", [Int(count @ 0..), Text(text)]) => {
            let start = format!("\n{}", " ".repeat(size(*count)));
            format!(
                "{}{}",
                &start[usize::from(name == "indent")..],
                text.replace('\n', &start)
            )
            .into()
        }
        ("trunc", [Int(count @ 0..), Text(text)]) => return Some(substring(text, 0, *count)),
        ("trunc", [Int(count), Text(text)]) => return Some(substring(text, text.len() as i64 + count, -1)),
        ("substr", [Int(start), Int(end), Text(text)]) => return Some(substring(text, *start, *end)),
        ("alignLeft" | "alignRight", [Int(..0), text @ Text(_)]) => text.clone(),
        ("alignLeft", [Int(width), Text(text)]) => {
            let padded = text.chars().chain(std::iter::repeat(' '));
            padded.take(size(*width)).collect::<String>().into()
        }
        ("alignRight", [Int(width), Text(text)]) => {
            let padded = std::iter::repeat_n(' ', size(*width)).chain(text.chars());
            padded.skip(text.chars().count()).collect::<String>().into()
        }
        ("b64enc", [Text(text)]) => STANDARD.encode(&**text).into(),
        ("b64dec", [Text(text)]) => match STANDARD.decode(&**text) {
            Ok(bytes) => (*String::from_utf8_lossy(&bytes)).into(),
            Err(_) => "illegal base64 data".into(),
        },
        ("urlencode", [Text(text)]) => escape_query(text).into(),
        ("urldecode", [Text(text)]) => return Some(decode_query(text)),
        _ => return None,
    }))
}

fn any_of(characters: &str) -> impl Fn(char) -> bool {
    let set: BTreeSet<char> = characters.chars().collect();
    move |character| set.contains(&character)
}

fn title(text: &str) -> String {
    let ends_word =
        |last: char| last.is_whitespace() || last.is_ascii() && !last.is_alphanumeric() && last != '_';
    let capitalized = text.split_inclusive(ends_word).map(|word| {
        let (first, rest) = word.split_at(word.ceil_char_boundary(1));
        to_upper(first) + rest
    });
    capitalized.collect()
}

/// Returns a part of `text`. Positions count bytes, as in Loki. A negative `end` means the end of the text.
fn substring(text: &str, start: i64, end: i64) -> Result<Value, ExecError> {
    let end = usize::try_from(end).map_or(text.len(), |end| end.min(text.len()));
    let bytes = text.as_bytes().get(size(start)..end);
    let bytes = bytes.ok_or(ExecError::Expected("a start that isn't beyond the end"))?;
    Ok((*String::from_utf8_lossy(bytes)).into())
}

fn decode_query(text: &str) -> Result<Value, ExecError> {
    let is_code = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    if !text.split('%').skip(1).all(is_code) {
        return Err(ExecError::Expected("two hexadecimal digits after each %"));
    }
    Ok((*percent_decode_str(&text.replace('+', " ")).decode_utf8_lossy()).into())
}
