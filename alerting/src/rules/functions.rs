//! The functions that templates in rules may call, besides Go's built-in ones.

use jiff::Timestamp;
use quorate_go_template::go::{format_significant, show_time, title};
use quorate_go_template::{
    Bounds, Budget, ExecError, Functions, List, ListKind, MapKind, Value, count_texts,
};
use quorate_promql::parse::parse_duration;
use quorate_promql::value::VectorSample;
use quorate_sorting::Order as _;

use super::lines::AlertLine;
use crate::function_error::FunctionError;
use crate::text;

/// The fields of a sample in the result of `query`.
const SAMPLE: &[&str] = &["Labels", "Value"];

/// How many steps of a template's budget each call of `query` or `lines` costs. A query's result is charged separately,
/// and the [`QueryFn`] limits how long the query may run.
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

/// Evaluates the expression of a template's `query`, in the language of its group.
pub type QueryFn<'a> = &'a dyn Fn(&str) -> Result<Vec<VectorSample>, QueryError>;

/// Why a [`QueryFn`] failed. The error is boxed, because its type depends on who runs the query, and the template only
/// needs to display it.
pub type QueryError = Box<dyn std::error::Error + Send + Sync>;

/// The functions for one evaluation.
pub struct RuleFunctions<'a> {
    /// Implements `query`.
    pub query: QueryFn<'a>,
    /// When the rule is evaluated, in Unix milliseconds.
    pub time_ms: i64,
    /// The external URL of the cluster.
    pub external_url: &'a str,
    /// What `lines` returns. With `None`, the function `lines` doesn't exist.
    pub lines: Option<&'a [AlertLine]>,
}

impl RuleFunctions<'_> {
    /// Returns functions that are only meant for parsing templates, not for running them.
    pub fn for_reading() -> RuleFunctions<'static> {
        RuleFunctions {
            query: &|_| Ok(Vec::new()),
            time_ms: 0,
            external_url: "",
            lines: None,
        }
    }
}

impl Functions for RuleFunctions<'_> {
    fn knows(&self, name: &str) -> bool {
        NAMES.contains(&name) || (name == "lines" && self.lines.is_some())
    }

    fn call(&self, name: &str, arguments: &[Value]) -> Result<Value, ExecError> {
        self.call_within(name, arguments, &mut Budget::new(Bounds::default()))
    }

    fn call_within(&self, name: &str, arguments: &[Value], budget: &mut Budget) -> Result<Value, ExecError> {
        count_texts(arguments, budget)?;
        match (name, arguments) {
            ("query", [Value::Text(query)]) => self.query(query, budget),
            ("lines", []) => {
                budget.steps(QUERY_STEPS)?;
                let lines = self.lines.unwrap_or_default().iter().map(AlertLine::value);
                Ok(Value::list(ListKind::Plain, lines.collect()))
            }
            ("sortByLabel", [Value::Text(label), Value::List(list)]) => sort_by_label(label, list, budget),
            _ => Ok(self.simple(name, arguments)?),
        }
    }
}

impl RuleFunctions<'_> {
    fn simple(&self, name: &str, arguments: &[Value]) -> Result<Value, FunctionError> {
        if name == "args" {
            let named = (0..).map(|at| format!("arg{at}")).zip(arguments.iter().cloned());
            return Ok(Value::Map(
                quorate_go_template::Map {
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
                None => Err(FunctionError::EmptyVector),
            },
            ("label", [Value::Text(name), sample]) => Ok(label_of(sample, name)),
            ("strvalue", [sample]) => Ok(label_of(sample, "__value__")),
            ("value", [Value::Map(sample)]) => Ok(sample.entries.get("Value").cloned().unwrap_or(Value::Nil)),
            ("parseDuration", [Value::Text(duration)]) => {
                let (sign, size) = duration
                    .strip_prefix('-')
                    .map_or((1.0, &**duration), |size| (-1.0, size));
                let millis = parse_duration(size)?;
                Ok(Value::Float(sign * millis as f64 / 1_000.0))
            }
            (_, [one]) => match one.as_text().and_then(|text| text_function(name, text)) {
                Some(value) => Ok(value),
                None => number_function(name, text::to_float(one)?),
            },
            _ => Err(FunctionError::ArgumentCount(arguments.len())),
        }
    }

    fn query(&self, query: &str, budget: &mut Budget) -> Result<Value, ExecError> {
        budget.steps(QUERY_STEPS)?;
        let samples = (self.query)(query).map_err(ExecError::Function)?;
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

fn sort_by_label(label: &str, samples: &List, budget: &mut Budget) -> Result<Value, ExecError> {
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
    keyed.order_by(|(a, _), (b, _)| a.as_text().cmp(&b.as_text()));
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

fn number_function(name: &str, number: f64) -> Result<Value, FunctionError> {
    let moment = || {
        let nanoseconds = number * 1e9;
        if !(i64::MIN as f64..=i64::MAX as f64).contains(&nanoseconds) {
            return Err(FunctionError::TimestampOutOfRange(number));
        }
        let moment = Timestamp::from_millisecond(nanoseconds as i64 / 1_000_000)
            .map_err(|_| FunctionError::TimestampOutOfRange(number))?;
        Ok(moment.to_zoned_datetime(jiff::tz::TimeZone::UTC))
    };
    Ok(Value::from(match name {
        "humanize" => humanize(number),
        "humanize1024" => humanize_1024(number),
        "humanizePercentage" => format!("{}%", format_significant(number * 100.0, 4)),
        "humanizeTimestamp" if !number.is_finite() => format_significant(number, 4),
        "humanizeTimestamp" => show_time(&moment()?),
        "toTime" => return Ok(Value::Time(moment()?.into())),
        "toDuration" => return Ok(Value::Duration((number * 1e9) as i64)),
        _ => return Err(FunctionError::Arguments),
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

/// Splits `host:port` or `[host]:port` as Go does.
fn split_port(address: &str) -> Option<(&str, &str)> {
    let (host, port) = address.rsplit_once(':')?;
    match host.strip_prefix('[') {
        Some(inner) => Some((inner.strip_suffix(']')?, port)),
        None => (!host.contains(':')).then_some((host, port)),
    }
}

/// Removes the domain from a host name, and keeps the port. An IP address is kept whole.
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
