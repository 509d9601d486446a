//! A set of series of one index block. A block is small enough that an uncompressed bitset will do.

use std::ops::Range;

#[derive(Clone, Debug)]
pub(super) struct Positions(Vec<u64>);

/// Returns the index of each word that a range of positions touches, with a mask of the range's bits in that word.
fn words(range: Range<u32>) -> impl Iterator<Item = (usize, u64)> {
    (range.start / 64..range.end.div_ceil(64)).map(move |word| {
        let from = range.start.saturating_sub(word * 64);
        let to = (range.end - word * 64).min(64);
        (word as usize, u64::MAX << from & u64::MAX >> (64 - to))
    })
}

impl Positions {
    /// Returns the empty set for a block of `series` series. All ranges that are passed to the set must end at or
    /// before that number.
    pub(super) fn none(series: u32) -> Self {
        Self(vec![0; series.div_ceil(64) as usize])
    }

    #[inline]
    pub(super) fn insert(&mut self, range: Range<u32>) {
        words(range).for_each(|(word, bits)| self.0[word] |= bits);
    }

    #[inline]
    pub(super) fn remove(&mut self, range: Range<u32>) {
        words(range).for_each(|(word, bits)| self.0[word] &= !bits);
    }

    #[inline]
    pub(super) fn intersects(&self, range: Range<u32>) -> bool {
        words(range).any(|(word, bits)| self.0[word] & bits != 0)
    }

    #[inline]
    pub(super) fn contains(&self, position: u32) -> bool {
        self.0[position as usize / 64] >> (position % 64) & 1 == 1
    }

    pub(super) fn keep(&mut self, other: &Self) {
        self.0
            .iter_mut()
            .zip(&other.0)
            .for_each(|(own, other)| *own &= other);
    }

    pub(super) fn len(&self) -> u32 {
        self.0.iter().map(|word| word.count_ones()).sum()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.iter().all(|word| *word == 0)
    }
}
