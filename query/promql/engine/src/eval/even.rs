//! Finds the samples in each step's window without searching. Most series are sampled at a constant interval, and the
//! step of most queries is a multiple of that interval. Each window is then the previous one shifted by a fixed number
//! of samples.

/// Follows the windows of one series over stretches of evenly spaced samples.
pub(super) struct Even {
    /// The time by which the window moves from one step to the next.
    step_ms: i64,
    /// The index of the last sample in the current stretch.
    last: usize,
    /// The number of samples by which a window advances per step within the stretch, or 0 if that number varies.
    stride: usize,
    /// The index of the first sample after the previous window. It is greater than `last` if that window was not within
    /// the stretch.
    end: usize,
}

impl Even {
    /// Creates the state for windows that move by `step_ms`.
    pub(super) fn new(step_ms: i64) -> Even {
        Even {
            step_ms,
            last: 0,
            stride: 0,
            end: usize::MAX,
        }
    }

    /// Moves to the next window. If it is the previous window shifted by a fixed number of samples, returns that
    /// number. Otherwise the caller has to search for the window.
    #[inline(always)]
    pub(super) fn shift(&mut self) -> Option<usize> {
        self.end = self.end.saturating_add(self.stride);
        (self.end <= self.last).then_some(self.stride)
    }

    /// Records that steps were left out: the next window has to be searched for.
    pub(super) fn skip(&mut self) {
        self.end = usize::MAX;
    }

    /// Records a window that was found by a search, and that has the samples `first..end`. A window counts as within
    /// the evenly spaced stretch only if the samples just before and after it are in the stretch too. These two
    /// neighbours prove that a shifted window has no additional samples.
    #[inline(always)]
    pub(super) fn found(&mut self, timestamps: &[i64], first: usize, end: usize) {
        // Each stretch is measured once.
        if first > self.last && self.step_ms > 0 {
            self.measure(timestamps, first - 1);
            self.end = if self.stride > 0 { end } else { usize::MAX };
        }
    }

    fn measure(&mut self, timestamps: &[i64], from: usize) {
        let mut distances = timestamps[from..]
            .windows(2)
            .map(|two| two[1].wrapping_sub(two[0]));
        let distance_ms = distances.next().unwrap_or(0);
        let more = distances.take_while(|other| *other == distance_ms).count();
        self.last = from + 1 + more;
        self.stride = if more > 0 && distance_ms > 0 && self.step_ms % distance_ms == 0 {
            usize::try_from(self.step_ms / distance_ms).unwrap_or(0)
        } else {
            0
        };
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Checks each shifted window against the result of a search. Returns the number of shifted windows.
    fn shifted(timestamps: &[i64], step_ms: i64, range_ms: i64) -> usize {
        let mut even = Even::new(step_ms);
        let mut shifts = 0;
        let mut before = (0, 0, 0);
        for end_ms in (0..timestamps.len() as i64).map(|step| 3 + step * step_ms) {
            let first = timestamps.partition_point(|t| *t <= end_ms - range_ms);
            let end = timestamps.partition_point(|t| *t <= end_ms);
            let age_ms = end.checked_sub(1).map_or(0, |newest| end_ms - timestamps[newest]);
            match even.shift() {
                Some(by) => {
                    assert_eq!((first, end, age_ms), (before.0 + by, before.1 + by, before.2));
                    shifts += 1;
                }
                None => even.found(timestamps, first, end),
            }
            before = (first, end, age_ms);
        }
        shifts
    }

    #[test]
    fn a_gap_costs_only_the_windows_around_it() {
        let mut timestamps: Vec<i64> = (0..200).map(|n| n * 10).collect();
        assert_eq!(shifted(&timestamps, 10, 50), 193);
        assert_eq!(shifted(&timestamps, 15, 50), 0);
        timestamps.remove(100);
        assert!(shifted(&timestamps, 10, 50) > 180);
    }

    proptest! {
        #[test]
        fn shifted_windows_are_those_that_a_search_finds(
            distances in proptest::collection::vec(prop_oneof![20 => Just(10i64), 1 => 1i64..40], 0..120),
            step_ms in prop_oneof![Just(10i64), Just(30), 1i64..50],
            range_ms in 0i64..80,
        ) {
            let sums = distances.iter().scan(0, |time_ms, distance| {
                *time_ms += distance;
                Some(*time_ms)
            });
            shifted(&sums.collect::<Vec<_>>(), step_ms, range_ms);
        }
    }
}
