//! Functions of range vectors.

mod counter;
mod extended;
mod extrapolated;
mod histograms;
mod input;
mod over_time;
mod regression;
mod spread;
mod table;

use std::sync::Arc;

use super::ahead::{Ahead, Worker};
use super::annotate;
use super::column::{Cell, Column};
use super::context::Context;
use super::even::Even;
use super::grid::{Grid, Times};
use super::labelset::metric_name;
use super::memory::Charge;
use super::selected::{Reader, advance};
use super::vector::{Columns, Ready};
use crate::ast::Span;
use crate::source::SeriesCursor;
use crate::value::EvalError;
use input::{Resampled, Samples, drop_stale};
use quorate_series::{Histogram, Labels, SampleColumns};

pub(super) use extended::{check_call, interpolate, interpolate_histograms};
pub(super) use histograms::Conflicts;
pub(super) use input::RangeVector;
pub(super) use over_time::absent_over_time;
pub(super) use table::call;

/// The number of samples that are processed between two updates of the shared work counter. More frequent updates would
/// slow the other threads.
const WORK_BETWEEN_COUNTS: usize = 1024;

/// Computes one function over the windows of one series.
trait Kernel: Clone + Send {
    /// Starts a new series. `samples` are all the samples that its windows can hold.
    fn begin(&mut self, samples: &SampleColumns) {
        let _ = samples;
    }

    /// The function's value over a window, which holds at least one sample.
    fn evaluate(&mut self, window: &Window<'_>) -> Option<f64>;

    /// A fast path for a window whose samples are at the same offsets from its start as those of the previous window.
    /// Returns `None` if the fast path doesn't apply, and the caller then calls `evaluate`.
    fn evaluate_shifted(&self, values: &[f64]) -> Option<f64> {
        let _ = values;
        None
    }

    /// What the function does with histograms.
    fn on_histograms(&self) -> OnHistograms {
        OnHistograms::Ignore
    }

    /// Returns the function's value over a window with at least one histogram. It is called only for
    /// `OnHistograms::EvaluateApart`.
    fn evaluate_histograms(
        &mut self,
        window: &Window<'_>,
        series: &Series<'_>,
    ) -> Result<Option<Cell>, EvalError> {
        let _ = series;
        Ok(self.evaluate(window).map(Cell::Number))
    }

    /// Called after all windows of a series have been evaluated.
    fn end(&mut self, series: &Series<'_>) {
        let _ = series;
    }

    /// Whether `evaluate` looks at every sample of the window.
    fn looks_at_all(&self) -> bool {
        true
    }
}

/// What a function does with the histograms of a window.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum OnHistograms {
    /// The function ignores histograms, and adds an info if the window has numbers too.
    Ignore,
    /// The kernel evaluates all windows alike, because it only looks at times, or has handled histograms when the
    /// series began.
    EvaluateAlike,
    /// The kernel has a separate method for windows with histograms.
    EvaluateApart,
}

/// The series that a window belongs to, and where its annotations go.
struct Series<'a> {
    ctx: &'a Context<'a>,
    name: &'a str,
    /// Where the argument was written.
    span: Span,
}

/// The samples of one series that one step looks at.
#[derive(Clone, Copy, Debug)]
struct Window<'a> {
    samples: &'a SampleColumns,
    /// Index of the first sample in the window.
    first: usize,
    /// One past the index of the last sample in the window.
    end: usize,
    /// Where the window begins; a sample at this time is outside.
    start_ms: i64,
    /// Where the window ends; a sample at this time is inside.
    end_ms: i64,
    /// The step's time, which `@` and `offset` don't change.
    time_ms: i64,
    /// The step's number.
    step: usize,
}

impl<'a> Window<'a> {
    fn values(&self) -> &'a [f64] {
        &self.samples.values[self.first..self.end]
    }

    fn timestamps(&self) -> &'a [i64] {
        &self.samples.timestamps[self.first..self.end]
    }

    fn len(&self) -> usize {
        self.end - self.first
    }

    /// Returns the first sample's start timestamp, if it is within the window and before the sample. The counter was
    /// zero at that time.
    fn counts_since_ms(&self) -> Option<i64> {
        let start_ms = self.samples.starts.get(self.first).copied();
        start_ms.filter(|start_ms| {
            *start_ms != 0 && *start_ms > self.start_ms && *start_ms < self.samples.timestamps[self.first]
        })
    }

    /// The histograms of the window.
    fn histograms(&self) -> &'a [(usize, Arc<Histogram>)] {
        let all = self.samples.histograms.as_slice();
        let first = all.partition_point(|(index, _)| *index < self.first);
        let end = all.partition_point(|(index, _)| *index < self.end);
        &all[first..end]
    }

    /// Returns a sample by its index in the window.
    fn cell(&self, offset: usize) -> Cell {
        let index = self.first + offset;
        match self.samples.histogram(index) {
            Some(histogram) => Cell::Histogram(Arc::clone(histogram)),
            None => Cell::Number(self.samples.values[index]),
        }
    }
}

