//! The alerts of a tenant, and who is to be told of them when.
//!
//! Nothing here sends. A flush of a group makes [`Intent`]s; whoever sends them says what became of them.

use std::collections::{BTreeMap, BTreeSet};

use quorate_series::{Labels, Matcher};
use serde::{Deserialize, Serialize};

use super::alert::{Alert, fingerprint};
use super::config::NotifyConfig;
use super::group::{Group, GroupId, Told};
use super::matchers::all_match;
use super::notification::{Notification, Reason};
use super::route::Route;
use super::silence::{Silence, SilenceState};
use crate::rows::Rows;

/// A notification that is to be sent. It stays until somebody says what became of it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Intent {
    /// The group that it tells of.
    pub group: GroupId,
    /// Place of the integration in its receiver.
    pub integration: u32,
    /// The texts, as JSON. They hold no secret.
    pub texts: String,
    /// Fingerprints of alerts that fire.
    pub firing: BTreeSet<u64>,
    /// Fingerprints of alerts that are resolved.
    pub resolved: BTreeSet<u64>,
    /// When it was decided, Unix milliseconds.
    pub created_at_ms: i64,
    /// When it is given up, Unix milliseconds: by then the group is looked at again.
    pub expires_at_ms: i64,
    /// What became of it.
    pub fate: Fate,
}

/// What became of a notification that isn't known to have arrived. If the same is to be said again, it keeps its id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fate {
    /// Somebody sends it.
    Open,
    /// It was refused.
    Failed,
    /// It may have arrived: whoever sent it was lost.
    Unknown,
}

/// Something that happened.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// When, Unix milliseconds.
    pub at_ms: i64,
    /// What it was.
    pub kind: EventKind,
    /// The alert or the group.
    pub subject: String,
    /// The receiver, if it is about one.
    pub receiver: String,
    /// More, for people.
    pub detail: String,
}

/// Kinds of events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventKind {
    /// An alert began to fire.
    Fired,
    /// An alert is over.
    Resolved,
    /// A receiver was told.
    Notified,
    /// A receiver couldn't be told.
    Failed,
    /// Nobody is told of an alert, for a reason.
    Quiet,
}

impl EventKind {
    /// The name for people and programs.
    pub fn as_str(self) -> &'static str {
        match self {
            EventKind::Fired => "fired",
            EventKind::Resolved => "resolved",
            EventKind::Notified => "notified",
            EventKind::Failed => "failed",
            EventKind::Quiet => "quiet",
        }
    }
}

/// What decisions depend on besides the state.
#[derive(Clone, Copy, Debug)]
pub struct Context<'a> {
    /// The configuration.
    pub config: &'a NotifyConfig,
    /// Where people reach the cluster.
    pub external_url: &'a str,
    /// Unix milliseconds.
    pub now_ms: i64,
    /// How many events are kept.
    pub max_events: usize,
}

/// Everything about the alerts of a tenant.
#[derive(Clone, Debug, Default)]
pub struct Notifications {
    /// Alerts that fire, or that are over but not told so yet.
    pub alerts: Rows<Labels, Alert>,
    /// Groups.
    pub groups: Rows<GroupId, Group>,
    /// Silences by id.
    pub silences: Rows<String, Silence>,
    /// What is being said, by id.
    pub intents: Rows<String, Intent>,
    /// What happened, by number.
    pub events: Rows<u64, Event>,
    /// The alerts of each group and the route that it belongs to. Follows from the alerts and the configuration.
    members: BTreeMap<GroupId, (usize, BTreeSet<Labels>)>,
}

impl Notifications {
    /// As they are stored. [`Notifications::regroup`] comes next.
    pub fn stored(
        alerts: Vec<(Labels, Alert)>,
        groups: Vec<(GroupId, Group)>,
        silences: Vec<(String, Silence)>,
        intents: Vec<(String, Intent)>,
        events: Vec<(u64, Event)>,
    ) -> Notifications {
        Notifications {
            alerts: Rows::stored(alerts),
            groups: Rows::stored(groups),
            silences: Rows::stored(silences),
            intents: Rows::stored(intents),
            events: Rows::stored(events),
            members: BTreeMap::new(),
        }
    }

