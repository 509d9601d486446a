//! The functions that every Go template has.

use std::cmp::Ordering;

use super::html::escape;
use super::printf::printf;
use super::value::{MapKind, Value};

const NAMES: &[&str] = &[
    "and", "call", "eq", "ge", "gt", "html", "index", "js", "le", "len", "lt", "ne", "not", "or", "print",
    "printf", "println", "slice", "urlquery",
];

pub(super) fn is_builtin(name: &str) -> bool {
    NAMES.contains(&name)
}

/// Calls a function; `None` if it isn't one of these.
pub(super) fn call(name: &str, arguments: &[Value]) -> Option<Result<Value, String>> {
    let truth = |truth: Result<bool, String>| truth.map(Value::Bool);
    let two = || match arguments {
        [a, b] => Ok((a, b)),
        _ => Err(format!("wrong number of args: want 2 got {}", arguments.len())),
    };
    let ordered = |wanted: fn(Ordering) -> bool| {
        let (a, b) = two()?;
        Ok(Value::Bool(compare(a, b)?.is_some_and(wanted)))
    };
    Some(match name {
        "eq" => truth(equals_any(arguments)),
        "ne" => truth(two().and_then(|(a, b)| Ok(!equals(a, b)?))),
        "lt" => ordered(Ordering::is_lt),
        "le" => ordered(Ordering::is_le),
        "gt" => ordered(Ordering::is_gt),
        "ge" => ordered(Ordering::is_ge),
        "not" => match arguments {
            [value] => Ok(Value::Bool(!value.is_true())),
            _ => Err("wrong number of args: want 1".to_owned()),
        },
        "len" => length(arguments),
        "index" => index(arguments),
        "slice" => slice(arguments),
        "print" => Ok(Value::from(print(arguments))),
        "println" => {
            let texts: Vec<String> = arguments.iter().map(ToString::to_string).collect();
            Ok(Value::from(texts.join(" ") + "\n"))
        }
        "printf" => match arguments.split_first() {
            Some((Value::Text(format), rest)) => Ok(Value::from(printf(format, rest))),
            _ => Err("expected a format".to_owned()),
        },
        "html" => Ok(Value::from(escape(&print(arguments)))),
        "js" => Ok(Value::from(escape_js(&print(arguments)))),
        "urlquery" => Ok(Value::from(escape_query(&print(arguments)))),
        "call" => Err("no value of a template is a function".to_owned()),
        _ => return None,
    })
}

/// `fmt.Sprint`: spaces stand between values when neither is a text.
pub(super) fn print(arguments: &[Value]) -> String {
    let mut out = String::new();
    let mut after_text = true;
    for value in arguments {
        let is_text = value.as_text().is_some();
        if !after_text && !is_text {
            out.push(' ');
        }
        after_text = is_text;
        out.push_str(&value.to_string());
    }
    out
}

