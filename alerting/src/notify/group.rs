//! Aggregation groups: alerts that share notifications, and the log of what was sent for them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_series::Labels;
use serde::{Deserialize, Serialize};

use super::notification::Reason;
use super::route::Route;

/// The identity of a group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct GroupId {
    /// Alertmanager's key: the matchers of the route, and the labels of the group.
    pub key: Arc<str>,
    /// The name of the receiver.
    pub receiver: Arc<str>,
}

impl GroupId {
    pub(super) fn new(route: &Route, labels: &Labels) -> GroupId {
        let labels: Vec<String> = labels
            .iter()
            .map(|(name, value)| format!("{name}={}", quorate_promql::parse::quote(value.as_bytes())))
            .collect();
        GroupId {
            key: format!("{}:{{{}}}", route.key, labels.join(", ")).into(),
            receiver: route.receiver.as_str().into(),
        }
    }
}

/// An entry of the notification log: the last notification that one integration got for a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogEntry {
    /// When the notification was decided, in Unix milliseconds.
    pub at_ms: i64,
    /// Fingerprints of the alerts that fired.
    pub firing: BTreeSet<u64>,
    /// Fingerprints of the alerts that were resolved.
    pub resolved: BTreeSet<u64>,
}

/// An aggregation group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// The labels by which its alerts are grouped.
    #[serde(with = "crate::labels_bytes")]
    pub labels: Labels,
    /// When the group is flushed next, in Unix milliseconds. As in Alertmanager, to flush a group means to decide which
    /// of its notifications are due.
    pub next_flush_ms: i64,
    /// Whether the group has been flushed, so that a notification may have been sent.
    pub was_flushed: bool,
    /// The notification log, by the position of the integration in its receiver.
    pub notified: ByIntegration<LogEntry>,
    /// Resolved alerts that leave the group once all pending notifications are delivered.
    pub leaving: BTreeSet<u64>,
    /// The reason why each muted alert is muted, keyed by the alert's fingerprint.
    pub quiet: BTreeMap<u64, String>,
    /// The details of the last deliveries. Serde skips this field, because it is stored separately, after the other
    /// fields, from format level 6 on.
    #[serde(skip)]
    pub details: ByIntegration<DeliveryDetails>,
}

/// A map from the position of an integration in its receiver to a value. It is serialised like a map but kept in a
/// `Vec`, because a map's first node would take more memory than the whole rest of a group with one alert.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ByIntegration<T>(Vec<(u32, T)>);

impl<T> Default for ByIntegration<T> {
    fn default() -> Self {
        ByIntegration(Vec::new())
    }
}

impl<T> ByIntegration<T> {
    fn find(&self, position: u32) -> Result<usize, usize> {
        self.0.binary_search_by_key(&position, |(position, _)| *position)
    }

    /// The value for an integration.
    pub fn get(&self, position: u32) -> Option<&T> {
        self.find(position).ok().map(|at| &self.0[at].1)
    }

    /// Sets the value for an integration.
    pub fn insert(&mut self, position: u32, value: T) {
        match self.find(position) {
            Ok(at) => self.0[at].1 = value,
            Err(at) => {
                self.0.reserve_exact(1);
                self.0.insert(at, (position, value));
            }
        }
    }

    /// Whether no integration has a value.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (u32, &T)> {
        self.0.iter().map(|(position, value)| (*position, value))
    }

    pub(super) fn values_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.0.iter_mut().map(|(_, value)| value)
    }

    pub(super) fn remove(&mut self, position: u32) -> Option<T> {
        self.find(position).ok().map(|at| self.0.remove(at).1)
    }

    /// Moves each value to the new position of its integration. Drops the values for which `new_position` returns
    /// `None`.
    pub(super) fn renumber(&mut self, new_position: impl Fn(u32) -> Option<u32>) {
        for (before, value) in std::mem::take(&mut self.0) {
            if let Some(position) = new_position(before) {
                self.insert(position, value);
            }
        }
    }
}

/// Details of a delivered notification, other than its alerts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeliveryDetails {
    /// A value that the integration needs for the group's next notification, such as the id of a chat message.
    pub receipt: Option<String>,
    /// A warning for users, such as that a text was truncated.
    pub warning: Option<String>,
}

impl LogEntry {
    /// Returns why a notification is due, or `None` if none is. `notified` is the last notification, which is repeated
    /// if it was decided at or before `repeat_until_ms`.
    pub(super) fn reason(
        notified: Option<&LogEntry>,
        (firing, resolved): (&BTreeSet<u64>, &BTreeSet<u64>),
        send_resolved: bool,
        repeat_until_ms: i64,
    ) -> Option<Reason> {
        let Some(notified) = notified.filter(|notified| !notified.firing.is_empty()) else {
            return (!firing.is_empty()).then_some(Reason::First);
        };
        if !firing.is_subset(&notified.firing) {
            Some(Reason::NewAlerts)
        } else if firing.is_empty() {
            Some(Reason::AllResolved)
        } else if send_resolved && !resolved.is_subset(&notified.resolved) {
            Some(Reason::SomeResolved)
        } else {
            (notified.at_ms <= repeat_until_ms).then_some(Reason::Repeat)
        }
    }
}
