//! Notifies whoever is on call (ALR-9).
//!
//! If the receiver of an aggregation group has a schedule, the group has the integrations of all people. People on call
//! are notified as usual. People off call are notified only of the resolution of alerts that they already know of.
//! After an alert is acknowledged, the receiver of its escalation is treated like a person off call.

use std::collections::BTreeSet;
use std::ops::Range;

use super::{Context, Duties, Notifications};
use crate::notify::alert::fingerprint;
use crate::notify::group::GroupId;
use crate::notify::on_call::{Override, Overrides};

/// The timestamp that a notification log entry gets when its person goes off call. It is so old that a repeat is due as
/// soon as the person is on call again.
const OFF_CALL_MS: i64 = 0;

impl Duties {
    pub(super) fn at(overrides: &Overrides, context: Context<'_>) -> Duties {
        let on_call = &context.config.on_call;
        let mut duties = Duties {
            valid_ms: context.now_ms..i64::MAX,
            ..Duties::default()
        };
        for name in on_call.schedules.keys() {
            if let Some(shift) = on_call
                .timeline(name, overrides)
                .map(|timeline| timeline.at(context.now_ms))
            {
                duties.valid_ms.end = duties.valid_ms.end.min(shift.end_ms);
                duties.receivers.insert(name.clone(), shift.receiver.to_owned());
            }
        }
        duties
    }

    /// Returns the receiver of whoever is on call if `receiver` has a schedule, and otherwise `receiver` itself.
    pub(super) fn acting<'a>(&'a self, receiver: &'a str) -> &'a str {
        self.receivers.get(receiver).map_or(receiver, String::as_str)
    }

    /// The positions of the integrations that are notified for a receiver.
    pub(super) fn positions(&self, receiver: &str, context: Context<'_>) -> Range<u32> {
        match self.receivers.get(receiver) {
            Some(acting) => context
                .config
                .on_call
                .positions
                .get(acting)
                .cloned()
                .unwrap_or_default(),
            None => 0..context.integrations(receiver).len() as u32,
        }
    }
}

impl Notifications {
    /// Adds or replaces an override, or removes it if `value` is `None`.
    pub fn set_override(&mut self, id: String, value: Option<Override>, context: Context<'_>) {
        match value {
            Some(value) => self.overrides.put(id, value),
            None => drop(self.overrides.remove(&id)),
        }
        self.find_duties(context);
    }

    /// Returns the next time at which somebody else may be on call, in Unix milliseconds.
    pub(super) fn next_hand_over_ms(&self) -> Option<i64> {
        (!self.duties.receivers.is_empty()).then_some(self.duties.valid_ms.end)
    }

    /// Updates who is on call, if there may have been a hand-over.
    pub(super) fn follow_schedules(&mut self, context: Context<'_>) {
        if !self.duties.valid_ms.contains(&context.now_ms) {
            self.find_duties(context);
        }
    }

    /// Computes who is on call, and schedules an immediate flush of each group whose person on call has changed.
    pub(super) fn find_duties(&mut self, context: Context<'_>) {
        let before = std::mem::replace(&mut self.duties, Duties::at(&self.overrides, context));
        if before.receivers == self.duties.receivers {
            return;
        }
        let handed_over = self.groups.iter().filter(|(id, group)| {
            let Some(acting) = self.duties.receivers.get(&*id.receiver) else {
                return false;
            };
            let has_changed = match before.receivers.get(&*id.receiver) {
                Some(earlier) => earlier != acting,
                // A new leader doesn't know who was on call before. It assumes a hand-over unless the notification log
                // shows that the person on call has been notified.
                None => !self.duties.positions(&id.receiver, context).any(|position| {
                    group
                        .notified
                        .get(position)
                        .is_some_and(|entry| entry.at_ms != OFF_CALL_MS)
                }),
            };
            has_changed && group.was_flushed && group.next_flush_ms > context.now_ms
        });
        for id in handed_over.map(|(id, _)| id.clone()).collect::<Vec<_>>() {
            self.set_timer(&id, context.now_ms);
        }
    }

    pub(in crate::notify) fn is_off_call(&self, id: &GroupId, position: u32, context: Context<'_>) -> bool {
        context.has_schedule(&id.receiver)
            && !self.duties.positions(&id.receiver, context).contains(&position)
    }

    /// Returns the positions of the integrations that a flush of the group has to consider: those of the person on
    /// call, and those that may have been notified of the group's alerts earlier. If the receiver has no schedule,
    /// returns the positions of all its integrations.
    pub(super) fn positions(&self, id: &GroupId, context: Context<'_>) -> Vec<u32> {
        let mut positions: Vec<u32> = self.duties.positions(&id.receiver, context).collect();
        if context.has_schedule(&id.receiver) {
            let logged = self
                .groups
                .get(id)
                .into_iter()
                .flat_map(|group| group.notified.iter());
            let names = self
                .index
                .members
                .get(id)
                .into_iter()
                .flat_map(|members| &members.intents);
            positions.extend(
                logged
                    .filter(|(_, entry)| !entry.firing.is_empty())
                    .map(|(position, _)| position),
            );
            positions.extend(names.filter_map(|name| Some(self.intents.get(name)?.integration)));
            positions.sort_unstable();
            positions.dedup();
            positions.retain(|position| (*position as usize) < context.integrations(&id.receiver).len());
        }
        positions
    }

    /// Returns the fingerprints of the alerts that must not be newly reported to the integration at `position` of a
    /// schedule. The integration still gets those of these alerts that it has already been notified of.
    pub(super) fn kept_from(&self, id: &GroupId, position: u32, context: Context<'_>) -> BTreeSet<u64> {
        if self.is_off_call(id, position, context) {
            let alerts = self
                .index
                .members
                .get(id)
                .into_iter()
                .flat_map(|members| &members.alerts);
            return alerts.map(fingerprint).collect();
        }
        let mut handled = self.handled(id);
        if !self.is_escalation(id) {
            // An acknowledged alert still gets its first notification. But if another person got that notification
            // before a hand-over, the person who is on call now isn't paged for the alert.
            let on_call = self.duties.positions(&id.receiver, context);
            let logged = self
                .groups
                .get(id)
                .into_iter()
                .flat_map(|group| group.notified.iter());
            let earlier: Vec<_> = logged
                .filter(|(position, _)| !on_call.contains(position))
                .collect();
            handled.retain(|print| earlier.iter().any(|(_, entry)| entry.firing.contains(print)));
        }
        handled
    }

    pub(super) fn note_off_call(&mut self, id: &GroupId, position: u32) {
        let entry = self.groups.get(id).and_then(|group| group.notified.get(position));
        if let Some(mut entry) = entry.filter(|entry| entry.at_ms != OFF_CALL_MS).cloned() {
            entry.at_ms = OFF_CALL_MS;
            self.groups
                .change(id, |group| group.notified.insert(position, entry));
        }
    }
}
