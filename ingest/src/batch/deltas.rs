//! Makes sure that every delta in a request is counted. A shard treats a second delta of a series in the same
//! millisecond as a retry, and ignores it. But two points in the same request can't be retries of each other, so they
//! are combined here.

use std::collections::hash_map::{Entry, HashMap};
use std::hash::{BuildHasher as _, RandomState};

use quorate_fault::mutant;

use super::Batch;
use crate::{CacheHasher, DecodeLimits};

impl Batch {
    /// Combines the deltas that a series has in the same millisecond. Floats are summed, if their sum is finite.
    /// Histograms aren't summed: the first keeps its timestamp, and each further histogram moves to the next
    /// millisecond in which the series has no histogram yet. The result depends only on the request, so a retried
    /// request still counts only once.
    pub(crate) fn combine_deltas(&mut self, limits: &DecodeLimits) {
        if !self.has_deltas() || mutant!("equal_deltas_count_once") {
            return;
        }
        // The seed is random, so that a sender can't construct a collision.
        let hasher = CacheHasher::new(RandomState::new().hash_one(0).into());
        let mut floats = HashMap::new();
        let mut next_free_ms = HashMap::new();
        let mut canonical = Vec::new();
        let mut added = Vec::new();
        for at in 0..self.deltas.len() {
            // A series with invalid labels is skipped here, because it is refused later.
            let Some(series) = self.get(self.deltas[at] as usize) else {
                continue;
            };
            let Ok(labels) = series.canonicalize(limits, &mut canonical) else {
                continue;
            };
            let key = hasher.hash(labels.as_bytes());
            let entry = *series.entry;
            for sample in entry.samples_start..entry.samples_end {
                let first = *floats
                    .entry((key, self.timestamps[sample as usize]))
                    .or_insert(sample);
                let sum = self.values[first as usize] + self.values[sample as usize];
                if first != sample && sum.is_finite() {
                    self.values[first as usize] = sum;
                    added.push(sample);
                }
            }
            for histogram in entry.histograms.0..entry.histograms.1 {
                let timestamp_ms = self.histograms.timestamp_mut(histogram as usize);
                *timestamp_ms = take_free(&mut next_free_ms, key, *timestamp_ms);
            }
        }
        if !added.is_empty() {
            added.sort_unstable();
            self.remove_samples(&added);
        }
    }

    /// Removes the float samples at the indexes in `removed`, which must be ascending.
    fn remove_samples(&mut self, removed: &[u32]) {
        let mut kept = 0;
        for sample in 0..self.timestamps.len() {
            if removed.binary_search(&(sample as u32)).is_err() {
                (self.timestamps[kept], self.values[kept]) = (self.timestamps[sample], self.values[sample]);
                kept += 1;
            }
        }
        self.timestamps.truncate(kept);
        self.values.truncate(kept);
        let moved = |at: u32| at - removed.partition_point(|sample| *sample < at) as u32;
        for entry in &mut self.entries {
            entry.samples_start = moved(entry.samples_start);
            entry.samples_end = moved(entry.samples_end);
        }
    }
}

/// Claims the first free millisecond of a series at or after `wanted_ms`. `next_ms` maps each claimed millisecond to
/// the next millisecond to try.
fn take_free(next_ms: &mut HashMap<(u128, i64), i64>, series: u128, wanted_ms: i64) -> i64 {
    let mut time_ms = wanted_ms;
    let mut passed = Vec::new();
    while let Entry::Occupied(taken) = next_ms.entry((series, time_ms)) {
        passed.push(time_ms);
        time_ms = *taken.get();
    }
    // Path compression: point all visited entries past the result. This keeps the work linear when many timestamps are
    // equal.
    for taken_ms in passed.into_iter().chain([time_ms]) {
        next_ms.insert((series, taken_ms), time_ms.wrapping_add(1));
    }
    time_ms
}
