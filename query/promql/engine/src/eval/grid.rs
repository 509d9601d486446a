//! The times at which an expression is evaluated.

use std::ops::Range;

use crate::value::{EvalError, LimitKind};

/// If a series has more than this many steps per sample, it is searched for gaps, so that the steps within the gaps can
/// be skipped. For denser series, the search costs more than it saves.
const STEPS_PER_SAMPLE_WITH_GAPS: usize = 8;

/// Evenly spaced steps. There may be none.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Grid {
    start_ms: i64,
    /// The end of the range. The last step may be earlier.
    end_ms: i64,
    /// The distance between steps, which is positive if there is more than one.
    step_ms: i64,
    /// How many steps.
    pub(super) count: usize,
}

impl Grid {
    /// One step only.
    pub(super) fn instant(time_ms: i64) -> Grid {
        Grid {
            start_ms: time_ms,
            end_ms: time_ms,
            step_ms: 0,
            count: 1,
        }
    }

    /// Returns a grid with a step at `start_ms`, and then one every `step_ms` up to and including `end_ms`.
    pub(super) fn range(start_ms: i64, end_ms: i64, step_ms: i64, max_steps: u64) -> Result<Grid, EvalError> {
        if end_ms < start_ms {
            return Ok(Grid {
                start_ms,
                end_ms,
                step_ms,
                count: 0,
            });
        }
        // The difference of two i64 fits u64.
        let steps = end_ms.abs_diff(start_ms) / step_ms.unsigned_abs().max(1);
        if steps >= max_steps {
            return Err(EvalError::Limit {
                limit: LimitKind::Steps,
                max: max_steps,
            });
        }
        let too_many = EvalError::Limit {
            limit: LimitKind::Steps,
            max: max_steps,
        };
        Ok(Grid {
            start_ms,
            end_ms,
            step_ms,
            count: usize::try_from(steps + 1).map_err(|_| too_many)?,
        })
    }

    /// Returns a grid of `count` steps from `start_ms` on, in Unix milliseconds. Returns `None` if `step_ms` is
    /// negative, if it is 0 and there are several steps, or if the last step is about `i64::MAX / 2` or more from the
    /// epoch.
    pub(super) fn of(start_ms: i64, step_ms: i64, count: usize) -> Option<Grid> {
        let steps = i64::try_from(count.saturating_sub(1)).ok()?;
        let is_valid = step_ms >= 0 && (steps == 0 || step_ms > 0);
        let last_ms = step_ms.checked_mul(steps)?.checked_add(start_ms)?;
        (is_valid && last_ms.checked_abs()? < i64::MAX / 2).then_some(Grid {
            start_ms,
            end_ms: last_ms,
            step_ms,
            count,
        })
    }

    /// Returns the steps of a subquery whose outer query runs on `outer`. They are the multiples of the subquery's
    /// step, counted from the epoch.
    pub(super) fn of_subquery(
        step_ms: i64,
        times: Times,
        range_ms: i64,
        outer: Grid,
        max_steps: u64,
    ) -> Result<Grid, EvalError> {
        let Some((first, last)) = outer.span(times) else {
            return Ok(Grid {
                start_ms: 0,
                end_ms: 0,
                step_ms,
                count: 0,
            });
        };
        // Find the first multiple of the step after `before`. The division rounds towards zero, as it does in
        // Prometheus.
        let before = first.saturating_sub(range_ms);
        let mut start_ms = step_ms * (before / step_ms);
        if start_ms <= before {
            start_ms = start_ms.saturating_add(step_ms);
        }
        let grid = Grid::range(start_ms, last, step_ms, max_steps)?;
        Ok(Grid {
            end_ms: times.reference_ms(outer.end_ms),
            ..grid
        })
    }

    /// Whether the grid starts and ends at the same time. A range that is merely too short for a second step is not an
    /// instant.
    pub(super) fn is_instant(self) -> bool {
        self.start_ms == self.end_ms
    }

    /// The first step alone.
    pub(super) fn first_only(self) -> Grid {
        Grid {
            end_ms: self.start_ms,
            count: self.count.min(1),
            ..self
        }
    }

    /// Returns the time of a step, in Unix milliseconds.
    #[inline]
    pub(super) fn time_ms(self, step: usize) -> i64 {
        self.start_ms + self.step_ms * step as i64
    }

    pub(super) fn step_ms(self) -> i64 {
        self.step_ms
    }

    /// Returns how far the time that a selector reads moves from step to step. That is 0 under `@`.
    pub(super) fn shift_ms(self, times: Times) -> i64 {
        match self.count {
            0 | 1 => 0,
            _ => times.reference_ms(self.time_ms(1)) - times.reference_ms(self.time_ms(0)),
        }
    }

