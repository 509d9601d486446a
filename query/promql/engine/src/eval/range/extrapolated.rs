//! `rate`, `increase` and `delta`. They compute the *gain* from the first to the last sample of a window, and
//! extrapolate it to the window's bounds.

use quorate_series::{Histogram, SampleColumns};

use super::{Kernel, OnHistograms, Series, Window, histograms};
use crate::eval::annotate;
use crate::eval::column::Cell;
use crate::value::EvalError;

/// `rate`, `increase` and `delta`.
#[derive(Clone)]
pub(super) struct Extrapolated {
    /// Whether a falling value is a reset to zero.
    is_counter: bool,
    /// Whether the result is per second.
    per_second: bool,
    range_seconds: f64,
    /// The samples before which the counter was reset.
    resets: Marked,
    /// The samples whose start timestamps overlap the previous sample.
    overlaps: Marked,
    /// Whether the series has neither counter resets nor start timestamps.
    is_plain: bool,
    /// How many windows of the series had overlapping samples.
    overlapping_windows: u32,
    /// The placement and the reach of the previous window. They are cached, because the next window is usually aligned
    /// with its samples in the same way.
    last: Option<(Placement, Reach)>,
}

/// The indexes of the samples of a series that have some property, such as following a reset. They must be looked up
/// window by window, in ascending time.
#[derive(Clone, Default)]
struct Marked {
    indices: Vec<usize>,
    /// The position in `indices` of the first marked sample that may be in the next window.
    next: usize,
}

impl Marked {
    fn restart(&mut self, indices: impl Iterator<Item = usize>) {
        self.indices.clear();
        self.indices.extend(indices);
        self.next = 0;
    }

    /// Returns the marked samples in the window. The window's first sample is left out, because a mark describes what
    /// happened before a sample.
    #[inline(always)]
    fn within(&mut self, window: &Window<'_>) -> &[usize] {
        while self
            .indices
            .get(self.next)
            .is_some_and(|index| *index <= window.first)
        {
            self.next += 1;
        }
        let left = &self.indices[self.next..];
        let count = left.iter().take_while(|index| **index < window.end).count();
        &left[..count]
    }
}

/// How a window is aligned with its samples, in milliseconds.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Placement {
    /// From the start of the window to the first sample.
    to_first_ms: i64,
    /// From the first sample to the last.
    sampled_ms: i64,
    /// From the last sample to the end of the window.
    to_end_ms: i64,
    samples: usize,
}

/// How far the samples of a window are extrapolated, in seconds.
#[derive(Clone, Copy)]
struct Reach {
    sampled: f64,
    to_start: f64,
    to_end: f64,
    /// The factor by which a gain is multiplied.
    factor: f64,
}

impl Extrapolated {
    pub(super) fn new(is_counter: bool, per_second: bool, range_ms: i64) -> Extrapolated {
        Extrapolated {
            is_counter,
            per_second,
            range_seconds: range_ms as f64 / 1000.0,
            resets: Marked::default(),
            overlaps: Marked::default(),
            is_plain: false,
            overlapping_windows: 0,
            last: None,
        }
    }

    /// Returns the counter's increase over the window. After a reset, the counter is taken to have restarted at zero.
    #[inline(always)]
    fn gain(&mut self, window: &Window<'_>) -> f64 {
        let values = &window.samples.values;
        let mut gain = values[window.end - 1] - values[window.first];
        for reset in self.resets.within(window) {
            gain += values[reset - 1];
        }
        gain
    }

    /// Counts the window in `overlapping_windows` if one of its samples has a start timestamp that overlaps the
    /// previous sample.
    #[inline(always)]
    fn note_overlaps(&mut self, window: &Window<'_>) {
        self.overlapping_windows += u32::from(!self.overlaps.within(window).is_empty());
    }

    /// The counter's start timestamp, if it is within the window.
    fn counts_since_ms(&self, window: &Window<'_>) -> Option<i64> {
        window.counts_since_ms().filter(|_| self.is_counter)
    }

    /// Returns the factor for the gain from the first to the last sample, as in Prometheus's `extrapolatedRate`. The
    /// window must have at least two samples.
    ///
    /// The gain is extrapolated to a bound of the window if that is within 1.1 times the average distance of the
    /// samples, and otherwise by half that distance. A counter is not extrapolated below zero.
    #[inline(always)]
    fn factor(&mut self, window: &Window<'_>, gain: f64, first_value: f64) -> f64 {
        let placement = Placement::of(window);
        let reach = match &self.last {
            Some((last, reach)) if *last == placement => *reach,
            _ => self.last.insert((placement, self.reach(placement))).1,
        };
        if !self.stays_above_zero(&reach, gain, first_value) && gain > 0.0 && first_value >= 0.0 {
            let to_zero = reach.sampled * (first_value / gain);
            if to_zero < reach.to_start {
                return self.factor_of(reach.sampled, to_zero, reach.to_end);
            }
        }
        reach.factor
    }

