//! Scores how well the change of a signal matches the subject. A diagnosis without a subject has only a time to match,
//! which is called a *bare time*.
//!
//! A score is a correlation multiplied by weights of at most 1. The correlation needs no threshold and no unit. The
//! weights decide among the many series that correlate about equally well in an incident.

use std::ops::Range;

use quorate_analysis_api::diagnose::{Change, Kind, Presence};
use quorate_series::Labels;

use super::finding::Basis;
use super::grid::{Grid, seconds};
use super::incident::{Focus, Incident, MIN_HISTORY};
use super::meaning::{self, Component};
use super::shape::{self, Shift};
use super::signal::{Measure, Signal, Statistic};

/// The minimum correlation for a signal to be examined further.
const MIN_CORRELATION: f64 = 0.3;
/// The minimum score for a signal to be listed.
const MIN_SCORE: f64 = 0.2;
/// The `Shift::surprise` at which a change loses 35 % of its score. With a lower surprise, the change loses up to 70 %.
const HALF_SURPRISE: f64 = 3.0;
/// The weight of a series whose only change is that it is new. Such a series fits any step perfectly, and new series
/// appear all the time.
const NEW_WEIGHT: f64 = 0.5;
/// A change that is smaller than this share of the signal's level loses up to half of its weight.
const SLIGHT: f64 = 0.05;
/// The minimum correlation at which a signal counts as having changed with the subject even if their onsets differ, as
/// they may in a gradual change.
const CLOSE_CORRELATION: f64 = 0.8;

/// The subject's values on the grid, which signals are compared with.
#[derive(Debug, Clone)]
pub(super) struct Reference {
    pub(super) labels: Labels,
    /// The subject's labels, together with those that its selectors fix.
    pub(super) fixed: Labels,
    pub(super) query: String,
    pub(super) kind: Kind,
    pub(super) basis: Basis,
    pub(super) values: Vec<f64>,
    pub(super) shift: Shift,
    /// The longest range in the subject's expression. The subject follows a change with up to this delay.
    pub(super) window_ms: i64,
}

/// A signal that changed.
#[derive(Debug, Clone)]
pub(super) struct Candidate {
    pub(super) signal: Signal,
    pub(super) component: Component,
    pub(super) kind: Kind,
    pub(super) shift: Shift,
    pub(super) correlation: f64,
    pub(super) score: f64,
    /// Whether the signal's onset coincides with that of the subject, or with the bare time.
    pub(super) is_timely: bool,
    /// Whether a user should look at this change first, provided that it is not noise.
    is_lead: bool,
}

/// Scores signals against the subject, or against a bare time.
pub(super) struct Scorer {
    pub(super) grid: Grid,
    pub(super) time_ms: i64,
    /// The subject, or `None` for a bare time.
    pub(super) subject: Option<Reference>,
    /// The onset of the subject, or the bare time.
    pub(super) focus: Focus,
}

/// How a signal changed, before its labels are looked at.
struct Match {
    shift: Shift,
    correlation: f64,
    score: f64,
    /// The distance from the focus, in points.
    distance: usize,
}

impl Scorer {
    pub(super) fn new(grid: Grid, time_ms: i64, subject: Option<Reference>) -> Scorer {
        let focus = match &subject {
            // The delay is half of the window, because a rate shows a step at the latest after half of its window.
            Some(subject) => Focus::new(
                grid,
                grid.time_ms(subject.shift.during.start),
                subject.window_ms / 2,
            ),
            None => Focus::new(grid, time_ms, 0),
        };
        Scorer {
            grid,
            time_ms,
            subject,
            focus,
        }
    }

    /// Scores a signal. Returns `None` if it did not change with the subject.
    pub(super) fn score(&self, mut signal: Signal) -> Option<Candidate> {
        match (signal.measure, self.distant_beginning(&signal)) {
            (_, None) => {}
            // Ignore the beginning of the series, but keep the signal, because the series may still vanish at the
            // focus.
            (Measure::Presence, Some(began)) => signal.values[..began].fill(f64::NAN),
            // Drop this `RateOrZero` signal. The counter's plain `Rate` signal covers the time since the counter began.
            (_, Some(_)) => return None,
        }
        if !shape::varies(&signal.values) {
            return None;
        }
        let Match {
            shift,
            correlation,
            score,
            distance,
        } = match &self.subject {
            Some(subject) => self.with_subject(&signal, subject)?,
            None => self.with_time(&signal)?,
        };
        let score = score * (1.0 - 0.7 * HALF_SURPRISE / (HALF_SURPRISE + shift.surprise));
        if score < MIN_SCORE || shape::is_straight(&signal.values) {
            return None;
        }
        let kind = kind_of(&signal, &shift);
        let score = score * self.weight(signal.measure, kind, &shift, correlation);
        if score < MIN_SCORE {
            return None;
        }
        let importance = importance(&signal, kind, &shift);
        let is_timely = distance <= self.focus.exact;
        let lasts = self.lasting(&signal, &shift) >= 0.5;
        let (nearness, fits) = match self.subject {
            Some(_) => (
                1.0,
                (is_timely && lasts) || correlation.abs() >= CLOSE_CORRELATION,
            ),
            // A distant change ranks lower but stays in the list, because the user's time may be wrong.
            None => (shape::nearness(distance, self.focus.exact), is_timely && lasts),
        };
        Some(Candidate {
            score: score * importance * nearness,
            is_timely,
            is_lead: fits
                && importance >= 1.0
                && shift.baseline >= MIN_HISTORY
                && shift.surprise >= HALF_SURPRISE,
            component: Component::of(&signal.labels),
            signal,
            kind,
            shift,
            correlation,
        })
    }

