//! `list_metrics`, `list_labels` and `list_series`: the names with which an assistant writes its queries.

use std::collections::BTreeMap;

use futures_util::future::try_join;
use quorate_api::{ApiError, MetaParams, MetadataParams, ReadOptions};
use quorate_http_server::params::invalid;
use quorate_http_server::query_call::{about, check_matches};
use quorate_records_api::warnings::list_warning;
use quorate_records_api::{LineSelection, Listed, Selection};
use quorate_runtime::off_worker;
use quorate_series::Metadata;
use quorate_traceql::parse_field;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::Arguments;
use crate::call::{Call, Range, Words};
use crate::report::{List, Report, object};
use crate::schema::number;

/// A search in more names than this is moved off the async worker, because it would delay the worker's other tasks.
const MANY_NAMES: usize = 1_000;
/// The suffixes that series add to the name of their metric family. Metadata is stored under the name of the family.
const SUFFIXES: [&str; 6] = ["_total", "_bucket", "_count", "_sum", "_created", "_info"];
const SELECTOR_ADVICE: &str =
    "`match` is one series selector without functions, such as up or {job=\"api\"}.";
const NARROW: &str = "Narrow it with `search` or `match`, or raise `limit`.";
const NOTHING: &str = "Nothing was found in this time range. Try an earlier `start`, or fewer conditions.";

/// Returns how many names to read for a list of `limit` names. One extra name shows whether the list is truncated. A
/// search needs all names, because the replicas don't filter by it.
fn names_to_read(words: &Words, limit: usize) -> Option<usize> {
    words.is_empty().then_some(limit + 1)
}

/// Returns the bounds of a list of names, of which at most `max_results` were read.
fn list_of_names(name: &'static str, limit: usize, max_results: Option<usize>) -> List {
    let list = List::new(name, limit, NARROW);
    if max_results.is_some() {
        list.uncounted()
    } else {
        list
    }
}

async fn meta_params(
    call: &Call,
    selector: Option<String>,
    range: Range,
    max_results: Option<usize>,
) -> Result<MetaParams, ApiError> {
    let matches = Vec::from_iter(selector);
    let checked = check_matches(&call.caller.tenant, matches.clone()).await;
    checked.map_err(|error| about(error, "match"))?;
    Ok(MetaParams {
        matches,
        start_ms: range.start_ms,
        end_ms: range.end_ms,
        max_results,
        read: ReadOptions::default(),
    })
}

/// Lists the names of metrics, with their type, unit and help text where these are known. Call it before you write PromQL.
#[derive(Deserialize, JsonSchema)]
pub(super) struct ListMetrics {
    /// Words that must all occur in the name or the help text, such as `http duration`. It is not a regular expression.
    search: Option<String>,
    /// Only the metrics of this series selector, such as `{job="api"}`.
    r#match: Option<String>,
    /// Only the metrics with samples since this time: `now-1d`, RFC 3339 or Unix seconds. Default: an hour before
    /// `end`.
    start: Option<String>,
    /// Like `start`. Default: now.
    end: Option<String>,
    /// The maximum number of metrics to return.
    #[serde(default = "number::<50>")]
    #[schemars(range(min = 1, max = 500))]
    limit: usize,
}

impl Arguments for ListMetrics {
    const ADVICE: &'static str = SELECTOR_ADVICE;