    /// Puts all alerts into groups again: after a start, or with another configuration. Groups that stay keep their
    /// times and what was told.
    pub fn regroup(&mut self, context: Context<'_>) {
        self.members.clear();
        let alerts: Vec<Alert> = self.alerts.iter().map(|(_, alert)| alert.clone()).collect();
        for alert in &alerts {
            self.group(alert, context);
        }
        let groups = self.groups.iter().map(|(id, _)| id);
        let empty: Vec<GroupId> = groups
            .filter(|id| !self.members.contains_key(id))
            .cloned()
            .collect();
        for id in empty {
            self.groups.remove(&id);
            self.forget_intents(&id, |_| true);
        }
    }

    fn forget_intents(&mut self, id: &GroupId, which: impl Fn(&Intent) -> bool) {
        let intents = self.intents.iter();
        let intents = intents.filter(|(_, intent)| intent.group == *id && which(intent));
        let names: Vec<String> = intents.map(|(name, _)| name.clone()).collect();
        for name in names {
            self.intents.remove(&name);
        }
    }

    /// Takes an alert, or news of one.
    pub fn put(&mut self, mut alert: Alert, context: Context<'_>) {
        let now_ms = context.now_ms;
        let known = self
            .alerts
            .get(&alert.labels)
            .filter(|known| !known.is_resolved(now_ms));
        let fires = !alert.is_resolved(now_ms);
        match known {
            Some(known) => alert.starts_at_ms = alert.starts_at_ms.min(known.starts_at_ms),
            // The end of something that nobody heard of.
            None if !fires => return,
            None => {}
        }
        let event = match (known.is_some(), fires) {
            (false, true) => Some(EventKind::Fired),
            (true, false) => Some(EventKind::Resolved),
            _ => None,
        };
        if let Some(kind) = event {
            self.note(
                kind,
                show_labels(&alert.labels),
                String::new(),
                String::new(),
                context,
            );
        }
        self.group(&alert, context);
        self.alerts.put(alert.labels.clone(), alert);
    }

    fn group(&mut self, alert: &Alert, context: Context<'_>) {
        let (print, fires) = (alert.fingerprint(), !alert.is_resolved(context.now_ms));
        for at in context.config.routes.of(&alert.labels) {
            let Some(route) = context.config.routes.get(at) else {
                continue;
            };
            let labels = route.group_labels(&alert.labels);
            let id = GroupId::new(route, &labels);
            let (_, members) = self.members.entry(id.clone()).or_insert((at, BTreeSet::new()));
            members.insert(alert.labels.clone());
            let first_flush_ms = match alert.starts_at_ms + route.group_wait_ms {
                // It has waited long enough elsewhere.
                due_ms if due_ms < context.now_ms => context.now_ms,
                _ => context.now_ms + route.group_wait_ms,
            };
            match self.groups.get(&id) {
                None => self.groups.put(
                    id,
                    Group {
                        labels,
                        next_flush_ms: first_flush_ms,
                        was_flushed: false,
                        told: BTreeMap::new(),
                        leaving: BTreeSet::new(),
                        quiet: BTreeMap::new(),
                    },
                ),
                Some(group) if !group.was_flushed && first_flush_ms < group.next_flush_ms => {
                    self.groups
                        .change(&id, |group| group.next_flush_ms = first_flush_ms);
                }
                Some(group) if fires && group.leaving.contains(&print) => {
                    self.groups.change(&id, |group| group.leaving.remove(&print));
                }
                Some(_) => {}
            }
        }
    }

    /// When the next group is due, Unix milliseconds.
    pub fn next_flush_ms(&self) -> Option<i64> {
        self.groups.iter().map(|(_, group)| group.next_flush_ms).min()
    }

    /// Looks at every group that is due, and decides who is told what. `new_id` makes ids of notifications.
    pub fn flush(&mut self, context: Context<'_>, new_id: &mut dyn FnMut() -> String) {
        self.expire(context);
        let due = self
            .groups
            .iter()
            .filter(|(_, group)| group.next_flush_ms <= context.now_ms);
        let due: Vec<GroupId> = due.map(|(id, _)| id.clone()).collect();
        if due.is_empty() {
            return;
        }
        let silences = self.active_silences(context.now_ms);
        for id in due {
            self.flush_group(&id, &silences, context, new_id);
        }
    }

