//! A cache in memory that keeps the most recently added values, up to a total size.

use std::collections::{HashMap, VecDeque};
use std::hash::Hash;

pub(super) struct Recent<K, V> {
    max_bytes: usize,
    values: HashMap<K, V>,
    oldest_first: VecDeque<(K, usize)>,
    bytes: usize,
}

impl<K: Copy + Eq + Hash, V: Clone> Recent<K, V> {
    pub(super) fn new(max_bytes: usize) -> Self {
        Recent {
            max_bytes,
            values: HashMap::new(),
            oldest_first: VecDeque::new(),
            bytes: 0,
        }
    }

    pub(super) fn get(&self, key: &K) -> Option<V> {
        self.values.get(key).cloned()
    }

    /// Adds a value, and drops the oldest values if there is no room. The value of a key never changes, so the size of
    /// a key that is added again is counted only once.
    pub(super) fn insert(&mut self, key: K, value: V, bytes: usize) {
        if self.values.insert(key, value).is_none() {
            self.oldest_first.push_back((key, bytes));
            self.bytes += bytes;
        }
        while self.bytes > self.max_bytes
            && let Some((oldest, bytes)) = self.oldest_first.pop_front()
        {
            self.values.remove(&oldest);
            self.bytes -= bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_values_give_way() {
        let mut recent = Recent::new(30);
        [1, 2, 2, 3, 4]
            .into_iter()
            .for_each(|key| recent.insert(key, key, 10));
        assert_eq!(
            [1, 2, 3, 4].map(|key| recent.get(&key)),
            [None, Some(2), Some(3), Some(4)]
        );
    }
}
