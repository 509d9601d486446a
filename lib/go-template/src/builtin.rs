//! The functions that every Go template has.

use std::cmp::Ordering;

use crate::budget::{Budget, Writer};
use crate::error::ExecError;
use crate::escaper::escape_query;
use crate::html::html_function;
use crate::printf::printf;
use crate::value::{MapKind, Value};

const NAMES: &[&str] = &[
    "and", "call", "eq", "ge", "gt", "html", "index", "js", "le", "len", "lt", "ne", "not", "or", "print",
    "printf", "println", "slice", "urlquery",
];

pub(crate) fn is_builtin(name: &str) -> bool {
    NAMES.contains(&name)
}

/// Calls a built-in function. Returns `None` if there is none of this name.
pub(crate) fn call(name: &str, arguments: &[Value], budget: &mut Budget) -> Option<Result<Value, ExecError>> {
    let text = match (name, arguments) {
        ("eq" | "ne" | "lt" | "le" | "gt" | "ge", _) => return Some(comparison(name, arguments, budget)),
        ("not", [value]) => return Some(Ok(Value::Bool(!value.is_true()))),
        ("len", _) => return Some(length(arguments)),
        ("index", _) => return Some(index(arguments, budget)),
        ("slice", _) => return Some(slice(arguments, budget)),
        ("print", _) => print(arguments, budget),
        ("println", _) => println(arguments, budget),
        ("printf", [Value::Text(format), rest @ ..]) => printf(format, rest, budget),
        ("html", _) => escaped(arguments, html_function, budget),
        ("js", _) => escaped(arguments, escape_js, budget),
        ("urlquery", _) => escaped(arguments, escape_query, budget),
        ("not", _) => Err(ExecError::NotOneArgument),
        ("printf", _) => Err(ExecError::Expected("a format")),
        ("and" | "or", _) => Err(ExecError::NoArguments),
        ("call", _) => Err(ExecError::NotCallable),
        _ => return None,
    };
    Some(text.map(Value::from))
}

/// Implements `fmt.Sprint`, which puts a space between two values if neither is a text.
pub(crate) fn print(arguments: &[Value], budget: &mut Budget) -> Result<String, ExecError> {
    let mut out = Writer::new(budget);
    let mut after_text = true;
    for value in arguments {
        let is_text = value.as_text().is_some();
        if !after_text && !is_text {
            out.push(" ")?;
        }
        after_text = is_text;
        print_one(value, &mut out)?;
    }
    Ok(out.finish())
}

fn println(arguments: &[Value], budget: &mut Budget) -> Result<String, ExecError> {
    let mut out = Writer::new(budget);
    for (at, value) in arguments.iter().enumerate() {
        out.push(if at == 0 { "" } else { " " })?;
        print_one(value, &mut out)?;
    }
    out.push("\n")?;
    Ok(out.finish())
}

fn print_one(value: &Value, out: &mut Writer<'_>) -> Result<(), ExecError> {
    match value {
        Value::Nil => out.push("<nil>"),
        _ => out.show(value),
    }
}

fn escaped(
    arguments: &[Value],
    escape: fn(&str) -> String,
    budget: &mut Budget,
) -> Result<String, ExecError> {
    let text = print(arguments, budget)?;
    // An escape turns one byte into at most six, as in `\u003C`.
    budget.room_for(6 * text.len())?;
    Ok(escape(&text))
}

fn comparison(name: &str, arguments: &[Value], budget: &mut Budget) -> Result<Value, ExecError> {
    // A comparison of two texts reads at most the length of the shorter one.
    let first_bytes = arguments.first().and_then(Value::as_text).map_or(0, str::len);
    let others = arguments.iter().skip(1).filter_map(Value::as_text);
    budget.work(others.map(|text| text.len().min(first_bytes)).sum())?;
    Ok(Value::Bool(match (name, arguments) {
        ("eq", _) => equals_any(arguments)?,
        ("ne", [a, b]) => !equals(a, b)?,
        ("lt", [a, b]) => compare(a, b)?.is_some_and(Ordering::is_lt),
        ("le", [a, b]) => compare(a, b)?.is_some_and(Ordering::is_le),
        ("gt", [a, b]) => compare(a, b)?.is_some_and(Ordering::is_gt),
        ("ge", [a, b]) => compare(a, b)?.is_some_and(Ordering::is_ge),
        _ => {
            return Err(ExecError::ArgumentCount {
                want: 2,
                got: arguments.len(),
            });
        }
    }))
}

