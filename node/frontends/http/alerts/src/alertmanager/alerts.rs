//! `/api/v2/alerts` and `/api/v2/alerts/groups`.

use std::collections::{BTreeMap, BTreeSet};

use axum::extract::{Request, State};
use axum::response::Response;
use bytes::Bytes;
use quorate_alerting::notify::all_match;
use quorate_alerting::notify::posted::read_alerts;
use quorate_api::ApiError;
use quorate_http_server::app::App;
use quorate_http_server::response::to_json;
use quorate_ruler_api::{DispatchedAlert, RulerRequest};
use quorate_runtime::off_worker;
use quorate_series::Matcher;
use quorate_sorting::Order as _;
use schemars::JsonSchema;
use serde::Serialize;

use super::status::wanted_receivers;
use super::{SLOW_TO_PARSE_BYTES, bad, done, respond};
use crate::call::RulerCall;
use crate::filters::{ReceiverPattern, includes, matchers};
use crate::json::{DeliveryJson, LabelSet, List, Time};

/// How far in the future the end of a rule's alert is reported to be. Such an alert ends only when its rule resolves
/// it, but clients expect an end time.
const UNTIL_FURTHER_NOTICE_MS: i64 = 300_000;

/// Which alerts are wanted.
struct Filter {
    matchers: Vec<Matcher>,
    receiver: Option<ReceiverPattern>,
    /// The receivers that have the wanted labels.
    labelled: Option<BTreeSet<String>>,
    active: bool,
    silenced: bool,
    inhibited: bool,
    /// Whether groups that a time interval mutes are wanted.
    muted: bool,
}

impl Filter {
    async fn of(app: &App, call: &RulerCall) -> Result<Filter, ApiError> {
        let params = call.params()?;
        // Only validate this parameter. An alert is routed in the same step that accepts it, so no alert is ever
        // unprocessed.
        includes(&params, "unprocessed")?;
        Ok(Filter {
            matchers: matchers(&params, "filter")?,
            receiver: ReceiverPattern::of(&params)?,
            active: includes(&params, "active")?,
            silenced: includes(&params, "silenced")?,
            inhibited: includes(&params, "inhibited")?,
            muted: includes(&params, "muted")?,
            labelled: wanted_receivers(app, call, &params).await?,
        })
    }

    fn wants_receiver(&self, name: &str) -> bool {
        self.receiver.as_ref().is_none_or(|pattern| pattern.matches(name))
            && self.labelled.as_ref().is_none_or(|names| names.contains(name))
    }

    fn wants(&self, routed: &DispatchedAlert) -> bool {
        let silenced = !routed.silenced_by.is_empty();
        let inhibited = routed.inhibited_by.is_some();
        let any_receiver = self.receiver.is_none() && self.labelled.is_none();
        (self.active || silenced || inhibited)
            && (self.silenced || !silenced)
            && (self.inhibited || !inhibited)
            && all_match(&self.matchers, &routed.alert.labels)
            && (any_receiver || routed.receivers.iter().any(|(name, _)| self.wants_receiver(name)))
    }
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RoutedAlert<'a> {
    labels: LabelSet<'a>,
    annotations: &'a BTreeMap<String, String>,
    starts_at: Time,
    ends_at: Time,
    updated_at: Time,
    #[serde(rename = "generatorURL")]
    generator_url: &'a str,
    fingerprint: String,
    receivers: Vec<ReceiverName<'a>>,
    status: AlertStatus<'a>,
    /// The state of the alert's notifications. Alertmanager has no such field.
    deliveries: Vec<DeliveryJson<'a>>,
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct ReceiverName<'a> {
    name: &'a str,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct AlertStatus<'a> {
    #[schemars(extend("enum" = ["active", "suppressed"]))]
    state: &'static str,
    silenced_by: &'a [String],
    inhibited_by: Vec<String>,
    muted_by: &'a [String],
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "AlertGroup")]
pub(crate) struct AlertGroup<'a, Alerts> {
    labels: &'a BTreeMap<String, String>,
    receiver: ReceiverName<'a>,
    alerts: Alerts,
}

