//! Starts attempts for a worker's queued notifications, and handles their outcomes.

use std::time::Duration;

use quorate_alerting::notify::{DeliveryDetails, IntentState, Notifications, Verdict};

use super::attempt::{self, SendGuard, Sending};
use super::outbox::{AttemptResult, QueuedNotification};
use super::worker::Worker;

/// The longest `Retry-After` that is obeyed. It is capped so that a wrong header can't delay notifications for hours.
const LONGEST_PAUSE: Duration = Duration::from_secs(600);

fn ticket(notifications: &Notifications, id: String, attempts: u32) -> Option<QueuedNotification> {
    let intent = notifications
        .intents
        .get(&id)
        .filter(|intent| intent.state == IntentState::Open)?;
    let first = intent.alerts.as_ref().and_then(|alerts| alerts.first());
    let labels = first.map(|alert| &alert.labels);
    let labels = labels.or_else(|| Some(&notifications.groups.get(&intent.group)?.labels))?;
    Some(QueuedNotification {
        integration_id: (intent.group.receiver.clone(), intent.integration),
        topic: labels.get("alertname").unwrap_or_default().to_owned(),
        id,
        attempts,
    })
}

impl Worker {
    fn enqueue(&mut self, ids: Vec<String>) {
        for ticket in ids
            .into_iter()
            .filter_map(|id| ticket(&self.tenant.notifications, id, 0))
        {
            self.outbox.push(ticket);
        }
    }

    /// Makes all waiting notifications due at once. It is called after a change of the configuration, because that may
    /// have repaired a receiver.
    pub(super) fn requeue_all(&mut self) {
        self.outbox.clear();
        self.enqueue(self.tenant.notifications.open_intents());
    }

    /// Cancels the claimed attempts (see `claim_attempts`) that an acknowledgement or an override has made unnecessary.
    pub(super) fn cancel_needless(&self) {
        self.outbox.cancel(|id| self.is_needless(id));
    }

    pub(super) fn is_needless(&self, id: &String) -> bool {
        let context = self.leadership.ruler.context(&self.tenant.config, &self.url);
        self.tenant.notifications.is_needless(id, context)
    }

    /// *Claims* the notifications that are due, which means marking them as being sent. Returns the attempts to send
    /// them, which begin after the next commit.
    pub(super) fn claim_attempts(&mut self) -> Vec<Sending> {
        if !self.outbox.held.is_empty() && *self.leadership.handed_over.borrow() {
            let held = std::mem::take(&mut self.outbox.held);
            self.with_notifications(|notifications, context| {
                held.iter().for_each(|id| notifications.release(id, context))
            });
            self.enqueue(held);
        }
        let opened = self.tenant.notifications.take_opened();
        self.enqueue(opened);
        let ruler = &self.leadership.ruler;
        let tenant = &mut self.tenant;
        let context = ruler.context(&tenant.config, &self.url);
        let mut claimed = Vec::new();
        let mut taken = Vec::new();
        self.outbox.take_due(context.now_ms, |ticket, threads| {
            let Some(turn) = SendGuard::take(ruler, &self.name, &ticket.id) else {
                taken.push(ticket);
                return false;
            };
            let Some(notification) = tenant.notifications.claim(&ticket.id, context) else {
                return false;
            };
            claimed.push((turn, ticket, threads, notification));
            true
        });
        let attempts = claimed.into_iter().map(|(turn, ticket, threads, notification)| {
            let route = tenant.config.routes.get(notification.route);
            Sending {
                needless: self
                    .outbox
                    .token(&ticket.id, route.is_some_and(|route| route.is_escalation)),
                turn,
                ticket,
                threads,
                config: tenant.config.clone(),
                notification,
            }
        });
        let attempts = attempts.collect();
        // This node is still sending these notifications from before its worker restarted, so try them again later.
        for ticket in taken {
            self.outbox.push_later(ticket, context.now_ms);
        }
        attempts
    }

    pub(super) fn send(&self, attempts: Vec<Sending>) {
        attempt::begin_all(&self.leadership, attempts, &self.outbox.reporter);
    }

    pub(super) fn attempted(
        &mut self,
        AttemptResult {
            ticket: old,
            outcome,
            noted,
        }: AttemptResult,
    ) {
        self.uncommitted.noted.push(noted);
        self.outbox.claimed.remove(&old.id);
        let now_ms = self.now_ms();
        let id = &old.id;
        let attempts = old.attempts + u32::from(outcome.is_some());
        let mut is_up = true;
        let mut pause = Duration::ZERO;
        self.with_notifications(|notifications, context| {
            let Some(outcome) = outcome else {
                return notifications.unclaim(id);
            };
            let (state, may_have_arrived, why) = match outcome.verdict {
                Verdict::Delivered => {
                    let receipt = outcome.receipt;
                    let warning = outcome.warning;
                    return notifications.delivered(
                        id,
                        attempts,
                        DeliveryDetails { receipt, warning },
                        context,
                    );
                }
                Verdict::Never(why) => (IntentState::Failed, false, why),
                Verdict::Later(why) => (IntentState::Open, false, why),
                Verdict::Unknown(why) => (IntentState::Open, true, why),
                Verdict::RetryAfter(why, wait) => {
                    pause = wait.min(LONGEST_PAUSE);
                    (IntentState::Open, false, why)
                }
            };
            is_up = state != IntentState::Open;
            if attempts.is_power_of_two() {
                tracing::warn!(
                    receiver = &*old.integration_id.0,
                    attempts,
                    why,
                    "a notification waits"
                );
            }
            notifications.failed(id, state, may_have_arrived, &why, context);
        });
        let pause_ms = i64::try_from(pause.as_millis()).unwrap_or_default();
        self.outbox
            .ended(&old.integration_id, is_up, now_ms + pause_ms, now_ms);
        if let Some(ticket) = ticket(&self.tenant.notifications, old.id, attempts) {
            self.outbox.push_later(ticket, now_ms);
        }
    }
}
