//! Acknowledges alerts, and withdraws the notifications that an acknowledgement has made unnecessary (ALR-7).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_series::Labels;

use super::{Context, Notifications};
use crate::notify::alert::{Alert, fingerprint, show_labels};
use crate::notify::episode::{Acknowledgement, Episode, Escalated};
use crate::notify::event::EventKind;
use crate::notify::group::GroupId;
use crate::notify::intent::{Intent, IntentState};
use crate::notify::notification::Reason;

impl Notifications {
    /// The labels of the firing alerts that `is_wanted` selects.
    pub fn firing(&self, is_wanted: impl Fn(&Alert) -> bool, now_ms: i64) -> Vec<Labels> {
        let alerts = self.alerts.iter();
        let wanted = alerts.filter(|(_, alert)| !alert.is_resolved(now_ms) && is_wanted(alert));
        wanted.map(|(labels, _)| labels.clone()).collect()
    }

    /// Acknowledges [firing](Notifications::firing) alerts, and returns the number of alerts whose acknowledgement has
    /// changed. If `duration_ms` is `None`, the shortest `acknowledgement_timeout` of each alert's routes applies.
    /// Acknowledging an alert again with the same name and comment changes nothing unless the expiry differs, so that a
    /// request can be retried.
    pub fn acknowledge(
        &mut self,
        alerts: &[Labels],
        by: &str,
        comment: &str,
        duration_ms: Option<i64>,
        context: Context<'_>,
    ) -> usize {
        let routes = &context.config.routes;
        let has_timeouts = routes.iter().any(|route| route.acknowledgement_timeout_ms > 0);
        let timeout_ms = |labels: &Labels| {
            let own = has_timeouts.then(|| routes.of(labels))?.into_iter();
            let timeouts = own.filter_map(|at| Some(routes.get(at)?.acknowledgement_timeout_ms));
            timeouts.filter(|timeout_ms| *timeout_ms > 0).min()
        };
        // Alerts with the same expiry share one `Acknowledgement`.
        let mut shared = BTreeMap::new();
        let mut changed = Vec::new();
        for labels in alerts {
            let lasts_ms = duration_ms.or_else(|| timeout_ms(labels));
            let expires_at_ms = lasts_ms.map(|lasts_ms| context.now_ms.saturating_add(lasts_ms));
            let is_known = self.acknowledgement(labels).is_some_and(|known| {
                known.by == by && known.comment == comment && known.expires_at_ms == expires_at_ms
            });
            if is_known {
                continue;
            }
            let acknowledgement = shared.entry(expires_at_ms).or_insert_with(|| {
                Arc::new(Acknowledgement {
                    by: by.to_owned(),
                    at_ms: context.now_ms,
                    comment: comment.to_owned(),
                    expires_at_ms,
                })
            });
            self.change_episode(labels, |episode| {
                episode.acknowledgement = Some(Arc::clone(acknowledgement));
                for (_, wait) in &mut episode.waits {
                    *wait = wait.paused(context.now_ms);
                }
            });
            changed.push(labels);
        }
        let detail = match comment {
            "" => format!("by {by}"),
            _ => format!("by {by}: {comment}"),
        };
        self.note_all(EventKind::Acknowledged, &changed, &detail, context);
        changed.len()
    }

    /// Ends the acknowledgements of [firing](Notifications::firing) alerts, and returns how many had one.
    pub fn unacknowledge(&mut self, alerts: &[Labels], by: &str, context: Context<'_>) -> usize {
        let acknowledged = alerts
            .iter()
            .filter(|labels| self.acknowledgement(labels).is_some());
        let changed: Vec<&Labels> = acknowledged.collect();
        for labels in &changed {
            self.reopen(labels, context);
        }
        self.note_all(EventKind::Unacknowledged, &changed, &format!("by {by}"), context);
        changed.len()
    }

    fn reopen(&mut self, labels: &Labels, context: Context<'_>) {
        self.change_episode(labels, |episode| {
            episode.acknowledgement = None;
            episode.reopened_at_ms = context.now_ms;
        });
        self.check_waits(labels, context);
    }

