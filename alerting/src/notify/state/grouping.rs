//! Adds alerts to their aggregation groups, and removes alerts from them.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use quorate_series::Labels;
use quorate_sorting::Order as _;

use super::load::{Load, most_key_bytes, pairs_per_alert};
use super::moves::Moves;
use super::waiting::rank;
use super::{Context, Index, Notifications};
use crate::notify::alert::{Alert, fingerprint, show_labels};
use crate::notify::config::NotifyConfig;
use crate::notify::episode::Episode;
use crate::notify::event::EventKind;
use crate::notify::group::{ByIntegration, Group, GroupId, LogEntry};
use crate::notify::intent::IntentState;
use crate::notify::severity::Severity;

/// A group that an alert belongs to.
pub(super) struct Target {
    pub(super) id: GroupId,
    pub(super) labels: Labels,
    /// The routes that put the alert into the group.
    pub(super) routes: Vec<usize>,
    pub(super) is_escalation: bool,
}

impl Target {
    /// Returns the receiver, and the labels of the group.
    pub(super) fn shown(&self) -> (String, BTreeMap<String, String>) {
        let labels = self
            .labels
            .iter()
            .map(|(name, value)| (name.to_owned(), value.to_owned()));
        (self.id.receiver.to_string(), labels.collect())
    }
}

/// Returns the groups that the routing tree assigns an alert to.
pub(super) fn targets(labels: &Labels, context: Context<'_>) -> Vec<Target> {
    let routes = context.config.routes.of(labels).into_iter();
    groups_at(routes.map(|at| (at, labels)), context)
}

/// Returns the groups that an alert can be escalated to from `targets`.
pub(super) fn escalation_targets(targets: &[Target], context: Context<'_>) -> Vec<Target> {
    let steps = targets.iter().flat_map(|target| {
        let routes = target
            .routes
            .iter()
            .filter_map(|at| context.config.routes.get(*at));
        let steps = routes.flat_map(|route| &route.escalations);
        steps.map(|step| (step.route, &target.labels))
    });
    groups_at(steps, context)
}

fn groups_at<'a>(routes: impl Iterator<Item = (usize, &'a Labels)>, context: Context<'_>) -> Vec<Target> {
    let mut targets: Vec<Target> = Vec::new();
    for (at, labels) in routes {
        let Some(route) = context.config.routes.get(at) else {
            continue;
        };
        let labels = route.group_labels(labels);
        let id = GroupId::new(route, &labels);
        match targets.iter_mut().find(|target| target.id == id) {
            Some(twin) => twin.routes.push(at),
            None => targets.push(Target {
                id,
                labels,
                routes: vec![at],
                is_escalation: route.is_escalation,
            }),
        }
    }
    targets
}

/// Returns the routing `Load` of an alert in these groups, plus its load in all groups that it can be escalated to.
pub(super) fn total_load(targets: &[Target], context: Context<'_>) -> Load {
    load_in(targets, context) + escalation_load(targets, context)
}

/// Returns the load of an alert in all groups that it can be escalated to from `targets`.
fn escalation_load(targets: &[Target], context: Context<'_>) -> Load {
    load_in(&escalation_targets(targets, context), context)
}

fn load_in(targets: &[Target], context: Context<'_>) -> Load {
    targets
        .iter()
        .map(|target| Load::in_group(&target.id, context))
        .sum()
}

pub(super) fn not_routed_error(limit: Load) -> String {
    format!(
        "not routed yet: the tenant's alerts may go to {} integrations in sum (alerting.max_routed), and their routing \
         may take {} KiB (the tenant's share of memory.budget_bytes)",
        limit.pairs,
        limit.bytes >> 10
    )
}

impl Index {
    fn add(&mut self, alert: &Alert, context: Context<'_>) {
        self.inhibitions.add(&context.config.inhibit_rules, alert);
        self.bytes += alert.bytes();
        self.posted += usize::from(alert.ends_at_ms != 0);
    }