    fn active_silences(&self, now_ms: i64) -> Vec<(String, Vec<Matcher>)> {
        let active = self
            .silences
            .iter()
            .filter(|(_, silence)| silence.state(now_ms) == SilenceState::Active);
        active
            .filter_map(|(id, silence)| Some((id.clone(), silence.check().ok()?)))
            .collect()
    }

    fn flush_group(
        &mut self,
        id: &GroupId,
        silences: &[(String, Vec<Matcher>)],
        context: Context<'_>,
        new_id: &mut dyn FnMut() -> String,
    ) {
        let now_ms = context.now_ms;
        let Some((at, members)) = self.members.get(id).cloned() else {
            self.groups.remove(id);
            return;
        };
        let Some(route) = context.config.routes.get(at) else {
            return;
        };
        let alerts: Vec<Alert> = members
            .iter()
            .filter_map(|labels| self.alerts.get(labels).cloned())
            .collect();
        let mut quiet = BTreeMap::new();
        let mut told = Vec::new();
        for alert in &alerts {
            match self.why_quiet(alert, route, silences, context) {
                Some(why) => {
                    quiet.insert(alert.fingerprint(), why);
                }
                None => told.push(alert),
            }
        }
        self.note_quiet(id, &alerts, &quiet, context);
        told.sort_by_cached_key(|&alert| alert.order());
        if !told.is_empty() {
            self.tell(id, route, &told, context, new_id);
        }
        self.forget_intents(id, |intent| intent.fate != Fate::Open);
        let leaving = alerts.iter().filter(|alert| alert.is_resolved(now_ms));
        let leaving = leaving.map(Alert::fingerprint).collect();
        self.groups.change(id, |group| {
            group.next_flush_ms = now_ms + route.group_interval_ms;
            group.was_flushed = true;
            group.leaving = leaving;
            group.quiet = quiet;
        });
        self.let_go(id, now_ms);
    }

    /// Why nobody is told of an alert.
    fn why_quiet(
        &self,
        alert: &Alert,
        route: &Route,
        silences: &[(String, Vec<Matcher>)],
        context: Context<'_>,
    ) -> Option<String> {
        let is_in = |name: &&String| {
            let intervals = context.config.intervals.get(*name).into_iter().flatten();
            intervals
                .into_iter()
                .any(|interval| interval.contains(context.now_ms))
        };
        if let Some(name) = route.mute_time_intervals.iter().find(is_in) {
            return Some(format!("muted by the time interval {name}"));
        }
        if !route.active_time_intervals.is_empty()
            && !route.active_time_intervals.iter().any(|name| is_in(&name))
        {
            return Some("outside of the route's active time intervals".to_owned());
        }
        if let Some(source) = self.inhibitor(&alert.labels, context) {
            return Some(format!("inhibited by {}", show_labels(&source)));
        }
        let silence = silences
            .iter()
            .find(|(_, matchers)| all_match(matchers, &alert.labels));
        silence.map(|(id, _)| format!("silenced by {id}"))
    }

    /// The alert that keeps this one quiet.
    pub fn inhibitor(&self, labels: &Labels, context: Context<'_>) -> Option<Labels> {
        let rules = context.config.inhibit_rules.iter();
        let mut rules = rules.filter(|rule| rule.concerns(labels));
        rules.find_map(|rule| {
            let firing = self
                .alerts
                .iter()
                .filter(|(_, alert)| !alert.is_resolved(context.now_ms));
            let mut sources = firing.map(|(source, _)| source);
            sources.find(|source| rule.inhibits(source, labels)).cloned()
        })
    }

