//! The part of a flush that moves ended series to index blocks, and rewrites existing index blocks. In this file,
//! *block* means an index block.
//!
//! A new block is merged with those of the tenant's existing blocks that have at most twice as many series, as long as
//! the result fits into one block. So there are few small blocks, and a series is rewritten only a few times. Blocks
//! with deleted series are rewritten without them. A block whose series have all expired is dropped.

use std::collections::BTreeMap;

use quorate_fault::mutant;
use quorate_series::Labels;
use quorate_sorting::Order as _;
use roaring::RoaringBitmap;

use crate::disk::index::{DiskIndex, EndedSeries, IndexBlock, IndexBlocks, Selection, write_block};
use crate::disk::meta_row::ShardMeta;
use crate::disk::row_group::metric_number;
use crate::disk::rows::CF_SERIES;
use crate::disk::sst::SstFile;
use crate::error::StorageError;
use crate::shard::{Shard, State};

/// The limits on the series and on the bytes of labels in one block. They are needed because a block is built in
/// memory.
const BLOCK_SERIES_MAX: u64 = 1 << 17;
const BLOCK_LABEL_BYTES_MAX: u64 = 32 << 20;
/// The approximate limit on the work of one flush, in full index blocks. It applies separately to the series that are
/// moved out of memory and to the blocks that are rewritten. Any further work waits for the next flush.
const BLOCKS_PER_FLUSH: u64 = 2;
/// The number of ended series in memory that justifies an early flush.
const ENDED_MAX: u64 = 1 << 16;
/// The maximum number of files that are ingested in one step.
const FILES_MAX: usize = 16;

/// The series that are collected for the next block.
#[derive(Default)]
struct Batch {
    series: Vec<(EndedSeries, Labels)>,
    label_bytes: u64,
}

impl Batch {
    fn push(&mut self, series: EndedSeries, labels: Labels) {
        self.label_bytes += labels.as_bytes().len() as u64;
        self.series.push((series, labels));
    }

    fn is_full(&self) -> bool {
        self.series.len() as u64 >= BLOCK_SERIES_MAX || self.label_bytes >= BLOCK_LABEL_BYTES_MAX
    }

    fn takes_in(&self, block: &IndexBlock) -> bool {
        let own = self.series.len() as u64;
        let other = u64::from(block.series);
        other <= 2 * own
            && own + other <= BLOCK_SERIES_MAX
            && self.label_bytes + block.label_bytes <= BLOCK_LABEL_BYTES_MAX
    }
}

/// The ended series that a flush takes out of memory.
#[derive(Default)]
pub(super) struct Moved {
    pub(super) ids: RoaringBitmap,
    by_tenant: BTreeMap<String, Vec<(EndedSeries, Labels)>>,
}

impl Moved {
    pub(super) fn of(state: &State) -> Self {
        let mut moved = Self::default();
        let mut bytes = 0;
        let table = &state.table;
        // Series with exemplars stay in memory, because exemplars refer to them by id. This is rare, because a series
        // with exemplars is ended only when the log's time is set back.
        let movable = table.ended() - state.exemplars.series();
        for id in movable
            .iter()
            .take((BLOCKS_PER_FLUSH * BLOCK_SERIES_MAX) as usize)
        {
            let Some((tenant, labels)) = table.tenant_of(id.into()).zip(table.labels(id.into())) else {
                continue;
            };
            let tenant = table.tenant_name(tenant);
            bytes += labels.as_bytes().len() as u64;
            let series =
                EndedSeries::in_memory(table, id, metric_number(tenant, &labels), &state.with_histograms);
            match moved.by_tenant.get_mut(tenant) {
                Some(known) => known.push((series, labels)),
                None => _ = moved.by_tenant.insert(tenant.to_owned(), vec![(series, labels)]),
            }
            moved.ids.insert(id);
            if bytes >= BLOCKS_PER_FLUSH * BLOCK_LABEL_BYTES_MAX {
                break;
            }
        }
        moved
    }

    pub(super) fn series(&self) -> impl Iterator<Item = &EndedSeries> {
        self.by_tenant.values().flatten().map(|(series, _)| series)
    }
}

impl Shard {
    /// Whether labels of deleted series wait for a flush to remove them from the disk. If so, [`Self::begin_flush`]
    /// begins one even if nothing new was applied.
    pub fn index_rewrite_due(&self) -> bool {
        !self.state.read().deleted.is_empty()
    }

    /// Whether the ended series in memory call for an early flush.
    pub fn has_many_ended(&self) -> bool {
        self.state.read().table.ended().len() >= ENDED_MAX
    }

