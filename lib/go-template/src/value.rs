//! The values that templates compute with. They imitate those of Go's types that occur in rules and notifications.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};
use quorate_series::number::format_number;

use crate::go::{format_duration_ns, month_name, show_time, weekday_name, zone_name};

/// The fields of a pair of label name and value.
pub(crate) const PAIR: &[&str] = &["Name", "Value"];

/// A value of a template.
#[derive(Clone, Debug)]
pub enum Value {
    /// Go's nil.
    Nil,
    /// A truth value.
    Bool(bool),
    /// An integer.
    Int(i64),
    /// A float.
    Float(f64),
    /// A text.
    Text(Arc<str>),
    /// A text that is written into HTML as it is.
    Html(Arc<str>),
    /// A text that is trusted as a URL, whatever its scheme.
    Url(Arc<str>),
    /// A moment, with the zone it is shown in.
    Time(Arc<ZonedDateTime>),
    /// A duration in nanoseconds.
    Duration(i64),
    /// A month, where 1 is January. It is compared as a number and printed as its name.
    Month(i64),
    /// A day of the week, where 0 is Sunday. It is compared as a number and printed as its name.
    Weekday(i64),
    /// A time zone.
    Zone(TimeZone),
    /// A list.
    List(Arc<List>),
    /// Values by name.
    Map(Arc<Map>),
}

/// A list, with the methods of its kind.
#[derive(Clone, Debug)]
pub struct List {
    /// The kind of the items.
    pub kind: ListKind,
    /// The items.
    pub items: Vec<Value>,
}

/// The kinds of list, which decide the methods that templates can call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListKind {
    /// A list without methods.
    Plain,
    /// A list of texts, which has the method `Join`.
    Strings,
    /// A list of label pairs, which has the methods `Names` and `Values`.
    Pairs,
    /// A list of alerts, which has the methods `Firing` and `Resolved`.
    Alerts,
}

/// Values by name.
#[derive(Clone, Debug)]
pub struct Map {
    /// The Go type that it imitates.
    pub kind: MapKind,
    /// The entries.
    pub entries: BTreeMap<String, Value>,
}

/// The Go types that a [`Map`] imitates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MapKind {
    /// Texts by name. A missing name gives an empty text.
    Texts,
    /// Like `Texts`, but with the methods `SortedPairs`, `Names`, `Values` and `Remove`.
    Labels,
    /// Values of any type, by name.
    Any,
    /// A structure with these fields, in this order. It has no others.
    Struct(&'static [&'static str]),
}

impl MapKind {
    /// Returns the value that a lookup of a missing name gives, or `None` if such a lookup is an error.
    pub(crate) fn absent(self) -> Option<Value> {
        match self {
            MapKind::Texts | MapKind::Labels => Some(Value::from("")),
            MapKind::Any => Some(Value::Nil),
            MapKind::Struct(_) => None,
        }
    }
}

impl Map {
    /// Returns the entries. A structure's fields come in the order of their declaration, and the entries of any other
    /// map are sorted by name.
    pub(crate) fn in_order(&self) -> Box<dyn Iterator<Item = (&str, &Value)> + '_> {
        match self.kind {
            MapKind::Struct(fields) => Box::new(
                fields
                    .iter()
                    .map(|name| (*name, self.entries.get(*name).unwrap_or(&Value::Nil))),
            ),
            _ => Box::new(self.entries.iter().map(|(name, value)| (name.as_str(), value))),
        }
    }

    /// Returns the entries sorted by name, except that `alertname` comes first.
    pub(crate) fn sorted_pairs(&self) -> impl Iterator<Item = (&str, &Value)> {
        const FIRST: &str = "alertname";
        let others = self.entries.iter().filter(|(name, _)| *name != FIRST);
        let all = self.entries.get_key_value(FIRST).into_iter().chain(others);
        all.map(|(name, value)| (name.as_str(), value))
    }
}

impl Value {
    /// A map of texts.
    pub fn texts<N: Into<String>, V: AsRef<str>>(
        kind: MapKind,
        pairs: impl IntoIterator<Item = (N, V)>,
    ) -> Value {
        let entries = pairs
            .into_iter()
            .map(|(name, value)| (name.into(), Value::from(value.as_ref())));
        Value::Map(Arc::new(Map {
            kind,
            entries: entries.collect(),
        }))
    }

