//! What templates of notifications may call, besides Go's own functions.

use std::collections::BTreeMap;

use jiff::tz::TimeZone;

use crate::go::format_time;
use crate::template::{Functions, ListKind, Map, MapKind, Value};
use crate::text;

const NAMES: &[&str] = &[
    "append",
    "base64decode",
    "base64encode",
    "date",
    "dict",
    "humanizeDuration",
    "join",
    "list",
    "match",
    "now",
    "reReplaceAll",
    "safeHtml",
    "safeUrl",
    "since",
    "stringSlice",
    "title",
    "toJson",
    "toLower",
    "toUpper",
    "trimSpace",
    "tz",
    "urlUnescape",
];

/// The functions at one moment.
pub(super) struct NotifyFunctions {
    pub(super) now_ms: i64,
}

impl Functions for NotifyFunctions {
    fn knows(&self, name: &str) -> bool {
        NAMES.contains(&name)
    }

    fn call(&self, name: &str, arguments: &[Value]) -> Result<Value, String> {
        if let Some(result) = text::function(name, arguments) {
            return result;
        }
        match (name, arguments) {
            ("now", []) => Ok(Value::time_ms(self.now_ms)),
            ("list" | "stringSlice", items) => Ok(plain(items.to_vec())),
            ("append", [Value::List(list), more @ ..]) => {
                Ok(plain(list.items.iter().chain(more).cloned().collect()))
            }
            ("dict", pairs) => dict(pairs),
            ("join", [Value::Text(between), Value::List(list)]) => {
                let texts: Vec<String> = list.items.iter().map(ToString::to_string).collect();
                Ok(Value::from(texts.join(between)))
            }
            ("date", [Value::Text(layout), Value::Time(time)]) => Ok(Value::from(format_time(time, layout))),
            ("tz", [Value::Text(name), Value::Time(time)]) => {
                let zone = TimeZone::get(name).map_err(|error| error.to_string())?;
                Ok(Value::Time(time.with_time_zone(zone).into()))
            }
            ("since", [Value::Time(time)]) => {
                let since_ms = self.now_ms - time.timestamp().as_millisecond();
                Ok(Value::Duration(since_ms.saturating_mul(1_000_000)))
            }
            ("toJson", [value]) => Ok(Value::from(to_json(value).to_string())),
            (_, [Value::Text(text) | Value::Html(text)]) => of_text(name, text),
            _ => Err("wrong arguments".to_owned()),
        }
    }
}

fn plain(items: Vec<Value>) -> Value {
    Value::list(ListKind::Plain, items)
}

fn dict(pairs: &[Value]) -> Result<Value, String> {
    let mut entries = BTreeMap::new();
    let (pairs, []) = pairs.as_chunks::<2>() else {
        return Err("dict takes names and values in pairs".to_owned());
    };
    for [name, value] in pairs {
        entries.insert(name.to_string(), value.clone());
    }
    Ok(Value::Map(
        Map {
            kind: MapKind::Any,
            entries,
        }
        .into(),
    ))
}

fn of_text(name: &str, text: &str) -> Result<Value, String> {
    Ok(Value::from(match name {
        "trimSpace" => text.trim().to_owned(),
        "safeUrl" => return Ok(Value::Html(text.into())),
        "urlUnescape" => unescape(text)?,
        "base64encode" => text::base64(text.as_bytes()),
        "base64decode" => text::from_base64(text).ok_or("illegal base64 data")?,
        _ => return Err("wrong arguments".to_owned()),
    }))
}

/// Go's `url.QueryUnescape`.
fn unescape(text: &str) -> Result<String, String> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.bytes();
    while let Some(byte) = rest.next() {
        match byte {
            b'+' => bytes.push(b' '),
            b'%' => {
                let digits =
                    [rest.next(), rest.next()].map(|digit| digit.and_then(|d| char::from(d).to_digit(16)));
                let [Some(high), Some(low)] = digits else {
                    return Err("invalid URL escape".to_owned());
                };
                bytes.push(u8::try_from(high * 16 + low).unwrap_or_default());
            }
            _ => bytes.push(byte),
        }
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn to_json(value: &Value) -> serde_json::Value {
    match value {
        Value::Nil => serde_json::Value::Null,
        Value::Bool(truth) => (*truth).into(),
        Value::Int(number) => (*number).into(),
        Value::Float(number) => (*number).into(),
        Value::List(list) => list.items.iter().map(to_json).collect(),
        Value::Map(map) => {
            let entries = map.entries.iter();
            serde_json::Value::Object(
                entries
                    .map(|(name, value)| (name.clone(), to_json(value)))
                    .collect(),
            )
        }
        other => other.to_string().into(),
    }
}
