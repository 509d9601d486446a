//! `irate` and `idelta`, which use the last two samples of a window, and `changes` and `resets`, which count
//! transitions between samples.

use quorate_series::{Histogram, SampleColumns};

use super::histograms;
use super::{Kernel, OnHistograms, Series, Window};
use crate::eval::annotate;
use crate::eval::column::Cell;
use crate::value::EvalError;

/// The kernel of `irate` and `idelta`, which use the last two samples of a window.
#[derive(Clone)]
pub(super) struct Instantaneous {
    pub(super) is_rate: bool,
}

impl Kernel for Instantaneous {
    fn looks_at_all(&self) -> bool {
        false
    }

    fn evaluate(&mut self, window: &Window<'_>) -> Option<f64> {
        let (&[.., before, last], &[.., before_ms, last_ms]) = (window.values(), window.timestamps()) else {
            return None;
        };
        let interval_ms = last_ms - before_ms;
        if interval_ms == 0 {
            return None;
        }
        if !self.is_rate {
            return Some(last - before);
        }
        let is_reset = last < before || window.samples.began_anew(window.end - 1);
        let gain = if is_reset { last } else { last - before };
        Some(gain / (interval_ms as f64 / 1000.0))
    }

    fn on_histograms(&self) -> OnHistograms {
        OnHistograms::EvaluateApart
    }

    fn evaluate_histograms(
        &mut self,
        window: &Window<'_>,
        series: &Series<'_>,
    ) -> Result<Option<Cell>, EvalError> {
        let &[.., before_ms, last_ms] = window.timestamps() else {
            return Ok(None);
        };
        let last_two = (window.cell(window.len() - 2), window.cell(window.len() - 1));
        let (before, last) = match &last_two {
            (Cell::Number(_), Cell::Number(_)) => return Ok(self.evaluate(window).map(Cell::Number)),
            (Cell::Histogram(before), Cell::Histogram(last)) => (before, last),
            _ => {
                annotate::mixed_floats_histograms(series.ctx, series.name, series.span);
                return Ok(None);
            }
        };
        let began_anew = window.samples.began_anew(window.end - 1);
        let Some(mut gain) = histograms::last_gain(before, last, (self.is_rate, began_anew), series) else {
            return Ok(None);
        };
        if self.is_rate {
            gain.divide((last_ms - before_ms) as f64 / 1000.0);
        }
        Ok(Some(Cell::histogram(gain)))
    }
}

/// A rule that decides, from a sample and its predecessor, whether `changes` or `resets` counts the sample. A switch
/// from a number to a histogram, or back, is always counted.
#[derive(Clone, Copy)]
pub(super) struct Transition {
    pub(super) of_numbers: fn(f64, f64) -> bool,
    pub(super) of_histograms: fn(&Histogram, &Histogram) -> bool,
    /// Whether a sample counts if its start timestamp shows a counter reset.
    pub(super) of_starts: bool,
}

impl Transition {
    /// Counts the samples that differ from the previous one.
    pub(super) const CHANGE: Transition = Transition {
        of_numbers: |previous, current| current != previous && !(current.is_nan() && previous.is_nan()),
        of_histograms: |previous, current| !current.same_counts(previous),
        of_starts: false,
    };

    /// Counts counter resets: a number below the previous one, or a reset that a histogram or a start timestamp shows.
    pub(super) const RESET: Transition = Transition {
        of_numbers: |previous, current| current < previous,
        of_histograms: |previous, current| current.detect_reset(previous),
        of_starts: true,
    };

    /// Whether the sample at `index` is counted. `index` must not be 0.
    pub(super) fn counts(self, samples: &SampleColumns, index: usize) -> bool {
        if self.of_starts && samples.began_anew(index) {
            return true;
        }
        match (samples.histogram(index - 1), samples.histogram(index)) {
            (None, None) => (self.of_numbers)(samples.values[index - 1], samples.values[index]),
            (Some(previous), Some(current)) => (self.of_histograms)(previous, current),
            _ => true,
        }
    }
}

