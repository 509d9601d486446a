//! Keeps the best candidates, and orders them so that the first entries of the ranking differ from each other. In this
//! module, such an entry is called a *line*. Redundant candidates are *folded*: they share one line, which shows the
//! best of them.
//!
//! Series of different services are never folded, even though a calling service changes just like the component that it
//! calls. If a series has no label that is known to name a service, any of its labels may name the service. Such series
//! are therefore folded only if they are copies of each other.

use std::collections::HashMap;

use quorate_analysis_api::diagnose::Change;
use quorate_series::Labels;
use quorate_sorting::Order as _;

use super::grid::Grid;
use super::meaning::{Component, NAME, Relation};
use super::score::{Candidate, Reference};
use super::shape::{self, Shift};
use super::signal::Measure;

/// The number of lines at which the ranking is folded and pruned.
const MAX_UNFOLDED: usize = 4_096;
/// The maximum number of lines that the ranking keeps: in total, per metric, per service, and per component.
const MAX_KEPT: [usize; 4] = [1_000, 200, 200, 50];
/// The maximum number of lines that a candidate is compared with in order to fold it. The best eligible lines are
/// tried.
const MAX_TRIED: usize = 12;
/// The maximum number of folded series whose queries a line lists.
const MAX_SIMILAR: usize = 10;
/// The minimum correlation at which two series of the same component and kind are folded into one line.
const ALIKE: f64 = 0.8;
/// The minimum correlation at which two series with about the same levels are duplicates.
const DUPLICATE: f64 = 0.9;
/// Two series are copies if they differ at every point by at most this share of the change's size.
const COPY_TOLERANCE: f64 = 0.01;
/// The factor for the score of a line about the subject's own component.
const OWN_WEIGHT: f64 = 0.75;
/// A line's score is multiplied by this factor for each line of the same component that ranks above it.
const COMPONENT_WEIGHT: f64 = 0.5;
/// A line's score is multiplied by this factor for each line that ranks above it and is about another instance of the
/// same service.
const SERVICE_WEIGHT: f64 = 0.85;
/// The number of lines that one metric may have without a penalty. One metric often shows both the failing service and
/// its callers.
const FREE_METRIC_LINES: usize = 3;
/// The factor for the scores of a metric's remaining lines. It is applied once the metric has `FREE_METRIC_LINES` lines
/// in the result, and again for each further line.
const METRIC_WEIGHT: f64 = 0.6;

/// The series that are folded into a line.
#[derive(Default)]
struct Folded {
    count: usize,
    first: Vec<(Labels, Measure)>,
}

impl Folded {
    fn add(&mut self, line: Line) {
        self.count += 1 + line.folded.count;
        let head = (line.head.signal.labels, line.head.signal.measure);
        let room = MAX_SIMILAR - self.first.len();
        self.first
            .extend([head].into_iter().chain(line.folded.first).take(room));
    }

    fn into_change(self, change: Change) -> Change {
        Change {
            similar_count: self.count,
            similar: self
                .first
                .iter()
                .map(|(labels, measure)| measure.query(labels))
                .collect(),
            ..change
        }
    }
}

struct Line {
    head: Candidate,
    folded: Folded,
}

/// The best candidates so far, in bounded memory.
#[derive(Default)]
pub(super) struct Ranking {
    lines: Vec<Line>,
    /// The duplicates of the subject.
    copies: Folded,
}

impl Ranking {
    pub(super) fn add(&mut self, head: Candidate, subject: Option<&Reference>) {
        let is_copy = subject.is_some_and(|subject| {
            subject.is_computed_from(&head.signal)
                || (head.component.relation(&subject.fixed) == Relation::Same
                    && is_duplicate(&head, &subject.shift, &subject.values))
        });
        let is_subject = head.signal.measure == Measure::Level
            && subject.is_some_and(|subject| subject.labels == head.signal.labels);
        let line = Line {
            head,
            folded: Folded::default(),
        };
        match (is_subject, is_copy) {
            (true, _) => {}
            (false, true) => self.copies.add(line),
            (false, false) => self.lines.push(line),
        }
        if self.lines.len() >= MAX_UNFOLDED {
            self.fold();
        }
    }

    /// Removes the candidates for which `keep` returns false.
    pub(super) fn retain(&mut self, keep: impl Fn(&Candidate) -> bool) {
        self.lines.retain(|line| keep(&line.head));
    }

    /// The candidates so far, without those that are folded.
    pub(super) fn candidates(&mut self) -> impl Iterator<Item = &mut Candidate> {
        self.lines.iter_mut().map(|line| &mut line.head)
    }

