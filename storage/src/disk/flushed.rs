//! The readers' view of the data in RocksDB, which consists of immutable blocks.

use std::sync::Arc;

use hashbrown::HashSet;

use crate::disk::block::Block;
use crate::disk::meta_row::ShardMeta;
use crate::disk::rows::{self, CF_CHUNKS, Db, ReplicaKey, RowGroupKind, SeriesKey};
use crate::error::StorageError;
use crate::index::metrics::Metrics;

/// A range of rows. After the meta row has stopped listing the range, the rows are deleted as soon as their last reader
/// is done.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) struct RowRange {
    pub(crate) cf: &'static str,
    pub(crate) from: Vec<u8>,
    pub(crate) to: Vec<u8>,
}

/// The durable state as readers see it. Its rows are not deleted while a reader holds it.
#[derive(Clone, Debug)]
pub(crate) struct Flushed {
    pub(crate) meta: Option<ShardMeta>,
    /// The rows of each block, in the order of `meta.blocks`.
    pub(crate) chunks: Vec<Arc<RowRange>>,
    /// The index blocks, ascending.
    pub(crate) index: Vec<Arc<RowRange>>,
    pub(crate) labels: Option<Arc<RowRange>>,
    pub(crate) state: Option<Arc<RowRange>>,
    pub(crate) activity: Option<Arc<RowRange>>,
    pub(crate) exemplar_rows: Option<Arc<RowRange>>,
    /// The metric number (see `SeriesKey`) of each registered series that has been flushed.
    pub(crate) metrics: Arc<Metrics>,
}

impl Flushed {
    pub(crate) fn nothing() -> Self {
        Self {
            meta: None,
            chunks: Vec::new(),
            index: Vec::new(),
            labels: None,
            state: None,
            activity: None,
            exemplar_rows: None,
            metrics: Arc::default(),
        }
    }

    /// Creates the view for a meta row. Ranges that are also in `previous` are shared with it.
    pub(crate) fn of(key: ReplicaKey, meta: ShardMeta, metrics: Arc<Metrics>, previous: &Self) -> Self {
        let old: HashSet<Arc<RowRange>> = previous.ranges().cloned().collect();
        let share = |range: RowRange| old.get(&range).cloned().unwrap_or_else(|| Arc::new(range));
        let index = meta.ended.index_blocks.numbers().into_iter();
        let index = index
            .map(|index_block| share(index_range(key, meta.epoch, index_block)))
            .collect();
        let chunks = meta
            .blocks
            .iter()
            .map(|g| share(chunk_range(key, g.number)))
            .collect();
        let labels = Some(share(label_range(key, meta.epoch)));
        let state = Some(share(state_range(key, meta.epoch, meta.state_block)));
        let activity = Some(share(activity_range(key, meta.epoch, meta.state_block)));
        let exemplar_rows = Some(share(exemplar_range(key, meta.epoch, meta.state_block)));
        Self {
            meta: Some(meta),
            chunks,
            index,
            labels,
            state,
            activity,
            exemplar_rows,
            metrics,
        }
    }

    /// Returns the sort key of a series. Returns `None` if the series was never flushed, or is not in memory.
    pub(crate) fn series_key(&self, series: u64) -> Option<SeriesKey> {
        let metric = self.metrics.get(series)?;
        Some(SeriesKey { metric, series })
    }

    /// All ranges of rows.
    pub(crate) fn ranges(&self) -> impl Iterator<Item = &Arc<RowRange>> {
        let series = self.activity.iter().chain(&self.labels).chain(&self.state);
        self.chunks
            .iter()
            .chain(&self.index)
            .chain(series)
            .chain(&self.exemplar_rows)
    }

    pub(crate) fn blocks(&self) -> &[Block] {
        self.meta.as_ref().map_or(&[], |meta| &meta.blocks)
    }
}

pub(crate) fn chunk_range(key: ReplicaKey, block: u64) -> RowRange {
    let from = key.block(block);
    RowRange {
        cf: CF_CHUNKS,
        to: rows::successor(from.clone()),
        from,
    }
}

/// Returns the range of a block's row groups of one kind.
pub(crate) fn row_group_range(key: ReplicaKey, block: u64, kind: RowGroupKind) -> RowRange {
    let from = key.row_groups(block, kind);
    RowRange {
        cf: CF_CHUNKS,
        to: rows::successor(from.clone()),
        from,
    }
}

pub(crate) fn index_range(key: ReplicaKey, epoch: u64, index_block: u64) -> RowRange {
    let from = key.index_block(epoch, index_block);
    RowRange {
        cf: rows::CF_SERIES,
        to: rows::successor(from.clone()),
        from,
    }
}

pub(crate) fn label_range(key: ReplicaKey, epoch: u64) -> RowRange {
    RowRange {
        cf: rows::CF_SERIES,
        from: key.labels(epoch, 0),
        to: key.labels(epoch, u64::MAX),
    }
}

pub(crate) fn state_range(key: ReplicaKey, epoch: u64, block: u64) -> RowRange {
    RowRange {
        cf: rows::CF_SERIES,
        from: key.state(epoch, block, 0),
        to: key.state(epoch, block, u64::MAX),
    }
}

/// Returns the range of the rows that hold metadata and exemplars.
pub(crate) fn exemplar_range(key: ReplicaKey, epoch: u64, block: u64) -> RowRange {
    RowRange {
        cf: rows::CF_SERIES,
        from: key.exemplar_rows(epoch, block, 0),
        to: key.exemplar_rows(epoch, block, u64::MAX),
    }
}

pub(crate) fn activity_range(key: ReplicaKey, epoch: u64, block: u64) -> RowRange {
    RowRange {
        cf: rows::CF_SERIES,
        from: key.activity(epoch, block, i64::MIN),
        to: key.activity(epoch, block, i64::MAX),
    }
}

pub(crate) fn cf<'db>(
    db: &'db Db,
    shard: u32,
    name: &'static str,
) -> Result<Arc<rocksdb::BoundColumnFamily<'db>>, StorageError> {
    db.cf_handle(name).ok_or_else(|| {
        StorageError::misuse(
            shard,
            format!("column family {name} is missing; open the database with column_families()"),
        )
    })
}