    /// Whether the extrapolation certainly stays above zero. Most counters are far from zero, and that can be seen
    /// without a division.
    #[inline(always)]
    fn stays_above_zero(&self, reach: &Reach, gain: f64, first_value: f64) -> bool {
        !self.is_counter || first_value >= gain && reach.sampled >= reach.to_start
    }

    fn reach(&self, placement: Placement) -> Reach {
        let mut to_start = placement.to_first_ms as f64 / 1000.0;
        let mut to_end = placement.to_end_ms as f64 / 1000.0;
        let sampled = placement.sampled_ms as f64 / 1000.0;
        // A single sample has no interval, so nothing is extrapolated.
        let average = match placement.samples {
            1 => 0.0,
            samples => sampled / (samples - 1) as f64,
        };
        let threshold = average * 1.1;
        if to_start >= threshold {
            to_start = average / 2.0;
        }
        if to_end >= threshold {
            to_end = average / 2.0;
        }
        Reach {
            sampled,
            to_start,
            to_end,
            factor: self.factor_of(sampled, to_start, to_end),
        }
    }

    /// Like `factor`, but for a counter that is known to have begun within the window, so that the start needs no
    /// extrapolation.
    #[inline(always)]
    fn factor_since(&self, start_ms: i64, window: &Window<'_>) -> f64 {
        let placement = Placement::of(window);
        let to_end = self.reach(placement).to_end;
        let sampled_ms = window.timestamps()[0] + placement.sampled_ms - start_ms;
        self.factor_of(sampled_ms as f64 / 1000.0, 0.0, to_end)
    }

    fn factor_of(&self, sampled: f64, to_start: f64, to_end: f64) -> f64 {
        let factor = (sampled + to_start + to_end) / sampled;
        if self.per_second {
            factor / self.range_seconds
        } else {
            factor
        }
    }
}

impl Placement {
    #[inline(always)]
    fn of(window: &Window<'_>) -> Placement {
        let timestamps = window.timestamps();
        let first_ms = timestamps[0];
        let last_ms = timestamps[timestamps.len() - 1];
        Placement {
            to_first_ms: first_ms - window.start_ms,
            sampled_ms: last_ms - first_ms,
            to_end_ms: window.end_ms - last_ms,
            samples: window.len(),
        }
    }
}

impl Kernel for Extrapolated {
    fn begin(&mut self, samples: &SampleColumns) {
        self.overlapping_windows = 0;
        let has_starts = !samples.starts.is_empty();
        // The loop has no early exit, so that the compiler can vectorise it.
        let pairs = samples.values.windows(2);
        let has_resets = self.is_counter && pairs.fold(false, |any, pair| any | (pair[1] < pair[0]));
        self.is_plain = !has_starts && !has_resets;
        if self.is_plain || !self.is_counter {
            self.resets.restart(std::iter::empty());
            self.overlaps.restart(std::iter::empty());
            return;
        }
        let pairs = samples.values.windows(2).zip(1..);
        self.resets.restart(
            pairs
                .filter(|(pair, index)| pair[1] < pair[0] || has_starts && samples.began_anew(*index))
                .map(|(_, index)| index),
        );
        let with_starts = 0..samples.starts.len();
        self.overlaps
            .restart(with_starts.filter(|index| samples.start_overlaps(*index)));
    }

    fn end(&mut self, series: &Series<'_>) {
        if self.overlapping_windows > 0 {
            annotate::start_overlaps(series.ctx, series.name, self.overlapping_windows, series.span);
        }
    }

    fn looks_at_all(&self) -> bool {
        false
    }

    #[inline(always)]
    fn evaluate(&mut self, window: &Window<'_>) -> Option<f64> {
        if self.is_plain {
            let [first, .., last] = *window.values() else {
                return None;
            };
            return Some((last - first) * self.factor(window, last - first, first));
        }
        let since_ms = self.counts_since_ms(window);
        if window.len() < 2 && since_ms.is_none() {
            return None;
        }
        self.note_overlaps(window);
        let first_value = window.values()[0];
        let gain = self.gain(window);
        Some(match since_ms {
            Some(since_ms) => (gain + first_value) * self.factor_since(since_ms, window),
            None => gain * self.factor(window, gain, first_value),
        })
    }

    #[inline(always)]
    fn evaluate_shifted(&self, values: &[f64]) -> Option<f64> {
        let (&[first, .., last], Some((_, reach)), true) = (values, &self.last, self.is_plain) else {
            return None;
        };
        let gain = last - first;
        self.stays_above_zero(reach, gain, first)
            .then_some(gain * reach.factor)
    }

