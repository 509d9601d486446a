//! Groups the patterns that have one cause, or that belong to one startup of a service. The pattern that most likely
//! explains the others represents the group.

use quorate_sorting::Order as _;
use quorate_statistics::correlation::{Moments, Samples};

use super::candidate::{Candidate, SLACK_STEPS};

/// The minimum correlation between the counts of two patterns, after their onsets, for assuming that the same requests
/// log both patterns.
const MIN_CORRELATION: f64 = 0.7;
/// Patterns whose counts differ by at most this share are also taken to be logged by the same requests.
const MAX_DIFFERENCE: f64 = 0.2;
/// A brief pattern is part of a burst, such as a startup, if at least this many brief patterns of its service, itself
/// included, begin within [`BURST_GAP_MS`] of it.
const MIN_BURST: usize = 4;
const BURST_GAP_MS: u64 = 5_000;
/// The factor for the score of a pattern that represents a burst, unless the pattern reports trouble.
const BURST_WEIGHT: f64 = 0.8;

/// Groups the candidates, with the likeliest cause first. Each group begins with the pattern that represents it.
pub(super) fn group(mut candidates: Vec<Candidate<'_>>, step_ms: i64) -> Vec<Vec<Candidate<'_>>> {
    // Sort the likeliest causes first, because a group's first pattern represents it. Symptoms and shared patterns come
    // last. Otherwise the earlier onset comes first, because a cause is logged before its echoes.
    candidates.order_by_key(|one| (one.is_symptom, one.is_shared, one.onset_ms, one.pattern.first_ns));
    let is_in_burst = |one| {
        candidates
            .iter()
            .filter(|other| are_one_event(one, other))
            .count()
            >= MIN_BURST
    };
    let bursts = Vec::from_iter(candidates.iter().map(is_in_burst));
    let mut groups: Vec<Vec<Candidate<'_>>> = Vec::new();
    for (mut one, is_in_burst) in candidates.into_iter().zip(bursts) {
        let explains = |other: &Candidate<'_>| {
            (is_in_burst && are_one_event(&one, other)) || echoes(&one, other, step_ms)
        };
        let fitting = groups.iter_mut().filter(|group| group.iter().any(explains));
        match fitting.max_by(|one, other| one[0].score.total_cmp(&other[0].score)) {
            Some(group) => group.push(one),
            None => {
                if is_in_burst && !one.is_trouble {
                    one.score *= BURST_WEIGHT;
                }
                groups.push(vec![one]);
            }
        }
    }
    groups.order_by(|one, other| other[0].score.total_cmp(&one[0].score));
    groups
}

/// Whether two brief patterns of a service belong to one event. A warning among the lines of a startup is kept apart
/// from them.
fn are_one_event(one: &Candidate<'_>, other: &Candidate<'_>) -> bool {
    (one.service, one.is_trouble) == (other.service, other.is_trouble)
        && one.is_brief()
        && other.is_brief()
        && one.onset_ms.abs_diff(other.onset_ms) <= BURST_GAP_MS
}

fn echoes(one: &Candidate<'_>, other: &Candidate<'_>, step_ms: i64) -> bool {
    let slack_ms = SLACK_STEPS as i64 * step_ms + BURST_GAP_MS as i64;
    let are_troubles = one.is_trouble && other.is_trouble;
    if are_troubles && one.named.contains(&other.service) && !other.is_brief() {
        return other.onset_ms <= one.onset_ms + slack_ms;
    }
    if one.onset_ms.abs_diff(other.onset_ms) > slack_ms.unsigned_abs() {
        return false;
    }
    let are_alike = (one.service, &one.pattern.level) == (other.service, &other.pattern.level);
    one.pattern.pattern == other.pattern.pattern || ((are_troubles || are_alike) && move_together(one, other))
}

/// Whether the counts of two patterns rise and fall together. Any two patterns that begin together correlate, so only
/// the steps after both onsets count.
fn move_together(one: &Candidate<'_>, other: &Candidate<'_>) -> bool {
    if one.is_brief() || other.is_brief() {
        return false;
    }
    let from = one.rise.during.start.max(other.rise.during.start);
    let [one, other] =
        [one, other].map(|it| Vec::from_iter(it.counts[from..].iter().map(|count| *count as f64)));
    let difference: f64 = one
        .iter()
        .zip(&other)
        .map(|(one, other)| (one - other).abs())
        .sum();
    if difference <= MAX_DIFFERENCE * one.iter().sum::<f64>() {
        return true;
    }
    let times_ms = Vec::from_iter(0..one.len() as i64);
    let [one, other] = [&one, &other].map(|values| Samples {
        times_ms: &times_ms,
        values,
        origin_ms: 0,
    });
    Moments::of(one, other).is_some_and(|moments| moments.correlation() >= MIN_CORRELATION)
}
