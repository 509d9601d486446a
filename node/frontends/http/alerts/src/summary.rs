//! `/api/v1/alert_counts` and `/api/v1/alert_summary`: counts of a tenant's alerts, the most urgent ones, and the rules
//! that fail.
//!
//! The responses don't grow during an alert storm, so the web UI can request them every few seconds.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use axum::extract::{Request, State};
use quorate_alerting::notify::{all_match, fingerprint};
use quorate_api::ApiError;
use quorate_http_server::app::App;
use quorate_http_server::params::{Params, invalid};
use quorate_http_server::response::{Envelope, JsonResult};
use quorate_ruler_api::entries::{Entry, Urgency, entries, most_urgent, sort_by_severity};
use quorate_ruler_api::{
    AlertCounts, DispatchedAlert, LoadedGroup, RulerRequest, RulerResponse, Severity, parse_fingerprint,
};
use quorate_runtime::off_worker;
use schemars::JsonSchema;
use serde::Serialize;

use crate::call::{RulerCall, unexpected};
use crate::filters::{ReceiverPattern, Search, matchers};
use crate::json::{DeliveryJson, LabelSet, Time, exponent};

/// How many alerts and failing rules are listed without `limit_alerts`.
const DEFAULT_LISTED: usize = 100;
/// The highest `limit_alerts`.
const MAX_LISTED: usize = 1_000;
/// How many alerts of each group are listed without `limit_per_group`.
const DEFAULT_PER_GROUP: usize = 5;

type StateTest = fn(&Entry<'_>) -> bool;

/// The values of the parameter `state`.
const STATES: [(&str, StateTest); 7] = [
    ("firing", |entry| !entry.is_pending()),
    ("pending", |entry| entry.is_pending()),
    ("unhandled", |entry| entry.is_unhandled()),
    ("acknowledged", |entry| entry.acknowledgement().is_some()),
    ("silenced", |entry| {
        entry.routed.is_some_and(|routed| !routed.silenced_by.is_empty())
    }),
    ("inhibited", |entry| {
        entry.routed.is_some_and(|routed| routed.inhibited_by.is_some())
    }),
    ("retrying", |entry| entry.is_retrying()),
];

pub(crate) async fn counts(State(app): State<App>, request: Request) -> JsonResult<AlertCounts> {
    let call = RulerCall::read(&app, request).await?;
    match call.send(&app, RulerRequest::Counts).await? {
        RulerResponse::Counts(counts) => Envelope::of(&counts),
        other => Err(unexpected(&other).into()),
    }
}

pub(crate) async fn summary(State(app): State<App>, request: Request) -> JsonResult<AlertSummary<'static>> {
    let call = RulerCall::read_for_list(&app, request).await?;
    let params = call.params()?;
    let (groups, routed) = tokio::try_join!(call.rules(&app), call.alerts(&app))?;
    let summary = off_worker(true, move || show(&params, &groups, &routed))?;
    summary.charged(app.metrics.responses(), &call.grant.tenant)
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct AlertSummary<'a> {
    counts: SummaryCounts,
    /// How many alerts pass the filters.
    matched: usize,
    alerts: Vec<SummaryAlert<'a>>,
    failing_rules: Vec<FailingRule<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    matched_groups: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    groups: Option<Vec<SummaryGroup<'a>>>,
}

/// The alerts that pass the filters and have one value of the label `group_by`.
#[derive(Serialize, JsonSchema)]
pub(crate) struct SummaryGroup<'a> {
    value: &'a str,
    matched: usize,
    unhandled: usize,
    critical: usize,
    pending: usize,
    alerts: Vec<SummaryAlert<'a>>,
}

