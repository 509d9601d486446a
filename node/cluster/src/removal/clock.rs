//! Computes the removal time, which decides what data may be removed (CLK-2).

use quorate_fault::mutant;
use serde::{Deserialize, Serialize};

const HOUR_MS: i64 = 3_600_000;
/// How long the cluster has to run before the removal time follows a jump of the wall clock.
pub const REMOVAL_HOLD_MS: i64 = 24 * HOUR_MS;
/// The shortest time between two entries of `RemovalClock::candidates`, which bounds their number.
const CANDIDATE_INTERVAL_MS: i64 = HOUR_MS;
/// The delay of the removal time behind the wall clock that is normal after a restart. A delay up to this limit isn't
/// reported.
const MAX_NORMAL_DELAY_MS: i64 = HOUR_MS;

/// The clock by which data expires. Its time, the removal time, advances with elapsed time, and is never later than the
/// wall clock.
///
/// A wall clock that has wrongly jumped ahead can't be distinguished from a correct clock after a long downtime. So the
/// removal time follows a jump forward only after the jump has lasted for [`REMOVAL_HOLD_MS`] of elapsed time, summed
/// over any number of restarts. All times are Unix milliseconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemovalClock {
    wall_ms: i64,
    removal_ms: i64,
    /// The readings that may become the removal time once they are old enough, the oldest first.
    candidates: Vec<Candidate>,
    steady_ms: i64,
    /// For how long the wall clock has been behind `steady_ms`. `steady_ms` is the time that the wall clock would show
    /// if it had never been set back.
    behind_for_ms: i64,
}

/// An earlier reading of the wall clock, advanced like the removal time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Candidate {
    time_ms: i64,
    age_ms: i64,
}

impl RemovalClock {
    /// Creates the clock of a new cluster, which can only trust the wall clock.
    pub fn new(wall_ms: i64) -> RemovalClock {
        RemovalClock {
            wall_ms,
            removal_ms: wall_ms,
            candidates: Vec::new(),
            steady_ms: wall_ms,
            behind_for_ms: 0,
        }
    }

    /// Advances the clock to a new reading of the wall clock. At least `elapsed_ms` have passed on a monotonic clock
    /// since the last reading. Downtime doesn't count as elapsed time.
    pub fn advance(&mut self, wall_ms: i64, elapsed_ms: i64) {
        let advanced = |time_ms: i64| time_ms.saturating_add(elapsed_ms).min(wall_ms);
        self.wall_ms = wall_ms;
        self.removal_ms = advanced(self.removal_ms);
        if mutant!("removal_by_wall_clock") {
            self.removal_ms = wall_ms;
        }
        for candidate in &mut self.candidates {
            candidate.time_ms = advanced(candidate.time_ms);
            candidate.age_ms = candidate.age_ms.saturating_add(elapsed_ms);
            if candidate.age_ms >= REMOVAL_HOLD_MS && !mutant!("removal_held_for_ever") {
                self.removal_ms = self.removal_ms.max(candidate.time_ms);
            }
        }
        let removal_ms = self.removal_ms;
        self.candidates.retain(|candidate| candidate.time_ms > removal_ms);
        let is_new = |last: &Candidate| wall_ms > last.time_ms && last.age_ms >= CANDIDATE_INTERVAL_MS;
        if self.candidates.last().map_or(wall_ms > removal_ms, is_new) {
            self.candidates.push(Candidate {
                time_ms: wall_ms,
                age_ms: 0,
            });
        }

        self.steady_ms = self.steady_ms.saturating_add(elapsed_ms).max(removal_ms);
        self.behind_for_ms = self.behind_for_ms.saturating_add(elapsed_ms);
        if wall_ms >= self.steady_ms || self.behind_for_ms >= REMOVAL_HOLD_MS {
            self.steady_ms = self.steady_ms.min(wall_ms);
            self.behind_for_ms = 0;
        }
    }

    /// Returns the removal time. Data that has expired by this time may be removed.
    pub fn removal_ms(&self) -> i64 {
        self.removal_ms
    }

    /// The last reading of the wall clock.
    pub fn wall_ms(&self) -> i64 {
        self.wall_ms
    }

    /// How far the removal time is behind the wall clock.
    pub fn delay_ms(&self) -> i64 {
        self.wall_ms.saturating_sub(self.removal_ms)
    }

    /// Whether removal is held back, which means that the removal time is far behind the wall clock. This happens after
    /// the wall clock has jumped ahead, or after the cluster was down for long.
    pub fn is_holding(&self) -> bool {
        self.delay_ms() > MAX_NORMAL_DELAY_MS
    }

    /// Returns the current time for deciding whether a short-lived item, stamped at `stamp_ms`, has expired. Such items
    /// can't tolerate the normal delay of the removal time, so they age by the wall clock.
    ///
    /// The exception is an item from before a jump of the clock: while removal is held back, it ages by elapsed time.
    pub fn now_for(&self, stamp_ms: i64) -> i64 {
        let is_older = stamp_ms.saturating_sub(self.removal_ms) <= MAX_NORMAL_DELAY_MS;
        if self.is_holding() && is_older {
            return self.removal_ms;
        }
        self.wall_ms
    }

