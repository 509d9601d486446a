//! The alerts of rules on their way to the tenant's notifications, a slice at a time.
//!
//! The backlog is in memory only. What the rules have is stored, so a new leader compares that with what the
//! notifications know, and takes in the difference.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use quorate_alerting::notify::{Alert, Context};
use quorate_alerting::rules::{ActiveAlert, AlertState};
use quorate_series::Labels;

use super::worker::Worker;
use crate::evaluate::{News, Transition};

/// The news of one rule.
struct Batch {
    news: std::vec::IntoIter<News>,
    at_ms: i64,
    generator_url: Arc<str>,
}

#[derive(Default)]
pub(super) struct Backlog {
    batches: VecDeque<Batch>,
    len: usize,
    /// Alerts that the notifications had when the comparison began. Those that no rule has after it are resolved.
    unconfirmed: Vec<Labels>,
    is_reconciling: bool,
    is_amid_batch: bool,
    /// How many alerts of rules fire under these labels. Several rules can make the same, and so can relabelling.
    sources: HashMap<Labels, u32>,
}

impl Backlog {
    pub(super) fn len(&self) -> usize {
        self.len + self.unconfirmed.len()
    }

    /// Whether only a part of an evaluation's alerts is taken in.
    pub(super) fn is_amid_batch(&self) -> bool {
        self.is_amid_batch || self.is_reconciling
    }

    pub(super) fn push(&mut self, news: Vec<News>, at_ms: i64, generator_url: Arc<str>) {
        if !news.is_empty() {
            self.len += news.len();
            self.batches.push_back(Batch {
                news: news.into_iter(),
                at_ms,
                generator_url,
            });
        }
    }

    /// Counts a transition, and says whether an alert with these labels fires afterwards.
    fn count(&mut self, labels: &Labels, transition: Transition) -> bool {
        match (transition, self.sources.get_mut(labels)) {
            (Transition::Began, Some(sources)) => *sources += 1,
            (Transition::Began | Transition::Changed, None) => drop(self.sources.insert(labels.clone(), 1)),
            (Transition::Changed, Some(_)) => {}
            (Transition::Ended, Some(sources @ 2..)) => *sources -= 1,
            (Transition::Ended, _) => {
                self.sources.remove(labels);
                return false;
            }
        }
        true
    }
}

impl Worker {
    /// Begins to make the notifications agree with the alerts that the rules have.
    pub(super) fn reconcile(&mut self) {
        let (now_ms, tenant) = (self.now_ms(), &self.tenant);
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
            let Some(rule) = tenant
                .rules
                .get(name)
                .and_then(|group| group.rules.get(*at as usize))
            else {
                continue;
            };
            let firing = alerts.iter().filter(|alert| alert.state == AlertState::Firing);
            let news = firing.map(|alert| (Transition::Began, alert.clone())).collect();
            self.backlog.push(news, now_ms, self.link(&rule.expr));
        }
    }

    /// The link of a rule's alerts.
    pub(super) fn link(&self, expr: &str) -> Arc<str> {
        quorate_alerting::chart_link(&self.url, expr).into()
    }

    /// Takes up to `most` alerts from the backlog.
    pub(super) fn take_in(&mut self, mut most: usize) {
        while most > 0
            && let Some(mut batch) = self.backlog.batches.pop_front()
        {
            for (transition, alert) in batch.news.by_ref().take(most) {
                self.take_one(transition, alert, batch.at_ms, &batch.generator_url);
                self.backlog.len -= 1;
                most -= 1;
            }
            self.backlog.is_amid_batch = batch.news.len() > 0;
            if self.backlog.is_amid_batch {
                self.backlog.batches.push_front(batch);
            }
        }
        while most > 0
            && let Some(labels) = self.backlog.unconfirmed.pop()
        {
            most -= 1;
            let known = self.tenant.notifications.alerts.get(&labels);
            if let Some(known) =
                known.filter(|known| known.ends_at_ms == 0 && !self.backlog.sources.contains_key(&labels))
            {
                let ended = Alert {
                    ends_at_ms: self.now_ms(),
                    ..Alert::clone(known)
                };
                self.with_notifications(|notifications, context| notifications.put(ended, context));
            }
        }
        self.backlog.is_reconciling &= self.backlog.len() > 0;
    }

    fn take_one(&mut self, transition: Transition, alert: ActiveAlert, at_ms: i64, generator_url: &Arc<str>) {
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
        if fires && (is_known || transition == Transition::Ended) {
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
            // The events behind it would push this one out of the history.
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
