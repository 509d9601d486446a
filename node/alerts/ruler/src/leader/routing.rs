//! Moves the alerts of rules from the backlog into the tenant's notifications.

use std::sync::Arc;

use quorate_alerting::notify::{Alert, Context};
use quorate_alerting::rules::{ActiveAlert, AlertState, Rule, RuleGroup};

use super::backlog::Backlog;
use super::worker::Worker;
use crate::transition::Transition;

impl Worker {
    /// Starts to reconcile the alerts in the notification state with the alerts that the rules currently fire.
    pub(super) fn reconcile(&mut self) {
        let now_ms = self.now_ms();
        let tenant = &self.tenant;
        let of_rules = tenant
            .notifications
            .alerts
            .iter()
            .filter(|(_, alert)| alert.ends_at_ms == 0);
        self.backlog = Backlog {
            unconfirmed: of_rules.map(|(labels, _)| labels.clone()).collect(),
            is_reconciling: true,
            ..Backlog::default()
        };
        for ((name, at), alerts) in tenant.active.iter() {
            let group = tenant.rules.get(name);
            let Some((group, rule)) = group.and_then(|group| Some((group, group.rules.get(*at as usize)?)))
            else {
                continue;
            };
            let firing = alerts.iter().filter(|alert| alert.state == AlertState::Firing);
            let changes = firing.map(|alert| (Transition::Fired, alert.clone())).collect();
            self.backlog.push(changes, now_ms, self.link(group, rule));
        }
    }

    /// Returns the generator URL of a rule's alerts, which shows the rule's expression in the web UI.
    pub(super) fn link(&self, group: &RuleGroup, rule: &Rule) -> Arc<str> {
        group.language.link(&self.url, &rule.expr).into()
    }

    /// Routes up to `max` alerts of the backlog. It routes the changes first, and then resolves the `unconfirmed`
    /// alerts that no rule fires any more.
    pub(super) fn route_backlog(&mut self, mut max: usize) {
        while max > 0
            && let Some(mut batch) = self.backlog.batches.pop_front()
        {
            for (transition, alert) in batch.changes.by_ref().take(max) {
                self.route_alert(transition, alert, batch.at_ms, &batch.generator_url);
                self.backlog.len -= 1;
                max -= 1;
            }
            self.backlog.is_within_batch = batch.changes.len() > 0;
            if self.backlog.is_within_batch {
                self.backlog.batches.push_front(batch);
            }
        }
        while max > 0
            && let Some(labels) = self.backlog.unconfirmed.pop()
        {
            max -= 1;
            let known = self.tenant.notifications.alerts.get(&labels);
            if let Some(known) =
                known.filter(|known| known.ends_at_ms == 0 && !self.backlog.sources.contains_key(&labels))
            {
                let now_ms = self.now_ms();
                let ended = Alert {
                    ends_at_ms: now_ms,
                    updated_at_ms: now_ms,
                    ..Alert::clone(known)
                };
                self.with_notifications(|notifications, context| notifications.put(ended, context));
            }
        }
        self.backlog.is_reconciling &= self.backlog.len() > 0;
    }

    fn route_alert(
        &mut self,
        transition: Transition,
        alert: ActiveAlert,
        at_ms: i64,
        generator_url: &Arc<str>,
    ) {
        let labels = match &self.labeling {
            Some(labeling) => labeling.apply(&alert.labels),
            None => Some(alert.labels),
        };
        let Some(labels) = labels.filter(|labels| !labels.is_empty()) else {
            return;
        };
        let fires = self.backlog.count(&labels, transition);
        let known = self.tenant.notifications.alerts.get(&labels);
        let is_known =
            known.is_some_and(|known| known.ends_at_ms == 0 && known.annotations == alert.annotations);
        if fires && (is_known || transition == Transition::Resolved) {
            return;
        }
        let alert = Alert {
            labels,
            annotations: alert.annotations,
            starts_at_ms: alert.fired_at_ms,
            ends_at_ms: if fires { 0 } else { at_ms },
            updated_at_ms: at_ms,
            generator_url: generator_url.clone(),
        };
        let behind = self.backlog.len;
        self.with_notifications(|notifications, context| {
            // The alert's event isn't recorded if the events of the rest of the backlog would push it out of the
            // history anyway.
            let is_noted = transition == Transition::Changed || behind <= context.max_events;
            let max_events = if is_noted { context.max_events } else { 0 };
            notifications.put(
                alert,
                Context {
                    max_events,
                    ..context
                },
            );
        });
    }
}
