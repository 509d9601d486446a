//! A stable sort that is compiled only once.
//!
//! Each call site of the standard library's `sort` adds its own copy of the algorithm to the program, which costs about
//! 7 kB and compile time. The methods here give the same results, but are slower by one indirect call for each
//! comparison. Use them unless the sort shows up in a profile, as the sorts of samples, labels and query results do.

use std::cmp::Ordering;

/// Stable sorts of a slice. They work like the standard library's, but are named `order` instead of `sort`.
pub trait Order<T> {
    /// Like [`slice::sort`].
    fn order(&mut self)
    where
        T: Ord;

    /// Like [`slice::sort_by`].
    fn order_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    /// Like [`slice::sort_by_key`].
    fn order_by_key<K: Ord>(&mut self, key: impl FnMut(&T) -> K);

    /// Like [`slice::sort_by_cached_key`].
    fn order_by_cached_key<K: Ord>(&mut self, key: impl FnMut(&T) -> K);
}

impl<T> Order<T> for [T] {
    fn order(&mut self)
    where
        T: Ord,
    {
        self.order_by(T::cmp);
    }

    fn order_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        let indexes = sorted_indexes(self.len(), &mut |left, right| compare(&self[left], &self[right]));
        permute(indexes, &mut |left, right| self.swap(left, right));
    }

    fn order_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        self.order_by(|left, right| key(left).cmp(&key(right)));
    }

    fn order_by_cached_key<K: Ord>(&mut self, key: impl FnMut(&T) -> K) {
        if self.len() < 2 {
            return;
        }
        let keys: Vec<K> = self.iter().map(key).collect();
        let indexes = sorted_indexes(keys.len(), &mut |left, right| keys[left].cmp(&keys[right]));
        permute(indexes, &mut |left, right| self.swap(left, right));
    }
}

/// Returns the indexes `0..count`, sorted by comparing the elements that they refer to.
#[inline(never)]
fn sorted_indexes(count: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    let mut indexes = Vec::from_iter(0..count);
    indexes.sort_by(|left, right| compare(*left, *right));
    indexes
}

/// Moves the element at `sources[index]` to `index`, for each index.
#[inline(never)]
fn permute(mut sources: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..sources.len() {
        // Follow the cycle of the permutation that begins at `start`. Each swap puts one element in its final place,
        // and moves the cycle's first element to the next position.
        let mut index = start;
        while sources[index] != start {
            let source = sources[index];
            swap(index, source);
            sources[index] = index;
            index = source;
        }
        sources[index] = index;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// The keys repeat, so the values show whether equal elements keep their order.
        #[test]
        fn each_method_agrees_with_the_standard_library(pairs in prop::collection::vec((0..8u8, any::<u16>()), 0..100)) {
            let sorted = |sort: fn(&mut [(u8, u16)])| {
                let mut copy = pairs.clone();
                sort(&mut copy);
                copy
            };
            let by_key = sorted(|pairs| pairs.sort_by_key(|pair| pair.0));
            prop_assert_eq!(&sorted(|pairs| pairs.order_by(|left, right| left.0.cmp(&right.0))), &by_key);
            prop_assert_eq!(&sorted(|pairs| pairs.order_by_key(|pair| pair.0)), &by_key);
            prop_assert_eq!(&sorted(|pairs| pairs.order_by_cached_key(|pair| pair.0)), &by_key);
            prop_assert_eq!(sorted(|pairs| pairs.order()), sorted(|pairs| pairs.sort()));
        }
    }
}