    /// Ends up to `max` acknowledgements that have expired. If their alerts still fire, the receivers are notified
    /// again at once.
    pub(super) fn expire_acknowledgements(&mut self, max: usize, context: Context<'_>) {
        let due = self
            .index
            .expiries
            .iter()
            .take_while(|(at_ms, _)| *at_ms <= context.now_ms);
        let due: Vec<Labels> = due.take(max).map(|(_, labels)| labels.clone()).collect();
        for labels in &due {
            self.reopen(labels, context);
        }
        let fires = |labels: &&Labels| {
            self.alerts
                .get(labels)
                .is_some_and(|alert| !alert.is_resolved(context.now_ms))
        };
        let firing: Vec<&Labels> = due.iter().filter(fires).collect();
        for labels in &firing {
            self.flush_soon(labels, context);
        }
        self.note_all(
            EventKind::Unacknowledged,
            &firing,
            "the acknowledgement has expired",
            context,
        );
    }

    fn note_all(&mut self, kind: EventKind, alerts: &[&Labels], detail: &str, context: Context<'_>) {
        for labels in alerts
            .iter()
            .skip(alerts.len().saturating_sub(context.max_events))
        {
            self.note(kind, &show_labels(labels), "", detail, context);
        }
    }

    /// Returns the acknowledgement of an alert, if it has one.
    pub fn acknowledgement(&self, labels: &Labels) -> Option<&Arc<Acknowledgement>> {
        self.episodes.get(labels)?.acknowledgement.as_ref()
    }

    pub(super) fn change_episode(&mut self, labels: &Labels, change: impl FnOnce(&mut Episode)) {
        let mut episode = self.episodes.get(labels).cloned().unwrap_or_default();
        let expired_at_ms = episode.expires_at_ms();
        change(&mut episode);
        if expired_at_ms != episode.expires_at_ms() {
            let expiries = &mut self.index.expiries;
            if let Some(at_ms) = expired_at_ms {
                expiries.remove(&(at_ms, labels.clone()));
            }
            expiries.extend(episode.expires_at_ms().map(|at_ms| (at_ms, labels.clone())));
        }
        self.index.bytes -= self.episode_bytes(labels);
        if episode == Episode::default() {
            self.episodes.remove(labels);
        } else {
            self.episodes.put(labels.clone(), episode);
        }
        self.index.bytes += self.episode_bytes(labels);
    }

    pub(super) fn episode_bytes(&self, labels: &Labels) -> usize {
        let episode = self.episodes.get(labels);
        episode.map_or(0, |episode| labels.as_bytes().len() + episode.bytes())
    }

    /// Starts a new episode for an alert that fires again. In the new episode, the alert is neither acknowledged nor
    /// escalated.
    pub(super) fn begin_episode(&mut self, labels: &Labels, now_ms: i64) {
        let Some(last) = self.episodes.get(labels) else {
            return;
        };
        let held = last
            .escalated
            .iter()
            .filter(|step| self.is_member(&step.group, labels));
        let next = Episode {
            acknowledgement: None,
            // If the last episode was acknowledged, the notification is repeated. The receivers may never have learnt
            // that the alert resolved, and would then assume that somebody is still handling it.
            reopened_at_ms: last
                .acknowledgement
                .as_ref()
                .map_or(last.reopened_at_ms, |_| now_ms),
            waits: Vec::new(),
            escalated: held
                .map(|step| Escalated {
                    at_ms: None,
                    ..step.clone()
                })
                .collect(),
        };
        self.change_episode(labels, |episode| *episode = next);
    }

    /// See [`Episode::needs_attention_since_ms`].
    pub(super) fn needs_attention_since_ms(&self, labels: &Labels, id: &GroupId) -> Option<i64> {
        let episode = self.episodes.get(labels);
        episode.map_or(Some(0), |episode| episode.needs_attention_since_ms(id))
    }

