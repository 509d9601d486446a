//! The part of a tenant's history that is about one alert.

use quorate_series::Labels;

use super::alert::show_labels;
use super::config::NotifyConfig;
use super::event::{Event, EventKind, MAX_TEXT};
use super::group::GroupId;
use crate::text::cut;

/// A group that the alert is in or may be escalated to, with the state for selecting the group's events.
struct Followed {
    subject: String,
    receiver: String,
    is_escalation: bool,
    /// The number of notifications that the group sends when the alert resolves: one for each notified integration with
    /// `send_resolved`.
    ends: usize,
    /// How many more `Notified` events of the group concern the alert. At 0, the group's events are dropped. The value
    /// is `usize::MAX` while the alert fires in this group, and at most `ends` after it has resolved.
    left: usize,
}

fn groups_of(labels: &Labels, config: &NotifyConfig) -> Vec<Followed> {
    let taking = config.routes.of(labels).into_iter();
    let numbers = taking.flat_map(|at| {
        let steps = config
            .routes
            .get(at)
            .into_iter()
            .flat_map(|route| &route.escalations);
        steps.map(|step| step.route).chain([at])
    });
    let routes = numbers.filter_map(|at| config.routes.get(at));
    let groups = routes.map(|route| {
        let integrations = config.integrations(&route.receiver).iter();
        let most = if config.on_call.schedules.contains_key(&route.receiver) {
            config.on_call.most_integrations
        } else {
            usize::MAX
        };
        Followed {
            subject: cut(&GroupId::new(route, &route.group_labels(labels)).key, MAX_TEXT),
            receiver: cut(&route.receiver, MAX_TEXT),
            is_escalation: route.is_escalation,
            ends: integrations
                .filter(|integration| integration.send_resolved)
                .count()
                .min(most),
            left: 0,
        }
    });
    groups.collect()
}

/// Keeps only the events that concern one alert. These are the alert's own events, and the events of its groups between
/// its firing and the delivery of its resolution. `events` must be sorted oldest first. The alert's groups are found by
/// routing it with `config`.
pub fn keep_history_of(events: &mut Vec<Event>, labels: &Labels, config: Option<&NotifyConfig>) {
    let subject = cut(&show_labels(labels), MAX_TEXT);
    let mut groups = config.map(|config| groups_of(labels, config)).unwrap_or_default();
    let fire = |groups: &mut [Followed]| {
        for group in groups.iter_mut().filter(|group| !group.is_escalation) {
            group.left = usize::MAX;
        }
    };
    let first = events.iter().find(|event| event.subject == subject);
    // The alert's `Fired` event may already have been dropped from the history. Then the alert counts as firing from
    // the start.
    if first.is_none_or(|event| event.kind != EventKind::Fired) {
        fire(&mut groups);
    }
    events.retain(|event| {
        if event.subject != subject {
            let mut groups = groups.iter_mut().filter(|group| group.left > 0);
            let group =
                groups.find(|group| group.subject == event.subject && group.receiver == event.receiver);
            return group
                .map(|group| group.left -= usize::from(event.kind == EventKind::Notified))
                .is_some();
        }
        match event.kind {
            EventKind::Fired => fire(&mut groups),
            EventKind::Resolved => {
                for group in &mut groups {
                    group.left = group.left.min(group.ends);
                }
            }
            EventKind::Escalated => {
                for group in groups.iter_mut().filter(|group| group.receiver == event.receiver) {
                    group.left = usize::MAX;
                }
            }
            _ => {}
        }
        true
    });
}
