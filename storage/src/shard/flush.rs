//! Flushes in two steps.
//!
//! `begin_flush` *seals* the head at the applied index: it takes the samples out of the heads, and keeps them readable
//! as *frozen* chunks. It then ingests their rows, to which nothing refers yet. It returns a meta row that makes the
//! rows take effect, and that is written in the same synced write as the log's next batch. `commit_flush` then shows
//! the rows to readers and drops the frozen chunks.
//!
//! After a crash before the meta row is durable, the rows are not listed: reopening deletes them, and the log is
//! replayed. After a later crash, reopening finds them listed.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use quorate_fault::{crash_point, mutant};
use quorate_series::{Histogram, Labels};
use roaring::RoaringBitmap;

use crate::disk::block::{Block, Level};
use crate::disk::flushed::{Flushed, cf};
use crate::disk::index::EndedState;
use crate::disk::meta_row::ShardMeta;
use crate::disk::row_group::{BUCKET_MS, BlockWriter, WrittenBlock, metric_number};
use crate::disk::rows::{CF_SERIES, CF_SHARD_META, synced};
use crate::disk::series_rows::{StateRows, encode_labels_row};
use crate::disk::sst::SstFile;
use crate::disk::tombstones::Tombstones;
use crate::error::StorageError;
use crate::head::arena::prefetch;
use crate::head::chunk::{self, Chunk};
use crate::head::histogram_chunk;
use crate::head::series::SeriesState;
use crate::index::activity::Activity;
use crate::index::metrics::Metrics;
use crate::shard::index_flush::Moved;
use crate::shard::{Frozen, Gate, LogPosition, Shard, State};

/// A row to write together with the log's next synced batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RiderRow {
    /// The column family of the row.
    pub cf: &'static str,
    /// The key of the row.
    pub key: Vec<u8>,
    /// The value of the row, or `None` to delete it.
    pub value: Option<Vec<u8>>,
}

/// A flush, or a compaction of blocks, whose rows are ingested. When [`Self::rows`] are durable, give it to
/// [`Shard::commit_flush`]. Dropping it instead poisons the shard, which then refuses all work, because it is unknown
/// whether the rows are durable.
#[derive(Debug)]
pub struct PendingFlush {
    /// Rows that must become durable before the commit.
    pub rows: Vec<RiderRow>,
    /// The last entry that the flush contains.
    pub position: LogPosition,
    meta: ShardMeta,
    metrics: Arc<Metrics>,
    /// The series that were retired since the previous flush.
    retired: RoaringBitmap,
    /// The ended series that the flush has moved to index blocks.
    moved: RoaringBitmap,
    /// The deleted series that no index block contains any more after this flush, so that readers needn't skip them.
    left_out: RoaringBitmap,
    /// The samples that the flush took out of the head. This reference keeps the commit from freeing them while the
    /// state is locked.
    frozen: Option<Arc<Frozen>>,
    shard: Weak<Shard>,
    resolved: bool,
}

impl PendingFlush {
    /// Returns the pending write of a meta row that lists a compacted block in place of others. The caller has already
    /// set the shard's `Gate` to `Flushing`.
    pub(crate) fn of_swap(shard: &Arc<Shard>, meta: ShardMeta, metrics: Arc<Metrics>) -> Self {
        Self::new(shard, meta, metrics, None)
    }

    fn new(shard: &Arc<Shard>, meta: ShardMeta, metrics: Arc<Metrics>, frozen: Option<Arc<Frozen>>) -> Self {
        let row = RiderRow {
            cf: CF_SHARD_META,
            key: shard.key.prefix(),
            value: Some(meta.encode()),
        };
        Self {
            rows: vec![row],
            position: meta.position,
            meta,
            metrics,
            retired: RoaringBitmap::new(),
            moved: RoaringBitmap::new(),
            left_out: RoaringBitmap::new(),
            frozen,
            shard: Arc::downgrade(shard),
            resolved: false,
        }
    }
}

impl Drop for PendingFlush {
    fn drop(&mut self) {
        if let Some(shard) = self.shard.upgrade().filter(|_| !self.resolved) {
            shard.poison("a flush was dropped without a commit");
            shard.open_gate();
        }
    }
}