/// Overwrites `out` with the samples that are numbers, leaving out the histograms.
fn numbers_of(samples: &SampleColumns, out: &mut SampleColumns) {
    out.clear();
    let mut histograms = samples.histograms.iter().peekable();
    for (index, (time_ms, value)) in samples.iter().enumerate() {
        if histograms.next_if(|(at, _)| *at == index).is_none() {
            out.push(time_ms, value);
        }
    }
}

/// Whether there is a histogram after `start_ms` and not after `end_ms`.
fn has_histogram(samples: &SampleColumns, start_ms: i64, end_ms: i64) -> bool {
    let times = |(index, _): &(usize, Arc<Histogram>)| samples.timestamps[*index];
    let first = samples
        .histograms
        .partition_point(|entry| times(entry) <= start_ms);
    samples
        .histograms
        .get(first)
        .is_some_and(|entry| times(entry) <= end_ms)
}

/// The labels of a range vector's series.
struct InputLabels<'q> {
    labels: Vec<Labels>,
    _charge: Charge<'q>,
}

/// A function over a range vector: slides the window over each series.
struct Rolling<'q, K> {
    ctx: &'q Context<'q>,
    grid: Grid,
    input: Arc<InputLabels<'q>>,
    times: Times,
    range_ms: i64,
    /// How far a window also sees samples before its start and after its end, in milliseconds.
    outside_ms: (i64, i64),
    kernel: K,
    /// Where the range vector was written.
    span: Span,
    /// If set, adds an info for each series that has a float result but isn't named like a counter.
    counters: Option<CounterNames>,
    /// A buffer for the float samples of a series that also has histograms.
    numbers: SampleColumns,
}

impl<'q, K: Kernel + 'q> Rolling<'q, K> {
    /// The columns of the function's results over `samples`.
    fn over(self, samples: Samples<'q>) -> Box<dyn Columns<'q> + 'q> {
        match samples {
            Samples::None => Box::new(Ready::new(Vec::new())),
            Samples::Selected(selected) => {
                let reader = selected.reader();
                let rolling = RollingSelected {
                    reader,
                    rolling: self,
                };
                Box::new(Ahead::new(rolling.rolling.ctx, selected, rolling))
            }
            Samples::Subquery(resampled) => Box::new(RollingSubquery {
                resampled,
                rolling: self,
                series: 0,
            }),
        }
    }

    /// Computes the function over the windows of one series, into `out`. `number` is the index of the series.
    fn slide(&mut self, number: usize, all: &SampleColumns, out: &mut Column<'q>) -> Result<(), EvalError> {
        out.clear();
        let (before_ms, after_ms) = self.outside_ms;
        let series = Series {
            ctx: self.ctx,
            name: metric_name(&self.input.labels[number]),
            span: self.span,
        };
        let on_histograms = if all.histograms.is_empty() {
            OnHistograms::EvaluateAlike
        } else {
            self.kernel.on_histograms()
        };
        let ignores = on_histograms == OnHistograms::Ignore;
        let samples = if ignores {
            numbers_of(all, &mut self.numbers);
            &self.numbers
        } else {
            all
        };
        let timestamps = samples.timestamps.as_slice();
        self.kernel.begin(samples);
        let mut first = 0;
        let mut end = 0;
        let mut any_number = false;
        let mut work = 0;
        let mut seen = timestamps;
        if !self.kernel.looks_at_all() && self.outside_ms == (0, 0) && all.histograms.is_empty() {
            slide_plain(&mut self.kernel, all, (self.grid, self.times, self.range_ms), out);
            any_number = out.present().last().is_some();
            work = self.grid.count;
            seen = &[];
        }
        let reach_ms = (self.range_ms.saturating_add(before_ms), after_ms);
        for step in self.grid.steps_near(self.times, seen, reach_ms).flatten() {
            let time_ms = self.grid.time_ms(step);
            let end_ms = self.times.reference_ms(time_ms);
            let start_ms = end_ms.saturating_sub(self.range_ms);
            end = advance(timestamps, end, end_ms.saturating_add(after_ms));
            first = advance(&timestamps[..end], first, start_ms.saturating_sub(before_ms));
            if first == end {
                continue;
            }
            work += if self.kernel.looks_at_all() {
                end - first
            } else {
                1
            };
            if work >= WORK_BETWEEN_COUNTS {
                self.ctx.work(std::mem::take(&mut work))?;
            }
            let window = Window {
                samples,
                first,
                end,
                start_ms,
                end_ms,
                time_ms,
                step,
            };
            if ignores && has_histogram(all, start_ms, end_ms) {
                annotate::ignored_in_mixed_range(series.ctx, series.name, series.span);
            }
            if on_histograms == OnHistograms::EvaluateApart && !window.histograms().is_empty() {
                if let Some(cell) = self.kernel.evaluate_histograms(&window, &series)? {
                    any_number |= matches!(cell, Cell::Number(_));
                    out.set_cell(step, cell)?;
                }
            } else if let Some(value) = self.kernel.evaluate(&window) {
                out.set(step, value);
                any_number = true;
            }
        }
        self.kernel.end(&series);
        if any_number && let Some(counters) = &mut self.counters {
            counters.see(self.ctx, &self.input.labels, number);
        }
        self.ctx.work(work)
    }
}

