//! A map that tracks which of its rows have changed, so that only those have to be stored again.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

/// Values by key.
#[derive(Clone, Debug)]
pub struct Rows<K, V> {
    rows: BTreeMap<K, V>,
    changed: BTreeSet<K>,
}

impl<K: Ord, V> Default for Rows<K, V> {
    fn default() -> Self {
        Rows {
            rows: BTreeMap::new(),
            changed: BTreeSet::new(),
        }
    }
}

impl<K: Ord + Clone, V: PartialEq> Rows<K, V> {
    /// Builds rows from stored values. None of them counts as changed.
    pub fn stored(rows: impl IntoIterator<Item = (K, V)>) -> Rows<K, V> {
        Rows {
            rows: rows.into_iter().collect(),
            changed: BTreeSet::new(),
        }
    }

    /// The value of a key.
    pub fn get(&self, key: &K) -> Option<&V> {
        self.rows.get(key)
    }

    /// All rows in order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> + ExactSizeIterator {
        self.rows.iter()
    }

    /// Returns the rows in a range of keys, in order.
    pub fn range(&self, keys: std::ops::Range<K>) -> impl Iterator<Item = (&K, &V)> {
        self.rows.range(keys)
    }

    /// Returns the number of rows.
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// Whether there are no rows.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Sets a row. Setting the value that it already has doesn't count as a change.
    pub fn put(&mut self, key: K, value: V) {
        let entry = self.rows.entry(key);
        if matches!(&entry, Entry::Occupied(row) if *row.get() == value) {
            return;
        }
        self.changed.insert(entry.key().clone());
        entry.insert_entry(value);
    }

    /// Removes a row.
    pub fn remove(&mut self, key: &K) -> Option<V> {
        let removed = self.rows.remove(key)?;
        self.changed.insert(key.clone());
        Some(removed)
    }

    /// Changes a row if it exists, and returns the result of `change`.
    pub fn change<T>(&mut self, key: &K, change: impl FnOnce(&mut V) -> T) -> Option<T> {
        let row = self.rows.get_mut(key)?;
        self.changed.insert(key.clone());
        Some(change(row))
    }

    /// Changes all rows. Only those that differ afterwards count as changed.
    pub fn change_all(&mut self, mut change: impl FnMut(&mut V))
    where
        V: Clone,
    {
        for (key, row) in &mut self.rows {
            let before = row.clone();
            change(row);
            if *row != before {
                self.changed.insert(key.clone());
            }
        }
    }

    /// Changes a row without marking it as changed. The new value is stored only if the row is marked as changed for
    /// another reason.
    pub fn change_unsaved<T>(&mut self, key: &K, change: impl FnOnce(&mut V) -> T) -> Option<T> {
        self.rows.get_mut(key).map(change)
    }

    /// Returns the keys that changed since the last call, each with its current value, or with `None` if it was
    /// removed.
    pub fn take_changes(&mut self) -> Vec<(K, Option<&V>)> {
        let changed = std::mem::take(&mut self.changed).into_iter();
        changed
            .map(|key| {
                let value = self.rows.get(&key);
                (key, value)
            })
            .collect()
    }
}
