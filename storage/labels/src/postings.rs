//! The inverted index of one tenant: label → value → ids of series.

use std::collections::BTreeSet;

use hashbrown::HashSet;
use quorate_fault::mutant;
use quorate_series::{Labels, Matcher, Values, labels::LabelPair};
use roaring::RoaringBitmap;

use crate::first::FirstSeries;
use crate::label_order;
use crate::pair_ids::Postings;
use crate::pair_lists::PairIter;
use crate::pairs::{NameId, PairId, Pairs};

/// The label that holds the name of a series' metric.
pub const METRIC_NAME: &str = "__name__";
/// If there are at most this many candidate series, a matcher is tested against the labels of each candidate, instead
/// of scanning all values of the label.
const PROBE_MAX: u64 = 256;
/// Looking up the values with a given prefix costs as much as testing this many values.
const SEEK_COST: usize = 8;
/// Reading the postings of a value costs as much as reading the labels of this many series.
const SERIES_PER_VALUE: u64 = 8;

/// Removes the highest id. Only a planted bug (`mutant!`) calls this, to simulate a range that ends one too early.
fn without_highest(mut ids: RoaringBitmap) -> RoaringBitmap {
    let highest = ids.max();
    highest.map(|id| ids.remove(id));
    ids
}

/// Index of the series of one tenant.
#[derive(Debug, Default)]
pub struct TenantIndex {
    all: RoaringBitmap,
    /// The number of series that were retired since the index was built. The postings still contain them.
    dead: u64,
    pairs: Pairs,
    /// The postings of each pair, indexed by its number.
    postings: Vec<Postings>,
    /// The pairs of the series that was registered last. The next series usually shares most of them.
    last: Vec<PairId>,
}

