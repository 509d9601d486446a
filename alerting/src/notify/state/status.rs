//! The status of each firing alert. The status is derived from the stored rows alone, so that any replica can answer a
//! request for it.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use quorate_series::Labels;

use super::flush::{inhibited_by, muted_by};
use super::grouping::{Target, not_routed_error, targets, total_load};
use super::load::Load;
use super::{Context, Duties, Notifications};
use crate::notify::alert::{Alert, fingerprint};
use crate::notify::delivery::{Delivery, DeliveryState};
use crate::notify::episode::{Acknowledgement, NextEscalation, TakenEscalation};
use crate::notify::group::{Group, GroupId};
use crate::notify::inhibit::Inhibitions;

/// A firing alert, with the state of its notifications.
#[derive(Clone, Debug)]
pub struct AlertStatus {
    /// The alert.
    pub alert: Arc<Alert>,
    /// The receivers that the alert was routed or escalated to, each with the labels of the alert's group for that
    /// receiver.
    pub receivers: Vec<(String, BTreeMap<String, String>)>,
    /// The ids of the silences that match the alert.
    pub silenced_by: Vec<String>,
    /// The fingerprint of an alert that inhibits this one.
    pub inhibited_by: Option<u64>,
    /// One delivery for each integration of each receiver.
    pub deliveries: Vec<Delivery>,
    /// The acknowledgement, which says who handles the alert.
    pub acknowledgement: Option<Arc<Acknowledgement>>,
    /// Who is notified next, unless the alert is acknowledged or muted first.
    pub next_escalation: Option<NextEscalation>,
    /// The escalation steps that were taken.
    pub escalations: Vec<TakenEscalation>,
}

/// The last errors, by group and integration.
type Errors<'a> = HashMap<(&'a GroupId, u32), &'a str>;

impl Notifications {
    /// Returns the status of each firing alert.
    pub fn statuses<'a>(&'a self, context: Context<'a>) -> impl Iterator<Item = AlertStatus> + 'a {
        let rules = &context.config.inhibit_rules;
        let now_ms = context.now_ms;
        let firing = move || {
            self.alerts
                .iter()
                .map(|(_, alert)| alert)
                .filter(move |alert| !alert.is_resolved(now_ms))
        };
        let mut inhibitions = Inhibitions::default();
        firing().for_each(|alert| inhibitions.add(rules, alert));
        let failed = self.intents.iter().filter(|(_, intent)| !intent.error.is_empty());
        let errors: Errors<'_> = failed
            .map(|(_, intent)| ((&intent.group, intent.integration), intent.error.as_str()))
            .collect();
        let unrouted = self.unrouted(context);
        let duties = Duties::at(&self.overrides, context);
        firing().map(move |alert| {
            let source = inhibitions.source_of(rules, &alert.labels, now_ms);
            let mut silenced_by: Vec<String> = self
                .silences
                .matching(&alert.labels, now_ms)
                .map(str::to_owned)
                .collect();
            silenced_by.sort_unstable();
            let muted = source
                .map(inhibited_by)
                .or_else(|| Some(format!("silenced by {}", silenced_by.first()?)));
            let episode = self.episodes.get(&alert.labels);
            let acknowledgement = episode.and_then(|episode| episode.acknowledgement.clone());
            let mut targets = self.all_targets(&alert.labels, context);
            targets.retain(|target| {
                !target.is_escalation
                    || episode.is_some_and(|episode| episode.escalated_at_ms(&target.id).is_some())
            });
            let next_escalation = (acknowledgement.is_none() && muted.is_none())
                .then(|| self.next_escalation(&alert.labels, &targets, context));
            let deliveries = targets.iter().flat_map(|target| {
                let is_routed = !unrouted.contains(&alert.labels);
                self.deliveries(
                    (alert.fingerprint(), is_routed, acknowledgement.as_deref()),
                    (target, &duties),
                    muted.as_deref(),
                    &errors,
                    context,
                )
            });
            let steps = episode.into_iter().flat_map(|episode| &episode.escalated);
            let escalations = steps.filter_map(|step| {
                Some(TakenEscalation {
                    at_ms: step.at_ms?,
                    receiver: step.group.receiver.to_string(),
                })
            });
            AlertStatus {
                escalations: escalations.collect(),
                alert: alert.clone(),
                receivers: targets.iter().map(Target::shown).collect(),
                inhibited_by: source.map(fingerprint),
                deliveries: deliveries.collect(),
                silenced_by,
                acknowledgement,
                next_escalation: next_escalation.flatten(),
            }
        })
    }

