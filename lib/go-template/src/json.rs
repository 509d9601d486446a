//! Values as Go's `json.Marshal` writes them.

use crate::budget::{Budget, Writer};
use crate::error::ExecError;
use crate::go::format_time;
use crate::value::{Map, MapKind, PAIR, Value};

pub(crate) fn to_json(value: &Value, budget: &mut Budget) -> Result<String, ExecError> {
    let mut out = Writer::new(budget);
    write(value, &mut out)?;
    Ok(out.finish())
}

fn write(value: &Value, out: &mut Writer<'_>) -> Result<(), ExecError> {
    match value {
        Value::List(list) => {
            out.push("[")?;
            for (at, item) in list.items.iter().enumerate() {
                out.push(if at == 0 { "" } else { "," })?;
                write(item, out)?;
            }
            out.push("]")
        }
        Value::Map(map) => object(map, out),
        other => scalar(other, out),
    }
}

fn object(map: &Map, out: &mut Writer<'_>) -> Result<(), ExecError> {
    out.push("{")?;
    for (at, (name, value)) in map.in_order().enumerate() {
        out.push(if at == 0 { "" } else { "," })?;
        match map.kind {
            MapKind::Struct(fields) if fields != PAIR => string(&key_of(name), out)?,
            _ => string(name, out)?,
        }
        out.push(":")?;
        write(value, out)?;
    }
    out.push("}")
}

/// Returns the JSON key that Alertmanager uses for a field of its data.
fn key_of(field: &str) -> String {
    if field == "NotificationReason" {
        return "notification_reason".to_owned();
    }
    let mut letters = field.chars();
    let first = letters.next().map(|first| first.to_ascii_lowercase());
    first.into_iter().chain(letters).collect()
}

fn scalar(value: &Value, out: &mut Writer<'_>) -> Result<(), ExecError> {
    match value {
        Value::Nil => out.push("null"),
        Value::Text(text) | Value::Html(text) | Value::Url(text) => string(text, out),
        Value::Duration(number) | Value::Month(number) | Value::Weekday(number) => out.show(number),
        Value::Float(number) if !number.is_finite() => Err(ExecError::UnsupportedInJson(*number)),
        Value::Float(number) if *number == 0.0 || (1e-6..1e21).contains(&number.abs()) => out.show(number),
        Value::Float(number) if number.abs() < 1.0 => out.show(format_args!("{number:e}")),
        Value::Float(number) => out.push(&format!("{number:e}").replace('e', "e+")),
        Value::Time(time) => string(&format_time(time, "2006-01-02T15:04:05.999999999Z07:00"), out),
        Value::Zone(_) => out.push("{}"),
        other => out.show(other),
    }
}

/// Writes a JSON string. Like Go, it also escapes characters that could end a script in HTML.
fn string(text: &str, out: &mut Writer<'_>) -> Result<(), ExecError> {
    let is_special = |c: char| matches!(c, ..' ' | '"' | '\\' | '<' | '>' | '&' | '\u{2028}' | '\u{2029}');
    out.push("\"")?;
    let mut copied = 0;
    for (at, special) in text.char_indices().filter(|(_, c)| is_special(*c)) {
        out.push(&text[copied..at])?;
        copied = at + special.len_utf8();
        match special {
            '"' => out.push("\\\""),
            '\\' => out.push("\\\\"),
            '\n' => out.push("\\n"),
            '\r' => out.push("\\r"),
            '\t' => out.push("\\t"),
            '\u{8}' => out.push("\\b"),
            '\u{c}' => out.push("\\f"),
            other => out.show(format_args!("\\u{:04x}", u32::from(other))),
        }?;
    }
    out.push(&text[copied..])?;
    out.push("\"")
}
