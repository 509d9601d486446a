//! Recognizes series that begin or end only because instances are added or replaced, as in a rollout.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher as _, RandomState};

use quorate_series::Labels;

use super::incident::Focus;
use super::meaning::{self, Component, NAME};
use super::score::Candidate;
use super::shape;
use super::signal::{Measure, Signal};

/// A new instance fails more than the old ones if its rate of failures is this many times theirs.
const MORE_FAILURES: f64 = 3.0;

/// Records which series began or ended near the time of a diagnosis, and which existed before. It keeps at most three
/// hashes for a series.
#[derive(Default)]
pub(super) struct Turnover {
    hasher: RandomState,
    /// The hashes of the (service, metric) pairs that have a new series.
    new_metrics: HashSet<u64>,
    /// The hashes of the (service, metric) pairs in which a series has ended.
    ended_metrics: HashSet<u64>,
    /// The components that have a new series which doesn't count failures.
    new_components: HashSet<u64>,
    /// The highest mean rate among the series that are not new, keyed by the hash of a service and a metric that counts
    /// failures.
    failure_rates: HashMap<u64, f64>,
}

/// What a signal says about turnover.
pub(super) enum Note {
    New(Labels),
    Ended(Labels),
    OldFailures(Labels, f64),
}

impl Note {
    pub(super) fn of(signal: &Signal, focus: Focus) -> Option<Note> {
        let Signal { labels, values, .. } = signal;
        let is_old = || !values[focus.anchor.saturating_sub(focus.delay + focus.near + 1)].is_nan();
        match signal.measure {
            Measure::Presence if values.last() == Some(&0.0) => {
                let ended = values.iter().rposition(|value| *value > 0.0)? + 1;
                (focus.distance(ended) <= focus.near).then(|| Note::Ended(labels.clone()))
            }
            Measure::Presence => {
                let began = values.iter().position(|value| *value > 0.0)?;
                let is_new = values[..began].contains(&0.0);
                (is_new && focus.distance(began) <= focus.near).then(|| Note::New(labels.clone()))
            }
            Measure::Rate(_) if is_old() && meaning::counts_failures(labels) => {
                Some(Note::OldFailures(labels.clone(), shape::mean(values)?))
            }
            _ => None,
        }
    }
}

impl Turnover {
    pub(super) fn add(&mut self, note: Note) {
        match note {
            Note::New(labels) => {
                let component = Component::of(&labels);
                self.new_metrics.insert(self.metric(&component, &labels));
                if !meaning::counts_failures(&labels) {
                    self.new_components.insert(self.hasher.hash_one(&component));
                }
            }
            Note::Ended(labels) => {
                self.ended_metrics
                    .insert(self.metric(&Component::of(&labels), &labels));
            }
            Note::OldFailures(labels, rate) => {
                let metric = self.metric(&Component::of(&labels), &labels);
                let highest = self.failure_rates.entry(metric).or_default();
                *highest = highest.max(rate);
            }
        }
    }

    /// Whether turnover explains a candidate. That is the case if its series replaces another series or was replaced,
    /// or if it counts the failures of a new instance that fails no more than usual.
    pub(super) fn explains(&self, candidate: &Candidate) -> bool {
        let Candidate {
            signal,
            component,
            shift,
            ..
        } = candidate;
        let metric = || self.metric(component, &signal.labels);
        match signal.measure {
            Measure::Presence if shift.after < shift.before => self.new_metrics.contains(&metric()),
            Measure::Presence | Measure::RateOrZero(_) if !meaning::counts_failures(&signal.labels) => {
                self.ended_metrics.contains(&metric())
            }
            Measure::Presence | Measure::RateOrZero(_)
                if self.new_components.contains(&self.hasher.hash_one(component)) =>
            {
                let is_usual = |old: &f64| shift.after <= MORE_FAILURES * old;
                // If a failure counter appears on a new instance, turnover always explains the appearance itself. The
                // counter's rate is judged separately.
                signal.measure == Measure::Presence
                    || !candidate.is_timely
                    || self.failure_rates.get(&metric()).is_some_and(is_usual)
            }
            _ => false,
        }
    }

    fn metric(&self, component: &Component, labels: &Labels) -> u64 {
        self.hasher.hash_one((&component.service, labels.get(NAME)))
    }
}
