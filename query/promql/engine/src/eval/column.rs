//! A series' samples over the steps of an evaluation.

use std::ops::Range;
use std::sync::Arc;

use quorate_series::Histogram;

use super::bits::{Bits, mask_of, runs_in, steps_in};
use super::memory::{Charge, Memory};
use super::sparse::Sparse;
use crate::value::EvalError;

/// A sample's value.
#[derive(Clone, PartialEq, Debug)]
pub(super) enum Cell {
    Number(f64),
    Histogram(Arc<Histogram>),
}

impl Cell {
    /// A histogram that was just computed.
    pub(super) fn histogram(histogram: Histogram) -> Cell {
        Cell::Histogram(Arc::new(histogram))
    }
}

/// Returns how many samples a histogram counts as, for the limit on samples: the number of floats that would take the
/// same memory.
pub(super) fn samples_of(histogram: &Histogram) -> usize {
    histogram.memory_bytes().div_ceil(2 * size_of::<f64>())
}

/// The histograms of a series by step.
#[derive(Debug, Default)]
pub(super) struct HistogramSlots(Sparse<Option<Arc<Histogram>>>);

impl HistogramSlots {
    /// Whether no histogram has ever been stored here.
    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn get(&self, step: usize) -> Option<&Arc<Histogram>> {
        self.0.get(step)?.as_ref()
    }

    pub(super) fn set(
        &mut self,
        step: usize,
        histogram: Arc<Histogram>,
        charge: &mut Charge<'_>,
    ) -> Result<(), EvalError> {
        // Consecutive steps often see the same histogram. It is shared, so it is charged only once.
        let before = step.checked_sub(1).and_then(|before| self.get(before));
        if !before.is_some_and(|before| Arc::ptr_eq(before, &histogram)) {
            charge.grow(histogram.memory_bytes(), samples_of(&histogram))?;
        }
        *self.0.slot(step).0 = Some(histogram);
        self.0.account(charge)
    }

    pub(super) fn remove(&mut self, step: usize) -> Option<Arc<Histogram>> {
        self.0.get_mut(step)?.take()
    }

    /// Returns the mask of the steps that have or had a histogram, in the word with this index.
    pub(super) fn word(&self, word: usize) -> u64 {
        self.0.word(word)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (usize, &Arc<Histogram>)> {
        self.0
            .iter()
            .filter_map(|(step, slot)| Some((step, slot.as_ref()?)))
    }
}

/// The samples of one series, with at most one for each step. Most columns hold only numbers, and numeric functions
/// touch nothing else, so histograms are stored separately.
#[derive(Debug)]
pub(super) struct Column<'q> {
    /// One value for each step. The values of steps without a number are arbitrary.
    values: Vec<f64>,
    present: Bits,
    /// Whether the series loses the metric's name, type and unit in the final result. Until then, these labels take
    /// part in grouping and matching, and can be read.
    loses_metadata: bool,
    histograms: HistogramSlots,
    _charge: Charge<'q>,
    histograms_charge: Charge<'q>,
}