    /// Returns ascending ranges of steps that include every step whose window contains one of `timestamps`. If a step
    /// reads the time `t`, its window lies within `(t - back_ms, t + ahead_ms]`.
    pub(super) fn steps_near(
        self,
        times: Times,
        timestamps: &[i64],
        (back_ms, ahead_ms): (i64, i64),
    ) -> impl Iterator<Item = Range<usize>> {
        let seeing = move |oldest_ms: i64, newest_ms: i64| {
            if self.count <= 1 {
                return 0..self.count;
            }
            let first = self.first_step(times, 0, |time_ms| time_ms.saturating_add(ahead_ms) >= oldest_ms);
            first..self.first_step(times, first, |time_ms| {
                time_ms.saturating_sub(back_ms) >= newest_ms
            })
        };
        let ends = timestamps.first().zip(timestamps.last());
        let all = ends.map_or(0..0, |(oldest_ms, newest_ms)| seeing(*oldest_ms, *newest_ms));
        let may_have_gaps = timestamps.len() * STEPS_PER_SAMPLE_WITH_GAPS < all.len();
        let longest_ms = back_ms
            .saturating_add(ahead_ms)
            .saturating_add(self.step_ms)
            .unsigned_abs();
        let (searched, whole) = if may_have_gaps {
            (timestamps, None)
        } else {
            (&[][..], Some(all))
        };
        let stretches = searched.chunk_by(move |a, b| a.abs_diff(*b) <= longest_ms);
        let stretches = stretches.map(move |stretch| seeing(stretch[0], stretch[stretch.len() - 1]));
        whole.into_iter().chain(stretches)
    }

    /// Returns the first step from `first` on that reads a time for which `holds` is true. Once `holds` is true, it
    /// must be true for all later times too.
    fn first_step(self, times: Times, mut first: usize, holds: impl Fn(i64) -> bool) -> usize {
        let holds = |step| holds(times.reference_ms(self.time_ms(step)));
        // Check `first` before searching, because most series have samples from the first step to the last.
        if first == self.count || holds(first) {
            return first;
        }
        let mut last = self.count - 1;
        if !holds(last) {
            return self.count;
        }
        while first < last {
            let middle = first.midpoint(last);
            if holds(middle) {
                last = middle;
            } else {
                first = middle + 1;
            }
        }
        first
    }

    /// Returns the times that a selector with these modifiers reads at the first and the last step, if there are steps.
    pub(super) fn span(self, times: Times) -> Option<(i64, i64)> {
        let last = self.count.checked_sub(1)?;
        Some((
            times.reference_ms(self.time_ms(0)),
            times.reference_ms(self.time_ms(last)),
        ))
    }
}

/// The `@` and `offset` modifiers of a selector. They determine the time that the selector reads at each step.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Times {
    at_ms: Option<i64>,
    offset_ms: i64,
}

impl Times {
    pub(super) fn new(at_ms: Option<i64>, offset_ms: i64) -> Times {
        Times { at_ms, offset_ms }
    }

    /// Combines these modifiers with `outer`, those of an enclosing subquery.
    pub(super) fn within(self, outer: Times) -> Times {
        match (self.at_ms, outer.at_ms) {
            (Some(_), _) => self,
            (None, outer_at_ms) => Times {
                at_ms: outer_at_ms,
                offset_ms: self.offset_ms.saturating_add(outer.offset_ms),
            },
        }
    }

    /// Returns the time that the selector reads for the step at `time_ms`.
    #[inline]
    pub(super) fn reference_ms(self, time_ms: i64) -> i64 {
        self.at_ms.unwrap_or(time_ms).saturating_sub(self.offset_ms)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn no_step_that_sees_a_sample_is_left_out(
            timestamps in proptest::collection::btree_set(-500i64..5_000, 0..12),
            (step_ms, back_ms, ahead_ms) in (1i64..40, 1i64..90, 0i64..20),
            at_ms in proptest::option::weighted(0.1, 0i64..5_000),
            offset_ms in -300i64..300,
        ) {
            let grid = Grid::range(0, 4_000, step_ms, 5_000).unwrap();
            let times = Times { at_ms, offset_ms };
            let timestamps = Vec::from_iter(timestamps);
            let near: Vec<usize> = grid.steps_near(times, &timestamps, (back_ms, ahead_ms)).flatten().collect();
            prop_assert!(near.is_sorted_by(|a, b| a < b));
            let sees = |step: &usize| {
                let time_ms = times.reference_ms(grid.time_ms(*step));
                timestamps.iter().any(|sample| (time_ms - back_ms + 1..=time_ms + ahead_ms).contains(sample))
            };
            let seeing: Vec<usize> = (0..grid.count).filter(sees).collect();
            prop_assert!(seeing.iter().all(|step| near.binary_search(step).is_ok()));
            prop_assert!(near.len() <= seeing.len() + STEPS_PER_SAMPLE_WITH_GAPS * timestamps.len());
        }
    }

    #[test]
    fn steps_include_the_end_only_if_they_hit_it() {
        let grid = Grid::range(-10, 25, 10, 100).unwrap();
        assert_eq!(
            (0..grid.count).map(|step| grid.time_ms(step)).collect::<Vec<_>>(),
            [-10, 0, 10, 20]
        );
        assert_eq!(Grid::range(0, 20, 10, 3).unwrap().count, 3);
        assert!(matches!(
            Grid::range(0, 30, 10, 3),
            Err(EvalError::Limit {
                limit: LimitKind::Steps,
                max: 3
            })
        ));
        assert_eq!(Grid::range(1, 0, 10, 3).unwrap().count, 0);
        let short = Grid::range(0, 9, 10, 3).unwrap();
        assert!(short.count == 1 && !short.is_instant() && short.first_only().is_instant());
        assert!(Grid::range(i64::MIN, i64::MAX, 1, 1000).is_err());
    }
}
