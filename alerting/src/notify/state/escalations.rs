//! Escalates alerts that nobody acknowledges (ALR-8).
//!
//! Each step of an escalation is a route of its own. When the step is due, the alert joins that route's group, which
//! notifies, retries, repeats and resolves like any other. How long each alert has waited for an acknowledgement (its
//! `Wait`) is stored, and the timers are derived from that.

use std::sync::Arc;

use quorate_promql::parse::format_duration;
use quorate_series::Labels;

use super::flush::muted_by;
use super::grouping::{Target, escalation_targets, targets};
use super::{Context, Notifications};
use crate::notify::alert::{Alert, show_labels};
use crate::notify::episode::{Escalated, NextEscalation, Wait};
use crate::notify::event::EventKind;
use crate::notify::group::GroupId;

/// A step of the escalation of a group's alerts.
struct Step {
    /// The index of the route that has the step.
    route: usize,
    after_ms: i64,
    group: GroupId,
}

/// Returns the escalation steps of these routes, except for routes that a time interval mutes.
fn open_steps(routes: &[usize], group_labels: &Labels, context: Context<'_>) -> Vec<Step> {
    let all = &context.config.routes;
    let routes = routes.iter().filter_map(|at| Some((*at, all.get(*at)?)));
    let open =
        routes.filter(|(_, route)| !route.escalations.is_empty() && muted_by(route, context).is_none());
    let steps = open.flat_map(|(at, route)| {
        route.escalations.iter().filter_map(move |step| {
            Some(Step {
                route: at,
                after_ms: step.after_ms,
                group: GroupId::new(all.get(step.route)?, group_labels),
            })
        })
    });
    steps.collect()
}

impl Notifications {
    pub(super) fn is_escalation(&self, id: &GroupId) -> bool {
        self.index
            .members
            .get(id)
            .is_some_and(|members| members.is_escalation)
    }

    fn has_escalations(&self, id: &GroupId, context: Context<'_>) -> bool {
        let numbers = self
            .index
            .members
            .get(id)
            .into_iter()
            .flat_map(|members| &members.routes);
        let mut routes = numbers.filter_map(|at| context.config.routes.get(*at));
        routes.any(|route| !route.escalations.is_empty())
    }

    /// Sets when [`Notifications::escalate`] next runs for a group.
    pub(super) fn set_escalation_timer(&mut self, id: &GroupId, at_ms: Option<i64>) {
        let Some(members) = self.index.members.get_mut(id) else {
            return;
        };
        if let Some(before_ms) = std::mem::replace(&mut members.escalates_at_ms, at_ms) {
            self.index.escalations.remove(&(before_ms, id.clone()));
        }
        self.index
            .escalations
            .extend(at_ms.map(|at_ms| (at_ms, id.clone())));
    }

    /// Schedules an immediate check of how long an alert has waited for an acknowledgement in each of its groups.
    pub(super) fn check_waits(&mut self, labels: &Labels, context: Context<'_>) {
        for target in targets(labels, context) {
            self.set_escalation_timer(&target.id, Some(context.now_ms));
        }
    }

    /// Drops the state of escalations that the configuration no longer has, and sets the escalation timers. Runs after
    /// the groups were rebuilt. An alert that has moved to other groups carries over its longest wait from the groups
    /// that it left.
    pub(super) fn resume_escalations(&mut self, context: Context<'_>) {
        let episodes: Vec<_> = self
            .episodes
            .iter()
            .map(|(labels, episode)| (labels.clone(), episode.clone()))
            .collect();
        for (labels, mut kept) in episodes {
            kept.escalated.retain(|step| self.is_member(&step.group, &labels));
            let left = kept.waits.iter().filter(|(id, _)| !self.is_member(id, &labels));
            let longest = left
                .map(|(_, wait)| *wait)
                .max_by_key(|wait| wait.total_ms(context.now_ms));
            if let Some(longest) = longest {
                for target in targets(&labels, context) {
                    kept.set_wait(&target.id, kept.wait(&target.id).unwrap_or(longest));
                }
            }
            kept.waits
                .retain(|(id, _)| self.is_member(id, &labels) && self.has_escalations(id, context));
            for (id, _) in &kept.waits {
                self.set_escalation_timer(id, Some(context.now_ms));
            }
            self.change_episode(&labels, |episode| *episode = kept);
        }
    }