    /// Decides what each integration of a receiver is told.
    fn tell(
        &mut self,
        id: &GroupId,
        route: &Route,
        alerts: &[&Alert],
        context: Context<'_>,
        new_id: &mut dyn FnMut() -> String,
    ) {
        let now_ms = context.now_ms;
        let (resolved, firing): (Vec<&Alert>, Vec<&Alert>) =
            alerts.iter().partition(|alert| alert.is_resolved(now_ms));
        let prints =
            |alerts: &[&Alert]| -> BTreeSet<u64> { alerts.iter().map(|alert| alert.fingerprint()).collect() };
        let (firing_prints, resolved_prints) = (prints(&firing), prints(&resolved));
        let integrations = context.config.receivers.get(&id.receiver).into_iter().flatten();
        for (integration, at) in integrations.zip(0..) {
            let own = |(_, intent): &(&String, &Intent)| intent.group == *id && intent.integration == at;
            let last = self.intents.iter().find(own);
            let last = last.map(|(name, intent)| (name.clone(), intent.clone()));
            let Some(group) = self.groups.get(id).cloned() else {
                return;
            };
            let needs_update = Told::needs_update(
                group.told.get(&at),
                &firing_prints,
                &resolved_prints,
                integration.send_resolved,
                now_ms,
                route.repeat_interval_ms,
            );
            // Who may have heard of the begin has to hear of the end.
            let is_end = |last: &Intent| {
                last.fate == Fate::Unknown
                    && integration.send_resolved
                    && !last.firing.is_disjoint(&resolved_prints)
            };
            let needs_update = match &last {
                Some((_, last)) if last.fate == Fate::Open => false,
                Some((_, last)) => needs_update || is_end(last),
                None => needs_update,
            };
            if !needs_update {
                continue;
            }
            let said: Vec<&Alert> = match integration.send_resolved {
                true => alerts.to_vec(),
                false => firing.clone(),
            };
            if said.is_empty() {
                // Nothing is sent, but the next alert that fires is news again.
                let told = Told {
                    at_ms: now_ms,
                    firing: BTreeSet::new(),
                    resolved: resolved_prints.clone(),
                };
                self.groups.change(id, |group| group.told.insert(at, told));
                continue;
            }
            let texts = serde_json::to_string(&Notification {
                id: String::new(),
                receiver: id.receiver.clone(),
                route: self.members.get(id).map_or(0, |(route, _)| *route),
                group_key: id.key.clone(),
                group_labels: group.labels.clone(),
                alerts: said.into_iter().cloned().map(Into::into).collect(),
                reason: Reason::First,
                external_url: context.external_url.into(),
                decided_at_ms: now_ms,
                receipt: None,
            });
            let same =
                last.filter(|(_, last)| last.firing == firing_prints && last.resolved == resolved_prints);
            self.intents.put(
                same.map_or_else(&mut *new_id, |(name, _)| name),
                Intent {
                    group: id.clone(),
                    integration: at,
                    texts: texts.unwrap_or_default(),
                    firing: firing_prints.clone(),
                    resolved: resolved_prints.clone(),
                    created_at_ms: now_ms,
                    expires_at_ms: now_ms + route.group_interval_ms.max(10_000),
                    fate: Fate::Open,
                },
            );
        }
    }

    /// Notes that a notification arrived.
    pub fn delivered(&mut self, name: &str, attempts: u32, context: Context<'_>) {
        let Some(intent) = self.intents.remove(&name.to_owned()) else {
            return;
        };
        let told = Told {
            at_ms: intent.created_at_ms,
            firing: intent.firing,
            resolved: intent.resolved,
        };
        self.groups
            .change(&intent.group, |group| group.told.insert(intent.integration, told));
        let tries = if attempts == 1 { "try" } else { "tries" };
        let detail = format!(
            "{} after {attempts} {tries}",
            self.kind_of(&intent.group, intent.integration, context)
        );
        let GroupId { key, receiver } = intent.group.clone();
        self.note(EventKind::Notified, key, receiver, detail, context);
        self.let_go(&intent.group, context.now_ms);
    }

    /// Notes that a notification can't be delivered. The next look at its group decides anew.
    pub fn failed(&mut self, name: &str, fate: Fate, why: &str, context: Context<'_>) {
        let name = name.to_owned();
        let intent = self.intents.get(&name).filter(|intent| intent.fate == Fate::Open);
        let Some(intent) = intent.cloned() else { return };
        self.intents.change(&name, |intent| intent.fate = fate);
        self.groups.change(&intent.group, |group| group.leaving.clear());
        let detail = format!(
            "{}: {why}",
            self.kind_of(&intent.group, intent.integration, context)
        );
        let GroupId { key, receiver } = intent.group;
        self.note(EventKind::Failed, key, receiver, detail, context);
    }