    async fn run(self, call: &Call) -> Result<Report, ApiError> {
        let range = call.range(self.start.as_deref(), self.end.as_deref())?;
        let words = Words::of(self.search.as_deref())?;
        let max_results = names_to_read(&words, self.limit);
        let params = meta_params(call, self.r#match, range, max_results).await?;
        let all = MetadataParams {
            family: None,
            max_results: None,
            read: params.read,
        };
        let query = &call.apis.query;
        let caller = &call.caller;
        let names = query.label_values(caller.clone(), "__name__".into(), params);
        let (names, metadata) = try_join(names, query.metadata(caller.clone(), all)).await?;
        let found = off_worker(names.value.len() > MANY_NAMES, || {
            let described = names
                .value
                .iter()
                .map(|name| (name.as_str(), metadata_of(&metadata.value, name)));
            Vec::from_iter(described.filter(|(name, known)| {
                words.are_in(&[*name, known.map_or("", |known| known.help.as_str())])
            }))
        });
        let mut report = Report::of_range(range);
        report.warnings(names.warnings.iter().chain(&metadata.warnings).cloned());
        if found.is_empty() {
            report.note(NOTHING);
        }
        let items = found.into_iter().map(|(name, known)| {
            let text = |of: fn(&Metadata) -> &str| known.map(of).filter(|text| !text.is_empty());
            json!({
                "name": name,
                "type": known.map(|known| known.kind.as_str()),
                "unit": text(|known| known.unit.as_str()),
                "help": text(|known| known.help.as_str()),
            })
        });
        report.list(list_of_names("metrics", self.limit, max_results), items);
        Ok(report)
    }
}

fn metadata_of<'a>(families: &'a BTreeMap<String, Metadata>, name: &str) -> Option<&'a Metadata> {
    let of_family = || {
        SUFFIXES
            .iter()
            .find_map(|suffix| families.get(name.strip_suffix(suffix)?))
    };
    families.get(name).or_else(of_family)
}

#[derive(Clone, Copy, Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Signal {
    #[default]
    Metrics,
    Logs,
    Traces,
}

/// Lists the label names of metrics or of log streams, or the attribute names of spans. With `label`, it lists the values of
/// that one instead. Services are usually `job` in metrics, `service_name` in logs and `resource.service.name` in traces.
#[derive(Deserialize, JsonSchema)]
pub(super) struct ListLabels {
    /// The signal whose labels to list.
    #[serde(default)]
    signal: Signal,
    /// The label whose values to list. For traces, an attribute with its scope, such as `span.http.route`, or `name`.
    label: Option<String>,
    /// Only those of this selector: `up{job="api"}` for metrics, `{service_name="api"}` for logs, `{ status = error }` for traces.
    r#match: Option<String>,
    /// Words that must all occur in the name or value. It is not a regular expression.
    search: Option<String>,
    /// `now-1d`, RFC 3339 or Unix seconds. Default: an hour before `end`.
    start: Option<String>,
    /// Like `start`. Default: now.
    end: Option<String>,
    /// The maximum number of names or values to return.
    #[serde(default = "number::<100>")]
    #[schemars(range(min = 1, max = 1000))]
    limit: usize,
}

/// Names or values, and the warnings about them.
type Found = (Vec<String>, Vec<String>);

impl Arguments for ListLabels {
    const ADVICE: &'static str = "`match` is one selector in the language of `signal`: up{job=\"api\"} for metrics, \
        {service_name=\"api\"} for logs, { resource.service.name = \"api\" } for traces.";