/// What is copied under the lock when the head is sealed.
struct Sealed {
    meta: ShardMeta,
    frozen: Arc<Frozen>,
    /// The id, tenant and labels of each series that has never been flushed.
    new_series: Vec<(u64, String, Labels)>,
    states: Vec<SeriesState>,
    activity: Activity,
    exemplar_rows: Vec<Vec<u8>>,
    /// Series retired since the last flush.
    retired: RoaringBitmap,
    moved: Moved,
    /// Metric numbers of all series that the flush may contain.
    metrics: Arc<Metrics>,
    buckets: Option<Buckets>,
}

/// The buckets that the sealed samples lie in. The number of each bucket's block is reserved while the head is sealed,
/// so that any later deletion applies to that block.
#[derive(Clone, Copy)]
struct Buckets {
    first: i64,
    last: i64,
    first_number: u64,
}

impl Buckets {
    fn of(frozen: &Frozen, first_number: u64) -> Option<Self> {
        let series = || frozen.series.iter().chain(&frozen.histograms);
        let chunks = || series().flat_map(|(_, chunks)| chunks);
        let first_ms = chunks().map(|chunk| chunk.first_ms).min()?;
        let last_ms = chunks().map(|chunk| chunk.last_ms).max()?;
        Some(Self {
            first: first_ms.div_euclid(BUCKET_MS),
            last: last_ms.div_euclid(BUCKET_MS),
            first_number,
        })
    }

    fn next_number(&self) -> u64 {
        self.first_number + self.last.abs_diff(self.first) + 1
    }

    fn number(&self, bucket: i64) -> u64 {
        self.first_number + bucket.abs_diff(self.first)
    }
}

/// Frozen series in the order in which a block holds them, each with its metric number.
fn in_order<'a>(series: &'a [(u64, Vec<Chunk>)], metrics: &Metrics) -> Vec<(u32, &'a (u64, Vec<Chunk>))> {
    let metric = |id: u64| metrics.get(id).unwrap_or_default();
    let mut order: Vec<_> = series.iter().map(|one| (metric(one.0), one)).collect();
    // A stable sort by metric is enough, because the ids already ascend.
    order.sort_by_key(|(metric, _)| *metric);
    order
}

/// Prefetches the chunks of the next series in `order`, one level of pointers at a time. This helps because the chunks
/// lie in memory by target, so reading them by metric jumps around.
fn prefetch_next(order: &[(u32, &(u64, Vec<Chunk>))]) {
    let chunks = |ahead: usize| order.get(ahead).map(|(_, (_, chunks))| chunks);
    chunks(3).into_iter().for_each(prefetch);
    chunks(2)
        .and_then(|chunks| chunks.first())
        .into_iter()
        .for_each(prefetch);
    chunks(1)
        .and_then(|chunks| chunks.first()?.bytes.first())
        .into_iter()
        .for_each(prefetch);
}

impl Shard {
    /// Seals the head at the last applied entry and ingests its rows. `None` when there is nothing to
    /// flush, or another flush or the switch to a snapshot is under way.
    pub fn begin_flush(self: &Arc<Self>) -> Result<Option<PendingFlush>, StorageError> {
        self.check_poison()?;
        {
            let mut gate = self.gate.lock();
            if *gate != Gate::Idle {
                return Ok(None);
            }
            *gate = Gate::Flushing;
        }
        let result = self.seal_and_ingest();
        if !matches!(result, Ok(Some(_))) {
            self.open_gate();
        }
        self.or_poison(result)
    }

    fn seal_and_ingest(self: &Arc<Self>) -> Result<Option<PendingFlush>, StorageError> {
        self.sweep()?;
        let Some(mut sealed) = self.seal_head()? else {
            return Ok(None);
        };
        crash_point!("flush_before_slab");
        self.ingest_sealed(&mut sealed)?;
        let moved = sealed.moved.ids.clone();
        let deleted = sealed.meta.ended.deleted.clone();
        self.write_index(&mut sealed.meta, sealed.moved)?;
        crash_point!("flush_after_ingest");
        let frozen = Some(sealed.frozen);
        let mut pending = PendingFlush::new(self, sealed.meta, sealed.metrics, frozen);
        pending.retired = sealed.retired;
        pending.moved = moved;
        pending.left_out = deleted - &pending.meta.ended.deleted;
        Ok(Some(pending))
    }

