//! `GET /api/v1/features`: the parts of Prometheus's API and of PromQL that this node supports.

use std::collections::BTreeMap;

use axum::extract::State;
use quorate_http_server::app::App;
use quorate_http_server::response::{Envelope, JsonResult};
use quorate_promql::ast::{AggregateOp, BinaryOp};
use quorate_promql::parse::functions::FUNCTIONS;
use serde::Serialize;

/// The other operators that Prometheus lists, besides the binary operators and the aggregations.
const OTHER_OPERATORS: [&str; 3] = ["=~", "!~", "@"];

#[derive(Serialize)]
pub(super) struct Features {
    api: ApiFeatures,
    promql: PromqlFeatures,
    promql_functions: BTreeMap<&'static str, bool>,
    promql_operators: BTreeMap<&'static str, bool>,
    rules: RuleFeatures,
    tsdb: TsdbFeatures,
}

#[derive(Serialize)]
struct ApiFeatures {
    admin: bool,
    exclude_alerts: bool,
    label_values_match: bool,
    otlp_write_receiver: bool,
    query_stats: bool,
    query_warnings: bool,
    remote_read: bool,
    remote_write: bool,
    remote_write_receiver: bool,
    time_range_labels: bool,
    time_range_series: bool,
}

#[derive(Serialize)]
struct PromqlFeatures {
    anchored: bool,
    at_modifier: bool,
    bool: bool,
    by: bool,
    delayed_name_removal: bool,
    duration_expr: bool,
    fill: bool,
    fill_left: bool,
    fill_right: bool,
    group_left: bool,
    group_right: bool,
    ignoring: bool,
    negative_offset: bool,
    offset: bool,
    on: bool,
    per_query_lookback_delta: bool,
    smoothed: bool,
    subqueries: bool,
    use_start_timestamps: bool,
    without: bool,
}

#[derive(Serialize)]
struct RuleFeatures {
    keep_firing_for: bool,
    query_offset: bool,
}

#[derive(Serialize)]
struct TsdbFeatures {
    exemplar_storage: bool,
    native_histograms: bool,
}

pub(super) async fn features(State(app): State<App>) -> JsonResult<Features> {
    let enabled = app.limits.features;
    Envelope::of(&Features {
        api: ApiFeatures {
            admin: true,
            exclude_alerts: true,
            label_values_match: true,
            otlp_write_receiver: true,
            query_stats: true,
            query_warnings: true,
            remote_read: true,
            remote_write: true,
            remote_write_receiver: true,
            time_range_labels: true,
            time_range_series: true,
        },
        promql: PromqlFeatures {
            anchored: enabled.extended_range_selectors,
            at_modifier: true,
            bool: true,
            by: true,
            delayed_name_removal: enabled.delayed_name_removal,
            duration_expr: true,
            fill: enabled.binop_fill_modifiers,
            fill_left: enabled.binop_fill_modifiers,
            fill_right: enabled.binop_fill_modifiers,
            group_left: true,
            group_right: true,
            ignoring: true,
            negative_offset: true,
            offset: true,
            on: true,
            per_query_lookback_delta: true,
            smoothed: enabled.extended_range_selectors,
            subqueries: true,
            use_start_timestamps: enabled.use_start_timestamps,
            without: true,
        },
        promql_functions: functions(enabled.experimental_functions),
        promql_operators: operators(enabled.experimental_functions),
        rules: RuleFeatures {
            keep_firing_for: true,
            query_offset: true,
        },
        tsdb: TsdbFeatures {
            exemplar_storage: true,
            native_histograms: true,
        },
    })
}

/// Returns, for each function, whether a query may use it.
fn functions(allows_experimental: bool) -> BTreeMap<&'static str, bool> {
    FUNCTIONS
        .iter()
        .map(|spec| (spec.name, !spec.experimental || allows_experimental))
        .collect()
}

/// Returns, for each operator and aggregation, whether a query may use it.
fn operators(allows_experimental: bool) -> BTreeMap<&'static str, bool> {
    let mut operators: BTreeMap<_, _> = BinaryOp::ALL
        .map(BinaryOp::as_str)
        .into_iter()
        .chain(OTHER_OPERATORS)
        .map(|name| (name, true))
        .collect();
    for aggregation in AggregateOp::ALL {
        let is_usable = !aggregation.spec().experimental || allows_experimental;
        operators.insert(aggregation.as_str(), is_usable);
    }
    operators
}
