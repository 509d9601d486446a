//! The weekly or daily pattern that a band is built around.

use super::WIDTH;
use crate::history::{self, WEEK};
use crate::limits;
use crate::pattern::{self, SimilarDays};
use crate::quantile::{greater, lesser, median_of};

/// The typical value of a series in each quarter of an hour.
pub(super) struct Pattern {
    is_weekly: bool,
    pub(super) level: f64,
    /// The value of each quarter of the history.
    quarters: Vec<f64>,
    /// What would have been expected in each quarter of the history.
    pub(super) past: Vec<f64>,
    /// The daily pattern. It is computed only if the weekly pattern is unused or has gaps, and is empty otherwise.
    daily: Vec<f64>,
}

impl Pattern {
    pub(super) fn of(values: &[f64], is_weekly: bool) -> Pattern {
        let level = history::level(values);
        let quarters = pattern::parts::<WIDTH>(values);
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

    /// Returns the usual value with which `value` is compared in a quarter of the history.
    ///
    /// Normally that is the quarter's expected value. For a weekly pattern, the whole range between the expected value
    /// and the value of a week earlier counts as usual, so the result is the point of that range that is nearest to
    /// `value`. Without this range, the quietest day of every week would look like a new level.
    pub(super) fn nearest(&self, quarter: usize, value: f64) -> f64 {
        let earlier = quarter
            .checked_sub(WEEK / WIDTH)
            .map(|earlier| self.quarters[earlier]);
        match earlier.filter(|earlier| self.is_weekly && !earlier.is_nan()) {
            Some(earlier) => median_of([self.past[quarter], earlier, value]),
            None => self.past[quarter],
        }
    }

    /// Returns the expected value of a future quarter, and the range of values that are equally likely. `quarter` is
    /// counted from the end of the history.
    pub(super) fn ahead(&self, quarter: usize) -> (f64, (f64, f64)) {
        let days = SimilarDays::of(&self.quarters, quarter);
        let typical = days.typical();
        if self.is_weekly && !typical.is_nan() {
            return (typical, days.middle().unwrap_or((typical, typical)));
        }
        // Even a series without a rhythm may show a job that runs weekly. So the range extends to a value that the
        // series reached at this time of the week in both weeks.
        let daily = self.daily[quarter % self.daily.len()];
        let reached = daily + limits::MARGIN * (days.reached_twice(daily) - daily);
        (daily, (lesser(daily, reached), greater(daily, reached)))
    }
}
