//! Values for some steps, in memory proportional to the number of values and not to the number of all steps.

use std::ops::Range;

use super::bits::{Bits, has_step, mask_of, runs_in, steps_in};
use super::memory::Charge;
use crate::value::EvalError;

/// The allocator's overhead for each allocation.
const ALLOCATION_BYTES: usize = 16;

/// A map from steps to values. Steps are grouped into *words* of 64, as in `Bits`. The values of one word are adjacent
/// in memory.
#[derive(Debug)]
pub(super) struct Sparse<T> {
    /// The blocks, sorted by word.
    blocks: Vec<Block<T>>,
    /// The number of bytes and the number of steps that were added since the last call of `account` or
    /// `account_as_samples`.
    unaccounted: (usize, usize),
}

/// A set of steps.
pub(super) type SparseSet = Sparse<()>;

/// The values of the steps of one word.
#[derive(Debug)]
struct Block<T> {
    word: usize,
    present: u64,
    /// One value for each step in `present`, in order.
    values: Vec<T>,
}

impl<T> Block<T> {
    /// Returns the index in `values` at which the value of a step is, or would be inserted.
    #[inline]
    fn value_index(&self, step: usize) -> usize {
        let before = (1 << (step % 64)) - 1;
        if self.present & before == before {
            return step % 64;
        }
        (self.present & before).count_ones() as usize
    }
}

impl<T> Default for Sparse<T> {
    fn default() -> Self {
        Sparse {
            blocks: Vec::new(),
            unaccounted: (0, 0),
        }
    }
}

impl<T> Sparse<T> {
    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.blocks.is_empty()
    }

    /// Returns the index at which the block of a word is, or would be inserted.
    #[inline]
    fn find(&self, word: usize) -> Result<usize, usize> {
        // Guess the position first. The guess is right if the series has no gaps, which is true of most series.
        let guess = word.wrapping_sub(self.blocks.first().map_or(0, |block| block.word));
        match self.blocks.get(guess) {
            Some(block) if block.word == word => Ok(guess),
            _ => self.blocks.binary_search_by_key(&word, |block| block.word),
        }
    }

    /// Returns the mask of the steps that have a value, in the word with this index.
    #[inline]
    pub(super) fn word(&self, word: usize) -> u64 {
        self.find(word).map_or(0, |at| self.blocks[at].present)
    }

    pub(super) fn get(&self, step: usize) -> Option<&T> {
        let block = &self.blocks[self.find(step / 64).ok()?];
        has_step(block.present, step).then(|| &block.values[block.value_index(step)])
    }

    pub(super) fn get_mut(&mut self, step: usize) -> Option<&mut T> {
        let at = self.find(step / 64).ok()?;
        let block = &mut self.blocks[at];
        let value_index = block.value_index(step);
        has_step(block.present, step).then(|| &mut block.values[value_index])
    }

    /// The steps and their values, in order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (usize, &T)> {
        let blocks = self.blocks.iter();
        blocks.flat_map(|block| steps_in(block.word, block.present).zip(&block.values))
    }

    /// The last step with a value.
    pub(super) fn last(&self) -> Option<usize> {
        let block = self.blocks.last()?;
        Some(block.word * 64 + block.present.ilog2() as usize)
    }

    /// Gives `f` each run of adjacent steps of one word and their values, in order.
    #[inline]
    pub(super) fn for_each_run(&self, mut f: impl FnMut(Range<usize>, &[T])) {
        for block in &self.blocks {
            for run in runs_in(block.word, block.present) {
                let values = &block.values[block.value_index(run.start)..][..run.len()];
                f(run, values);
            }
        }
    }

    /// Like `for_each_run`, but only for the steps in `within`.
    #[inline]
    pub(super) fn for_each_run_within(&self, within: &Bits, mut f: impl FnMut(Range<usize>, &[T])) {
        for (word, mask) in within.words() {
            let Ok(at) = self.find(word) else { continue };
            let block = &self.blocks[at];
            for run in runs_in(word, block.present & mask) {
                let values = &block.values[block.value_index(run.start)..][..run.len()];
                f(run, values);
            }
        }
    }

    /// Accounts for the memory that was added since the last call.
    #[inline]
    pub(super) fn account(&mut self, charge: &mut Charge<'_>) -> Result<(), EvalError> {
        self.unaccounted.1 = 0;
        self.account_as_samples(charge)
    }

    /// Like `account`, but also counts each new step as a sample.
    #[inline]
    pub(super) fn account_as_samples(&mut self, charge: &mut Charge<'_>) -> Result<(), EvalError> {
        match std::mem::take(&mut self.unaccounted) {
            (0, 0) => Ok(()),
            (bytes, samples) => charge.grow(bytes, samples),
        }
    }
}

impl<T: Default> Sparse<T> {
    /// Returns the values of one or more adjacent steps of one word, and the mask of the steps that already had a
    /// value. Steps without a value are set to the default.
    #[inline]
    pub(super) fn run_mut(&mut self, run: &Range<usize>) -> (&mut [T], u64) {
        let word = run.start / 64;
        let mask = mask_of(run);
        let at = self.find(word).unwrap_or_else(|at| self.add_block(at, word));
        let had = self.blocks[at].present & mask;
        if had != mask {
            self.add_steps(at, mask & !had);
        }
        let block = &mut self.blocks[at];
        let value_index = block.value_index(run.start);
        (&mut block.values[value_index..][..run.len()], had)
    }