/// A faster version of the loop in [`Rolling::slide`]. It is used for float samples, with kernels such as that of
/// `rate`, which are so cheap that the general loop would dominate the cost.
#[inline(never)]
fn slide_plain(
    kernel: &mut impl Kernel,
    samples: &SampleColumns,
    (grid, times, range_ms): (Grid, Times, i64),
    out: &mut Column<'_>,
) {
    let mut first = 0;
    let mut end = 0;
    let mut even = Even::new(grid.shift_ms(times));
    for steps in grid.steps_near(times, &samples.timestamps, (range_ms, 0)) {
        even.skip();
        out.fill(steps, |step| {
            if let Some(samples_on) = even.shift() {
                first += samples_on;
                end += samples_on;
                if let Some(value) = kernel.evaluate_shifted(&samples.values[first..end]) {
                    return Some(value);
                }
            }
            let time_ms = grid.time_ms(step);
            let end_ms = times.reference_ms(time_ms);
            let start_ms = end_ms.saturating_sub(range_ms);
            end = advance(&samples.timestamps, end, end_ms);
            first = advance(&samples.timestamps, first, start_ms);
            even.found(&samples.timestamps, first, end);
            if first >= end {
                return None;
            }
            kernel.evaluate(&Window {
                samples,
                first,
                end,
                start_ms,
                end_ms,
                time_ms,
                step,
            })
        });
    }
}

/// A function over selected series.
struct RollingSelected<'q, K> {
    reader: Reader<'q>,
    rolling: Rolling<'q, K>,
}

impl<'q, K: Kernel + 'q> Worker<'q> for RollingSelected<'q, K> {
    fn another(&self) -> Self {
        let rolling = &self.rolling;
        RollingSelected {
            reader: self.reader.another(),
            rolling: Rolling {
                input: Arc::clone(&rolling.input),
                kernel: rolling.kernel.clone(),
                counters: rolling.counters.clone(),
                numbers: SampleColumns::new(),
                ..*rolling
            },
        }
    }

    fn compute(
        &mut self,
        series: usize,
        cursor: Box<dyn SeriesCursor>,
        out: &mut Column<'q>,
    ) -> Result<usize, EvalError> {
        let samples = self.reader.read(cursor)?;
        drop_stale(samples);
        self.rolling.slide(series, samples, out)?;
        Ok(samples.len())
    }
}

/// A function over the results of a subquery.
struct RollingSubquery<'q, K> {
    resampled: Box<Resampled<'q>>,
    rolling: Rolling<'q, K>,
    /// The number of the next series.
    series: usize,
}

impl<'q, K: Kernel + 'q> Columns<'q> for RollingSubquery<'q, K> {
    fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        let samples = self.resampled.next()?;
        self.rolling.slide(self.series, samples, out)?;
        // The subquery's `loses_metadata` is passed on for functions that keep the metric name, such as
        // `last_over_time`. For all other functions the name is dropped later anyway.
        out.set_loses_metadata(self.resampled.loses_metadata());
        self.series += 1;
        Ok(())
    }
}

/// Adds an info when a rate is computed for a series that doesn't look like a counter.
#[derive(Clone)]
struct CounterNames {
    /// Where the range vector was written.
    span: Span,
    /// The series that was annotated last. It is remembered, because series with the same name are mostly adjacent.
    annotated: Option<usize>,
}

impl CounterNames {
    fn see(&mut self, ctx: &Context<'_>, labels: &[Labels], series: usize) {
        let name = metric_name(&labels[series]);
        if self
            .annotated
            .is_none_or(|annotated| metric_name(&labels[annotated]) != name)
        {
            self.annotated = Some(series);
            annotate::possible_non_counter(ctx, name, self.span);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn histograms_keep_their_times_when_others_go() {
        let mut samples = SampleColumns::new();
        samples.push(0, 1.0);
        samples.push_histogram(10, Arc::new(Histogram::stale()));
        samples.push_histogram(
            20,
            Arc::new(Histogram {
                sum: 7.0,
                ..Histogram::default()
            }),
        );
        samples.push(30, 3.0);
        drop_stale(&mut samples);
        assert_eq!(samples.timestamps, [0, 20, 30]);
        assert_eq!(samples.values, [1.0, 7.0, 3.0]);
        assert_eq!(samples.histogram(1).map(|histogram| histogram.sum), Some(7.0));
        assert!(has_histogram(&samples, 10, 20) && !has_histogram(&samples, 20, 30));
        let mut numbers = SampleColumns::new();
        numbers_of(&samples, &mut numbers);
        assert_eq!(
            (numbers.timestamps, numbers.values),
            (vec![0, 30], vec![1.0, 3.0])
        );
    }
}
