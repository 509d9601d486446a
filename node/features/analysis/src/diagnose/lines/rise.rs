//! Decides whether a pattern is new, or far more frequent than its own past and the change in traffic would explain.

use std::ops::Range;

use quorate_logql::LinePattern;
use quorate_statistics::quantile::quantile;

use super::read::Counted;
use crate::diagnose::grid::Grid;

/// To count as risen, a pattern must have this many times the expected number of lines.
const MIN_RATIO: f64 = 3.0;
/// To count as risen, a pattern must also have this many times the lines of its busiest earlier stretch. This rules out
/// periodic jobs.
const MIN_PEAK_RATIO: f64 = 2.0;
/// To count as risen, a pattern must also exceed the expected number by this many standard deviations. Noise hardly
/// ever reaches this threshold, even if every possible onset of 5,000 patterns is tried.
pub(super) const MIN_DEVIATIONS: f64 = 4.5;
/// The minimum number of earlier lines for a pattern to count as steady. Steady patterns are used to estimate how the
/// traffic has changed.
const MIN_STEADY_LINES: u64 = 20;
/// The maximum number of steady patterns that are used to estimate the change in traffic.
const MAX_STEADY: usize = 25;
/// If there are at least this many lines before the change, the time before the first line is treated as missing data,
/// not as a time in which nothing was logged.
const MIN_DENSE_LINES: u64 = 100;

/// The counts of all patterns, and the steps that matter.
pub(super) struct History<'a> {
    /// The patterns, the most frequent first.
    pub(super) patterns: &'a [LinePattern],
    pub(super) start_ms: i64,
    pub(super) step_ms: i64,
    pub(super) steps: usize,
    /// The step in which the tenant's lines begin.
    pub(super) first: usize,
    /// The earliest step in which a cause is looked for.
    pub(super) earliest: usize,
    /// The step of the change.
    pub(super) change: usize,
}

/// How a pattern has risen.
#[derive(Debug, Clone)]
pub(super) struct Rise {
    /// The steps from the pattern's onset to its last line.
    pub(super) during: Range<usize>,
    pub(super) before: u64,
    pub(super) after: u64,
    pub(super) expected: f64,
    /// By how many standard deviations the number of lines exceeds what was expected.
    pub(super) deviations: f64,
}

pub(super) fn service_of(pattern: &LinePattern) -> &str {
    pattern.services.first().map_or("", |service| service)
}

pub(super) fn first_step(pattern: &LinePattern) -> usize {
    pattern.steps.first().map_or(0, |(step, _)| *step as usize)
}

fn lines_in(pattern: &LinePattern, steps: Range<usize>) -> u64 {
    let index_of = |bound: usize| {
        pattern
            .steps
            .partition_point(|(step, _)| (*step as usize) < bound)
    };
    let within = &pattern.steps[index_of(steps.start)..index_of(steps.end)];
    within.iter().map(|(_, lines)| lines).sum()
}

/// Returns the number of standard deviations by which the Poisson count `after` exceeds `exposure` times the count
/// `before`. Taking square roots gives both counts the same variance, and Anscombe's correction of 3/8 makes that hold
/// for small counts too.
fn deviations(before: u64, after: u64, exposure: f64) -> f64 {
    let [before, after] = [before, after].map(|count| count as f64 + 0.375);
    2.0 * (after.sqrt() - (exposure * before).sqrt()) / (1.0 + exposure).sqrt()
}