    fn remove(&mut self, alert: &Alert, context: Context<'_>) {
        self.inhibitions.remove(&context.config.inhibit_rules, alert);
        self.bytes -= alert.bytes();
        self.posted -= usize::from(alert.ends_at_ms != 0);
    }
}

impl Notifications {
    /// Rebuilds the groups of all alerts, after a start or a change of the configuration. Groups that still exist keep
    /// their timers and their notification logs.
    pub fn regroup(&mut self, context: Context<'_>) {
        let before = std::mem::take(&mut self.index);
        let unsaved = before.members.into_iter();
        for (id, _) in unsaved.filter(|(_, members)| members.is_timer_unsaved) {
            self.groups.change(&id, |_| ());
        }
        let due = self
            .groups
            .iter()
            .map(|(id, group)| (group.next_flush_ms, id.clone()));
        self.index.due = due.collect();
        self.index.bytes = self
            .episodes
            .iter()
            .map(|(labels, _)| self.episode_bytes(labels))
            .sum();
        let expiries = self.episodes.iter();
        let expiries =
            expiries.filter_map(|(labels, episode)| Some((episode.expires_at_ms()?, labels.clone())));
        self.index.expiries = expiries.collect();
        self.find_duties(context);
        let alerts: Vec<Arc<Alert>> = self.in_routing_order().into_iter().cloned().collect();
        for alert in &alerts {
            self.index.add(alert, context);
            self.route(alert, context);
        }
        let groups = self.groups.iter().map(|(id, _)| id);
        let empty: Vec<GroupId> = groups
            .filter(|id| !self.index.members.contains_key(id))
            .cloned()
            .collect();
        for id in empty {
            self.remove_group(&id);
        }
        let mut orphans = Vec::new();
        for (name, intent) in self.intents.iter() {
            match self.index.members.get_mut(&intent.group) {
                Some(members) => members.intents.push(name.clone()),
                None => orphans.push(name.clone()),
            }
        }
        for name in orphans {
            self.intents.remove(&name);
        }
        self.resume_escalations(context);
        for alert in alerts
            .iter()
            .filter(|alert| before.unrouted.contains(&alert.labels))
        {
            self.hurry(alert, context);
        }
    }

    /// Returns the load limit that applies to routing this alert. A critical alert may use more memory.
    pub(super) fn max_routed_for(&self, alert: &Alert) -> Load {
        let mut limit = self.limits.max_routed;
        if rank(alert).0 == Severity::Critical {
            limit.bytes = limit.bytes.max(self.limits.max_critical_bytes);
        }
        limit
    }

    /// Returns the fingerprints of the alerts that a receiver has been notified of, or is about to be.
    fn known_alerts(&self) -> HashSet<&u64> {
        let entries = self.groups.iter().flat_map(|(_, group)| group.notified.iter());
        let logged = entries.flat_map(|(_, entry)| &entry.firing);
        let pending = self.intents.iter().flat_map(|(_, intent)| &intent.firing);
        logged.chain(pending).collect()
    }

    /// Returns an upper bound of the load of all alerts, without routing them.
    pub(super) fn most_routed(&self, context: Context<'_>) -> Load {
        let label_bytes: usize = self
            .alerts
            .iter()
            .map(|(_, alert)| most_key_bytes(&alert.labels))
            .sum();
        let of_routes = context.config.routes.iter().map(|route| {
            let pairs = self.alerts.len() * pairs_per_alert(&route.receiver, context);
            let key_bytes = label_bytes + self.alerts.len() * route.key.len();
            Load::new(pairs, key_bytes)
        });
        of_routes.sum()
    }

    /// Returns how much memory [`Notifications::regroup`] should be allowed to use. The result is at most
    /// `share_bytes`, the tenant's share of the memory, unless more is needed to route the alerts that receivers have
    /// been or are about to be notified of.
    pub fn bytes_to_route(&self, share_bytes: usize, context: Context<'_>) -> usize {
        let most_bytes = self.most_routed(context).bytes;
        if most_bytes <= share_bytes {
            return most_bytes;
        }
        let known = self.known_alerts();
        let alerts = self.alerts.iter().map(|(_, alert)| alert);
        let alerts = alerts.filter(|alert| known.contains(&alert.fingerprint()));
        let loads = alerts.map(|alert| total_load(&targets(&alert.labels, context), context));
        share_bytes.max(loads.sum::<Load>().bytes)
    }

