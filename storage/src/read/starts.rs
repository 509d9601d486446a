//! Start timestamps: the time at which a counter started counting, which its sender reports with each sample.
//!
//! They are stored in a *hidden series*, which has the same labels plus [`START_TIMESTAMP_LABEL`]. Its samples have the
//! same timestamps, and their values are the starts in Unix milliseconds. So starts are replicated, flushed, merged and
//! deleted like samples. They take almost no space while they stay the same, and none if nobody sends them. Selections
//! leave hidden series out, unless a matcher names the label.
//!
//! A series that sums deltas has such a hidden series too, with [`DELTA_LABEL`].

use std::borrow::Cow;

use quorate_series::{Labels, MatchOp, Matcher, labels::canonical_pairs};
use roaring::RoaringBitmap;

use crate::index::postings::TenantIndex;

/// The name and value of the extra label of the hidden series that holds start timestamps.
pub const START_TIMESTAMP_LABEL: (&str, &str) = ("__start_timestamp__", "ms");

/// The name and value of the extra label of the hidden series that holds a series' deltas as they were sent.
pub const DELTA_LABEL: (&str, &str) = ("__delta__", "raw");

/// Given the labels of a series, returns those of the hidden series that holds its start timestamps.
pub fn hidden_start_labels(labels: &Labels) -> Labels {
    with_label(labels.as_bytes(), START_TIMESTAMP_LABEL)
}

/// Given the canonical labels of a series, returns the labels of the hidden series that holds its deltas.
pub fn hidden_delta_labels(canonical: &[u8]) -> Labels {
    with_label(canonical, DELTA_LABEL)
}

fn with_label(bytes: &[u8], (name, value): (&str, &str)) -> Labels {
    // The lengths are below 128, so each varint is a single byte.
    let mut own = vec![name.len() as u8];
    own.extend_from_slice(name.as_bytes());
    own.push(value.len() as u8);
    own.extend_from_slice(value.as_bytes());
    let is_before = |pair_name: &[u8]| pair_name < name.as_bytes();
    let before: usize = canonical_pairs(bytes)
        .take_while(|pair| is_before(pair.name))
        .map(|pair| pair.bytes.len())
        .sum();
    Labels::from_pieces([&bytes[..before], &own, &bytes[before..]].into_iter())
}

/// Returns the canonical label bytes that decide which shard a series belongs to. A hidden series goes to the same
/// shard as its series.
pub fn labels_for_placement(canonical: &[u8]) -> Cow<'_, [u8]> {
    let is_own = |name: &[u8]| name == START_TIMESTAMP_LABEL.0.as_bytes() || name == DELTA_LABEL.0.as_bytes();
    if !canonical_pairs(canonical).any(|pair| is_own(pair.name)) {
        return Cow::Borrowed(canonical);
    }
    let others = canonical_pairs(canonical).filter(|pair| !is_own(pair.name));
    Cow::Owned(others.flat_map(|pair| pair.bytes).copied().collect())
}

/// Whether a tenant has any start timestamps.
pub(crate) fn any(index: &TenantIndex) -> bool {
    let (name, value) = START_TIMESTAMP_LABEL;
    index.has_pair(name, value)
}

/// Removes hidden series from the `ids` that `matchers` have selected, unless a matcher names their label.
pub(crate) fn leave_out(index: &TenantIndex, matchers: &[Matcher], ids: &mut RoaringBitmap) {
    for (name, value) in [START_TIMESTAMP_LABEL, DELTA_LABEL] {
        if matchers.iter().all(|matcher| matcher.name() != name) {
            index.remove_labelled(name, value, ids);
        }
    }
}

/// Returns `matchers` plus further matchers that exclude hidden series, as `leave_out` does.
pub(crate) fn without_hidden_series(matchers: &[Matcher]) -> Vec<Matcher> {
    let names = [START_TIMESTAMP_LABEL.0, DELTA_LABEL.0].into_iter();
    let names = names.filter(|name| matchers.iter().all(|matcher| matcher.name() != *name));
    let without = names.filter_map(|name| Matcher::new(MatchOp::Eq, name, "").ok());
    matchers.iter().cloned().chain(without).collect()
}

/// Returns matchers that select the hidden series with the start timestamps of the series that `matchers` select.
pub(crate) fn of_hidden_series(matchers: &[Matcher]) -> Vec<Matcher> {
    let (name, value) = START_TIMESTAMP_LABEL;
    let others = matchers.iter().filter(|matcher| matcher.name() != name);
    others
        .cloned()
        .chain(Matcher::new(MatchOp::Eq, name, value).ok())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hidden_series_has_one_label_more_and_belongs_to_the_same_shard() {
        for pairs in [
            vec![],
            vec![("__name__", "m"), ("job", "j")],
            vec![("__name__", "m"), ("__type__", "counter"), ("a", "b")],
            vec![("B", "x")],
        ] {
            let labels = Labels::from_pairs(pairs.clone()).unwrap();
            let hidden_series = hidden_start_labels(&labels);
            let expected = pairs.into_iter().chain([START_TIMESTAMP_LABEL]);
            assert_eq!(hidden_series, Labels::from_pairs(expected).unwrap());
            assert_eq!(
                &*labels_for_placement(hidden_series.as_bytes()),
                labels.as_bytes()
            );
            assert_eq!(&*labels_for_placement(labels.as_bytes()), labels.as_bytes());
        }
    }
}