fn equals_any(arguments: &[Value]) -> Result<bool, ExecError> {
    let Some((first, others)) = arguments.split_first().filter(|(_, others)| !others.is_empty()) else {
        return Err(ExecError::NothingToCompare);
    };
    for other in others {
        if equals(first, other)? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn equals(a: &Value, b: &Value) -> Result<bool, ExecError> {
    match (a, b) {
        (Value::Nil, Value::Nil) => Ok(true),
        (Value::Nil, _) | (_, Value::Nil) => Ok(false),
        (Value::Bool(a), Value::Bool(b)) => Ok(a == b),
        (Value::Time(a), Value::Time(b)) => Ok(a.timestamp() == b.timestamp()),
        _ => Ok(compare(a, b)? == Some(Ordering::Equal)),
    }
}

/// Compares two values. The ordering is `None` if either value is NaN.
fn compare(a: &Value, b: &Value) -> Result<Option<Ordering>, ExecError> {
    if let (Some(a), Some(b)) = (a.as_integer(), b.as_integer()) {
        return Ok(Some(a.cmp(&b)));
    }
    if let (Some(a), Some(b)) = (a.as_text(), b.as_text()) {
        return Ok(Some(a.cmp(b)));
    }
    match (a, b) {
        (Value::Float(a), Value::Float(b)) => Ok(a.partial_cmp(b)),
        (Value::List(_) | Value::Map(_) | Value::Nil | Value::Bool(_) | Value::Time(_), _) => {
            Err(ExecError::NotComparable)
        }
        _ => Err(ExecError::IncompatibleTypes),
    }
}

fn length(arguments: &[Value]) -> Result<Value, ExecError> {
    let length = match arguments {
        [Value::Text(text) | Value::Html(text) | Value::Url(text)] => text.len(),
        [Value::List(list)] => list.items.len(),
        [Value::Map(map)] if !matches!(map.kind, MapKind::Struct(_)) => map.entries.len(),
        [other] => return Err(ExecError::NoLength(other.type_name())),
        _ => return Err(ExecError::NotOneArgument),
    };
    Ok(Value::Int(i64::try_from(length).unwrap_or(i64::MAX)))
}

fn index(arguments: &[Value], budget: &mut Budget) -> Result<Value, ExecError> {
    let Some((first, keys)) = arguments.split_first() else {
        return Err(ExecError::NoArguments);
    };
    let mut value = first.clone();
    for key in keys {
        let within = |at: i64, length: usize| {
            let found = usize::try_from(at).ok().filter(|at| *at < length);
            found.ok_or(ExecError::IndexOutOfRange(at))
        };
        value = match (&value, key.as_integer(), key.as_text()) {
            (Value::List(list), Some(at), _) => list.items[within(at, list.items.len())?].clone(),
            (Value::Text(text), Some(at), _) => Value::Int(text.as_bytes()[within(at, text.len())?].into()),
            (Value::Map(map), _, Some(name)) if !matches!(map.kind, MapKind::Struct(_)) => {
                budget.work(name.len())?;
                let found = map.entries.get(name).cloned();
                found.or_else(|| map.kind.absent()).unwrap_or(Value::Nil)
            }
            (Value::Nil, ..) => return Err(ExecError::IndexOfNil),
            (other, ..) => {
                let other = other.type_name();
                let key = key.type_name();
                return Err(ExecError::NotIndexable { item: other, key });
            }
        };
    }
    Ok(value)
}

fn slice(arguments: &[Value], budget: &mut Budget) -> Result<Value, ExecError> {
    let Some((whole, bounds)) = arguments.split_first() else {
        return Err(ExecError::NoArguments);
    };
    let length = match whole {
        Value::Text(text) => text.len(),
        Value::List(list) => list.items.len(),
        other => return Err(ExecError::NotSliceable(other.type_name())),
    };
    let bound = |at: usize, default: usize| match bounds.get(at) {
        None => Ok(default),
        Some(Value::Int(bound)) => usize::try_from(*bound)
            .ok()
            .filter(|bound| *bound <= length)
            .ok_or(ExecError::IndexOutOfRange(*bound)),
        Some(other) => Err(ExecError::SliceIndexType(other.type_name())),
    };
    let start = bound(0, 0)?;
    let end = bound(1, length)?;
    if start > end {
        return Err(ExecError::SliceBounds { start, end });
    }
    match whole {
        Value::List(_) => budget.room_for_items(end - start)?,
        _ => budget.room_for(end - start)?,
    }
    Ok(match whole {
        Value::List(list) => Value::list(list.kind, list.items[start..end].to_vec()),
        // Go slices strings by bytes. If that splits a character, the character becomes U+FFFD here.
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
