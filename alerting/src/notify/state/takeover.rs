//! Keeps acknowledgements and escalations correct across a period without a leader (ALR-7, ALR-8).
//!
//! After such a period, the stored state may be wrong in two ways. An alert of a rule may have ended, although it is
//! stored as firing. A posted alert may have timed out, although it still fires.

use super::{Context, Notifications};
use crate::notify::alert::Alert;

impl Notifications {
    /// Records that this leader has just taken over, which means that for some time no rules were evaluated and no
    /// notifications were sent. No alert of a rule is escalated until [`Notifications::rules_caught_up`] is called.
    pub fn take_over(&mut self, now_ms: i64) {
        self.takeover.at_ms = now_ms;
        self.takeover.awaits_rules = true;
    }

    /// Returns the time of the takeover in Unix milliseconds, or `None` if escalations no longer wait for the rules.
    pub fn awaits_rules_until_ms(&self) -> Option<i64> {
        self.takeover.awaits_rules.then_some(self.takeover.at_ms)
    }

    /// Releases the escalation steps that have waited for the rules to catch up.
    pub fn rules_caught_up(&mut self, context: Context<'_>) {
        self.takeover.awaits_rules = false;
        for id in std::mem::take(&mut self.takeover.postponed) {
            self.set_escalation_timer(&id, Some(context.now_ms));
        }
    }

    pub(super) fn awaits_rule(&self, alert: &Alert) -> bool {
        self.takeover.awaits_rules && alert.ends_at_ms == 0
    }

    /// Whether an alert that has timed out is kept anyway, because its sender may have been unable to post it while
    /// there was no leader. This applies during the first `resolve_timeout` after a takeover, and only to an alert that
    /// has an `Episode`.
    pub(super) fn awaits_post(&self, alert: &Alert, context: Context<'_>) -> bool {
        let at_ms = self.takeover.at_ms;
        alert.has_timed_out(context.now_ms)
            && alert.updated_at_ms <= at_ms
            && context.now_ms < at_ms.saturating_add(context.config.resolve_timeout_ms)
            && self.episodes.get(&alert.labels).is_some()
    }
}
