//! Claims intents for attempts, and records their outcomes.

use std::sync::Arc;

use quorate_sorting::Order as _;

use super::{Context, Notifications};
use crate::notify::alert::Alert;
use crate::notify::event::{EventKind, MAX_TEXT};
use crate::notify::group::{DeliveryDetails, LogEntry};
use crate::notify::intent::{Intent, IntentState};
use crate::notify::notification::{Notification, Reason};
use crate::notify::receivers::Integration;
use crate::text::cut;

fn integration_of<'a>(intent: &Intent, context: Context<'a>) -> Option<&'a Integration> {
    context
        .integrations(&intent.group.receiver)
        .get(intent.integration as usize)
}

/// Returns the receiver that owns the intent's integration, if the intent is for a schedule.
fn owner_of<'a>(intent: &Intent, context: Context<'a>) -> Option<&'a str> {
    context
        .has_schedule(&intent.group.receiver)
        .then(|| context.config.on_call.owner(intent.integration))?
}

/// Returns the kind of the intent's integration, and for a schedule also its owner.
fn describe_integration(intent: &Intent, context: Context<'_>) -> String {
    let kind = integration_of(intent, context).map_or("a former integration", Integration::kind);
    match owner_of(intent, context) {
        Some(owner) => format!("{kind} of {owner}"),
        None => kind.to_owned(),
    }
}

impl Notifications {
    /// The ids of the intents that flushes have opened since the last call.
    pub fn take_opened(&mut self) -> Vec<String> {
        std::mem::take(&mut self.opened)
    }

    /// The ids of all intents that wait for an attempt.
    pub fn open_intents(&self) -> Vec<String> {
        let open = self
            .intents
            .iter()
            .filter(|(_, intent)| intent.state == IntentState::Open && !intent.is_claimed);
        open.map(|(name, _)| name.clone()).collect()
    }

    /// Marks all open intents as claimed, because the previous leader may still be sending them. Returns their ids.
    pub fn hold_open_intents(&mut self) -> Vec<String> {
        let names = self.open_intents();
        for name in &names {
            self.intents
                .change_unsaved(name, |intent| intent.is_claimed = true);
        }
        names
    }

    /// Releases an intent that was claimed because the previous leader might still be sending it. Its outcome is
    /// unknown, so it is sent again. With `on_doubt: drop`, the intent is dropped instead if the previous leader had
    /// begun an attempt.
    pub fn release(&mut self, name: &String, context: Context<'_>) {
        let Some(intent) = self.intents.get(name) else {
            return;
        };
        if !integration_of(intent, context).is_some_and(Integration::drops_on_doubt) {
            self.intents.change_unsaved(name, |intent| {
                (intent.is_claimed, intent.is_in_doubt) = (false, true)
            });
        } else if intent.is_in_doubt {
            self.give_up(name, "the node that sent it failed", context);
        } else {
            self.unclaim(name);
        }
    }

