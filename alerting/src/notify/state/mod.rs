//! Tracks the alerts of a tenant, and decides whom to notify and when.
//!
//! Nothing is sent from here. A flush of a group creates [`Intent`]s, and the caller sends them and reports their
//! outcomes. Each operation examines only the alerts that it concerns.

mod acknowledgements;
mod duties;
mod escalations;
mod flush;
mod grouping;
mod load;
mod moves;
mod outcomes;
mod posts;
mod set_back;
mod status;
mod takeover;
mod waiting;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

pub use load::Load;
use quorate_series::Labels;
pub use status::AlertStatus;
use waiting::Waiting;

use super::alert::{Alert, show_labels};
use super::config::NotifyConfig;
use super::episode::Episode;
use super::event::{Event, EventKind, MAX_TEXT};
use super::group::{Group, GroupId};
use super::inhibit::Inhibitions;
use super::intent::Intent;
use super::notification::{Notification, Reason};
use super::on_call::Overrides;
use super::receivers::Integration;
use super::silences::Silences;
use crate::rows::Rows;
use crate::text::cut;

/// The inputs of notification decisions, other than the state itself.
#[derive(Clone, Copy, Debug)]
pub struct Context<'a> {
    /// The configuration.
    pub config: &'a NotifyConfig,
    /// The external URL of the tenant's web UI.
    pub external_url: &'a str,
    /// The current time, in Unix milliseconds.
    pub now_ms: i64,
    /// How many events are kept. With 0, none are recorded.
    pub max_events: usize,
}

impl<'a> Context<'a> {
    fn integrations(self, receiver: &str) -> &'a [Integration] {
        self.config.integrations(receiver)
    }

    fn has_schedule(self, receiver: &str) -> bool {
        self.config.on_call.schedules.contains_key(receiver)
    }
}

/// The limits of a tenant's `Notifications`.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The load up to which alerts are routed.
    pub max_routed: Load,
    /// The memory limit for routing critical alerts. It applies only if it is higher than the memory limit in
    /// `max_routed`.
    pub max_critical_bytes: usize,
    /// The limit of [`Notifications::bytes`], which the caller enforces.
    pub max_bytes: usize,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            max_routed: Load::UNLIMITED,
            max_critical_bytes: 0,
            max_bytes: usize::MAX,
        }
    }
}

/// The alerts of a tenant and the state of their notifications. The rows are public so that the caller can store them,
/// but they must be changed only through methods.
#[derive(Clone, Debug, Default)]
pub struct Notifications {
    /// Alerts that fire, or whose resolution is not delivered yet.
    pub alerts: Rows<Labels, Arc<Alert>>,
    /// The acknowledgements and escalations of alerts.
    pub episodes: Rows<Labels, Episode>,
    /// The aggregation groups.
    pub groups: Rows<GroupId, Group>,
    /// Silences.
    pub silences: Silences,
    /// The overrides of schedules.
    pub overrides: Overrides,
    /// The pending notifications, by id.
    pub intents: Rows<String, Intent>,
    /// The alert history, by sequence number.
    pub events: Rows<u64, Event>,
    /// The limits of this state.
    pub limits: Limits,
    index: Index,
    /// Who is on call. This field is kept when `index` is rebuilt. So if a new configuration puts another person on
    /// call, that is detected as a hand-over.
    duties: Duties,
    takeover: Takeover,
    /// The ids of intents that were opened since [`Notifications::take_opened`].
    opened: Vec<String>,
    /// The number of alerts that had to wait for room since the last call of [`Notifications::take_not_routed`].
    not_routed: u64,
    /// The sum of [`Event::bytes`].
    history_bytes: usize,
}

/// Who is on call for each schedule.
#[derive(Clone, Debug, Default)]
struct Duties {
    /// The receiver of the person on call, or the fallback, keyed by the name of the schedule.
    receivers: HashMap<String, String>,
    /// The period for which `receivers` is valid, in Unix milliseconds.
    valid_ms: std::ops::Range<i64>,
}

/// The state of a new leader while it catches up on what was missed before it took over.
#[derive(Clone, Debug, Default)]
struct Takeover {
    /// When this leader began to notify, in Unix milliseconds.
    at_ms: i64,
    /// Whether the rules still have to be evaluated for the ticks that were missed.
    awaits_rules: bool,
    /// The groups whose escalation steps are due, but wait for the rules to catch up.
    postponed: BTreeSet<GroupId>,
}

/// Indexes that are derived from the rows and the configuration.
#[derive(Clone, Debug, Default)]
struct Index {
    members: HashMap<GroupId, Members>,
    /// The groups, ordered by the time of their next flush.
    due: BTreeSet<(i64, GroupId)>,
    /// The groups, ordered by the time of their next check for escalations.
    escalations: BTreeSet<(i64, GroupId)>,
    /// The load that each alert has reserved in `routed` for its escalations. The load is reserved as soon as the alert
    /// is routed, because the limit must not prevent an escalation later.
    reserved: HashMap<Labels, Load>,
    inhibitions: Inhibitions,
    /// Alerts that are in no group, because of [`Limits::max_routed`].
    unrouted: Waiting,
    /// The alerts whose acknowledgement has an expiry time, ordered by that time.
    expiries: BTreeSet<(i64, Labels)>,
    routed: Load,
    bytes: usize,
    posted: usize,
}