    /// Updates how long each of a group's alerts has waited for an acknowledgement, and takes the escalation steps that
    /// are due. An alert's wait starts only at a flush (`is_flush`), because that is when the group's own receiver is
    /// notified of the alert.
    pub(super) fn escalate(&mut self, id: &GroupId, is_flush: bool, context: Context<'_>) {
        let known = self.index.members.get(id).zip(self.groups.get(id));
        let Some((members, group)) = known.filter(|_| self.has_escalations(id, context)) else {
            return self.set_escalation_timer(id, None);
        };
        let now_ms = context.now_ms;
        let has_twins = members.routes.len() > 1;
        let steps = open_steps(&members.routes, &group.labels, context);
        let alerts = members.alerts.iter().filter_map(|labels| self.alerts.get(labels));
        let alerts: Vec<Arc<Alert>> = alerts
            .filter(|alert| !alert.is_resolved(now_ms))
            .cloned()
            .collect();
        let mut next_ms: Option<i64> = None;
        for alert in alerts {
            let labels = &alert.labels;
            let own = has_twins.then(|| {
                targets(labels, context)
                    .into_iter()
                    .find(|target| target.id == *id)
            });
            let is_own = |step: &&Step| {
                own.iter()
                    .flatten()
                    .all(|target| target.routes.contains(&step.route))
            };
            let counts = steps.iter().any(|step| is_own(&step))
                && self.acknowledgement(labels).is_none()
                && self.why_muted(&alert, context).is_none();
            let known = self.episodes.get(labels).and_then(|episode| episode.wait(id));
            let wait = match known {
                Some(wait) if counts => wait.resumed(now_ms),
                Some(wait) => wait.paused(now_ms),
                None if counts && is_flush => Wait::default().resumed(now_ms),
                None => continue,
            };
            if known != Some(wait) {
                self.change_episode(labels, |episode| episode.set_wait(id, wait));
            }
            for step in steps.iter().filter(is_own).filter(|_| counts) {
                match wait.reaches_ms(step.after_ms, now_ms) {
                    _ if self.has_taken(labels, step) => {}
                    at_ms if at_ms <= now_ms && self.awaits_rule(&alert) => {
                        self.takeover.postponed.insert(id.clone());
                    }
                    at_ms if at_ms <= now_ms => self.take_step(&alert, step, context),
                    at_ms => next_ms = Some(next_ms.map_or(at_ms, |next_ms| next_ms.min(at_ms))),
                }
            }
        }
        self.set_escalation_timer(id, next_ms);
    }

    fn has_taken(&self, labels: &Labels, step: &Step) -> bool {
        let episode = self.episodes.get(labels);
        episode.is_some_and(|episode| episode.escalated_at_ms(&step.group).is_some())
    }

    fn take_step(
        &mut self,
        alert: &Alert,
        Step {
            after_ms, group: id, ..
        }: &Step,
        context: Context<'_>,
    ) {
        let mut all = escalation_targets(&targets(&alert.labels, context), context).into_iter();
        let Some(target) = all.find(|target| target.id == *id) else {
            return;
        };
        self.change_episode(&alert.labels, |episode| {
            let is_in_doubt = episode.escalated_to(id).is_some_and(|step| step.is_in_doubt);
            episode.escalated.retain(|step| step.group != *id);
            episode.escalated.push(Escalated {
                group: id.clone(),
                at_ms: Some(context.now_ms),
                is_in_doubt,
            });
        });
        self.join(alert, target, context);
        // Flush the group now, because the alert has already waited for the escalation and shouldn't wait for
        // `group_interval` too. The call of `change` does nothing but mark the group as changed, so that the new timer
        // is stored.
        self.set_timer(id, context.now_ms);
        self.groups.change(id, |_| ());
        let detail = format!("not acknowledged for {}", format_duration(*after_ms));
        self.note(
            EventKind::Escalated,
            &show_labels(&alert.labels),
            &id.receiver,
            &detail,
            context,
        );
    }

    /// Returns the next escalation step for an alert that is neither acknowledged, silenced nor inhibited.
    pub(super) fn next_escalation(
        &self,
        labels: &Labels,
        targets: &[Target],
        context: Context<'_>,
    ) -> Option<NextEscalation> {
        let steps = targets.iter().flat_map(|target| {
            let steps = open_steps(&target.routes, &target.labels, context).into_iter();
            steps.map(move |step| (&target.id, step))
        });
        let ahead = steps.filter(|(_, step)| !self.has_taken(labels, step));
        let times = ahead.filter_map(|(id, step)| {
            let wait = self.episodes.get(labels).and_then(|episode| episode.wait(id));
            let flush_ms = self.groups.get(id)?.next_flush_ms.max(context.now_ms);
            Some(NextEscalation {
                at_ms: wait.unwrap_or_default().reaches_ms(step.after_ms, flush_ms),
                receiver: step.group.receiver.to_string(),
            })
        });
        times.min()
    }
}
