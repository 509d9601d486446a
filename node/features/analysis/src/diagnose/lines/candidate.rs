//! Scores how likely it is that a log pattern whose frequency has risen describes the cause. The number of the
//! pattern's lines hardly counts, because a cause logs fewer lines than it triggers in other services (its *echoes*).

use std::collections::{BTreeSet, HashMap};

use quorate_analysis_api::diagnose::Change;
use quorate_logql::LinePattern;
use quorate_series::Labels;
use quorate_sorting::Order as _;

use super::level::{is_serious, is_verbose};
use super::rise::{History, MIN_DEVIATIONS, Rise, first_step, service_of};
use crate::diagnose::answer::labels_of;
use crate::related::identity::services;

/// The maximum number of patterns that are compared with each other.
const MAX_CANDIDATES: usize = 300;
/// Two onsets that are at most this many steps apart count as simultaneous.
pub(super) const SLACK_STEPS: usize = 3;
/// Words that mark a line as reporting trouble, whatever its `detected_level` is.
const TROUBLE: [&str; 14] = [
    "warn",
    "fatal",
    "fail",
    "error",
    "exception",
    "panic",
    "refused",
    "denied",
    "timed out",
    "unable",
    "cannot",
    "could not",
    "exceeded",
    "out of memory",
];
/// The texts that can precede the HTTP status code in an access log.
const STATUS: [&str; 5] = ["status=", "status\":", "code=", "code\":", "\" "];

/// HTTP's reason phrases for 5xx statuses. A client that logs one of them is reporting another service's failure.
const FAILED_REASONS: [&str; 4] = [
    "internal server error",
    "bad gateway",
    "service unavailable",
    "gateway timeout",
];

/// What the comparison of the series has found, for use in ranking the patterns.
pub(in crate::diagnose) struct Clues {
    /// The onset of the subject, or the time of the diagnosis if there is no such onset.
    pub(super) time_ms: i64,
    /// Whether `time_ms` is an onset, in which case a cause can't come after it.
    is_onset: bool,
    /// The values of the labels of the subject and of the best changes. Some may be the names of services.
    names: BTreeSet<String>,
}

impl Clues {
    /// Collects the clues. `near` are the labels of the subject or of its alert.
    pub(in crate::diagnose) fn of(
        time_ms: i64,
        subject: Option<&Change>,
        near: &Labels,
        changes: &[Change],
    ) -> Clues {
        /// The number of changes whose labels are used. A diagnosis for a notification is limited to the same number of
        /// changes, so it uses the same changes as a full diagnosis, and ranks the patterns in the same order.
        const BEST_CHANGES: usize = 3;
        let of_changes = changes
            .iter()
            .take(BEST_CHANGES)
            .filter_map(|change| labels_of(&change.metric));
        let mut names = BTreeSet::new();
        for labels in of_changes.chain([near.clone()]) {
            names.extend(labels.iter().map(|(_, value)| value.to_owned()));
            names.extend(services(&labels));
        }
        Clues {
            time_ms: subject.map_or(time_ms, |subject| (subject.onset * 1e3) as i64),
            is_onset: subject.is_some(),
            names,
        }
    }
}

/// A pattern that is new, or whose frequency has risen.
pub(super) struct Candidate<'a> {
    pub(super) pattern: &'a LinePattern,
    pub(super) service: &'a str,
    pub(super) rise: Rise,
    pub(super) onset_ms: i64,
    /// The number of the pattern's lines in each step.
    pub(super) counts: Vec<u64>,
    pub(super) is_trouble: bool,
    /// The other services that the pattern names, if it reports trouble.
    pub(super) named: Vec<&'a str>,
    /// Whether the pattern only reports a failed request, or the failure of another service that logs trouble itself.
    pub(super) is_symptom: bool,
    /// Whether other services log the pattern too, which suggests that it comes from a library.
    pub(super) is_shared: bool,
    pub(super) score: f64,
}

impl Candidate<'_> {
    /// Whether the pattern is *brief*: it reports a single event, and not a lasting state.
    pub(super) fn is_brief(&self) -> bool {
        self.rise.after <= 3 || self.rise.during.len() <= 2
    }
}

fn has_failed_status(pattern: &str) -> bool {
    let is_failure = |rest: &str| matches!(rest.as_bytes(), [b'4' | b'5', b'0'..=b'9', b'0'..=b'9', ..]);
    STATUS
        .iter()
        .any(|start| pattern.split(start).skip(1).any(is_failure))
}

fn has_word(text: &str, word: &str) -> bool {
    let is_inner = |next: char| next.is_alphanumeric() || next == '_';
    let stands_alone = |(at, _): (usize, &str)| {
        !text[..at].ends_with(is_inner) && !text[at + word.len()..].starts_with(is_inner)
    };
    !word.is_empty() && text.match_indices(word).any(stands_alone)
}