    /// Returns the point at which the signal's series began, if that was far from the focus and therefore explains
    /// nothing.
    fn distant_beginning(&self, signal: &Signal) -> Option<usize> {
        if !may_be_new(signal.measure) {
            return None;
        }
        let began = signal.values.iter().position(|value| *value > 0.0)?;
        let is_new = signal.values[..began].contains(&0.0);
        (is_new && self.focus.distance(began) > self.focus.near).then_some(began)
    }

    fn with_subject(&self, signal: &Signal, subject: &Reference) -> Option<Match> {
        let values = &signal.values;
        let direct = shape::correlation(values, &subject.values)?;
        // A subject such as `rate(x[5m])` turns a step into a ramp. So also correlate the signal after smoothing it
        // over the same window.
        let width = (subject.window_ms / self.grid.step_ms) as usize;
        let delayed =
            (width > 2).then(|| shape::correlation(&shape::smoothed(values, width), &subject.values));
        let delayed = delayed.flatten().unwrap_or_default();
        if direct.abs().max(delayed.abs()) < MIN_CORRELATION {
            return None;
        }
        let during = subject.shift.during.clone();
        let shift = Shift::find(values, during.start, (during.len() / 2).max(3))?;
        // Smoothed noise correlates by chance, so the delayed correlation counts only for a lasting step.
        let delayed_score = (delayed * shift.fit(values)).abs() * self.lasting(signal, &shift);
        let (correlation, score) = if delayed_score > direct.abs() {
            (delayed, delayed_score)
        } else {
            (direct, direct.abs())
        };
        let distance = self.focus.distance(shift.during.start);
        let timing = 0.6 + 0.4 * shape::nearness(distance, self.focus.exact);
        let coverage = coverage(values, &subject.values, during);
        Some(Match {
            distance,
            shift,
            correlation,
            score: score * timing * coverage.sqrt(),
        })
    }

    fn with_time(&self, signal: &Signal) -> Option<Match> {
        let values = &signal.values;
        let len = self.grid.len;
        // Most series have nothing but noise, and this check is cheaper than the full search.
        let has_change = |slack| {
            Shift::find(values, self.focus.anchor, slack).is_some_and(|shift| shift.is_beyond_noise(1))
        };
        if !has_change(self.focus.near) && !has_change(len) {
            return None;
        }
        let focus = Focus {
            delay: (signal.measure.rate_window_ms() / self.grid.step_ms) as usize,
            ..self.focus
        };
        let Incident { shift, calm, .. } = Incident::find(values, focus)?;
        let correlation = shift.fit(&shape::only(values, calm));
        let history = (shift.baseline as f64 / MIN_HISTORY as f64).min(1.0);
        Some(Match {
            score: correlation.abs() * history * self.lasting(signal, &shift),
            // The distance is taken from the onset, because a series that has long been growing did not change at the
            // given time.
            distance: focus.distance(shift.during.start),
            shift,
            correlation,
        })
    }

    /// Returns a weight from 0 to 1 that grows with the duration of a shift. Without it, a single rare event would
    /// score high, because it correlates perfectly with a shift of that short duration.
    fn lasting(&self, signal: &Signal, shift: &Shift) -> f64 {
        let lasted_ms = self.grid.step_ms * shift.during.len() as i64;
        let samples = lasted_ms as f64 / signal.resolution_ms.max(self.grid.step_ms) as f64;
        samples.powi(2) / (samples.powi(2) + 2.0)
    }

    /// Returns a weight based on what a signal measures, and on the relative size of its change.
    fn weight(&self, measure: Measure, kind: Kind, shift: &Shift, correlation: f64) -> f64 {
        // Errors always count as a full-size change. A fall in availability from 100 to 97 % is severe, though it is
        // small in relative terms.
        let size = if kind == Kind::Errors {
            1.0
        } else {
            shift.relative()
        };
        let of_kind_and_size = match &self.subject {
            Some(subject) => {
                let of_kind = match kind {
                    // The latency of a service is part of the latency of its callers, so both move in the same
                    // direction. An opposite change is less likely to be the cause.
                    Kind::Latency if subject.kind == kind && correlation < 0.0 => 0.65,
                    _ if kind == subject.kind => 1.0,
                    // Falling traffic is usually a symptom: it falls everywhere downstream of a component that is slow
                    // or fails.
                    Kind::Load if shift.after < shift.before => 0.65,
                    _ => 0.85,
                };
                // Prefer large relative changes. A delay or a failure is diluted on its way to the callers, so it is
                // largest at its source.
                of_kind * (0.75 + 0.25 * size)
            }
            None => {
                let of_kind = match kind {
                    Kind::Errors => 1.0,
                    Kind::Latency => 0.9,
                    Kind::Load | Kind::Resources => 0.8,
                    Kind::Other => 0.7,
                };
                of_kind * (0.3 + 0.7 * size)
            }
        };
        // Presence weighs a little less, because the `up` series of a dead target is more informative than any of its
        // vanished series.
        of_kind_and_size * if measure == Measure::Presence { 0.9 } else { 1.0 }
    }
}

