//! Finds the level in the text of a line. The line's JSON or logfmt fields are tried first, and then its words.

use quorate_line::logfmt::Pairs;
use quorate_line::quoted;

use super::fields::{Best, LevelField};
use super::names::{self, Level};
use super::{headers, words};
use crate::push::scan;

/// The fields of JSON in which Docker, shippers and Loki's `pack` wrap the line of a program.
const WRAPPING_FIELDS: [&[u8]; 3] = [b"log", b"message", b"_entry"];

/// What the fields of a line reveal about its level.
#[derive(Default)]
struct Fields<'a> {
    best: Best,
    /// The level that the format implies if no field has one.
    implied: Option<Level>,
    /// Whether the line is GELF, whose numeric `level` is a syslog severity. Other formats give the same numbers other
    /// meanings.
    is_gelf: bool,
    /// The number in the field `level`.
    level_number: Option<u64>,
    /// The content of the line's first field that is one of the [`WRAPPING_FIELDS`]. It is not unescaped yet.
    wrapped: Option<&'a [u8]>,
}

pub(in crate::lines) fn of_text(text: &str) -> Level {
    let mut fields = Fields::default();
    of_format(text, &mut fields)
        .or_else(|| of_wrapped(fields.wrapped?))
        .or_else(|| Some(words::first(text.as_bytes())?.level))
        .unwrap_or(Level::Unknown)
}

/// Returns the level of a line that is JSON or logfmt, or that has a known header.
#[inline]
fn of_format<'a>(text: &'a str, fields: &mut Fields<'a>) -> Option<Level> {
    let bytes = text.as_bytes();
    if let [b'{', content @ .., b'}'] = bytes.trim_ascii() {
        in_json(content, fields);
        if fields.is_gelf {
            fields.implied = fields.level_number.and_then(names::of_severity);
        }
    } else if let Some(level) = headers::level(bytes) {
        return Some(level);
    } else if let Some(equals) = first_field(bytes) {
        // A level word before the first field takes precedence. In `INFO setting level=debug`, the level is `INFO`, and
        // `level=debug` is part of the message.
        if let Some(found) = words::first(&bytes[..=equals]).filter(|found| found.is_marked) {
            return Some(found.level);
        }
        in_logfmt(text, &mut fields.best);
    }
    fields.best.level().or(fields.implied)
}

/// Returns the level of a line that is wrapped in a JSON string. Only one layer is unwrapped, which bounds the work.
fn of_wrapped(content: &[u8]) -> Option<Level> {
    let mut buffer = Vec::new();
    let text = str::from_utf8(quoted::unescaped(content, &mut buffer)).ok()?;
    of_format(text.trim_ascii_end(), &mut Fields::default())
}

/// Returns the offset of the first `=`. If that is inside a header's brackets, as in `[req=7]`, the first `=` after the
/// brackets is preferred.
fn first_field(text: &[u8]) -> Option<usize> {
    let first = memchr::memchr(b'=', text)?;
    let bracket = memchr::memrchr2(b'[', b']', &text[..first]);
    if bracket.is_none_or(|at| text[at] == b']') {
        return Some(first);
    }
    let end = first + memchr::memchr(b']', &text[first..]).unwrap_or(0);
    Some(memchr::memchr(b'=', &text[end..]).map_or(first, |at| end + at))
}

/// Offers the fields of the outermost JSON object to `fields` as candidates for the level, without checking that the
/// text is valid JSON. The only nested objects that are read are `log` of the Elastic Common Schema, and `record` and
/// `level` of loguru.
fn in_json<'a>(mut rest: &'a [u8], fields: &mut Fields<'a>) -> Option<()> {
    let best = &mut fields.best;
    // `read_depth` counts the enclosing objects whose fields are read. It equals `depth` only if all enclosing objects
    // are read, and only then is a field examined.
    let mut depth = 0_usize;
    let mut read_depth = 0;
    let mut is_in_level = false;
    while !best.is_final() {
        let byte;
        (byte, rest) = rest.split_first()?;
        match byte {
            b'"' => {
                let name;
                (name, rest) = quoted::split(rest, b'"')?;
                let ([b':', value @ ..], true) = (rest.trim_ascii_start(), depth == read_depth) else {
                    continue;
                };
                rest = value.trim_ascii_start();
                if rest.starts_with(b"{") {
                    is_in_level = name == b"level";
                    read_depth += usize::from(is_in_level || matches!(name, b"log" | b"record"));
                } else if is_in_level && name == b"name" {
                    best.offer(LevelField::named(b"level_name")?, scalar(rest)?);
                } else if let Some(field) = LevelField::named(name) {
                    let value = scalar(rest)?;
                    best.offer(field, value);
                    if name == b"level" {
                        fields.level_number = scan::digits(value);
                    }
                } else if name == b"short_message" {
                    fields.is_gelf = true;
                } else if name == b"@t" {
                    // Serilog's compact format leaves out the level `Information`.
                    fields.implied = Some(Level::Info);
                } else if fields.wrapped.is_none() && WRAPPING_FIELDS.contains(&name) {
                    fields.wrapped = scalar(rest);
                } else if name == b"s" && rest.get(2) == Some(&b'"') {
                    // MongoDB's severity is one letter.
                    best.offer(LevelField::named(b"level_name")?, scalar(rest)?);
                }
            }
            b'{' | b'[' => depth += 1,
            b'}' | b']' => {
                depth = depth.checked_sub(1)?;
                read_depth = read_depth.min(depth);
                is_in_level = false;
            }
            _ => {}
        }
    }
    Some(())
}

/// Returns the content of the string at the start of `json`, or the digits there.
fn scalar(json: &[u8]) -> Option<&[u8]> {
    if let [b'"', rest @ ..] = json {
        return Some(quoted::split(rest, b'"')?.0);
    }
    let digits = json.iter().take_while(|byte| byte.is_ascii_digit());
    Some(&json[..digits.count()])
}

/// Offers the logfmt fields to `best`, up to the first syntax error.
fn in_logfmt(text: &str, best: &mut Best) -> Option<()> {
    let mut pairs = Pairs::of(text);
    let mut buffer = Vec::new();
    while !best.is_final() {
        let (name, value) = pairs.read(&mut buffer).ok()??;
        // Skip `priority`. Applications often log something like `priority=critical` without meaning the log level.
        if let Some(field) = LevelField::named(name.as_bytes()).filter(|_| name != "priority") {
            best.offer(field, value.as_bytes());
        }
    }
    Some(())
}
