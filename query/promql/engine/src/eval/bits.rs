//! Sets of steps, as words of 64 steps.

use std::ops::Range;

/// A set of steps. It has room for all steps, but operations only visit the words from the first to the last one in
/// use.
#[derive(Clone, Debug)]
pub(super) struct Bits {
    words: Vec<u64>,
    /// All words before this one are zero.
    first: usize,
    /// All words from this one on are zero.
    end: usize,
}

/// Returns the steps that are set in `mask`, in order. `word` is the index of the mask's word.
#[inline]
pub(super) fn steps_in(word: usize, mut mask: u64) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let bit = (mask != 0).then(|| mask.trailing_zeros() as usize)?;
        mask &= mask - 1;
        Some(word * 64 + bit)
    })
}

/// Returns the runs of adjacent steps that are set in `mask`, in order. `word` is the index of the mask's word.
#[inline]
pub(super) fn runs_in(word: usize, mut mask: u64) -> impl Iterator<Item = Range<usize>> {
    std::iter::from_fn(move || {
        let bit = (mask != 0).then(|| mask.trailing_zeros())?;
        let length = (mask >> bit).trailing_ones() as usize;
        // Adding the run's lowest bit carries through the run, which clears it.
        mask &= mask.wrapping_add(1 << bit);
        let first = word * 64 + bit as usize;
        Some(first..first + length)
    })
}

/// The mask of one or more adjacent steps of one word.
#[inline]
pub(super) fn mask_of(steps: &Range<usize>) -> u64 {
    u64::MAX >> (64 - steps.len()) << (steps.start % 64)
}

/// Whether `step` is set in `mask`, which must be the word that contains the step.
#[inline]
pub(super) fn has_step(mask: u64, step: usize) -> bool {
    mask >> (step % 64) & 1 == 1
}

impl Bits {
    /// The empty set over `steps` steps.
    pub(super) fn new(steps: usize) -> Bits {
        Bits {
            words: vec![0; steps.div_ceil(64)],
            first: usize::MAX,
            end: 0,
        }
    }

    /// How many bytes a set over `steps` steps takes.
    pub(super) fn bytes(steps: usize) -> usize {
        steps.div_ceil(64) * size_of::<u64>()
    }

    /// The numbers of the words that may have members.
    #[inline]
    pub(super) fn used(&self) -> Range<usize> {
        self.first.min(self.end)..self.end
    }

    #[inline]
    pub(super) fn clear(&mut self) {
        let used = self.used();
        self.words[used].fill(0);
        self.first = usize::MAX;
        self.end = 0;
    }

    #[inline]
    pub(super) fn set(&mut self, step: usize) {
        self.add(step / 64, 1 << (step % 64));
    }

    /// Adds the steps of a word.
    #[inline]
    pub(super) fn add(&mut self, word: usize, mask: u64) {
        if self.words[word] == 0 {
            self.first = self.first.min(word);
            self.end = self.end.max(word + 1);
        }
        self.words[word] |= mask;
    }

    #[inline]
    pub(super) fn remove(&mut self, step: usize) {
        self.words[step / 64] &= !(1 << (step % 64));
    }

    #[inline]
    pub(super) fn get(&self, step: usize) -> bool {
        has_step(self.words[step / 64], step)
    }

    /// Returns the mask of the members in the word with this index.
    #[inline]
    pub(super) fn word(&self, word: usize) -> u64 {
        self.words[word]
    }

    /// Returns the index and the mask of each word that has members, in order.
    #[inline]
    pub(super) fn words(&self) -> impl DoubleEndedIterator<Item = (usize, u64)> + '_ {
        let words = self.used().zip(self.words[self.used()].iter().copied());
        words.filter(|(_, mask)| *mask != 0)
    }

    pub(super) fn count(&self) -> usize {
        self.words().map(|(_, mask)| mask.count_ones() as usize).sum()
    }

    /// The last member.
    pub(super) fn last(&self) -> Option<usize> {
        let (word, mask) = self.words().next_back()?;
        Some(word * 64 + mask.ilog2() as usize)
    }

    /// The members in order.
    #[inline]
    pub(super) fn iter(&self) -> impl Iterator<Item = usize> + '_ {
        self.words().flat_map(|(word, mask)| steps_in(word, mask))
    }

    pub(super) fn union(&mut self, other: &Bits) {
        other.words().for_each(|(word, mask)| self.add(word, mask));
    }

    /// Intersects each word with the mask that `keep` returns for the word's number.
    pub(super) fn retain(&mut self, keep: impl Fn(usize) -> u64) {
        for word in self.used() {
            if self.words[word] != 0 {
                self.words[word] &= keep(word);
            }
        }
    }

    /// Whether any word intersects the mask that `other` returns for the word's number.
    pub(super) fn overlaps(&self, other: impl Fn(usize) -> u64) -> bool {
        self.words().any(|(word, mask)| mask & other(word) != 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bits(steps: &[usize]) -> Bits {
        let mut bits = Bits::new(130);
        steps.iter().for_each(|step| bits.set(*step));
        bits
    }

    #[test]
    fn sets_of_steps() {
        let mut set = bits(&[129, 0, 63, 64]);
        assert_eq!(set.iter().collect::<Vec<_>>(), [0, 63, 64, 129]);
        assert_eq!((set.count(), set.last()), (4, Some(129)));
        assert!(set.get(64) && !set.get(65));
        assert!(set.overlaps(|word| bits(&[65, 129]).word(word)));
        assert!(!set.overlaps(|word| bits(&[1, 128]).word(word)));
        set.union(&bits(&[5]));
        set.retain(|word| bits(&[5, 64, 128]).word(word));
        assert_eq!(set.iter().collect::<Vec<_>>(), [5, 64]);
        set.clear();
        assert_eq!((set.count(), set.last(), set.used()), (0, None, 0..0));
        set.set(70);
        assert_eq!(set.used(), 1..2);
    }

    #[test]
    fn runs_make_up_their_word() {
        let runs = |mask| {
            runs_in(1, mask)
                .map(|run| (run.start, run.end))
                .collect::<Vec<_>>()
        };
        assert_eq!(runs(u64::MAX), [(64, 128)]);
        assert_eq!(runs(0b1101 | 1 << 63), [(64, 65), (66, 68), (127, 128)]);
        assert_eq!((mask_of(&(66..68)), mask_of(&(64..128))), (0b1100, u64::MAX));
    }
}
