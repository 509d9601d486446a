//! Decides which event in one series of the subject is explained: a change of its values, its beginning, or its end.

use quorate_analysis_api::diagnose::Doubt;
use quorate_query::value::MatrixSeries;

use super::doubt::{self, Missing};
use super::expression::Quantity;
use super::grid::{Grid, usable};
use super::incident::{Focus, Incident, MIN_HISTORY, MIN_SLACK};
use super::{meaning, shape};

/// Which values stand for the subject when it is compared with other series.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Basis {
    Values,
    /// The subject's values, and 0 where it has no value. For example, `count(up == 0)` and the rate of a new counter
    /// have no values before an incident.
    ValuesOrZero,
    /// 1 where the subject exists, and 0 where it doesn't. Filling in values would be wrong, because a pod that doesn't
    /// exist doesn't have a latency of 0.
    Presence,
}

/// How likely it is that the user meant this change. Among several series or quantities, the greatest relevance wins.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Relevance {
    Distant,
    /// The series began or ended near the diagnosed time. This is weak evidence, because series do so in every rollout.
    Turnover,
    Near,
}

/// The change of one series of the subject.
pub(super) struct Finding {
    pub(super) values: Vec<f64>,
    pub(super) basis: Basis,
    pub(super) incident: Incident,
    pub(super) relevance: Relevance,
    pub(super) doubt: Option<Doubt>,
}

/// The values of a series at the points of the grid on which it was evaluated.
pub(super) fn points(series: &MatrixSeries, grid: Grid) -> Vec<f64> {
    let mut values = vec![f64::NAN; grid.len];
    for (time_ms, value) in series.timestamps_ms.iter().zip(&series.values) {
        values[grid.index_of(*time_ms)] = usable(*value);
    }
    values
}

/// Searches the series of one quantity for the change to explain.
pub(super) struct Finder {
    grid: Grid,
    time_ms: i64,
    focus: Focus,
    /// Whether the diagnosed time is the time of an alert. An alert notices a change only after the delay that its
    /// expression causes.
    is_alert: bool,
    counts: bool,
    counts_failures: bool,
}

/// One series on the grid.
struct Course {
    values: Vec<f64>,
    /// Whether the series exists at each point. A point with an unusable value still exists, and `or vector(0)` would
    /// not replace that value.
    exists: Vec<bool>,
    /// Whether the series counts something, so that having no value means 0.
    counts: bool,
    counts_failures: bool,
}

impl Finder {
    /// Creates a finder. `among` is the number of series of the quantity that could be meant.
    pub(super) fn new(quantity: &Quantity, grid: Grid, time_ms: i64, among: usize, is_alert: bool) -> Finder {
        Finder {
            grid,
            time_ms,
            focus: Focus {
                among,
                ..Focus::new(grid, time_ms, quantity.window_ms().max(quantity.wait_ms))
            },
            is_alert,
            counts: quantity.counts(),
            counts_failures: quantity.counts_failures(),
        }
    }

    pub(super) fn find(&self, series: &MatrixSeries) -> Result<Finding, Missing> {
        let Finder { grid, focus, .. } = *self;
        let mut exists = vec![false; grid.len];
        for time_ms in series.timestamps_ms.iter() {
            exists[grid.index_of(*time_ms)] = true;
        }
        let first = exists.iter().position(|exists| *exists).ok_or(Missing::Series)?;
        let last = exists.iter().rposition(|exists| *exists).unwrap_or(first);
        let counts_failures = self.counts_failures || meaning::counts_failures(&series.labels);
        let course = Course {
            values: points(series, grid),
            exists,
            counts: self.counts || counts_failures,
            counts_failures,
        };
        let values = without_ramps(&course.values, (first, last), focus.delay);
        let settled = values.iter().take_while(|value| value.is_nan()).count();
        let own = Incident::find(&values, focus).filter(|_| settled < focus.anchor);
        let is_near = |own: &&Incident| own.distance <= focus.near;
        let own_apart = own.as_ref().filter(is_near);
        let own_apart = own_apart.map(|own| own.shift.during.start.abs_diff(focus.anchor));
        if let Some(beginning) = self.beginning(&course, own_apart) {
            return Ok(beginning);
        }
        if own_apart.is_none() {
            if let Some(end) = self.end(&course) {
                return Ok(end);
            }
            if focus.distance(last + 1) > focus.near && last < focus.anchor {
                return Err(Missing::Ended(grid.time_ms(last)));
            }
        }
        let Some(incident) = own else {
            return Err(match first {
                _ if focus.anchor < settled + MIN_HISTORY => Missing::History(grid.time_ms(first)),
                _ if !shape::varies(&course.values) => Missing::Change,
                0 => Missing::ClearChange,
                _ => Missing::ClearChangeSince(grid.time_ms(first)),
            });
        };
        let onset_ms = grid.time_ms(incident.shift.during.start);
        let (relevance, doubt) = if own_apart.is_some() {
            let baseline = incident.shift.baseline;
            // In a rate that began recently, the windows of the points overlap, so there are fewer independent points
            // than it seems.
            let is_short = baseline < MIN_HISTORY || (first > 0 && baseline < focus.delay);
            let doubt = is_short.then(|| doubt::short_history(baseline as i64 * grid.step_ms));
            (Relevance::Near, doubt)
        } else if incident.lasts(focus) {
            (Relevance::Distant, Some(doubt::distant(onset_ms, self.time_ms)))
        } else {
            return Err(Missing::NearChange(onset_ms));
        };
        Ok(Finding {
            values,
            basis: Basis::Values,
            incident,
            relevance,
            doubt,
        })
    }

