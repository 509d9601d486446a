//! Flushes groups. A flush decides which notification each integration of the group's receiver gets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{Context, Notifications};
use crate::notify::alert::{Alert, show_labels};
use crate::notify::event::EventKind;
use crate::notify::group::{GroupId, LogEntry};
use crate::notify::intent::{Intent, IntentState};
use crate::notify::notification::Reason;
use crate::notify::route::Route;
use crate::text::cut;

/// How long a notification may wait for its first attempt before a flush replaces it. While the tenant is near its
/// limits, this is also how long a resolved alert is kept for a failing receiver.
const MAX_PENDING_MS: i64 = 15 * 60_000;
/// The maximum length, in characters, of the inhibiting alert's name and labels in the reason that a group stores for
/// each inhibited alert.
const MAX_SOURCE: usize = 200;
const INHIBITED: &str = "inhibited by ";

/// The alerts of a group that are not muted.
struct Unmuted {
    alerts: Arc<[Arc<Alert>]>,
    firing: BTreeSet<u64>,
    resolved: BTreeSet<u64>,
}

/// Returns why a route is muted now and by which time intervals, or `None` if it isn't muted.
pub(super) fn muted_by<'a>(route: &'a Route, context: Context<'_>) -> Option<(String, Vec<&'a String>)> {
    let is_in = |name: &&String| {
        let mut intervals = context.config.intervals.get(*name).into_iter().flatten();
        intervals.any(|interval| interval.contains(context.now_ms))
    };
    let muting: Vec<&String> = route.mute_time_intervals.iter().filter(is_in).collect();
    if let Some(name) = muting.first() {
        return Some((format!("muted by the time interval {name}"), muting));
    }
    let active = &route.active_time_intervals;
    let is_outside = !active.is_empty() && !active.iter().any(|name| is_in(&name));
    is_outside.then(|| {
        (
            "outside of the route's active time intervals".to_owned(),
            active.iter().collect(),
        )
    })
}

pub(super) fn inhibited_by(source: &quorate_series::Labels) -> String {
    format!("{INHIBITED}{}", cut(&show_labels(source), MAX_SOURCE))
}

/// Assumes that `last`, whose outcome is unknown, was delivered, and returns why another notification would then be
/// due. One is due if an alert that `last` reported as resolved fires again. With `send_resolved`, one is also due if
/// any alert of `last` is resolved now.
fn reason_in_doubt(last: &Intent, unmuted: &Unmuted, send_resolved: bool) -> Option<Reason> {
    let is_named = |print| last.firing.contains(print) || last.resolved.contains(print);
    if !last.resolved.is_disjoint(&unmuted.firing) {
        Some(Reason::NewAlerts)
    } else if !send_resolved || !unmuted.resolved.iter().any(is_named) {
        None
    } else if unmuted.firing.is_empty() {
        Some(Reason::AllResolved)
    } else {
        Some(Reason::SomeResolved)
    }
}

impl Notifications {
    /// Returns when the next flush, escalation, hand-over or expiry of an acknowledgement is due, in Unix milliseconds.
    pub fn next_flush_ms(&self) -> Option<i64> {
        let expiry_ms = self.index.expiries.first().map(|(at_ms, _)| *at_ms);
        [self.next_group_ms(), self.next_hand_over_ms(), expiry_ms]
            .into_iter()
            .flatten()
            .min()
    }

    fn next_group_ms(&self) -> Option<i64> {
        let timers = [&self.index.due, &self.index.escalations].into_iter();
        timers.filter_map(|timers| Some(timers.first()?.0)).min()
    }

    /// Flushes every group that is due. `new_id` makes ids of notifications.
    pub fn flush(&mut self, context: Context<'_>, new_id: &mut dyn FnMut() -> String) {
        self.flush_some(usize::MAX, context, new_id);
    }

    /// Flushes and escalates the groups that are due, oldest first. Stops as soon as the processed groups have at least
    /// `max` alerts in total.
    pub fn flush_some(&mut self, max: usize, context: Context<'_>, new_id: &mut dyn FnMut() -> String) {
        self.follow_schedules(context);
        self.expire_acknowledgements(max, context);
        self.route_waiting(max, context);
        let mut done = 0;
        while done < max
            && let Some(at_ms) = self.next_group_ms().filter(|at_ms| *at_ms <= context.now_ms)
        {
            let escalation = self
                .index
                .escalations
                .first()
                .filter(|(due_ms, _)| *due_ms == at_ms);
            let is_flush = escalation.is_none();
            let Some((_, id)) = escalation.or(self.index.due.first()).cloned() else {
                return;
            };
            done += self
                .index
                .members
                .get(&id)
                .map_or(1, |members| members.alerts.len());
            if is_flush {
                self.flush_group(&id, context, new_id);
            }
            self.escalate(&id, is_flush, context);
        }
        // The flushes may have removed resolved alerts, which makes room for alerts that wait to be routed.
        self.route_waiting(max, context);
    }

