//! The description of a block, as the meta row lists it.

/// The length of a bucket, which is one day. No block crosses a multiple of this time, so that retention drops whole
/// blocks.
pub(crate) const BUCKET_MS: i64 = 24 * 3600 * 1000;

/// The compaction level of a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Level {
    /// The block was written by one flush.
    Flush,
    /// The block was merged from a few flushes.
    Hours,
    /// The block was merged from all blocks of its bucket, or from many blocks that were merged before.
    Bucket,
}

impl Level {
    pub(super) const ALL: [Self; 3] = [Self::Flush, Self::Hours, Self::Bucket];
}

/// One immutable set of rows, whose samples lie in one bucket (see `BUCKET_MS`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Block {
    pub(crate) number: u64,
    pub(crate) level: Level,
    /// Earliest and latest sample.
    pub(crate) min_ms: i64,
    pub(crate) max_ms: i64,
    /// The number of row groups.
    pub(crate) row_groups: u64,
    /// The number of row groups of native histograms.
    pub(crate) histogram_row_groups: u64,
    /// The number of rows of timestamps.
    pub(crate) time_rows: u64,
    pub(crate) columns: u64,
    /// The number of samples, floats and histograms together.
    pub(crate) samples: u64,
    /// The number of samples that are native histograms.
    pub(crate) histograms: u64,
    /// The size of the columns and the rows of timestamps, before RocksDB's compression.
    pub(crate) bytes: u64,
}

impl Block {
    /// A block without rows.
    pub(crate) fn empty(number: u64, level: Level) -> Self {
        Self {
            number,
            level,
            min_ms: i64::MAX,
            max_ms: i64::MIN,
            row_groups: 0,
            histogram_row_groups: 0,
            time_rows: 0,
            columns: 0,
            samples: 0,
            histograms: 0,
            bytes: 0,
        }
    }
}
