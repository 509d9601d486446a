//! Looking at a database without opening its shards: nothing is repaired, deleted or replayed.

mod block;
mod dump;
mod entry;
mod report;
mod verify;

use std::ops::ControlFlow;

use roaring::RoaringBitmap;

use crate::disk::flushed::RowRange;
use crate::disk::flushed::cf;
use crate::disk::meta_row::ShardMeta;
use crate::disk::recover::scan_while;
use crate::disk::rows::{CF_CHUNKS, CF_SERIES, CF_SHARD_META, Db, ReplicaKey};
use crate::error::StorageError;

pub use dump::{DumpedSeries, dump};
pub use entry::{EntrySummary, describe_entry};
pub use report::ReplicaReport;
pub use verify::verify;

/// A replica that has rows, and what its meta row says.
#[derive(Clone, Debug)]
pub struct StoredReplica {
    /// The shard.
    pub shard: u32,
    /// The replica.
    pub replica: u64,
    pub(crate) meta: Option<ShardMeta>,
}

/// What is known of a block from the meta row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredBlock {
    /// The number of the block.
    pub number: u64,
    /// The compaction level: 0 for a flush, 1 for merged flushes, and 2 for a block that was merged from its whole
    /// bucket, or from many blocks that were merged before.
    pub level: u8,
    /// Earliest sample, Unix milliseconds.
    pub min_ms: i64,
    /// Latest sample.
    pub max_ms: i64,
    /// Value columns.
    pub columns: u64,
    /// Samples, deleted ones included.
    pub samples: u64,
    /// Bytes before RocksDB compresses them.
    pub bytes: u64,
}

impl StoredReplica {
    pub(crate) fn key(&self) -> ReplicaKey {
        ReplicaKey {
            shard: self.shard,
            replica: self.replica,
        }
    }

    /// Term and index of the last entry contained; `None` if nothing was ever flushed.
    pub fn position(&self) -> Option<(u64, u64)> {
        let meta = self.meta.as_ref()?;
        Some((meta.position.term, meta.position.index))
    }

    /// Registered series, those in index blocks included.
    pub fn series(&self) -> u64 {
        self.meta
            .as_ref()
            .map_or(0, |meta| meta.series + meta.ended.index_blocks.series())
    }

    /// Returns the time before which samples are gone, in Unix milliseconds.
    pub fn watermark_ms(&self) -> Option<i64> {
        self.meta.as_ref().map(|meta| meta.clock.watermark_ms)
    }

    /// Returns the number of days that are in the archive. Their samples are neither dumped nor verified.
    pub fn archived_days(&self) -> usize {
        self.meta.as_ref().map_or(0, |meta| meta.archived.days.len())
    }

    /// Deletions that hide samples.
    pub fn tombstones(&self) -> usize {
        self.meta.as_ref().map_or(0, |meta| meta.tombstones.len())
    }

    /// Live blocks.
    pub fn generations(&self) -> Vec<StoredBlock> {
        let blocks = self.meta.iter().flat_map(|meta| &meta.blocks);
        let stored = blocks.map(|g| StoredBlock {
            number: g.number,
            level: g.level as u8,
            min_ms: g.min_ms,
            max_ms: g.max_ms,
            columns: g.columns,
            samples: g.samples,
            bytes: g.bytes,
        });
        stored.collect()
    }
}

/// Every replica that has at least one row, in order of shard and replica.
pub fn replicas(db: &Db) -> Result<Vec<StoredReplica>, StorageError> {
    let found = replica_keys(db)?;
    found.into_iter().map(|key| stored(db, key)).collect()
}

/// Like `replicas`, but returns only the keys and doesn't read the meta rows.
pub(crate) fn replica_keys(db: &Db) -> Result<Vec<ReplicaKey>, StorageError> {
    let mut found = Vec::new();
    for family in [CF_SHARD_META, CF_CHUNKS, CF_SERIES] {
        let handle = cf(db, 0, family)?;
        let mut rows = db.raw_iterator_cf(&handle);
        rows.seek_to_first();
        let replica_of = |key: &[u8]| {
            let malformed = || StorageError::corrupt(0, format!("a row of {family}"), "its key is malformed");
            let (shard, rest) = key.split_first_chunk::<4>().ok_or_else(malformed)?;
            let replica = rest.first_chunk::<8>().ok_or_else(malformed)?;
            Ok::<_, StorageError>(ReplicaKey {
                shard: u32::from_be_bytes(*shard),
                replica: u64::from_be_bytes(*replica),
            })
        };
        while let Some(key) = rows.key() {
            let key = replica_of(key)?;
            found.push(key);
            rows.seek(key.end());
        }
        let failed = || StorageError::rocks(0, "listing replicas");
        match rows.status().map_err(failed()) {
            // A damaged replica has to be listed, or it couldn't be erased. The iterator can't get past the damage, so
            // find the remaining replicas by the first key of each file.
            Err(error) if error.is_damage() && family != CF_SHARD_META => {
                let files = db.live_files().map_err(failed())?.into_iter();
                let files = files.filter(|file| file.column_family_name == family);
                for first in files.filter_map(|file| file.start_key) {
                    found.push(replica_of(&first)?);
                }
            }
            status => status?,
        }
    }
    found.sort_unstable();
    found.dedup();
    Ok(found)
}

fn stored(db: &Db, key: ReplicaKey) -> Result<StoredReplica, StorageError> {
    let handle = cf(db, key.shard, CF_SHARD_META)?;
    let row = db
        .get_cf(&handle, key.prefix())
        .map_err(StorageError::rocks(key.shard, "reading the meta row"))?;
    let meta = row.map(|row| ShardMeta::decode(&row)).transpose();
    Ok(StoredReplica {
        shard: key.shard,
        replica: key.replica,
        meta: meta.map_err(|detail| StorageError::corrupt(key.shard, "the meta row", detail))?,
    })
}

/// Calls `visit` with the id, tenant and labels of each series in `live`, in order of ids, until `visit` breaks.
fn labels_rows(
    db: &Db,
    replica: &StoredReplica,
    live: &RoaringBitmap,
    mut visit: impl FnMut(u64, &str, quorate_series::Labels) -> Result<ControlFlow<()>, StorageError>,
) -> Result<(), StorageError> {
    let Some(meta) = &replica.meta else { return Ok(()) };
    let key = replica.key();
    let range = RowRange {
        cf: CF_SERIES,
        from: key.labels(meta.epoch, 0),
        to: key.labels(meta.epoch, meta.next_id),
    };
    scan_while(db, key.shard, &range, |row_key, value| {
        let id = crate::disk::rows::trailing_u64(row_key).unwrap_or(0);
        if !u32::try_from(id).is_ok_and(|id| live.contains(id)) {
            return Ok(ControlFlow::Continue(()));
        }
        let (tenant, labels) = crate::disk::series_rows::decode_labels_row(value).map_err(|detail| {
            StorageError::corrupt(key.shard, format!("the label row of series {id}"), detail)
        })?;
        visit(id, tenant, labels)
    })
}
