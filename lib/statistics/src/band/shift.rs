//! The shift between a series' pattern and its last day, and the scale on which values are compared.

use super::WIDTH;
use super::usual::Pattern;
use crate::MAX_SCORE;
use crate::history::{DAY, HISTORY};
use crate::quantile::{greater, lesser, median, present};

/// How values are compared.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Scale {
    Linear,
    /// Values are compared by their square roots. The noise of a count grows with the count, but the noise of its
    /// square root is about the same by day and by night. Also, the root stays far from zero even where the noise is
    /// large.
    Root,
}

impl Scale {
    /// Converts a value on this scale back to the series' own scale.
    pub(super) fn restore(self, value: f64) -> f64 {
        match self {
            Scale::Linear => value,
            Scale::Root => value * value.abs(),
        }
    }

    /// Converts a distance from this scale to the series' own scale. The distance begins at `from` and has the size
    /// `length`.
    pub(super) fn distance(self, from: f64, length: f64) -> f64 {
        match self {
            Scale::Linear => length,
            Scale::Root => self.restore(from + length) - self.restore(from),
        }
    }
}

/// How the last day differed from the pattern. Both an offset and a factor are kept, because a day with little load
/// doesn't show whether a change adds to the load or multiplies it.
#[derive(Clone, Copy)]
pub(super) struct Shift {
    scale: Scale,
    /// The offset, on the series' own scale.
    offset: f64,
    /// The factor, on the scale of square roots.
    factor: f64,
}

impl Shift {
    pub(super) fn of(values: &[f64], pattern: &Pattern, scale: Scale) -> Shift {
        let usual = |at: usize| pattern.nearest(at / WIDTH, values[at]);
        let known = (0..HISTORY).rev().filter(|at| !values[*at].is_nan());
        let pairs = Vec::from_iter(known.take(DAY).map(|at| (values[at], usual(at))));
        let last_day = |of: &dyn Fn(f64, f64) -> f64| {
            median(&mut present(
                pairs.iter().map(|(value, usual)| of(*value, *usual)),
            ))
        };
        let offset = last_day(&|value, usual| scale.restore(value) - scale.restore(usual));
        let factor = match scale {
            Scale::Linear => 1.0,
            Scale::Root => last_day(&|value, usual| if usual > 0.0 { value / usual } else { f64::NAN }),
        };
        // If the pattern is close to zero, the factor can be NaN, or so large that applying it would overflow. In both
        // cases, use 1 instead.
        let factor = if factor < MAX_SCORE.sqrt() { factor } else { 1.0 };
        Shift {
            scale,
            offset,
            factor,
        }
    }

    /// Returns a value of the pattern shifted in both ways: by the offset, and by the factor.
    pub(super) fn apply(self, usual: f64) -> [f64; 2] {
        match self.scale {
            Scale::Linear => [usual + self.offset; 2],
            Scale::Root => [
                greater(0.0, usual * usual + self.offset).sqrt(),
                usual * self.factor,
            ],
        }
    }

    /// Widens a range of the pattern so that it also includes the shifted range.
    pub(super) fn widen(self, (low, high): (f64, f64)) -> (f64, f64) {
        (
            self.apply(low).into_iter().fold(low, lesser),
            self.apply(high).into_iter().fold(high, greater),
        )
    }
}