impl TenantIndex {
    /// Returns the numbers of a series' pairs, which must be given in canonical order. New pairs get new numbers.
    /// Returns `None` if the tenant has too many pairs.
    pub fn intern<'l>(&mut self, labels: impl Iterator<Item = LabelPair<'l>>) -> Option<&[PairId]> {
        let mut numbers = std::mem::take(&mut self.last);
        let mut complete = true;
        let mut count = 0;
        for label in labels {
            let guess = numbers.get(count).copied();
            let number = match guess.filter(|pair| self.pairs.bytes(*pair) == label.bytes) {
                Some(pair) => Some(pair),
                None => self.pairs.intern(label.bytes, label.name),
            };
            let Some(number) = number else {
                complete = false;
                break;
            };
            match numbers.get_mut(count) {
                Some(slot) => *slot = number,
                None => numbers.push(number),
            }
            count += 1;
        }
        numbers.truncate(count);
        self.last = numbers;
        complete.then_some(&self.last)
    }

    /// Adds a series that has the pairs from the last call of `intern`. Its id must be higher than all earlier ids.
    pub fn insert_last(&mut self, id: u32) {
        self.all.insert(id);
        self.postings.resize_with(self.pairs.len(), || Postings::One(0));
        for pair in &self.last {
            if let Some(postings) = self.postings.get_mut(*pair as usize) {
                postings.push(id);
            }
        }
    }

    /// The series that are not retired.
    #[inline]
    pub fn all(&self) -> &RoaringBitmap {
        &self.all
    }

    /// Excludes series from now on. The pairs and postings still contain them until the index is rebuilt, so readers
    /// must restrict their results to [`Self::all`] or a subset of it.
    pub fn retire(&mut self, ids: &RoaringBitmap) {
        let before = self.all.len();
        self.all -= ids;
        self.dead += before - self.all.len();
    }

    /// Returns `ids` as the `within` argument of other methods. Returns `None` if no restriction is needed, because
    /// `ids` includes every series in the postings.
    pub fn unless_all<'i>(&self, ids: &'i RoaringBitmap) -> Option<&'i RoaringBitmap> {
        (self.dead > 0 || ids.len() != self.all.len()).then_some(ids)
    }

    /// Whether it costs less to look at the labels of these series than at the postings of all pairs.
    pub fn are_few(&self, ids: &RoaringBitmap) -> bool {
        ids.len() < self.pairs.len() as u64 / 8
    }

    #[inline]
    fn postings(&self, pair: PairId) -> &Postings {
        const EMPTY: &Postings = &Postings::One(0);
        self.postings.get(pair as usize).unwrap_or(EMPTY)
    }

    /// Returns the label names, unsorted, that occur on the series in `within`, or on any series if `within` is `None`.
    pub fn names<'a>(&'a self, within: Option<&'a RoaringBitmap>) -> impl Iterator<Item = &'a str> {
        let occurs = move |name: NameId| {
            let on = |set| {
                self.pairs
                    .values(name)
                    .any(|pair| self.postings(pair).intersects(set))
            };
            within.is_none_or(on)
        };
        self.pairs
            .names()
            .filter(move |(id, _)| occurs(*id))
            .map(|(_, name)| name)
    }

    /// Returns the values, in any order, that a label has on the series that are in `within` and that `wanted` accepts.
    /// For each value, `wanted` is called only until it accepts a series with that value.
    pub fn values<'p>(
        &self,
        name: &str,
        within: &RoaringBitmap,
        wanted: impl Fn(u32) -> bool,
        pairs_of: impl Fn(u32) -> PairIter<'p>,
    ) -> Vec<&str> {
        let Some(name) = self.pairs.find_name(name) else {
            return Vec::new();
        };
        if within.len() > SERIES_PER_VALUE * self.pairs.values_len(name) as u64 {
            let pairs = self.pairs.values(name);
            let found = pairs.filter(|pair| self.postings(*pair).any_within(within, &wanted));
            return found.map(|pair| self.pairs.value(pair)).collect();
        }
        let mut found = HashSet::new();
        for id in within {
            let pair = pairs_of(id).find(|pair| self.pairs.name_of(*pair) == name);
            found.extend(pair.filter(|pair| !found.contains(pair) && wanted(id)));
        }
        found.into_iter().map(|pair| self.pairs.value(pair)).collect()
    }

    /// Calls `visit` with each value of a label and the number of series in `within` that have it. Values without such
    /// a series are skipped.
    pub fn count_values(&self, name: &str, within: &RoaringBitmap, mut visit: impl FnMut(&str, u64)) {
        for pair in self
            .pairs
            .find_name(name)
            .into_iter()
            .flat_map(|name| self.pairs.values(name))
        {
            match self.postings(pair).len_within(within) {
                0 => {}
                count => visit(self.pairs.value(pair), count),
            }
        }
    }

    /// Returns the approximate memory of the pairs and of the postings, in bytes.
    pub fn memory_bytes(&self) -> (u64, u64) {
        let postings: u64 = self.postings.iter().map(Postings::memory_bytes).sum();
        (
            self.pairs.memory_bytes(),
            postings + self.all.serialized_size() as u64,
        )
    }

    /// Returns the series that pass all matchers, restricted to `within` if that is given. `pairs_of` returns the pairs
    /// of a series of this index.
    pub fn resolve<'p>(
        &self,
        matchers: &[Matcher],
        within: Option<&RoaringBitmap>,
        pairs_of: impl Fn(u32) -> PairIter<'p>,
    ) -> RoaringBitmap {
        let mut plan: Vec<(u64, &Matcher)> = matchers.iter().map(|m| (self.cost(m), m)).collect();
        plan.sort_by_key(|(cost, _)| *cost);
        let everything = || match within {
            Some(within) => within & &self.all,
            None => self.all.clone(),
        };
        // If `within` is small, its series are tested one by one, regardless of how many other series have the labels.
        let mut candidates = within
            .filter(|within| within.len() <= PROBE_MAX)
            .map(|_| everything());
        for (_, matcher) in plan {
            let set = match candidates.take() {
                None if matcher.matches_empty() => {
                    let mut all = everything();
                    self.remove_failing(matcher, &mut all);
                    all
                }
                None => self.positive(matcher, within),
                Some(set) if set.len() <= PROBE_MAX => self.probe(matcher, &set, &pairs_of),
                Some(mut set) if matcher.matches_empty() => {
                    self.remove_failing(matcher, &mut set);
                    set
                }
                Some(set) => self.positive(matcher, Some(&set)),
            };
            if set.is_empty() {
                return set;
            }
            candidates = Some(set);
            if mutant!("index_misses_two_matchers") && matchers.len() > 1 {
                candidates = candidates.map(without_highest);
            }
        }
        candidates.unwrap_or_else(everything)
    }

    /// Returns the series in `set` that pass `matcher`, by looking at the labels of each series.
    fn probe<'p>(
        &self,
        matcher: &Matcher,
        set: &RoaringBitmap,
        pairs_of: impl Fn(u32) -> PairIter<'p>,
    ) -> RoaringBitmap {
        let name = self.pairs.find_name(matcher.name());
        let value = |id: u32| {
            let pair = pairs_of(id).find(|pair| Some(self.pairs.name_of(*pair)) == name);
            pair.map_or("", |pair| self.pairs.value(pair))
        };
        set.iter().filter(|id| matcher.matches(value(*id))).collect()
    }

    /// Whether a quick check finds a matcher that no series passes. That is common, since most shards have no series of
    /// a given host.
    pub fn rules_out(&self, matchers: &[Matcher]) -> bool {
        matchers.iter().any(|matcher| self.cost(matcher) == 0)
    }

    /// Returns a rough cost by which matchers are ordered. Matchers that list their values come first, by their number
    /// of series. Then come those that need a scan of the values, and last those that match the empty string. A cost of
    /// 0 means that no series passes.
    fn cost(&self, matcher: &Matcher) -> u64 {
        const SCAN: u64 = 1 << 40;
        const EXCLUDE: u64 = 1 << 41;
        let name = self.pairs.find_name(matcher.name());
        let values = name.map_or(0, |name| self.pairs.values_len(name)) as u64;
        if matcher.matches_empty() {
            return EXCLUDE + values;
        }
        match matcher.values() {
            Some(list) => {
                let mut ids = 0;
                self.visit_values(matcher.name(), list, |postings| ids += postings.len());
                ids
            }
            None if values == 0 => 0,
            None => SCAN + values,
        }
    }

    fn find(&self, name: &str, value: &str) -> Option<&Postings> {
        self.pairs.find(name, value).map(|pair| self.postings(pair))
    }

    /// Returns the ids that pass `matcher`, restricted to `within` if that is given. The matcher must not match the
    /// empty string.
    fn positive(&self, matcher: &Matcher, within: Option<&RoaringBitmap>) -> RoaringBitmap {
        let mut passing = Vec::new();
        self.visit(matcher, |postings| passing.push(postings));
        Postings::union(&passing, within)
    }

    /// Whether any series has this label pair. Retired series count too, until the index is rebuilt.
    pub fn has_pair(&self, name: &str, value: &str) -> bool {
        self.pairs.find(name, value).is_some()
    }

    /// Removes the ids that carry a label pair.
    pub fn remove_labelled(&self, name: &str, value: &str, ids: &mut RoaringBitmap) {
        if let Some(postings) = self.find(name, value) {
            *ids -= Postings::union(&[postings], Some(ids));
        }
    }

    /// Removes the ids that have the matcher's label with a value that doesn't match.
    fn remove_failing(&self, matcher: &Matcher, set: &mut RoaringBitmap) {
        let Some(name) = self.pairs.find_name(matcher.name()) else {
            return;
        };
        let mut failing = Vec::new();
        match matcher.positive_values().filter(|_| matcher.is_negative()) {
            Some(list) => {
                self.visit_values(matcher.name(), list, |postings| failing.push(postings));
            }
            None => self
                .pairs
                .values(name)
                .filter(|pair| !matcher.matches(self.pairs.value(*pair)))
                .for_each(|pair| failing.push(self.postings(pair))),
        }
        *set -= Postings::union(&failing, Some(set));
    }

    /// Calls `visit` with the postings of each value that passes the matcher. Some values may be visited twice.
    fn visit<'a>(&'a self, matcher: &Matcher, mut visit: impl FnMut(&'a Postings)) {
        let Some(name) = self.pairs.find_name(matcher.name()) else {
            return;
        };
        if matcher.is_negative() {
            self.pairs
                .values(name)
                .filter(|pair| matcher.matches(self.pairs.value(*pair)))
                .for_each(|pair| visit(self.postings(pair)));
            return;
        }
        if let Some(list) = matcher.positive_values() {
            self.visit_values(matcher.name(), list, visit);
            return;
        }
        if let Some(starts) = matcher.positive_starts(self.pairs.values_len(name) / SEEK_COST) {
            for start in starts {
                if start.is_all {
                    self.find(matcher.name(), start.text)
                        .into_iter()
                        .for_each(&mut visit)
                } else {
                    self.visit_with_prefix(name, start.text, matcher, &mut visit)
                }
            }
            return;
        }
        self.visit_with_prefix(name, matcher.positive_prefix(), matcher, &mut visit);
    }

    /// Calls `visit` with the postings of each of `values` that the label has.
    fn visit_values<'a>(&'a self, name: &str, values: Values<'_>, mut visit: impl FnMut(&'a Postings)) {
        let Some(id) = self.pairs.find_name(name) else {
            return;
        };
        if values.count() <= self.pairs.values_len(id) {
            let known = values.iter().filter_map(|value| self.find(name, value));
            known.for_each(visit);
            return;
        }
        for pair in self.pairs.values(id) {
            if values.contains(self.pairs.value(pair)) {
                visit(self.postings(pair));
            }
        }
    }

    /// Calls `visit` with the postings of each value that starts with `prefix` and passes `matcher`. If the matcher is
    /// negated, the negation is ignored.
    fn visit_with_prefix<'a>(
        &'a self,
        name: NameId,
        prefix: &str,
        matcher: &Matcher,
        mut visit: impl FnMut(&'a Postings),
    ) {
        self.pairs
            .with_prefix(name, prefix)
            .filter(|pair| matcher.positive_matches(self.pairs.value(*pair)))
            .for_each(|pair| visit(self.postings(pair)));
    }

    /// Appends the canonical label bytes of the series that has these pairs.
    pub fn write_labels(&self, pairs: PairIter<'_>, out: &mut Vec<u8>) {
        pairs.for_each(|pair| out.extend_from_slice(self.pairs.bytes(pair)));
    }

    /// Returns `ids`, which must be series of this index, in the order of their labels.
    pub fn in_order<'p>(&self, ids: &RoaringBitmap, pairs_of: impl Fn(u32) -> PairIter<'p>) -> Vec<u32> {
        label_order::in_order(&self.pairs, ids, pairs_of)
    }

    /// Returns the first `limit` label sets of those series of `within` that `wanted` accepts. Label sets are ordered by
    /// their metric first, so only the series of the first few metrics are looked at.
    pub fn first_in_order<'p>(
        &self,
        mut within: RoaringBitmap,
        limit: usize,
        wanted: impl Fn(u32) -> bool,
        pairs_of: impl Fn(u32) -> PairIter<'p>,
    ) -> BTreeSet<Labels> {
        let mut first = FirstSeries::new(&self.pairs, pairs_of, limit);
        // A label name such as `Zone` sorts before `__name__`, so series with such a label come before all others.
        let early_names = self.pairs.names().filter(|(_, name)| *name < METRIC_NAME);
        let early_pairs = early_names.flat_map(|(name, _)| self.pairs.values(name));
        let early: Vec<&Postings> = early_pairs.map(|pair| self.postings(pair)).collect();
        let metric_name = self.pairs.find_name(METRIC_NAME);
        let metrics = metric_name.into_iter().flat_map(|name| self.pairs.values(name));
        let of_metrics = metrics.map(|pair| vec![self.postings(pair)]);
        for postings in std::iter::once(early).chain(of_metrics) {
            if first.is_full() || within.len() <= PROBE_MAX {
                break;
            }
            let ids = Postings::union(&postings, Some(&within));
            within -= &ids;
            ids.iter().filter(|id| wanted(*id)).for_each(|id| first.offer(id));
        }
        if !first.is_full() {
            within
                .iter()
                .filter(|id| wanted(*id))
                .for_each(|id| first.offer(id));
        }
        first.finish()
    }

    /// Label names and values.
    #[inline]
    pub fn pairs(&self) -> &Pairs {
        &self.pairs
    }

    /// Returns the labels of the series that has these pairs.
    pub fn labels(&self, pairs: PairIter<'_>) -> Labels {
        Labels::from_pieces(pairs.map(|pair| self.pairs.bytes(pair)))
    }

    /// Whether the concatenated bytes of `pairs` equal the canonical bytes in `labels`.
    #[inline]
    pub fn same(&self, pairs: PairIter<'_>, labels: &[u8]) -> bool {
        let mut rest = labels;
        for pair in pairs {
            match rest.strip_prefix(self.pairs.bytes(pair)) {
                Some(after) => rest = after,
                None => return false,
            }
        }
        rest.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pair_lists::PairLists;
    use proptest::prelude::*;
    use quorate_series::{MatchOp, labels::canonical_pairs};

    fn matcher_strategy() -> impl Strategy<Value = Matcher> {
        let op = prop_oneof![
            Just(MatchOp::Eq),
            Just(MatchOp::Ne),
            Just(MatchOp::Re),
            Just(MatchOp::Nre)
        ];
        let value = prop_oneof![
            Just(""),
            Just("a"),
            Just("ab"),
            Just("a.*"),
            Just("a|b"),
            Just(".*"),
            Just(".+"),
            Just("[ab]+"),
            Just("zz"),
            Just("b?"),
            Just("a|"),
            Just("a.+"),
            Just("a.|b.|zz.*"),
            Just("aa|ab|ba|bb|b|zz|"),
            Just(".*b|.*a"),
        ];
        ("[xyz]", op, value).prop_map(|(name, op, value)| Matcher::new(op, &name, value).unwrap())
    }

    proptest! {
        #[test]
        fn the_first_series_are_those_of_a_sorted_list(
            series in proptest::collection::vec(
                proptest::collection::btree_map("Zone|__name__|job|x", "[abc]{1,2}", 1..5), 0..700),
            limit in 0usize..40,
        ) {
            let mut index = TenantIndex::default();
            let mut lists = PairLists::default();
            let mut expected = BTreeSet::new();
            let wanted = |id: u32| !id.is_multiple_of(3);
            for (id, pairs) in (1..).zip(series) {
                let labels = Labels::from_pairs(pairs).unwrap();
                prop_assert!(lists.push(index.intern(canonical_pairs(labels.as_bytes())).unwrap()));
                index.insert_last(id);
                if wanted(id) {
                    expected.insert(labels);
                }
            }
            let pairs_of = |id: u32| lists.get(id as usize - 1);
            let found = index.first_in_order(index.all().clone(), limit, wanted, pairs_of);
            prop_assert_eq!(found, expected.into_iter().take(limit).collect::<BTreeSet<_>>());
        }

        #[test]
        fn agrees_with_testing_every_series(
            series in proptest::collection::vec(
                proptest::collection::btree_map("[xyz]", "[ab]{0,2}", 0..4), 0..30),
            copies in prop_oneof![Just(1usize), Just(40)],
            matchers in proptest::collection::vec(matcher_strategy(), 0..4),
        ) {
            let mut index = TenantIndex::default();
            let mut lists = PairLists::default();
            let mut all: Vec<Labels> = Vec::new();
            for copy in 0..copies {
                for pairs in &series {
                    let mut pairs: Vec<(String, String)> =
                        pairs.iter().map(|(n, v)| (n.clone(), v.clone())).collect();
                    pairs.push(("copy".into(), format!("c{copy}")));
                    let labels = Labels::from_pairs(pairs).unwrap();
                    let pairs = canonical_pairs(labels.as_bytes());
                    lists.push(index.intern(pairs).unwrap()).then_some(()).unwrap();
                    index.insert_last(all.len() as u32 + 1);
                    prop_assert_eq!(&index.labels(lists.get(all.len())), &labels);
                    prop_assert!(index.same(lists.get(all.len()), labels.as_bytes()));
                    prop_assert!(!index.same(lists.get(all.len()), &labels.as_bytes()[1..]));
                    all.push(labels);
                }
            }
            let labels_of = |id: u32| &all[id as usize - 1];
            let pairs_of = |id: u32| lists.get(id as usize - 1);
            let found: Vec<u32> = index.resolve(&matchers, None, pairs_of).iter().collect();
            let expected: Vec<u32> = (1..=all.len() as u32)
                .filter(|id| matchers.iter().all(|m| m.matches(labels_of(*id).get(m.name()).unwrap_or(""))))
                .collect();
            prop_assert_eq!(&found, &expected);
            prop_assert!(expected.is_empty() || !index.rules_out(&matchers));
            for step in [2, 7] {
                let some: RoaringBitmap = (1..2000).step_by(step).collect();
                let found: Vec<u32> = index.resolve(&matchers, Some(&some), pairs_of).iter().collect();
                let within: Vec<u32> = expected.iter().copied().filter(|id| some.contains(*id)).collect();
                prop_assert_eq!(found, within);
            }
            let within = RoaringBitmap::from_iter(expected.iter().copied());
            let mut names: Vec<&str> = index.names(Some(&within)).collect();
            names.sort_unstable();
            let mut expected_names: Vec<&str> =
                expected.iter().flat_map(|id| labels_of(*id).iter().map(|(n, _)| n)).collect();
            expected_names.sort_unstable();
            expected_names.dedup();
            prop_assert_eq!(names, expected_names);
            let all_ids: RoaringBitmap = (1..=all.len() as u32).collect();
            let mut values = index.values("x", &within, |_| true, pairs_of);
            let mut of_wanted = index.values("x", &all_ids, |id| within.contains(id), pairs_of);
            values.sort_unstable();
            of_wanted.sort_unstable();
            prop_assert_eq!(&values, &of_wanted);
            let mut expected_values: Vec<&str> =
                expected.iter().filter_map(|id| labels_of(*id).get("x")).collect();
            expected_values.sort_unstable();
            expected_values.dedup();
            prop_assert_eq!(values, expected_values);
            let mut counted = 0;
            for name in ["copy", "x", "y", "z"] {
                index.count_values(name, &within, |_, count| counted += count);
            }
            prop_assert_eq!(counted, expected.iter().map(|id| labels_of(*id).len() as u64).sum::<u64>());
        }
    }
}
