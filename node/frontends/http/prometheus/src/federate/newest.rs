//! The sample that federation returns for a series.

use std::sync::Arc;

use quorate_api::RawSeries;
use quorate_series::{Histogram, Labels, STALE_NAN_BITS};

/// The newest sample of a series.
pub(super) struct Newest {
    pub(super) labels: Labels,
    pub(super) time_ms: i64,
    pub(super) value: f64,
    pub(super) histogram: Option<Arc<Histogram>>,
}

pub(super) fn newest(mut series: RawSeries) -> Option<Newest> {
    let time_ms = *series.samples.timestamps.last()?;
    let value = *series.samples.values.last()?;
    let last = series.samples.len() - 1;
    let histogram = series
        .samples
        .histograms
        .pop()
        .filter(|(index, _)| *index == last);
    // The test for a stale marker covers histograms too, because `value` holds a histogram's sum.
    let says_something = value.to_bits() != STALE_NAN_BITS && !name_of(&series.labels).is_empty();
    says_something.then(|| Newest {
        labels: series.labels,
        time_ms,
        value,
        histogram: histogram.map(|(_, histogram)| histogram),
    })
}

pub(super) fn name_of(labels: &Labels) -> &str {
    labels.get("__name__").unwrap_or_default()
}

/// Returns the upper bounds of a histogram with custom buckets, each with its cumulative count. The last bound,
/// infinity, is left out.
pub(super) fn classic_buckets(histogram: &Histogram) -> Vec<(f64, f64)> {
    let mut buckets = histogram.positive().peekable();
    let mut count = 0.0;
    let mut classic = Vec::new();
    for bound in histogram.custom_values.iter().copied() {
        while let Some(bucket) = buckets.next_if(|bucket| bucket.upper <= bound) {
            count += bucket.count;
        }
        classic.push((bound, count));
    }
    classic
}
