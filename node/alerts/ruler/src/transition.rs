//! How firing alerts change between two evaluations.

use std::collections::HashMap;

use quorate_alerting::rules::{ActiveAlert, AlertState};
use quorate_series::Labels;

/// What has happened to a firing alert.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transition {
    Fired,
    /// The alert's annotations have changed.
    Changed,
    Resolved,
}

pub(crate) type AlertChange = (Transition, ActiveAlert);

/// Returns the changes of firing alerts between two evaluations.
pub(crate) fn changes(before: &[ActiveAlert], after: &[ActiveAlert]) -> Vec<AlertChange> {
    let is_firing = |alert: &&ActiveAlert| alert.state == AlertState::Firing;
    let mut known: HashMap<&Labels, &ActiveAlert> = before
        .iter()
        .filter(is_firing)
        .map(|alert| (&alert.labels, alert))
        .collect();
    let mut changes = Vec::new();
    for alert in after.iter().filter(is_firing) {
        match known.remove(&alert.labels) {
            None => changes.push((Transition::Fired, alert.clone())),
            Some(known) if known.annotations != alert.annotations => {
                changes.push((Transition::Changed, alert.clone()))
            }
            Some(_) => {}
        }
    }
    changes.extend(
        known
            .into_values()
            .map(|alert| (Transition::Resolved, alert.clone())),
    );
    changes
}