/// The routes, alerts and intents of a group.
#[derive(Clone, Debug, Default)]
struct Members {
    /// The indexes of the group's routes. There can be several, because routes with the same matchers and receiver
    /// share their groups. In Alertmanager, such routes share the notification log too.
    routes: Vec<usize>,
    alerts: BTreeSet<Labels>,
    /// The ids of the group's intents, at most one for each integration.
    intents: Vec<String>,
    /// Whether the last flush skipped an integration that was busy. The flush is then repeated when that integration is
    /// done.
    is_overdue: bool,
    /// Whether the last flush changed only the timer. The timer is then not stored until the group changes in another
    /// way.
    is_timer_unsaved: bool,
    /// Whether the group belongs to an escalation step.
    is_escalation: bool,
    /// The group's time in [`Index::escalations`].
    escalates_at_ms: Option<i64>,
}

impl Notifications {
    /// Builds the state from stored rows. Call [`Notifications::regroup`] before any change.
    pub fn stored(
        alerts: Vec<(Labels, Arc<Alert>)>,
        episodes: Vec<(Labels, Episode)>,
        groups: Vec<(GroupId, Group)>,
        silences: Silences,
        intents: Vec<(String, Intent)>,
        events: Vec<(u64, Event)>,
    ) -> Notifications {
        Notifications {
            alerts: Rows::stored(alerts),
            episodes: Rows::stored(episodes),
            groups: Rows::stored(groups),
            silences,
            intents: Rows::stored(intents),
            history_bytes: events.iter().map(|(_, event)| event.bytes()).sum(),
            events: Rows::stored(events),
            ..Notifications::default()
        }
    }

    /// The sum of [`Alert::bytes`], and of the sizes of the episodes.
    pub fn bytes(&self) -> usize {
        self.index.bytes
    }

    /// Returns how many alerts have an end time: those that clients have posted, and resolved ones.
    pub fn ending_alerts(&self) -> usize {
        self.index.posted
    }

    /// Returns the number of alerts that had to wait for room since the last call, because routing them would have
    /// exceeded the limit.
    pub fn take_not_routed(&mut self) -> u64 {
        std::mem::take(&mut self.not_routed)
    }

    fn note(&mut self, kind: EventKind, subject: &str, receiver: &str, detail: &str, context: Context<'_>) {
        if context.max_events == 0 {
            return;
        }
        let next = self.events.iter().next_back().map_or(0, |(number, _)| number + 1);
        let event = Event {
            at_ms: context.now_ms,
            kind,
            subject: cut(subject, MAX_TEXT),
            receiver: cut(receiver, MAX_TEXT),
            detail: cut(detail, MAX_TEXT),
        };
        self.history_bytes += event.bytes();
        self.events.put(next, event);
        self.trim_history(context.max_events, usize::MAX);
    }

    /// Returns the approximate memory of the history.
    pub fn history_bytes(&self) -> usize {
        self.history_bytes
    }

    /// Forgets the oldest events until the history is within both limits.
    pub fn trim_history(&mut self, max_events: usize, max_bytes: usize) {
        while self.events.len() > max_events || self.history_bytes > max_bytes {
            let oldest = self.events.iter().next().map(|(number, _)| *number);
            let Some(event) = oldest.and_then(|number| self.events.remove(&number)) else {
                return;
            };
            self.history_bytes -= event.bytes();
        }
    }

    /// The load of the routed alerts, which [`Limits::max_routed`] limits.
    pub fn routed(&self) -> Load {
        self.index.routed
    }

    /// Builds a notification of one alert that is in no group.
    pub fn single(id: String, receiver: &str, alert: Alert, context: Context<'_>) -> Notification {
        let routes = &context.config.routes;
        let mut taking = routes.of(&alert.labels).into_iter();
        let route = taking.find(|at| routes.get(*at).is_some_and(|route| route.receiver == receiver));
        Notification {
            id,
            receiver: receiver.to_owned(),
            route: route.unwrap_or_default(),
            // The key is built from the alert's labels, because receivers that track incidents identify them by this
            // key.
            group_key: format!("{{}}:{}", show_labels(&alert.labels)),
            group_labels: alert.labels.clone(),
            alerts: vec![alert.into()],
            reason: Reason::First,
            external_url: context.external_url.into(),
            decided_at_ms: context.now_ms,
            receipt: None,
        }
    }

    /// Returns the receivers that an alert is routed to, each with the labels of the alert's group for that receiver.
    pub fn receivers_of(labels: &Labels, context: Context<'_>) -> Vec<(String, BTreeMap<String, String>)> {
        let targets = grouping::targets(labels, context);
        targets.iter().map(grouping::Target::shown).collect()
    }
}
