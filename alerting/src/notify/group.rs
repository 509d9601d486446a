//! Alerts that are told of together, and what was told of them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_series::Labels;
use serde::{Deserialize, Serialize};

use super::notification::Reason;
use super::route::Route;

/// What a group is known by.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct GroupId {
    /// Alertmanager's key: the matchers of the route, and the labels of the group.
    pub key: Arc<str>,
    /// Who is told.
    pub receiver: Arc<str>,
}

impl GroupId {
    pub(super) fn new(route: &Route, labels: &Labels) -> GroupId {
        let labels: Vec<String> = labels
            .iter()
            .map(|(name, value)| format!("{name}={}", quorate_query::parse::quote(value.as_bytes())))
            .collect();
        GroupId {
            key: format!("{}:{{{}}}", route.key, labels.join(", ")).into(),
            receiver: route.receiver.as_str().into(),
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
    pub told: ByPlace<Told>,
    /// Resolved alerts that leave when all that is being said has arrived.
    pub leaving: BTreeSet<u64>,
    /// Alerts that nobody is told of, and why.
    pub quiet: BTreeMap<u64, String>,
    /// By the place of the integration. They are stored behind the other fields, from format level 6 on.
    #[serde(skip)]
    pub remarks: ByPlace<Remarks>,
}

/// Values by the place of an integration in its receiver. It is stored as a map, but a map's first node would take more
/// memory than all the rest of a group of one alert.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ByPlace<T>(Vec<(u32, T)>);

impl<T> Default for ByPlace<T> {
    fn default() -> Self {
        ByPlace(Vec::new())
    }
}

impl<T> ByPlace<T> {
    fn find(&self, place: u32) -> Result<usize, usize> {
        self.0.binary_search_by_key(&place, |(place, _)| *place)
    }

    /// The value of a place.
    pub fn get(&self, place: u32) -> Option<&T> {
        self.find(place).ok().map(|at| &self.0[at].1)
    }

    /// Sets the value of a place.
    pub fn insert(&mut self, place: u32, value: T) {
        match self.find(place) {
            Ok(at) => self.0[at].1 = value,
            Err(at) => {
                self.0.reserve_exact(1);
                self.0.insert(at, (place, value));
            }
        }
    }

    /// Whether no place has a value.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn remove(&mut self, place: u32) -> Option<T> {
        self.find(place).ok().map(|at| self.0.remove(at).1)
    }

    /// Moves each value to its new place, or drops it.
    pub(super) fn renumber(&mut self, new_place: impl Fn(u32) -> Option<u32>) {
        for (before, value) in std::mem::take(&mut self.0) {
            if let Some(place) = new_place(before) {
                self.insert(place, value);
            }
        }
    }
}

/// What is known of a delivered notification besides its alerts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remarks {
    /// What the integration needs for the next notification of the group.
    pub receipt: Option<String>,
    /// What people should know of it.
    pub warning: Option<String>,
}

impl Told {
    /// Why another notification is due, if one is.
    pub(super) fn reason(
        told: Option<&Told>,
        (firing, resolved): (&BTreeSet<u64>, &BTreeSet<u64>),
        send_resolved: bool,
        repeat_until_ms: i64,
    ) -> Option<Reason> {
        let Some(told) = told.filter(|told| !told.firing.is_empty()) else {
            return (!firing.is_empty()).then_some(Reason::First);
        };
        if !firing.is_subset(&told.firing) {
            Some(Reason::NewAlerts)
        } else if firing.is_empty() {
            Some(Reason::AllResolved)
        } else if send_resolved && !resolved.is_subset(&told.resolved) {
            Some(Reason::SomeResolved)
        } else {
            (told.at_ms <= repeat_until_ms).then_some(Reason::Repeat)
        }
    }
}
