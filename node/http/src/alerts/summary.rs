//! `/api/v1/alert_summary`: counts of a tenant's alerts, the most urgent ones, and the rules that fail.
//!
//! The response has the same size in a storm, so the web UI can ask for it every few seconds.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use axum::extract::{Request, State};
use axum::response::Response;
use quorate_alerting::notify::{DeliveryState, all_match};
use quorate_alerting::rules::{ActiveAlert, AlertState, Rule};
use quorate_api::ApiError;
use quorate_ruler_api::{LoadedGroup, ToldAlert};
use quorate_runtime::off_worker;
use quorate_series::Labels;
use serde::Serialize;

use super::filters::{ReceiverPattern, Search, matchers};
use super::json::{self, DeliveryJson, LabelSet, Time, exponent};
use super::{RulerCall, success};
use crate::app::App;
use crate::params::{Params, invalid};

/// How many alerts and failing rules are listed without `limit_alerts`.
const DEFAULT_LISTED: usize = 100;
/// The highest `limit_alerts`.
const MAX_LISTED: usize = 1_000;

pub(crate) async fn summary(State(app): State<App>, request: Request) -> Response {
    let summary = async {
        let call = RulerCall::read(&app, request).await?;
        let params = call.params()?;
        let (groups, routed) = tokio::try_join!(call.rules(&app), call.alerts(&app))?;
        off_worker(true, move || show(&params, &groups, &routed))
    };
    success(summary.await)
}

/// How much attention an alert needs, the most first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "camelCase")]
enum Urgency {
    /// It fires with the severity `critical`, `page` or `error`.
    Critical,
    Firing,
    /// It is silenced or inhibited.
    Suppressed,
    Pending,
    /// It has the severity `none`, as a Watchdog has: it is meant to fire.
    Expected,
}

/// An alert, with what its rule and what the routing know of it.
struct Entry<'a> {
    labels: &'a Labels,
    annotations: &'a BTreeMap<String, String>,
    since_ms: i64,
    /// Alerts that others post have none.
    rule: Option<(&'a Rule, &'a ActiveAlert)>,
    /// Pending alerts have none.
    routed: Option<&'a ToldAlert>,
}

impl Entry<'_> {
    fn urgency(&self) -> Urgency {
        if self
            .rule
            .is_some_and(|(_, alert)| alert.state == AlertState::Pending)
        {
            return Urgency::Pending;
        }
        let is_suppressed = |told: &ToldAlert| !told.silenced_by.is_empty() || told.inhibited_by.is_some();
        let severity = self.labels.get("severity").unwrap_or_default();
        let is = |wanted: &str| severity.eq_ignore_ascii_case(wanted);
        if is("none") {
            Urgency::Expected
        } else if self.routed.is_some_and(is_suppressed) {
            Urgency::Suppressed
        } else if ["critical", "page", "error"].into_iter().any(is) {
            Urgency::Critical
        } else {
            Urgency::Firing
        }
    }

    fn is_retrying(&self) -> bool {
        let mut deliveries = self.routed.iter().flat_map(|told| &told.deliveries);
        deliveries.any(|delivery| delivery.state == DeliveryState::Retrying)
    }

    fn receivers(&self) -> impl Iterator<Item = &str> {
        let receivers = self.routed.iter().flat_map(|told| &told.receivers);
        receivers.map(|(name, _)| name.as_str())
    }

    /// The labels as a search sees them: `a=b, c=d`.
    fn text(&self) -> String {
        let pairs = self.labels.iter().map(|(name, value)| format!("{name}={value}"));
        pairs.collect::<Vec<_>>().join(", ")
    }
}

fn name_of(labels: &Labels) -> &str {
    labels.get("alertname").unwrap_or_default()
}

/// Each alert once. A routed alert has the external labels besides those of its rule's alert.
fn entries<'a>(groups: &'a [LoadedGroup], routed: &'a [ToldAlert]) -> Vec<Entry<'a>> {
    let mut entries = Vec::new();
    let mut firing: HashMap<&Labels, usize> = HashMap::new();
    let mut label_names: HashMap<&str, BTreeSet<&str>> = HashMap::new();
    for (rule, state) in groups
        .iter()
        .flat_map(|group| group.group.rules.iter().zip(&group.rules))
    {
        for alert in &state.alerts {
            if alert.state == AlertState::Firing {
                firing.insert(&alert.labels, entries.len());
                let names = label_names.entry(name_of(&alert.labels)).or_default();
                names.extend(alert.labels.iter().map(|(name, _)| name));
            }
            entries.push(Entry {
                labels: &alert.labels,
                annotations: &alert.annotations,
                since_ms: alert.active_at_ms,
                rule: Some((rule, alert)),
                routed: None,
            });
        }
    }
    let exact: Vec<Option<usize>> = routed
        .iter()
        .map(|told| firing.get(&told.alert.labels).copied())
        .collect();
    let mut taken: BTreeSet<usize> = exact.iter().flatten().copied().collect();
    for (told, exact) in routed.iter().zip(exact) {
        let labels = &told.alert.labels;
        let at = exact.or_else(|| {
            let names = label_names.get(name_of(labels))?;
            let own = Labels::from_pairs(labels.iter().filter(|(name, _)| names.contains(name))).ok()?;
            firing.get(&own).copied().filter(|at| taken.insert(*at))
        });
        match at.and_then(|at| entries.get_mut(at)) {
            Some(entry) => (entry.labels, entry.routed) = (labels, Some(told)),
            None => entries.push(Entry {
                labels,
                annotations: &told.alert.annotations,
                since_ms: told.alert.starts_at_ms,
                rule: None,
                routed: Some(told),
            }),
        }
    }
    entries
}

