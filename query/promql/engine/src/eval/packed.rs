//! A compact form for a series that an operator keeps for later. A [`Column`] has room for all steps, so the engine
//! keeps only a few columns at a time.

use std::sync::Arc;

use quorate_series::Histogram;

use super::bits::Bits;
use super::column::{Cell, Column, HistogramSlots};
use super::memory::{Charge, Memory};
use super::sparse::Sparse;
use crate::value::EvalError;

/// The samples of a series, in memory proportional to their number.
#[derive(Debug)]
pub(super) struct Packed<'q> {
    numbers: Sparse<f64>,
    /// The histogram samples. If a step has both a histogram and a number, the histogram takes precedence.
    histograms: HistogramSlots,
    /// As [`Column::loses_metadata`].
    pub(super) loses_metadata: bool,
    charge: Charge<'q>,
}

impl<'q> Packed<'q> {
    /// A series without samples.
    pub(super) fn new(memory: &'q Memory, loses_metadata: bool) -> Result<Packed<'q>, EvalError> {
        Ok(Packed {
            numbers: Sparse::default(),
            histograms: HistogramSlots::default(),
            loses_metadata,
            charge: memory.charge(size_of::<Packed<'_>>(), 0)?,
        })
    }

    /// A copy of a column.
    pub(super) fn of(memory: &'q Memory, column: &Column<'_>) -> Result<Packed<'q>, EvalError> {
        let mut packed = Packed::new(memory, column.loses_metadata())?;
        packed.take_in(column)?;
        Ok(packed)
    }

    /// Adds all samples of a column.
    pub(super) fn take_in(&mut self, column: &Column<'_>) -> Result<(), EvalError> {
        if column.may_hold_histograms() || !self.histograms.is_empty() {
            let mut steps = column.present().iter();
            return steps.try_for_each(|step| self.take_sample(step, column));
        }
        self.numbers.reserve(column.present());
        column.for_each_run(|run, values| self.numbers.run_mut(&run).0.copy_from_slice(values));
        self.numbers.account_as_samples(&mut self.charge)
    }

    /// Copies the sample at `step` from a column, if the column has one there.
    pub(super) fn take_sample(&mut self, step: usize, from: &Column<'_>) -> Result<(), EvalError> {
        from.cell(step).map_or(Ok(()), |cell| self.set_cell(step, cell))
    }

    pub(super) fn set_cell(&mut self, step: usize, cell: Cell) -> Result<(), EvalError> {
        match cell {
            Cell::Number(value) => {
                self.histograms.remove(step);
                *self.numbers.slot(step).0 = value;
                self.numbers.account_as_samples(&mut self.charge)
            }
            Cell::Histogram(histogram) => self.histograms.set(step, histogram, &mut self.charge),
        }
    }

    /// Adds one to the value at `step`. A step without a value starts at zero.
    pub(super) fn count(&mut self, step: usize) -> Result<(), EvalError> {
        *self.numbers.slot(step).0 += 1.0;
        self.numbers.account_as_samples(&mut self.charge)
    }

    pub(super) fn numbers(&self) -> &Sparse<f64> {
        &self.numbers
    }

    /// The step's sample if it is a histogram.
    pub(super) fn histogram(&self, step: usize) -> Option<&Arc<Histogram>> {
        self.histograms.get(step)
    }

    /// The samples that are histograms as (step, histogram).
    pub(super) fn histograms(&self) -> impl Iterator<Item = (usize, &Arc<Histogram>)> {
        self.histograms.iter()
    }

    /// The step's sample.
    pub(super) fn cell(&self, step: usize) -> Option<Cell> {
        match self.histogram(step) {
            Some(histogram) => Some(Cell::Histogram(Arc::clone(histogram))),
            None => self.numbers.get(step).copied().map(Cell::Number),
        }
    }

    /// Returns the mask of the steps that have a sample, in the word with this index.
    pub(super) fn word(&self, word: usize) -> u64 {
        self.numbers.word(word) | self.histograms.word(word)
    }

    /// The first step with a sample.
    pub(super) fn first(&self) -> Option<usize> {
        let number = self.numbers.iter().map(|(step, _)| step).next();
        let histogram = self.histograms().map(|(step, _)| step).next();
        number.into_iter().chain(histogram).min()
    }

    /// Adds all samples to `out`, which must have no samples at these steps.
    pub(super) fn add_to(&self, out: &mut Column<'_>) -> Result<(), EvalError> {
        self.numbers
            .for_each_run(|run, values| out.add_run(run).copy_from_slice(values));
        self.histograms()
            .try_for_each(|(step, histogram)| out.set_histogram(step, Arc::clone(histogram)))
    }

    /// Overwrites `out` with the series.
    pub(super) fn unpack(&self, out: &mut Column<'_>) -> Result<(), EvalError> {
        out.clear();
        out.set_loses_metadata(self.loses_metadata);
        self.add_to(out)
    }

    /// Overwrites `out` with the samples at the steps of `within`.
    pub(super) fn unpack_within(&self, within: &Bits, out: &mut Column<'_>) -> Result<(), EvalError> {
        out.clear();
        self.numbers
            .for_each_run_within(within, |run, values| out.add_run(run).copy_from_slice(values));
        if !self.histograms.is_empty() {
            for step in within.iter() {
                if let Some(histogram) = self.histogram(step) {
                    out.set_histogram(step, Arc::clone(histogram))?;
                }
            }
        }
        Ok(())
    }
}
