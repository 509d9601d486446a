//! The range of values that is usual for a series in each quarter hour of a period.
//!
//! The *core* of the band spans the series' pattern, and that pattern as the last day has shifted it. A series with a rhythm
//! has a weekly pattern, and any other a daily one. A *limit* is added on either side, which follows from how far the series
//! has left the core before.

use crate::history::{self, DAY, HISTORY, HOUR, History, LAG, PERIOD, WEEK, point_at};
use crate::pattern::{self, SimilarDays};
use crate::quantile::{greater, lesser, median, median_of, present};
use crate::{MAX_SCORE, limits, rhythm};

/// The points of a quarter of an hour, for each of which the pattern has a value.
const WIDTH: usize = HOUR / 4;
/// The core includes the pattern of an hour earlier and later, because daylight saving time moves it that far.
const NEAR: usize = HOUR / WIDTH;
/// The least limit as a share of the level.
const MIN_SHARE: f64 = 0.02;

/// What is usual for a series during the period of a fit.
#[derive(Clone, PartialEq, Debug)]
pub struct Band {
    quarters: [Quarter; PERIOD / WIDTH],
}

/// What is usual in a quarter of an hour.
#[derive(Clone, Copy, PartialEq, Debug)]
struct Quarter {
    expected: f64,
    core: (f64, f64),
    /// The limits on either side of the core.
    below: f64,
    above: f64,
}

/// How values are compared.
#[derive(Clone, Copy, PartialEq)]
enum Scale {
    Linear,
    /// The noise of a count grows with its level. That of its square root is about the same by day and by night, and zero
    /// is far from it even where the noise is large.
    Root,
}

impl Scale {
    /// The series' own value for one on this scale.
    fn restore(self, value: f64) -> f64 {
        match self {
            Scale::Linear => value,
            Scale::Root => value * value.abs(),
        }
    }

    /// How far the series' own value rises over a length on this scale.
    fn distance(self, from: f64, length: f64) -> f64 {
        match self {
            Scale::Linear => length,
            Scale::Root => self.restore(from + length) - self.restore(from),
        }
    }
}

/// How the last day differed from the pattern. A quiet day doesn't show whether a change adds to the load or multiplies it,
/// so both count.
#[derive(Clone, Copy)]
struct Shift {
    scale: Scale,
    /// What was added to the series' own values.
    offset: f64,
    /// What their roots were multiplied by.
    factor: f64,
}

impl Shift {
    fn of(values: &[f64], pattern: &Pattern, scale: Scale) -> Shift {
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
        // A pattern of next to nothing gives no factor, and a huge one would overflow.
        let factor = if factor < MAX_SCORE.sqrt() { factor } else { 1.0 };
        Shift {
            scale,
            offset,
            factor,
        }
    }

    /// A value of the pattern with the offset, and with the factor.
    fn apply(self, usual: f64) -> [f64; 2] {
        match self.scale {
            Scale::Linear => [usual + self.offset; 2],
            Scale::Root => [
                greater(0.0, usual * usual + self.offset).sqrt(),
                usual * self.factor,
            ],
        }
    }