/// Returns the share of the subject's points at which the signal also has a value. The share is computed separately
/// before and during the subject's change, and the two are multiplied. A young series is not penalized if it has twice
/// the minimum history.
fn coverage(values: &[f64], subject: &[f64], during: Range<usize>) -> f64 {
    let share = |part: Range<usize>| {
        let pairs = values[part.clone()].iter().zip(&subject[part]);
        let common = pairs.filter(|(_, subject)| !subject.is_nan());
        shape::coverage(&Vec::from_iter(common.map(|(value, _)| *value)))
    };
    let first = values.iter().take_while(|value| value.is_nan()).count();
    share(first.min(during.start.saturating_sub(2 * MIN_HISTORY))..during.start) * share(during)
}

fn may_be_new(measure: Measure) -> bool {
    matches!(measure, Measure::Presence | Measure::RateOrZero(_))
}

/// Returns a weight that lowers the score of changes that are clear but mostly harmless. It moves them down the list,
/// but never off it.
fn importance(signal: &Signal, kind: Kind, shift: &Shift) -> f64 {
    if may_be_new(signal.measure) && shift.after > shift.before && !meaning::counts_failures(&signal.labels) {
        NEW_WEIGHT
    } else if kind == Kind::Errors {
        1.0
    } else {
        // Weigh small changes down. Otherwise, memory that grows by one page would count as a perfect step without any
        // noise.
        0.5 + 0.5 * (shift.relative() / SLIGHT).min(1.0)
    }
}

fn kind_of(signal: &Signal, shift: &Shift) -> Kind {
    let kind = match signal.measure {
        Measure::Quantile(..) | Measure::Mean(_) | Measure::Native(..) => {
            meaning::kind_of_distribution(&signal.labels)
        }
        _ => meaning::kind(&signal.labels),
    };
    match (signal.measure, kind) {
        (Measure::Presence, _) if shift.after < shift.before => Kind::Errors,
        (Measure::Native(Statistic::Count, _), Kind::Latency) => Kind::Load,
        (_, kind) => kind,
    }
}

impl Reference {
    /// Whether a signal is just another view of the series that the subject is computed from. A gap in that series
    /// doesn't count as such a view, because it explains why a rate falls.
    pub(super) fn is_computed_from(&self, signal: &Signal) -> bool {
        signal.labels == self.fixed && (signal.measure != Measure::Presence || self.basis != Basis::Values)
    }

    pub(super) fn change(&self, grid: Grid) -> Change {
        Change {
            presence: (self.basis == Basis::Presence).then(|| presence(&self.shift)),
            ..change(
                &self.labels,
                self.query.clone(),
                self.kind,
                &self.shift,
                &self.values,
                grid,
            )
        }
    }
}

impl Candidate {
    /// Whether the candidate's change exceeds what chance produces among `among` series.
    pub(super) fn stands_out(&self, among: usize) -> bool {
        self.is_lead && self.shift.is_beyond_noise(among)
    }

    /// Lowers the candidate's score, so that it ranks below the series whose only change is that they are new.
    pub(super) fn discount(&mut self) {
        self.score *= NEW_WEIGHT.powi(2);
        self.is_lead = false;
    }

    pub(super) fn change(&self, grid: Grid) -> Change {
        let Signal {
            labels,
            measure,
            values,
            ..
        } = &self.signal;
        // Move the onset back by half of the window, because a rate shows a step only when the step is well within its
        // window.
        let onset_ms = grid.time_ms(self.shift.during.start) - measure.rate_window_ms() / 2;
        Change {
            onset: seconds(onset_ms.max(grid.start_ms)),
            presence: (*measure == Measure::Presence).then(|| presence(&self.shift)),
            correlation: self.correlation,
            ..change(
                labels,
                measure.query(labels),
                self.kind,
                &self.shift,
                values,
                grid,
            )
        }
    }
}

fn presence(shift: &Shift) -> Presence {
    if shift.after > shift.before {
        Presence::Appeared
    } else {
        Presence::Vanished
    }
}

fn change(labels: &Labels, query: String, kind: Kind, shift: &Shift, values: &[f64], grid: Grid) -> Change {
    Change {
        metric: labels
            .iter()
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect(),
        query,
        kind,
        presence: None,
        correlation: 1.0,
        before: shift.before,
        after: shift.after,
        onset: seconds(grid.time_ms(shift.during.start)),
        values: values
            .iter()
            .map(|value| (!value.is_nan()).then_some(*value))
            .collect(),
        similar_count: 0,
        similar: Vec::new(),
    }
}
