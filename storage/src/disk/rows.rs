//! Column families and row keys.
//!
//! Every key starts with the prefix `shard u32 | replica u64`, big endian, so that the rows of one replica are one
//! range. The keys are:
//!
//! * Row groups: `prefix | block u64 | 'S' or 'H' | metric u32 | series u64 | first timestamp`.
//! * Times rows: `prefix | block u64 | 'T' | row u64`.
//! * Label rows: `prefix | epoch u64 | 'L' | series u64`.
//! * State rows: `prefix | epoch u64 | 'T' | block u64 | row u64`.
//! * Activity rows: `prefix | epoch u64 | 'A' | block u64 | span`.
//! * Exemplar rows: `prefix | epoch u64 | 'X' | block u64 | row u64`.
//! * Rows of index blocks: `prefix | epoch u64 | 'I' | index block u64 | key within it`.
//! * Meta row: the prefix alone.
//! * Staging row: `prefix | 'S'`.
//!
//! The `epoch` is `ShardMeta::epoch`, which changes when a snapshot is installed. It is not the epoch of the ring.

use rocksdb::{
    BlockBasedOptions, Cache, ColumnFamilyDescriptor, DBCompressionType, DBWithThreadMode, MultiThreaded,
    Options, WriteOptions,
};

/// The database handle that all crates of a node share.
pub(crate) type Db = DBWithThreadMode<MultiThreaded>;

/// Row groups and timestamps of flushed blocks.
pub const CF_CHUNKS: &str = "chunks";
/// Labels of series, and the state and activity that recovery needs.
pub const CF_SERIES: &str = "series";
/// The meta row of each replica, which says what is durable, and its staging row while it receives a snapshot.
pub const CF_SHARD_META: &str = "shard_meta";

const BLOCK_BYTES: usize = 32 * 1024;
/// The length of the prefix of shard, replica and block number in the key of a row of samples.
pub(crate) const BLOCK_PREFIX_BYTES: usize = 20;

/// The column families of the store with their options, sharing a block cache if one is given.
pub(crate) fn column_families(cache: Option<&Cache>) -> Vec<ColumnFamilyDescriptor> {
    vec![
        ColumnFamilyDescriptor::new(CF_CHUNKS, table_options(cache)),
        ColumnFamilyDescriptor::new(CF_SERIES, table_options(cache)),
        ColumnFamilyDescriptor::new(CF_SHARD_META, Options::default()),
    ]
}

/// Returns the options of a column family that is filled by ingestion. Its SST files are written with the same options.
pub(crate) fn table_options(cache: Option<&Cache>) -> Options {
    let mut table = BlockBasedOptions::default();
    table.set_block_size(BLOCK_BYTES);
    table.set_format_version(6);
    if let Some(cache) = cache {
        table.set_block_cache(cache);
    }
    let mut options = Options::default();
    options.set_block_based_table_factory(&table);
    options.set_compression_type(DBCompressionType::Zstd);
    // A small buffer is enough, because only range deletions pass through the memtable.
    options.set_write_buffer_size(1 << 20);
    options
}

/// Returns the options for all writes. Every write is synced, even where the caller doesn't need durability. Because no
/// write begins before the previous one is synced, recovery can distinguish a torn tail of the database's log from
/// corruption.
pub(crate) fn synced() -> WriteOptions {
    let mut options = WriteOptions::default();
    options.set_sync(true);
    options
}

/// The prefix of all rows of one replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct ReplicaKey {
    pub(crate) shard: u32,
    pub(crate) replica: u64,
}

pub(crate) const KIND_ACTIVITY: u8 = b'A';
pub(crate) const KIND_EXEMPLARS: u8 = b'X';
pub(crate) const KIND_INDEX: u8 = b'I';
pub(crate) const KIND_LABELS: u8 = b'L';
pub(crate) const KIND_STATE: u8 = b'T';
const KIND_VALUES: u8 = b'S';
const KIND_HISTOGRAMS: u8 = b'H';
pub(crate) const KIND_TIMES: u8 = b'T';

/// What the columns of a row group hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum RowGroupKind {
    Values,
    Histograms,
}

impl RowGroupKind {
    /// All kinds, in the order of their rows.
    pub(crate) const ALL: [Self; 2] = [Self::Histograms, Self::Values];

