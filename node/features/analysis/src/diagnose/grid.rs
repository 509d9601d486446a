//! The times at which series are compared, and a series' values at those times. NaN stands for no value.

use std::ops::Range;

use quorate_series::{STALE_NAN_BITS, SampleColumns};

/// The maximum number of points at which series are compared.
pub(super) const MAX_POINTS: usize = 240;
/// The largest usable value. Larger values count as missing, because the sums of their squares would overflow.
pub(super) const MAX_MAGNITUDE: f64 = 1e100;

/// Evenly spaced times. There is at least one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Grid {
    pub(super) start_ms: i64,
    pub(super) step_ms: i64,
    pub(super) len: usize,
}

impl Grid {
    /// Returns a grid of at most `max_points` times between `start_ms` and `end_ms`, whose last time is `end_ms`. The
    /// step is a multiple of `interval_ms`.
    pub(super) fn covering(start_ms: i64, end_ms: i64, interval_ms: i64, max_points: usize) -> Grid {
        let intervals = ((end_ms - start_ms) / interval_ms).max(0) as usize;
        let stride = (intervals + 1).div_ceil(max_points);
        let step_ms = interval_ms * stride as i64;
        let steps = intervals / stride;
        Grid {
            start_ms: end_ms - step_ms * steps as i64,
            step_ms,
            len: steps + 1,
        }
    }

    pub(super) fn time_ms(&self, index: usize) -> i64 {
        self.start_ms + self.step_ms * index as i64
    }

    pub(super) fn end_ms(&self) -> i64 {
        self.time_ms(self.len - 1)
    }

    /// Returns the index of the first point at or after `time_ms`, or of the last point if there is no such point.
    pub(super) fn index_of(&self, time_ms: i64) -> usize {
        let elapsed_ms = (time_ms - self.start_ms).max(0).unsigned_abs();
        (elapsed_ms.div_ceil(self.step_ms.unsigned_abs()) as usize).min(self.len - 1)
    }

    /// The shortest range for `rate` that covers a step and always has two samples. It is rounded up to whole seconds.
    pub(super) fn rate_window_ms(&self, interval_ms: i64) -> i64 {
        let window_ms = self.step_ms.max(interval_ms) + interval_ms * 3 / 2;
        (window_ms + 999) / 1000 * 1000
    }

    /// The time from which samples are read. It lies before the grid, because the first point needs a window before it.
    pub(super) fn read_from_ms(&self) -> i64 {
        self.start_ms - self.rate_window_ms(self.step_ms)
    }

    /// For each point, the indexes of the timestamps in the window that ends there.
    pub(super) fn windows(self, timestamps: &[i64], window_ms: i64) -> impl Iterator<Item = Range<usize>> {
        let mut first = 0;
        let mut end = 0;
        (0..self.len).map(move |index| {
            let time_ms = self.time_ms(index);
            while timestamps.get(end).is_some_and(|at| *at <= time_ms) {
                end += 1;
            }
            while first < end && timestamps[first] <= time_ms - window_ms {
                first += 1;
            }
            first..end
        })
    }

    /// The newest value at each point, if it is younger than `hold_ms`.
    pub(super) fn levels(&self, samples: &SampleColumns, hold_ms: i64) -> Vec<f64> {
        let newest = |window: Range<usize>| {
            samples.values[window]
                .last()
                .map_or(f64::NAN, |last| usable(*last))
        };
        self.windows(&samples.timestamps, hold_ms).map(newest).collect()
    }

    /// Returns, for each point, 1 if the series exists, 0 if it doesn't, and NaN if that is unknown.
    pub(super) fn presence(&self, samples: &SampleColumns, hold_ms: i64) -> Vec<f64> {
        let windows = self.windows(&samples.timestamps, hold_ms).enumerate();
        let presence = windows.map(|(index, window)| match samples.values[window].last() {
            Some(last) => f64::from(last.to_bits() != STALE_NAN_BITS),
            // It is unknown whether the series exists at this point, because its last sample may be older than the
            // range that was read.
            None if self.time_ms(index) - hold_ms < self.read_from_ms() => f64::NAN,
            None => 0.0,
        });
        presence.collect()
    }

    /// Returns the increase of a counter per second at each point, corrected for counter resets.
    pub(super) fn rates(&self, samples: &SampleColumns, window_ms: i64) -> Vec<f64> {
        let mut times = Vec::with_capacity(samples.len());
        let mut totals = Vec::with_capacity(samples.len());
        let mut previous = f64::NEG_INFINITY;
        let mut before_resets = 0.0;
        for (time_ms, value) in samples.iter().filter(|(_, value)| value.is_finite()) {
            if value < previous {
                before_resets += previous;
            }
            previous = value;
            times.push(time_ms);
            totals.push(before_resets + value);
        }
        let rate = |window: Range<usize>| match window.len() {
            0 | 1 => f64::NAN,
            _ => {
                let first = window.start;
                let last = window.end - 1;
                usable((totals[last] - totals[first]) * 1e3 / (times[last] - times[first]) as f64)
            }
        };
        self.windows(&times, window_ms).map(rate).collect()
    }
}

/// The value, or NaN if no statistic can be computed from it.
pub(super) fn usable(value: f64) -> f64 {
    if value.abs() <= MAX_MAGNITUDE {
        value
    } else {
        f64::NAN
    }
}

/// Returns the usual interval between samples, rounded to remove jitter. It is the median of a few intervals, so that
/// gaps don't affect it.
pub(super) fn interval_ms(timestamps: &[i64]) -> Option<i64> {
    const TAKEN: usize = 9;
    let distances = timestamps.len().checked_sub(1).filter(|count| *count > 0)?;
    let mut taken: [i64; TAKEN] = std::array::from_fn(|nth| {
        let at = nth * distances / TAKEN;
        timestamps[at + 1] - timestamps[at]
    });
    taken.sort_unstable();
    let median_ms = taken[TAKEN / 2];
    let unit_ms = if median_ms < 2_500 { 100 } else { 1_000 };
    Some(((median_ms + unit_ms / 2) / unit_ms).max(1) * unit_ms)
}

/// Converts a time to seconds, as the API represents it.
pub(super) fn seconds(time_ms: i64) -> f64 {
    time_ms as f64 / 1e3
}