    /// Returns the alerts in the order in which they are routed. Alerts that a receiver has been notified of come
    /// first, so that they stay routed when the limit is reached. The remaining alerts follow in order of urgency.
    pub(super) fn in_routing_order(&self) -> Vec<&Arc<Alert>> {
        let known = self.known_alerts();
        let mut alerts: Vec<&Arc<Alert>> = self.alerts.iter().map(|(_, alert)| alert).collect();
        alerts.order_by_cached_key(|alert| (!known.contains(&alert.fingerprint()), rank(alert)));
        alerts
    }

    /// Returns the groups that the routing tree assigns an alert to, and the groups that the alert was escalated to.
    pub(super) fn all_targets(&self, labels: &Labels, context: Context<'_>) -> Vec<Target> {
        let mut targets = targets(labels, context);
        if let Some(episode) = self
            .episodes
            .get(labels)
            .filter(|episode| !episode.escalated.is_empty())
        {
            let escalations = escalation_targets(&targets, context).into_iter();
            targets.extend(escalations.filter(|target| episode.escalated_to(&target.id).is_some()));
        }
        targets
    }

    /// Applies a change of the configuration. Each integration keeps its delivery state. For example, a receiver's
    /// second webhook keeps its state even if its position among all of the receiver's integrations changes.
    pub fn reconfigure(&mut self, old: &NotifyConfig, context: Context<'_>) {
        let moves = Moves::between(old, context.config);
        let new_position = |id: &GroupId, before: u32| *moves.of(&id.receiver)?.get(before as usize)?;
        let groups = self.groups.iter().map(|(id, _)| id);
        for id in groups
            .filter(|id| moves.of(&id.receiver).is_some())
            .cloned()
            .collect::<Vec<_>>()
        {
            self.groups.change(&id, |group| {
                group.notified.renumber(|before| new_position(&id, before));
                group.details.renumber(|before| new_position(&id, before));
            });
        }
        let intents = self
            .intents
            .iter()
            .filter(|(_, intent)| moves.of(&intent.group.receiver).is_some());
        let intents =
            intents.map(|(name, intent)| (name.clone(), new_position(&intent.group, intent.integration)));
        for (name, now) in intents.collect::<Vec<_>>() {
            match now {
                Some(now) => drop(self.intents.change(&name, |intent| intent.integration = now)),
                None => drop(self.intents.remove(&name)),
            }
        }
        self.regroup(context);
        // The change may have repaired a receiver, so a group with a failed notification is flushed at once. Other
        // groups are flushed sooner if `group_interval` has become shorter.
        let is_refused = |name: &String| {
            self.intents
                .get(name)
                .is_some_and(|intent| intent.state != IntentState::Open)
        };
        let sooner = self.index.members.iter().filter_map(|(id, members)| {
            let group = self.groups.get(id).filter(|group| group.was_flushed)?;
            let interval_ms = self.route_of(id, context)?.1.group_interval_ms;
            let wait_ms = if members.intents.iter().any(is_refused) {
                0
            } else {
                interval_ms
            };
            let at_ms = context.now_ms.saturating_add(wait_ms);
            (at_ms < group.next_flush_ms).then(|| (id.clone(), at_ms))
        });
        for (id, at_ms) in sooner.collect::<Vec<_>>() {
            self.set_timer(&id, at_ms);
            self.groups.change(&id, |_| ());
        }
    }

    /// Adds or updates an alert of a rule.
    pub fn put(&mut self, alert: Alert, context: Context<'_>) {
        let known = self.alerts.get(&alert.labels).cloned();
        let continues = known
            .as_ref()
            .is_some_and(|known| !known.is_resolved(context.now_ms));
        self.update(alert, known, continues, context);
    }