    fn byte(self) -> u8 {
        match self {
            Self::Values => KIND_VALUES,
            Self::Histograms => KIND_HISTOGRAMS,
        }
    }

    /// The kind of row groups with this byte in their keys.
    pub(crate) fn of(byte: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.byte() == byte)
    }
}

impl ReplicaKey {
    pub(crate) fn prefix(self) -> Vec<u8> {
        let mut key = Vec::with_capacity(40);
        key.extend_from_slice(&self.shard.to_be_bytes());
        key.extend_from_slice(&self.replica.to_be_bytes());
        key
    }

    /// The key of the staging row.
    pub(crate) fn staging(self) -> Vec<u8> {
        [self.prefix(), vec![b'S']].concat()
    }

    /// The first key after all rows of the replica.
    pub(crate) fn end(self) -> Vec<u8> {
        successor(self.prefix())
    }

    pub(crate) fn block(self, block: u64) -> Vec<u8> {
        let mut key = self.prefix();
        key.extend_from_slice(&block.to_be_bytes());
        key
    }

    /// Returns the key prefix of a block's row groups of one kind.
    pub(crate) fn row_groups(self, block: u64, kind: RowGroupKind) -> Vec<u8> {
        let mut key = self.block(block);
        key.push(kind.byte());
        key
    }

    /// Returns the key of the row group that begins with the column `first`.
    pub(crate) fn row_group(self, block: u64, kind: RowGroupKind, first: RowGroupKey) -> Vec<u8> {
        let mut key = self.row_groups(block, kind);
        key.extend_from_slice(&first.metric.to_be_bytes());
        key.extend_from_slice(&first.series.to_be_bytes());
        key.extend_from_slice(&ordered(first.first_ms).to_be_bytes());
        key
    }

    /// The key of a row of timestamps.
    pub(crate) fn times(self, block: u64, row: u64) -> Vec<u8> {
        let mut key = self.block(block);
        key.push(KIND_TIMES);
        key.extend_from_slice(&row.to_be_bytes());
        key
    }

    /// Returns the key prefix of an epoch, which has the same form as that of a block.
    fn epoch(self, epoch: u64) -> Vec<u8> {
        self.block(epoch)
    }

    pub(crate) fn labels(self, epoch: u64, series: u64) -> Vec<u8> {
        let mut key = self.epoch(epoch);
        key.push(KIND_LABELS);
        key.extend_from_slice(&series.to_be_bytes());
        key
    }

    /// The prefix of the rows of an index block.
    pub(crate) fn index_block(self, epoch: u64, index_block: u64) -> Vec<u8> {
        let mut key = self.epoch(epoch);
        key.push(KIND_INDEX);
        key.extend_from_slice(&index_block.to_be_bytes());
        key
    }

    /// The key of a row of metadata and exemplars.
    pub(crate) fn exemplar_rows(self, epoch: u64, block: u64, row: u64) -> Vec<u8> {
        let mut key = self.epoch(epoch);
        key.push(KIND_EXEMPLARS);
        key.extend_from_slice(&block.to_be_bytes());
        key.extend_from_slice(&row.to_be_bytes());
        key
    }

    /// The key of the row that lists the series with samples in one span of activity.
    pub(crate) fn activity(self, epoch: u64, block: u64, span: i64) -> Vec<u8> {
        let mut key = self.epoch(epoch);
        key.push(KIND_ACTIVITY);
        key.extend_from_slice(&block.to_be_bytes());
        key.extend_from_slice(&ordered(span).to_be_bytes());
        key
    }

    pub(crate) fn state(self, epoch: u64, block: u64, row: u64) -> Vec<u8> {
        let mut key = self.epoch(epoch);
        key.push(KIND_STATE);
        key.extend_from_slice(&block.to_be_bytes());
        key.extend_from_slice(&row.to_be_bytes());
        key
    }
}

/// The sort key of a series on disk: its metric number, then its id. The metric number is a hash of the tenant and the
/// metric name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SeriesKey {
    pub(crate) metric: u32,
    pub(crate) series: u64,
}

/// The fields in a row group's key, which describe its first column.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RowGroupKey {
    pub(crate) metric: u32,
    pub(crate) series: u64,
    pub(crate) first_ms: i64,
}

