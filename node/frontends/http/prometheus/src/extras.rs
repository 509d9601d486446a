//! `query_exemplars` and `metadata`.

use std::collections::BTreeMap;

use axum::extract::{Request, State};
use axum::response::Response;
use quorate_api::parsing::parse_for_selectors;
use quorate_api::{ApiError, ExemplarParams, MetadataParams};
use quorate_http_server::app::App;
use quorate_http_server::json::{Data, push_comma, push_labels, push_string};
use quorate_http_server::params::{MAX_TIME_MS, MIN_TIME_MS, Params};
use quorate_http_server::query_call::QueryCall;
use quorate_proto::ErrorCode;
use quorate_series::number::{push_timestamp, push_value};
use quorate_series::{Metadata, SeriesExemplars};

use super::query::{self, Reply};

pub(super) async fn exemplars(State(app): State<App>, request: Request) -> Response {
    query::respond(&app, request, async |app, call: QueryCall| {
        let QueryCall { apis, caller, params } = call;
        let start_ms = params.time_or("start", MIN_TIME_MS)?;
        let end_ms = params.time_or("end", MAX_TIME_MS)?;
        if end_ms < start_ms {
            let message = "end timestamp must not be before start timestamp";
            return Err(ApiError::new(ErrorCode::BadData, message));
        }
        let text = params.get("query").unwrap_or_default().to_owned();
        let matchers = parse_for_selectors(&caller.tenant, text, app.limits.features).await?;
        let selects = !matchers.is_empty();
        let wanted = ExemplarParams {
            matchers,
            start_ms,
            end_ms,
            read: params.read_options()?,
        };
        let answer = apis.query.exemplars(caller, wanted).await?;
        Ok(Reply::new(answer, false, |found| {
            if selects {
                Data::Raw(exemplars_json(&found).into())
            } else {
                Data::Nothing
            }
        }))
    })
    .await
}

pub(super) async fn metadata(State(app): State<App>, request: Request) -> Response {
    query::respond(&app, request, async |_, call: QueryCall| {
        let QueryCall { apis, caller, params } = call;
        let limit = number(&params, "limit")?;
        // Only the latest metadata of a metric is stored, so this parameter is validated but has no effect.
        number(&params, "limit_per_metric")?;
        let wanted = MetadataParams {
            family: params.get("metric").map(str::to_owned),
            // A negative value means no limit, as in Prometheus.
            max_results: limit.and_then(|limit| usize::try_from(limit).ok()),
            read: params.read_options()?,
        };
        let answer = apis.query.metadata(caller, wanted).await?;
        Ok(Reply::new(answer, false, |found| {
            Data::Raw(metadata_json(&found).into())
        }))
    })
    .await
}

fn number(params: &Params, name: &str) -> Result<Option<i64>, ApiError> {
    let Some(text) = params.get(name) else {
        return Ok(None);
    };
    let failed = |_| ApiError::new(ErrorCode::BadData, format!("{name} must be a number"));
    text.parse().map(Some).map_err(failed)
}

fn exemplars_json(found: &[SeriesExemplars]) -> String {
    let mut out = String::from("[");
    for (at, series) in found.iter().enumerate() {
        push_comma(&mut out, at);
        out.push_str("{\"seriesLabels\":");
        push_labels(&mut out, &series.labels);
        out.push_str(",\"exemplars\":[");
        for (at, exemplar) in series.exemplars.iter().enumerate() {
            push_comma(&mut out, at);
            out.push_str("{\"labels\":");
            push_labels(&mut out, &exemplar.labels);
            out.push_str(",\"value\":\"");
            push_value(&mut out, exemplar.value);
            out.push_str("\",\"timestamp\":");
            push_timestamp(&mut out, exemplar.timestamp_ms);
            out.push('}');
        }
        out.push_str("]}");
    }
    out.push(']');
    out
}

fn metadata_json(found: &BTreeMap<String, Metadata>) -> String {
    let mut out = String::from("{");
    for (at, (family, metadata)) in found.iter().enumerate() {
        push_comma(&mut out, at);
        push_string(&mut out, family);
        out.push_str(":[{\"type\":");
        push_string(&mut out, metadata.kind.as_str());
        out.push_str(",\"unit\":");
        push_string(&mut out, &metadata.unit);
        out.push_str(",\"help\":");
        push_string(&mut out, &metadata.help);
        out.push_str("}]");
    }
    out.push('}');
    out
}