    fn on_histograms(&self) -> OnHistograms {
        OnHistograms::EvaluateApart
    }

    fn evaluate_histograms(
        &mut self,
        window: &Window<'_>,
        series: &Series<'_>,
    ) -> Result<Option<Cell>, EvalError> {
        let points = window.histograms();
        if points.len() < window.len() {
            annotate::mixed_floats_histograms(series.ctx, series.name, series.span);
            return Ok(None);
        }
        let first = &points[0].1;
        let since_ms = self.counts_since_ms(window);
        if points.len() == 1 {
            return Ok(since_ms.map(|since_ms| {
                let mut gain = Histogram::clone(first);
                gain.scale(self.factor_since(since_ms, window));
                Cell::histogram(gain)
            }));
        }
        let Some(mut gain) = histograms::gain(window, self.is_counter, series) else {
            return Ok(None);
        };
        self.note_overlaps(window);
        let factor = match since_ms {
            Some(since_ms) => {
                if histograms::add(&mut gain, first, series).is_none() {
                    return Ok(None);
                }
                self.factor_since(since_ms, window)
            }
            None => self.factor(window, gain.count, first.count),
        };
        gain.scale(factor);
        Ok(Some(Cell::histogram(gain)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::eval::range::counter::tests::{evaluate, samples};

    #[test]
    fn increase_extrapolates_to_near_bounds_only() {
        // The samples are 10 s apart. The gaps to the start (4 s) and to the end (6 s) are below 11 s, so the gain is
        // extrapolated to all 30 s.
        let near = samples(&[(4_000, 100.0), (14_000, 110.0), (24_000, 120.0)]);
        assert_eq!(
            evaluate(Extrapolated::new(true, false, 30_000), &near, 0, 30_000),
            Some(20.0 * (30.0 / 20.0))
        );
        // The gap of 40 s to the start is too large, so the gain is extrapolated by only 5 s, half the distance between
        // samples.
        let far = samples(&[(40_000, 100.0), (50_000, 110.0), (60_000, 120.0)]);
        assert_eq!(
            evaluate(Extrapolated::new(true, false, 60_000), &far, 0, 60_000),
            Some(20.0 * (25.0 / 20.0))
        );
        // The counter would have been zero 2 s before its first sample.
        let young = samples(&[(40_000, 2.0), (50_000, 12.0), (60_000, 22.0)]);
        assert_eq!(
            evaluate(Extrapolated::new(true, false, 60_000), &young, 0, 60_000),
            Some(20.0 * (22.0 / 20.0))
        );
        // A gauge may be negative, so its extrapolation doesn't stop at zero.
        assert_eq!(
            evaluate(Extrapolated::new(false, false, 60_000), &young, 0, 60_000),
            Some(20.0 * (25.0 / 20.0))
        );
    }

    /// Builds samples from rows of time, value and start timestamp. Times are in seconds.
    fn with_starts(rows: &[(i64, f64, i64)]) -> SampleColumns {
        let pairs: Vec<(i64, f64)> = rows.iter().map(|row| (row.0 * 1000, row.1)).collect();
        let mut columns = samples(&pairs);
        columns.starts = rows.iter().map(|row| row.2 * 1000).collect();
        columns
    }

    #[test]
    fn a_counter_that_begins_within_the_window_counts_from_zero() {
        let increase = |rows: &[(i64, f64, i64)], start_s: i64, end_s: i64| {
            let kernel = Extrapolated::new(true, false, (end_s - start_s) * 1000);
            evaluate(kernel, &with_starts(rows), start_s * 1000, end_s * 1000)
        };
        // With a start timestamp, one sample is enough.
        assert_eq!(increase(&[(60, 9.0, 30)], 0, 100), Some(9.0));
        // A start timestamp at the window's start, or at the sample's own time, doesn't count as within the window.
        assert_eq!(increase(&[(60, 9.0, 0)], 0, 100), None);
        assert_eq!(increase(&[(60, 9.0, 60)], 0, 100), None);
        // The start timestamp and the samples cover 80 s. The gap of 20 s to the end is less than the 40 s between the
        // samples, so it is added in full.
        let rows = [(60, 9.0, 20), (100, 12.0, 20)];
        assert_eq!(increase(&rows, 0, 120), Some(12.0 * (100.0 / 80.0)));
        // Start timestamps are ignored for gauges.
        let gauge = Extrapolated::new(false, false, 120_000);
        assert_eq!(
            evaluate(gauge, &with_starts(&rows), 0, 120_000),
            Some(3.0 * (40.0 + 20.0 + 20.0) / 40.0)
        );
    }
}
