//! Alerts that are told of together, and what was told of them.

use std::collections::{BTreeMap, BTreeSet};

use quorate_series::Labels;
use serde::{Deserialize, Serialize};

use super::route::Route;

/// What a group is known by.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct GroupId {
    /// Alertmanager's key: the matchers of the route, and the labels of the group.
    pub key: String,
    /// Who is told.
    pub receiver: String,
}

impl GroupId {
    pub(super) fn new(route: &Route, labels: &Labels) -> GroupId {
        let labels: Vec<String> = labels
            .iter()
            .map(|(name, value)| format!("{name}={}", quorate_query::parse::quote(value.as_bytes())))
            .collect();
        GroupId {
            key: format!("{}:{{{}}}", route.key, labels.join(", ")),
            receiver: route.receiver.clone(),
        }
    }
}

/// What a receiver was told last, by one of its integrations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Told {
    /// When, Unix milliseconds.
    pub at_ms: i64,
    /// Fingerprints of the alerts that fired.
    pub firing: BTreeSet<u64>,
    /// Fingerprints of those that were resolved.
    pub resolved: BTreeSet<u64>,
}

/// A group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// The labels that its alerts share by its making.
    #[serde(with = "crate::labels_bytes")]
    pub labels: Labels,
    /// When it is looked at next, Unix milliseconds.
    pub next_flush_ms: i64,
    /// Whether anybody could have been told already.
    pub was_flushed: bool,
    /// What was told, by the place of the integration in its receiver.
    pub told: BTreeMap<u32, Told>,
    /// Resolved alerts that leave when all that is being said has arrived.
    pub leaving: BTreeSet<u64>,
    /// Alerts that nobody is told of, and why.
    pub quiet: BTreeMap<u64, String>,
}

impl Told {
    /// Whether there is something new to say: an alert that fires for the first time, the end of all, the end of some
    /// if that is wanted, or the same again after a long time.
    pub(super) fn needs_update(
        told: Option<&Told>,
        firing: &BTreeSet<u64>,
        resolved: &BTreeSet<u64>,
        send_resolved: bool,
        now_ms: i64,
        repeat_interval_ms: i64,
    ) -> bool {
        let Some(told) = told else {
            return !firing.is_empty();
        };
        if !firing.is_subset(&told.firing) {
            return true;
        }
        if firing.is_empty() {
            return !told.firing.is_empty();
        }
        (send_resolved && !resolved.is_subset(&told.resolved)) || now_ms - told.at_ms >= repeat_interval_ms
    }
}
