//! Accepts the alerts that clients post, and decides whether a post continues an episode or begins a new one. An
//! episode is one period of firing, with its acknowledgement and its escalations.

use super::{Context, Notifications};
use crate::notify::alert::Alert;

impl Notifications {
    /// Adds or updates an alert that a client has posted. A start or an end of 0 means that the client left it out.
    pub fn post(&mut self, mut alert: Alert, context: Context<'_>) {
        let known = self.alerts.get(&alert.labels);
        let now_ms = context.now_ms;
        // Ignore the post while a rule has an alert with the same labels, because only the rule may resolve that alert.
        if known.is_some_and(|known| known.ends_at_ms == 0) {
            return;
        }
        let continues = known.is_some_and(|known| self.continues(known, alert.starts_at_ms, context));
        let has_ended = alert.is_resolved(now_ms);
        if has_ended && known.is_some_and(|known| known.has_timed_out(now_ms)) {
            // The alert had timed out, and now the sender confirms that it has ended. Reset its episode, so that no
            // later post continues it.
            self.begin_episode(&alert.labels, now_ms);
        }
        alert.updated_at_ms = now_ms;
        if alert.starts_at_ms == 0 {
            alert.starts_at_ms = if has_ended { alert.ends_at_ms } else { now_ms };
        }
        if alert.ends_at_ms == 0 {
            alert.ends_at_ms = now_ms.saturating_add(context.config.resolve_timeout_ms);
        }
        let known = self.alerts.get(&alert.labels).cloned();
        self.update(alert, known, continues, context);
    }

    /// Whether a post continues the episode of the `known` alert. This is decided mainly by the alert's start time,
    /// because earlier posts may have been lost, both those that kept the alert firing and those that resolved it.
    fn continues(&self, known: &Alert, starts_at_ms: i64, context: Context<'_>) -> bool {
        if !known.is_resolved(context.now_ms) {
            // An alert that began after the acknowledgement is a new episode, because nobody can have acknowledged it.
            // Without an acknowledgement, the episode always continues. The reason is that some senders put the current
            // time into each post as the start, so their alerts would otherwise never be escalated.
            let acknowledgement = self.acknowledgement(&known.labels);
            return acknowledgement.is_none_or(|one| starts_at_ms <= known.starts_at_ms.max(one.at_ms));
        }
        if starts_at_ms == 0 {
            return self.awaits_post(known, context);
        }
        starts_at_ms <= known.starts_at_ms
            && known.has_timed_out(context.now_ms)
            && self.episodes.get(&known.labels).is_some()
    }
}
