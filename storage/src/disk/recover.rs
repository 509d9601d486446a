//! Recovery of a replica's rows at startup: reading those that its meta row lists, and deleting the others.

use std::ops::ControlFlow;

use quorate_sorting::Order as _;
use rocksdb::{DBRawIteratorWithThreadMode, LiveFile, Range, ReadOptions};

use crate::disk::flushed::{
    RowRange, activity_range, cf, chunk_range, exemplar_range, index_range, label_range, state_range,
};
use crate::disk::meta_row::ShardMeta;
use crate::disk::rows::{self, CF_CHUNKS, CF_SERIES, Db, ReplicaKey, synced};
use crate::disk::staged::Staged;
use crate::error::StorageError;
use crate::exemplar_rows::{self, ExemplarsAndMetadata};
use crate::index::activity::Activity;

pub(crate) fn load_activity(db: &Db, key: ReplicaKey, meta: &ShardMeta) -> Result<Activity, StorageError> {
    let mut activity = Activity::default();
    let range = activity_range(key, meta.epoch, meta.state_block);
    scan(db, key.shard, &range, |row_key, value| {
        let span = rows::trailing_span(row_key).unwrap_or(i64::MAX);
        activity.restore(span, value, meta.next_id).map_err(|detail| {
            StorageError::corrupt(key.shard, format!("the activity row of span {span}"), detail)
        })
    })?;
    if activity.len() != meta.activity_rows {
        let detail = format!("{} were expected, {} found", meta.activity_rows, activity.len());
        return Err(StorageError::corrupt(key.shard, "the activity rows", &detail));
    }
    Ok(activity)
}

/// Loads the rows of metadata and exemplars.
pub(crate) fn load_exemplars_and_metadata(
    db: &Db,
    key: ReplicaKey,
    meta: &ShardMeta,
) -> Result<ExemplarsAndMetadata, StorageError> {
    let range = exemplar_range(key, meta.epoch, meta.state_block);
    let mut bytes = Vec::new();
    let mut rows = 0;
    scan(db, key.shard, &range, |row_key, value| {
        let damaged = |detail: &str| {
            StorageError::corrupt(key.shard, format!("row {rows} of metadata and exemplars"), detail)
        };
        if rows::trailing_u64(row_key) != Some(rows) {
            return Err(damaged("a row before it is missing"));
        }
        bytes.extend_from_slice(exemplar_rows::row_bytes(value).map_err(damaged)?);
        rows += 1;
        Ok(())
    })?;
    let damaged =
        |detail: &str| StorageError::corrupt(key.shard, "the rows of metadata and exemplars", detail);
    if rows != meta.exemplar_rows {
        let detail = format!("{} were expected, {rows} found", meta.exemplar_rows);
        return Err(damaged(&detail));
    }
    ExemplarsAndMetadata::from_bytes(&bytes).map_err(damaged)
}

/// Calls `visit` with every row of a range, in order.
pub(crate) fn scan(
    db: &Db,
    shard: u32,
    range: &RowRange,
    mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), StorageError>,
) -> Result<(), StorageError> {
    scan_while(db, shard, range, |key, value| {
        visit(key, value).map(ControlFlow::Continue)
    })
}

/// Like `scan`, but stops when `visit` breaks.
pub(crate) fn scan_while(
    db: &Db,
    shard: u32,
    range: &RowRange,
    mut visit: impl FnMut(&[u8], &[u8]) -> Result<ControlFlow<()>, StorageError>,
) -> Result<(), StorageError> {
    let mut rows = range_iterator(db, shard, range)?;
    rows.seek(&range.from);
    while let Some((key, value)) = rows.item() {
        if visit(key, value)?.is_break() {
            return Ok(());
        }
        rows.next();
    }
    let status = rows.status().map_err(StorageError::rocks(shard, "reading rows"));
    within(db, range, status)
}

/// The files that may hold rows of a range.
pub(crate) fn files_of(db: &Db, range: &RowRange) -> Result<Vec<LiveFile>, rocksdb::Error> {
    let mut files = db.live_files()?;
    files.retain(|file| {
        file.column_family_name == range.cf
            && file.start_key.as_ref().is_none_or(|first| *first < range.to)
            && file.end_key.as_ref().is_none_or(|last| *last >= range.from)
    });
    Ok(files)
}

/// Filters the `status` of a search in a range: an error that reports damage becomes `Ok` if no file overlaps the
/// range, because the damage then lies outside of the range.
///
/// RocksDB reads the first block of the next file to find out that a range is empty, so a damaged replica would
/// otherwise keep its neighbor from being opened. Rows of samples and series are ingested as files, so a range without
/// a file has no rows.
pub(crate) fn within(
    db: &Db,
    range: &RowRange,
    status: Result<(), StorageError>,
) -> Result<(), StorageError> {
    match status {
        Err(error) if error.is_damage() && files_of(db, range).is_ok_and(|files| files.is_empty()) => Ok(()),
        status => status,
    }
}

