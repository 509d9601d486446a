//! Loki's template functions: their names, and those for the line, times and JSON.

use std::cell::RefCell;
use std::sync::Arc;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use quorate_go_template::go::{ZERO_TIME_S, parse_time};
use quorate_go_template::{
    Budget, ExecError, Functions, ListKind, Map, MapKind, Searches, Value, count_texts,
};

use super::{numbers, strings};

pub(super) const LINE: &str = "__line__";
pub(super) const TIMESTAMP: &str = "__timestamp__";
const NAMES: &str = "__line__ __timestamp__ ToLower ToUpper Replace Trim TrimLeft TrimRight TrimPrefix TrimSuffix \
    TrimSpace add addf alignLeft alignRight b64dec b64enc bytes ceil contains count date default div divf duration \
    duration_seconds float64 floor fromJson hasPrefix hasSuffix indent int lower max maxf min minf mod mul mulf nindent \
    now regexReplaceAll regexReplaceAllLiteral repeat replace round sub subf substr title toDate toDateInZone trim \
    trimAll trimPrefix trimSuffix trunc unixEpoch unixEpochMillis unixEpochNanos unixToTime upper urldecode urlencode";
/// The maximum number of bytes of memory that one byte of JSON takes after it is parsed into values.
const JSON_GROWTH: usize = 24;

/// The functions for one line.
pub(crate) struct LineFunctions<'a> {
    pub(crate) text: &'a str,
    pub(crate) time_ns: u64,
    /// The compiled regular expressions. They outlive the line, so that each is compiled only once.
    pub(crate) searches: &'a RefCell<Searches>,
}

impl Functions for LineFunctions<'_> {
    fn knows(&self, name: &str) -> bool {
        NAMES.split(' ').any(|known| known == name)
    }

    fn call(&self, name: &str, arguments: &[Value]) -> Result<Value, ExecError> {
        use Value::{Text, Time};
        Ok(match (name, arguments) {
            (LINE, []) => self.text.into(),
            (TIMESTAMP, []) => time(self.time_ns.into())?,
            ("now", []) => time(Timestamp::now().as_nanosecond())?,
            ("unixEpoch", [Time(time)]) => time.timestamp().as_second().to_string().into(),
            ("unixEpochMillis", [Time(time)]) => time.timestamp().as_millisecond().to_string().into(),
            ("unixEpochNanos", [Time(time)]) => time.timestamp().as_nanosecond().to_string().into(),
            ("unixToTime", [Text(digits)]) => time(epoch_ns(digits).ok_or(ExecError::Expected(
                "days, seconds, milliseconds, microseconds or nanoseconds since 1970",
            ))?)?,
            ("toDate", [Text(layout), Text(text)]) => to_date(layout, "UTC", text),
            ("toDateInZone", [Text(layout), Text(zone), Text(text)]) => to_date(layout, zone, text),
            ("fromJson", [Text(text)]) => serde_json::from_str(text).map_or(Value::Nil, from_json),
            ("default", [_, given, ..]) if !is_empty(given) => given.clone(),
            ("default", [default, ..]) => default.clone(),
            _ => strings::call(name, arguments)
                .or_else(|| numbers::call(name, arguments))
                .unwrap_or(Err(ExecError::Expected("other arguments")))?,
        })
    }

    fn call_within(&self, name: &str, arguments: &[Value], budget: &mut Budget) -> Result<Value, ExecError> {
        use Value::Text;
        let mut replace =
            |pattern, new: &str, text| self.searches.borrow_mut().replace_all(pattern, new, text, budget);
        let bytes = match (name, arguments) {
            ("regexReplaceAll", [Text(pattern), Text(text), Text(new)]) => {
                return replace(pattern, new, text);
            }
            ("regexReplaceAllLiteral", [Text(pattern), Text(text), Text(new)]) => {
                return replace(pattern, &new.replace('$', "$$"), text);
            }
            ("count", [Text(pattern), Text(text)]) => {
                // Count the matches by the difference of two lengths: replacing each match with `-` gives one more byte
                // per match than removing it.
                let mut length =
                    |new| replace(pattern, new, text).map(|text| text.as_text().map_or(0, str::len));
                return Ok(Value::Int((length("-")? - length("")?) as i64));
            }
            ("fromJson", [Text(text)]) => text.len() * JSON_GROWTH,
            _ => strings::growth_bytes(name, arguments),
        };
        count_texts(arguments, budget)?;
        budget.room_for(bytes)?;
        self.call(name, arguments)
    }
}

fn time(time_ns: i128) -> Result<Value, ExecError> {
    let time = Timestamp::from_nanosecond(time_ns).map_err(ExecError::function)?;
    Ok(time.to_zoned_datetime(TimeZone::UTC).into())
}

/// Parses a Unix time into nanoseconds. The number of digits decides its unit.
fn epoch_ns(digits: &str) -> Option<i128> {
    let unit_ns = match digits.len() {
        5 => 86_400_000_000_000,
        length @ (10 | 13 | 16 | 19) => 10_i128.pow(19 - length as u32),
        _ => return None,
    };
    Some(i128::from(digits.parse::<i64>().ok()?) * unit_ns)
}

/// Parses a time. As in Loki, an unknown zone is UTC, and a text that doesn't fit the layout is Go's zero time.
fn to_date(layout: &str, zone: &str, text: &str) -> Value {
    let has_zone = ["Z07", "-07", "MST"].iter().any(|mark| layout.contains(mark));
    let time = parse_time(layout, text)
        .ok()
        .and_then(|time| match TimeZone::get(zone) {
            Ok(zone) if !has_zone => time.datetime().to_zoned_datetime(zone).ok(),
            _ => Some(time),
        });
    time.map_or_else(|| Value::time_ms(ZERO_TIME_S * 1000), Value::from)
}

fn from_json(json: serde_json::Value) -> Value {
    match json {
        serde_json::Value::Null => Value::Nil,
        serde_json::Value::Bool(truth) => Value::Bool(truth),
        serde_json::Value::Number(number) => number.as_f64().map_or(Value::Nil, Value::Float),
        serde_json::Value::String(text) => text.into(),
        serde_json::Value::Array(items) => {
            Value::list(ListKind::Plain, items.into_iter().map(from_json).collect())
        }
        serde_json::Value::Object(members) => Value::Map(Arc::new(Map {
            kind: MapKind::Any,
            entries: members
                .into_iter()
                .map(|(key, value)| (key, from_json(value)))
                .collect(),
        })),
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Nil | Value::Bool(false) | Value::Int(0) | Value::Float(0.0) => true,
        Value::List(list) => list.items.is_empty(),
        Value::Map(map) => map.entries.is_empty(),
        _ => value.as_text() == Some(""),
    }
}