    /// Returns a structure with these fields. `values` has their values in the same order.
    pub fn structure(fields: &'static [&'static str], values: impl IntoIterator<Item = Value>) -> Value {
        let entries = fields.iter().map(|field| (*field).to_owned()).zip(values);
        Value::Map(Arc::new(Map {
            kind: MapKind::Struct(fields),
            entries: entries.collect(),
        }))
    }

    /// A list.
    pub fn list(kind: ListKind, items: Vec<Value>) -> Value {
        Value::List(Arc::new(List { kind, items }))
    }

    /// Returns a time in UTC. A time outside the years -9999 to 9999 is clamped to that range.
    pub fn time_ms(timestamp_ms: i64) -> Value {
        let nearest = if timestamp_ms < 0 {
            Timestamp::MIN
        } else {
            Timestamp::MAX
        };
        let moment = Timestamp::from_millisecond(timestamp_ms).unwrap_or(nearest);
        moment.to_zoned_datetime(TimeZone::UTC).into()
    }

    /// Whether `if` takes the value as true.
    pub(crate) fn is_true(&self) -> bool {
        match self {
            Value::Nil => false,
            Value::Bool(truth) => *truth,
            Value::Int(number) | Value::Duration(number) | Value::Month(number) | Value::Weekday(number) => {
                *number != 0
            }
            Value::Float(number) => *number != 0.0,
            Value::Text(text) | Value::Html(text) | Value::Url(text) => !text.is_empty(),
            Value::Time(_) | Value::Zone(_) => true,
            Value::List(list) => !list.items.is_empty(),
            Value::Map(map) => matches!(map.kind, MapKind::Struct(_)) || !map.entries.is_empty(),
        }
    }

    /// Go's name of the type.
    pub fn type_name(&self) -> &'static str {
        match self {
            Value::Nil => "<nil>",
            Value::Bool(_) => "bool",
            Value::Int(_) => "int",
            Value::Float(_) => "float64",
            Value::Text(_) => "string",
            Value::Html(_) => "template.HTML",
            Value::Url(_) => "template.URL",
            Value::Month(_) => "time.Month",
            Value::Weekday(_) => "time.Weekday",
            Value::Zone(_) => "*time.Location",
            Value::Time(_) => "time.Time",
            Value::Duration(_) => "time.Duration",
            Value::List(list) => match list.kind {
                ListKind::Plain => "[]interface {}",
                ListKind::Strings => "template.Strings",
                ListKind::Pairs => "template.Pairs",
                ListKind::Alerts => "template.Alerts",
            },
            Value::Map(map) => match map.kind {
                MapKind::Texts => "map[string]string",
                MapKind::Labels => "template.KV",
                MapKind::Any => "map[string]interface {}",
                MapKind::Struct(_) => "struct",
            },
        }
    }

    /// Whether Go formats the value with its `String` method rather than by its underlying type.
    pub(crate) fn has_string_method(&self) -> bool {
        match self {
            Value::Time(_) | Value::Duration(_) | Value::Month(_) | Value::Weekday(_) | Value::Zone(_) => {
                true
            }
            Value::List(list) => list.kind == ListKind::Pairs,
            Value::Map(map) => map.kind == MapKind::Labels,
            _ => false,
        }
    }

    /// Returns the number if the value's Go type is based on an integer.
    pub(crate) fn as_integer(&self) -> Option<i64> {
        match self {
            Value::Int(number) | Value::Duration(number) | Value::Month(number) | Value::Weekday(number) => {
                Some(*number)
            }
            _ => None,
        }
    }

    /// Returns the text if the value is a text.
    pub fn as_text(&self) -> Option<&str> {
        match self {
            Value::Text(text) | Value::Html(text) | Value::Url(text) => Some(text),
            _ => None,
        }
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Value {
        Value::Text(Arc::from(text))
    }
}

impl From<String> for Value {
    fn from(text: String) -> Value {
        Value::Text(Arc::from(text))
    }
}

impl From<ZonedDateTime> for Value {
    fn from(time: ZonedDateTime) -> Value {
        Value::Time(Arc::new(time))
    }
}

/// Formats a value as Go's `fmt.Print` does, except that nil is `<no value>`, as in a template.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Nil => f.write_str("<no value>"),
            _ => self.show(f),
        }
    }
}

impl Value {
    fn show(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::List(list) => list.show(f),
            Value::Map(map) => map.show(f),
            Value::Nil => f.write_str("<nil>"),
            Value::Bool(truth) => fmt::Display::fmt(truth, f),
            Value::Int(number) => fmt::Display::fmt(number, f),
            Value::Float(number) => f.write_str(&format_number(*number)),
            Value::Text(text) | Value::Html(text) | Value::Url(text) => f.write_str(text),
            Value::Time(time) => f.write_str(&show_time(time)),
            Value::Duration(nanoseconds) => f.write_str(&format_duration_ns(*nanoseconds)),
            Value::Month(month) => f.write_str(month_name(*month)),
            Value::Weekday(day) => f.write_str(weekday_name(*day)),
            Value::Zone(zone) => f.write_str(zone_name(zone)),
        }
    }
}

impl List {
    fn show(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.kind == ListKind::Pairs {
            let pairs = self.items.iter();
            return show_pairs(
                pairs.filter_map(|pair| Some((field(pair, "Name")?.as_text()?, field(pair, "Value")?))),
                f,
            );
        }
        f.write_str("[")?;
        for (at, item) in self.items.iter().enumerate() {
            f.write_str(if at == 0 { "" } else { " " })?;
            item.show(f)?;
        }
        f.write_str("]")
    }
}

impl Map {
    fn show(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.kind == MapKind::Labels {
            return show_pairs(self.sorted_pairs(), f);
        }
        let is_struct = matches!(self.kind, MapKind::Struct(_));
        f.write_str(if is_struct { "{" } else { "map[" })?;
        for (at, (name, value)) in self.in_order().enumerate() {
            f.write_str(if at == 0 { "" } else { " " })?;
            if !is_struct {
                write!(f, "{name}:")?;
            }
            value.show(f)?;
        }
        f.write_str(if is_struct { "}" } else { "]" })
    }
}

/// Formats labels as Alertmanager does: `alertname=Up, job=node`.
fn show_pairs<'v>(
    pairs: impl Iterator<Item = (&'v str, &'v Value)>,
    f: &mut fmt::Formatter<'_>,
) -> fmt::Result {
    for (at, (name, value)) in pairs.enumerate() {
        write!(f, "{}{name}={value}", if at == 0 { "" } else { ", " })?;
    }
    Ok(())
}

/// A field of a structure.
pub(crate) fn field<'v>(structure: &'v Value, name: &str) -> Option<&'v Value> {
    match structure {
        Value::Map(map) => map.entries.get(name),
        _ => None,
    }
}