    /// Returns a finding for the beginning of the series, if it began at the diagnosed time. A series that counts
    /// failures may have begun a little earlier.
    ///
    /// `own_apart` is the distance in points from that time to a change of the series' values. If that change is nearer
    /// than the beginning, it takes precedence, unless the beginning is within `focus.exact` points of the time.
    fn beginning(&self, course: &Course, own_apart: Option<usize>) -> Option<Finding> {
        let focus = self.focus;
        let at = self.nearest_edge(course, true)?;
        let apart = at.abs_diff(focus.anchor);
        let distance = if self.is_alert || course.counts_failures {
            focus.distance(at)
        } else {
            apart
        };
        let is_new = course.exists[..at].iter().filter(|exists| **exists).count() * 3 < at;
        let reach = if course.counts_failures {
            focus.near
        } else {
            focus.exact
        };
        if !is_new || distance > reach || own_apart.is_some_and(|own| apart > own.max(focus.exact)) {
            return None;
        }
        let filled = if course.counts { 0..self.grid.len } else { 0..at };
        let mut found = self.filled(course, filled, at)?;
        if course.counts_failures {
            found.relevance = Relevance::Near;
        }
        let is_incident = course.counts && distance <= focus.exact;
        found.doubt = (!is_incident).then(|| doubt::began(self.grid.time_ms(at), self.time_ms));
        Some(found)
    }

    /// Returns a finding for the end of the series, or for a gap in it. The series must be missing at about the
    /// diagnosed time, and must not have been missing for long.
    fn end(&self, course: &Course) -> Option<Finding> {
        let focus = self.focus;
        let len = self.grid.len;
        let at = self.nearest_edge(course, false)?;
        let back = (at..len).find(|at| course.exists[*at]).unwrap_or(len);
        // Allow for a delay, because a range keeps a series alive after its last sample. Also require a gap of at least
        // two points, because the newest sample may just be late.
        let is_at_time = at <= focus.anchor + focus.exact + focus.delay
            && focus.anchor <= (back + focus.exact).min(at + focus.near);
        if !is_at_time || back - at < 2 {
            return None;
        }
        let mut found = self.filled(course, at..back, at)?;
        found.doubt = (back < len).then(|| doubt::gap(self.grid.time_ms(at), self.time_ms));
        Some(found)
    }

    /// Returns the point nearest to the diagnosed time at which the series begins to exist, or at which it ceases to
    /// exist if `begins` is false.
    fn nearest_edge(&self, course: &Course, begins: bool) -> Option<usize> {
        let edges = (1..self.grid.len).filter(|at| course.exists[at - 1..=*at] == [!begins, begins]);
        edges.min_by_key(|at| at.abs_diff(self.focus.anchor))
    }

    /// Returns a finding for the change at the point `at`. Within `part`, points at which the series is missing count
    /// as 0.
    fn filled(&self, course: &Course, part: std::ops::Range<usize>, at: usize) -> Option<Finding> {
        let value = |(at, value): (usize, &f64)| match (course.exists[at], course.counts) {
            (true, true) => *value,
            (true, false) => 1.0,
            (false, _) if part.contains(&at) => 0.0,
            (false, _) => f64::NAN,
        };
        let values: Vec<f64> = course.values.iter().enumerate().map(value).collect();
        Some(Finding {
            incident: Incident::around(&values, 0..values.len(), (at, MIN_SLACK), self.focus)?,
            values,
            basis: if course.counts {
                Basis::ValuesOrZero
            } else {
                Basis::Presence
            },
            relevance: Relevance::Turnover,
            doubt: None,
        })
    }
}

/// Removes the ramps at both ends of a rate. A rate rises while its range fills with the first samples of a counter,
/// and falls as the last samples leave the range. Neither ramp is a real change in what is counted.
fn without_ramps(values: &[f64], (first, last): (usize, usize), delay: usize) -> Vec<f64> {
    let pairs = || values[first..=last].windows(2);
    let rising = pairs().take(delay).take_while(|pair| pair[0] < pair[1]).count();
    let falling = pairs()
        .rev()
        .take(delay)
        .take_while(|pair| pair[0] > pair[1])
        .count();
    let start = if first > 0 { first + rising } else { 0 };
    let end = if last + 1 < values.len() {
        last + 1 - falling
    } else {
        last + 1
    };
    shape::only(values, start..end)
}
