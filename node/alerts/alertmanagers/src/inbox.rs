//! The inbox, in which the evaluations of a tenant's rules wait until the tenant's task handles them.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use quorate_ruler_api::RuleAlerts;
use quorate_sorting::Order as _;

/// The waiting evaluations of a tenant's rules. The last evaluation of each rule is always kept. Earlier ones are kept
/// while there is room, so that an alert that appears in only one evaluation isn't missed.
#[derive(Default)]
pub(crate) struct Inbox {
    by_rule: HashMap<Arc<str>, VecDeque<RuleAlerts>>,
    /// The number of alerts plus the number of evaluations.
    weight: usize,
    /// Whether this node lost the leadership since the inbox was last read. The evaluations in `by_rule` arrived after
    /// that.
    pub has_leadership_ended: bool,
}

impl Inbox {
    /// Adds an evaluation. Returns how many earlier evaluations of the rule were dropped to make room.
    pub(crate) fn push(&mut self, evaluation: RuleAlerts, max_weight: usize) -> u64 {
        let waiting = self.by_rule.entry(evaluation.rule.clone()).or_default();
        self.weight += 1 + evaluation.alerts.len();
        let mut skipped = 0;
        while self.weight > max_weight
            && let Some(oldest) = waiting.pop_front()
        {
            self.weight -= 1 + oldest.alerts.len();
            skipped += 1;
        }
        waiting.push_back(evaluation);
        skipped
    }

    pub(crate) fn after_lead() -> Inbox {
        Inbox {
            has_leadership_ended: true,
            ..Inbox::default()
        }
    }

    /// Returns the evaluations. Each rule's evaluations stay in order, and those of deleted rules come first. So if a
    /// rule has moved, its alerts are resolved under the old identifier before they fire under the new one.
    pub(crate) fn into_evaluations(self) -> impl Iterator<Item = RuleAlerts> {
        let mut rules: Vec<_> = self.by_rule.into_values().collect();
        rules.order_by_key(|waiting| !waiting.back().is_some_and(|last| last.is_deleted));
        rules.into_iter().flatten()
    }
}
