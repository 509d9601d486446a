//! Combines the state that each alert has in its rule and in the routing of notifications, and sorts alerts for
//! display.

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

/// How much attention an alert needs. The most urgent variant comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Urgency {
    /// The alert fires with the severity `critical`, `page` or `error`.
    Critical,
    /// The alert fires.
    Firing,
    /// The alert is silenced or inhibited.
    Suppressed,
    /// The alert's condition holds, but not yet for as long as its rule requires.
    Pending,
    /// The alert has the severity `none`, which means that it is meant to fire, like a Watchdog.
    Expected,
}

/// An alert, with its state in its rule and in the routing of notifications.
pub struct Entry<'a> {
    /// The alert's labels. After the alert is routed, they include the external labels.
    pub labels: &'a Labels,
    /// The alert's annotations, with their templates expanded.
    pub annotations: &'a BTreeMap<String, String>,
    /// When the alert became active, in Unix milliseconds.
    pub since_ms: i64,
    /// The alert's rule, and the alert's state in that rule. `None` for an alert that was posted from outside.
    pub rule: Option<(&'a Rule, &'a ActiveAlert)>,
    /// The group of the alert's rule, if the alert has a rule.
    pub group: Option<&'a RuleGroup>,
    /// The alert's routing state. `None` for a pending alert.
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

    /// Whether the alert is still waiting for the `for` duration of its rule to pass.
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

    /// Whether the alert fires and is neither acknowledged nor suppressed. An alert that is meant to fire, such as a
    /// Watchdog, never counts as unhandled.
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

    /// Returns the labels as the text that searches match against: `a=b, c=d`.
    pub fn text(&self) -> String {
        let pairs = self.labels.iter().map(|(name, value)| format!("{name}={value}"));
        pairs.collect::<Vec<_>>().join(", ")
    }
}

fn name_of(labels: &Labels) -> &str {
    labels.get("alertname").unwrap_or_default()
}

/// Joins the alerts of rules with the routed alerts, so that each alert appears once. A routed alert has the labels of
/// the rule's alert, plus the external labels.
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

/// Returns up to `limit` of the most urgent alerts. Equally urgent alerts are taken round-robin by alert name, oldest
/// first, so that many alerts of one rule don't hide those of other rules.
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

/// Sorts the alerts by these criteria, in order: firing before pending, higher severity first, unhandled before
/// handled, and newest first.
pub fn sort_by_severity(entries: &mut [Entry<'_>]) {
    entries.order_by_cached_key(|entry| {
        let handling = (entry.is_suppressed(), entry.acknowledgement().is_some());
        // Sort by the time at which the alert began to fire. An alert with a long `for` became active much earlier, and
        // would otherwise look old.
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
