//! `query` and `query_range`.

use quorate_api::{ApiError, InstantParams, RangeParams, ReadOptions};
use quorate_http_server::query_call::about;
use schemars::JsonSchema;
use serde::Deserialize;

use super::Arguments;
use super::samples::{self, Order};
use crate::call::Call;
use crate::report::{Report, time};
use crate::schema::number;

const ADVICE: &str = "PromQL looks like sum by (job) (rate(http_requests_total{code=~\"5..\"}[5m])). Grafana's variables, \
    such as $__rate_interval, don't exist here. list_metrics and list_labels have the names.";
const NOTHING: &str = "No series has a value. Check the names with list_metrics and list_labels, the time, and that a \
    range such as [5m] spans two samples.";

/// Evaluates PromQL at one time, and returns the value of each series. Use it for current values, totals and rankings, such
/// as `topk(5, sum by (job) (rate(http_requests_total[5m])))`. For changes over time, use query_range.
#[derive(Deserialize, JsonSchema)]
pub(super) struct Query {
    /// A PromQL expression.
    query: String,
    /// When to evaluate it: `now-1h`, RFC 3339 or Unix seconds. Default: now.
    time: Option<String>,
    /// The maximum number of series to return.
    #[serde(default = "number::<20>")]
    #[schemars(range(min = 1, max = 200))]
    limit: usize,
}

impl Arguments for Query {
    const ADVICE: &'static str = ADVICE;

    async fn run(self, call: &Call) -> Result<Report, ApiError> {
        let time_ms = call.time(self.time.as_deref())?.unwrap_or(call.now_ms);
        let params = InstantParams {
            query: self.query,
            time_ms,
            lookback_ms: None,
            read: ReadOptions::default(),
        };
        let response = call.apis.query.instant(call.caller.clone(), params).await;
        let response = response.map_err(|error| about(error, "query"))?;
        let mut report = Report::default();
        report.field("time", time(time_ms));
        report.warnings(response.warnings.into_iter().chain(response.infos));
        if samples::write(&mut report, &response.value, None, self.limit, Order::Highest) == 0 {
            report.note(NOTHING);
        }
        Ok(report)
    }
}

/// Evaluates PromQL over a time range. For each series it returns the minimum, maximum, mean and last value of all steps,
/// and a few points that keep the peaks and dips. The fewer series, the more points, so aggregate where you can. Past
/// alerts are the metric `ALERTS`, and `forecast(EXPR, SECONDS)` predicts a value.
#[derive(Deserialize, JsonSchema)]
pub(super) struct QueryRange {
    /// A PromQL expression, such as `sum by (job) (rate(http_requests_total[5m]))`.
    query: String,
    /// `now-6h`, RFC 3339 or Unix seconds. Default: an hour before `end`.
    start: Option<String>,
    /// Like `start`. Default: now.
    end: Option<String>,
    /// The time between evaluations, such as `1m`. It doesn't change the size of the result, so the default is usually
    /// right.
    step: Option<String>,
    /// Which series come first: those with the highest maximum, or those with the lowest minimum.
    #[serde(default)]
    order: Order,
    /// The maximum number of series to return.
    #[serde(default = "number::<10>")]
    #[schemars(range(min = 1, max = 50))]
    limit: usize,
}

impl Arguments for QueryRange {
    const ADVICE: &'static str = ADVICE;

    async fn run(self, call: &Call) -> Result<Report, ApiError> {
        let range = call.range(self.start.as_deref(), self.end.as_deref())?;
        let steps = range.steps(self.step.as_deref())?;
        let params = RangeParams {
            query: self.query,
            start_ms: steps.range.start_ms,
            end_ms: steps.range.end_ms,
            step_ms: steps.step_ms,
            lookback_ms: None,
            read: ReadOptions::default(),
        };
        let response = call.apis.query.range(call.caller.clone(), params).await;
        let response = response.map_err(|error| about(error, "query"))?;
        let mut report = Report::of_range(steps.range);
        report.warnings(response.warnings.into_iter().chain(response.infos));
        if samples::write(&mut report, &response.value, Some(steps), self.limit, self.order) == 0 {
            report.note(NOTHING);
        }
        Ok(report)
    }
}
