//! Acknowledges alerts, and withdraws the notifications that an acknowledgement has made needless (ALR-7).

use std::collections::BTreeSet;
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

    /// Acknowledges [firing](Notifications::firing) alerts, and returns how many have changed. The same name and comment
    /// again change nothing, so that a request can be retried.
    pub fn acknowledge(&mut self, alerts: &[Labels], by: &str, comment: &str, context: Context<'_>) -> usize {
        let acknowledgement = Arc::new(Acknowledgement {
            by: by.to_owned(),
            at_ms: context.now_ms,
            comment: comment.to_owned(),
        });
        let is_new = |labels: &&Labels| {
            self.acknowledgement(labels)
                .is_none_or(|known| known.by != by || known.comment != comment)
        };
        let changed: Vec<&Labels> = alerts.iter().filter(is_new).collect();
        for labels in &changed {
            self.change_episode(labels, |episode| {
                episode.acknowledgement = Some(acknowledgement.clone());
                for (_, wait) in &mut episode.waits {
                    *wait = wait.paused(context.now_ms);
                }
            });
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
            self.change_episode(labels, |episode| {
                episode.acknowledgement = None;
                episode.reopened_at_ms = context.now_ms;
            });
            self.check_waits(labels, context);
        }
        self.note_all(EventKind::Unacknowledged, &changed, &format!("by {by}"), context);
        changed.len()
    }

    fn note_all(&mut self, kind: EventKind, alerts: &[&Labels], detail: &str, context: Context<'_>) {
        for labels in alerts
            .iter()
            .skip(alerts.len().saturating_sub(context.max_events))
        {
            self.note(kind, &show_labels(labels), "", detail, context);
        }
    }

    /// Who handles an alert.
    pub fn acknowledgement(&self, labels: &Labels) -> Option<&Arc<Acknowledgement>> {
        self.episodes.get(labels)?.acknowledgement.as_ref()
    }

    pub(super) fn change_episode(&mut self, labels: &Labels, change: impl FnOnce(&mut Episode)) {
        let mut episode = self.episodes.get(labels).cloned().unwrap_or_default();
        change(&mut episode);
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

    /// An alert that fires again is neither acknowledged nor escalated.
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
            // Its receivers may not have heard that it was resolved in between.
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

    /// The fingerprints of a group's alerts that its receiver needn't attend to.
    pub(super) fn handled(&self, id: &GroupId) -> BTreeSet<u64> {
        let members = self.index.members.get(id).filter(|_| !self.episodes.is_empty());
        let alerts = members.into_iter().flat_map(|members| &members.alerts);
        let handled = alerts.filter(|labels| self.needs_attention_since_ms(labels, id).is_none());
        handled.map(fingerprint).collect()
    }

    /// Whether a notification must not be sent any more: it only repeats acknowledged alerts, or it escalates one.
    pub fn is_needless(&self, name: &String) -> bool {
        let intent = self.intents.get(name);
        // Finding the handled alerts takes a look at the whole group.
        let intent =
            intent.filter(|intent| intent.reason == Reason::Repeat || self.is_escalation(&intent.group));
        intent.is_some_and(|intent| self.is_needless_for(intent, &self.handled(&intent.group)))
    }

    fn is_needless_for(&self, intent: &Intent, handled: &BTreeSet<u64>) -> bool {
        let group = self.groups.get(&intent.group);
        let notified = group.and_then(|group| group.notified.get(intent.integration));
        let is_news = |print| notified.is_none_or(|notified| !notified.firing.contains(print));
        (intent.reason == Reason::Repeat && intent.firing.is_subset(handled))
            || (self.is_escalation(&intent.group) && intent.firing.intersection(handled).any(is_news))
    }

    /// Withdraws a needless notification, unless an attempt is under way. The next flush of its group decides anew.
    pub(super) fn withdraw(&mut self, name: &String, handled: &BTreeSet<u64>) {
        let intent = self.intents.get(name);
        let Some(intent) =
            intent.filter(|intent| !intent.is_claimed && self.is_needless_for(intent, handled))
        else {
            return;
        };
        let mut state = IntentState::Failed;
        if intent.is_in_doubt {
            state = IntentState::Unknown;
            // A receiver that may have heard of an alert has to hear of its end.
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
}