    /// Claims an intent for an attempt. Returns `None` if there is nothing to send under this id.
    pub fn claim(&mut self, name: &String, context: Context<'_>) -> Option<Notification> {
        self.follow_schedules(context);
        let intent = self.intents.get(name);
        let intent = intent.filter(|intent| intent.state == IntentState::Open && !intent.is_claimed)?;
        let id = intent.group.clone();
        if self.is_needless(name, context) {
            self.withdraw(name, &self.handled_for(intent, context), context);
            // Flush the group now, so that its other alerts don't have to wait for `group_interval`.
            self.set_timer(&id, context.now_ms);
            return None;
        }
        let intent = self.intents.get(name)?;
        let integration = integration_of(intent, context);
        let mut alerts = intent
            .alerts
            .as_deref()
            .map_or_else(|| self.recall(intent), <[_]>::to_vec);
        if !integration.is_some_and(|integration| integration.send_resolved) {
            alerts.retain(|alert| !alert.is_resolved(intent.created_at_ms));
        }
        let is_off_call = self.is_off_call(&id, intent.integration, context);
        if is_off_call {
            // The person is off call, so the firing alerts are left out: services treat any firing alert as a page. The
            // notification log keeps them, so that their resolution is sent.
            alerts.retain(|alert| alert.is_resolved(intent.created_at_ms));
        }
        // A new silence also applies to a notification that is already queued, which is dropped if all of its alerts
        // are silenced.
        let is_silenced = |alert: &Arc<Alert>| {
            self.silences
                .matching(&alert.labels, context.now_ms)
                .next()
                .is_some()
        };
        let Some(integration) = integration.filter(|_| !alerts.iter().all(is_silenced)) else {
            self.remove_intent(name);
            self.after_outcome(&id, context);
            return None;
        };
        let mut order: Vec<&Arc<Alert>> = alerts.iter().collect();
        order.order_by_cached_key(|&alert| alert.order());
        let group = self.groups.get(&id)?;
        let notification = Notification {
            id: name.clone(),
            receiver: id.receiver.to_string(),
            route: self.route_of(&id, context)?.0,
            // For a schedule, the key includes the person's receiver, so that services that deduplicate by this key
            // open an incident for each person.
            group_key: match owner_of(intent, context) {
                Some(owner) => format!("{}/{owner}", id.key),
                None => id.key.to_string(),
            },
            group_labels: group.labels.clone(),
            alerts: order.into_iter().cloned().collect(),
            reason: if is_off_call {
                Reason::AllResolved
            } else {
                intent.reason
            },
            external_url: context.external_url.into(),
            decided_at_ms: intent.created_at_ms,
            receipt: group
                .details
                .get(intent.integration)
                .and_then(|details| details.receipt.clone()),
        };
        if integration.drops_on_doubt() {
            // With `on_doubt: drop`, the start of an attempt is stored, so that the next leader doesn't send the
            // notification again.
            self.intents.change(name, |intent| intent.is_in_doubt = true);
        }
        self.intents
            .change_unsaved(name, |intent| intent.is_claimed = true);
        Some(notification)
    }

    /// Rebuilds the alerts of an intent that an earlier leader created. Each alert gets the state, firing or resolved,
    /// that the intent lists it with.
    fn recall(&self, intent: &Intent) -> Vec<Arc<Alert>> {
        let members = self
            .index
            .members
            .get(&intent.group)
            .into_iter()
            .flat_map(|members| &members.alerts);
        let alerts = members.filter_map(|labels| self.alerts.get(labels));
        let as_decided = |alert: &Arc<Alert>| {
            let print = alert.fingerprint();
            let at_ms = intent.created_at_ms;
            let is_resolved = intent.resolved.contains(&print);
            if !is_resolved && !intent.firing.contains(&print) {
                return None;
            }
            if alert.is_resolved(at_ms) == is_resolved {
                return Some(alert.clone());
            }
            Some(Arc::new(Alert {
                starts_at_ms: alert.starts_at_ms.min(at_ms),
                ends_at_ms: if is_resolved { at_ms } else { 0 },
                ..Alert::clone(alert)
            }))
        };
        alerts.filter_map(as_decided).collect()
    }

    /// Releases a claimed intent for which no attempt was made.
    pub fn unclaim(&mut self, name: &String) {
        self.intents
            .change_unsaved(name, |intent| intent.is_claimed = false);
    }

    /// Records that a notification arrived.
    pub fn delivered(
        &mut self,
        name: &String,
        attempts: u32,
        details: DeliveryDetails,
        context: Context<'_>,
    ) {
        let tries = if attempts == 1 { "try" } else { "tries" };
        let mut detail = format!("after {attempts} {tries}");
        if let Some(warning) = &details.warning {
            detail = format!("{detail}, but {warning}");
        }
        self.close(name, EventKind::Notified, &detail, details, context);
    }