/// Time intervals mute groups, not alerts, so `muted_by` is empty outside of a group, as in Alertmanager.
fn show_alert<'a>(routed: &'a DispatchedAlert, muted_by: &'a [String], now_ms: i64) -> RoutedAlert<'a> {
    let alert = &routed.alert;
    let is_active = routed.silenced_by.is_empty() && routed.inhibited_by.is_none() && muted_by.is_empty();
    let hex = |fingerprint: u64| format!("{fingerprint:016x}");
    RoutedAlert {
        labels: LabelSet(&alert.labels),
        annotations: &alert.annotations,
        starts_at: Time(alert.starts_at_ms),
        ends_at: Time::given(alert.ends_at_ms)
            .unwrap_or(Time(now_ms.saturating_add(UNTIL_FURTHER_NOTICE_MS))),
        updated_at: Time(alert.updated_at_ms),
        generator_url: &alert.generator_url,
        fingerprint: hex(alert.fingerprint()),
        receivers: routed
            .receivers
            .iter()
            .map(|(name, _)| ReceiverName { name })
            .collect(),
        status: AlertStatus {
            state: if is_active { "active" } else { "suppressed" },
            silenced_by: &routed.silenced_by,
            inhibited_by: routed.inhibited_by.into_iter().map(hex).collect(),
            muted_by,
        },
        deliveries: routed.deliveries.iter().map(DeliveryJson::from).collect(),
    }
}

/// Selects the alerts that the request asks for, and responds with the result of `show` for them.
async fn list(
    app: &App,
    request: Request,
    show: fn(&Filter, Vec<DispatchedAlert>, i64) -> Result<String, ApiError>,
) -> Result<Bytes, ApiError> {
    let call = RulerCall::read_for_list(app, request).await?;
    let filter = Filter::of(app, &call).await?;
    let mut alerts = call.alerts(app).await?;
    let list = off_worker(true, move || {
        alerts.retain(|routed| filter.wants(routed));
        show(&filter, alerts, app.clock.now_ms())
    })?;
    call.charge_list(app, list)
}

pub(crate) async fn alerts(State(app): State<App>, request: Request) -> Response {
    let show = |_: &Filter, mut alerts: Vec<DispatchedAlert>, now_ms| {
        alerts.order_by_cached_key(|routed| routed.alert.fingerprint());
        to_json(&List(alerts.iter().map(|routed| show_alert(routed, &[], now_ms))))
    };
    respond(list(&app, request, show).await)
}

pub(crate) async fn groups(State(app): State<App>, request: Request) -> Response {
    let show = |filter: &Filter, alerts: Vec<DispatchedAlert>, now_ms| show_groups(filter, &alerts, now_ms);
    respond(list(&app, request, show).await)
}

/// Returns the time intervals that mute an alert for a receiver. The result is empty if any of the alert's routes to
/// that receiver isn't muted.
fn muted_by<'a>(routed: &'a DispatchedAlert, receiver: &str) -> &'a [String] {
    let deliveries = routed
        .deliveries
        .iter()
        .filter(|delivery| delivery.receiver == receiver);
    let intervals = deliveries.map(|delivery| delivery.muted_by.as_slice());
    intervals.min_by_key(|names| names.len()).unwrap_or_default()
}

fn show_groups(filter: &Filter, alerts: &[DispatchedAlert], now_ms: i64) -> Result<String, ApiError> {
    let mut groups: BTreeMap<_, Vec<&DispatchedAlert>> = BTreeMap::new();
    for routed in alerts {
        for (receiver, labels) in &routed.receivers {
            let muted_by = muted_by(routed, receiver);
            if !filter.wants_receiver(receiver) || !(filter.muted || muted_by.is_empty()) {
                continue;
            }
            let members = groups.entry((labels, receiver.as_str(), muted_by)).or_default();
            // Add the alert only once, although two routes can lead it to the same receiver with the same group labels.
            if members.last().is_none_or(|last| !std::ptr::eq(*last, routed)) {
                members.push(routed);
            }
        }
    }
    to_json(&List(groups.iter().map(
        |(&(labels, name, muted_by), members)| {
            AlertGroup {
                labels,
                receiver: ReceiverName { name },
                alerts: List(
                    members
                        .iter()
                        .map(move |routed| show_alert(routed, muted_by, now_ms)),
                ),
            }
        },
    )))
}

pub(crate) async fn put(State(app): State<App>, request: Request) -> Response {
    let put = async {
        let call = RulerCall::read(&app, request).await?;
        let is_large = call.body.len() > SLOW_TO_PARSE_BYTES;
        let posted = off_worker(is_large, || read_alerts(&call.body, app.clock.now_ms()));
        let posted = posted.map_err(|error| bad(error.to_string()))?;
        if !posted.alerts.is_empty() {
            call.send(&app, RulerRequest::PutAlerts(posted.alerts)).await?;
        }
        posted.refusal.map_or(Ok(()), |refusal| Err(bad(refusal)))
    };
    done(put.await)
}
