//! `query`, `query_range` and `format_query`.

use axum::extract::{Request, State};
use axum::response::Response;
use quorate_api::ApiError;
use quorate_http_server::app::App;
use quorate_http_server::json::{self, Data};
use quorate_http_server::params::invalid;
use quorate_http_server::response::to_json;
use quorate_http_server::success::Success;
use quorate_line::Direction;
use quorate_logql::{Query, Times};
use quorate_promql::value::Value;
use quorate_records_api::LineSearch;
use quorate_runtime::off_worker;
use quorate_sorting::Order as _;
use schemars::JsonSchema;
use serde::Serialize;

use crate::call::{Call, Envelope, LONG_WORK_BYTES, Stats, respond};
use crate::streams::{self, Stream};
use crate::times::{self, Steps};

/// The maximum number of series in a response to Logs Drilldown. It draws a series for each value of a field, even if
/// the field is an id, and relies on Loki to apply this limit.
const MAX_DRILLDOWN_SERIES: usize = 500;

/// The result of a log query. Grafana needs the first two fields before `result`.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "LokiLines", rename_all = "camelCase")]
pub(crate) struct Lines<'a> {
    #[schemars(extend("enum" = ["streams"]))]
    result_type: &'a str,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    encoding_flags: &'a [&'a str],
    result: Vec<Stream<'a>>,
    stats: Stats,
    /// The `cursor` of the next page, if more lines may follow.
    #[serde(skip_serializing_if = "Option::is_none")]
    next_cursor: Option<&'a str>,
}

pub(crate) async fn instant(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, async |call| {
        if let Query::Lines(_) = call.parsed_query().await? {
            return Err(invalid(
                "query",
                "a log query needs a time range; send it to query_range",
            ));
        }
        let time_ms = times::time_ns(&call.params, "time")?.map_or(call.now_ms + 1, times::to_ms);
        samples(&call, Times::Instant(time_ms)).await
    })
    .await
}

pub(crate) async fn range(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, async |call| {
        if let Query::Lines(_) = call.parsed_query().await? {
            return lines(&call).await;
        }
        let Steps {
            start_ms,
            end_ms,
            step_ms,
        } = times::steps(&call.params, call.range()?)?;
        samples(
            &call,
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

pub(crate) async fn format(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, async |call| {
        let formatted = call.parsed_query().await?.to_string();
        call.data(formatted, Vec::new())
    })
    .await
}

async fn lines(call: &Call) -> Result<Success, ApiError> {
    let params = &call.params;
    let direction = match params.get("direction") {
        None => Direction::Backward,
        Some(text) if text.eq_ignore_ascii_case("backward") => Direction::Backward,
        Some(text) if text.eq_ignore_ascii_case("forward") => Direction::Forward,
        Some(text) => {
            return Err(invalid(
                "direction",
                &format!("expected forward or backward, found {text:?}"),
            ));
        }
    };
    let interval_ns = times::to_ns(times::duration_ms(params, "interval")?.unwrap_or(0));
    if interval_ns > 0 {
        call.refuse("cursor", "it can't be combined with interval")?;
    }
    if params.get("cursor").is_some() && params.get("start").is_none() {
        return Err(invalid(
            "cursor",
            "it needs start and end, so that all pages have the same range",
        ));
    }
    let search = LineSearch {
        query: call.query()?,
        window: call.range()?,
        direction,
        limit: call.line_limit("limit")?,
        cursor: params.get("cursor").map(str::to_owned),
    };
    let found = call.find(search, interval_ns).await?;
    off_worker(found.charge.bytes() > LONG_WORK_BYTES, || {
        let lines = Lines {
            result_type: "streams",
            encoding_flags: streams::encoding_flags(call.is_categorized),
            result: streams::by_labels(&found.entries, call.is_categorized),
            stats: call.stats(found.scanned, found.entries.len()),
            next_cursor: found.next.as_deref(),
        };
        Success::charged_json(&Envelope::of(lines, Vec::new()), found.charge)
    })
}

async fn samples(call: &Call, times: Times) -> Result<Success, ApiError> {
    for name in ["cursor", "interval"] {
        call.refuse(name, "it applies only to log queries")?;
    }
    let (mut value, scanned) = call
        .apis
        .lines
        .metrics(&call.caller, call.query()?, times, call.read)
        .await?;
    let warnings = Vec::from_iter(call.is_drilldown.then(|| keep_largest(&mut value)).flatten());
    let (series, bytes) = match &value {
        Value::Vector(samples) => {
            let bytes = samples
                .iter()
                .map(|sample| size_of_val(sample) + sample.labels.as_bytes().len());
            (samples.len(), bytes.sum())
        }
        Value::Matrix(series) => {
            let bytes = series
                .iter()
                .map(|one| one.labels.as_bytes().len() + one.values.len() * size_of::<(i64, f64)>());
            (series.len(), bytes.sum())
        }
        Value::Scalar { .. } | Value::String { .. } => (1, 0),
    };
    let charge = call.charge(bytes as u64)?;
    let stats = to_json(&call.stats(scanned, series))?;
    let pieces = json::Success::new(Data::Value(value), &warnings, &[]).with_stats(Some(stats));
    Ok(Success::json(pieces).holding(charge))
}

/// Keeps only the largest `MAX_DRILLDOWN_SERIES` series. If any were dropped, returns the warning that Logs Drilldown
/// looks for.
fn keep_largest(value: &mut Value) -> Option<String> {
    let Value::Matrix(series) = value else { return None };
    if series.len() <= MAX_DRILLDOWN_SERIES {
        return None;
    }
    let mut sums = Vec::from_iter(series.drain(..).map(|one| (one.values.iter().sum::<f64>(), one)));
    sums.order_by(|one, other| other.0.total_cmp(&one.0));
    *series = sums
        .into_iter()
        .take(MAX_DRILLDOWN_SERIES)
        .map(|(_, one)| one)
        .collect();
    Some(format!(
        "maximum of series ({MAX_DRILLDOWN_SERIES}) reached for a single query; returning the largest ones"
    ))
}
