//! Which labels multiply the series of a metric, and how many series would be left without them.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher as _, RandomState};

use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_series::Labels;
use quorate_sorting::Order as _;

use super::run::NAME;

/// The labels that are never removed, because they say what a series means or which target it comes from.
const ESSENTIAL: [&str; 5] = [NAME, "le", "quantile", "job", "instance"];
/// The minimum number of series that a removal must save. A smaller saving isn't worth a change.
const MIN_SERIES: usize = 100;
/// The minimum number of values of a label that is proposed for removal. A label with fewer values is usually a
/// deliberate dimension, such as a status code.
pub(super) const MIN_VALUES: usize = 50;
/// The maximum number of labels that are tried, alone and together, starting with those that have the most values.
const MAX_TRIED_LABELS: usize = 4;
/// The memory limit for the series of one metric. It fits a million series with 12 removable labels, one of which has a
/// different value in every series.
const MAX_BYTES: usize = 128 << 20;
/// The approximate memory that a set needs for each distinct pair of label name and value.
const PAIR_BYTES: usize = 16;
/// A *word* is a `u64` that stands for one label name and value. This many low bits hold their hash, and the bits above
/// them hold the number of the label.
const HASH_BITS: u32 = 48;

/// A set of series. It stores hashes of their labels, which take a fraction of the memory of the labels themselves.
#[derive(Default)]
pub(super) struct SeriesSet {
    hasher: RandomState,
    /// The words of all series. A series has one word for each removable label, followed by a single word for all its
    /// essential labels, whose label number is 0.
    words: Vec<u64>,
    pairs: HashSet<u64>,
    labels: HashMap<String, Label>,
    pub series: usize,
}

#[derive(Clone, Copy)]
struct Label {
    /// The number that identifies the label in a word, starting at 1.
    number: u64,
    values: usize,
}

impl SeriesSet {
    /// Adds a series. Fails with [`ErrorCode::QueryLimit`] if the set is full.
    pub(super) fn add(&mut self, series: &Labels) -> Result<(), ApiError> {
        let bytes = size_of_val(&self.words[..]) + PAIR_BYTES * self.pairs.len();
        if bytes >= MAX_BYTES || self.labels.len() + series.len() > usize::from(u16::MAX) {
            return Err(ApiError::new(
                ErrorCode::QueryLimit,
                "the metric has too many labels",
            ));
        }
        let mut essential = 0_u64;
        for (name, value) in series {
            let hash = self.hasher.hash_one((name, value));
            if ESSENTIAL.contains(&name) {
                essential = essential.wrapping_add(hash);
                continue;
            }
            let number = self.labels.len() as u64 + 1;
            let label = match self.labels.get_mut(name) {
                Some(label) => label,
                None => self
                    .labels
                    .entry(name.to_owned())
                    .or_insert(Label { number, values: 0 }),
            };
            let word = (label.number << HASH_BITS) | (hash >> (u64::BITS - HASH_BITS));
            label.values += usize::from(self.pairs.insert(word));
            self.words.push(word);
        }
        self.words.push(essential >> (u64::BITS - HASH_BITS));
        self.series += 1;
        Ok(())
    }

    /// The number of values of a removable label.
    pub(super) fn values(&self, label: &str) -> usize {
        self.labels.get(label).map_or(0, |label| label.values)
    }

    /// Finds the label whose removal saves the most series, among the labels for which `accepts` is true. If no single
    /// label saves enough, the result may remove several together. Returns `None` if that doesn't save enough either.
    pub(super) fn removal(&self, accepts: impl Fn(&str) -> bool) -> Option<Removal> {
        let labels = self.labels.iter().map(|(name, label)| (name.as_str(), *label));
        let mut labels: Vec<_> = labels
            .filter(|(name, label)| label.values >= MIN_VALUES && accepts(name))
            .collect();
        labels.order_by_key(|(name, label)| (std::cmp::Reverse(label.values), *name));
        labels.truncate(MAX_TRIED_LABELS);
        let single = labels.chunks(1).filter_map(|one| self.without(one));
        let best = single.min_by_key(|removal| removal.left);
        best.or_else(|| (2..=labels.len()).find_map(|count| self.without(&labels[..count])))
    }

