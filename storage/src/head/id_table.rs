//! Finds the id of a series by the hash of its labels.
//!
//! A general hash table isn't used, because most lookups miss the CPU caches. In this table a lookup usually reads one
//! cache line, which can be prefetched. Ids are never removed. The table is rebuilt instead.

use crate::head::arena::prefetch;

const BUCKET_IDS: usize = 12;
/// The average number of ids per bucket at which the table is full. A rebuilt table has half as many.
const FULL_IDS: usize = 10;

#[derive(Clone, Copy, Debug, Default)]
#[repr(align(64))]
struct Bucket {
    ids: [u32; BUCKET_IDS],
    /// The lowest byte of each id's hash.
    tags: [u8; BUCKET_IDS],
    len: u8,
}

/// A hash table of ids. An id is in the bucket that its hash selects or, if that bucket was full, in the next bucket
/// that had room.
#[derive(Debug, Default)]
pub(super) struct IdTable {
    buckets: Vec<Bucket>,
    len: usize,
}

impl IdTable {
    #[inline]
    fn home(&self, hash: u32) -> usize {
        ((u64::from(hash) * self.buckets.len() as u64) >> 32) as usize
    }

    /// Prefetches the bucket of a hash.
    #[inline]
    pub(super) fn prefetch(&self, hash: u32) {
        if let Some(bucket) = self.buckets.get(self.home(hash)) {
            prefetch(bucket);
        }
    }

    /// Returns the id with this hash that `same` accepts. `same` may also be called for a few ids with other hashes.
    #[inline]
    pub(super) fn find(&self, hash: u32, mut same: impl FnMut(u32) -> bool) -> Option<u32> {
        let mut at = self.home(hash);
        loop {
            let bucket = self.buckets.get(at)?;
            let len = usize::from(bucket.len);
            for slot in 0..BUCKET_IDS {
                if bucket.tags[slot] == hash as u8 && slot < len && same(bucket.ids[slot]) {
                    return Some(bucket.ids[slot]);
                }
            }
            if len < BUCKET_IDS {
                return None;
            }
            at = (at + 1) % self.buckets.len();
        }
    }

    /// Adds an id. Returns `false` if the table is full.
    #[inline]
    pub(super) fn insert(&mut self, hash: u32, id: u32) -> bool {
        if self.len >= self.buckets.len() * FULL_IDS {
            return false;
        }
        let mut at = self.home(hash);
        while usize::from(self.buckets[at].len) == BUCKET_IDS {
            at = (at + 1) % self.buckets.len();
        }
        let bucket = &mut self.buckets[at];
        bucket.ids[usize::from(bucket.len)] = id;
        bucket.tags[usize::from(bucket.len)] = hash as u8;
        bucket.len += 1;
        self.len += 1;
        true
    }

    /// Replaces the table by one with the pairs of hash and id in `series`. `count` is the number of pairs, and the new
    /// table has room for twice that number.
    pub(super) fn replace(&mut self, count: usize, series: impl Iterator<Item = (u32, u32)>) {
        *self = Self::default();
        self.buckets = vec![Bucket::default(); (2 * count).div_ceil(FULL_IDS)];
        series.for_each(|(hash, id)| _ = self.insert(hash, id));
    }

    pub(super) fn memory_bytes(&self) -> u64 {
        size_of_val(&self.buckets[..]) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn finds_what_it_was_given(
            // Equal hashes fill the last bucket, and overflow into the first.
            hashes in proptest::collection::vec(prop_oneof![any::<u32>(), Just(u32::MAX), Just(0)], 0..150),
        ) {
            let mut table = IdTable::default();
            let series = || hashes.iter().copied().zip(1..);
            for (hash, id) in series() {
                prop_assert_eq!(table.find(hash, |other| other == id || other == 0), None);
                if !table.insert(hash, id) {
                    table.replace(id as usize, series().take(id as usize));
                }
            }
            for (hash, id) in series() {
                prop_assert_eq!(table.find(hash, |other| other == id), Some(id));
            }
        }
    }
}