/// Counts of all alerts and rules, regardless of the filters.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SummaryCounts {
    /// The number of firing alerts. It includes critical and suppressed alerts, but not alerts that are meant to fire.
    firing: usize,
    critical: usize,
    pending: usize,
    /// Alerts with a notification that has failed and is tried again.
    retrying: usize,
    rules: usize,
    failing_rules: usize,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct FailingRule<'a> {
    name: &'a str,
    group: &'a str,
    file: &'a str,
    last_error: &'a str,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SummaryAlert<'a> {
    labels: LabelSet<'a>,
    annotations: &'a BTreeMap<String, String>,
    urgency: Urgency,
    active_at: Time,
    fingerprint: String,
    #[serde(rename = "generatorURL", skip_serializing_if = "str::is_empty")]
    generator_url: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    acknowledgement: Option<Acknowledgement<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rule: Option<SummaryRule<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    routing: Option<Routing<'a>>,
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct SummaryRule<'a> {
    query: &'a str,
    #[schemars(extend("enum" = ["promql", "logql"]))]
    language: &'static str,
    /// The labels that the rule sets.
    labels: &'a BTreeMap<String, String>,
    /// The labels of the alert that come from the result of the query.
    series: BTreeMap<&'a str, &'a str>,
    value: String,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Acknowledgement<'a> {
    by: &'a str,
    at: Time,
    comment: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_at: Option<Time>,
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct Escalation<'a> {
    receiver: &'a str,
    at: Time,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Routing<'a> {
    silenced: bool,
    silenced_by: &'a [String],
    inhibited: bool,
    receivers: BTreeSet<&'a str>,
    deliveries: Vec<DeliveryJson<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next_escalation: Option<Escalation<'a>>,
    /// The escalation steps that were taken.
    escalations: Vec<Escalation<'a>>,
}

fn show_alert<'a>(entry: &'a Entry<'_>) -> SummaryAlert<'a> {
    SummaryAlert {
        labels: LabelSet(entry.labels),
        annotations: entry.annotations,
        urgency: entry.urgency(),
        active_at: Time(entry.since_ms),
        fingerprint: format!("{:016x}", fingerprint(entry.labels)),
        generator_url: entry.routed.map_or("", |routed| &routed.alert.generator_url),
        acknowledgement: entry.acknowledgement().map(|known| Acknowledgement {
            by: &known.by,
            at: Time(known.at_ms),
            comment: &known.comment,
            expires_at: known.expires_at_ms.map(Time),
        }),
        rule: entry
            .rule
            .zip(entry.group)
            .map(|((rule, alert), group)| SummaryRule {
                query: rule.expr.trim(),
                language: group.language.as_str(),
                labels: &rule.labels,
                series: BTreeMap::from_iter(alert.labels.iter().filter(|(name, _)| {
                    *name != "alertname"
                        && !rule.labels.contains_key(*name)
                        && !group.labels.contains_key(*name)
                })),
                value: exponent(alert.value),
            }),
        routing: entry.routed.map(|routed| Routing {
            silenced: !routed.silenced_by.is_empty(),
            silenced_by: &routed.silenced_by,
            inhibited: routed.inhibited_by.is_some(),
            receivers: entry.receivers().collect(),
            deliveries: routed.deliveries.iter().map(DeliveryJson::from).collect(),
            escalations: Vec::from_iter(routed.escalations.iter().map(|step| Escalation {
                receiver: &step.receiver,
                at: Time(step.at_ms),
            })),
            next_escalation: routed.next_escalation.as_ref().map(|next| Escalation {
                receiver: &next.receiver,
                at: Time(next.at_ms),
            }),
        }),
    }
}

fn failing_rules(groups: &[LoadedGroup]) -> impl Iterator<Item = FailingRule<'_>> {
    groups.iter().flat_map(|group| {
        let rules = group.group.rules.iter().zip(&group.rules);
        let failing = rules.filter(|(_, state)| !state.last_error.is_empty());
        failing.map(|(rule, state)| FailingRule {
            name: &rule.name,
            group: &group.group.name,
            file: &group.namespace,
            last_error: &state.last_error,
        })
    })
}

/// Keeps the alerts that pass the filters.
fn filter(params: &Params, entries: &mut Vec<Entry<'_>>) -> Result<(), ApiError> {
    let filter = matchers(params, "filter")?;
    let receiver = ReceiverPattern::of(params)?;
    let search = Search::of(params);
    let prints = params
        .all("fingerprint")
        .into_iter()
        .map(|text| parse_fingerprint(&text));
    let prints: BTreeSet<u64> = prints.collect::<Result<_, _>>()?;
    let names: BTreeSet<String> = params.all("state").into_iter().collect();
    let states = names.iter().map(|name| {
        let state = STATES.iter().find(|(known, _)| known == name);
        state.map(|(_, test)| *test).ok_or_else(|| {
            let known = STATES.map(|(name, _)| name).join(", ");
            invalid("state", &format!("expected one of {known}, found {name:?}"))
        })
    });
    let states: Vec<StateTest> = states.collect::<Result<_, _>>()?;
    entries.retain(|entry| {
        all_match(&filter, entry.labels)
            && (states.is_empty() || states.iter().any(|is_in| is_in(entry)))
            && (prints.is_empty() || prints.contains(&fingerprint(entry.labels)))
            && receiver
                .as_ref()
                .is_none_or(|wanted| entry.receivers().any(|name| wanted.matches(name)))
            && search.as_ref().is_none_or(|search| {
                search.is_in(&entry.text()) || entry.annotations.values().any(|text| search.is_in(text))
            })
    });
    Ok(())
}

