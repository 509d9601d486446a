//! The queue of alerts that can't be routed yet, because that would exceed `max_routed`.

use std::collections::{BTreeSet, HashMap};

use quorate_series::Labels;

use crate::notify::alert::Alert;
use crate::notify::severity::Severity;

/// The order in which waiting alerts are routed: by severity, highest first, and then by age, oldest first.
pub(super) type Rank = (Severity, i64);

pub(super) fn rank(alert: &Alert) -> Rank {
    (Severity::of(&alert.labels), alert.starts_at_ms)
}

#[derive(Clone, Debug, Default)]
pub(super) struct Waiting {
    /// The rank of each waiting alert, or `None` for an alert that exceeds the limit by itself. Such an alert is kept
    /// out of the queue, because it would block all alerts behind it.
    ranks: HashMap<Labels, Option<Rank>>,
    queue: BTreeSet<(Rank, Labels)>,
}

impl Waiting {
    pub(super) fn is_empty(&self) -> bool {
        self.ranks.is_empty()
    }

    pub(super) fn contains(&self, labels: &Labels) -> bool {
        self.ranks.contains_key(labels)
    }

    /// Returns the alert that is routed next when there is room.
    pub(super) fn first(&self) -> Option<&(Rank, Labels)> {
        self.queue.first()
    }

    pub(super) fn has_critical(&self) -> bool {
        matches!(self.first(), Some(((Severity::Critical, _), _)))
    }

    /// Adds an alert, and returns whether it wasn't waiting before.
    pub(super) fn insert(&mut self, alert: &Alert, can_fit: bool) -> bool {
        let is_new = !self.remove(&alert.labels);
        let rank = can_fit.then(|| rank(alert));
        self.queue.extend(rank.map(|rank| (rank, alert.labels.clone())));
        self.ranks.insert(alert.labels.clone(), rank);
        is_new
    }

    /// Removes an alert, and returns whether it was waiting.
    pub(super) fn remove(&mut self, labels: &Labels) -> bool {
        let known = self.ranks.remove(labels);
        if let Some(Some(rank)) = known {
            self.queue.remove(&(rank, labels.clone()));
        }
        known.is_some()
    }
}
