//! What templates in rules may call, besides Go's own functions.

use jiff::Timestamp;
use quorate_query::parse::parse_duration;
use quorate_query::value::VectorSample;

use crate::go::{format_significant, show_time};
use crate::template::{Functions, ListKind, MapKind, Value};
use crate::text;

/// The fields of a sample that `query` found.
const SAMPLE: &[&str] = &["Labels", "Value"];

const NAMES: &[&str] = &[
    "args",
    "externalURL",
    "first",
    "graphLink",
    "humanize",
    "humanize1024",
    "humanizeDuration",
    "humanizePercentage",
    "humanizeTimestamp",
    "label",
    "match",
    "now",
    "parseDuration",
    "pathPrefix",
    "query",
    "reReplaceAll",
    "safeHtml",
    "sortByLabel",
    "stripDomain",
    "stripPort",
    "strvalue",
    "tableLink",
    "title",
    "toDuration",
    "toLower",
    "toTime",
    "toUpper",
    "urlQueryEscape",
    "value",
];

/// Evaluates an expression of a template.
pub type Ask<'a> = &'a dyn Fn(&str) -> Result<Vec<VectorSample>, String>;

/// The functions for one evaluation.
pub struct RuleFunctions<'a> {
    /// Answers `query`.
    pub ask: Ask<'a>,
    /// When the rule is evaluated, Unix milliseconds.
    pub time_ms: i64,
    /// Where people reach the cluster.
    pub external_url: &'a str,
}

impl RuleFunctions<'_> {
    /// For reading templates only.
    pub fn for_reading() -> RuleFunctions<'static> {
        RuleFunctions {
            ask: &|_| Ok(Vec::new()),
            time_ms: 0,
            external_url: "",
        }
    }
}

impl Functions for RuleFunctions<'_> {
    fn knows(&self, name: &str) -> bool {
        NAMES.contains(&name)
    }

    fn call(&self, name: &str, arguments: &[Value]) -> Result<Value, String> {
        if name == "args" {
            let named = (0..).map(|at| format!("arg{at}")).zip(arguments.iter().cloned());
            return Ok(Value::Map(
                crate::template::Map {
                    kind: MapKind::Any,
                    entries: named.collect(),
                }
                .into(),
            ));
        }
        if let Some(result) = text::function(name, arguments) {
            return result;
        }
        match (name, arguments) {
            ("now", []) => Ok(Value::Float(self.time_ms as f64 / 1_000.0)),
            ("externalURL", []) => Ok(Value::from(self.external_url)),
            ("pathPrefix", []) => Ok(Value::from(path_of(self.external_url))),
            ("query", [Value::Text(query)]) => self.query(query),
            ("first", [Value::List(list)]) => match list.items.first() {
                Some(first) => Ok(first.clone()),
                None => Err("first() called on vector with no elements".to_owned()),
            },
            ("label", [Value::Text(name), sample]) => Ok(label_of(sample, name)),
            ("strvalue", [sample]) => Ok(label_of(sample, "__value__")),
            ("value", [Value::Map(sample)]) => Ok(sample.entries.get("Value").cloned().unwrap_or(Value::Nil)),
            ("sortByLabel", [Value::Text(name), Value::List(list)]) => {
                let mut items = list.items.clone();
                items.sort_by_key(|item| label_of(item, name).to_string());
                Ok(Value::list(ListKind::Plain, items))
            }
            (_, [Value::Text(one)]) if text_function(name, one).is_some() => {
                Ok(text_function(name, one).unwrap_or(Value::Nil))
            }
            ("parseDuration", [Value::Text(duration)]) => {
                let millis = parse_duration(duration).map_err(|error| error.to_string())?;
                Ok(Value::Float(millis as f64 / 1_000.0))
            }
            (_, [number]) => number_function(name, text::to_float(number)?),
            _ => Err(format!("wrong arguments: got {}", arguments.len())),
        }
    }
}

