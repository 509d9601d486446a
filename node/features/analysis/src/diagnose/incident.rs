//! Finds the change in a series that a given time refers to. Also finds the range of points around that change which no
//! other change disturbs.

use std::ops::Range;

use super::grid::Grid;
use super::shape::{self, Shift};

/// The smallest tolerance, in points, within which a change counts as being at a given point.
pub(super) const MIN_SLACK: usize = 3;
/// The minimum number of points that is needed to establish the usual level of a series. It is also the minimum
/// distance at which two changes count as separate.
pub(super) const MIN_HISTORY: usize = 12;
/// The precision with which a user is assumed to know the time of a change.
const EXACT_MS: i64 = 90_000;
/// The maximum distance between the given time and the change that the user means by it.
const NEAR_MS: i64 = 300_000;
/// The `Shift::surprise` at which certainty is capped. Beyond it, one change is no more certain than another.
const STRONG_SURPRISE: f64 = 6.0;
/// The maximum number of earlier changes that the search skips on its way to the given time.
const MAX_EARLIER: usize = 4;

/// The time that a diagnosis explains, and the tolerances around it. All fields except `among` are measured in points
/// of a grid.
#[derive(Debug, Clone, Copy)]
pub(super) struct Focus {
    pub(super) anchor: usize,
    /// A change within this distance of `anchor` counts as happening at that point.
    pub(super) exact: usize,
    /// A change within this distance of `anchor` may still be the change that the user means.
    pub(super) near: usize,
    /// How long the series takes to follow a change, such as the range of a rate.
    pub(super) delay: usize,
    /// The number of series that are searched. Among more series, noise produces larger changes by chance.
    pub(super) among: usize,
}

impl Focus {
    pub(super) fn new(grid: Grid, time_ms: i64, delay_ms: i64) -> Focus {
        let points = |duration_ms: i64| ((duration_ms / grid.step_ms) as usize).min(grid.len);
        Focus {
            anchor: grid.index_of(time_ms),
            exact: points(EXACT_MS).max(MIN_SLACK),
            near: points(NEAR_MS).max(MIN_SLACK),
            delay: points(delay_ms),
            among: 1,
        }
    }

    /// Returns the distance between `onset` and `anchor`, in points. For an onset before `anchor`, `delay` is
    /// subtracted.
    pub(super) fn distance(&self, onset: usize) -> usize {
        match self.anchor.checked_sub(onset) {
            Some(earlier) => earlier.saturating_sub(self.delay),
            None => onset - self.anchor,
        }
    }
}

/// A change of a series.
pub(super) struct Incident {
    pub(super) shift: Shift,
    /// The range of points that begins after any earlier change, and ends before any later change that is larger. If
    /// points outside this range were compared, series that belong to those other changes would correlate too.
    pub(super) calm: Range<usize>,
    /// The distance in points between the change and `Focus::anchor`, the diagnosed time. It is 0 for a change that is
    /// still growing at that time.
    pub(super) distance: usize,
}

impl Incident {
    /// Finds the change nearest to the focus that exceeds the noise, even if other changes are larger.
    pub(super) fn find(values: &[f64], focus: Focus) -> Option<Incident> {
        let mut found = Incident::nearest(values, 0, focus)?;
        // An earlier change makes the past look noisy, and so hides a smaller change after it. Search again after each
        // change that is found.
        for _ in 0..MAX_EARLIER {
            match found.next(values, focus) {
                Some(next) => found = next,
                None => break,
            }
        }
        // Ignore a change that is nearer to the beginning of the series than to the focus. Such a change is part of the
        // startup, like a cache that fills.
        let is_start = values[0].is_nan()
            && found.calm.start == 0
            && found.shift.during.start < focus.anchor
            && found.shift.baseline < found.distance.min(focus.near)
            && found.distance > focus.exact;
        (!is_start).then(|| found.before_larger(values, focus).unwrap_or(found))
    }

    /// Finds the largest change within `part` near the point `at`, whether or not it exceeds the noise.
    pub(super) fn around(
        values: &[f64],
        mut part: Range<usize>,
        (at, slack): (usize, usize),
        focus: Focus,
    ) -> Option<Incident> {
        let mut calm = shape::only(values, part.clone());
        let mut shift = Shift::find(&calm, at, slack)?;
        if let Some(previous) = shift.previous(&calm, MIN_HISTORY) {
            // Begin a little after the previous change has ended, because the other series may recover from it later
            // than this series.
            part.start = previous + (shift.during.start - previous) / 4;
            calm[..part.start].fill(f64::NAN);
            shift = Shift::find(&calm, shift.during.start, MIN_SLACK)?;
        }
        let onset = shift.during.start;
        let distance = if shift.grows_until(&calm, focus.anchor) {
            0
        } else {
            // A change within a gap may have begun at any of its points.
            let gap = calm[..onset].iter().rev().take_while(|value| value.is_nan());
            focus.distance(focus.anchor.clamp(onset - gap.count(), onset))
        };
        Some(Incident {
            shift,
            calm: part,
            distance,
        })
    }

