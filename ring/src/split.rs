//! Splitting every shard into the same number of *children*, for a restore into more shards.
//!
//! If there are `n` shards before the split, shard `p` is the parent of `p`, `p + n`, `p + 2n` and so on. So a shard's
//! parent follows from its number alone, even after several splits.

use crate::table::{Members, empty_table};
use crate::{MAX_SHARDS, Ring, RingError, ShardWeight};

/// Returns the shard that owned the slots of `shard` before the split. `parents` is the number of shards before the
/// split.
pub fn parent_of(shard: u32, parents: u32) -> u32 {
    shard.saturating_sub(1) % parents.max(1) + 1
}

/// Checks that `from` shards can be split into `to`.
///
/// # Errors
/// [`RingError::NoMultiple`] if `to` is not a positive multiple of `from`, or exceeds [`MAX_SHARDS`].
pub fn check_split(from: u32, to: u32) -> Result<(), RingError> {
    let fits = to > 0 && to.is_multiple_of(from) && to as usize <= MAX_SHARDS;
    fits.then_some(()).ok_or(RingError::NoMultiple { from, to })
}

impl Ring {
    /// Returns the ring of the next epoch, which has `count` shards. The slots of each shard are dealt out to its
    /// children in turn, in ascending order. The spread stays the same, so no series changes its slot.
    ///
    /// # Errors
    /// Refuses a count that is too large or isn't a multiple of the current number of shards, and a ring whose shards
    /// aren't numbered from 1 with equal shares.
    pub fn split(&self, count: u32) -> Result<Ring, RingError> {
        let parents = self.shards().len() as u32;
        check_split(parents, count)?;
        let weight = self.shards().first().map_or(1.0, |first| first.weight);
        let equal = |count| Vec::from_iter((1..=count).map(|shard| ShardWeight { shard, weight }));
        if self.shards() != equal(parents) {
            return Err(RingError::Uneven);
        }
        let mut slots = empty_table();
        let mut given = vec![0; parents as usize];
        for (owner, parent) in slots.iter_mut().zip(self.slots()) {
            let given = &mut given[*parent as usize - 1];
            *owner = parent + *given % (count / parents) * parents;
            *given += 1;
        }
        let members = Members::check(&equal(count))?;
        Ring::from_parts(self.epoch() + 1, self.spread(), members, slots).map_err(|_| RingError::Uneven)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SLOTS;

    fn ring(shards: impl IntoIterator<Item = u32>) -> Ring {
        let shards = shards.into_iter().map(|shard| ShardWeight { shard, weight: 1.0 });
        Ring::build(1, 8, &Vec::from_iter(shards)).unwrap()
    }

    #[test]
    fn children_have_equal_shares_of_the_slots_of_one_parent() {
        for (from, between, to) in [(1, 2, 1_024), (3, 9, 1_017), (8, 16, 32), (7, 7, 21)] {
            let first = ring(1..=from);
            let once = first.split(between).unwrap();
            let twice = once.split(to).unwrap();
            assert_eq!((twice.epoch(), twice.spread()), (3, 8));
            for (earlier, count) in [(&first, from), (&once, between)] {
                let parents = twice.slots().iter().map(|shard| parent_of(*shard, count));
                assert!(parents.eq(earlier.slots().iter().copied()), "{count} into {to}");
            }
            let owned = twice.owned();
            let ideal = SLOTS / to as usize;
            assert!(owned.keys().copied().eq(1..=to));
            assert!(owned.values().all(|slots| (ideal..=ideal + 1).contains(slots)));
            assert_eq!(Ring::decode(&twice.encode()), Ok(twice));
        }
    }

    #[test]
    fn other_counts_and_uneven_rings_are_refused() {
        let eight = ring(1..=8);
        for to in [0, 4, 12, 1_032] {
            assert_eq!(eight.split(to), Err(RingError::NoMultiple { from: 8, to }));
        }
        assert_eq!(ring([1, 3]).split(4), Err(RingError::Uneven));
    }
}