impl<'a> History<'a> {
    pub(super) fn of(counted: &'a Counted, grid: Grid, time_ms: i64) -> History<'a> {
        let patterns = &counted.patterns[..];
        let start_ms = counted.start_ms;
        let step_ms = grid.step_ms;
        let steps = ((grid.end_ms() - start_ms) / step_ms) as usize;
        let step_of = |time_ms: i64| (((time_ms - start_ms) / step_ms).max(0) as usize).min(steps - 1);
        let change = step_of(time_ms);
        let lines_before: u64 = patterns.iter().map(|one| lines_in(one, 0..change)).sum();
        let first = patterns.iter().map(first_step).min();
        let first = first.filter(|_| lines_before >= MIN_DENSE_LINES).unwrap_or(0);
        History {
            patterns,
            start_ms,
            step_ms,
            steps,
            first,
            earliest: (first.max(step_of(grid.start_ms)) + change).div_ceil(2),
            change,
        }
    }

    pub(super) fn has_past(&self) -> bool {
        self.patterns.iter().any(|one| first_step(one) < self.earliest)
    }

    /// Returns the number of the pattern's lines in each step.
    pub(super) fn counts(&self, pattern: &LinePattern) -> Vec<u64> {
        let mut counts = vec![0; self.steps];
        for (step, lines) in &pattern.steps {
            counts[(*step as usize).min(self.steps - 1)] += lines;
        }
        counts
    }

    /// Returns how the pattern has risen, or `None` if it is as frequent as usual.
    pub(super) fn rise(&self, pattern: &LinePattern) -> Option<Rise> {
        let end = (pattern.steps.last()?.0 as usize + 1).min(self.steps);
        if first_step(pattern) >= self.earliest {
            return Some(Rise {
                during: first_step(pattern).min(end - 1)..end,
                before: 0,
                after: pattern.lines,
                expected: 0.0,
                deviations: 0.0,
            });
        }
        let (onset, before) = self.onset(pattern, end)?;
        let after = pattern.lines - before;
        let past = onset - self.first;
        let length = end - onset;
        let exposure = length as f64 / past as f64;
        if deviations(before, after, exposure) < MIN_DEVIATIONS {
            return None;
        }
        let growth = self.growth(pattern, onset..end);
        let expected = before as f64 * exposure * growth;
        let width = length.min(past);
        let peak =
            busiest(&self.counts(pattern)[self.first..onset], width) as f64 * length as f64 / width as f64;
        let deviations = deviations(before, after, exposure * growth);
        let has_risen = after as f64 >= (MIN_RATIO * expected).max(MIN_PEAK_RATIO * peak * growth);
        (has_risen && deviations >= MIN_DEVIATIONS).then_some(Rise {
            during: onset..end,
            before,
            after,
            expected,
            deviations,
        })
    }

    /// Returns the step from which the pattern exceeds its past most clearly, and the number of its lines before that
    /// step.
    fn onset(&self, pattern: &LinePattern, end: usize) -> Option<(usize, u64)> {
        let steps = pattern.steps.iter().scan(0, |before, (step, lines)| {
            Some((*step as usize, std::mem::replace(before, *before + lines)))
        });
        let clarity = |(step, before): &(usize, u64)| {
            let exposure = (end - step) as f64 / (step - self.first) as f64;
            deviations(*before, pattern.lines - before, exposure)
        };
        steps
            .filter(|(step, _)| (self.earliest..end).contains(step))
            .max_by(|one, other| clarity(one).total_cmp(&clarity(other)))
    }

    /// Returns the factor by which traffic has grown in the steps `during`, which is at least 1. It is the median
    /// growth of the service's other steady patterns. If the service has too few, the steady patterns of all services
    /// are used. The growth of the total number of lines isn't used, because the incident's error lines would inflate
    /// it.
    fn growth(&self, pattern: &LinePattern, during: Range<usize>) -> f64 {
        let exposure = during.len() as f64 / (during.start - self.first) as f64;
        let ratios = |service: Option<&str>| {
            let others = self
                .patterns
                .iter()
                .take_while(|other| other.lines >= MIN_STEADY_LINES);
            let others = others
                .filter(|other| !std::ptr::eq(*other, pattern) && first_step(other) < self.earliest)
                .filter(|other| service.is_none_or(|service| service == service_of(other)));
            let ratios = others.take(MAX_STEADY).filter_map(|other| {
                let [before, after] = [0..during.start, during.clone()].map(|steps| lines_in(other, steps));
                (before >= MIN_STEADY_LINES).then(|| after as f64 / (before as f64 * exposure))
            });
            Vec::from_iter(ratios)
        };
        let own = Some(ratios(Some(service_of(pattern)))).filter(|own| own.len() >= 2);
        // The median of an empty list is NaN, which `max` ignores.
        quantile(&mut own.unwrap_or_else(|| ratios(None)), 0.5).max(1.0)
    }
}

/// Returns the largest number of lines in `width` consecutive steps.
fn busiest(counts: &[u64], width: usize) -> u64 {
    let sums = counts.iter().enumerate().scan(0, |sum, (at, count)| {
        *sum = *sum + count - at.checked_sub(width).map_or(0, |left| counts[left]);
        Some(*sum)
    });
    sums.max().unwrap_or(0)
}
