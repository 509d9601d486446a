//! What templates in rules may call, besides Go's own functions.

use jiff::Timestamp;
use quorate_query::parse::parse_duration;
use quorate_query::value::VectorSample;

use crate::go::{format_significant, show_time, title};
use crate::template::{Bounds, Budget, Failure, Functions, List, ListKind, MapKind, Value, count_texts};
use crate::text;

/// The fields of a sample that `query` found.
const SAMPLE: &[&str] = &["Labels", "Value"];

/// What a query counts besides its result. Its own time is bounded by whoever answers it.
const QUERY_STEPS: usize = 100;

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
        let called = self.call_within(name, arguments, &mut Budget::new(Bounds::default()));
        called.map_err(|failure| failure.to_string())
    }

    fn call_within(&self, name: &str, arguments: &[Value], budget: &mut Budget) -> Result<Value, Failure> {
        count_texts(arguments, budget)?;
        match (name, arguments) {
            ("query", [Value::Text(query)]) => self.query(query, budget),
            ("sortByLabel", [Value::Text(label), Value::List(list)]) => sort_by_label(label, list, budget),
            _ => Ok(self.simple(name, arguments)?),
        }
    }
}

impl RuleFunctions<'_> {
    fn simple(&self, name: &str, arguments: &[Value]) -> Result<Value, String> {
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
            ("first", [Value::List(list)]) => match list.items.first() {
                Some(first) => Ok(first.clone()),
                None => Err("first() called on vector with no elements".to_owned()),
            },
            ("label", [Value::Text(name), sample]) => Ok(label_of(sample, name)),
            ("strvalue", [sample]) => Ok(label_of(sample, "__value__")),
            ("value", [Value::Map(sample)]) => Ok(sample.entries.get("Value").cloned().unwrap_or(Value::Nil)),
            ("parseDuration", [Value::Text(duration)]) => {
                let (sign, size) = duration
                    .strip_prefix('-')
                    .map_or((1.0, &**duration), |size| (-1.0, size));
                let millis = parse_duration(size).map_err(|error| error.to_string())?;
                Ok(Value::Float(sign * millis as f64 / 1_000.0))
            }
            (_, [one]) => match one.as_text().and_then(|text| text_function(name, text)) {
                Some(value) => Ok(value),
                None => number_function(name, text::to_float(one)?),
            },
            _ => Err(format!("wrong arguments: got {}", arguments.len())),
        }
    }

    fn query(&self, query: &str, budget: &mut Budget) -> Result<Value, Failure> {
        budget.steps(QUERY_STEPS)?;
        let samples = (self.ask)(query)?;
        let labels = || samples.iter().flat_map(|sample| sample.labels.iter());
        let bytes = labels().map(|(name, value)| name.len() + value.len()).sum();
        budget.room_for_maps(2 * samples.len(), labels().count(), bytes)?;
        let items = samples.iter().map(|sample| {
            let labels = Value::texts(MapKind::Texts, sample.labels.iter());
            Value::structure(SAMPLE, [labels, value_of(sample)])
        });
        Ok(Value::list(ListKind::Plain, items.collect()))
    }
}

fn sort_by_label(label: &str, samples: &List, budget: &mut Budget) -> Result<Value, Failure> {
    let count = samples.items.len();
    budget.work(count * label.len())?;
    budget.room_for_items(3 * count)?;
    let mut keyed: Vec<_> = samples
        .items
        .iter()
        .map(|sample| (label_of(sample, label), sample))
        .collect();
    let key_bytes: usize = keyed
        .iter()
        .filter_map(|(key, _)| key.as_text())
        .map(str::len)
        .sum();
    budget.work((count + key_bytes) * count.max(2).ilog2() as usize)?;
    keyed.sort_by(|(a, _), (b, _)| a.as_text().cmp(&b.as_text()));
    let sorted = keyed.into_iter().map(|(_, sample)| sample.clone());
    Ok(Value::list(ListKind::Plain, sorted.collect()))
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
        "title" => title(one, false),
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
        let nanoseconds = number * 1e9;
        if !(i64::MIN as f64..=i64::MAX as f64).contains(&nanoseconds) {
            let number = format_significant(number, 4);
            return Err(format!(
                "{number} seconds since 1970 are no time between the years 1678 and 2262"
            ));
        }
        let moment =
            Timestamp::from_millisecond(nanoseconds as i64 / 1_000_000).map_err(|error| error.to_string())?;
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
