//! `/api/v1/on_call`: who is on call, overrides and calendars.

use axum::extract::{Path, Request, State};
use axum::response::{IntoResponse as _, Response};
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use quorate_access::{NewSecret, hash_secret};
use quorate_alerting::notify::calendar;
use quorate_api::parsing::parse;
use quorate_api::{ApiError, Need, check_tenant};
use quorate_http_server::app::App;
use quorate_http_server::params::{invalid, parse_time_ms};
use quorate_http_server::response::{self, Envelope, JsonResult};
use quorate_http_server::routes::description::Body::{self, Json, Media};
use quorate_http_server::routes::description::{ErrorFormat, Parameter, optional, required};
use quorate_http_server::routes::route::Method::{Delete, Get, Post};
use quorate_http_server::routes::route::{READ, RULES, Section, route, typed_route};
use quorate_http_server::routes::schema::Schema::{self, Text};
use quorate_proto::{DEFAULT_TENANT, ErrorCode, v1};
use quorate_ruler_api::on_call::{OnCallChange, OnCallState};
use quorate_ruler_api::{RulerRequest, RulerResponse};
use quorate_series::DAY_MS;
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::call::{HandlerResult, RulerCall, not_found, unexpected};
use crate::json::Time;

const DEFAULT_PERIOD_MS: i64 = 14 * DAY_MS;

pub(super) fn section() -> Section {
    const PERSON: Parameter = required("person", Text, "The name of the person.");
    const CALENDAR: Body = Media(
        &["text/calendar"],
        "the person's shifts, from 30 days ago to 180 days ahead",
    );
    let routes = vec![
        typed_route(&[Get], "/api/v1/on_call", list)
            .guard(READ, "on_call")
            .describe("List people, shifts and overrides")
            .parameters(&[
                optional("start", Text, "The start of the period. Default: now."),
                optional("end", Text, "Its end, at most 366 days later. Default: 14 days after the start."),
            ]),
        typed_route(&[Post], "/api/v1/on_call/overrides", add_override)
            .guard(RULES, "on_call")
            .describe("Put a person on call for some time")
            .details("Without `start`, or with one in the past, it begins now. The login is recorded, or `by` if the cluster needs none.")
            .request(Json(Schema::of_request::<PostedOverride>())),
        typed_route(&[Delete], "/api/v1/on_call/overrides/{id}", end_override)
            .guard(RULES, "on_call")
            .describe("End an override, or remove one that hasn't begun")
            .parameters(&[required("id", Text, "The id of the override.")])
            .errors(&[404]),
        route(&[Get], "/api/v1/on_call/calendar", own_calendar)
            .guard(READ, "on_call")
            .describe("Get a person's calendar", 200, CALENDAR)
            .parameters(&[PERSON])
            .errors(&[404]),
        typed_route(&[Post], "/api/v1/on_call/calendar_links", add_link)
            .guard(RULES, "on_call")
            .describe("Make a secret link to a person's calendar")
            .details("It replaces the person's earlier link, and can't be shown again.")
            .request(Json(Schema::of_request::<PostedLink>()))
            .errors(&[404]),
        typed_route(&[Delete], "/api/v1/on_call/calendar_links", revoke_link)
            .guard(RULES, "on_call")
            .describe("Revoke the link to a person's calendar")
            .parameters(&[PERSON])
            .errors(&[404]),
        route(&[Get], "/calendars/{tenant}/{secret}", linked_calendar)
            .guard(Need::Nothing, "calendar")
            .describe("Get a calendar by its secret link", 200, CALENDAR)
            .parameters(&[required("tenant", Text, "The tenant."), required("secret", Text, "The last part of the link.")])
            .errors(&[404]),
    ];
    Section {
        title: "On call",
        introduction: "These routes are Quorate's own. People and schedules are part of the notification configuration.",
        error_format: ErrorFormat::Prometheus,
        routes,
    }
}

