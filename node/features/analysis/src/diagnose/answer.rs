//! Summarizes the result of a diagnosis in a sentence or two.

use std::collections::BTreeMap;

use quorate_analysis_api::diagnose::{Change, Diagnosis, Kind, PatternChange, Presence};
use quorate_series::Labels;

use super::meaning::NAME;
use super::summary;
use super::wording::{inert_pattern, rounded, shortened, when};
use crate::related::identity::{instance, services};

/// Describes the best pattern of log lines and the best series. `reference` names the time of the diagnosis in the
/// sentences, for example as "the alert".
pub(super) fn answer(diagnosis: &Diagnosis, reference: &str) -> String {
    let timing = |onset: f64| when(onset - diagnosis.time, reference);
    let pattern = likeliest_pattern(diagnosis);
    let of_lines = pattern.map(|pattern| of_pattern(pattern, &timing(pattern.onset)));
    let of_series = diagnosis
        .changes
        .first()
        .map(|change| of_change(change, &timing(change.onset)));
    let caveat = if diagnosis.doubts.is_empty() {
        ""
    } else {
        "This may be unrelated. "
    };
    match (of_lines, of_series) {
        (Some(of_lines), Some(of_series)) => format!("{caveat}{of_lines} {of_series}"),
        (Some(only), None) | (None, Some(only)) => format!("{caveat}{only}"),
        (None, None) if diagnosis.logs.is_some() => {
            format!("None of the compared series and lines changed with {reference}.")
        }
        (None, None) => format!("None of the compared series changed with {reference}."),
    }
}

/// Returns the pattern that most likely belongs to this incident. Two simultaneous incidents both have new lines, so a
/// pattern in the service of the best series is preferred.
fn likeliest_pattern(diagnosis: &Diagnosis) -> Option<&PatternChange> {
    let patterns = &diagnosis.logs.as_ref()?.patterns;
    let best_change = diagnosis
        .changes
        .first()
        .and_then(|change| labels_of(&change.metric));
    let services = best_change.map(|labels| services(&labels)).unwrap_or_default();
    let mut leading = patterns.iter().take(summary::CHANGES);
    leading
        .find(|pattern| services.contains(&pattern.service))
        .or(patterns.first())
}

pub(super) fn labels_of(metric: &BTreeMap<String, String>) -> Option<Labels> {
    Labels::from_pairs(metric.iter().map(|(name, value)| (&**name, &**value))).ok()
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
    let is_rate = change.query.starts_with("rate(") && !change.query.contains(") / ");
    let unit = if is_rate { " a second" } else { "" };
    let event = match change.presence {
        Some(Presence::Appeared) => "appeared".to_owned(),
        Some(Presence::Vanished) => "vanished".to_owned(),
        None => format!(
            "{direction} from {} to {}{unit}",
            rounded(change.before),
            rounded(change.after)
        ),
    };
    format!("{} {event}, {timing}.", shortened(&measure))
}

/// Describes the service of a series and its pod or instance, as far as its labels name them.
fn owner_of(metric: &BTreeMap<String, String>) -> Option<String> {
    let labels = labels_of(metric)?;
    let services = services(&labels);
    let instance = instance(&labels);
    let owner = match (services.first().map(String::as_str), instance.as_deref()) {
        (Some(service), Some(instance)) => format!("{service} on {instance}"),
        (service, instance) => service.or(instance)?.to_owned(),
    };
    Some(inert_pattern(&owner))
}
