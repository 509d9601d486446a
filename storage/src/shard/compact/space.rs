//! Frees the disk space of deleted rows.
//!
//! Most rows are removed as whole files. The labels of retired series share their files with other rows, and so does
//! whatever RocksDB has compacted together. On its own, RocksDB would compact those files only after many more writes.

use std::sync::Arc;

use quorate_sorting::Order as _;

use crate::disk::flushed::{RowRange, cf};
use crate::disk::rows::{CF_CHUNKS, CF_SERIES};
use crate::error::StorageError;
use crate::shard::Shard;

impl Shard {
    /// Makes RocksDB compact the labels, and the files with rows that no meta row lists. Blocks until that is done.
    ///
    /// Call [`Self::begin_flush`] first, because it deletes the rows that readers no longer need.
    pub fn compact_deleted_rows(&self) -> Result<(), StorageError> {
        self.check_poison()?;
        for family in [CF_CHUNKS, CF_SERIES] {
            let handle = cf(&self.db, self.key.shard, family)?;
            for (from, to) in self.gaps(family) {
                let range = rocksdb::Range::new(&from, &to);
                if self.db.get_approximate_sizes_cf(&handle, &[range]) != [0] {
                    self.db.compact_range_cf(&handle, Some(from), Some(to));
                }
            }
        }
        Ok(())
    }

    /// Returns the replica's key ranges in a column family that lie between the ranges that its meta row lists. The
    /// range of the label rows is included, because it may hold deleted rows.
    fn gaps(&self, family: &str) -> Vec<(Vec<u8>, Vec<u8>)> {
        let flushed = self.state.read().flushed.clone();
        let is_kept = |range: &&Arc<RowRange>| range.cf == family && Some(*range) != flushed.labels.as_ref();
        let mut kept: Vec<_> = flushed.ranges().filter(is_kept).collect();
        kept.order_by_key(|range| &range.from);
        let starts = std::iter::once(self.key.prefix()).chain(kept.iter().map(|range| range.to.clone()));
        let ends = kept
            .iter()
            .map(|range| range.from.clone())
            .chain([self.key.end()]);
        starts.zip(ends).filter(|(from, to)| from < to).collect()
    }
}