    /// Returns the route whose timing settings a group uses. That is the first of the group's routes that isn't muted,
    /// or the first route if all are muted.
    pub(super) fn route_of<'a>(&self, id: &GroupId, context: Context<'a>) -> Option<(usize, &'a Route)> {
        let routes = self.index.members.get(id)?.routes.iter();
        let routes = routes.filter_map(|at| Some((*at, context.config.routes.get(*at)?)));
        routes.min_by_key(|(_, route)| muted_by(route, context).is_some())
    }

    fn flush_group(&mut self, id: &GroupId, context: Context<'_>, new_id: &mut dyn FnMut() -> String) {
        let now_ms = context.now_ms;
        if !self.index.unrouted.is_empty() || self.index.bytes > self.limits.max_bytes / 2 {
            // The tenant is near its limits. So alerts that resolved at least `MAX_PENDING_MS` ago are dropped, even if
            // a receiver hasn't yet accepted the notification that reports them as resolved.
            let named = self
                .groups
                .get(id)
                .map(|group| group.leaving.clone())
                .unwrap_or_default();
            self.leave(id, context, |alert| {
                alert.is_resolved(now_ms - MAX_PENDING_MS) && named.contains(&alert.fingerprint())
            });
        }
        let (Some((_, route)), Some(members)) = (self.route_of(id, context), self.index.members.get(id))
        else {
            return self.remove_group(id);
        };
        let alerts = members
            .alerts
            .iter()
            .filter_map(|labels| self.alerts.get(labels).cloned());
        let alerts: Vec<Arc<Alert>> = alerts.collect();
        let resolved = alerts
            .iter()
            .filter(|alert| alert.is_resolved(now_ms) && !self.awaits_post(alert, context));
        let mut leaving: BTreeSet<u64> = resolved.map(|alert| alert.fingerprint()).collect();
        let (unmuted, quiet) = self.partition_muted(id, alerts, context);
        let repeat_until_ms = self.repeat_until_ms(id, route, &unmuted, now_ms);
        let handled = self.is_escalation(id).then(|| self.handled(id));
        let mut is_overdue = false;
        for position in self.positions(id, context) {
            let of_schedule = context
                .has_schedule(&id.receiver)
                .then(|| self.kept_from(id, position, context));
            let reduced = of_schedule
                .as_ref()
                .or(handled.as_ref())
                .map(|handled| self.without_handled(id, position, &unmuted, handled, context));
            let mut repeat_until_ms = repeat_until_ms;
            if self.is_off_call(id, position, context) {
                self.note_off_call(id, position);
                repeat_until_ms = i64::MIN;
            }
            let unmuted = reduced.as_ref().unwrap_or(&unmuted);
            is_overdue |= !self.decide(id, position, repeat_until_ms, unmuted, context, new_id);
        }
        if is_overdue {
            // A busy integration was skipped, so the resolved alerts stay in the group until a later flush has notified
            // it.
            leaving.clear();
        }
        self.set_timer(id, now_ms.saturating_add(route.group_interval_ms.max(1)));
        let is_same = self
            .groups
            .get(id)
            .is_some_and(|group| group.was_flushed && group.leaving == leaving && group.quiet == quiet);
        if let Some(members) = self.index.members.get_mut(id) {
            members.is_overdue = is_overdue;
            members.is_timer_unsaved = is_same;
        }
        if !is_same {
            self.groups.change(id, |group| {
                group.was_flushed = true;
                group.leaving = leaving;
                group.quiet = quiet;
            });
        }
        self.forget_resolved(id, context);
    }

    /// Returns the cut-off for repeats: a notification that was decided at or before this time is repeated.
    /// Acknowledged alerts cause no repeat. If an alert was escalated, or its acknowledgement ended, after the last
    /// notification, that notification is repeated at once.
    fn repeat_until_ms(&self, id: &GroupId, route: &Route, unmuted: &Unmuted, now_ms: i64) -> i64 {
        let firing = unmuted.alerts.iter().filter(|alert| !alert.is_resolved(now_ms));
        let since = firing.filter_map(|alert| self.needs_attention_since_ms(&alert.labels, id));
        since.max().map_or(i64::MIN, |since_ms| {
            now_ms
                .saturating_sub(route.repeat_interval_ms)
                .max(since_ms.saturating_sub(1))
        })
    }

    /// Selects the alerts to send to one integration of an escalation or a schedule (ALR-7). An alert in `handled` is
    /// included only if the integration has certainly been notified of it. A resolved alert is included only if the
    /// integration may have been notified of it.
    fn without_handled(
        &mut self,
        id: &GroupId,
        position: u32,
        unmuted: &Unmuted,
        handled: &BTreeSet<u64>,
        context: Context<'_>,
    ) -> Unmuted {
        if let Some((name, _)) = self.last_intent(id, position) {
            self.withdraw(&name, handled, context);
        }
        let notified = self.groups.get(id).and_then(|group| group.notified.get(position));
        let doubted = self
            .last_intent(id, position)
            .filter(|(_, last)| last.is_in_doubt);
        let was_named = |print: &&u64| {
            let notified = notified.iter().flat_map(|entry| [&entry.firing, &entry.resolved]);
            let doubted = doubted
                .iter()
                .flat_map(|(_, last)| [&last.firing, &last.resolved]);
            notified.chain(doubted).any(|prints| prints.contains(*print))
        };
        let is_sent = |print: &&u64| {
            !handled.contains(*print) || notified.is_some_and(|notified| notified.firing.contains(*print))
        };
        let firing: BTreeSet<u64> = unmuted.firing.iter().filter(is_sent).copied().collect();
        let withdrawn = unmuted.alerts.iter().filter(|alert| {
            let step = self
                .episodes
                .get(&alert.labels)
                .and_then(|episode| episode.escalated_to(id));
            step.is_some_and(|step| step.is_in_doubt)
        });
        let withdrawn: BTreeSet<u64> = withdrawn.map(|alert| alert.fingerprint()).collect();
        let resolved = unmuted
            .resolved
            .iter()
            .filter(|print| was_named(print) || withdrawn.contains(*print));
        let resolved: BTreeSet<u64> = resolved.copied().collect();
        let alerts = unmuted.alerts.iter().filter(|alert| {
            let print = alert.fingerprint();
            firing.contains(&print) || resolved.contains(&print)
        });
        Unmuted {
            alerts: alerts.cloned().collect(),
            firing,
            resolved,
        }
    }

    /// Returns the undelivered notification of a group to one integration, with its id.
    fn last_intent(&self, id: &GroupId, position: u32) -> Option<(String, &Intent)> {
        self.index.members.get(id)?.intents.iter().find_map(|name| {
            let intent = self
                .intents
                .get(name)
                .filter(|intent| intent.integration == position)?;
            Some((name.clone(), intent))
        })
    }

    /// Splits the alerts of a group into unmuted and muted alerts. Each muted alert is returned with the reason why it
    /// is muted.
    fn partition_muted(
        &mut self,
        id: &GroupId,
        mut alerts: Vec<Arc<Alert>>,
        context: Context<'_>,
    ) -> (Unmuted, BTreeMap<u64, String>) {
        let routes = self
            .index
            .members
            .get(id)
            .into_iter()
            .flat_map(|members| &members.routes);
        let routes =
            routes.filter_map(|at| Some((*at, muted_by(context.config.routes.get(*at)?, context)?.0)));
        let muted: BTreeMap<usize, String> = routes.collect();
        let has_twins = self
            .index
            .members
            .get(id)
            .is_some_and(|members| members.routes.len() > 1);
        let known = self.groups.get(id).map(|group| &group.quiet);
        let mut quiet = BTreeMap::new();
        let mut news = Vec::new();
        let mut firing = Vec::new();
        let mut resolved = Vec::new();
        alerts.retain(|alert| {
            let print = alert.fingerprint();
            let has_open_route = || {
                let mut own = self
                    .all_targets(&alert.labels, context)
                    .into_iter()
                    .filter(|target| target.id == *id);
                own.any(|target| target.routes.iter().any(|at| !muted.contains_key(at)))
            };
            let by_route = muted.values().next().filter(|_| !(has_twins && has_open_route()));
            let Some(mut why) = by_route.cloned().or_else(|| self.why_muted(alert, context)) else {
                if alert.is_resolved(context.now_ms) {
                    &mut resolved
                } else {
                    &mut firing
                }
                .push(print);
                return true;
            };
            match known.and_then(|known| known.get(&print)) {
                // If only the inhibiting alert has changed, keep the old reason and record no event.
                Some(known) if known.starts_with(INHIBITED) && why.starts_with(INHIBITED) => {
                    why.clone_from(known)
                }
                Some(known) if *known == why => {}
                _ => news.push((alert.clone(), print)),
            }
            quiet.insert(print, why);
            false
        });
        for (alert, print) in news.iter().skip(news.len().saturating_sub(context.max_events)) {
            self.note(
                EventKind::Quiet,
                &show_labels(&alert.labels),
                &id.receiver,
                &quiet[print],
                context,
            );
        }
        let unmuted = Unmuted {
            alerts: alerts.into(),
            firing: firing.into_iter().collect(),
            resolved: resolved.into_iter().collect(),
        };
        (unmuted, quiet)
    }

    pub(super) fn why_muted(&self, alert: &Alert, context: Context<'_>) -> Option<String> {
        let rules = &context.config.inhibit_rules;
        let source = self
            .index
            .inhibitions
            .source_of(rules, &alert.labels, context.now_ms);
        source.map(inhibited_by).or_else(|| {
            let id = self.silences.matching(&alert.labels, context.now_ms).next()?;
            Some(format!("silenced by {id}"))
        })
    }

    /// Decides which notification to send to one integration. Returns `false` if the decision has to wait, because the
    /// integration is busy with an earlier notification that has different alerts.
    fn decide(
        &mut self,
        id: &GroupId,
        position: u32,
        repeat_until_ms: i64,
        unmuted: &Unmuted,
        context: Context<'_>,
        new_id: &mut dyn FnMut() -> String,
    ) -> bool {
        let now_ms = context.now_ms;
        let send_resolved = context.integrations(&id.receiver)[position as usize].send_resolved;
        let last = self.last_intent(id, position);
        let is_same = |last: &Intent| last.firing == unmuted.firing && last.resolved == unmuted.resolved;
        if let Some((_, last)) = last.as_ref().filter(|(_, last)| last.state == IntentState::Open) {
            let is_queued = !last.was_tried && now_ms - last.created_at_ms < MAX_PENDING_MS;
            if is_same(last) || last.is_claimed || (is_queued && !unmuted.alerts.is_empty()) {
                return is_same(last);
            }
        }
        let doubted = last
            .as_ref()
            .map(|(_, last)| *last)
            .filter(|last| last.is_in_doubt);
        let in_doubt = doubted.and_then(|last| reason_in_doubt(last, unmuted, send_resolved));
        let notified = self.groups.get(id).and_then(|group| group.notified.get(position));
        let reason = LogEntry::reason(
            notified,
            (&unmuted.firing, &unmuted.resolved),
            send_resolved,
            repeat_until_ms,
        );
        // A withdrawn escalation notification may have arrived, although the notification log doesn't list it. So the
        // resolution of an escalated alert is sent even if the log doesn't list the alert as firing.
        let is_unnotified = |print| notified.is_none_or(|notified| !notified.resolved.contains(print));
        let owes_end = send_resolved && self.is_escalation(id) && unmuted.resolved.iter().any(is_unnotified);
        let reason = reason
            .or(in_doubt)
            .or(owes_end.then_some(Reason::AllResolved))
            .filter(|_| !unmuted.alerts.is_empty());
        let kept_id = last
            .as_ref()
            .filter(|(_, last)| is_same(last))
            .map(|(name, _)| name.clone());
        let last = last
            .map(|(name, _)| name)
            .and_then(|name| self.remove_intent(&name));
        let Some(reason) = reason else { return true };
        if !send_resolved && unmuted.firing.is_empty() {
            // Nothing is sent. The notification log is still updated, so that the next alert that fires causes a
            // notification again.
            let notified = LogEntry {
                at_ms: now_ms,
                firing: BTreeSet::new(),
                resolved: unmuted.resolved.clone(),
            };
            self.groups
                .change(id, |group| group.notified.insert(position, notified));
            return true;
        }
        if in_doubt == Some(Reason::NewAlerts) {
            // The receiver may have been notified of the resolution of an alert that now fires again. The log entry may
            // still list that alert as firing. Remove the entry, so that the notification stays due if this attempt
            // fails too.
            self.groups.change(id, |group| group.notified.remove(position));
        }
        let intent = Intent {
            group: id.clone(),
            integration: position,
            firing: unmuted.firing.clone(),
            resolved: unmuted.resolved.clone(),
            created_at_ms: now_ms,
            reason,
            state: IntentState::Open,
            is_in_doubt: last.as_ref().is_some_and(|last| last.is_in_doubt),
            error: last.map(|last| last.error).unwrap_or_default(),
            is_claimed: false,
            was_tried: false,
            alerts: Some(unmuted.alerts.clone()),
        };
        let name = kept_id.unwrap_or_else(new_id);
        if let Some(members) = self.index.members.get_mut(id) {
            members.intents.push(name.clone());
        }
        self.opened.push(name.clone());
        self.intents.put(name, intent);
        true
    }
}