    fn without(&self, labels: &[(&str, Label)]) -> Option<Removal> {
        let (_, first) = labels.first()?;
        let is_kept = |word: &&u64| {
            labels
                .iter()
                .all(|(_, label)| label.number != **word >> HASH_BITS)
        };
        let series = self.words.split_inclusive(|word| word >> HASH_BITS == 0);
        let mut rests: Vec<u64> = series
            .map(|words| {
                words
                    .iter()
                    .filter(is_kept)
                    .fold(0_u64, |sum, word| sum.wrapping_add(*word))
            })
            .collect();
        rests.sort_unstable();
        rests.dedup();
        let left = rests.len();
        (self.series - left >= left.max(MIN_SERIES)).then(|| Removal {
            labels: labels.iter().map(|(name, _)| (*name).to_owned()).collect(),
            values: first.values,
            left,
        })
    }
}

/// Labels whose removal saves at least half of the series in a set.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Removal {
    /// The labels to remove. The one with the most values is first.
    pub labels: Vec<String>,
    /// The number of values of the first label.
    pub values: usize,
    /// The number of series that remain.
    pub left: usize,
}

/// Whether a label is in `current`, and has at least twice as many values in `of_day`, the series of the last day.
pub(super) fn is_changing(label: &str, of_day: &SeriesSet, current: &SeriesSet) -> bool {
    (1..=of_day.values(label) / 2).contains(&current.values(label))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a series for each number. Each label comes with a count, and its value is the series' number modulo that
    /// count.
    fn series(numbers: impl Iterator<Item = usize>, labels: &[(&str, usize)]) -> SeriesSet {
        let mut set = SeriesSet::default();
        for number in numbers {
            let pairs = labels
                .iter()
                .map(|(name, values)| (name, (number % values).to_string()));
            set.add(&Labels::from_pairs(pairs).unwrap()).unwrap();
        }
        set
    }

    fn removed(removal: Option<Removal>) -> Option<(String, usize)> {
        removal.map(|removal| (removal.labels.join(" "), removal.left))
    }

    #[test]
    fn the_costly_labels_are_found_but_never_essential_ones() {
        let costly = |labels: &[(&str, usize)]| removed(series(0..303, labels).removal(|_| true));
        assert_eq!(costly(&[("code", 3), ("user", 101)]), Some(("user".into(), 3)));
        let together = [("code", 3), ("id", 101), ("user", 101)];
        assert_eq!(costly(&together), Some(("id user".into(), 3)));
        for essential in ESSENTIAL {
            assert_eq!(costly(&[("code", 3), (essential, 101)]), None);
        }
        assert_eq!(costly(&[("instance", 303), ("pod", 303)]), None);
        assert_eq!(series(0..303, &together).removal(|label| label != "id"), None);
    }

    #[test]
    fn churn_is_blamed_on_the_labels_that_change_and_not_on_a_status_code_that_has_ceased() {
        let changing = |labels: &[(&str, usize)], now: usize| {
            let of_day = series(0..602, labels);
            let current = series((0..now).step_by(2), labels);
            removed(of_day.removal(|label| is_changing(label, &of_day, &current)))
        };
        assert_eq!(
            changing(&[("code", 2), ("pod", 301)], 20),
            Some(("pod".into(), 2))
        );
        assert_eq!(changing(&[("code", 2), ("pod", 301)], 602), None);
        // Here `code` is the only label whose removal alone halves the series.
        let together = [("code", 2), ("ip", 301), ("pod", 301)];
        assert_eq!(changing(&together, 20), Some(("ip pod".into(), 2)));
        assert_eq!(changing(&[("code", 2), ("instance", 301)], 20), None);
    }

    #[test]
    fn a_full_set_refuses_series() {
        let one = Labels::from_pairs([(NAME, "m")]).unwrap();
        let mut set = SeriesSet {
            words: vec![0; MAX_BYTES / size_of::<u64>() - 1],
            ..SeriesSet::default()
        };
        assert!(set.add(&one).is_ok());
        assert_eq!(set.add(&one).unwrap_err().code, ErrorCode::QueryLimit);
    }
}
