//! `/api/v2/silences` and `/api/v2/silence/ID`.

use std::collections::BTreeMap;

use axum::extract::{Path, Request, State};
use axum::response::Response;
use quorate_alerting::notify::posted::{PostedSilence, read_silence};
use quorate_alerting::notify::{Silence, SilenceMatcher, SilenceState, show_time};
use quorate_api::{ApiError, Grant};
use quorate_http_server::admission::PAGE_HEADER;
use quorate_http_server::app::App;
use quorate_http_server::params::Params;
use quorate_http_server::precondition::{with_412, with_etag};
use quorate_http_server::response::to_json;
use quorate_http_server::routes::schema::Schema::{self, Boolean, Named, Object, Text};
use quorate_ruler_api::{RulerRequest, RulerResponse, silence_revision};
use quorate_runtime::off_worker;
use quorate_sorting::Order as _;
use schemars::{JsonSchema, SchemaGenerator, json_schema};
use serde::Serialize;

use super::{SLOW_TO_PARSE_BYTES, bad, done, respond};
use crate::call::{RulerCall, not_found, unexpected};
use crate::filters::{includes, matchers};
use crate::json::{List, Time};

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Silence")]
pub(crate) struct SilenceJson<'a> {
    id: &'a str,
    status: SilenceStatus,
    #[schemars(schema_with = "matchers_schema")]
    matchers: &'a [SilenceMatcher],
    starts_at: Time,
    ends_at: Time,
    updated_at: Time,
    created_by: &'a str,
    comment: &'a str,
    /// Always empty, but newer clients require it.
    annotations: BTreeMap<&'a str, &'a str>,
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct SilenceStatus {
    #[schemars(extend("enum" = ["active", "pending", "expired"]))]
    state: &'static str,
}

pub(crate) const MATCHER: Schema = Named(
    "Matcher",
    &Object(&[
        ("name", Text),
        ("value", Text),
        ("isRegex", Boolean),
        ("isEqual?", Boolean),
    ]),
);

fn matchers_schema(generator: &mut SchemaGenerator) -> schemars::Schema {
    json_schema!({"type": "array", "items": MATCHER.generate(generator)})
}

fn show_silence<'a>(id: &'a str, silence: &'a Silence, now_ms: i64) -> SilenceJson<'a> {
    SilenceJson {
        id,
        status: SilenceStatus {
            state: silence.state(now_ms).as_str(),
        },
        matchers: &silence.matchers,
        starts_at: Time(silence.starts_at_ms),
        ends_at: Time(silence.ends_at_ms),
        updated_at: Time(silence.updated_at_ms),
        created_by: &silence.created_by,
        comment: &silence.comment,
        annotations: BTreeMap::new(),
    }
}

async fn stored(app: &App, call: &RulerCall) -> Result<BTreeMap<String, Silence>, ApiError> {
    match call.send(app, RulerRequest::Silences).await? {
        RulerResponse::Silences(silences) => Ok(silences),
        other => Err(unexpected(&other)),
    }
}

pub(crate) async fn all(State(app): State<App>, request: Request) -> Response {
    let all = async {
        let call = RulerCall::read_for_list(&app, request).await?;
        let params = call.params()?;
        let now_ms = app.clock.now_ms();
        let silences = stored(&app, &call).await?;
        let list = off_worker(true, move || show_all(&params, &silences, now_ms))?;
        call.charge_list(&app, list)
    };
    respond(all.await)
}

