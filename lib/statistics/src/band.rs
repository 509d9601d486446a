//! The range of values that is usual for a series in each quarter hour of a period.
//!
//! The *core* of the band spans the series' pattern, and that pattern as the last day has shifted it. A series with a rhythm
//! has a weekly pattern, and any other a daily one. A *limit* is added on either side, which follows from how far the series
//! has left the core before.

use crate::history::{self, HISTORY, HOUR, History, LAG, PERIOD, WEEK, point_at};
use crate::pattern::{self, SimilarDays};
use crate::quantile::{greater, lesser};
use crate::{limits, rhythm};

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

/// What is usual in a quarter of an hour. The values ascend.
#[derive(Clone, Copy, PartialEq, Debug)]
struct Quarter {
    lower: f64,
    core_low: f64,
    expected: f64,
    core_high: f64,
    upper: f64,
}

impl Band {
    pub(crate) fn of(history: &History) -> Band {
        // The noise of a count grows with its level. That of its square root is about the same by day and by night, and
        // zero is far from it even where the noise is large.
        if history.is_never_negative() {
            let roots: Vec<f64> = history.values.iter().map(|value| value.sqrt()).collect();
            if let Some(swing) = rhythm::swing(&roots) {
                return Band::scaled(&roots, Some(swing), MIN_SHARE / 2.0, |root| root * root.abs());
            }
            return Band::scaled(&history.values, None, MIN_SHARE, |value| value);
        }
        Band::scaled(
            &history.values,
            rhythm::swing(&history.values),
            MIN_SHARE,
            |value| value,
        )
    }

    /// The band of a history on some scale, from which `restore` leads back to the series' own values.
    fn scaled(values: &[f64], swing: Option<f64>, min_share: f64, restore: impl Fn(f64) -> f64) -> Band {
        let pattern = Pattern::of(values, swing.is_some());
        let (mut residuals, mut deviations) = (values.to_vec(), values.to_vec());
        for (part, usual) in residuals.chunks_mut(WIDTH).zip(&pattern.past) {
            part.iter_mut().for_each(|value| *value -= usual);
        }
        let shift = history::level(&residuals);
        let (down, up) = (lesser(0.0, shift), greater(0.0, shift));
        let shifted = |(low, high): (f64, f64)| (low + down, high + up);
        for (number, part) in deviations.chunks_mut(WIDTH).enumerate() {
            let near = &pattern.past[number.saturating_sub(NEAR)..pattern.past.len().min(number + NEAR + 1)];
            let core = shifted(span(near.iter().map(|usual| (*usual, *usual))));
            part.iter_mut().for_each(|value| *value = beyond(*value, core));
        }
        let least = min_share * pattern.level.abs();
        let [below, above] = limits::of(values, &residuals, &deviations, swing).map(|limit| limit.max(least));
        let rounding = if swing.is_some() { f64::EPSILON } else { 0.0 };
        let quarter = |number: usize| {
            let part = (HISTORY + LAG) / WIDTH + number;
            let (low, high) = shifted(span(
                (part - NEAR..=part + NEAR).map(|part| pattern.ahead(part).1),
            ));
            // A value that repeats exactly must have a score of 0, although its root was rounded.
            let (low, high) = (low - low.abs() * rounding, high + high.abs() * rounding);
            Quarter {
                lower: restore(low - below),
                core_low: restore(low),
                expected: restore(pattern.ahead(part).0 + shift),
                core_high: restore(high),
                upper: restore(high + above),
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
        self.at(time_ms).lower
    }

    /// The value that has a score of 1.
    pub fn upper(&self, time_ms: i64) -> f64 {
        self.at(time_ms).upper
    }

    /// Above 1 if the value is unusually high, and below -1 if it is unusually low. `None` for NaN.
    pub fn score(&self, time_ms: i64, value: f64) -> Option<f64> {
        let usual = self.at(time_ms);
        let deviation = beyond(value, (usual.core_low, usual.core_high));
        let limit = if deviation < 0.0 {
            usual.core_low - usual.lower
        } else {
            usual.upper - usual.core_high
        };
        (!deviation.is_nan()).then(|| crate::score(deviation, limit))
    }
}

/// What a series does in each quarter of an hour. Quarters are counted from the start of its history.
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
            daily = pattern::daily(&values[WEEK..], WIDTH, level);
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

    /// The expected value of a quarter at the end of the history or after it, and the range that is as likely.
    fn ahead(&self, quarter: usize) -> (f64, (f64, f64)) {
        let days = SimilarDays::of(&self.quarters, quarter);
        let typical = days.typical();
        if self.is_weekly && !typical.is_nan() {
            return (typical, days.middle().unwrap_or((typical, typical)));
        }
        // Even a series without a rhythm may have a weekly job.
        let daily = self.daily[quarter % self.daily.len()];
        (daily, days.reached_twice(daily))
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
