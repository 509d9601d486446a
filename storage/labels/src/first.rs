//! Collects the few series whose labels sort first, without building the label sets of all other series.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use quorate_series::Labels;

use crate::pair_lists::PairIter;
use crate::pairs::Pairs;

/// Among the series that were offered so far, the label sets that sort first.
pub(crate) struct FirstSeries<'a, F> {
    pairs: &'a Pairs,
    pairs_of: F,
    limit: usize,
    /// The id of a series for each label set. A series that ended and was registered again has several ids.
    found: BTreeMap<Labels, u32>,
}

impl<'a, 'p, F: Fn(u32) -> PairIter<'p>> FirstSeries<'a, F> {
    pub(crate) fn new(pairs: &'a Pairs, pairs_of: F, limit: usize) -> Self {
        FirstSeries {
            pairs,
            pairs_of,
            limit,
            found: BTreeMap::new(),
        }
    }

    pub(crate) fn is_full(&self) -> bool {
        self.found.len() >= self.limit
    }

    /// Adds a series if it is among the first `limit` of all series offered so far, in the order of their labels.
    pub(crate) fn offer(&mut self, id: u32) {
        if self.is_full() {
            let last = self.found.last_key_value();
            if last.is_none_or(|(_, last)| self.compare(id, *last).is_ge()) {
                return;
            }
        }
        let pieces = (self.pairs_of)(id).map(|pair| self.pairs.bytes(pair));
        self.found.insert(Labels::from_pieces(pieces), id);
        if self.found.len() > self.limit {
            self.found.pop_last();
        }
    }

    pub(crate) fn finish(self) -> BTreeSet<Labels> {
        self.found.into_keys().collect()
    }

    /// Compares two series as their labels would compare.
    fn compare(&self, id: u32, other: u32) -> Ordering {
        let mut others = (self.pairs_of)(other);
        for pair in (self.pairs_of)(id) {
            match others.next() {
                None => return Ordering::Greater,
                Some(other) if other != pair => return self.pairs.compare(pair, other),
                Some(_) => {}
            }
        }
        match others.next() {
            Some(_) => Ordering::Less,
            None => Ordering::Equal,
        }
    }
}
