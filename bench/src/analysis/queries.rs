//! PromQL over HTTP. Times are Unix seconds.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use serde::Deserialize;

use crate::tenant::Tenant;

pub(super) const MINUTE_S: i64 = 60;
pub(super) const HOUR_S: i64 = 3_600;
pub(super) const DAY_S: i64 = 86_400;
pub(super) const WEEK_S: i64 = 7 * DAY_S;

/// The maximum number of steps in one request. A longer range is split, so that each request stays within the node's
/// limits on steps and time.
const STEPS_PER_REQUEST: i64 = 2_000;

pub(super) type Labels = BTreeMap<String, String>;
/// Values by time.
pub(super) type Points = BTreeMap<i64, f64>;

#[derive(Deserialize)]
struct Data<S> {
    result: Vec<S>,
}

/// The series of an instant vector.
pub(super) fn instant(tenant: &Tenant, query: &str, time_s: i64) -> Result<Vec<(Labels, f64)>> {
    #[derive(Deserialize)]
    struct Series {
        metric: Labels,
        value: (f64, String),
    }
    let data: Data<Series> = tenant.get("query", &[("query", query), ("time", &time_s.to_string())])?;
    let series = data.result.into_iter();
    series
        .map(|series| Ok((series.metric, series.value.1.parse()?)))
        .collect()
}

/// The points of a query that returns at most one series.
pub(super) fn range(tenant: &Tenant, query: &str, start_s: i64, end_s: i64, step_s: i64) -> Result<Points> {
    #[derive(Deserialize)]
    struct Series {
        values: Vec<(f64, String)>,
    }
    let mut points = Points::new();
    for from_s in (start_s..=end_s).step_by((step_s * STEPS_PER_REQUEST) as usize) {
        let to_s = end_s.min(from_s + step_s * (STEPS_PER_REQUEST - 1));
        let [start, end, step] = [from_s, to_s, step_s].map(|seconds| seconds.to_string());
        let parameters = [
            ("query", query),
            ("start", &start),
            ("end", &end),
            ("step", &step),
        ];
        let data: Data<Series> = tenant.get("query_range", &parameters)?;
        ensure!(data.result.len() <= 1, "{query} has several series");
        for (time, value) in data.result.into_iter().flat_map(|series| series.values) {
            points.insert(time as i64, value.parse()?);
        }
    }
    Ok(points)
}
