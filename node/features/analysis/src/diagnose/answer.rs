//! Says the result of a diagnosis in a sentence or two.

use std::collections::BTreeMap;

use quorate_analysis_api::diagnose::{Change, Diagnosis, Kind, PatternChange, Presence};
use quorate_series::Labels;

use super::meaning::NAME;
use super::wording::{inert_pattern, rounded, shortened, when};
use crate::related::identity::services;

/// The best pattern of lines and the best series. `reference` is what the time of the diagnosis is called.
pub(super) fn answer(diagnosis: &Diagnosis, reference: &str) -> String {
    let timing = |onset: f64| when(onset - diagnosis.time, reference);
    let pattern = diagnosis.logs.as_ref().and_then(|logs| logs.patterns.first());
    let of_lines = pattern.map(|pattern| of_pattern(pattern, &timing(pattern.onset)));
    let of_series = diagnosis
        .changes
        .first()
        .map(|change| of_change(change, &timing(change.onset)));
    match (of_lines, of_series) {
        (Some(of_lines), Some(of_series)) => format!("{of_lines} {of_series}"),
        (Some(only), None) | (None, Some(only)) => only,
        (None, None) => format!("Nothing else changed with {reference}."),
    }
}

fn of_pattern(change: &PatternChange, timing: &str) -> String {
    let service = shortened(&inert_pattern(&change.service));
    let pattern = shortened(&inert_pattern(&change.pattern));
    match change.before {
        0 => format!("The service {service} began to log “{pattern}” {timing}."),
        _ => format!("The service {service} began to log “{pattern}” far more often {timing}."),
    }
}

fn of_change(change: &Change, timing: &str) -> String {
    let owner = owner_of(&change.metric)
        .map(|owner| format!(" of {owner}"))
        .unwrap_or_default();
    let metric = change.metric.get(NAME).map_or("without a name", String::as_str);
    let measure = match change.kind {
        Kind::Errors => format!("The errors{owner} ({metric})"),
        Kind::Latency => format!("The latency{owner} ({metric})"),
        Kind::Load => format!("The load{owner} ({metric})"),
        Kind::Resources | Kind::Other => format!("The metric {metric}{owner}"),
    };
    let direction = if change.after > change.before {
        "rose"
    } else {
        "fell"
    };
    let event = match change.presence {
        Some(Presence::Appeared) => "appeared".to_owned(),
        Some(Presence::Vanished) => "vanished".to_owned(),
        None => format!(
            "{direction} from {} to {}",
            rounded(change.before),
            rounded(change.after)
        ),
    };
    format!("{} {event}, {timing}.", shortened(&measure))
}

/// The service of a series, with its pod or instance.
fn owner_of(metric: &BTreeMap<String, String>) -> Option<String> {
    let labels = Labels::from_pairs(metric.iter().map(|(name, value)| (&**name, &**value))).ok()?;
    let instance = labels.get("pod").or(labels.get("instance"));
    let owner = match (services(&labels).next(), instance) {
        (Some(service), Some(instance)) => format!("{service} on {instance}"),
        (service, instance) => service.or(instance)?.to_owned(),
    };
    Some(inert_pattern(&owner))
}
