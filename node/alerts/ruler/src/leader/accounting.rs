//! Keeps the memory accounts of a tenant (see `accounts.rs`) up to date as its state changes.

use quorate_alerting::notify::Limits;

use super::accounts::{ENTRY_BYTES, override_bytes};
use super::worker::Worker;

impl Worker {
    /// Returns the memory of the tenant's silences and overrides.
    pub(super) fn silence_bytes(&self) -> usize {
        let notifications = &self.tenant.notifications;
        let silences = &notifications.silences;
        let overrides = notifications.overrides.iter();
        let of_overrides: usize = overrides.map(|(_, entry)| override_bytes(entry)).sum();
        silences.bytes() + silences.rows().len() * ENTRY_BYTES + of_overrides
    }

    pub(super) fn count_rules(&self) {
        let accounts = &self.accounts;
        accounts
            .rules
            .set_used(accounts.rule_bytes + accounts.config_bytes);
    }

    pub(super) fn count_alerts(&self) {
        // Charge the larger of the two sizes, not their sum. A firing alert of a rule is in both the evaluations and
        // the notifications, but they share its texts.
        let of_rules = self.evaluations.active_bytes;
        self.accounts
            .alerts
            .set_used(of_rules.max(self.tenant.notifications.bytes()));
    }

    /// Reserves the memory for routing the alerts that were loaded. The memory for alerts that were already sent to a
    /// receiver is reserved even if that exceeds the limit.
    pub(super) fn reserve_routing(&mut self) {
        let share_bytes = self.accounts.notifications.limit_bytes();
        let routed_bytes = self
            .with_notifications(|notifications, context| notifications.bytes_to_route(share_bytes, context));
        self.count_routed(routed_bytes);
    }

    fn count_routed(&mut self, routed_bytes: usize) {
        self.accounts.notifications.set_used(routed_bytes);
        self.tenant.notifications.limits = Limits {
            max_bytes: self.accounts.alerts.limit_bytes(),
            ..self.leadership.ruler.notification_limits(&self.name)
        };
    }

    /// Updates the accounts, and limits the history and the routing of alerts to the memory that the accounts allow.
    pub(super) fn settle_accounts(&mut self) {
        self.count_rules();
        self.count_alerts();
        self.count_routed(self.tenant.notifications.routed().bytes);
        self.accounts.silences.set_used(self.silence_bytes());
        let history = &self.accounts.history;
        let notifications = &mut self.tenant.notifications;
        notifications.trim_history(usize::MAX, history.limit_bytes());
        history.set_used(notifications.history_bytes());
    }
}
