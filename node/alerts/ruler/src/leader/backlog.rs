//! The backlog: alert changes that rules have produced and that wait to be routed. They are routed in slices of limited
//! size.
//!
//! The backlog is only in memory, because a new leader can rebuild it. That leader compares the stored alerts of the
//! rules with the alerts in the notification state, and routes the difference. This is called *reconciliation*.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use quorate_series::Labels;

use crate::transition::{AlertChange, Transition};

/// The changed alerts of one evaluation of a rule.
pub(super) struct Batch {
    pub(super) changes: std::vec::IntoIter<AlertChange>,
    pub(super) at_ms: i64,
    pub(super) generator_url: Arc<str>,
}

#[derive(Default)]
pub(super) struct Backlog {
    pub(super) batches: VecDeque<Batch>,
    pub(super) len: usize,
    /// The alerts of rules that were in the notification state when reconciliation (`Worker::reconcile`) began. When
    /// reconciliation ends, each of them is resolved unless some rule still fires it.
    pub(super) unconfirmed: Vec<Labels>,
    pub(super) is_reconciling: bool,
    /// Whether routing has stopped in the middle of a `Batch`, so that only some of an evaluation's alerts have been
    /// routed.
    pub(super) is_within_batch: bool,
    /// For each label set, the number of firing rule alerts that have it. There can be more than one, because several
    /// rules can produce the same labels, and relabelling can make different labels equal.
    pub(super) sources: HashMap<Labels, u32>,
}

impl Backlog {
    pub(super) fn len(&self) -> usize {
        self.len + self.unconfirmed.len()
    }

    pub(super) fn push(&mut self, changes: Vec<AlertChange>, at_ms: i64, generator_url: Arc<str>) {
        if !changes.is_empty() {
            self.len += changes.len();
            self.batches.push_back(Batch {
                changes: changes.into_iter(),
                at_ms,
                generator_url,
            });
        }
    }

    /// Updates `sources` for a transition, and returns whether any alert with these labels still fires afterwards.
    pub(super) fn count(&mut self, labels: &Labels, transition: Transition) -> bool {
        match (transition, self.sources.get_mut(labels)) {
            (Transition::Fired, Some(sources)) => *sources += 1,
            (Transition::Fired | Transition::Changed, None) => drop(self.sources.insert(labels.clone(), 1)),
            (Transition::Changed, Some(_)) => {}
            (Transition::Resolved, Some(sources @ 2..)) => *sources -= 1,
            (Transition::Resolved, _) => {
                self.sources.remove(labels);
                return false;
            }
        }
        true
    }
}
