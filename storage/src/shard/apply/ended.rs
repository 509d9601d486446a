//! Handles a sample whose timestamp may already exist in a *predecessor*, which is an ended series with the same
//! labels. A resend stays harmless, and a stored sample never changes, even though the labels have a new id.
//!
//! A sample with a recent timestamp is later than all samples of ended series, so it takes this path only after the
//! log's time was set back.

use std::sync::Arc;

use hashbrown::HashMap;
use quorate_fault::mutant;
use roaring::RoaringBitmap;
use smallvec::SmallVec;

use super::PartRun;
use crate::disk::index::{DiskIndex, EndedSeries};
use crate::disk::lookups::LookupSource;
use crate::disk::row_group::{BUCKET_MS, metric_number};
use crate::entry::Value;
use crate::error::StorageError;
use crate::head::Head;
use crate::head::series::SeriesTable;

/// The maximum number of series whose predecessors are cached.
const CACHED_MAX: usize = 1 << 16;

/// The longest gap between two deltas across which their sum continues. The gap is limited because each new sum
/// searches every index block within this time.
pub(super) const PAUSE_MAX_MS: i64 = 32 * 24 * 3600 * 1000;

/// The ended series that have the labels of a series.
type Predecessors = SmallVec<EndedSeries, 1>;

/// A cache of the predecessors of series. It stays valid because a series never gets further predecessors.
#[derive(Debug, Default)]
pub(crate) struct PredecessorCache {
    /// For each series id, the number of the day that was last looked up, and the predecessors that overlap that day.
    by_id: HashMap<u64, (i64, Predecessors)>,
    current: Unshared,
}

/// The series whose predecessors are known to have no sample after `after_ms` on the day `bucket`, which is the day of
/// the log's time.
///
/// This set is needed while ended series have samples in the future. The predecessors of every series then have to be
/// looked up, and there may be far more series than [`CACHED_MAX`].
#[derive(Debug, Default)]
struct Unshared {
    bucket: i64,
    after_ms: i64,
    ids: RoaringBitmap,
}

impl Unshared {
    fn has(&self, id: u64, timestamp_ms: i64) -> bool {
        // The cast is lossless, because ids fit in 32 bits (see `SERIES_MAX`).
        timestamp_ms > self.after_ms
            && timestamp_ms.div_euclid(BUCKET_MS) == self.bucket
            && self.ids.contains(id as u32)
    }

    fn add(&mut self, id: u64, bucket: i64, after_ms: i64) {
        if bucket != self.bucket {
            *self = Unshared {
                bucket,
                after_ms,
                ids: RoaringBitmap::new(),
            };
        }
        self.after_ms = self.after_ms.max(after_ms);
        self.ids.insert(id as u32);
    }
}

/// A sample that was looked up.
pub(super) enum Stored {
    Float(u64),
    Histogram(Arc<[u8]>),
}

impl PartRun<'_> {
    /// Returns whether a predecessor's sample at this time equals `value`, or `None` if no predecessor of the series
    /// has a sample there.
    #[inline]
    pub(super) fn compare_with_ended(
        &mut self,
        table: &SeriesTable,
        id: u64,
        timestamp_ms: i64,
        value: Value<'_>,
    ) -> Result<Option<bool>, StorageError> {
        if timestamp_ms > self.rules.ended_ms
            || timestamp_ms < self.rules.watermark_ms
            || self.predecessors.current.has(id, timestamp_ms)
            || mutant!("ended_samples_not_compared")
        {
            return Ok(None);
        }
        let bucket = timestamp_ms.div_euclid(BUCKET_MS);
        let predecessors = match self.predecessors.by_id.get(&id) {
            Some((known, predecessors)) if *known == bucket => predecessors.clone(),
            _ => {
                let start_ms = bucket.saturating_mul(BUCKET_MS);
                let found =
                    self.predecessors_in(table, id, (start_ms, start_ms.saturating_add(BUCKET_MS - 1)))?;
                if self.predecessors.by_id.len() >= CACHED_MAX {
                    self.predecessors.by_id.clear();
                }
                self.predecessors.by_id.insert(id, (bucket, found.clone()));
                found
            }
        };
        let newest_ms = predecessors
            .iter()
            .map(|series| series.newest_ms)
            .max()
            .unwrap_or(i64::MIN);
        if newest_ms < timestamp_ms && bucket == self.rules.now_ms.div_euclid(BUCKET_MS) {
            self.predecessors.current.add(id, bucket, newest_ms);
        }
        for series in predecessors
            .iter()
            .filter(|series| series.overlaps((timestamp_ms, timestamp_ms)))
        {
            let is_same = match (self.stored_in(table, series, timestamp_ms)?, value) {
                (None, _) => continue,
                (Some(Stored::Float(stored)), Value::Float(bits)) => stored == bits,
                (Some(Stored::Histogram(stored)), Value::Histogram(encoded)) => *stored == *encoded,
                _ => false,
            };
            return Ok(Some(is_same));
        }
        Ok(None)
    }

    /// Finds the newest sample of a series' predecessors that a delta at `timestamp_ms` can continue from. Returns its
    /// time, and the sample itself unless it is deleted.
    pub(super) fn newest_of_ended(
        &mut self,
        table: &SeriesTable,
        id: u64,
        timestamp_ms: i64,
    ) -> Result<Option<(i64, Option<Stored>)>, StorageError> {
        let start_ms = self
            .rules
            .watermark_ms
            .max(timestamp_ms.saturating_sub(PAUSE_MAX_MS));
        let predecessors = self.predecessors_in(table, id, (start_ms, i64::MAX))?;
        let Some(last) = predecessors
            .iter()
            // Ignore sums from before the log's time was set back. They would move the new sum into the future.
            .filter(|series| series.newest_ms <= self.rules.now_ms)
            .max_by_key(|series| (series.newest_ms, series.id))
        else {
            return Ok(None);
        };
        Ok(Some((
            last.newest_ms,
            self.stored_in(table, last, last.newest_ms)?,
        )))
    }

    fn predecessors_in(
        &self,
        table: &SeriesTable,
        id: u64,
        window_ms: (i64, i64),
    ) -> Result<Predecessors, StorageError> {
        let mut found = Predecessors::new();
        let Some((number, labels)) = table.tenant_of(id).zip(table.labels(id)) else {
            return Ok(found);
        };
        let tenant = table.tenant_name(number);
        for id in table.find_ended(number, labels.as_bytes()) {
            found.push(EndedSeries::in_memory(
                table,
                id,
                metric_number(tenant, &labels),
                self.with_histograms,
            ));
        }
        let LookupSource { db, key, flushed, .. } = self.source;
        for index_block in DiskIndex::new(db, key, flushed.meta.as_ref()).index_blocks(tenant, window_ms) {
            index_block.find(&labels, |series| found.push(series))?;
        }
        found.retain(|series| series.overlaps(window_ms) && !self.deleted.contains(series.id));
        Ok(found)
    }

    fn stored_in(
        &mut self,
        table: &SeriesTable,
        series: &EndedSeries,
        timestamp_ms: i64,
    ) -> Result<Option<Stored>, StorageError> {
        let id = u64::from(series.id);
        let on_disk = Head::retired();
        let head = table.head(id).unwrap_or(&on_disk);
        self.source.ended = Some(series.key());
        let mut stored = self
            .lookup_float((head, table.arena()), id, timestamp_ms)?
            .map(Stored::Float);
        if stored.is_none() && series.with_histograms {
            stored = self
                .lookup_histogram(head, id, timestamp_ms)?
                .map(Stored::Histogram);
        }
        self.source.ended = None;
        Ok(stored)
    }
}