    /// Ingests the index blocks of a flush. Updates the list of index blocks and the set of deleted series in `meta`.
    pub(super) fn write_index(&self, meta: &mut ShardMeta, mut moved: Moved) -> Result<(), StorageError> {
        if mutant!("ended_series_not_flushed") {
            moved.by_tenant.clear();
        }
        for tenant in meta.ended.index_blocks.by_tenant.keys() {
            moved.by_tenant.entry(tenant.clone()).or_default();
        }
        let mut flush = IndexFlush {
            shard: self,
            meta,
            index_blocks: IndexBlocks {
                next_number: meta.ended.index_blocks.next_number,
                by_tenant: BTreeMap::new(),
            },
            deleted: RoaringBitmap::new(),
            rewritten: 0,
            batch: Batch::default(),
            files: Vec::new(),
        };
        for (tenant, series) in moved.by_tenant {
            flush.tenant(&tenant, series)?;
        }
        SstFile::ingest_all(&mut flush.files)?;
        let index_blocks = flush.index_blocks;
        meta.ended.deleted = flush.deleted;
        meta.ended.index_blocks = index_blocks;
        Ok(())
    }
}

struct IndexFlush<'a> {
    shard: &'a Shard,
    /// The new meta row, which still lists the old blocks.
    meta: &'a ShardMeta,
    index_blocks: IndexBlocks,
    /// The deleted series in the blocks that are not rewritten.
    deleted: RoaringBitmap,
    /// The number of series in the blocks that were rewritten because they had deleted series.
    rewritten: u64,
    batch: Batch,
    files: Vec<SstFile>,
}

impl<'a> IndexFlush<'a> {
    fn index(&self) -> DiskIndex<'a> {
        DiskIndex::new(&self.shard.db, self.shard.key, Some(self.meta)).uncached()
    }

    fn tenant(&mut self, tenant: &str, mut moved: Vec<(EndedSeries, Labels)>) -> Result<(), StorageError> {
        let deleted = &self.meta.ended.deleted;
        let kept_ms = (
            self.meta.retentions.watermark_ms(tenant, &self.meta.clock),
            i64::MAX,
        );
        let mut clean = Vec::new();
        for reader in self.index().index_blocks(tenant, kept_ms) {
            let gone = if reader.block.may_hold(deleted) {
                reader.ids()? & deleted
            } else {
                RoaringBitmap::new()
            };
            if gone.is_empty() {
                clean.push(reader.block);
            } else if gone.len() == u64::from(reader.block.series) {
                continue;
            } else if self.rewritten < BLOCKS_PER_FLUSH * BLOCK_SERIES_MAX {
                self.rewritten += u64::from(reader.block.series);
                self.take_in(tenant, reader.block, kept_ms)?;
            } else {
                self.deleted |= gone;
                self.list(tenant, reader.block);
            }
        }
        // Sort by time, so that each block covers a short time range.
        moved.order_by_key(|(series, _)| series.newest_ms);
        for (series, labels) in moved {
            self.push(tenant, series, labels)?;
        }
        clean.order_by_key(|block| block.series);
        for block in clean {
            if self.batch.takes_in(&block) {
                self.take_in(tenant, block, kept_ms)?;
            } else {
                self.list(tenant, block);
            }
        }
        self.write(tenant)
    }

    fn take_in(&mut self, tenant: &str, block: IndexBlock, kept_ms: (i64, i64)) -> Result<(), StorageError> {
        let selection = Selection::within(kept_ms, &self.meta.ended.deleted);
        let reader = self.index().reader(block);
        reader.each(selection, |mut found| {
            self.push(tenant, found.series, found.labels()?)
        })
    }

    fn push(&mut self, tenant: &str, series: EndedSeries, labels: Labels) -> Result<(), StorageError> {
        self.batch.push(series, labels);
        if self.batch.is_full() {
            self.write(tenant)?;
        }
        Ok(())
    }

    /// Writes the batch as a block. The block gets a file of its own, so that it can be deleted whole.
    fn write(&mut self, tenant: &str) -> Result<(), StorageError> {
        let series = std::mem::take(&mut self.batch).series;
        if series.is_empty() {
            return Ok(());
        }
        let number = self.index_blocks.next_number;
        self.index_blocks.next_number += 1;
        let mut file = SstFile::new(self.shard.destination(), CF_SERIES, &format!("{number}-index"));
        let prefix = self.shard.key.index_block(self.meta.epoch, number);
        let block = write_block(number, series, &mut |key, row| {
            file.put(&[&prefix, key].concat(), row)
        })?;
        self.list(tenant, block);
        self.files.push(file);
        if self.files.len() == FILES_MAX {
            SstFile::ingest_all(&mut std::mem::take(&mut self.files))?;
        }
        Ok(())
    }

    fn list(&mut self, tenant: &str, block: IndexBlock) {
        self.index_blocks
            .by_tenant
            .entry(tenant.to_owned())
            .or_default()
            .push(block);
    }
}
