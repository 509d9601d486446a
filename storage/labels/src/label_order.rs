//! Sorts selected series and drops the labels that a query doesn't need. Both work on the numbers of label pairs
//! (`PairId`) instead of strings.

use hashbrown::HashMap;
use quorate_series::Labels;
use roaring::RoaringBitmap;
use smallvec::SmallVec;

use crate::pair_lists::PairIter;
use crate::pairs::{NameId, PairId, Pairs};

/// A series to be put in order.
struct Row {
    /// The ranks of the series' first two pairs, which usually decide the order. A pair's *rank* is its position among
    /// the sorted pairs of all series to be sorted.
    head: u64,
    /// The index at which the series' ranks begin in the list that all series share.
    first: usize,
    /// The index at which those ranks end.
    end: usize,
    id: u32,
}

/// Returns the ids in the order of their labels. Strings are compared only to sort the distinct pairs. The series are
/// then sorted by the ranks of their pairs.
pub fn in_order<'p>(pairs: &Pairs, ids: &RoaringBitmap, pairs_of: impl Fn(u32) -> PairIter<'p>) -> Vec<u32> {
    if ids.len() < 2 {
        return ids.iter().collect();
    }
    let mut ranks: Vec<u32> = Vec::new();
    let mut rows: Vec<Row> = Vec::with_capacity(ids.len() as usize);
    for id in ids {
        let first = ranks.len();
        ranks.extend(pairs_of(id));
        let end = ranks.len();
        rows.push(Row {
            head: 0,
            first,
            end,
            id,
        });
    }
    number_by_order(pairs, &mut ranks);
    let rank = |at: usize, end: usize| if at < end { u64::from(ranks[at]) } else { 0 };
    for row in &mut rows {
        row.head = rank(row.first, row.end) << 32 | rank(row.first + 1, row.end);
    }
    rows.sort_unstable_by(|a, b| {
        let all = || ranks[a.first..a.end].cmp(&ranks[b.first..b.end]);
        a.head.cmp(&b.head).then_with(all)
    });
    rows.into_iter().map(|row| row.id).collect()
}

/// Replaces each pair by its rank among the distinct pairs in sorted order. Ranks begin at 1.
fn number_by_order(pairs: &Pairs, numbers: &mut [PairId]) {
    let mut ranks: HashMap<PairId, u32> = HashMap::new();
    for pair in numbers.iter() {
        ranks.entry(*pair).or_default();
    }
    let mut distinct: Vec<PairId> = ranks.keys().copied().collect();
    distinct.sort_unstable_by(|a, b| pairs.compare(*a, *b));
    for (rank, pair) in (1..).zip(distinct) {
        ranks.insert(pair, rank);
    }
    for pair in numbers {
        *pair = ranks[pair];
    }
}

/// Reduces the labels of series to those that a query needs. Series whose reduced labels are equal share one `Labels`.
pub struct Reduced {
    names: SmallVec<NameId, 4>,
    numbers: HashMap<SmallVec<PairId, 4>, usize>,
    /// The distinct reduced label sets, indexed by their numbers. The set at the index `last`, which the previous
    /// series had, is tried first, because the next series usually belongs to the same target.
    left: Vec<(SmallVec<PairId, 4>, Labels)>,
    last: usize,
}

impl Reduced {
    /// Creates a reducer that keeps the labels with these names.
    pub fn new(pairs: &Pairs, names: &[String]) -> Reduced {
        Reduced {
            names: names.iter().filter_map(|name| pairs.find_name(name)).collect(),
            numbers: HashMap::new(),
            left: Vec::new(),
            last: 0,
        }
    }

    /// Reduces the labels of the series whose pairs are `of`. Returns the number of the reduced label set, and the set
    /// itself. Distinct sets are numbered in the order of their first use.
    #[inline]
    pub fn labels(&mut self, pairs: &Pairs, of: PairIter<'_>) -> (usize, &Labels) {
        if !self.names.is_empty() || self.left.is_empty() {
            self.find(pairs, of);
        }
        (self.last, &self.left[self.last].1)
    }

    fn find(&mut self, pairs: &Pairs, of: PairIter<'_>) {
        let named = of.filter(|pair| self.names.contains(&pairs.name_of(*pair)));
        let kept: SmallVec<PairId, 4> = named.take(self.names.len()).collect();
        if !self
            .left
            .get(self.last)
            .is_some_and(|(last, _)| last.iter().eq(&kept))
        {
            self.last = *self.numbers.entry(kept).or_insert_with_key(|kept| {
                let labels = Labels::from_pieces(kept.iter().map(|pair| pairs.bytes(*pair)));
                self.left.push((kept.clone(), labels));
                self.left.len() - 1
            });
        }
    }
}