    /// Returns the value of a step, and whether the step already had a value. A step without a value is set to the
    /// default.
    #[inline]
    pub(super) fn slot(&mut self, step: usize) -> (&mut T, bool) {
        let (values, had) = self.run_mut(&(step..step + 1));
        (&mut values[0], had != 0)
    }

    /// Reserves one block for each word of `steps`, if nothing is allocated yet. The values are allocated later.
    pub(super) fn reserve(&mut self, steps: &Bits) {
        if self.blocks.capacity() == 0 {
            self.unaccounted.0 += grow(&mut self.blocks, steps.words().count());
        }
    }

    fn add_block(&mut self, at: usize, word: usize) -> usize {
        self.unaccounted.0 += grow(&mut self.blocks, 1);
        let block = Block {
            word,
            present: 0,
            values: Vec::new(),
        };
        self.blocks.insert(at, block);
        at
    }

    fn add_steps(&mut self, at: usize, new: u64) {
        let block = &mut self.blocks[at];
        let count = new.count_ones() as usize;
        self.unaccounted.0 += grow(&mut block.values, count);
        self.unaccounted.1 += count;
        for run in runs_in(block.word, new) {
            let value_index = block.value_index(run.start);
            block
                .values
                .resize_with(block.values.len() + run.len(), T::default);
            block.values[value_index..].rotate_right(run.len());
            block.present |= mask_of(&run);
        }
    }
}

/// Makes room for `more` items. The first allocation has no spare capacity. Returns the bytes that were added.
pub(super) fn grow<T>(items: &mut Vec<T>, more: usize) -> usize {
    let before = items.capacity();
    if before - items.len() >= more {
        return 0;
    }
    items.reserve_exact(more.max(items.len() / 2));
    let overhead = if before == 0 { ALLOCATION_BYTES } else { 0 };
    (items.capacity() - before) * size_of::<T>() + overhead
}

impl SparseSet {
    /// Adds the steps in `mask`, which belong to one word. Returns the mask of those steps that were already in the
    /// set.
    pub(super) fn mark(&mut self, word: usize, mask: u64) -> u64 {
        runs_in(word, mask).fold(0, |had, run| had | self.run_mut(&run).1)
    }

    /// Adds all steps of another set.
    pub(super) fn union(&mut self, steps: &Bits) {
        self.reserve(steps);
        for (word, mask) in steps.words() {
            self.mark(word, mask);
        }
    }
}

/// Visits each step at which at least one of the series has a value, in order. `item` builds an item from a series'
/// index and its value. `visit` gets the items of the step, in the order of the series.
pub(super) fn across<'s, I>(
    series: impl Iterator<Item = &'s Sparse<f64>>,
    item: impl Fn(usize, f64) -> I,
    mut visit: impl FnMut(usize, &mut Vec<I>) -> Result<(), EvalError>,
) -> Result<(), EvalError> {
    let mut blocks = Vec::new();
    for (number, one) in series.enumerate() {
        let of_one = one.blocks.iter();
        blocks.extend(of_one.map(|block| (block.word, number, block.present, block.values.iter())));
    }
    blocks.sort_by_key(|(word, ..)| *word);
    let mut items = Vec::new();
    for of_word in blocks.chunk_by_mut(|a, b| a.0 == b.0) {
        let any = of_word.iter().fold(0, |any, (_, _, present, _)| any | present);
        for step in steps_in(of_word[0].0, any) {
            items.clear();
            for (_, number, present, values) in of_word.iter_mut() {
                if has_step(*present, step)
                    && let Some(value) = values.next()
                {
                    items.push(item(*number, *value));
                }
            }
            visit(step, &mut items)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;
    use crate::eval::memory::Memory;

    proptest! {
        #[test]
        fn it_holds_what_a_map_would(runs in proptest::collection::vec((0usize..700, 1usize..65), 0..40)) {
            let mut sparse = Sparse::<usize>::default();
            let mut map = BTreeMap::new();
            for (number, (first, length)) in runs.into_iter().enumerate() {
                let run = first..(first + length).min(first / 64 * 64 + 64);
                let (values, had) = sparse.run_mut(&run);
                for (step, value) in run.zip(values) {
                    prop_assert_eq!(has_step(had, step), map.contains_key(&step));
                    *value += number * step;
                    *map.entry(step).or_insert(0) += number * step;
                }
            }
            prop_assert!(sparse.iter().eq(map.iter().map(|(step, value)| (*step, value))));
            prop_assert!((0..800).all(|step| sparse.get(step) == map.get(&step)));
            prop_assert_eq!(sparse.last(), map.keys().last().copied());
            let memory = Memory::new(u64::MAX, u64::MAX, None);
            sparse.account_as_samples(&mut memory.nothing()).unwrap();
            prop_assert_eq!(memory.peak_samples(), map.len() as u64);
        }
    }
}