    /// Returns the fingerprints of a group's alerts that need no attention from its receiver, such as acknowledged
    /// alerts.
    pub(super) fn handled(&self, id: &GroupId) -> BTreeSet<u64> {
        let members = self.index.members.get(id).filter(|_| !self.episodes.is_empty());
        let alerts = members.into_iter().flat_map(|members| &members.alerts);
        let handled = alerts.filter(|labels| self.needs_attention_since_ms(labels, id).is_none());
        handled.map(fingerprint).collect()
    }

    /// Whether a pending notification must no longer be sent. That is the case if it:
    ///
    /// - only repeats acknowledged alerts,
    /// - escalates an acknowledged alert,
    /// - would page somebody who is no longer on call, or
    /// - would page the next person on call for an alert that was acknowledged before the hand-over.
    pub fn is_needless(&self, name: &String, context: Context<'_>) -> bool {
        // Filter first, because finding the handled alerts scans the whole group.
        let intent = self
            .intents
            .get(name)
            .filter(|intent| intent.reason == Reason::Repeat || self.keeps_news_back(&intent.group, context));
        intent.is_some_and(|intent| self.is_needless_for(intent, &self.handled_for(intent, context), context))
    }

    fn keeps_news_back(&self, id: &GroupId, context: Context<'_>) -> bool {
        self.is_escalation(id) || context.has_schedule(&id.receiver)
    }

    /// Returns the alerts that need no attention from the recipient of a notification.
    pub(super) fn handled_for(&self, intent: &Intent, context: Context<'_>) -> BTreeSet<u64> {
        let id = &intent.group;
        let position = intent.integration;
        let is_plain_repeat = intent.reason == Reason::Repeat && !self.is_off_call(id, position, context);
        if context.has_schedule(&id.receiver) && !is_plain_repeat {
            return self.kept_from(id, position, context);
        }
        self.handled(id)
    }

    fn is_needless_for(&self, intent: &Intent, handled: &BTreeSet<u64>, context: Context<'_>) -> bool {
        let group = self.groups.get(&intent.group);
        let notified = group.and_then(|group| group.notified.get(intent.integration));
        let is_news = |print| notified.is_none_or(|notified| !notified.firing.contains(print));
        (intent.reason == Reason::Repeat && intent.firing.is_subset(handled))
            || (self.keeps_news_back(&intent.group, context)
                && intent.firing.intersection(handled).any(is_news))
    }

    /// Withdraws a notification that is no longer needed, unless an attempt is under way. The next flush of its group
    /// decides what to send.
    pub(super) fn withdraw(&mut self, name: &String, handled: &BTreeSet<u64>, context: Context<'_>) {
        let intent = self.intents.get(name);
        let Some(intent) =
            intent.filter(|intent| !intent.is_claimed && self.is_needless_for(intent, handled, context))
        else {
            return;
        };
        if intent.is_in_doubt && self.is_off_call(&intent.group, intent.integration, context) {
            return self.log_in_doubt(name);
        }
        let mut state = IntentState::Failed;
        if intent.is_in_doubt {
            state = IntentState::Unknown;
            // The notification may have arrived. Mark its alerts as in doubt, so that the receiver is notified when
            // they resolve.
            let id = intent.group.clone();
            let members = self.index.members.get(&id).into_iter();
            let alerts = members.flat_map(|members| &members.alerts);
            let named = alerts.filter(|labels| intent.firing.contains(&fingerprint(labels)));
            for labels in named.cloned().collect::<Vec<_>>() {
                self.change_episode(&labels, |episode| {
                    for step in &mut episode.escalated {
                        step.is_in_doubt |= step.group == id;
                    }
                });
            }
        }
        self.intents.change(name, |intent| intent.state = state);
    }

    /// Removes an intent and adds its firing alerts to the notification log. A person who may have been notified of
    /// these alerts before a hand-over is then notified when they resolve.
    fn log_in_doubt(&mut self, name: &String) {
        let Some(intent) = self.remove_intent(name) else {
            return;
        };
        self.groups.change(&intent.group, |group| {
            let mut entry = group.notified.remove(intent.integration).unwrap_or_default();
            entry.firing.extend(intent.firing);
            group.notified.insert(intent.integration, entry);
        });
    }
}
