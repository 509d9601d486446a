//! `index/stats`, `index/volume` and `index/volume_range`. Loki estimates them from its index; here they are metric queries.

use std::collections::{BTreeMap, BTreeSet};

use axum::extract::{Request, State};
use axum::response::Response;
use quorate_api::{ApiError, parsing};
use quorate_attribute::Window;
use quorate_http_server::app::App;
use quorate_http_server::escape::is_plain;
use quorate_http_server::params::invalid;
use quorate_http_server::query_call::about;
use quorate_http_server::success::Success;
use quorate_line::SERVICE_NAME;
use quorate_logql::Times;
use quorate_promql::value::{MatrixSeries, Value};
use quorate_records_api::{LineSelection, Scanned};
use quorate_series::quote::quote;
use quorate_series::{Labels, Matcher};
use quorate_sorting::Order as _;
use schemars::JsonSchema;
use serde::Serialize;

use crate::call::{Call, Stats, list_warnings, respond};
use crate::streams::LabelSet;
use crate::times::{self, Steps, to_ms};

const DEFAULT_VOLUMES: usize = 100;

#[derive(Serialize, JsonSchema)]
#[serde(rename = "LokiIndexStats")]
pub(crate) struct IndexStats {
    streams: usize,
    /// Always 0, because Quorate doesn't store a stream's lines in chunks.
    chunks: u64,
    /// The bytes of the texts.
    bytes: u64,
    /// The number of lines.
    entries: u64,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

/// The volume of each series, in bytes of line text. The largest series is first.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "LokiVolumes", rename_all = "camelCase")]
pub(crate) struct Volumes<'a> {
    #[schemars(extend("enum" = ["vector", "matrix"]))]
    result_type: &'a str,
    result: Vec<Volume<'a>>,
    stats: Stats,
}

/// A sample is Unix seconds and a number of bytes.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "LokiVolume")]
struct Volume<'a> {
    metric: LabelSet<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<(f64, String)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    values: Vec<(f64, String)>,
}

/// Parses the parameter `query`, which may have only matchers. `{}` results in an empty list.
async fn matchers(call: &Call) -> Result<Vec<Matcher>, ApiError> {
    let text = call.query()?;
    if text.replace(' ', "") == "{}" {
        return Ok(Vec::new());
    }
    // The text is parsed as a PromQL selector below. Require it to be entirely in braces, because only such a selector
    // is also a valid LogQL selector.
    if !(text.trim_start().starts_with('{') && text.trim_end().ends_with('}')) {
        return Err(invalid(
            "query",
            "expected a stream selector without stages, such as {service_name=\"shop\"}",
        ));
    }
    let selectors = parsing::parse_matches(&call.caller.tenant, vec![text]).await;
    let matchers = selectors.map_err(|error| about(error, "query"))?.concat();
    check_names("query", matchers.iter().map(Matcher::name))?;
    Ok(matchers)
}

/// Refuses label names that need quotes, because LogQL can't quote the name of a label.
fn check_names<'a>(parameter: &str, mut names: impl Iterator<Item = &'a str>) -> Result<(), ApiError> {
    match names.find(|name| !is_plain(name, false)) {
        Some(name) => Err(invalid(
            parameter,
            &format!("{name:?} is not the name of a label"),
        )),
        None => Ok(()),
    }
}

/// Selects the streams that match, and that have all `required` labels.
fn selector(matchers: &[Matcher], required: &[&str]) -> String {
    let written = |one: &Matcher| {
        format!(
            "{}{}{}",
            one.name(),
            one.op().as_str(),
            quote(one.value().as_bytes())
        )
    };
    let required = required.iter().map(|name| format!("{name}!=\"\""));
    let mut parts = Vec::from_iter(matchers.iter().map(written).chain(required));
    if parts.is_empty() {
        // A selector can't be empty, so match a label that every stream has.
        parts.push(format!("{SERVICE_NAME}!=\"\""));
    }
    format!("{{{}}}", parts.join(", "))
}

/// Returns the length of a range in milliseconds and its end, for an instant query that covers the whole range.
fn whole(range: Window) -> (i64, Times) {
    let end_ms = to_ms(range.end_ns);
    ((end_ms - to_ms(range.start_ns)).max(1), Times::Instant(end_ms))
}

async fn evaluate(
    call: &Call,
    query: String,
    times: Times,
) -> Result<(Vec<MatrixSeries>, Scanned), ApiError> {
    let (value, scanned) = call
        .apis
        .lines
        .metrics(&call.caller, query, times, call.read)
        .await?;
    let series = match value {
        Value::Matrix(series) => series,
        Value::Vector(samples) => Vec::from_iter(samples.into_iter().map(|sample| MatrixSeries {
            labels: sample.labels,
            timestamps_ms: vec![sample.timestamp_ms],
            values: vec![sample.value],
            histograms: Vec::new(),
        })),
        Value::Scalar { .. } | Value::String { .. } => Vec::new(),
    };
    Ok((series, scanned))
}