/// Reads the key of a row group.
pub(crate) fn parse_row_group_key(key: &[u8]) -> Option<RowGroupKey> {
    let (kind, tail) = key.get(20..)?.split_first()?;
    RowGroupKind::of(*kind)?;
    let (metric, tail) = tail.split_first_chunk::<4>()?;
    let (series, tail) = tail.split_first_chunk::<8>()?;
    let first: &[u8; 8] = tail.try_into().ok()?;
    Some(RowGroupKey {
        metric: u32::from_be_bytes(*metric),
        series: u64::from_be_bytes(*series),
        first_ms: (u64::from_be_bytes(*first) ^ (1 << 63)) as i64,
    })
}

/// The block of a row of samples.
pub(crate) fn block_of(key: &[u8]) -> Option<u64> {
    key.get(12..)?
        .first_chunk::<8>()
        .map(|number| u64::from_be_bytes(*number))
}

/// The last eight bytes of a key as a number.
pub(crate) fn trailing_u64(key: &[u8]) -> Option<u64> {
    key.last_chunk::<8>().map(|tail| u64::from_be_bytes(*tail))
}

/// Decodes the number of the span from the last eight bytes of an activity row's key.
pub(crate) fn trailing_span(key: &[u8]) -> Option<i64> {
    trailing_u64(key).map(|span| (span ^ (1 << 63)) as i64)
}

/// Maps `i64` to `u64` keeping the order.
pub(crate) fn ordered(value: i64) -> u64 {
    value as u64 ^ (1 << 63)
}

/// The first key after every key that starts with `prefix`.
pub(crate) fn successor(mut prefix: Vec<u8>) -> Vec<u8> {
    while let Some(last) = prefix.pop() {
        if last < u8::MAX {
            prefix.push(last + 1);
            return prefix;
        }
    }
    // Our keys never get here, because they begin with a shard number, which never has all bits set.
    vec![u8::MAX; 48]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_sort_by_series_and_time() {
        let key = ReplicaKey {
            shard: 3,
            replica: 0x0102,
        };
        let row_group_of = |kind, block, metric, series, first_ms| {
            let first = RowGroupKey {
                metric,
                series,
                first_ms,
            };
            key.row_group(block, kind, first)
        };
        let row_group =
            |block, metric, series, first| row_group_of(RowGroupKind::Values, block, metric, series, first);
        let histograms = |block, metric| row_group_of(RowGroupKind::Histograms, block, metric, 8, -9);
        assert!(key.block(1) < histograms(1, 0));
        assert!(histograms(1, u32::MAX) < row_group(1, 0, 0, i64::MIN));
        assert!(row_group(1, 5, 2, -5) < row_group(1, 5, 2, 5));
        assert!(row_group(1, 5, 2, i64::MAX) < row_group(1, 5, 3, i64::MIN));
        assert!(row_group(1, 5, u64::MAX, 0) < row_group(1, 6, 0, 0));
        assert!(row_group(1, u32::MAX, u64::MAX, i64::MAX) < key.times(1, 0));
        assert!(key.times(1, u64::MAX) < row_group(2, 0, 0, i64::MIN));
        assert!(row_group(9, 9, 9, 9) < key.end());
        let parsed = RowGroupKey {
            metric: 7,
            series: 8,
            first_ms: -9,
        };
        assert_eq!(parse_row_group_key(&row_group(1, 7, 8, -9)), Some(parsed));
        assert_eq!(parse_row_group_key(&histograms(1, 7)), Some(parsed));
        assert_eq!(block_of(&row_group(77, 7, 8, -9)), Some(77));
        assert_eq!(block_of(&key.prefix()), None);
        assert_eq!(parse_row_group_key(&key.times(1, 7)), None);
        assert_eq!(parse_row_group_key(&key.prefix()), None);
        assert_eq!(trailing_u64(&key.labels(1, 77)), Some(77));
        assert_eq!(trailing_span(&key.activity(1, 2, -77)), Some(-77));
        assert!(key.activity(1, 2, -1) < key.activity(1, 2, 0));
        assert!(key.state(1, u64::MAX, u64::MAX) < key.exemplar_rows(1, 0, 0));
        assert!(key.activity(1, u64::MAX, i64::MAX) < key.index_block(1, 0));
        assert!(key.index_block(1, u64::MAX) < key.labels(1, 0));
        assert_eq!(successor(vec![1, 0xff]), vec![2]);
    }
}
