//! Retires series, which removes them from memory. A series is retired when it has no sample left within the retention,
//! and from format level 6 on also when it is deleted completely.
//!
//! The log alone determines which series are retired, and when: retention drops whole spans of activity
//! (`activity.rs`), and a series is retired with the last span that contains it. Its id is never used again. A write
//! that uses the id gets the same response as a write with an unknown id, and labels that are sent again get a new id.
//!
//! On disk, a series exists as long as an activity row lists it. Its label row is deleted after the next flush, once no
//! reader uses an older flush. Its columns are removed with their block, or by a compaction.

use std::sync::Arc;

use roaring::RoaringBitmap;
use rocksdb::WriteBatch;

use crate::disk::flushed::{RowRange, cf};
use crate::disk::recover::delete_range;
use crate::disk::rows::{CF_SERIES, synced};
use crate::error::StorageError;
use crate::index::activity::{ACTIVITY_SPAN_MS, span_of};
use crate::shard::{Shard, State};

/// The minimum number of consecutive label rows that are deleted as a range. Many short ranges would slow every read
/// down.
const RANGE_MIN: u32 = 1024;

/// The label rows of series that have left memory. They are deleted when no reader uses an older flush any more.
#[derive(Debug, Default)]
pub(crate) struct StaleLabels {
    pub(crate) epoch: u64,
    pub(crate) ids: RoaringBitmap,
}

/// Applies the watermarks of tenants with a shorter retention to the spans of activity. Returns the series that are
/// left in no span.
fn drop_of_tenants(state: &mut State) -> RoaringBitmap {
    let mut gone = RoaringBitmap::new();
    let mut due_ms = i64::MAX;
    for (tenant, watermark_ms) in state.retentions.watermarks(&state.clock) {
        let next = span_of(watermark_ms)
            .saturating_add(1)
            .saturating_mul(ACTIVITY_SPAN_MS);
        due_ms = due_ms.min(state.retentions.reaches(tenant, next));
        if let Some(index) = state.table.index_of(tenant) {
            gone |= state.activity.drop_of(index.all(), watermark_ms);
        }
    }
    state.tenant_watermarks_due_ms = due_ms;
    gone
}

impl State {
    /// Takes series with empty heads out of memory.
    pub(crate) fn forget(&mut self, ids: &RoaringBitmap) {
        if ids.is_empty() {
            return;
        }
        self.table.retire(ids);
        self.activity.forget(ids);
        self.vacant -= ids;
        self.with_histograms -= ids;
    }
}

impl Shard {
    /// Catches up with the log's time: drops expired spans, retires the series that were active in no later span, and
    /// ends series.
    pub(crate) fn apply_watermark(&self, state: &mut State) -> Result<(), StorageError> {
        let mut gone = state
            .activity
            .drop_before(state.clock.watermark_ms)
            .unwrap_or_default();
        if state.clock.expiry_ms() >= state.tenant_watermarks_due_ms {
            gone |= drop_of_tenants(state);
        }
        state.expire_archived();
        self.retire_series(state, &gone)?;
        self.end_series(state)
    }

    /// Removes the series in `gone` from memory. They must have no readable samples left.
    pub(crate) fn retire_series(&self, state: &mut State, gone: &RoaringBitmap) -> Result<(), StorageError> {
        if gone.is_empty() {
            return Ok(());
        }
        for id in gone.iter().map(u64::from) {
            let chunks = state.table.take_head(id);
            let chunks = chunks.map_err(StorageError::chunk(self.key.shard, id))?;
            let chunks = chunks.floats.iter().chain(&chunks.histograms);
            let samples = chunks.map(|chunk| u64::from(chunk.samples)).sum();
            state.head_samples = state.head_samples.saturating_sub(samples);
        }
        // Mark the ended series as deleted, because a flush may be writing them to an index block.
        let ended = gone & state.table.ended();
        if !ended.is_empty() {
            *Arc::make_mut(&mut state.deleted) |= ended;
        }
        state.forget(gone);
        state.retired_series += gone.len();
        state.retired |= gone;
        Ok(())
    }

    /// Remembers label rows that no meta row needs, to delete them later.
    pub(crate) fn forget_labels(&self, epoch: u64, ids: &RoaringBitmap) {
        let mut stale = self.stale_labels.lock();
        if stale.epoch != epoch {
            *stale = StaleLabels::default();
            stale.epoch = epoch;
        }
        stale.ids |= ids;
    }

    /// Deletes the label rows that `forget_labels` has recorded. If a crash leaves such rows behind, opening the shard
    /// marks their series as retired, so that they are deleted after the next flush.
    pub(crate) fn delete_stale_labels(&self) -> Result<(), StorageError> {
        let stale = {
            let mut stale = self.stale_labels.lock();
            let epoch = stale.epoch;
            let ids = std::mem::take(&mut stale.ids);
            StaleLabels { epoch, ids }
        };
        if stale.ids.is_empty() {
            return Ok(());
        }
        let family = cf(&self.db, self.key.shard, CF_SERIES)?;
        let mut batch = WriteBatch::default();
        let key = |id: u32| self.key.labels(stale.epoch, id.into());
        let mut ids = stale.ids.iter();
        while let Some(run) = ids.next_range() {
            if run.end() - run.start() < RANGE_MIN {
                run.for_each(|id| batch.delete_cf(&family, key(id)));
                continue;
            }
            let rows = RowRange {
                cf: CF_SERIES,
                from: key(*run.start()),
                to: [key(*run.end()), vec![0]].concat(),
            };
            delete_range(&self.db, self.key.shard, &rows)?;
        }
        self.db.write_opt(batch, &synced()).map_err(StorageError::rocks(
            self.key.shard,
            "deleting labels of retired series",
        ))
    }
}