impl<'q> Column<'q> {
    /// A column without samples.
    pub(super) fn new(memory: &'q Memory, steps: usize) -> Result<Column<'q>, EvalError> {
        let charge = memory.charge(steps * size_of::<f64>() + Bits::bytes(steps), steps)?;
        Ok(Column {
            values: vec![0.0; steps],
            present: Bits::new(steps),
            loses_metadata: false,
            histograms: HistogramSlots::default(),
            _charge: charge,
            histograms_charge: memory.nothing(),
        })
    }

    /// Removes all samples, and resets `loses_metadata`.
    pub(super) fn clear(&mut self) {
        self.present.clear();
        self.loses_metadata = false;
        self.forget_histograms();
    }

    /// Whether the series loses the metric's name, type and unit in the final result.
    pub(super) fn loses_metadata(&self) -> bool {
        self.loses_metadata
    }

    pub(super) fn set_loses_metadata(&mut self, loses_metadata: bool) {
        self.loses_metadata = loses_metadata;
    }

    /// How many steps the column spans.
    pub(super) fn len(&self) -> usize {
        self.values.len()
    }

    #[inline]
    pub(super) fn set(&mut self, step: usize, value: f64) {
        self.values[step] = value;
        self.present.set(step);
        if !self.histograms.is_empty() {
            self.histograms.remove(step);
        }
    }

    /// Sets each of `steps`, in order, to the number that `at` returns for it. A step for which `at` returns `None`
    /// stays empty. The steps must have no samples yet.
    #[inline(always)]
    pub(super) fn fill(&mut self, mut steps: Range<usize>, mut at: impl FnMut(usize) -> Option<f64>) {
        while !steps.is_empty() {
            let run = steps.start..steps.end.min((steps.start | 63) + 1);
            let mut mask = mask_of(&run);
            for (step, value) in run.clone().zip(&mut self.values[run.clone()]) {
                match at(step) {
                    Some(number) => *value = number,
                    None => mask &= !(1 << (step % 64)),
                }
            }
            self.present.add(run.start / 64, mask);
            steps.start = run.end;
        }
    }

    /// Marks the steps of `run` as having numbers, and returns their values for the caller to write. The steps must
    /// have no samples yet, and must lie within one word of 64 steps.
    #[inline]
    pub(super) fn add_run(&mut self, run: Range<usize>) -> &mut [f64] {
        self.present.add(run.start / 64, mask_of(&run));
        if !self.histograms.is_empty() {
            run.clone().for_each(|step| drop(self.histograms.remove(step)));
        }
        &mut self.values[run]
    }

    pub(super) fn set_histogram(&mut self, step: usize, histogram: Arc<Histogram>) -> Result<(), EvalError> {
        self.histograms
            .set(step, histogram, &mut self.histograms_charge)?;
        self.present.set(step);
        Ok(())
    }

    pub(super) fn set_cell(&mut self, step: usize, cell: Cell) -> Result<(), EvalError> {
        match cell {
            Cell::Number(value) => {
                self.set(step, value);
                Ok(())
            }
            Cell::Histogram(histogram) => self.set_histogram(step, histogram),
        }
    }

    /// The step's sample if it is a number.
    #[inline]
    pub(super) fn get(&self, step: usize) -> Option<f64> {
        (self.present.get(step) && self.histogram(step).is_none()).then(|| self.values[step])
    }

    /// Returns the float at `step`. The caller must know that the step has a float sample.
    #[inline]
    pub(super) fn number(&self, step: usize) -> f64 {
        self.values[step]
    }

    /// The step's sample if it is a histogram.
    #[inline]
    pub(super) fn histogram(&self, step: usize) -> Option<&Arc<Histogram>> {
        if self.histograms.is_empty() || !self.present.get(step) {
            return None;
        }
        self.histograms.get(step)
    }

    /// The step's sample.
    pub(super) fn cell(&self, step: usize) -> Option<Cell> {
        match self.histogram(step) {
            Some(histogram) => Some(Cell::Histogram(Arc::clone(histogram))),
            None => self.get(step).map(Cell::Number),
        }
    }

    /// Whether some samples may be histograms.
    #[inline]
    pub(super) fn may_hold_histograms(&self) -> bool {
        !self.histograms.is_empty()
    }

    /// The steps that have a sample.
    pub(super) fn present(&self) -> &Bits {
        &self.present
    }

    /// Returns the set of steps that have a sample, so that the caller can remove some.
    pub(super) fn present_mut(&mut self) -> &mut Bits {
        &mut self.present
    }

    /// The samples that are numbers as (step, value).
    pub(super) fn iter(&self) -> impl Iterator<Item = (usize, f64)> + '_ {
        let numbers_only = self.histograms.is_empty();
        self.present
            .iter()
            .filter(move |step| numbers_only || self.histograms.get(*step).is_none())
            .map(|step| (step, self.values[step]))
    }