    /// Adds or updates an alert. `known` is the stored alert with the same labels. If the alert fires, `continues` says
    /// whether it continues the episode of `known`, rather than starting a new one.
    pub(super) fn update(
        &mut self,
        mut alert: Alert,
        known: Option<Arc<Alert>>,
        continues: bool,
        context: Context<'_>,
    ) {
        let fired = known
            .as_ref()
            .is_some_and(|known| !known.is_resolved(context.now_ms));
        let fires = !alert.is_resolved(context.now_ms);
        if !fired && !fires {
            // A resolved alert is ignored if it is unknown, or already known to be resolved.
            return;
        }
        let begins = fires && !continues;
        if let Some(known) = known.as_ref().filter(|_| !begins) {
            alert.starts_at_ms = alert.starts_at_ms.min(known.starts_at_ms);
        }
        if let Some(known) = &known {
            self.index.remove(known, context);
        }
        self.index.add(&alert, context);
        let alert = Arc::new(alert);
        self.alerts.put(alert.labels.clone(), alert.clone());
        if begins {
            self.begin_episode(&alert.labels, context.now_ms);
        } else if !fired {
            self.check_waits(&alert.labels, context);
        }
        if begins || fired != fires {
            let kind = if fires {
                EventKind::Fired
            } else {
                EventKind::Resolved
            };
            if context.max_events > 0 {
                self.note(kind, &show_labels(&alert.labels), "", "", context);
            }
            self.route(&alert, context);
            if !fires && self.index.unrouted.has_critical() {
                self.flush_soon(&alert.labels, context);
            }
        }
    }

    /// Puts an alert into its groups. If the limit leaves no room for that, a firing alert is queued until there is
    /// room, and a resolved alert is removed. A resolved alert is also removed if all of its groups have already
    /// reported it.
    fn route(&mut self, alert: &Alert, context: Context<'_>) {
        if self.try_route(alert, context) {
            self.index.unrouted.remove(&alert.labels);
        } else if alert.is_resolved(context.now_ms) {
            self.remove_alert(&alert.labels, context);
        } else {
            // The tenant's share of the memory can grow, but `max_routed` can't. So an alert that exceeds `max_routed`
            // by itself, with too many (alert, integration) pairs, will never fit. It must not block the queue.
            let load = total_load(&targets(&alert.labels, context), context);
            let can_fit = load.pairs <= self.limits.max_routed.pairs;
            let had_critical = self.index.unrouted.has_critical();
            if !self.index.unrouted.insert(alert, can_fit) {
                return;
            }
            if !had_critical && self.index.unrouted.has_critical() {
                self.flush_resolved(context);
            }
            self.not_routed += 1;
            let error = not_routed_error(self.limits.max_routed);
            self.note(
                EventKind::Failed,
                &show_labels(&alert.labels),
                "",
                &error,
                context,
            );
        }
    }

    fn try_route(&mut self, alert: &Alert, context: Context<'_>) -> bool {
        let mut targets = self.all_targets(&alert.labels, context);
        if alert.is_resolved(context.now_ms) && !self.awaits_post(alert, context) {
            targets.retain(|target| {
                self.is_member(&target.id, &alert.labels) || !self.has_left(alert, &target.id, context)
            });
            if targets.is_empty() {
                return false;
            }
        }
        let is_new = |target: &&Target| !target.is_escalation && !self.is_member(&target.id, &alert.labels);
        let more: Load = targets
            .iter()
            .filter(is_new)
            .map(|target| Load::in_group(&target.id, context))
            .sum();
        let reserved = self
            .index
            .reserved
            .get(&alert.labels)
            .copied()
            .unwrap_or_default();
        let to_reserve = escalation_load(&targets, context).beyond(reserved);
        let more = more + to_reserve;
        // If a more urgent alert is waiting, the free capacity is kept for that alert, even if the capacity isn't yet
        // enough for it.
        let first = self.index.unrouted.first();
        let is_outranked = first.is_some_and(|((severity, _), _)| *severity < rank(alert).0);
        let fits = (self.index.routed + more).is_within(self.max_routed_for(alert));
        if !more.is_zero() && (is_outranked || !fits) {
            return false;
        }
        self.index.routed += more;
        if !to_reserve.is_zero() {
            self.index
                .reserved
                .insert(alert.labels.clone(), reserved + to_reserve);
        }
        for target in targets {
            self.join(alert, target, context);
        }
        true
    }