    /// Returns the alerts that exceed `max_routed` when they are routed in the order that a new leader uses.
    fn unrouted(&self, context: Context<'_>) -> HashSet<&Labels> {
        if self.most_routed(context).is_within(self.limits.max_routed) {
            return HashSet::new();
        }
        let mut routed = Load::default();
        let mut unrouted = HashSet::new();
        for alert in self.in_routing_order() {
            let needed = total_load(&targets(&alert.labels, context), context);
            let fits = (routed + needed).is_within(self.max_routed_for(alert));
            if !needed.is_zero() && !fits {
                unrouted.insert(&alert.labels);
            } else {
                routed += needed;
            }
        }
        unrouted
    }

    fn deliveries(
        &self,
        (print, is_routed, acknowledgement): (u64, bool, Option<&Acknowledgement>),
        (target, duties): (&Target, &Duties),
        muted: Option<&str>,
        errors: &Errors<'_>,
        context: Context<'_>,
    ) -> Vec<Delivery> {
        let routes = target
            .routes
            .iter()
            .map(|at| muted_by(context.config.routes.get(*at)?, context));
        let muted_routes = routes.collect::<Option<Vec<_>>>().unwrap_or_default();
        let muted = muted_routes.first().map(|(why, _)| why.as_str()).or(muted);
        let delivery = |integration: &str, state, detail: &str, at_ms| Delivery {
            receiver: duties.acting(&target.id.receiver).to_owned(),
            integration: integration.to_owned(),
            state,
            detail: detail.to_owned(),
            at_ms,
            muted_by: muted_routes
                .iter()
                .flat_map(|(_, names)| names)
                .map(|name| (*name).clone())
                .collect(),
        };
        let integrations = context.integrations(duties.acting(&target.id.receiver));
        if integrations.is_empty() {
            let why = muted.unwrap_or("the receiver has no integration");
            return vec![delivery("", DeliveryState::Muted, why, 0)];
        }
        let positions = duties.positions(&target.id.receiver, context);
        let of_integration = |(position, integration): (u32, &crate::notify::Integration)| {
            let kind = integration.kind();
            if let Some(why) = muted {
                return delivery(kind, DeliveryState::Muted, why, 0);
            }
            let has_room = |group: &&Group| {
                is_routed
                    || group
                        .notified
                        .get(position)
                        .is_some_and(|notified| notified.firing.contains(&print))
            };
            let Some(group) = self.groups.get(&target.id).filter(has_room) else {
                return delivery(
                    kind,
                    DeliveryState::Retrying,
                    &not_routed_error(self.limits.max_routed),
                    0,
                );
            };
            if let Some(notified) = group
                .notified
                .get(position)
                .filter(|notified| notified.firing.contains(&print))
            {
                let warning = group
                    .details
                    .get(position)
                    .and_then(|details| details.warning.as_deref());
                return delivery(
                    kind,
                    DeliveryState::Delivered,
                    warning.unwrap_or_default(),
                    notified.at_ms,
                );
            }
            let is_known_to_others = || {
                let mut others = group
                    .notified
                    .iter()
                    .filter(|(other, _)| !positions.contains(other));
                others.any(|(_, entry)| entry.firing.contains(&print))
            };
            let is_kept_back = |_: &&Acknowledgement| target.is_escalation || is_known_to_others();
            if let Some(Acknowledgement { by, .. }) = acknowledgement.filter(is_kept_back) {
                return delivery(kind, DeliveryState::Muted, &format!("acknowledged by {by}"), 0);
            }
            match errors.get(&(&target.id, position)) {
                Some(error) => delivery(kind, DeliveryState::Retrying, error, 0),
                None if group.was_flushed => delivery(kind, DeliveryState::Pending, "", 0),
                None => delivery(kind, DeliveryState::Pending, "", group.next_flush_ms),
            }
        };
        positions.clone().zip(integrations).map(of_integration).collect()
    }
}