/// The most urgent alerts, the oldest first. Among equally urgent ones the names take turns, so that the storm of
/// one rule hides no other.
fn most_urgent(mut entries: Vec<Entry<'_>>, limit: usize) -> Vec<Entry<'_>> {
    entries.sort_by_key(|entry| entry.since_ms);
    let mut turns: HashMap<(Urgency, &str), usize> = HashMap::new();
    let mut ranked = Vec::with_capacity(entries.len());
    for entry in entries {
        let urgency = entry.urgency();
        let turn = turns.entry((urgency, name_of(entry.labels))).or_default();
        *turn += 1;
        ranked.push(((urgency, *turn), entry));
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().take(limit).map(|(_, entry)| entry).collect()
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct SummaryJson<'a> {
    counts: Counts,
    /// How many alerts pass the filters.
    matched: usize,
    alerts: Vec<AlertJson<'a>>,
    failing_rules: Vec<FailingRuleJson<'a>>,
}

/// Counts of all alerts and rules, regardless of the filters.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Counts {
    /// With the critical and the suppressed ones, without the expected ones.
    firing: usize,
    critical: usize,
    pending: usize,
    /// Alerts with a notification that has failed and is tried again.
    retrying: usize,
    rules: usize,
    failing_rules: usize,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct FailingRuleJson<'a> {
    name: &'a str,
    group: &'a str,
    file: &'a str,
    last_error: &'a str,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct AlertJson<'a> {
    labels: LabelSet<'a>,
    annotations: &'a BTreeMap<String, String>,
    urgency: Urgency,
    active_at: Time,
    #[serde(skip_serializing_if = "Option::is_none")]
    rule: Option<RuleJson<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    routing: Option<RoutingJson<'a>>,
}

#[derive(Serialize)]
struct RuleJson<'a> {
    query: &'a str,
    /// The labels that the rule sets.
    labels: &'a BTreeMap<String, String>,
    value: String,
}

#[derive(Serialize)]
struct RoutingJson<'a> {
    silenced: bool,
    inhibited: bool,
    receivers: BTreeSet<&'a str>,
    deliveries: Vec<DeliveryJson<'a>>,
}

fn show_alert<'a>(entry: &'a Entry<'_>) -> AlertJson<'a> {
    AlertJson {
        labels: LabelSet(entry.labels),
        annotations: entry.annotations,
        urgency: entry.urgency(),
        active_at: Time(entry.since_ms),
        rule: entry.rule.map(|(rule, alert)| RuleJson {
            query: rule.expr.trim(),
            labels: &rule.labels,
            value: exponent(alert.value),
        }),
        routing: entry.routed.map(|told| RoutingJson {
            silenced: !told.silenced_by.is_empty(),
            inhibited: told.inhibited_by.is_some(),
            receivers: entry.receivers().collect(),
            deliveries: told.deliveries.iter().map(DeliveryJson::from).collect(),
        }),
    }
}

fn failing_rules(groups: &[LoadedGroup]) -> impl Iterator<Item = FailingRuleJson<'_>> {
    groups.iter().flat_map(|group| {
        let rules = group.group.rules.iter().zip(&group.rules);
        let failing = rules.filter(|(_, state)| !state.last_error.is_empty());
        failing.map(|(rule, state)| FailingRuleJson {
            name: &rule.name,
            group: &group.group.name,
            file: &group.namespace,
            last_error: &state.last_error,
        })
    })
}

fn show(params: &Params, groups: &[LoadedGroup], routed: &[ToldAlert]) -> Result<String, ApiError> {
    let limit = params.count("limit_alerts")?.unwrap_or(DEFAULT_LISTED);
    if limit > MAX_LISTED {
        let what = format!("expected at most {MAX_LISTED}; /alertmanager/api/v2/alerts lists all");
        return Err(invalid("limit_alerts", &what));
    }
    let (filter, receiver) = (matchers(params, "filter")?, ReceiverPattern::of(params)?);
    let search = Search::of(params);
    let mut entries = entries(groups, routed);
    let count = |wanted: &[Urgency]| {
        entries
            .iter()
            .filter(|entry| wanted.contains(&entry.urgency()))
            .count()
    };
    let counts = Counts {
        firing: count(&[Urgency::Critical, Urgency::Firing, Urgency::Suppressed]),
        critical: count(&[Urgency::Critical]),
        pending: count(&[Urgency::Pending]),
        retrying: entries.iter().filter(|entry| entry.is_retrying()).count(),
        rules: groups.iter().map(|group| group.rules.len()).sum(),
        failing_rules: failing_rules(groups).count(),
    };
    entries.retain(|entry| {
        all_match(&filter, entry.labels)
            && receiver
                .as_ref()
                .is_none_or(|wanted| entry.receivers().any(|name| wanted.matches(name)))
            && search.as_ref().is_none_or(|search| search.is_in(&entry.text()))
    });
    let matched = entries.len();
    let listed = most_urgent(entries, limit);
    json::text(&SummaryJson {
        counts,
        matched,
        alerts: listed.iter().map(show_alert).collect(),
        failing_rules: failing_rules(groups).take(limit).collect(),
    })
}
