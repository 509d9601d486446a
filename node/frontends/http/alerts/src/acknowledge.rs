//! `/api/v1/alerts/acknowledge` and `/api/v1/alerts/unacknowledge`.

use axum::extract::{Request, State};
use quorate_api::ApiError;
use quorate_http_server::app::App;
use quorate_http_server::response::{Envelope, JsonResult};
use quorate_http_server::routes::description::Body::{self, Json};
use quorate_http_server::routes::description::ErrorFormat;
use quorate_http_server::routes::route::Method::Post;
use quorate_http_server::routes::route::{RULES, Section, typed_route};
use quorate_http_server::routes::schema::Schema;
use quorate_promql::parse::parse_duration;
use quorate_proto::ErrorCode;
use quorate_ruler_api::{AcknowledgeChange, AlertSelection, RulerRequest, RulerResponse};
use quorate_runtime::off_worker;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::call::{RulerCall, unexpected};

pub(super) fn section() -> Section {
    const REQUEST: Body = Json(Schema::of_request::<Posted>());
    let routes = vec![
        typed_route(&[Post], "/api/v1/alerts/acknowledge", acknowledge)
            .guard(RULES, "alerts")
            .describe("Acknowledge firing alerts")
            .details(
                "An alert must have one of the `fingerprints` and match all of `filter`; at least one of the two is needed. \
                 The login is recorded, or `by` if the cluster needs none. An alert with the severity `none` is \
                 acknowledged only by its fingerprint. With `ifUnacknowledged`, alerts that are acknowledged already \
                 stay as they are: they count in `matched`, but not in `changed`. It expires after `duration`, such as `4h`, or \
                 else after the route's `acknowledgement_timeout`.",
            )
            .request(REQUEST)
            .errors(&[404]),
        typed_route(&[Post], "/api/v1/alerts/unacknowledge", unacknowledge)
            .guard(RULES, "alerts")
            .describe("Take acknowledgements back")
            .details("The request has no `comment`, `duration` or `ifUnacknowledged`.")
            .request(REQUEST)
            .errors(&[404]),
    ];
    Section {
        title: "Acknowledgements",
        introduction: "These routes are Quorate's own.",
        error_format: ErrorFormat::Prometheus,
        routes,
    }
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
struct Posted {
    fingerprints: Vec<String>,
    filter: Vec<String>,
    by: String,
    comment: String,
    if_unacknowledged: bool,
    duration: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct Acknowledged {
    /// The alerts that the request selects.
    matched: usize,
    /// The number of selected alerts that the request has changed.
    changed: usize,
}

async fn acknowledge(State(app): State<App>, request: Request) -> JsonResult<Acknowledged> {
    change(&app, request, true).await
}

async fn unacknowledge(State(app): State<App>, request: Request) -> JsonResult<Acknowledged> {
    change(&app, request, false).await
}

fn read(call: &RulerCall, acknowledges: bool) -> Result<(String, RulerRequest), ApiError> {
    let bad = |what: String| ApiError::new(ErrorCode::BadData, what);
    let posted: Posted = serde_json::from_slice(&call.body).map_err(|error| {
        bad(format!(
            "expected JSON such as {{\"filter\": [\"alertname=DiskFull\"]}}: {error}"
        ))
    })?;
    if !acknowledges && (!posted.comment.is_empty() || posted.if_unacknowledged || posted.duration.is_some())
    {
        return Err(bad(
            "only an acknowledgement has `comment`, `duration` and `ifUnacknowledged`".to_owned(),
        ));
    }
    let alerts = AlertSelection::parse(&posted.fingerprints, &posted.filter)?;
    let mut change = AcknowledgeChange::new(
        alerts,
        &call.grant,
        &posted.by,
        acknowledges.then_some(posted.comment),
    )?;
    change.if_unacknowledged = posted.if_unacknowledged;
    let duration_ms = posted.duration.as_deref().map(parse_duration).transpose();
    let duration_ms = duration_ms.map_err(|error| bad(format!("`duration`: {error}")))?;
    Ok((change.words(), RulerRequest::acknowledge(change, duration_ms)))
}

async fn change(app: &App, request: Request, acknowledges: bool) -> JsonResult<Acknowledged> {
    let call = RulerCall::read(app, request).await?;
    let (what, change) = off_worker(true, || read(&call, acknowledges))?;
    match call.change(app, what, change).await? {
        RulerResponse::Acknowledged { matched, changed } => Envelope::of(&Acknowledged { matched, changed }),
        other => Err(unexpected(&other).into()),
    }
}