    /// Moves all head samples into `frozen` and copies what the flush writes. Entries can be applied to the empty heads
    /// as soon as this returns.
    fn seal_head(&self) -> Result<Option<Sealed>, StorageError> {
        let mut state = self.state.write();
        let is_index_due = !state.deleted.is_empty() || !state.table.ended().is_empty();
        let is_due = |applied: &LogPosition| is_index_due || Some(*applied) != state.durable_position();
        let Some(position) = state.applied.filter(is_due) else {
            return Ok(None);
        };
        let frozen = Arc::new(self.freeze(&mut state)?);
        state.frozen = Some(frozen.clone());
        let number = state.next_block;
        let buckets = Buckets::of(&frozen, number);
        state.next_block = buckets.map_or(number + 1, |buckets| buckets.next_number());
        let watermark_ms = state.clock.watermark_ms;
        // Keep only the blocks that are still needed. Blocks that lie entirely before the retention watermark and
        // blocks of archived days are left out of the meta row, which deletes them.
        let kept = state.flushed.blocks().iter().filter(|g| g.max_ms >= watermark_ms);
        let mut blocks: Vec<Block> = kept.copied().collect();
        state.tombstones.drop_hidden(&mut blocks);
        // Until the commit, writes and readers still use the blocks that were left out, so the state keeps their
        // tombstones.
        let mut tombstones = Tombstones::clone(&state.tombstones);
        tombstones.prune(&blocks);
        if mutant!("tombstone_dropped_before_its_block") {
            state.tombstones = Arc::new(tombstones.clone());
        }
        let now_ms = state.clock.now_ms;
        state.activity.pack(now_ms);
        let previous = state.flushed.meta.as_ref();
        let exemplar_rows = crate::exemplar_rows::encode(&state.metadata, &state.exemplars);
        let moved = Moved::of(&state);
        let mut activity = state.activity.clone();
        activity.forget(&moved.ids);
        let meta = ShardMeta {
            position,
            membership: state.membership.clone(),
            clock: state.clock,
            next_id: state.table.next_id(),
            epoch: previous.map_or(0, |meta| meta.epoch),
            state_block: number,
            series: state.table.len() - moved.ids.len(),
            activity_rows: activity.len(),
            exemplar_rows: exemplar_rows.len() as u64,
            next_block: state.next_block,
            blocks,
            tombstones: if mutant!("deletion_not_durable") {
                Tombstones::default()
            } else {
                tombstones
            },
            vacant: &state.vacant - &moved.ids,
            quotas: state.quotas.clone(),
            with_histograms: &state.with_histograms - &moved.ids,
            retentions: state.retentions.clone(),
            archived: state.archived.clone(),
            ended: EndedState {
                index_blocks: previous
                    .map(|meta| meta.ended.index_blocks.clone())
                    .unwrap_or_default(),
                deleted: RoaringBitmap::clone(&state.deleted),
                waiting: state.table.ended() - &moved.ids,
                since: activity.since().clone(),
            },
        };
        let first_new = previous.map_or(1, |meta| meta.next_id);
        let table = &state.table;
        // The cast is lossless, because ids fit in 32 bits (see `SERIES_MAX`).
        let stays = |id: &u64| !moved.ids.contains(*id as u32);
        let new_series = (first_new..table.next_id())
            .filter(stays)
            .filter_map(|id| {
                let tenant = table.tenant_name(table.tenant_of(id)?).to_owned();
                Some((id, tenant, table.labels(id)?))
            })
            .collect();
        let states = table
            .ids()
            .filter(stays)
            .filter_map(|id| table.state_of(id))
            .collect();
        Ok(Some(Sealed {
            meta,
            frozen,
            new_series,
            states,
            activity,
            moved,
            exemplar_rows,
            retired: state.retired.clone(),
            metrics: state.flushed.metrics.clone(),
            buckets,
        }))
    }

