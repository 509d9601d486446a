//! Finds the samples of an elected replica that must be left out because the previously elected replica covers the same
//! time.

use std::ops::RangeInclusive;

use crate::stored::Sample;

/// Stored samples that are further apart than this have a gap between them. This equals the default lookback of
/// queries.
pub(crate) const GAP_MS: i64 = 300_000;

/// The time ranges in which a series' samples are left out, in ascending order.
#[derive(Clone, Default)]
pub(crate) struct LeftOut(Vec<RangeInclusive<i64>>);

impl LeftOut {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn contains(&self, time_ms: i64) -> bool {
        let at = self.0.partition_point(|times| *times.end() < time_ms);
        self.0.get(at).is_some_and(|times| times.contains(&time_ms))
    }
}

/// The stored samples of a series, as runs: sequences of samples without a gap. Each run has its start time and its
/// last sample.
#[derive(Default)]
pub(crate) struct Runs(Vec<(i64, Sample)>);

impl Runs {
    /// Appends later samples.
    pub(crate) fn extend(&mut self, stored: impl Iterator<Item = Sample>) {
        for sample in stored {
            match self.0.last_mut() {
                Some((_, last)) if sample.0.saturating_sub(last.0) <= GAP_MS => *last = sample,
                _ => self.0.push((sample.0, sample)),
            }
        }
    }

    /// Returns the time ranges to leave out of `sent`, so that the sent samples may continue a stored run but never
    /// interleave with one.
    pub(crate) fn left_out(&self, mut sent: Vec<Sample>, max_skew_ms: i64) -> LeftOut {
        sent.sort_by_key(|(time_ms, _)| *time_ms);
        let times = |&(first_ms, (last_ms, last_value)): &(i64, Sample)| {
            // A lower value just after the last stored sample is left out too. It may have been scraped before the
            // stored sample, and would look like a counter reset.
            let later = &sent[sent.partition_point(|(time_ms, _)| *time_ms <= last_ms)..];
            let next = later
                .iter()
                .find(|(time_ms, value)| *time_ms > last_ms + max_skew_ms || *value >= last_value);
            first_ms.saturating_sub(GAP_MS)..=next.map_or(i64::MAX, |(time_ms, _)| time_ms - 1)
        };
        LeftOut(self.0.iter().map(times).collect())
    }
}