impl RuleFunctions<'_> {
    fn query(&self, query: &str) -> Result<Value, String> {
        let samples = (self.ask)(query)?;
        let items = samples.iter().map(|sample| {
            let labels = Value::texts(MapKind::Texts, sample.labels.iter());
            Value::structure(SAMPLE, [labels, value_of(sample)])
        });
        Ok(Value::list(ListKind::Plain, items.collect()))
    }
}

/// The value of a sample as templates see it.
pub(super) fn value_of(sample: &VectorSample) -> Value {
    match &sample.histogram {
        None => Value::Float(sample.value),
        Some(histogram) => Value::from(histogram.to_string()),
    }
}

fn label_of(sample: &Value, name: &str) -> Value {
    let Value::Map(sample) = sample else {
        return Value::from("");
    };
    match sample.entries.get("Labels") {
        Some(Value::Map(labels)) => labels
            .entries
            .get(name)
            .cloned()
            .unwrap_or_else(|| Value::from("")),
        _ => Value::from(""),
    }
}

fn text_function(name: &str, one: &str) -> Option<Value> {
    let link = |tab| format!("/graph?g0.expr={}&g0.tab={tab}", text::escape_query(one));
    Some(Value::from(match name {
        "urlQueryEscape" => text::escape_query(one),
        "graphLink" => link(0),
        "tableLink" => link(1),
        "stripPort" => split_port(one).map_or(one, |(host, _)| host).to_owned(),
        "stripDomain" => strip_domain(one),
        _ => return None,
    }))
}

fn number_function(name: &str, number: f64) -> Result<Value, String> {
    let moment = || {
        let moment =
            Timestamp::from_millisecond((number * 1_000.0) as i64).map_err(|error| error.to_string())?;
        Ok::<_, String>(moment.to_zoned(jiff::tz::TimeZone::UTC))
    };
    Ok(Value::from(match name {
        "humanize" => humanize(number),
        "humanize1024" => humanize_1024(number),
        "humanizePercentage" => format!("{}%", format_significant(number * 100.0, 4)),
        "humanizeTimestamp" if !number.is_finite() => format_significant(number, 4),
        "humanizeTimestamp" => show_time(&moment()?),
        "toTime" => return Ok(Value::Time(moment()?.into())),
        "toDuration" => return Ok(Value::Duration((number * 1e9) as i64)),
        _ => return Err("wrong arguments".to_owned()),
    }))
}

fn humanize(number: f64) -> String {
    if number == 0.0 || !number.is_finite() {
        return format_significant(number, 4);
    }
    if number.abs() < 1.0 {
        return text::small(number);
    }
    scaled(number, 1_000.0, &["k", "M", "G", "T", "P", "E", "Z", "Y"])
}

fn humanize_1024(number: f64) -> String {
    if number.abs() <= 1.0 || !number.is_finite() {
        return format_significant(number, 4);
    }
    scaled(number, 1_024.0, &["ki", "Mi", "Gi", "Ti", "Pi", "Ei", "Zi", "Yi"])
}

fn scaled(mut number: f64, base: f64, prefixes: &[&str]) -> String {
    let mut prefix = "";
    for next in prefixes {
        if number.abs() < base {
            break;
        }
        prefix = next;
        number /= base;
    }
    format!("{}{prefix}", format_significant(number, 4))
}

fn path_of(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let path = rest.find('/').map_or("", |at| &rest[at..]);
    path.split(['?', '#']).next().unwrap_or_default()
}

/// `host:port` and `[host]:port`, as Go splits them.
fn split_port(address: &str) -> Option<(&str, &str)> {
    let (host, port) = address.rsplit_once(':')?;
    match host.strip_prefix('[') {
        Some(inner) => Some((inner.strip_suffix(']')?, port)),
        None => (!host.contains(':')).then_some((host, port)),
    }
}

/// The first label of the host's name; addresses stay whole.
fn strip_domain(address: &str) -> String {
    let (host, port) = match split_port(address) {
        Some((host, port)) => (host, Some(port)),
        None => (address, None),
    };
    if host.parse::<std::net::IpAddr>().is_ok() {
        return address.to_owned();
    }
    let host = host.split('.').next().unwrap_or_default();
    match port {
        Some(port) => format!("{host}:{port}"),
        None => host.to_owned(),
    }
}
