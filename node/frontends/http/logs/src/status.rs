//! What the API says about itself: its version and its limits.

use axum::Json;
use axum::extract::{Request, State};
use axum::response::Response;
use quorate_api::Limit;
use quorate_api::limits::{LINE_RETENTION, MAX_QUERY_RANGE};
use quorate_http_server::app::App;
use quorate_http_server::build_info::BuildInfo;
use quorate_records_api::MAX_LINES;
use schemars::JsonSchema;
use serde::Serialize;

use crate::call::respond;

/// The release of Loki whose API is implemented. Clients use this version to decide which features to enable.
const VERSION: &str = "3.4.6";

#[derive(Serialize, JsonSchema)]
#[serde(rename = "LokiDrilldownLimits")]
pub(crate) struct DrilldownLimits {
    limits: Limits,
    /// Always true, so that clients show their tab of patterns.
    pattern_ingester_enabled: bool,
    version: &'static str,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename = "LokiLimits")]
struct Limits {
    /// The tenant's `line_retention`.
    retention_period: String,
    /// The tenant's `max_query_range`.
    max_query_length: String,
    query_timeout: String,
    max_entries_limit_per_query: usize,
    discover_log_levels: bool,
    volume_enabled: bool,
}

pub(crate) async fn build_info() -> Json<BuildInfo> {
    Json(BuildInfo::new(VERSION))
}

pub(crate) async fn drilldown_limits(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, async |call| {
        let in_force = call.apis.cluster.limits(Some(&call.caller.tenant))?.limits;
        let duration = |limit: &Limit| {
            let found = in_force.iter().find(|one| one.limit.name == limit.name);
            format!("{}s", found.map_or(limit.default, |one| one.value) / 1_000)
        };
        call.json(&DrilldownLimits {
            limits: Limits {
                retention_period: duration(&LINE_RETENTION),
                max_query_length: duration(&MAX_QUERY_RANGE),
                query_timeout: format!("{}s", call.timeout.as_secs()),
                max_entries_limit_per_query: MAX_LINES,
                discover_log_levels: true,
                volume_enabled: true,
            },
            pattern_ingester_enabled: true,
            version: VERSION,
        })
    })
    .await
}
