//! `*_over_time` functions that look at values one by one.

use quorate_series::{Labels, SampleColumns};

use super::{Kernel, OnHistograms, RangeVector, Series, Window};
use crate::eval::bits::Bits;
use crate::eval::column::{Cell, Column};
use crate::eval::context::Context;
use crate::eval::grid::Grid;
use crate::eval::kahan::{Mean, Sum};
use crate::eval::relabel::Nameless;
use crate::eval::vector::{Columns, Vector};
use crate::value::EvalError;

/// The kernel of a function that keeps no state between windows, and has no other arguments.
#[derive(Clone)]
pub(super) struct Simple {
    pub(super) function: fn(&Window<'_>) -> f64,
    pub(super) looks_at_all: bool,
    pub(super) histograms: SimpleHistograms,
}

/// What a `Simple` function does with histograms.
#[derive(Clone, Copy)]
pub(super) enum SimpleHistograms {
    /// The function ignores histograms.
    Ignored,
    /// The function doesn't look at values, so histograms count like numbers.
    Alike,
    /// Windows with histograms are evaluated by this other function.
    By(fn(&Window<'_>, &Series<'_>) -> Option<Cell>),
}

impl Kernel for Simple {
    fn looks_at_all(&self) -> bool {
        self.looks_at_all
    }

    fn on_histograms(&self) -> OnHistograms {
        match self.histograms {
            SimpleHistograms::Ignored => OnHistograms::Ignore,
            SimpleHistograms::Alike => OnHistograms::EvaluateAlike,
            SimpleHistograms::By(_) => OnHistograms::EvaluateApart,
        }
    }

    fn evaluate_histograms(
        &mut self,
        window: &Window<'_>,
        series: &Series<'_>,
    ) -> Result<Option<Cell>, EvalError> {
        match self.histograms {
            SimpleHistograms::By(function) => Ok(function(window, series)),
            SimpleHistograms::Ignored | SimpleHistograms::Alike => {
                Ok(self.evaluate(window).map(Cell::Number))
            }
        }
    }

    fn evaluate(&mut self, window: &Window<'_>) -> Option<f64> {
        Some((self.function)(window))
    }
}

pub(super) fn sum(window: &Window<'_>) -> f64 {
    let mut sum = Sum::default();
    window.values().iter().for_each(|value| sum.add(*value));
    sum.total()
}

pub(super) fn avg(window: &Window<'_>) -> f64 {
    let values = window.values();
    let mut mean = Mean::first(values[0]);
    values[1..].iter().for_each(|value| mean.add(*value));
    mean.mean()
}

pub(super) fn count(window: &Window<'_>) -> f64 {
    window.len() as f64
}

pub(super) fn present(_: &Window<'_>) -> f64 {
    1.0
}

pub(super) fn first(window: &Window<'_>) -> f64 {
    window.values()[0]
}

pub(super) fn last(window: &Window<'_>) -> f64 {
    window.values()[window.len() - 1]
}

pub(super) fn timestamp_of_first(window: &Window<'_>) -> f64 {
    seconds(window.timestamps()[0])
}

pub(super) fn timestamp_of_last(window: &Window<'_>) -> f64 {
    seconds(window.timestamps()[window.len() - 1])
}

/// Returns the timestamp, in seconds, of the last sample that has the largest value.
pub(super) fn timestamp_of_max(window: &Window<'_>) -> f64 {
    timestamp_of_best(window, |value, best| value >= best)
}

/// Returns the timestamp, in seconds, of the last sample that has the smallest value.
pub(super) fn timestamp_of_min(window: &Window<'_>) -> f64 {
    timestamp_of_best(window, |value, best| value <= best)
}

fn timestamp_of_best(window: &Window<'_>, better: impl Fn(f64, f64) -> bool) -> f64 {
    let values = window.values();
    let mut best = 0;
    for index in 1..values.len() {
        if better(values[index], values[best]) || values[best].is_nan() {
            best = index;
        }
    }
    seconds(window.timestamps()[best])
}

fn seconds(timestamp_ms: i64) -> f64 {
    timestamp_ms as f64 / 1000.0
}

/// `max_over_time` and `min_over_time`. The *best* value is the largest or the smallest one. Any number beats NaN, and
/// the first of equal values wins.
///
/// The samples of the sliding window are divided into two parts at `turn`. For the first part, the best value of each
/// suffix is stored. For the second part, only the best of all its values is stored. When the whole first part has left
/// the window, the samples in the window become the new first part. So each sample is visited twice, in simple loops,
/// whatever the values are.
#[derive(Clone, Default)]
pub(super) struct Extreme<const LARGEST: bool> {
    /// The best value of each suffix of the first part: of the last sample before `turn`, of the last two, and so on.
    before: Vec<f64>,
    /// Index of the first sample of the second part.
    turn: usize,
    /// The best value of the second part, or NaN if that part is empty.
    after: f64,
    /// The next sample to look at.
    next: usize,
}

pub(super) type Largest = Extreme<true>;
pub(super) type Smallest = Extreme<false>;

impl<const LARGEST: bool> Extreme<LARGEST> {
    fn best(earlier: f64, later: f64) -> f64 {
        let better = if LARGEST { later > earlier } else { later < earlier };
        if better || earlier.is_nan() {
            later
        } else {
            earlier
        }
    }