/// The kernel of `changes` and `resets`, which count the samples that differ from, or are below, the previous sample.
#[derive(Clone)]
pub(super) struct Count {
    transition: Transition,
    /// For each sample, the number of counted samples up to and including it.
    before: Vec<u32>,
}

impl Count {
    pub(super) fn new(transition: Transition) -> Count {
        Count {
            transition,
            before: Vec::new(),
        }
    }
}

impl Kernel for Count {
    fn begin(&mut self, samples: &SampleColumns) {
        self.before.clear();
        let numbers_only = samples.histograms.is_empty() && samples.starts.is_empty();
        let mut total = 0;
        for (index, value) in samples.values.iter().enumerate() {
            if index > 0 {
                let counts = if numbers_only {
                    (self.transition.of_numbers)(samples.values[index - 1], *value)
                } else {
                    self.transition.counts(samples, index)
                };
                total += u32::from(counts);
            }
            self.before.push(total);
        }
    }

    fn on_histograms(&self) -> OnHistograms {
        OnHistograms::EvaluateAlike
    }

    fn looks_at_all(&self) -> bool {
        false
    }

    fn evaluate(&mut self, window: &Window<'_>) -> Option<f64> {
        Some(f64::from(self.before[window.end - 1] - self.before[window.first]))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::extrapolated::Extrapolated;
    use super::*;

    fn window(samples: &SampleColumns, start_ms: i64, end_ms: i64) -> Window<'_> {
        Window {
            samples,
            first: 0,
            end: samples.len(),
            start_ms,
            end_ms,
            time_ms: end_ms,
            step: 0,
        }
    }

    pub(in super::super) fn samples(pairs: &[(i64, f64)]) -> SampleColumns {
        let mut columns = SampleColumns::default();
        pairs
            .iter()
            .for_each(|(timestamp_ms, value)| columns.push(*timestamp_ms, *value));
        columns
    }

    pub(in super::super) fn evaluate(
        mut kernel: impl Kernel,
        samples: &SampleColumns,
        start_ms: i64,
        end_ms: i64,
    ) -> Option<f64> {
        kernel.begin(samples);
        kernel.evaluate(&window(samples, start_ms, end_ms))
    }

    #[test]
    fn resets_count_from_zero() {
        let columns = samples(&[(0, 5.0), (10_000, 8.0), (20_000, 1.0), (30_000, 4.0)]);
        let value = evaluate(Extrapolated::new(true, true, 30_000), &columns, -10, 30_000);
        // The counter rises by 3, is reset to 1, and rises by 3 again. The gain is extrapolated over the full 10 ms to
        // the window's start, because the counter wouldn't reach zero within that time.
        assert_eq!(value, Some(7.0 * ((30.0 + 0.01) / 30.0 / 30.0)));
        assert_eq!(
            evaluate(Count::new(Transition::RESET), &columns, -10, 30_000),
            Some(1.0)
        );
        assert_eq!(
            evaluate(Count::new(Transition::CHANGE), &columns, -10, 30_000),
            Some(3.0)
        );
    }

    #[test]
    fn two_samples_are_needed() {
        let one = samples(&[(0, 5.0)]);
        assert_eq!(
            evaluate(Extrapolated::new(true, true, 30_000), &one, -10, 30_000),
            None
        );
        assert_eq!(evaluate(Instantaneous { is_rate: true }, &one, -10, 30_000), None);
    }

    #[test]
    fn irate_takes_a_reset_from_zero() {
        let columns = samples(&[(0, 5.0), (10_000, 8.0), (20_000, 2.0)]);
        assert_eq!(
            evaluate(Instantaneous { is_rate: true }, &columns, -10, 20_000),
            Some(0.2)
        );
        assert_eq!(
            evaluate(Instantaneous { is_rate: false }, &columns, -10, 20_000),
            Some(-6.0)
        );
    }

    #[test]
    fn nan_to_nan_is_no_change() {
        let columns = samples(&[(0, f64::NAN), (10, f64::NAN), (20, 1.0), (30, f64::NAN)]);
        assert_eq!(
            evaluate(Count::new(Transition::CHANGE), &columns, -10, 30),
            Some(2.0)
        );
    }
}
