//! Reads JSON in place, as far as it is well formed. Like Loki, it checks only what it needs to find the next value.

use memchr::memchr3;
use quorate_line::quoted::{self, strictly_unescaped};

/// A syntax error, in the words that Loki shows in `__error_details__`.
#[derive(Debug, Clone, Copy, thiserror::Error)]
pub(crate) enum JsonError {
    #[error("Malformed JSON error")]
    Syntax,
    #[error("Unknown value type")]
    Value,
    #[error("Value is string, but can't find closing '\"' symbol")]
    String,
    #[error("Value is array, but can't find closing ']' symbol")]
    Array,
    #[error("Value looks like object, but can't find closing '}}' symbol")]
    Object,
    #[error("Encountered an invalid escape sequence in a string")]
    Escape,
    #[error("expecting json object(6), but it is not")]
    NotPacked,
    #[error("objects nest more than {MAX_DEPTH} deep")]
    Depth,
}

/// The maximum depth to which nested objects are flattened into labels. The depth is limited because the text of an
/// object is scanned once for each level of nesting.
pub(crate) const MAX_DEPTH: usize = 64;

/// A value as it is written.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Json<'a> {
    /// A string without its quotes.
    String(&'a str),
    /// A number or a boolean.
    Plain(&'a str),
    Object(&'a str),
    Array(&'a str),
    Null,
}

/// A step of a path into a value.
#[derive(Debug, Clone)]
pub(crate) enum Step {
    Key(String),
    Index(usize),
}

fn skip_space(text: &str) -> &str {
    let spaces = text
        .bytes()
        .take_while(|byte| matches!(byte, b' ' | b'\n' | b'\r' | b'\t'));
    &text[spaces.count()..]
}

/// Returns the offset of the closing quote in the bytes that follow an opening one.
#[inline]
fn closing_quote(bytes: &[u8]) -> Option<usize> {
    Some(quoted::split(bytes, b'"')?.0.len())
}

fn split_block(text: &str, open: u8, close: u8) -> Option<(&str, &str)> {
    let bytes = text.as_bytes();
    let mut at = 1;
    let mut depth = 1_usize;
    while depth > 0 {
        at += memchr3(b'"', open, close, &bytes[at..])? + 1;
        match bytes[at - 1] {
            b'"' => at += closing_quote(&bytes[at..])? + 1,
            found if found == open => depth += 1,
            _ => depth -= 1,
        }
    }
    Some(text.split_at(at))
}

/// The first value, and what follows it.
fn split_value(text: &str) -> Result<(Json<'_>, &str), JsonError> {
    let text = skip_space(text);
    let first = *text.as_bytes().first().ok_or(JsonError::Syntax)?;
    match first {
        b'"' => {
            let end = 1 + closing_quote(&text.as_bytes()[1..]).ok_or(JsonError::String)?;
            Ok((Json::String(&text[1..end]), &text[end + 1..]))
        }
        b'{' => {
            let (object, rest) = split_block(text, b'{', b'}').ok_or(JsonError::Object)?;
            Ok((Json::Object(object), rest))
        }
        b'[' => {
            let (array, rest) = split_block(text, b'[', b']').ok_or(JsonError::Array)?;
            Ok((Json::Array(array), rest))
        }
        _ => {
            let ends = |byte| matches!(byte, b' ' | b'\n' | b'\r' | b'\t' | b',' | b'}' | b']');
            let (word, rest) = text.split_at(text.bytes().position(ends).unwrap_or(text.len()));
            match (first, word) {
                (b'0'..=b'9' | b'-', _) | (_, "true" | "false") => Ok((Json::Plain(word), rest)),
                (_, "null") => Ok((Json::Null, rest)),
                _ => Err(JsonError::Value),
            }
        }
    }
}

/// Reads the members of an object one by one.
pub(crate) struct Members<'a> {
    rest: &'a str,
    is_first: bool,
}

impl<'a> Members<'a> {
    pub(crate) fn of(text: &'a str) -> Result<Members<'a>, JsonError> {
        let rest = skip_space(text).strip_prefix('{').ok_or(JsonError::Object)?;
        Ok(Members { rest, is_first: true })
    }

    /// The next key, which is still escaped, and its value.
    pub(crate) fn read(&mut self) -> Result<Option<(&'a str, Json<'a>)>, JsonError> {
        let mut rest = skip_space(self.rest);
        let is_first = std::mem::take(&mut self.is_first);
        match rest.as_bytes().first() {
            Some(b',') if !is_first => rest = skip_space(&rest[1..]),
            Some(b'}') | None => {}
            Some(_) if is_first => {}
            Some(_) => return Err(JsonError::Object),
        }
        match rest.as_bytes().first() {
            Some(b'"') => rest = &rest[1..],
            Some(b'}') => return Ok(None),
            Some(_) => return Err(JsonError::Object),
            None if is_first => return Err(JsonError::Syntax),
            None => return Err(JsonError::Array),
        }
        let (key, rest) = rest.split_at(closing_quote(rest.as_bytes()).ok_or(JsonError::Syntax)?);
        let (value, rest) = split_value(
            skip_space(&rest[1..])
                .strip_prefix(':')
                .ok_or(JsonError::Syntax)?,
        )?;
        self.rest = rest;
        Ok(Some((key, value)))
    }
}

/// Returns the value at a path. Returns `None` if there is no such value, or if the JSON before it is malformed.
/// `buffer` is scratch space for unescaping keys.
pub(crate) fn find<'a>(text: &'a str, path: &[Step], buffer: &mut Vec<u8>) -> Option<Json<'a>> {
    path.iter().try_fold(Json::Object(text), |value, step| {
        let (Json::Object(text) | Json::Array(text)) = value else {
            return None;
        };
        match step {
            Step::Key(wanted) => {
                let mut members = Members::of(text).ok()?;
                loop {
                    let (key, value) = members.read().ok()??;
                    if strictly_unescaped(key, buffer) == Some(wanted) {
                        return Some(value);
                    }
                }
            }
            Step::Index(index) => {
                let mut item = split_value(text.strip_prefix('[')?).ok()?;
                for _ in 0..*index {
                    item = split_value(skip_space(item.1).strip_prefix(',')?).ok()?;
                }
                Some(item.0)
            }
        }
    })
}

/// Reads a path such as `servers[0]["host name"].port`.
pub(crate) fn parse_path(text: &str) -> Option<Vec<Step>> {
    let mut steps = Vec::new();
    let mut rest = text.trim();
    while !rest.is_empty() {
        if let Some(inner) = rest.strip_prefix('[') {
            let (inner, after) = inner.split_once(']')?;
            steps.push(match inner.trim().strip_prefix('"') {
                Some(key) => Step::Key(key.strip_suffix('"')?.to_owned()),
                None => Step::Index(inner.trim().parse().ok()?),
            });
            rest = after.trim_start();
            continue;
        }
        let field = if steps.is_empty() {
            rest
        } else {
            rest.strip_prefix('.')?.trim_start()
        };
        let end = field.find(|next: char| !next.is_ascii_alphanumeric() && next != '_');
        let (key, after) = field.split_at(end.unwrap_or(field.len()));
        if !key.starts_with(|first: char| !first.is_ascii_digit()) {
            return None;
        }
        steps.push(Step::Key(key.to_owned()));
        rest = after.trim_start();
    }
    (!steps.is_empty()).then_some(steps)
}