/// Returns the patterns that have risen, the likeliest cause first.
pub(super) fn candidates<'a>(history: &History<'a>, clues: &Clues) -> Vec<Candidate<'a>> {
    let mut services_of = HashMap::<&str, BTreeSet<&str>>::new();
    let mut novelties = HashMap::<&str, BTreeSet<usize>>::new();
    // To measure how often a service has new patterns, use only the later half of the steps before `earliest`. At the
    // start of the history, every pattern looks new.
    let settled = (history.first + history.earliest) / 2 + 1..history.earliest;
    for one in history.patterns {
        services_of
            .entry(&one.pattern)
            .or_default()
            .insert(service_of(one));
        if settled.contains(&first_step(one)) {
            novelties
                .entry(service_of(one))
                .or_default()
                .insert(first_step(one));
        }
    }
    let candidate = |pattern: &'a LinePattern| {
        let rise = history.rise(pattern)?;
        let service = service_of(pattern);
        let lower = pattern.pattern.to_lowercase();
        let has_failed_reason = FAILED_REASONS.iter().any(|reason| lower.contains(reason));
        let is_symptom = has_failed_reason || has_failed_status(&pattern.pattern);
        let mut one = Candidate {
            onset_ms: match rise.before {
                0 => (pattern.first_ns / 1_000_000) as i64,
                _ => history.start_ms + rise.during.start as i64 * history.step_ms,
            },
            pattern,
            service,
            rise,
            counts: Vec::new(),
            is_trouble: is_symptom
                || is_serious(&pattern.level)
                || TROUBLE.iter().any(|word| lower.contains(word)),
            named: Vec::new(),
            is_symptom,
            is_shared: services_of
                .get(&*pattern.pattern)
                .is_some_and(|all| all.len() > 1),
            score: 0.0,
        };
        let novelties_per_step =
            novelties.get(service).map_or(0, BTreeSet::len) as f64 / settled.len().max(1) as f64;
        one.score = evidence(&one, novelties_per_step) * nearness(history, &one.rise, clues) * severity(&one);
        Some(one)
    };
    let mut all = Vec::from_iter(history.patterns.iter().filter_map(candidate));
    weigh_young_services(&mut all, history);
    all.order_by(|one, other| other.score.total_cmp(&one.score));
    all.truncate(MAX_CANDIDATES);
    for one in &mut all {
        one.counts = history.counts(one.pattern);
    }
    weigh_services(&mut all, clues);
    all.order_by(|one, other| other.score.total_cmp(&one.score));
    all
}

fn first_steps_of_services<'a>(history: &History<'a>) -> HashMap<&'a str, usize> {
    let mut first_steps = HashMap::new();
    for pattern in history.patterns {
        let first = first_steps.entry(service_of(pattern)).or_insert(usize::MAX);
        *first = first_step(pattern).min(*first);
    }
    first_steps
}

/// Removes the patterns that a recently started service has logged steadily ever since its start. Such patterns are
/// new, but don't indicate a change. Startup lines are kept. Patterns that report trouble are kept too, because some
/// services log nothing else, but the score of a steady warning is halved.
fn weigh_young_services(all: &mut Vec<Candidate<'_>>, history: &History<'_>) {
    let first_steps = first_steps_of_services(history);
    let is_routine = |one: &Candidate<'_>| {
        let start = first_steps[one.service] + SLACK_STEPS;
        let began_with_service = one.rise.before == 0 && first_step(one.pattern) <= start;
        began_with_service && start < history.change && !one.is_brief()
    };
    all.retain(|one| one.is_trouble || !is_routine(one));
    for one in all {
        if is_routine(one) && one.pattern.level.starts_with("warn") {
            one.score *= 0.5;
        }
    }
}

/// Returns how certain it is that the pattern has changed, from 0 to 1.
fn evidence(one: &Candidate<'_>, novelties_per_step: f64) -> f64 {
    /// Roughly how many steps count as near a change.
    const NEAR_STEPS: f64 = 10.0;
    if one.rise.before > 0 {
        return 1.0 - 0.4 * MIN_DEVIATIONS / one.rise.deviations;
    }
    // A single new line is weak evidence in a service that logs new patterns all the time.
    let lines = one.rise.after as f64;
    (1.0 - 0.2 / lines) / (1.0 + novelties_per_step * NEAR_STEPS / lines)
}

/// Returns how near a rise is to the change, from 0 to 1. A cause may come long before the change, but hardly after it.
fn nearness(history: &History<'_>, rise: &Rise, clues: &Clues) -> f64 {
    let reach = history.change.saturating_sub(history.earliest).max(SLACK_STEPS) as f64;
    let is_late = clues.is_onset && rise.during.start > history.change;
    let distance = rise
        .during
        .start
        .abs_diff(history.change)
        .saturating_sub(SLACK_STEPS);
    1.0 / (1.0 + distance as f64 / reach * if is_late { 10.0 } else { 3.0 })
}

fn severity(one: &Candidate<'_>) -> f64 {
    if is_verbose(&one.pattern.level) || has_word(&one.pattern.pattern, "DEBUG") {
        0.35
    } else if one.is_trouble {
        // A rare error from a library often looks new just by chance, so it gets a lower weight.
        if one.is_shared && one.is_brief() { 0.7 } else { 1.0 }
    } else if one.is_shared {
        0.5
    } else {
        0.8
    }
}

/// Lowers the scores of symptoms, and of the patterns of unsuspicious services. A service is suspicious if an error
/// names it, if it reports trouble, or if its series have changed.
fn weigh_services(all: &mut [Candidate<'_>], clues: &Clues) {
    let logging = BTreeSet::from_iter(all.iter().map(|one| one.service));
    let troubled = BTreeSet::from_iter(all.iter().filter(|one| one.is_trouble).map(|one| one.service));
    let mut involved = BTreeSet::new();
    for one in all.iter_mut().filter(|one| one.is_trouble) {
        let is_named = |other: &&str| *other != one.service && has_word(&one.pattern.example, other);
        one.named = logging.iter().copied().filter(is_named).collect();
        one.is_symptom |= one.named.iter().any(|other| troubled.contains(other));
        if !one.is_brief() {
            involved.extend(one.named.iter().copied().chain([one.service]));
        }
    }
    for one in all {
        if !involved.contains(one.service) && !clues.names.contains(one.service) {
            one.score *= 0.6;
        }
        if one.is_symptom {
            one.score *= 0.6;
        }
    }
}
