//! `GET /api/v1/features`: which parts of Prometheus's API and language are here.

use axum::extract::State;
use axum::response::Response;
use quorate_http_server::app::App;
use quorate_http_server::response;
use quorate_promql::ast::{AggregateOp, BinaryOp};
use quorate_promql::parse::functions::FUNCTIONS;
use serde_json::{Map, Value, json};

/// Prometheus lists these with the binary operators and the aggregations.
const OTHER_OPERATORS: [&str; 3] = ["=~", "!~", "@"];

pub(super) async fn features(State(app): State<App>) -> Response {
    let on = app.limits.features;
    let functions: Map<String, Value> = FUNCTIONS
        .iter()
        .map(|spec| {
            let usable = !spec.experimental || on.experimental_functions;
            (spec.name.to_owned(), usable.into())
        })
        .collect();
    let mut operators: Map<String, Value> = BinaryOp::ALL
        .map(BinaryOp::as_str)
        .into_iter()
        .chain(OTHER_OPERATORS)
        .map(|name| (name.to_owned(), true.into()))
        .collect();
    for aggregation in AggregateOp::ALL {
        let usable = !aggregation.spec().experimental || on.experimental_functions;
        operators.insert(aggregation.as_str().to_owned(), usable.into());
    }
    let data = json!({
        "api": {
            "admin": true,
            "exclude_alerts": true,
            "label_values_match": true,
            "otlp_write_receiver": true,
            "query_stats": true,
            "query_warnings": true,
            "remote_read": true,
            "remote_write": true,
            "remote_write_receiver": true,
            "time_range_labels": true,
            "time_range_series": true,
        },
        "promql": {
            "anchored": on.extended_range_selectors,
            "at_modifier": true,
            "bool": true,
            "by": true,
            "delayed_name_removal": on.delayed_name_removal,
            "duration_expr": true,
            "fill": on.binop_fill_modifiers,
            "fill_left": on.binop_fill_modifiers,
            "fill_right": on.binop_fill_modifiers,
            "group_left": true,
            "group_right": true,
            "ignoring": true,
            "negative_offset": true,
            "offset": true,
            "on": true,
            "per_query_lookback_delta": true,
            "smoothed": on.extended_range_selectors,
            "subqueries": true,
            "use_start_timestamps": on.use_start_timestamps,
            "without": true,
        },
        "promql_functions": functions,
        "promql_operators": operators,
        "rules": {
            "keep_firing_for": true,
            "query_offset": true,
        },
        "tsdb": {
            "exemplar_storage": true,
            "native_histograms": true,
        },
    });
    response::constant(data.to_string())
}