    fn freeze(&self, state: &mut State) -> Result<Frozen, StorageError> {
        let (series, histograms) = state
            .table
            .take_heads()
            .map_err(|(id, error)| StorageError::chunk(self.key.shard, id)(error))?;
        let frozen = Frozen {
            series,
            histograms,
            samples: state.head_samples,
            bytes: state.head_bytes,
        };
        state.head_samples = 0;
        state.head_bytes = 0;
        Ok(frozen)
    }

    fn ingest_sealed(&self, sealed: &mut Sealed) -> Result<(), StorageError> {
        let number = sealed.meta.state_block;
        let any_moved = !sealed.moved.ids.is_empty();
        if any_moved || !sealed.new_series.is_empty() || !sealed.retired.is_empty() {
            let metrics = Arc::make_mut(&mut sealed.metrics);
            for (id, tenant, labels) in &sealed.new_series {
                metrics.set(*id, metric_number(tenant, labels));
            }
            sealed
                .moved
                .series()
                .for_each(|series| metrics.set(series.id.into(), series.metric));
            sealed.retired.iter().for_each(|id| metrics.remove(u64::from(id)));
        }
        let mut written = self.write_blocks(sealed)?;
        if any_moved {
            let metrics = Arc::make_mut(&mut sealed.metrics);
            sealed.moved.ids.iter().for_each(|id| metrics.remove(id.into()));
        }
        let blocks = written.iter().map(|written| written.block);
        sealed.meta.blocks.extend(blocks);
        // Labels and states go into separate files, so that the files of all flushes have disjoint key ranges.
        let mut labels = SstFile::new(self.destination(), CF_SERIES, &format!("{number}-labels"));
        for (id, tenant, series) in &sealed.new_series {
            labels.put(
                &self.key.labels(sealed.meta.epoch, *id),
                &encode_labels_row(tenant, series),
            )?;
        }
        let mut states = SstFile::new(self.destination(), CF_SERIES, &format!("{number}-states"));
        for (at, row) in StateRows::new(&sealed.states).enumerate() {
            states.put(&self.key.state(sealed.meta.epoch, number, at as u64), &row)?;
        }
        let mut activity = SstFile::new(self.destination(), CF_SERIES, &format!("{number}-activity"));
        for (span, row) in sealed.activity.rows() {
            activity.put(&self.key.activity(sealed.meta.epoch, number, span), &row)?;
        }
        let mut exemplar_rows = SstFile::new(self.destination(), CF_SERIES, &format!("{number}-extras"));
        for (row, bytes) in (0..).zip(&sealed.exemplar_rows) {
            exemplar_rows.put(&self.key.exemplar_rows(sealed.meta.epoch, number, row), bytes)?;
        }
        let mut series = [activity, labels, states, exemplar_rows];
        if mutant!("meta_before_slab") {
            SstFile::ingest_all(&mut series)?;
            self.write_meta(&sealed.meta)?;
        }
        crash_point!("flush_before_ingest");
        for written in &mut written {
            written.ingest()?;
        }
        crash_point!("flush_between_ingests");
        SstFile::ingest_all(&mut series)
    }

    /// Makes a meta row durable at once.
    fn write_meta(&self, meta: &ShardMeta) -> Result<(), StorageError> {
        let handle = cf(&self.db, self.key.shard, CF_SHARD_META)?;
        self.db
            .put_cf_opt(&handle, self.key.prefix(), meta.encode(), &synced())
            .map_err(StorageError::rocks(self.key.shard, "writing the meta row"))
    }

