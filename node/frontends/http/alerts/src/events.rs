//! `/api/v1/alert_events`: what happened to alerts and notifications.

use axum::extract::{Request, State};
use axum::response::Response;
use http::HeaderValue;
use quorate_alerting::notify::{Event, EventKind, keep_history_of, show_time};
use quorate_api::ApiError;
use quorate_http_server::app::App;
use quorate_http_server::params::{Params, invalid};
use quorate_http_server::response::{enveloped, failure, json, to_json};
use quorate_ruler_api::{RulerRequest, RulerResponse};
use quorate_runtime::off_worker;
use quorate_series::{Labels, MatchOp};
use schemars::JsonSchema;
use serde::Serialize;

use crate::call::{RulerCall, unexpected};
use crate::filters::{ReceiverPattern, Search, matchers};
use crate::json::{List, Time};

/// The header that says when the history begins. Without it, an event that was dropped would look like one that never
/// happened.
const START_HEADER: &str = "quorate-history-start";

#[derive(Serialize, JsonSchema)]
pub(crate) struct AlertEvent<'a> {
    time: Time,
    kind: KindName,
    subject: &'a str,
    receiver: &'a str,
    detail: &'a str,
}

/// The kind of an event.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "EventKind", extend("enum" = EventKind::ALL.map(EventKind::as_str)))]
pub(crate) struct KindName(&'static str);

/// Lists the events, the newest first.
pub(crate) async fn events(State(app): State<App>, request: Request) -> Response {
    let mut start = None;
    let events = async {
        let call = RulerCall::read_for_list(&app, request).await?;
        let params = call.params()?;
        // Reading the configuration may have to wait in a queue. Do it first, so that the events aren't held in memory
        // during the wait.
        let history_of = match one_alert(&params)? {
            Some(labels) => Some((labels, call.on_call(&app).await?)),
            None => None,
        };
        let mut events = match call.send(&app, RulerRequest::Events).await? {
            RulerResponse::Events(events) => events,
            other => return Err(unexpected(&other)),
        };
        start = events.first().map(|event| show_time(event.at_ms));
        if let Some((labels, state)) = history_of {
            off_worker(true, || {
                let config = state.read_config().ok().flatten();
                keep_history_of(&mut events, &labels, config.as_ref());
            });
        }
        let list = off_worker(true, move || show(&params, &events))?;
        call.charge_list(&app, enveloped(&list, &[]))
    };
    let mut response = events.await.map_or_else(|error| failure(&error), json);
    if let Some(start) = start.and_then(|time| HeaderValue::from_str(&time).ok()) {
        response.headers_mut().insert(START_HEADER, start);
    }
    response
}

/// The labels in the parameter `alert`.
fn one_alert(params: &Params) -> Result<Option<Labels>, ApiError> {
    let matchers = matchers(params, "alert")?;
    if matchers.iter().any(|matcher| matcher.op() != MatchOp::Eq) {
        return Err(invalid(
            "alert",
            "expected all labels of one alert, such as {alertname=\"DiskFull\",job=\"node\"}",
        ));
    }
    let labels = Labels::from_pairs(matchers.iter().map(|matcher| (matcher.name(), matcher.value())));
    let labels = labels.map_err(|error| invalid("alert", &error.to_string()))?;
    Ok(Some(labels).filter(|labels| !labels.is_empty()))
}

fn show(params: &Params, events: &[Event]) -> Result<String, ApiError> {
    let times = params.time_or("start", i64::MIN)?..=params.time_or("end", i64::MAX)?;
    let kinds = kinds(params)?;
    let receiver = ReceiverPattern::of(params)?;
    let search = Search::of(params);
    let wanted = events.iter().rev().filter(|event| {
        times.contains(&event.at_ms)
            && (kinds.is_empty() || kinds.contains(&event.kind))
            && receiver
                .as_ref()
                .is_none_or(|wanted| wanted.matches(&event.receiver))
            && search
                .as_ref()
                .is_none_or(|text| text.is_in(&event.subject) || text.is_in(&event.detail))
    });
    let shown = wanted.take(params.limit()?.unwrap_or(usize::MAX));
    to_json(&List(shown.map(|event| AlertEvent {
        time: Time(event.at_ms),
        kind: KindName(event.kind.as_str()),
        subject: &event.subject,
        receiver: &event.receiver,
        detail: &event.detail,
    })))
}

fn kinds(params: &Params) -> Result<Vec<EventKind>, ApiError> {
    let kind = |name: &String| {
        EventKind::ALL
            .into_iter()
            .find(|kind| kind.as_str() == name)
            .ok_or_else(|| {
                let known = EventKind::ALL.map(EventKind::as_str).join(", ");
                invalid("kind", &format!("expected one of {known}, found {name:?}"))
            })
    };
    params.all("kind").iter().map(kind).collect()
}