    fn kind_of(&self, id: &GroupId, integration: u32, context: Context<'_>) -> &'static str {
        let integrations = context.config.receivers.get(&id.receiver);
        let integration = integrations.and_then(|all| all.get(integration as usize));
        integration.map_or("a former integration", |integration| integration.kind())
    }

    /// Gives up what was not delivered in time. The next look at the group decides anew.
    fn expire(&mut self, context: Context<'_>) {
        let expired = self
            .intents
            .iter()
            .filter(|(_, intent)| intent.fate == Fate::Open && intent.expires_at_ms <= context.now_ms);
        let expired: Vec<String> = expired.map(|(name, _)| name.clone()).collect();
        for name in expired {
            self.failed(&name, Fate::Unknown, "nobody could send it in time", context);
        }
    }

    /// Forgets resolved alerts once all that is said about them has arrived.
    fn let_go(&mut self, id: &GroupId, now_ms: i64) {
        if self.intents.iter().any(|(_, intent)| intent.group == *id) {
            return;
        }
        let leaving = self
            .groups
            .get(id)
            .map(|group| group.leaving.clone())
            .unwrap_or_default();
        let Some((_, members)) = self.members.get_mut(id).filter(|_| !leaving.is_empty()) else {
            return;
        };
        let alerts = &self.alerts;
        let leaves = |labels: &Labels| {
            leaving.contains(&fingerprint(labels))
                && alerts.get(labels).is_none_or(|alert| alert.is_resolved(now_ms))
        };
        let gone: Vec<Labels> = members.extract_if(.., |labels| leaves(labels)).collect();
        if members.is_empty() {
            self.members.remove(id);
            self.groups.remove(id);
        } else {
            self.groups.change(id, |group| group.leaving.clear());
        }
        for labels in gone {
            if !self
                .members
                .values()
                .any(|(_, members)| members.contains(&labels))
            {
                self.alerts.remove(&labels);
            }
        }
    }

    fn note_quiet(
        &mut self,
        id: &GroupId,
        alerts: &[Alert],
        quiet: &BTreeMap<u64, String>,
        context: Context<'_>,
    ) {
        let known = self
            .groups
            .get(id)
            .map(|group| group.quiet.clone())
            .unwrap_or_default();
        for alert in alerts {
            let print = alert.fingerprint();
            if let Some(why) = quiet.get(&print).filter(|why| known.get(&print) != Some(why)) {
                let subject = show_labels(&alert.labels);
                self.note(
                    EventKind::Quiet,
                    subject,
                    id.receiver.clone(),
                    why.clone(),
                    context,
                );
            }
        }
    }

    fn note(
        &mut self,
        kind: EventKind,
        subject: String,
        receiver: String,
        detail: String,
        context: Context<'_>,
    ) {
        let next = self.events.iter().next_back().map_or(0, |(number, _)| number + 1);
        self.events.put(
            next,
            Event {
                at_ms: context.now_ms,
                kind,
                subject,
                receiver,
                detail,
            },
        );
        while self.events.len() > context.max_events {
            let Some(oldest) = self.events.iter().next().map(|(number, _)| *number) else {
                return;
            };
            self.events.remove(&oldest);
        }
    }

    /// A notification of one alert that is in no group.
    pub fn single(id: String, receiver: &str, alert: Alert, context: Context<'_>) -> Notification {
        Notification {
            id,
            receiver: receiver.to_owned(),
            route: 0,
            // Receivers that keep incidents tell them apart by it.
            group_key: format!("{{}}:{}", show_labels(&alert.labels)),
            group_labels: alert.labels.clone(),
            alerts: vec![alert.into()],
            reason: Reason::First,
            external_url: context.external_url.into(),
            decided_at_ms: context.now_ms,
            receipt: None,
        }
    }

    /// The receivers that an alert goes to, each with the labels of its group there.
    pub fn receivers_of(labels: &Labels, context: Context<'_>) -> Vec<(String, BTreeMap<String, String>)> {
        let routes = context.config.routes.of(labels).into_iter();
        let routes = routes.filter_map(|at| context.config.routes.get(at));
        routes
            .map(|route| {
                let group = route.group_labels(labels);
                let group = group
                    .iter()
                    .map(|(name, value)| (name.to_owned(), value.to_owned()));
                (route.receiver.clone(), group.collect())
            })
            .collect()
    }
}

/// Labels for people: the name of the alert, then the others.
fn show_labels(labels: &Labels) -> String {
    let others = labels.iter().filter(|(name, _)| *name != "alertname");
    let others: Vec<String> = others.map(|(name, value)| format!("{name}={value:?}")).collect();
    let name = labels.get("alertname").unwrap_or_default();
    format!("{name}{{{}}}", others.join(", "))
}