    /// Makes all samples of a window the first part.
    fn turn(&mut self, window: &Window<'_>) {
        let mut best = f64::NAN;
        self.before.clear();
        self.before.extend(window.values().iter().rev().map(|value| {
            best = Self::best(*value, best);
            best
        }));
        self.turn = window.end;
        self.after = f64::NAN;
    }
}

impl<const LARGEST: bool> Kernel for Extreme<LARGEST> {
    fn begin(&mut self, _: &SampleColumns) {
        *self = Extreme {
            before: std::mem::take(&mut self.before),
            ..Extreme::default()
        };
    }

    fn looks_at_all(&self) -> bool {
        false
    }

    fn evaluate(&mut self, window: &Window<'_>) -> Option<f64> {
        if window.first >= self.next {
            // None of this window's samples was seen before, so they all go into the second part. The first part is
            // built only if a later window overlaps this one.
            self.turn = window.first;
            self.next = window.first;
            self.after = f64::NAN;
        } else if window.first > self.turn {
            self.turn(window);
            self.next = window.end;
        }
        let fresh = &window.samples.values[self.next..window.end];
        self.after = fresh.iter().copied().fold(self.after, Self::best);
        self.next = window.end;
        Some(match self.turn - window.first {
            0 => self.after,
            past => Self::best(self.before[past - 1], self.after),
        })
    }
}

/// `absent_over_time`: 1 where no series has a sample in its window.
pub(in crate::eval) fn absent_over_time<'q>(
    ctx: &'q Context<'q>,
    labels: Labels,
    input: RangeVector<'q>,
    grid: Grid,
) -> Result<Vector<'q>, EvalError> {
    // As with all range functions, type and unit are dropped from the final result, even if matchers name them.
    let columns = AbsentOverTime { ctx, input, grid };
    Vector::new(&ctx.memory, vec![labels], Nameless { ctx, columns })
}

struct AbsentOverTime<'q> {
    ctx: &'q Context<'q>,
    input: RangeVector<'q>,
    grid: Grid,
}

impl<'q> Columns<'q> for AbsentOverTime<'q> {
    fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        let mut found = Bits::new(self.grid.count);
        let _charge = self.ctx.memory.charge(Bits::bytes(self.grid.count), 0)?;
        let times = self.input.times;
        let range_ms = self.input.range_ms;
        for _ in 0..self.input.labels.len() {
            let samples = self.input.next()?;
            let mut past = 0;
            for step in self
                .grid
                .steps_near(times, &samples.timestamps, (range_ms, 0))
                .flatten()
            {
                let end_ms = times.reference_ms(self.grid.time_ms(step));
                while past < samples.len() && samples.timestamps[past] <= end_ms {
                    past += 1;
                }
                if past > 0 && samples.timestamps[past - 1] > end_ms.saturating_sub(range_ms) {
                    found.set(step);
                }
            }
        }
        out.clear();
        (0..self.grid.count)
            .filter(|step| !found.get(*step))
            .for_each(|step| out.set(step, 1.0));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn slide(mut kernel: impl Kernel, values: &[f64], width: usize) -> Vec<f64> {
        let mut samples = SampleColumns::default();
        values
            .iter()
            .enumerate()
            .for_each(|(index, value)| samples.push(index as i64, *value));
        kernel.begin(&samples);
        (1..=values.len())
            .map(|end| {
                let first = end.saturating_sub(width);
                let window = Window {
                    samples: &samples,
                    first,
                    end,
                    start_ms: first as i64 - 1,
                    end_ms: end as i64 - 1,
                    time_ms: end as i64 - 1,
                    step: 0,
                };
                kernel.evaluate(&window).unwrap()
            })
            .collect()
    }

    #[test]
    fn extremes_follow_the_window() {
        let values = [3.0, 1.0, 2.0, f64::NAN, 5.0, 4.0, 0.0];
        assert_eq!(
            slide(Largest::default(), &values, 2),
            [3.0, 3.0, 2.0, 2.0, 5.0, 5.0, 4.0]
        );
        assert_eq!(
            slide(Smallest::default(), &values, 3),
            [3.0, 1.0, 1.0, 1.0, 2.0, 4.0, 0.0]
        );
        for width in 2..=values.len() {
            let windows = (1..=values.len()).map(|end| &values[end.saturating_sub(width)..end]);
            let expected = windows.map(|window| window.iter().copied().fold(f64::NAN, f64::max));
            assert!(expected.eq(slide(Largest::default(), &values, width)), "{width}");
        }
        assert!(slide(Largest::default(), &[f64::NAN], 1)[0].is_nan());
        // The first of equal values wins, so the zero has the sign of the first one.
        assert!(slide(Largest::default(), &[-0.0, 0.0], 2)[1].is_sign_negative());
    }

    #[test]
    fn timestamps_of_extremes_take_the_last() {
        let kernel = |function| Simple {
            function,
            looks_at_all: true,
            histograms: SimpleHistograms::Ignored,
        };
        let values = [5.0, 1.0, 5.0, 1.0, 2.0];
        assert_eq!(slide(kernel(timestamp_of_max), &values, 5)[4], 0.002);
        assert_eq!(slide(kernel(timestamp_of_min), &values, 5)[4], 0.003);
    }
}