    /// Calls `f` with the samples that are numbers, in order. Each call gets a run of adjacent steps within one word of
    /// 64 steps, and their values.
    #[inline]
    pub(super) fn for_each_run(&self, mut f: impl FnMut(Range<usize>, &[f64])) {
        for (word, mut mask) in self.present.words() {
            if !self.histograms.is_empty() {
                let histograms = steps_in(word, mask).filter(|step| self.histograms.get(*step).is_some());
                histograms.for_each(|step| mask &= !(1 << (step % 64)));
            }
            for run in runs_in(word, mask) {
                f(run.clone(), &self.values[run]);
            }
        }
    }

    /// The samples that are histograms as (step, histogram).
    pub(super) fn histograms(&self) -> impl Iterator<Item = (usize, &Arc<Histogram>)> + '_ {
        self.histograms.iter().filter(|(step, _)| self.present.get(*step))
    }

    /// Replaces each number. Histograms are removed.
    pub(super) fn map(&mut self, f: impl Fn(f64) -> f64) {
        self.drop_histograms();
        for (word, mask) in self.present.words() {
            for run in runs_in(word, mask) {
                self.values[run].iter_mut().for_each(|value| *value = f(*value));
            }
        }
    }

    /// Replaces each number with the result of `f`, or removes the sample if `f` returns `None`. Histograms are
    /// removed.
    pub(super) fn filter_map(&mut self, mut f: impl FnMut(usize, f64) -> Option<f64>) {
        self.drop_histograms();
        for word in self.present.used() {
            for step in steps_in(word, self.present.word(word)) {
                match f(step, self.values[step]) {
                    Some(value) => self.values[step] = value,
                    None => self.present.remove(step),
                }
            }
        }
    }

    /// Replaces each sample, histograms too, by a number that depends on the step alone.
    pub(super) fn replace_all(&mut self, f: impl Fn(usize) -> f64) {
        self.forget_histograms();
        self.present.iter().for_each(|step| self.values[step] = f(step));
    }

    /// Replaces each histogram with the result of `f`, or removes the sample if `f` returns `None`. Numbers are removed
    /// unless `keep_numbers` is true.
    pub(super) fn map_histograms(
        &mut self,
        keep_numbers: bool,
        mut f: impl FnMut(usize, &Arc<Histogram>) -> Option<Cell>,
    ) -> Result<(), EvalError> {
        let mut slots = std::mem::take(&mut self.histograms);
        self.histograms_charge.release();
        if slots.is_empty() {
            if !keep_numbers {
                self.present.clear();
            }
            return Ok(());
        }
        for word in self.present.used() {
            for step in steps_in(word, self.present.word(word)) {
                match slots.remove(step) {
                    Some(histogram) => match f(step, &histogram) {
                        Some(cell) => self.set_cell(step, cell)?,
                        None => self.present.remove(step),
                    },
                    None if !keep_numbers => self.present.remove(step),
                    None => {}
                }
            }
        }
        Ok(())
    }

    /// Removes the histograms, and returns whether there were any.
    pub(super) fn drop_histograms(&mut self) -> bool {
        if self.histograms.is_empty() {
            return false;
        }
        let mut any = false;
        for (step, _) in self.histograms.iter() {
            if self.present.get(step) {
                self.present.remove(step);
                any = true;
            }
        }
        self.forget_histograms();
        any
    }

    fn forget_histograms(&mut self) {
        if !self.histograms.is_empty() {
            self.histograms = HistogramSlots::default();
            self.histograms_charge.release();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_column_filters_and_maps() {
        let memory = Memory::new(1 << 20, 1 << 20, None);
        let mut column = Column::new(&memory, 70).unwrap();
        column.set(1, 1.0);
        column.set(66, -2.0);
        column.map(|value| value * 10.0);
        assert_eq!(column.iter().collect::<Vec<_>>(), [(1, 10.0), (66, -20.0)]);
        column.filter_map(|step, value| (step > 5).then_some(value + 1.0));
        assert_eq!((column.get(1), column.get(66)), (None, Some(-19.0)));
    }
}
