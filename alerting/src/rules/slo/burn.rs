//! The conditions of the multi-window, multi-burn-rate alerts in Google's SRE workbook.

use std::collections::BTreeSet;

use super::{DAY_MS, DEFAULT_WINDOW_MS, HOUR_MS, MINUTE_MS};

/// The shortest range that any condition may have. A shorter range wouldn't work, because `rate` needs a few samples.
pub(super) const SHORTEST_MS: i64 = 5 * MINUTE_MS;

/// An SLO whose window is at least this long uses the workbook's ranges unchanged.
const FOUR_WEEKS_MS: i64 = 28 * DAY_MS;

/// A condition that holds while the budget burns faster than `rate` in both ranges. The long range makes sure that the
/// errors are significant, and the short range makes sure that they are still happening.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Condition {
    pub(super) long_ms: i64,
    pub(super) short_ms: i64,
    /// The burn rate. At a rate of 1, the budget lasts exactly for the window.
    pub(super) rate: f64,
}

/// The conditions of the alerts. An alert fires while one of its two conditions holds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Conditions {
    pub(super) page: [Condition; 2],
    pub(super) ticket: [Condition; 2],
}

impl Conditions {
    /// Returns the conditions with the workbook's burn rates. For a window of less than four weeks, the ranges are
    /// shortened, so that an alert still fires after the same share of the budget is used. Lowering the rates instead
    /// would page for burn rates that don't endanger the budget.
    pub(super) fn of(window_ms: i64) -> Conditions {
        let scaled = |range_ms: i64, least_ms: i64| {
            if window_ms >= FOUR_WEEKS_MS {
                return range_ms;
            }
            let minutes = range_ms / MINUTE_MS * window_ms / DEFAULT_WINDOW_MS;
            (minutes * MINUTE_MS).max(least_ms)
        };
        let condition = |long_ms: i64, rate| Condition {
            long_ms: scaled(long_ms, 2 * SHORTEST_MS),
            short_ms: scaled(long_ms / 12, SHORTEST_MS),
            rate,
        };
        Conditions {
            page: [condition(HOUR_MS, 14.4), condition(6 * HOUR_MS, 6.0)],
            ticket: [condition(DAY_MS, 3.0), condition(3 * DAY_MS, 1.0)],
        }
    }

    /// Returns Sloth's conditions. Sloth supports windows of 30 and 28 days. For 28 days it lowers the rates, so that
    /// an alert fires after the same share of the budget as with 30 days.
    pub(super) fn of_sloth(window_ms: i64) -> Conditions {
        let mut all = Conditions::of(window_ms);
        if window_ms == FOUR_WEEKS_MS {
            let hours = |ms: i64| (ms / HOUR_MS) as f64;
            let conditions = all.page.iter_mut().chain(&mut all.ticket);
            for (condition, percent) in conditions.zip([2.0, 5.0, 10.0, 10.0]) {
                condition.rate = percent * hours(window_ms) / 100.0 / hours(condition.long_ms);
            }
        }
        all
    }

    /// The ranges of all conditions.
    pub(super) fn ranges(&self) -> BTreeSet<i64> {
        &ranges(&self.page) | &ranges(&self.ticket)
    }
}

/// The ranges of these conditions.
pub(super) fn ranges(conditions: &[Condition]) -> BTreeSet<i64> {
    let both = |condition: &Condition| [condition.short_ms, condition.long_ms];
    conditions.iter().flat_map(both).collect()
}
