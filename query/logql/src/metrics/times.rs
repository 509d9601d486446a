//! The steps of a query, and the slices of time that their ranges consist of.

use std::ops::Range;

use quorate_attribute::Window;
use serde::{Deserialize, Serialize};

use crate::error::QueryError;

const MILLISECOND_NS: i128 = 1_000_000;

/// The times at which a metric query is evaluated, in milliseconds since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Times {
    /// One time.
    Instant(i64),
    /// From the start to the end, both included.
    Range {
        /// The first time.
        start_ms: i64,
        /// The upper limit of the times, inclusive.
        end_ms: i64,
        /// The distance between consecutive times.
        step_ms: i64,
    },
}

/// The evaluation times of a query, after validation.
#[derive(Debug, Clone, Copy)]
pub(super) struct Steps {
    pub(super) start_ms: i64,
    pub(super) step_ms: i64,
    pub(super) count: u64,
    pub(super) is_instant: bool,
}

impl Steps {
    pub(super) fn of(times: Times) -> Result<Steps, QueryError> {
        let (start_ms, end_ms, step_ms) = match times {
            Times::Instant(time_ms) => (time_ms, time_ms, 1),
            Times::Range {
                start_ms,
                end_ms,
                step_ms,
            } => (start_ms, end_ms, step_ms),
        };
        let length_ms = end_ms
            .checked_sub(start_ms)
            .filter(|length_ms| *length_ms >= 0 && step_ms > 0);
        let wrong = || {
            QueryError::Invalid("the step must be above 0, and the end must not be before the start".into())
        };
        Ok(Steps {
            start_ms,
            step_ms,
            count: (length_ms.ok_or_else(wrong)? / step_ms) as u64 + 1,
            is_instant: matches!(times, Times::Instant(_)),
        })
    }

    pub(super) fn time_ms(self, step: u64) -> i64 {
        self.start_ms + step as i64 * self.step_ms
    }
}

/// Divides time into slices at every start and end of a step's range. So each line is in exactly one slice, even if
/// ranges overlap.
///
/// A *position* is a time in nanoseconds from the beginning of the first range. Each step has two slices. The even
/// slice is `remainder_ns` long, which is the length of the range modulo the step, and the odd slice covers the rest of
/// the step. The range of step `k` begins with slice `2k`, and ends with slice `2(k + whole_steps)`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Slices {
    first_ns: i128,
    pub(super) length_ns: u64,
    step_ns: u64,
    whole_steps: u64,
    remainder_ns: u64,
    steps: u64,
}

impl Slices {
    pub(super) fn new(steps: Steps, range_ms: i64, offset_ns: i64) -> Result<Slices, QueryError> {
        let range_ns = i128::from(range_ms) * MILLISECOND_NS;
        let step_ns = if steps.count == 1 {
            range_ns
        } else {
            i128::from(steps.step_ms) * MILLISECOND_NS
        };
        let length_ns = i64::try_from(i128::from(steps.count - 1) * step_ns + range_ns);
        let too_long = |_| QueryError::TooLarge("the query spans more than 292 years; shorten it".into());
        Ok(Slices {
            first_ns: i128::from(steps.start_ms) * MILLISECOND_NS - i128::from(offset_ns) - range_ns + 1,
            length_ns: length_ns.map_err(too_long)? as u64,
            step_ns: step_ns as u64,
            whole_steps: (range_ns / step_ns) as u64,
            remainder_ns: (range_ns % step_ns) as u64,
            steps: steps.count,
        })
    }

    pub(super) fn window(&self) -> Window {
        let clamped = |time_ns: i128| time_ns.clamp(0, u64::MAX.into()) as u64;
        Window {
            start_ns: clamped(self.first_ns),
            end_ns: clamped(self.first_ns + i128::from(self.length_ns) - 1),
        }
    }

    #[inline]
    pub(super) fn position(&self, time_ns: u64) -> Option<u64> {
        let position = u64::try_from(i128::from(time_ns) - self.first_ns).ok();
        position.filter(|position| *position < self.length_ns)
    }

    /// The first position in the range of a step.
    pub(super) fn start_of(&self, step: u64) -> u64 {
        step * self.step_ns
    }

    /// Returns the slice that contains a position, and the range of positions that this slice covers.
    pub(super) fn slice(&self, position: u64) -> (u64, Range<u64>) {
        let step = position / self.step_ns;
        let start = step * self.step_ns;
        let cut = start.saturating_add(self.remainder_ns);
        if position < cut {
            (2 * step, start..cut)
        } else {
            (2 * step + 1, cut..start.saturating_add(self.step_ns))
        }
    }

    /// Whether a slice belongs to the range of some step. Ranges that are shorter than the step leave gaps.
    #[inline]
    pub(super) fn is_in_a_range(&self, slice: u64) -> bool {
        self.whole_steps > 0 || slice.is_multiple_of(2)
    }

    /// Yields each step whose range contains any items, together with the indexes of those items. An item is a cell or
    /// a sample, and `slices` has the slice of each item, in ascending order.
    pub(super) fn ranges(&self, slices: &[u64]) -> impl Iterator<Item = (u64, Range<usize>)> {
        let mut step = 0;
        let mut start = 0;
        let mut end = 0;
        std::iter::from_fn(move || {
            loop {
                let first = *slices.get(start)?;
                step = first.div_ceil(2).saturating_sub(self.whole_steps).max(step);
                if step >= self.steps {
                    return None;
                }
                if first >= 2 * step {
                    break;
                }
                start += 1;
            }
            while slices
                .get(end)
                .is_some_and(|slice| *slice <= 2 * (step + self.whole_steps))
            {
                end += 1;
            }
            step += 1;
            Some((step - 1, start..end))
        })
    }
}
