//! Joins what rules and the routing know of each alert, and orders the alerts for people.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};

use quorate_alerting::notify::{Acknowledgement, DeliveryState};
use quorate_alerting::rules::{ActiveAlert, AlertState, Rule, RuleGroup};
use quorate_series::Labels;
use quorate_sorting::Order as _;
use schemars::JsonSchema;
use serde::Serialize;

use crate::requests::{DispatchedAlert, LoadedGroup};
use quorate_alerting::notify::Severity;

/// How much attention an alert needs, the most first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Urgency {
    /// It fires with the severity `critical`, `page` or `error`.
    Critical,
    /// It fires.
    Firing,
    /// It is silenced or inhibited.
    Suppressed,
    /// Its condition holds, but not yet for as long as its rule demands.
    Pending,
    /// It has the severity `none`, as a Watchdog has: it is meant to fire.
    Expected,
}

/// An alert, with what its rule and what the routing know of it.
pub struct Entry<'a> {
    /// Its labels, with the external ones once it is routed.
    pub labels: &'a Labels,
    /// Its annotations, with their templates expanded.
    pub annotations: &'a BTreeMap<String, String>,
    /// When it became active, in Unix milliseconds.
    pub since_ms: i64,
    /// Alerts that others post have none.
    pub rule: Option<(&'a Rule, &'a ActiveAlert)>,
    /// That of its rule, if it has one.
    pub group: Option<&'a RuleGroup>,
    /// Pending alerts have none.
    pub routed: Option<&'a DispatchedAlert>,
}

impl Entry<'_> {
    /// Returns how much attention the alert needs.
    pub fn urgency(&self) -> Urgency {
        match Severity::of(self.labels) {
            _ if self.is_pending() => Urgency::Pending,
            Severity::Expected => Urgency::Expected,
            _ if self.is_suppressed() => Urgency::Suppressed,
            Severity::Critical => Urgency::Critical,
            _ => Urgency::Firing,
        }
    }

    /// Whether the alert waits for the `for` of its rule.
    pub fn is_pending(&self) -> bool {
        self.rule
            .is_some_and(|(_, alert)| alert.state == AlertState::Pending)
    }

    fn is_suppressed(&self) -> bool {
        self.routed.is_some_and(DispatchedAlert::is_suppressed)
    }

    /// Returns the acknowledgement, which says who handles the alert.
    pub fn acknowledgement(&self) -> Option<&Acknowledgement> {
        self.routed?.acknowledgement.as_deref()
    }

    /// Whether the alert fires, isn't one that is meant to fire, and is neither acknowledged nor suppressed.
    pub fn is_unhandled(&self) -> bool {
        matches!(self.urgency(), Urgency::Critical | Urgency::Firing) && self.acknowledgement().is_none()
    }

    /// Whether one of the alert's notifications has failed, and is being retried.
    pub fn is_retrying(&self) -> bool {
        let mut deliveries = self.routed.iter().flat_map(|routed| &routed.deliveries);
        deliveries.any(|delivery| delivery.state == DeliveryState::Retrying)
    }

    /// Returns the receivers that the alert's routes name.
    pub fn receivers(&self) -> impl Iterator<Item = &str> {
        let receivers = self.routed.iter().flat_map(|routed| &routed.receivers);
        receivers.map(|(name, _)| name.as_str())
    }

    /// The labels as a search sees them: `a=b, c=d`.
    pub fn text(&self) -> String {
        let pairs = self.labels.iter().map(|(name, value)| format!("{name}={value}"));
        pairs.collect::<Vec<_>>().join(", ")
    }
}

fn name_of(labels: &Labels) -> &str {
    labels.get("alertname").unwrap_or_default()
}

/// Joins the alerts of rules with the routed alerts, so that each appears once. A routed alert has the external labels
/// besides those of its rule's alert.
pub fn entries<'a>(groups: &'a [LoadedGroup], routed: &'a [DispatchedAlert]) -> Vec<Entry<'a>> {
    let mut entries = Vec::new();
    let mut firing: HashMap<&Labels, usize> = HashMap::new();
    let mut label_names: HashMap<&str, BTreeSet<&str>> = HashMap::new();
    let rules = groups.iter().flat_map(|loaded| {
        let rules = loaded.group.rules.iter().zip(&loaded.rules);
        rules.map(move |rule| (&loaded.group, rule))
    });
    for (group, (rule, state)) in rules {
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
                group: Some(group),
                routed: None,
            });
        }
    }
    let exact: Vec<Option<usize>> = routed
        .iter()
        .map(|routed| firing.get(&routed.alert.labels).copied())
        .collect();
    let mut taken: BTreeSet<usize> = exact.iter().flatten().copied().collect();
    for (routed, exact) in routed.iter().zip(exact) {
        let labels = &routed.alert.labels;
        let at = exact.or_else(|| {
            let names = label_names.get(name_of(labels))?;
            let own = Labels::from_pairs(labels.iter().filter(|(name, _)| names.contains(name))).ok()?;
            firing.get(&own).copied().filter(|at| taken.insert(*at))
        });
        match at.and_then(|at| entries.get_mut(at)) {
            Some(entry) => (entry.labels, entry.routed) = (labels, Some(routed)),
            None => entries.push(Entry {
                labels,
                annotations: &routed.alert.annotations,
                since_ms: routed.alert.starts_at_ms,
                rule: None,
                group: None,
                routed: Some(routed),
            }),
        }
    }
    entries
}

/// Returns up to `limit` of the most urgent alerts, the oldest first. Among equally urgent ones the alert names take
/// turns, so that the storm of one rule hides no other.
pub fn most_urgent(mut entries: Vec<Entry<'_>>, limit: usize) -> Vec<Entry<'_>> {
    entries.order_by_key(|entry| entry.since_ms);
    let mut turns: HashMap<(Urgency, &str), usize> = HashMap::new();
    let mut ranked = Vec::with_capacity(entries.len());
    for entry in entries {
        let urgency = entry.urgency();
        let turn = turns.entry((urgency, name_of(entry.labels))).or_default();
        *turn += 1;
        ranked.push(((urgency, *turn), entry));
    }
    ranked.order_by_key(|(rank, _)| *rank);
    ranked.into_iter().take(limit).map(|(_, entry)| entry).collect()
}

/// Sorts firing alerts first, then by severity, then those that nobody handles first, and then the newest first.
pub fn sort_by_severity(entries: &mut [Entry<'_>]) {
    entries.order_by_cached_key(|entry| {
        let handling = (entry.is_suppressed(), entry.acknowledgement().is_some());
        // The start of the firing is used, because an alert with a long `for` has been active for long when it begins
        // to fire.
        let began_ms = entry
            .routed
            .map_or(entry.since_ms, |routed| routed.alert.starts_at_ms);
        (
            entry.is_pending(),
            Severity::of(entry.labels),
            handling,
            Reverse(began_ms),
        )
    });
}
