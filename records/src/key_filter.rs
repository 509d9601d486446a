//! A Bloom filter of the index keys of a part. It lets a search skip most parts of the head without unpacking them.

use crate::keys::{HASH_BITS, Lookup};

/// The minimum number of bits per key. Each key sets two bits, which gives a false positive rate of at most one in
/// twenty.
const MIN_BITS_PER_KEY: usize = 8;

pub(crate) struct KeyFilter(Box<[u64]>);

impl KeyFilter {
    /// Builds a filter of at most `max_bytes`. If that is too small for the keys, there are more false positives.
    pub(crate) fn new(keys: &[u32], max_bytes: usize) -> KeyFilter {
        let words = (keys.len() * MIN_BITS_PER_KEY).div_ceil(64).next_power_of_two();
        let words = words.min(1 << (max_bytes / size_of::<u64>()).max(1).ilog2());
        let mut filter = KeyFilter(vec![0; words].into());
        for key in keys {
            let (word, bits) = filter.word_and_bits(*key);
            filter.0[word] |= bits;
        }
        filter
    }

    fn word_and_bits(&self, key: u32) -> (usize, u64) {
        let bit = |number: u32| 1 << (key >> (HASH_BITS - 6 * number) & 63);
        (key as usize & (self.0.len() - 1), bit(1) | bit(2))
    }

    /// Whether the part's keys may satisfy the lookup. Only `false` is certain.
    pub(crate) fn may_have(&self, lookup: &Lookup) -> bool {
        match lookup {
            Lookup::Key(key) => {
                let (word, bits) = self.word_and_bits(*key);
                self.0[word] & bits == bits
            }
            Lookup::All(lookups) => lookups.iter().all(|lookup| self.may_have(lookup)),
            Lookup::Id(_, lookup) => self.may_have(lookup),
            Lookup::Any(lookups) => lookups.iter().any(|lookup| self.may_have(lookup)),
        }
    }
}