    /// Whether a group has reported an alert's resolution to all of its integrations. The alert may still be in other
    /// groups.
    fn has_left(&self, alert: &Alert, id: &GroupId, context: Context<'_>) -> bool {
        let Some(group) = self.groups.get(id) else {
            return true;
        };
        let knows_end = |notified: &LogEntry| {
            notified.at_ms >= alert.ends_at_ms && !notified.firing.contains(&alert.fingerprint())
        };
        let mut positions = self.positions(id, context).into_iter();
        positions.all(|position| group.notified.get(position).is_some_and(knows_end))
    }

    /// Routes up to `max` of the alerts that waited for room.
    pub(super) fn route_waiting(&mut self, max: usize, context: Context<'_>) {
        for _ in 0..max {
            let first = self
                .index
                .unrouted
                .first()
                .and_then(|(_, labels)| self.alerts.get(labels));
            let Some(alert) = first.cloned() else { return };
            self.route(&alert, context);
            if self.index.unrouted.contains(&alert.labels) {
                return;
            }
            self.hurry(&alert, context);
        }
    }

    /// Flushes the groups of a critical alert that had to wait for room, so that the alert doesn't also wait for
    /// `group_interval`.
    fn hurry(&mut self, alert: &Alert, context: Context<'_>) {
        if rank(alert).0 == Severity::Critical && !self.index.unrouted.contains(&alert.labels) {
            self.flush_soon(&alert.labels, context);
        }
    }

    /// Schedules a flush of all groups that have resolved alerts. This makes room, because a resolved alert counts
    /// against the limit until its groups have reported it.
    fn flush_resolved(&mut self, context: Context<'_>) {
        let resolved = self
            .alerts
            .iter()
            .filter(|(_, alert)| alert.is_resolved(context.now_ms));
        for labels in Vec::from_iter(resolved.map(|(labels, _)| labels.clone())) {
            self.flush_soon(&labels, context);
        }
    }

    /// Schedules a flush of an alert's groups, without waiting for `group_interval`.
    pub(super) fn flush_soon(&mut self, labels: &Labels, context: Context<'_>) {
        for Target { id, .. } in self.all_targets(labels, context) {
            let group = self.groups.get(&id);
            if group.is_some_and(|group| group.was_flushed && group.next_flush_ms > context.now_ms) {
                self.set_timer(&id, context.now_ms);
                self.groups.change(&id, |_| ());
            }
        }
    }

    pub(super) fn is_member(&self, id: &GroupId, labels: &Labels) -> bool {
        let members = self.index.members.get(id);
        members.is_some_and(|members| members.alerts.contains(labels))
    }

    pub(super) fn join(&mut self, alert: &Alert, target: Target, context: Context<'_>) {
        let Target {
            id,
            labels,
            routes,
            is_escalation,
        } = target;
        let waits = routes.iter().filter_map(|at| context.config.routes.get(*at));
        let wait_ms = waits.map(|route| route.group_wait_ms).min().unwrap_or_default();
        let first_flush_ms = match alert.starts_at_ms.saturating_add(wait_ms) {
            // The alert is older than `group_wait`, so the group is flushed at once.
            due_ms if due_ms < context.now_ms => context.now_ms,
            _ => context.now_ms.saturating_add(wait_ms),
        };
        let members = self.index.members.entry(id.clone()).or_default();
        members.is_escalation = is_escalation;
        members.alerts.insert(alert.labels.clone());
        for route in routes {
            if let Err(position) = members.routes.binary_search(&route) {
                members.routes.insert(position, route);
            }
        }
        let is_timer_unsaved = std::mem::take(&mut members.is_timer_unsaved);
        let Some(group) = self.groups.get(&id) else {
            self.index.due.insert((first_flush_ms, id.clone()));
            let group = Group {
                labels,
                next_flush_ms: first_flush_ms,
                was_flushed: false,
                notified: ByIntegration::default(),
                leaving: Default::default(),
                quiet: BTreeMap::new(),
                details: ByIntegration::default(),
            };
            return self.groups.put(id, group);
        };
        let print = alert.fingerprint();
        if !group.was_flushed && first_flush_ms < group.next_flush_ms {
            self.set_timer(&id, first_flush_ms);
            self.groups.change(&id, |_| ());
        } else if !alert.is_resolved(context.now_ms) && group.leaving.contains(&print) {
            self.groups.change(&id, |group| group.leaving.remove(&print));
        } else if is_timer_unsaved {
            self.groups.change(&id, |_| ());
        }
    }