    /// Records that an attempt failed. With [`IntentState::Open`] another attempt follows, and otherwise the next flush
    /// decides what to send. `may_have_arrived` is true if the receiver didn't respond.
    pub fn failed(
        &mut self,
        name: &String,
        state: IntentState,
        may_have_arrived: bool,
        why: &str,
        context: Context<'_>,
    ) {
        let Some(intent) = self
            .intents
            .get(name)
            .filter(|intent| intent.state == IntentState::Open)
        else {
            return;
        };
        let integration = integration_of(intent, context);
        let drops = integration.is_some_and(Integration::drops_on_doubt);
        if drops && may_have_arrived {
            return self.give_up(name, why, context);
        }
        let id = intent.group.clone();
        let error = cut(why, MAX_TEXT);
        let detail = format!("{}: {why}", describe_integration(intent, context));
        let is_in_doubt = may_have_arrived || (intent.is_in_doubt && !drops);
        // A failed retry adds no event, and is stored only if something has changed. So a receiver that is down for
        // hours fills neither the history nor the Raft log.
        let is_news = !intent.was_tried || state != IntentState::Open;
        if is_news || intent.is_in_doubt != is_in_doubt || intent.error != error {
            self.intents.change(name, |intent| {
                (intent.state, intent.is_in_doubt, intent.error) = (state, is_in_doubt, error)
            });
        }
        self.intents.change_unsaved(name, |intent| {
            (intent.is_claimed, intent.was_tried) = (false, true)
        });
        if is_news {
            self.note(EventKind::Failed, &id.key, &id.receiver, &detail, context);
        }
        self.after_outcome(&id, context);
    }

    /// Implements `on_doubt: drop`: a notification that may have arrived counts as delivered.
    fn give_up(&mut self, name: &String, why: &str, context: Context<'_>) {
        let warning = format!("may not have arrived, and is not repeated (on_doubt: drop): {why}");
        let details = DeliveryDetails {
            receipt: None,
            warning: Some(format!("it {warning}")),
        };
        self.close(name, EventKind::Failed, &warning, details, context);
    }

    fn close(
        &mut self,
        name: &String,
        kind: EventKind,
        detail: &str,
        details: DeliveryDetails,
        context: Context<'_>,
    ) {
        let Some(intent) = self.remove_intent(name) else {
            return;
        };
        let integration = describe_integration(&intent, context);
        let id = intent.group;
        let position = intent.integration;
        let notified = LogEntry {
            at_ms: intent.created_at_ms,
            firing: intent.firing,
            resolved: intent.resolved,
        };
        self.groups.change(&id, |group| {
            let before = group.details.remove(position).unwrap_or_default();
            let details = DeliveryDetails {
                // The receipt is dropped when no alert fires any more, because a group that fires again is a new
                // incident with a new message.
                receipt: details
                    .receipt
                    .or(before.receipt)
                    .filter(|_| !notified.firing.is_empty()),
                warning: details.warning.map(|warning| cut(&warning, MAX_TEXT)),
            };
            if details != DeliveryDetails::default() {
                group.details.insert(position, details);
            }
            group.notified.insert(position, notified);
        });
        self.note(
            kind,
            &id.key,
            &id.receiver,
            &format!("{integration} {detail}"),
            context,
        );
        self.after_outcome(&id, context);
    }

    fn after_outcome(&mut self, id: &crate::notify::GroupId, context: Context<'_>) {
        let members = self.index.members.get_mut(id);
        if members.is_some_and(|members| std::mem::take(&mut members.is_overdue)) {
            self.set_timer(id, context.now_ms);
        }
        self.forget_resolved(id, context);
    }

    pub(super) fn remove_intent(&mut self, name: &String) -> Option<Intent> {
        let intent = self.intents.remove(name)?;
        if let Some(members) = self.index.members.get_mut(&intent.group) {
            members.intents.retain(|other| other != name);
        }
        Some(intent)
    }
}