fn equals_any(arguments: &[Value]) -> Result<bool, String> {
    let Some((first, others)) = arguments.split_first().filter(|(_, others)| !others.is_empty()) else {
        return Err("missing argument for comparison".to_owned());
    };
    for other in others {
        if equals(first, other)? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn equals(a: &Value, b: &Value) -> Result<bool, String> {
    match (a, b) {
        (Value::Nil, Value::Nil) => Ok(true),
        (Value::Nil, _) | (_, Value::Nil) => Ok(false),
        (Value::Bool(a), Value::Bool(b)) => Ok(a == b),
        (Value::Time(a), Value::Time(b)) => Ok(a.timestamp() == b.timestamp()),
        _ => Ok(compare(a, b)? == Some(Ordering::Equal)),
    }
}

/// `None` for NaN.
fn compare(a: &Value, b: &Value) -> Result<Option<Ordering>, String> {
    match (a, b) {
        (Value::Int(a) | Value::Duration(a), Value::Int(b) | Value::Duration(b)) => Ok(Some(a.cmp(b))),
        (Value::Float(a), Value::Float(b)) => Ok(a.partial_cmp(b)),
        (Value::Text(a) | Value::Html(a), Value::Text(b) | Value::Html(b)) => Ok(Some(a.cmp(b))),
        (Value::List(_) | Value::Map(_) | Value::Nil | Value::Bool(_) | Value::Time(_), _) => {
            Err("invalid type for comparison".to_owned())
        }
        _ => Err("incompatible types for comparison".to_owned()),
    }
}

fn length(arguments: &[Value]) -> Result<Value, String> {
    let length = match arguments {
        [Value::Text(text) | Value::Html(text)] => text.len(),
        [Value::List(list)] => list.items.len(),
        [Value::Map(map)] if !matches!(map.kind, MapKind::Struct(_)) => map.entries.len(),
        [other] => return Err(format!("len of type {}", other.type_name())),
        _ => return Err("wrong number of args: want 1".to_owned()),
    };
    Ok(Value::Int(i64::try_from(length).unwrap_or(i64::MAX)))
}

fn index(arguments: &[Value]) -> Result<Value, String> {
    let Some((first, keys)) = arguments.split_first() else {
        return Err("wrong number of args: want at least 1 got 0".to_owned());
    };
    let mut value = first.clone();
    for key in keys {
        value = match (&value, key) {
            (Value::List(list), Value::Int(at)) => {
                let item = usize::try_from(*at).ok().and_then(|at| list.items.get(at));
                item.cloned().ok_or_else(|| format!("index out of range: {at}"))?
            }
            (Value::Map(map), Value::Text(name)) if !matches!(map.kind, MapKind::Struct(_)) => {
                match (map.entries.get(&**name), map.kind) {
                    (Some(found), _) => found.clone(),
                    (None, MapKind::Any) => Value::Nil,
                    (None, _) => Value::from(""),
                }
            }
            (Value::Nil, _) => return Err("index of untyped nil".to_owned()),
            (other, key) => {
                return Err(format!(
                    "can't index item of type {} with {}",
                    other.type_name(),
                    key.type_name()
                ));
            }
        };
    }
    Ok(value)
}

fn slice(arguments: &[Value]) -> Result<Value, String> {
    let Some((whole, bounds)) = arguments.split_first() else {
        return Err("wrong number of args: want at least 1 got 0".to_owned());
    };
    let length = match whole {
        Value::Text(text) => text.len(),
        Value::List(list) => list.items.len(),
        other => return Err(format!("can't slice item of type {}", other.type_name())),
    };
    let bound = |at: usize, default: usize| match bounds.get(at) {
        None => Ok(default),
        Some(Value::Int(bound)) => usize::try_from(*bound)
            .ok()
            .filter(|bound| *bound <= length)
            .ok_or_else(|| format!("index out of range: {bound}")),
        Some(other) => Err(format!("cannot index slice with type {}", other.type_name())),
    };
    let (start, end) = (bound(0, 0)?, bound(1, length)?);
    if start > end {
        return Err(format!("invalid slice index: {start} > {end}"));
    }
    Ok(match whole {
        Value::List(list) => Value::list(list.kind, list.items[start..end].to_vec()),
        // Go cuts bytes; what is no character then becomes U+FFFD.
        _ => Value::from(
            String::from_utf8_lossy(&whole.as_text().unwrap_or_default().as_bytes()[start..end]).into_owned(),
        ),
    })
}

fn escape_js(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '\\' => out.push_str("\\\\"),
            '\'' => out.push_str("\\'"),
            '"' => out.push_str("\\\""),
            '<' | '>' | '&' | '=' => out.push_str(&format!("\\u{:04X}", u32::from(character))),
            _ if character.is_control() => out.push_str(&format!("\\u{:04X}", u32::from(character))),
            _ => out.push(character),
        }
    }
    out
}

/// Go's `url.QueryEscape`.
pub(crate) fn escape_query(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for byte in text.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' | b'.' | b'~' => out.push(char::from(byte)),
            b' ' => out.push('+'),
            _ => out.push_str(&format!("%{byte:02X}")),
        }
    }
    out
}
