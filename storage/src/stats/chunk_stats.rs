//! Statistics of flushed chunks: their sizes, and how well each codec compresses its samples.

use std::collections::BTreeMap;

use quorate_sorting::Order as _;

use crate::codec::values;
use crate::disk::block::Block;
use crate::disk::flushed::{chunk_range, row_group_range};
use crate::disk::recover::scan;
use crate::disk::row_group::{ROW_COLUMNS, RowGroup, TimesRow};
use crate::disk::rows::{KIND_TIMES, RowGroupKind};
use crate::error::StorageError;
use crate::shard::Shard;

/// A distribution of numbers: how often each occurred.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sizes(BTreeMap<u64, u64>);

impl Sizes {
    fn add(&mut self, size: u64) {
        *self.0.entry(size).or_default() += 1;
    }

    /// Returns how many numbers were added.
    pub fn count(&self) -> u64 {
        self.0.values().sum()
    }

    /// Returns the nearest-rank percentile of the numbers, or 0 if there are none. `percent` is from 0 to 100.
    pub fn percentile(&self, percent: u64) -> u64 {
        let wanted = self.count() * percent;
        let mut met = 0;
        let reached = self.0.iter().find(|(_, count)| {
            met += *count * 100;
            met >= wanted
        });
        reached.map_or(0, |(size, _)| *size)
    }
}

/// The statistics of the columns that use one codec.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CodecStats {
    /// The number of columns.
    pub chunks: u64,
    /// The number of samples in those columns.
    pub samples: u64,
    /// The size of the columns before RocksDB's compression.
    pub bytes: u64,
}

impl CodecStats {
    fn add(&mut self, samples: usize, bytes: usize) {
        self.chunks += 1;
        self.samples += samples as u64;
        self.bytes += bytes as u64;
    }
}

/// Statistics of the flushed chunks of all tenants, summed over shards. Here a *chunk* is a column of a row group.
#[derive(Clone, Debug, Default)]
pub struct ChunkStats {
    /// The distribution of the number of samples per chunk.
    pub samples: Sizes,
    /// The distribution of the size of a chunk in bytes, without its timestamps.
    pub bytes: Sizes,
    by_codec: BTreeMap<u8, CodecStats>,
    histograms: CodecStats,
    timestamps: CodecStats,
}

impl ChunkStats {
    /// Adds the chunks of a shard's newest block, and then those of older blocks as long as the total size stays within
    /// `bytes_max`.
    pub fn add(&mut self, shard: &Shard, bytes_max: u64) -> Result<(), StorageError> {
        // Holding `flushed` keeps the rows from being deleted while they are read.
        let flushed = shard.state.read().flushed.clone();
        let mut newest_first: Vec<&Block> = flushed.blocks().iter().collect();
        newest_first.order_by_key(|block| std::cmp::Reverse((block.max_ms, block.number)));
        let mut bytes = 0;
        for (at, block) in newest_first.into_iter().enumerate() {
            bytes += block.bytes;
            if at > 0 && bytes > bytes_max {
                break;
            }
            let lengths = self.add_timestamps(shard, block)?;
            for kind in RowGroupKind::ALL {
                self.add_row_groups(shard, block, kind, &lengths)?;
            }
        }
        Ok(())
    }

    /// Adds a block's rows of timestamps to the statistics. Returns the number of timestamps in each column, indexed by
    /// the column's address.
    fn add_timestamps(&mut self, shard: &Shard, block: &Block) -> Result<Vec<usize>, StorageError> {
        let mut range = chunk_range(shard.key, block.number);
        range.from.push(KIND_TIMES);
        let mut lengths = Vec::new();
        let corrupt = |detail| StorageError::corrupt(shard.key.shard, "a row of timestamps", detail);
        scan(&shard.db, shard.key.shard, &range, |_, value| {
            let row = TimesRow::parse(value.to_vec()).map_err(corrupt)?;
            lengths.resize(lengths.len().next_multiple_of(ROW_COLUMNS as usize), 0);
            for index in 0..row.len() {
                let samples = row.column_len(index).map_err(corrupt)?;
                self.timestamps.samples += samples as u64;
                lengths.push(samples);
            }
            self.timestamps.chunks += row.len();
            self.timestamps.bytes += value.len() as u64;
            Ok(())
        })?;
        Ok(lengths)
    }

    fn add_row_groups(
        &mut self,
        shard: &Shard,
        block: &Block,
        kind: RowGroupKind,
        lengths: &[usize],
    ) -> Result<(), StorageError> {
        let range = row_group_range(shard.key, block.number, kind);
        let corrupt = |detail| StorageError::corrupt(shard.key.shard, "a row group", detail);
        scan(&shard.db, shard.key.shard, &range, |_, value| {
            let row_group = RowGroup::parse(value.to_vec()).map_err(corrupt)?;
            for column in row_group.columns() {
                let samples = *lengths
                    .get(column.times as usize)
                    .ok_or_else(|| corrupt("it names timestamps that are missing"))?;
                let data = row_group.data(column);
                let codec = match kind {
                    RowGroupKind::Values => {
                        let codec =
                            values::codec_of(data).ok_or_else(|| corrupt("a column of it is empty"))?;
                        self.by_codec.entry(codec).or_default()
                    }
                    RowGroupKind::Histograms => &mut self.histograms,
                };
                codec.add(samples, data.len());
                self.samples.add(samples as u64);
                self.bytes.add(data.len() as u64);
            }
            Ok(())
        })
    }

    /// Returns the statistics of each codec, and of the timestamps that chunks share, with the most bytes first.
    pub fn by_codec(&self) -> Vec<(String, CodecStats)> {
        let values = self.by_codec.iter();
        let mut all: Vec<(String, CodecStats)> = values
            .map(|(codec, stats)| (values::describe_codec(*codec), *stats))
            .chain([
                ("native histograms".to_owned(), self.histograms),
                ("timestamps".to_owned(), self.timestamps),
            ])
            .filter(|(_, stats)| stats.chunks > 0)
            .collect();
        all.order_by_key(|(_, stats)| std::cmp::Reverse(stats.bytes));
        all
    }
}