pub(crate) async fn stats(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, async |call| {
        let query = selector(&matchers(&call).await?, &[]);
        let window = call.range()?;
        let (length_ms, times) = whole(window);
        let mut totals = [0; 2];
        for (total, function) in totals.iter_mut().zip(["count_over_time", "bytes_over_time"]) {
            let (series, _) =
                evaluate(&call, format!("sum({function}({query}[{length_ms}ms]))"), times).await?;
            *total = series.iter().flat_map(|one| &one.values).sum::<f64>() as u64;
        }
        let streams = call
            .apis
            .lines
            .streams(&call.caller, LineSelection { query, window }, call.read)
            .await?;
        call.json(&IndexStats {
            streams: streams.entries.len(),
            chunks: 0,
            entries: totals[0],
            bytes: totals[1],
            warnings: list_warnings("streams", &streams),
        })
    })
    .await
}

pub(crate) async fn instant(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, async |call| {
        let (length_ms, times) = whole(call.range()?);
        volumes(&call, length_ms, times).await
    })
    .await
}

pub(crate) async fn range(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, async |call| {
        let Steps {
            start_ms,
            end_ms,
            step_ms,
        } = times::steps(&call.params, call.range()?)?;
        // Begin one step after the start, because each sample counts the bytes of the step before it.
        let start_ms = end_ms.min(start_ms + step_ms);
        volumes(
            &call,
            step_ms,
            Times::Range {
                start_ms,
                end_ms,
                step_ms,
            },
        )
        .await
    })
    .await
}

async fn volumes(call: &Call, length_ms: i64, times: Times) -> Result<Success, ApiError> {
    let params = &call.params;
    let is_by_name = match params.get("aggregateBy") {
        None | Some("series") => false,
        Some("labels") => true,
        Some(other) => {
            return Err(invalid(
                "aggregateBy",
                &format!("expected series or labels, found {other:?}"),
            ));
        }
    };
    let limit = params.limit()?.unwrap_or(DEFAULT_VOLUMES);
    let targets = Vec::from_iter(
        params
            .get("targetLabels")
            .into_iter()
            .flat_map(|list| list.split(',')),
    );
    check_names("targetLabels", targets.iter().copied())?;
    let matchers = matchers(call).await?;
    let query = selector(&matchers, &targets);

    let mut warnings = Vec::new();
    let by: BTreeSet<String> = if !targets.is_empty() {
        targets.iter().map(|name| (*name).to_owned()).collect()
    } else if !is_by_name && !matchers.is_empty() {
        matchers.iter().map(|one| one.name().to_owned()).collect()
    } else {
        // Group explicitly by all stream labels. Without `by`, the query would also split the streams by their
        // structured metadata.
        let selection = LineSelection {
            query: query.clone(),
            window: call.range()?,
        };
        let names = call
            .apis
            .lines
            .label_names(&call.caller, selection, call.read)
            .await?;
        warnings = list_warnings("labels", &names);
        names
            .entries
            .iter()
            .filter(|name| is_plain(name, false))
            .map(ToString::to_string)
            .collect()
    };
    let by = Vec::from_iter(by).join(", ");
    let sum = format!("sum by ({by}) (bytes_over_time({query}[{length_ms}ms]))");
    let (series, scanned) = evaluate(call, sum, times).await?;

    let mut sums = largest_first(&series, is_by_name);
    if sums.len() > limit {
        warnings.push(format!(
            "only the {limit} largest of {} volumes are returned; raise the limit",
            sums.len()
        ));
        sums.truncate(limit);
    }
    let is_instant = matches!(times, Times::Instant(_));
    let volumes = Volumes {
        result_type: if is_instant { "vector" } else { "matrix" },
        stats: call.stats(scanned, sums.len()),
        result: Vec::from_iter(sums.into_iter().map(|(metric, bytes)| {
            let mut values = Vec::from_iter(
                bytes
                    .into_iter()
                    .map(|(ms, bytes)| (ms as f64 / 1e3, bytes.to_string())),
            );
            let value = if is_instant { values.pop() } else { None };
            Volume {
                metric,
                value,
                values,
            }
        })),
    };
    call.data(volumes, warnings)
}

/// Sums the bytes at each time, for each series or, with `is_by_name`, for each label name. The largest total is first.
fn largest_first(series: &[MatrixSeries], is_by_name: bool) -> Vec<(LabelSet<'_>, BTreeMap<i64, u64>)> {
    let mut sums = BTreeMap::<LabelSet<'_>, BTreeMap<i64, u64>>::new();
    for one in series {
        for key in keys(&one.labels, is_by_name) {
            let sum = sums.entry(key).or_default();
            for (time_ms, bytes) in one.timestamps_ms.iter().zip(&one.values) {
                *sum.entry(*time_ms).or_default() += *bytes as u64;
            }
        }
    }
    let mut sums = Vec::from_iter(sums);
    sums.order_by_cached_key(|(_, bytes)| std::cmp::Reverse(bytes.values().sum::<u64>()));
    sums
}

fn keys(labels: &Labels, is_by_name: bool) -> Vec<LabelSet<'_>> {
    if is_by_name {
        labels
            .iter()
            .map(|(name, _)| LabelSet::from([(name, "")]))
            .collect()
    } else {
        vec![labels.iter().collect()]
    }
}
