//! The range of values that is usual for a series, for each quarter of an hour in the period of a fit.
//!
//! A band is built around the series' *pattern*: its typical value at each time. A series has a *rhythm* if it repeats
//! daily or weekly. A series with a rhythm gets a weekly pattern, and any other series gets a daily one.
//!
//! The *core* of the band covers both the pattern and that pattern shifted to match the last day. On either side, a
//! *limit* is added to the core. Its size depends on how far the series has left the core in the past.

mod shift;
mod usual;

use crate::history::{HOUR, History, LAG, PERIOD, point_at};
use crate::quantile::{greater, lesser};
use crate::{limits, rhythm};
use shift::{Scale, Shift};
use usual::Pattern;

/// The number of points in a quarter of an hour. Points are five minutes apart. The pattern has one value for each
/// quarter.
const WIDTH: usize = HOUR / 4;
/// The core of a quarter also covers the pattern of this many quarters on either side. That is one hour, because
/// daylight saving time moves a pattern that far.
const NEAR: usize = HOUR / WIDTH;
/// The smallest limit, as a share of the series' level, which is the median of its last day.
const MIN_SHARE: f64 = 0.02;

/// The usual range of a series' values during the period of a fit.
#[derive(Clone, PartialEq, Debug)]
pub struct Band {
    quarters: [Quarter; PERIOD / WIDTH],
}

/// The expected value and the usual range in one quarter of an hour.
#[derive(Clone, Copy, PartialEq, Debug)]
struct Quarter {
    expected: f64,
    core: (f64, f64),
    /// The limits below and above the core.
    below: f64,
    above: f64,
}

impl Band {
    pub(crate) fn of(history: &History) -> Band {
        let values = &history.values;
        if !history.is_never_negative() {
            return Band::scaled(values, rhythm::swing(values), Scale::Linear);
        }
        let roots: Vec<f64> = values.iter().map(|value| value.sqrt()).collect();
        match rhythm::swing(&roots) {
            None => Band::scaled(values, None, Scale::Linear),
            swing => Band::scaled(&roots, swing, Scale::Root),
        }
    }

    fn scaled(values: &[f64], swing: Option<f64>, scale: Scale) -> Band {
        let pattern = Pattern::of(values, swing.is_some());
        let shift = Shift::of(values, &pattern, scale);
        let mut residuals = values.to_vec();
        let mut deviations = values.to_vec();
        for (part, usual) in residuals.chunks_mut(WIDTH).zip(&pattern.past) {
            part.iter_mut().for_each(|value| *value -= usual);
        }
        for (number, part) in deviations.chunks_mut(WIDTH).enumerate() {
            let near = &pattern.past[number.saturating_sub(NEAR)..pattern.past.len().min(number + NEAR + 1)];
            let core = shift.widen(span(near.iter().map(|usual| (*usual, *usual))));
            part.iter_mut().for_each(|value| *value = beyond(*value, core));
        }
        // On the scale of square roots, the minimum share is halved, because a small relative change of a value changes
        // its root by half as much. `rounding` widens the core slightly. Without it, rounding errors in the root could
        // give a value that repeats exactly a score other than 0.
        let (min_share, rounding) = match scale {
            Scale::Linear => (MIN_SHARE, 0.0),
            Scale::Root => (MIN_SHARE / 2.0, f64::EPSILON),
        };
        let least = min_share * pattern.level.abs();
        let [below, above] = limits::of(values, &residuals, &deviations, swing).map(|limit| limit.max(least));
        let quarter = |number: usize| {
            let part = LAG / WIDTH + number;
            // Only quarters after the end of the history are used. An earlier quarter would predict itself, which would
            // make an incident look usual.
            let near = part.saturating_sub(NEAR)..=part + NEAR;
            let (low, high) = shift.widen(span(near.map(|part| pattern.ahead(part).1)));
            let low = low * (1.0 - rounding);
            let high = high * (1.0 + rounding);
            Quarter {
                expected: scale.restore(shift.apply(pattern.ahead(part).0)[1]),
                core: (scale.restore(low), scale.restore(high)),
                below: scale.distance(low - below, below),
                above: scale.distance(high, above),
            }
        };
        Band {
            quarters: std::array::from_fn(quarter),
        }
    }

    fn at(&self, time_ms: i64) -> &Quarter {
        &self.quarters[point_at(time_ms).rem_euclid(PERIOD as i64) as usize / WIDTH]
    }

    /// Returns the expected value at `time_ms`, which is a time within the period in Unix milliseconds.
    pub fn expected(&self, time_ms: i64) -> f64 {
        self.at(time_ms).expected
    }

    /// The value that has a score of -1.
    pub fn lower(&self, time_ms: i64) -> f64 {
        let usual = self.at(time_ms);
        usual.core.0 - usual.below
    }

    /// The value that has a score of 1.
    pub fn upper(&self, time_ms: i64) -> f64 {
        let usual = self.at(time_ms);
        usual.core.1 + usual.above
    }

    /// Returns the score of a value: above 1 if it is unusually high, and below -1 if it is unusually low. Returns
    /// `None` for NaN.
    pub fn score(&self, time_ms: i64, value: f64) -> Option<f64> {
        let usual = self.at(time_ms);
        let deviation = beyond(value, usual.core);
        let limit = if deviation < 0.0 { usual.below } else { usual.above };
        (!deviation.is_nan()).then(|| crate::score(deviation, limit))
    }
}

/// Returns the smallest range that includes all of these ranges.
fn span(ranges: impl Iterator<Item = (f64, f64)>) -> (f64, f64) {
    ranges.fold((f64::INFINITY, f64::NEG_INFINITY), |all, one| {
        (lesser(all.0, one.0), greater(all.1, one.1))
    })
}

/// Returns how far a value is above the range. The result is negative for a value below the range, and 0 for one within
/// it.
fn beyond(value: f64, (low, high): (f64, f64)) -> f64 {
    value - lesser(greater(value, low), high)
}