    /// Writes the sealed samples as one block per bucket, without ingesting the blocks.
    fn write_blocks(&self, sealed: &Sealed) -> Result<Vec<WrittenBlock>, StorageError> {
        let Some(buckets) = sealed.buckets else {
            return Ok(Vec::new());
        };
        let mut writers: BTreeMap<i64, BlockWriter> = BTreeMap::new();
        let mut timestamps = Vec::new();
        let mut bits = Vec::new();
        let order = in_order(&sealed.frozen.series, &sealed.metrics);
        for (at, (metric, (id, chunks))) in order.iter().copied().enumerate() {
            prefetch_next(&order[at..]);
            timestamps.clear();
            bits.clear();
            let samples = chunks.iter().map(|chunk| chunk.samples as usize).sum();
            timestamps.reserve(samples);
            bits.reserve(samples);
            for chunk in chunks {
                chunk::decode(&chunk.bytes, |t, value| {
                    timestamps.push(t);
                    bits.push(value);
                    true
                })
                .map_err(StorageError::chunk(self.key.shard, *id))?;
            }
            let mut from = 0;
            while let Some(first) = timestamps.get(from) {
                let bucket = first.div_euclid(BUCKET_MS);
                let length = timestamps[from..].partition_point(|t| t.div_euclid(BUCKET_MS) == bucket);
                let writer = writers.entry(bucket).or_insert_with(|| {
                    BlockWriter::new(self.destination(), buckets.number(bucket), Level::Flush)
                });
                writer.series(
                    metric,
                    *id,
                    &timestamps[from..from + length],
                    &bits[from..from + length],
                )?;
                from += length;
            }
        }
        self.write_histograms(sealed, buckets, &mut writers)?;
        let finished = writers.into_values().map(BlockWriter::finish);
        finished.filter_map(Result::transpose).collect()
    }

    fn write_histograms(
        &self,
        sealed: &Sealed,
        buckets: Buckets,
        writers: &mut BTreeMap<i64, BlockWriter>,
    ) -> Result<(), StorageError> {
        for (metric, (id, chunks)) in in_order(&sealed.frozen.histograms, &sealed.metrics) {
            let samples =
                histogram_chunk::decode_all(chunks).map_err(StorageError::chunk(self.key.shard, *id))?;
            let (timestamps, histograms): (Vec<i64>, Vec<Arc<Histogram>>) = samples.into_iter().unzip();
            let mut from = 0;
            while let Some(first) = timestamps.get(from) {
                let bucket = first.div_euclid(BUCKET_MS);
                let to = from + timestamps[from..].partition_point(|t| t.div_euclid(BUCKET_MS) == bucket);
                writers
                    .entry(bucket)
                    .or_insert_with(|| {
                        BlockWriter::new(self.destination(), buckets.number(bucket), Level::Flush)
                    })
                    .histogram_series(metric, *id, &timestamps[from..to], &histograms[from..to])?;
                from = to;
            }
        }
        Ok(())
    }

    /// Shows a flush to readers and drops the sealed head. Call it after the flush's rows are durable.
    pub fn commit_flush(&self, mut pending: PendingFlush) -> Result<(), StorageError> {
        pending.resolved = true;
        let result = self
            .check_poison()
            .and_then(|()| self.check_own(&pending))
            .and_then(|()| {
                let (old, new) = {
                    let mut state = self.state.write();
                    let new = Arc::new(Flushed::of(
                        self.key,
                        pending.meta.clone(),
                        pending.metrics.clone(),
                        &state.flushed,
                    ));
                    if pending.frozen.is_some() {
                        self.forget_flushed(&mut state, &pending);
                    }
                    Arc::make_mut(&mut state.tombstones).prune(new.blocks());
                    (std::mem::replace(&mut state.flushed, new.clone()), new)
                };
                self.or_poison(self.retire(old, &new))?;
                self.or_poison(self.discard_overtaken(pending.meta.position.index))
            });
        self.open_gate();
        result
    }

    /// Removes the data that a flush has made durable from memory. At this point, `state.flushed` is still the previous
    /// durable state.
    fn forget_flushed(&self, state: &mut State, pending: &PendingFlush) {
        state.frozen = None;
        state.retired -= &pending.retired;
        state.forget(&pending.moved);
        if !pending.left_out.is_empty() {
            *Arc::make_mut(&mut state.deleted) -= &pending.left_out;
        }
        // Delete the label rows of the series that have left memory. Moved series that were registered since the
        // previous flush never got label rows, so leave them out.
        let first_new = state.flushed.meta.as_ref().map_or(1, |meta| meta.next_id);
        let mut with_rows = pending.moved.clone();
        with_rows.remove_range(first_new as u32..);
        self.forget_labels(pending.meta.epoch, &(with_rows | &pending.retired));
    }

    fn check_own(&self, pending: &PendingFlush) -> Result<(), StorageError> {
        if std::ptr::eq(pending.shard.as_ptr(), self) {
            return Ok(());
        }
        Err(StorageError::misuse(
            self.key.shard,
            "the flush belongs to another shard",
        ))
    }
}