    /// Sets the time of a group's next flush. This doesn't mark the group as changed, so the time is stored only with
    /// the group's next change.
    pub(super) fn set_timer(&mut self, id: &GroupId, at_ms: i64) {
        let before = self
            .groups
            .change_unsaved(id, |group| std::mem::replace(&mut group.next_flush_ms, at_ms));
        if let Some(before_ms) = before {
            self.index.due.remove(&(before_ms, id.clone()));
            self.index.due.insert((at_ms, id.clone()));
        }
    }

    /// Forgets resolved alerts once all their notifications are delivered.
    pub(super) fn forget_resolved(&mut self, id: &GroupId, context: Context<'_>) {
        let is_done = self
            .index
            .members
            .get(id)
            .is_some_and(|members| members.intents.is_empty());
        if !is_done || self.groups.get(id).is_none_or(|group| group.leaving.is_empty()) {
            return;
        }
        let leaving = self.groups.change(id, |group| std::mem::take(&mut group.leaving));
        let leaving = leaving.unwrap_or_default();
        self.leave(id, context, |alert| {
            alert.is_resolved(context.now_ms) && leaving.contains(&fingerprint(&alert.labels))
        });
    }

    /// Removes alerts from a group. The group is deleted when its last alert leaves, and an alert is deleted when it
    /// leaves its last group.
    pub(super) fn leave(&mut self, id: &GroupId, context: Context<'_>, leaves: impl Fn(&Alert) -> bool) {
        let Some(members) = self.index.members.get_mut(id) else {
            return;
        };
        let leaves = |labels: &Labels| self.alerts.get(labels).is_none_or(|alert| leaves(alert));
        let gone: Vec<Labels> = members.alerts.extract_if(.., leaves).collect();
        let is_escalation = members.is_escalation;
        if !is_escalation {
            self.index.routed -= Load::in_group(id, context) * gone.len();
        }
        if members.alerts.is_empty() {
            self.remove_group(id);
        }
        for labels in gone {
            if self.episodes.get(&labels).is_some() {
                // Remove the alert from the notification log. Without `send_resolved`, the log still lists the alert as
                // firing, so the receiver wouldn't be notified when it fires again.
                let print = fingerprint(&labels);
                self.groups.change(id, |group| {
                    for notified in group.notified.values_mut() {
                        notified.firing.remove(&print);
                    }
                });
            }
            if is_escalation {
                self.change_episode(&labels, |episode| {
                    episode.escalated.retain(|step| step.group != *id)
                });
            }
            if !self
                .all_targets(&labels, context)
                .iter()
                .any(|target| self.is_member(&target.id, &labels))
            {
                self.remove_alert(&labels, context);
            }
        }
    }

    pub(super) fn remove_group(&mut self, id: &GroupId) {
        self.set_escalation_timer(id, None);
        if let Some(group) = self.groups.remove(id) {
            self.index.due.remove(&(group.next_flush_ms, id.clone()));
        }
        for name in self.index.members.remove(id).unwrap_or_default().intents {
            self.intents.remove(&name);
        }
    }

    fn remove_alert(&mut self, labels: &Labels, context: Context<'_>) {
        self.index.unrouted.remove(labels);
        self.index.routed -= self.index.reserved.remove(labels).unwrap_or_default();
        self.change_episode(labels, |episode| *episode = Episode::default());
        if let Some(alert) = self.alerts.remove(labels) {
            self.index.remove(&alert, context);
        }
    }
}