/// Returns the first `limit` groups, in the order of their first alerts, and the total number of groups.
fn show_groups<'a>(
    entries: &'a [Entry<'_>],
    label: &str,
    limit: usize,
    per_group: usize,
) -> (usize, Vec<SummaryGroup<'a>>) {
    let mut indexes = HashMap::new();
    let mut groups = Vec::<Vec<&Entry<'_>>>::new();
    let value_of = |entry: &'a Entry<'_>| entry.labels.get(label).unwrap_or_default();
    for entry in entries {
        let next = indexes.len();
        let index = *indexes.entry(value_of(entry)).or_insert(next);
        match groups.get_mut(index) {
            Some(members) => members.push(entry),
            None if index < limit => groups.push(vec![entry]),
            None => {}
        }
    }
    let mut room = MAX_LISTED;
    let groups = groups.into_iter().map(|members| {
        let count = |test: StateTest| members.iter().filter(|entry| test(entry)).count();
        let listed = members.len().min(per_group).min(room);
        room -= listed;
        SummaryGroup {
            value: members.first().map_or("", |entry| value_of(entry)),
            matched: members.len(),
            unhandled: count(|entry| entry.is_unhandled()),
            critical: count(|entry| !entry.is_pending() && Severity::of(entry.labels) == Severity::Critical),
            pending: count(|entry| entry.is_pending()),
            alerts: members.into_iter().take(listed).map(show_alert).collect(),
        }
    });
    (indexes.len(), groups.collect())
}

fn show(
    params: &Params,
    groups: &[LoadedGroup],
    routed: &[DispatchedAlert],
) -> JsonResult<AlertSummary<'static>> {
    let limit = params.count("limit_alerts")?.unwrap_or(DEFAULT_LISTED);
    if limit > MAX_LISTED {
        let what = format!("expected at most {MAX_LISTED}; /alertmanager/api/v2/alerts lists all");
        return Err(invalid("limit_alerts", &what).into());
    }
    let per_group = params.count("limit_per_group")?.unwrap_or(DEFAULT_PER_GROUP);
    let sort = params.get("sort");
    let group_by = params.get("group_by");
    if let Some(other) = sort.filter(|sort| *sort != "severity") {
        return Err(invalid("sort", &format!("expected severity, found {other:?}")).into());
    }
    let mut entries = entries(groups, routed);
    let count = |wanted: &[Urgency]| {
        entries
            .iter()
            .filter(|entry| wanted.contains(&entry.urgency()))
            .count()
    };
    let counts = SummaryCounts {
        firing: count(&[Urgency::Critical, Urgency::Firing, Urgency::Suppressed]),
        critical: count(&[Urgency::Critical]),
        pending: count(&[Urgency::Pending]),
        retrying: entries.iter().filter(|entry| entry.is_retrying()).count(),
        rules: groups.iter().map(|group| group.rules.len()).sum(),
        failing_rules: failing_rules(groups).count(),
    };
    filter(params, &mut entries)?;
    let matched = entries.len();
    if sort.is_some() || group_by.is_some() {
        sort_by_severity(&mut entries);
    } else {
        entries = most_urgent(entries, limit);
    }
    let grouped = group_by.map(|label| show_groups(&entries, label, limit, per_group));
    let listed = if grouped.is_some() { 0 } else { limit };
    let (matched_groups, alert_groups) = grouped.unzip();
    Envelope::of(&AlertSummary {
        counts,
        matched,
        matched_groups,
        groups: alert_groups,
        alerts: entries.iter().take(listed).map(show_alert).collect(),
        failing_rules: failing_rules(groups).take(limit).collect(),
    })
}