#[derive(Serialize, JsonSchema)]
struct OnCall {
    people: Vec<OnCallPerson>,
    schedules: Vec<OnCallSchedule>,
    /// The overrides that overlap the period, ordered by their start.
    overrides: Vec<Override>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct OnCallPerson {
    name: String,
    receiver: String,
    has_calendar_link: bool,
}

#[derive(Serialize, JsonSchema)]
struct OnCallSchedule {
    /// The receiver that has the schedule.
    name: String,
    location: String,
    fallback: String,
    /// The shifts, clipped to the period. Each begins where the previous one ends.
    shifts: Vec<Shift>,
}

#[derive(Serialize, JsonSchema)]
struct Shift {
    start: Time,
    end: Time,
    /// The person who is on call. It is null in a gap of the schedule.
    person: Option<String>,
    /// The person's receiver, or the fallback.
    receiver: String,
    layer: Option<String>,
    /// The id of the override that puts the person on call.
    #[serde(rename = "override")]
    override_id: Option<String>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Override {
    id: String,
    schedule: String,
    person: String,
    start: Time,
    end: Time,
    created_by: String,
    created_at: Time,
    comment: String,
    /// The reason why the override has no effect. It is not set if the override has an effect.
    unused: Option<String>,
}

async fn list(State(app): State<App>, request: Request) -> JsonResult<OnCall> {
    let call = RulerCall::read(&app, request).await?;
    let params = call.params()?;
    let state = call.on_call(&app).await?;
    let start_ms = params.time_or("start", app.clock.now_ms())?;
    let end_ms = params.time_or("end", start_ms.saturating_add(DEFAULT_PERIOD_MS))?;
    show(
        parse(&call.grant.tenant, state.config.is_none(), move || {
            state.list(start_ms..end_ms)
        })
        .await?,
    )
}

fn show(listed: v1::GetOnCallResponse) -> JsonResult<OnCall> {
    let people = listed.people.into_iter().map(|person| OnCallPerson {
        name: person.name,
        receiver: person.receiver,
        has_calendar_link: person.has_calendar_link,
    });
    let schedules = listed.schedules.into_iter().map(|schedule| OnCallSchedule {
        name: schedule.name,
        location: schedule.location,
        fallback: schedule.fallback,
        shifts: Vec::from_iter(schedule.shifts.into_iter().map(|shift| Shift {
            start: Time(shift.start_ms),
            end: Time(shift.end_ms),
            person: shift.person,
            receiver: shift.receiver,
            layer: shift.layer,
            override_id: shift.override_id,
        })),
    });
    let overrides = listed.overrides.into_iter().map(|one| Override {
        id: one.id,
        schedule: one.schedule,
        person: one.person,
        start: Time(one.start_ms),
        end: Time(one.end_ms),
        created_by: one.created_by,
        created_at: Time(one.created_at_ms),
        comment: one.comment,
        unused: one.unused,
    });
    let on_call = OnCall {
        people: people.collect(),
        schedules: schedules.collect(),
        overrides: overrides.collect(),
    };
    Envelope::with_warnings(&on_call, listed.warnings)
}

fn posted<T: DeserializeOwned>(call: &RulerCall, example: &str) -> Result<T, ApiError> {
    serde_json::from_slice(&call.body).map_err(|error| {
        ApiError::new(
            ErrorCode::BadData,
            format!("expected JSON such as {example}: {error}"),
        )
    })
}

async fn change(app: &App, call: &RulerCall, change: OnCallChange) -> Result<(), ApiError> {
    let changed = call.change(app, change.words(), RulerRequest::ChangeOnCall(change));
    changed.await.map(drop)
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct PostedOverride {
    schedule: String,
    person: String,
    start: Option<String>,
    end: String,
    #[serde(default)]
    by: String,
    #[serde(default)]
    comment: String,
}

#[derive(Serialize, JsonSchema)]
struct AddedOverride {
    id: String,
}

async fn add_override(State(app): State<App>, request: Request) -> JsonResult<AddedOverride> {
    let call = RulerCall::read(&app, request).await?;
    let wanted: PostedOverride = posted(
        &call,
        r#"{"schedule": "db", "person": "ann", "end": "2027-01-05T08:00:00Z"}"#,
    )?;
    let time_ms = |name: &str, text: &str| parse_time_ms(text).map_err(|why| invalid(name, &why));
    let wanted = v1::AddOverrideRequest {
        start_ms: wanted
            .start
            .map_or(Ok(app.clock.now_ms()), |text| time_ms("start", &text))?,
        end_ms: time_ms("end", &wanted.end)?,
        schedule: wanted.schedule,
        person: wanted.person,
        by: wanted.by,
        comment: wanted.comment,
    };
    let (id, added) = OnCallChange::add_override(&wanted, &call.grant)?;
    change(&app, &call, added).await?;
    Envelope::of(&AddedOverride { id })
}

async fn end_override(State(app): State<App>, Path(id): Path<String>, request: Request) -> JsonResult<()> {
    let call = RulerCall::read(&app, request).await?;
    Envelope::of(&change(&app, &call, OnCallChange::EndOverride(id)).await?)
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct PostedLink {
    person: String,
}

#[derive(Serialize, JsonSchema)]
struct CalendarLink {
    url: String,
}

async fn add_link(State(app): State<App>, request: Request) -> JsonResult<CalendarLink> {
    let call = RulerCall::read(&app, request).await?;
    let PostedLink { person } = posted(&call, r#"{"person": "ann"}"#)?;
    let secret = format!("{}.ics", NewSecret::random().text);
    let url = call.on_call(&app).await?.url;
    change(
        &app,
        &call,
        OnCallChange::SetCalendarLink(person, Some(hash_secret(&secret))),
    )
    .await?;
    let (base, tenant) = match url.rsplit_once("/tenants/") {
        Some(parts) if &*call.grant.tenant != DEFAULT_TENANT => parts,
        _ => (url.as_str(), DEFAULT_TENANT),
    };
    Envelope::of(&CalendarLink {
        url: format!("{base}/calendars/{tenant}/{secret}"),
    })
}

fn person(call: &RulerCall) -> Result<String, ApiError> {
    let person = call.params()?.get("person").map(str::to_owned);
    person.ok_or_else(|| invalid("person", "it is missing"))
}

async fn revoke_link(State(app): State<App>, request: Request) -> JsonResult<()> {
    let call = RulerCall::read(&app, request).await?;
    Envelope::of(&change(&app, &call, OnCallChange::SetCalendarLink(person(&call)?, None)).await?)
}

async fn calendar_of(app: &App, tenant: &str, person: String, state: OnCallState) -> HandlerResult {
    let now_ms = app.clock.now_ms();
    parse(tenant, false, move || {
        let config = state
            .read_config()?
            .filter(|config| config.on_call.people.contains_key(&person));
        let config = config.ok_or_else(|| not_found(format!("there is no person \"{person:.200}\"")))?;
        let text = calendar(&config.on_call, &state.overrides(), &person, &state.url, now_ms);
        let headers = [
            (CONTENT_TYPE, "text/calendar; charset=utf-8"),
            (CACHE_CONTROL, "private, no-cache"),
        ];
        Ok((headers, text).into_response())
    })
    .await
}

async fn own_calendar(State(app): State<App>, request: Request) -> Response {
    let shown = async {
        let call = RulerCall::read(&app, request).await?;
        calendar_of(
            &app,
            &call.grant.tenant,
            person(&call)?,
            call.on_call(&app).await?,
        )
        .await
    };
    shown.await.unwrap_or_else(|error| response::failure(&error))
}

async fn linked_calendar(State(app): State<App>, Path((tenant, secret)): Path<(String, String)>) -> Response {
    let shown = async {
        check_tenant(&tenant)?;
        let request = RulerRequest::Calendar(hash_secret(&secret));
        match app
            .backend
            .apis()?
            .ruler
            .ask(tenant.as_str().into(), request)
            .await?
        {
            RulerResponse::Calendar(Some((person, state))) => calendar_of(&app, &tenant, person, state).await,
            RulerResponse::Calendar(None) => Err(not_found(
                "this link is unknown or was revoked; make a new one in the view On call",
            )),
            other => Err(unexpected(&other)),
        }
    };
    shown.await.unwrap_or_else(|error| response::failure(&error))
}