/// An iterator that ends at the range's end and does not fill the block cache.
pub(crate) fn range_iterator<'db>(
    db: &'db Db,
    shard: u32,
    range: &RowRange,
) -> Result<DBRawIteratorWithThreadMode<'db, Db>, StorageError> {
    let handle = cf(db, shard, range.cf)?;
    let mut options = ReadOptions::default();
    options.set_iterate_upper_bound(range.to.clone());
    options.fill_cache(false);
    Ok(db.raw_iterator_cf_opt(&handle, options))
}

/// About how much disk space the rows of a range take. It reads no rows.
pub(crate) fn approximate_bytes(db: &Db, shard: u32, range: &RowRange) -> Result<u64, StorageError> {
    let sizes = db.get_approximate_sizes_cf(&cf(db, shard, range.cf)?, &[Range::new(&range.from, &range.to)]);
    Ok(sizes.into_iter().sum())
}

/// Deletes the rows that neither the meta row nor the staging row lists. They are left over from flushes and snapshot
/// installations that a crash interrupted.
pub(crate) fn delete_unlisted(
    db: &Db,
    key: ReplicaKey,
    meta: Option<&ShardMeta>,
) -> Result<(), StorageError> {
    for gap in unlisted(db, key, meta)? {
        if gap.cf == CF_CHUNKS {
            delete_range(db, key.shard, &gap)?;
        } else {
            // Don't use `delete_range`, which requires that no row has the range's end key. Here the gap can end at the
            // key of the first state row that is kept.
            delete_rows(db, key.shard, &gap)?;
        }
    }
    Ok(())
}

/// Ranges that hold rows which neither the meta row nor the staging row lists.
pub(crate) fn unlisted(
    db: &Db,
    key: ReplicaKey,
    meta: Option<&ShardMeta>,
) -> Result<Vec<RowRange>, StorageError> {
    let mut chunks = Vec::new();
    let mut series = Vec::new();
    if let Some(meta) = meta {
        chunks.extend(meta.blocks.iter().map(|g| chunk_range(key, g.number)));
        series.push(activity_range(key, meta.epoch, meta.state_block));
        let index_blocks = meta.ended.index_blocks.numbers().into_iter();
        series.extend(index_blocks.map(|index_block| index_range(key, meta.epoch, index_block)));
        let labels = label_range(key, meta.epoch);
        series.push(RowRange {
            to: key.labels(meta.epoch, meta.next_id),
            ..labels
        });
        series.push(state_range(key, meta.epoch, meta.state_block));
        series.push(exemplar_range(key, meta.epoch, meta.state_block));
    }
    if let Some(staged) = Staged::load(db, key)? {
        chunks.extend(staged.ranges(key));
        chunks.order_by(|a, b| a.from.cmp(&b.from));
    }
    let mut found = gaps(db, key, CF_CHUNKS, chunks)?;
    found.extend(gaps(db, key, CF_SERIES, series)?);
    Ok(found)
}

/// Returns the replica's ranges in one column family that hold rows and lie outside of `kept`, which must be ascending.
fn gaps(
    db: &Db,
    key: ReplicaKey,
    cf: &'static str,
    kept: Vec<RowRange>,
) -> Result<Vec<RowRange>, StorageError> {
    let mut from = key.prefix();
    let mut gaps = Vec::new();
    for range in kept {
        gaps.push(RowRange {
            cf,
            from,
            to: range.from,
        });
        from = range.to;
    }
    gaps.push(RowRange {
        cf,
        from,
        to: key.end(),
    });
    let mut found = Vec::new();
    for gap in gaps.into_iter().filter(|gap| gap.from < gap.to) {
        let mut rows = range_iterator(db, key.shard, &gap)?;
        rows.seek(&gap.from);
        let failed = StorageError::rocks(key.shard, "looking for leftover rows");
        within(db, &gap, rows.status().map_err(failed))?;
        let holds_rows = rows.valid();
        drop(rows);
        if holds_rows {
            found.push(gap);
        }
    }
    Ok(found)
}

/// Deletes a range of rows. The rows must be listed in no meta row, so that reopening the replica would delete them
/// anyway. There must be no row at the range's end key.
///
/// The rows of a block fill whole files, which are deleted at once. A range deletion, which costs space and time until
/// RocksDB compacts it away, is written only if rows remain.
pub(crate) fn delete_range(db: &Db, shard: u32, range: &RowRange) -> Result<(), StorageError> {
    let cf = cf(db, shard, range.cf)?;
    let failed = || StorageError::rocks(shard, "deleting rows");
    db.delete_file_in_range_cf(&cf, &range.from, &range.to)
        .map_err(failed())?;
    let mut rows = range_iterator(db, shard, range)?;
    rows.seek(&range.from);
    match within(db, range, rows.status().map_err(failed())) {
        Ok(()) if !rows.valid() => Ok(()),
        // On damage, write the range deletion anyway, because the damaged data block of RocksDB may hold rows of the
        // range.
        Err(error) if !error.is_damage() => Err(error),
        _ => delete_rows(db, shard, range),
    }
}

/// Like `delete_range`, but writes only a range deletion, so a row may have the key at which the range ends.
fn delete_rows(db: &Db, shard: u32, range: &RowRange) -> Result<(), StorageError> {
    let cf = cf(db, shard, range.cf)?;
    db.delete_range_cf_opt(&cf, &range.from, &range.to, &synced())
        .map_err(StorageError::rocks(shard, "deleting rows"))
}