    fn fold(&mut self) {
        let mut lines = std::mem::take(&mut self.lines);
        lines.order_by(|Line { head: a, .. }, Line { head: b, .. }| {
            b.score
                .total_cmp(&a.score)
                .then_with(|| a.signal.labels.cmp(&b.signal.labels))
        });
        let mut of_metric: HashMap<Labels, usize> = HashMap::new();
        let mut of_service: HashMap<Labels, Vec<usize>> = HashMap::new();
        let mut of_component: HashMap<Component, Vec<usize>> = HashMap::new();
        for line in lines {
            let head = &line.head;
            let name = head.signal.labels.filter(|name| name == NAME.as_bytes());
            let service = if head.component.service.is_empty() {
                &name
            } else {
                &head.component.service
            };
            let service = of_service.entry(service.clone()).or_default();
            let metric = of_metric.entry(name).or_default();
            let component = of_component.entry(head.component.clone()).or_default();
            let kept = |at: &usize| (*at, &self.lines[*at].head);
            let alike = component
                .iter()
                .map(kept)
                .filter(|(_, kept)| may_be_alike(head, kept));
            let replicas = service
                .iter()
                .map(kept)
                .filter(|(_, kept)| may_be_replicas(head, kept));
            let into = alike
                .take(MAX_TRIED)
                .find(|(_, kept)| is_alike(head, kept))
                .or_else(|| replicas.take(MAX_TRIED).find(|(_, kept)| is_replica(head, kept)))
                .map(|(at, _)| at);
            let counts = [self.lines.len(), *metric, service.len(), component.len()];
            if let Some(at) = into {
                self.lines[at].folded.add(line);
            } else if counts.iter().zip(MAX_KEPT).all(|(count, max)| *count < max) {
                *metric += 1;
                service.push(self.lines.len());
                component.push(self.lines.len());
                self.lines.push(line);
            }
        }
    }

    /// Returns the subject with its duplicates, and the first `limit` changes.
    pub(super) fn finish(
        mut self,
        subject: Option<&Reference>,
        grid: Grid,
        limit: usize,
    ) -> (Option<Change>, Vec<Change>) {
        self.fold();
        let weigh = |line: Line| {
            let is_own = subject
                .is_some_and(|subject| line.head.component.relation(&subject.fixed) != Relation::Other);
            (line.head.score * if is_own { OWN_WEIGHT } else { 1.0 }, line)
        };
        let mut left: Vec<(f64, Line)> = self.lines.into_iter().map(weigh).collect();
        let mut changes: Vec<Change> = Vec::new();
        while changes.len() < limit
            && let Some(best) = (0..left.len()).min_by(|a, b| left[*b].0.total_cmp(&left[*a].0))
        {
            let (_, Line { head, folded }) = left.remove(best);
            let name = head.signal.labels.get(NAME);
            let earlier = changes
                .iter()
                .filter(|change| change.metric.get(NAME).map(String::as_str) == name);
            let is_frequent = earlier.count() + 1 >= FREE_METRIC_LINES;
            for (score, line) in &mut left {
                if is_frequent && line.head.signal.labels.get(NAME) == name {
                    *score *= METRIC_WEIGHT;
                }
                if line.head.component == head.component {
                    *score *= COMPONENT_WEIGHT;
                } else if is_same_service(&line.head, &head) {
                    *score *= SERVICE_WEIGHT;
                }
            }
            changes.push(folded.into_change(head.change(grid)));
        }
        (
            subject.map(|subject| self.copies.into_change(subject.change(grid))),
            changes,
        )
    }
}

fn is_same_service(a: &Candidate, b: &Candidate) -> bool {
    !a.component.service.is_empty() && a.component.service == b.component.service
}

/// Whether `candidate` may be folded into `kept`. Series that appear or vanish with a change of their component are
/// folded into that change, whatever they measure.
fn may_be_alike(candidate: &Candidate, kept: &Candidate) -> bool {
    candidate.kind == kept.kind || candidate.signal.measure == Measure::Presence
}

/// Whether two signals correlate enough to share a line. Changes in opposite directions are not alike. The exception is
/// a value compared with the presence of a series, because the direction means nothing then.
fn is_alike(a: &Candidate, b: &Candidate) -> bool {
    let is_mixed = (a.signal.measure == Measure::Presence) != (b.signal.measure == Measure::Presence);
    shape::correlation(&a.signal.values, &b.signal.values)
        .is_some_and(|correlation| correlation >= ALIKE || (is_mixed && correlation <= -ALIKE))
}

fn may_be_replicas(a: &Candidate, b: &Candidate) -> bool {
    a.signal.measure == b.signal.measure
        && has_levels_of(&a.shift, &b.shift)
        && a.signal.labels.get(NAME) == b.signal.labels.get(NAME)
}

fn is_replica(a: &Candidate, b: &Candidate) -> bool {
    if is_same_service(a, b) {
        return is_duplicate(a, &b.shift, &b.signal.values);
    }
    let tolerance = COPY_TOLERANCE * (b.shift.after - b.shift.before).abs();
    let mut points = a.signal.values.iter().zip(&b.signal.values);
    points.all(|(a, b)| (a - b).abs() <= tolerance || (a.is_nan() && b.is_nan()))
}

fn has_levels_of(a: &Shift, b: &Shift) -> bool {
    let is_near = |a: f64, b: f64| (a - b).abs() <= 0.25 * a.abs().max(b.abs());
    is_near(a.before, b.before) && is_near(a.after - a.before, b.after - b.before)
}

fn is_duplicate(candidate: &Candidate, shift: &Shift, values: &[f64]) -> bool {
    has_levels_of(&candidate.shift, shift)
        && shape::correlation(&candidate.signal.values, values)
            .is_some_and(|correlation| correlation >= DUPLICATE)
}