    async fn run(self, call: &Call) -> Result<Report, ApiError> {
        let range = call.range(self.start.as_deref(), self.end.as_deref())?;
        let words = Words::of(self.search.as_deref())?;
        let name = if self.label.is_some() { "values" } else { "labels" };
        let max_results = match self.signal {
            Signal::Metrics => names_to_read(&words, self.limit),
            Signal::Logs | Signal::Traces => None,
        };
        let (mut found, warnings) = match self.signal {
            Signal::Metrics => of_metrics(call, self.label, self.r#match, range, max_results).await?,
            Signal::Logs => of_logs(call, self.label, self.r#match, range).await?,
            Signal::Traces => of_traces(call, self.label, self.r#match, range).await?,
        };
        off_worker(found.len() > MANY_NAMES, || {
            found.retain(|text| words.are_in(&[text.as_str()]))
        });
        let mut report = Report::of_range(range);
        report.warnings(warnings);
        if found.is_empty() {
            report.note(NOTHING);
        }
        report.list(
            list_of_names(name, self.limit, max_results),
            found.into_iter().map(Value::from),
        );
        Ok(report)
    }
}

async fn of_metrics(
    call: &Call,
    label: Option<String>,
    selector: Option<String>,
    range: Range,
    max_results: Option<usize>,
) -> Result<Found, ApiError> {
    let caller = call.caller.clone();
    let params = meta_params(call, selector, range, max_results).await?;
    let response = match label {
        Some(label) => call.apis.query.label_values(caller, label, params).await?,
        None => call.apis.query.label_names(caller, params).await?,
    };
    Ok((response.value, response.warnings))
}

async fn of_logs(
    call: &Call,
    label: Option<String>,
    selector: Option<String>,
    range: Range,
) -> Result<Found, ApiError> {
    let selection = LineSelection {
        query: selector.unwrap_or_else(|| "{}".into()),
        window: range.window(),
    };
    let lines = &call.apis.lines;
    let read = ReadOptions::default();
    let listed = match label {
        Some(label) => lines.label_values(&call.caller, label, selection, read).await,
        None => lines.label_names(&call.caller, selection, read).await,
    };
    Ok(texts(
        &listed.map_err(|error| about(error, "match"))?,
        ToString::to_string,
    ))
}

async fn of_traces(
    call: &Call,
    label: Option<String>,
    query: Option<String>,
    range: Range,
) -> Result<Found, ApiError> {
    let selection = Selection {
        window: range.window(),
        query,
    };
    let traces = &call.apis.traces;
    let read = ReadOptions::default();
    let Some(label) = label else {
        let listed = traces.keys(&call.caller, selection, read).await;
        let listed = listed.map_err(|error| about(error, "match"))?;
        return Ok(texts(&listed, |(scope, key)| attribute_name(scope.name(), key)));
    };
    let expected =
        "expected an attribute with its scope, such as resource.service.name, or name, kind or status";
    let fields = parse_field(&label).ok().filter(|fields| !fields.is_empty());
    let fields = fields.ok_or_else(|| invalid("label", expected))?;
    let listed = traces.values(&call.caller, fields, selection, read).await;
    Ok(texts(
        &listed.map_err(|error| about(error, "match"))?,
        ToString::to_string,
    ))
}

/// Formats the name of an attribute in TraceQL syntax.
fn attribute_name(scope: &str, key: &str) -> String {
    if key
        .chars()
        .all(|sign| sign.is_ascii_alphanumeric() || "._".contains(sign))
    {
        return format!("{scope}.{key}");
    }
    format!("{scope}.\"{}\"", key.replace('\\', "\\\\").replace('"', "\\\""))
}

fn texts<T>(listed: &Listed<T>, show: impl Fn(&T) -> String) -> Found {
    (
        listed.entries.iter().map(show).collect(),
        Vec::from_iter(list_warning(listed)),
    )
}

/// Lists the label sets of the series that match a selector. Use it to see which labels a metric has, and how they combine.
#[derive(Deserialize, JsonSchema)]
pub(super) struct ListSeries {
    /// A series selector, such as `http_requests_total{job="api"}`.
    r#match: String,
    /// Only the series with samples since this time: `now-1d`, RFC 3339 or Unix seconds. Default: an hour before `end`.
    start: Option<String>,
    /// Like `start`. Default: now.
    end: Option<String>,
    /// The maximum number of series to return.
    #[serde(default = "number::<20>")]
    #[schemars(range(min = 1, max = 200))]
    limit: usize,
}

impl Arguments for ListSeries {
    const ADVICE: &'static str = SELECTOR_ADVICE;

    async fn run(self, call: &Call) -> Result<Report, ApiError> {
        let range = call.range(self.start.as_deref(), self.end.as_deref())?;
        let params = meta_params(call, Some(self.r#match), range, Some(self.limit + 1)).await?;
        let response = call.apis.query.series(call.caller.clone(), params).await?;
        let mut report = Report::of_range(range);
        report.warnings(response.warnings);
        if response.value.is_empty() {
            report.note(NOTHING);
        }
        let advice =
            "Select by more labels, count them with query, or list one label's values with list_labels.";
        let items = response.value.iter().map(|labels| object(labels.iter()));
        report.list(List::new("series", self.limit, advice).uncounted(), items);
        Ok(report)
    }
}