fn show_all(params: &Params, silences: &BTreeMap<String, Silence>, now_ms: i64) -> Result<String, ApiError> {
    // A silence passes a filter if it has an identical matcher, with the same name, operator and value.
    let filter: Vec<SilenceMatcher> = matchers(params, "filter")?
        .iter()
        .map(SilenceMatcher::from)
        .collect();
    let mut states = Vec::new();
    for state in [SilenceState::Active, SilenceState::Pending, SilenceState::Expired] {
        states.extend(includes(params, state.as_str())?.then_some(state));
    }
    let wanted = silences.iter().filter(|(_, silence)| {
        states.contains(&silence.state(now_ms))
            && filter.iter().all(|wanted| silence.matchers.contains(wanted))
    });
    let mut wanted: Vec<_> = wanted.collect();
    // Sort as Alertmanager does: first the active silences that end soonest, then the pending ones that begin soonest,
    // then the most recently expired ones.
    wanted.order_by_key(|(_, silence)| match silence.state(now_ms) {
        SilenceState::Active => (0, silence.ends_at_ms),
        SilenceState::Pending => (1, silence.starts_at_ms),
        SilenceState::Expired => (2, silence.ends_at_ms.saturating_neg()),
    });
    to_json(&List(
        wanted
            .iter()
            .map(|(id, silence)| show_silence(id, silence, now_ms)),
    ))
}

pub(crate) async fn one(State(app): State<App>, Path(id): Path<String>, request: Request) -> Response {
    let mut revision = None;
    let one = async {
        let call = RulerCall::read(&app, request).await?;
        let all = stored(&app, &call).await?;
        let silence = all
            .get(&id)
            .ok_or_else(|| not_found(format!("silence {id} not found")))?;
        revision = Some(silence_revision(silence));
        to_json(&show_silence(&id, silence, app.clock.now_ms()))
    };
    let response = respond(one.await);
    with_etag(response, revision)
}

#[derive(Serialize)]
struct SavedSilence {
    #[serde(rename = "silenceID")]
    id: String,
}

pub(crate) async fn put(State(app): State<App>, request: Request) -> Response {
    let put = async {
        let call = RulerCall::read(&app, request).await?;
        let posted = off_worker(call.body.len() > SLOW_TO_PARSE_BYTES, || read_silence(&call.body));
        let PostedSilence { id, mut silence } = posted.map_err(|error| bad(error.to_string()))?;
        // The author is set here, because the web UI doesn't know whose credential it sends.
        if call.head.headers.contains_key(PAGE_HEADER) && &*call.grant.who != Grant::ANYBODY {
            silence.created_by = call.grant.who.to_string();
        }
        let what = match &id {
            Some(id) => format!("change silence {id}"),
            None => format!("silence {}", words(&silence)),
        };
        let change = match (id, call.precondition()?) {
            (id, precondition) if precondition.is_empty() => RulerRequest::PutSilence { id, silence },
            (Some(id), precondition) => RulerRequest::PutSilenceIf(id, silence, precondition),
            (None, _) => return Err(bad("If-Match and If-None-Match need a silence with an id")),
        };
        match call.change(&app, what, change).await? {
            RulerResponse::Silence(id) => to_json(&SavedSilence { id }),
            other => Err(unexpected(&other)),
        }
    };
    with_412(respond(put.await))
}

/// Describes a silence for the audit log.
fn words(silence: &Silence) -> String {
    let matchers = silence.matchers.iter().map(|matcher| {
        let operator = match (matcher.is_equal, matcher.is_regex) {
            (true, false) => "=",
            (false, false) => "!=",
            (true, true) => "=~",
            (false, true) => "!~",
        };
        format!("{}{operator}{:?}", matcher.name, matcher.value)
    });
    let matchers: Vec<String> = matchers.collect();
    format!("{} until {}", matchers.join(","), show_time(silence.ends_at_ms))
}

pub(crate) async fn expire(State(app): State<App>, Path(id): Path<String>, request: Request) -> Response {
    let expired = async {
        let call = RulerCall::read(&app, request).await?;
        if !call.precondition()?.is_empty() {
            return Err(bad("expiring a silence takes neither If-Match nor If-None-Match"));
        }
        let what = format!("end silence {id}");
        call.change(&app, what, RulerRequest::ExpireSilence(id))
            .await
            .map(drop)
    };
    done(expired.await)
}