    /// The range that includes a range of the pattern, and what it is shifted to.
    fn widen(self, (low, high): (f64, f64)) -> (f64, f64) {
        (
            self.apply(low).into_iter().fold(low, lesser),
            self.apply(high).into_iter().fold(high, greater),
        )
    }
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
        let (mut residuals, mut deviations) = (values.to_vec(), values.to_vec());
        for (part, usual) in residuals.chunks_mut(WIDTH).zip(&pattern.past) {
            part.iter_mut().for_each(|value| *value -= usual);
        }
        for (number, part) in deviations.chunks_mut(WIDTH).enumerate() {
            let near = &pattern.past[number.saturating_sub(NEAR)..pattern.past.len().min(number + NEAR + 1)];
            let core = shift.widen(span(near.iter().map(|usual| (*usual, *usual))));
            part.iter_mut().for_each(|value| *value = beyond(*value, core));
        }
        // A root changes by half as much as its square, and a value that repeats exactly must have a score of 0 although
        // its root was rounded.
        let (min_share, rounding) = match scale {
            Scale::Linear => (MIN_SHARE, 0.0),
            Scale::Root => (MIN_SHARE / 2.0, f64::EPSILON),
        };
        let least = min_share * pattern.level.abs();
        let [below, above] = limits::of(values, &residuals, &deviations, swing).map(|limit| limit.max(least));
        let quarter = |number: usize| {
            let part = LAG / WIDTH + number;
            // A part before the end of the history would predict itself, and so make an incident usual.
            let near = part.saturating_sub(NEAR)..=part + NEAR;
            let (low, high) = shift.widen(span(near.map(|part| pattern.ahead(part).1)));
            let (low, high) = (low * (1.0 - rounding), high * (1.0 + rounding));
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

    /// The usual value at a time of the period, in Unix milliseconds.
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

    /// Above 1 if the value is unusually high, and below -1 if it is unusually low. `None` for NaN.
    pub fn score(&self, time_ms: i64, value: f64) -> Option<f64> {
        let usual = self.at(time_ms);
        let deviation = beyond(value, usual.core);
        let limit = if deviation < 0.0 { usual.below } else { usual.above };
        (!deviation.is_nan()).then(|| crate::score(deviation, limit))
    }
}

/// What a series does in each quarter of an hour.
struct Pattern {
    is_weekly: bool,
    level: f64,
    /// The history itself.
    quarters: Vec<f64>,
    /// What would have been expected in each quarter of the history.
    past: Vec<f64>,
    /// The daily pattern. It is empty if the weekly one needs no gap filled.
    daily: Vec<f64>,
}

impl Pattern {
    fn of(values: &[f64], is_weekly: bool) -> Pattern {
        let (level, quarters) = (history::level(values), pattern::parts::<WIDTH>(values));
        let mut past = if is_weekly {
            pattern::from_other_days(&quarters)
        } else {
            vec![f64::NAN; quarters.len()]
        };
        let mut daily = Vec::new();
        if past.iter().chain(&quarters).any(|value| value.is_nan()) {
            daily = pattern::daily_at_level(&values[WEEK..], WIDTH, level);
            pattern::fill_gaps(&mut past, &daily);
        }
        Pattern {
            is_weekly,
            level,
            quarters,
            past,
            daily,
        }
    }

    /// What would have been expected in a quarter of the history, or else the value of a week earlier, as far as that is
    /// nearer to `value`. Otherwise the quietest day of every week would look like a new level.
    fn nearest(&self, quarter: usize, value: f64) -> f64 {
        let earlier = quarter
            .checked_sub(WEEK / WIDTH)
            .map(|earlier| self.quarters[earlier]);
        match earlier.filter(|earlier| self.is_weekly && !earlier.is_nan()) {
            Some(earlier) => median_of([self.past[quarter], earlier, value]),
            None => self.past[quarter],
        }
    }

    /// The expected value of a quarter that is counted from the end of the history, and the range that is as likely.
    fn ahead(&self, quarter: usize) -> (f64, (f64, f64)) {
        let days = SimilarDays::of(&self.quarters, quarter);
        let typical = days.typical();
        if self.is_weekly && !typical.is_nan() {
            return (typical, days.middle().unwrap_or((typical, typical)));
        }
        // Even a series without a rhythm may have a weekly job.
        let daily = self.daily[quarter % self.daily.len()];
        let reached = daily + limits::MARGIN * (days.reached_twice(daily) - daily);
        (daily, (lesser(daily, reached), greater(daily, reached)))
    }
}

/// The range that includes some ranges.
fn span(ranges: impl Iterator<Item = (f64, f64)>) -> (f64, f64) {
    ranges.fold((f64::INFINITY, f64::NEG_INFINITY), |all, one| {
        (lesser(all.0, one.0), greater(all.1, one.1))
    })
}

/// How far a value is above the range, or below it if negative.
fn beyond(value: f64, (low, high): (f64, f64)) -> f64 {
    value - lesser(greater(value, low), high)
}