    /// Returns the time to stamp new data with, so that it doesn't expire early. This is normally the wall clock. For
    /// [`REMOVAL_HOLD_MS`] after the wall clock was set back, it is the time that the clock would show if it hadn't
    /// been set back.
    pub fn arrival_ms(&self) -> i64 {
        self.wall_ms.max(self.steady_ms)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const START_MS: i64 = 1_700_000_000_000;
    const MINUTE_MS: i64 = 60_000;
    const DAY_MS: i64 = 24 * HOUR_MS;
    const YEAR_MS: i64 = 365 * DAY_MS;

    struct Cluster {
        clock: RemovalClock,
        true_ms: i64,
    }

    impl Cluster {
        fn new() -> Cluster {
            Cluster {
                clock: RemovalClock::new(START_MS),
                true_ms: START_MS,
            }
        }

        /// Boots with a wall clock that is `error_ms` ahead, and runs for `minutes`.
        fn run(&mut self, error_ms: i64, minutes: i64) {
            self.clock.advance(self.true_ms + error_ms, 0);
            for _ in 0..minutes {
                self.true_ms += MINUTE_MS;
                self.clock.advance(self.true_ms + error_ms, MINUTE_MS);
                assert!(self.clock.candidates.len() <= 25);
            }
        }
    }

    /// CLK-2
    #[test]
    fn a_jump_that_is_corrected_within_a_day_removes_nothing() {
        let mut cluster = Cluster::new();
        for _ in 0..3 {
            cluster.run(5 * YEAR_MS, 24 * 60 - 1);
            assert_eq!(cluster.clock.removal_ms(), cluster.true_ms);
            assert!(cluster.clock.is_holding());
            assert_eq!(cluster.clock.now_for(START_MS), cluster.true_ms);
            let wrong_ms = cluster.true_ms + 5 * YEAR_MS;
            assert_eq!(cluster.clock.now_for(wrong_ms - HOUR_MS), wrong_ms);
            cluster.run(0, 0);
            assert_eq!(cluster.clock, RemovalClock::new(cluster.true_ms));
        }
    }

    #[test]
    fn a_month_of_downtime_counts_after_a_day_of_short_runs() {
        let mut cluster = Cluster::new();
        cluster.true_ms += 30 * DAY_MS;
        for run in 0..24 * 12 {
            assert_eq!(cluster.clock.removal_ms(), START_MS + run * 5 * MINUTE_MS);
            cluster.run(0, 5);
            cluster.true_ms += MINUTE_MS;
        }
        // However long this continues, the delay never exceeds the downtime that fell within the last 25 hours of
        // running time.
        for _ in 0..2_000 {
            assert!(cluster.clock.delay_ms() <= 25 * 12 * MINUTE_MS);
            cluster.run(0, 5);
            cluster.true_ms += MINUTE_MS;
        }
        cluster.run(0, 25 * 60);
        assert_eq!(cluster.clock.delay_ms(), 0);
    }

    #[test]
    fn a_step_back_stamps_nothing_early_for_a_day() {
        let mut cluster = Cluster::new();
        cluster.run(-5 * YEAR_MS, 24 * 60 - 1);
        assert_eq!(cluster.clock.arrival_ms(), cluster.true_ms);
        cluster.run(-5 * YEAR_MS, 1);
        assert_eq!(cluster.clock, RemovalClock::new(cluster.true_ms - 5 * YEAR_MS));
    }

    #[test]
    fn a_cluster_that_began_with_a_wrong_clock_is_protected_after_the_correction() {
        let mut cluster = Cluster::new();
        cluster.clock = RemovalClock::new(START_MS + YEAR_MS);
        cluster.run(0, 1);
        cluster.run(YEAR_MS, 60);
        assert_eq!(cluster.clock.removal_ms(), cluster.true_ms);
    }

    proptest! {
        /// Each period with a wrong clock has several boots with different clock errors, and lasts less than a day.
        #[test]
        fn the_removal_time_never_passes_the_true_time(
            periods in prop::collection::vec((
                prop::collection::vec((-9 * YEAR_MS..9 * YEAR_MS, 0..6 * 60i64), 0..5),
                0..40 * DAY_MS,
                0..30 * 60i64,
            ), 1..6),
        ) {
            let mut cluster = Cluster::new();
            for (boots, downtime_ms, minutes) in periods {
                for (error_ms, minutes) in boots {
                    cluster.run(error_ms, minutes);
                    prop_assert!(cluster.clock.removal_ms() <= cluster.true_ms);
                }
                cluster.true_ms += downtime_ms;
                cluster.run(0, minutes);
            }
            cluster.run(0, 25 * 60);
            prop_assert_eq!(cluster.clock.removal_ms(), cluster.true_ms);
        }
    }
}
