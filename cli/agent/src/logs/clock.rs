//! Gives the lines of one stream distinct timestamps, so that a node never mistakes two equal lines for a single line
//! that was sent twice.

use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

/// The maximum shift that is applied to the time of a line that arrives out of order.
const MAX_SHIFT_NS: u64 = 999_999;

/// Tracks the timestamps that were assigned to the lines of a stream.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Clock {
    /// The latest original time of any line, before any shift.
    pub latest_ns: u64,
    /// The latest time that was assigned to a line.
    pub given_ns: u64,
    /// The number of lines that were shifted.
    pub shifted: u64,
}

impl Clock {
    /// Returns the time to store for a line whose original time is `time_ns`.
    #[inline]
    pub(super) fn distinct(&mut self, time_ns: u64) -> u64 {
        if time_ns > self.given_ns {
            self.latest_ns = time_ns;
            self.given_ns = time_ns;
            return time_ns;
        }
        self.shifted += 1;
        if time_ns >= self.latest_ns {
            self.latest_ns = time_ns;
            self.given_ns += 1;
            return self.given_ns;
        }
        // The line is out of order. Moving it after the latest line could change its time by hours. So it is shifted by
        // less than a millisecond instead, and the shift differs from the shifts of recent lines.
        time_ns + 1 + self.shifted % MAX_SHIFT_NS
    }

    /// Returns a clock that accounts for the times that either clock has used.
    pub(super) fn merged(self, other: Clock) -> Clock {
        Clock {
            latest_ns: self.latest_ns.max(other.latest_ns),
            given_ns: self.given_ns.max(other.given_ns),
            shifted: self.shifted.max(other.shifted),
        }
    }
}

/// Converts `time` to nanoseconds since the Unix epoch. Returns 0 for a time before the epoch.
pub(super) fn unix_ns(time: SystemTime) -> u64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn times_in_any_order_stay_close_and_become_distinct(times_ms in prop::collection::vec(1..6_u64, 0..200)) {
            let mut clock = Clock::default();
            let mut seen = HashSet::new();
            for time_ms in times_ms {
                let given_ns = clock.distinct(time_ms * 1_000_000);
                prop_assert_eq!(given_ns / 1_000_000, time_ms);
                prop_assert!(seen.insert(given_ns));
            }
        }
    }
}
