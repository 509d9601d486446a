//! Requests to a shard for its series, label names or label values, and its responses.

use std::collections::BTreeSet;

use quorate_series::{Labels, MatchOp, Matcher};
use quorate_storage::{SelectLimits, Shard, StorageError};

/// The approximate memory of a listed series, name or value, not counting its text.
pub(super) const LISTED_BYTES: usize = 64;

/// What to list about the matching series.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Subject {
    /// Their label sets.
    Series,
    /// The names of their labels.
    LabelNames,
    /// The values of the label with this name.
    LabelValues(String),
}

/// A request for the first items of a sorted list.
#[derive(Debug, Clone, Copy)]
pub(super) struct Listing<'a> {
    pub subject: &'a Subject,
    /// A series must pass all of these matchers.
    pub matchers: &'a [Matcher],
    /// A series must have samples in this inclusive window of Unix milliseconds.
    pub window_ms: (i64, i64),
    /// The maximum number of items to return.
    pub limit: usize,
}

/// A shard's response to a [`Listing`]. One of the two lists is empty, and the other is sorted.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Listed {
    pub series: Vec<Labels>,
    /// Label names or label values.
    pub texts: Vec<String>,
}

impl Listed {
    /// Returns the approximate memory of the items.
    pub(super) fn memory_bytes(&self) -> usize {
        let of_series = self.series.iter().map(|labels| labels.as_bytes().len());
        let lengths = of_series.chain(self.texts.iter().map(String::len));
        lengths.map(|length| length + LISTED_BYTES).sum()
    }
}

impl Listing<'_> {
    /// Reads the list from the index of a replica. This call blocks on disk I/O.
    pub(super) fn read(
        &self,
        tenant: &str,
        shard: &Shard,
        limits: &SelectLimits,
    ) -> Result<Listed, StorageError> {
        // The matcher `__name__!=""` is dropped, because every stored series has a name. Evaluating the matcher would
        // make the index merge the postings of all names.
        let mut matchers = self.matchers.to_vec();
        matchers.retain(|matcher| !selects_any_name(matcher));
        let (start_ms, end_ms) = self.window_ms;
        let mut listed = Listed::default();
        match self.subject {
            Subject::Series => {
                listed.series = shard.first_series(tenant, &matchers, self.window_ms, self.limit, limits)?;
            }
            Subject::LabelNames => listed.texts = shard.label_names(tenant, &[matchers], start_ms, end_ms)?,
            Subject::LabelValues(name) => {
                listed.texts = shard.label_values(tenant, name, &[matchers], start_ms, end_ms)?;
            }
        }
        listed.texts.truncate(self.limit);
        Ok(listed)
    }

    /// Builds the list from the labels of all matching series. Older nodes send those labels instead of the list.
    pub(super) fn of_series<'l>(&self, series: impl Iterator<Item = &'l Labels>) -> Listed {
        let first_texts = |texts: BTreeSet<&str>| {
            let first = texts.into_iter().take(self.limit);
            first.map(str::to_owned).collect()
        };
        let mut listed = Listed::default();
        match self.subject {
            Subject::Series => {
                let sorted = BTreeSet::from_iter(series);
                listed.series = sorted.into_iter().take(self.limit).cloned().collect();
            }
            Subject::LabelNames => {
                listed.texts = first_texts(series.flatten().map(|(name, _)| name).collect())
            }
            Subject::LabelValues(name) => {
                listed.texts = first_texts(series.filter_map(|labels| labels.get(name)).collect());
            }
        }
        listed
    }
}

/// Whether this is `__name__!=""`, which stands for all series in a request without selectors.
fn selects_any_name(matcher: &Matcher) -> bool {
    matcher.op() == MatchOp::Ne && matcher.name() == "__name__" && matcher.value().is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_series_of_an_older_node_give_the_first_items() {
        let pairs = [("b", "2"), ("a", "3"), ("b", "1")];
        let series = pairs.map(|pair| Labels::from_pairs([("__name__", "m"), pair]).unwrap());
        let list = |subject: Subject, limit: usize| {
            let listing = Listing {
                subject: &subject,
                matchers: &[],
                window_ms: (0, 0),
                limit,
            };
            listing.of_series(series.iter())
        };
        assert_eq!(
            list(Subject::Series, 2).series,
            [series[1].clone(), series[2].clone()]
        );
        assert_eq!(list(Subject::LabelNames, 9).texts, ["__name__", "a", "b"]);
        assert_eq!(list(Subject::LabelValues("b".to_owned()), 1).texts, ["1"]);
    }
}