    /// Finds three changes from the point `from` on: the largest at the focus, the largest near the focus, and the
    /// largest anywhere. Returns one of those that exceed the noise. It prefers a change near the focus, then a change
    /// that is no outlier, then the nearest, and then the most certain.
    fn nearest(values: &[f64], from: usize, focus: Focus) -> Option<Incident> {
        let found = [MIN_SLACK, focus.near, values.len()]
            .into_iter()
            .filter_map(|slack| Incident::around(values, from..values.len(), (focus.anchor, slack), focus))
            .filter(|found| found.shift.is_beyond_noise(focus.among));
        let remoteness = |found: &Incident| {
            (
                found.distance > focus.near,
                found.is_outlier(values),
                found.distance.max(focus.exact),
            )
        };
        found.min_by(|a, b| {
            remoteness(a)
                .cmp(&remoteness(b))
                .then(b.certainty().total_cmp(&a.certainty()))
        })
    }

    /// Returns a later change that is nearer to the diagnosed time, if the user more likely meant that change.
    fn next(&self, values: &[f64], focus: Focus) -> Option<Incident> {
        let Shift {
            during,
            before,
            after,
            ..
        } = &self.shift;
        if self.distance <= MIN_SLACK || during.start > focus.anchor {
            return None;
        }
        let is_over = during.end <= focus.anchor;
        let settled = if is_over { during.end } else { during.start } + focus.delay;
        let next = Incident::nearest(values, settled.min(values.len()), focus)?;
        let is_recovery = (next.shift.after - before).abs() < (after - before).abs() / 4.0 && !is_over;
        // A series is noisier during an incident, so a small change on top of the incident's level must be very clear
        // to count.
        let is_slight = !is_over
            && next.shift.surprise < STRONG_SURPRISE
            && (next.shift.after - next.shift.before).abs() < (after - before).abs() / 4.0;
        // Even a series that wanders is calm over some short stretch, so a later change can look clear against a short
        // baseline. `next` was measured only on the points after this change, so it is accepted only if this change is
        // at least as certain as `next`.
        let is_meant = next.distance < self.distance
            && self.certainty() >= next.certainty()
            && next.shift.baseline >= MIN_HISTORY.max(focus.delay)
            && !next.is_outlier(values)
            && !is_slight
            && !(is_recovery && self.distance <= focus.near);
        is_meant.then_some(next)
    }

    /// If a far larger change follows after the focus, measures this change again on the points before the larger
    /// change. Returns `None` if no such change follows, or if this change then no longer exceeds the noise.
    fn before_larger(&self, values: &[f64], focus: Focus) -> Option<Incident> {
        let onset = self.shift.during.start;
        let len = values.len();
        let settled = (onset + focus.delay).min(len);
        let later = Shift::find(&shape::only(values, settled..len), settled + MIN_HISTORY, len)?;
        let end = later.during.start.saturating_sub(focus.delay / 2 + MIN_SLACK);
        let is_separate = end > focus.anchor.max(onset)
            && later.baseline >= MIN_HISTORY
            && later.surprise >= STRONG_SURPRISE
            && (later.after - later.before).abs() > 2.0 * (later.before - self.shift.before).abs();
        if !is_separate {
            return None;
        }
        Incident::around(values, self.calm.start..end, (onset, MIN_SLACK), focus)
            .filter(|found| found.shift.is_beyond_noise(focus.among))
    }

    fn certainty(&self) -> f64 {
        self.shift.surprise.min(STRONG_SURPRISE)
    }

    /// Whether the change is a single point, after which the series went back to its level. A change at the very last
    /// point is no outlier, because an alert may fire at the first point of a change.
    fn is_outlier(&self, values: &[f64]) -> bool {
        let during = &self.shift.during;
        during.len() == 1 && values[during.end..].iter().any(|value| !value.is_nan())
    }

    /// Whether the change is still in progress at the focus, or ended shortly before it.
    pub(super) fn lasts(&self, focus: Focus) -> bool {
        let during = &self.shift.during;
        (during.start..during.end + focus.near).contains(&focus.anchor)
    }
}
