//! Where the rows of a block are: in RocksDB, or in the archive.

use rocksdb::{DBRawIteratorWithThreadMode, ReadOptions};

use super::archived::{ArchivedCursor, ArchivedRows};
use crate::disk::flushed::{cf, row_group_range};
use crate::disk::recover::range_iterator;
use crate::disk::rows::{CF_CHUNKS, Db, ReplicaKey, RowGroupKind};
use crate::error::StorageError;

#[derive(Clone, Copy)]
pub(crate) enum Source<'a> {
    Local(&'a Db),
    Archived(&'a ArchivedRows),
}

impl<'a> Source<'a> {
    /// Returns the key of a block in a reader's caches.
    pub(super) fn cache_key(self, block: u64) -> u64 {
        match self {
            Self::Local(_) => block,
            Self::Archived(rows) => rows.cache_key(),
        }
    }

    /// A row of timestamps.
    pub(super) fn times(
        self,
        key: ReplicaKey,
        block: u64,
        row: u64,
    ) -> Result<Option<Vec<u8>>, StorageError> {
        match self {
            Self::Local(db) => db
                .get_cf(&cf(db, key.shard, CF_CHUNKS)?, key.times(block, row))
                .map_err(StorageError::rocks(key.shard, "reading timestamps")),
            Self::Archived(rows) => rows.get(&key.times(block, row)),
        }
    }

    /// Returns a cursor over the row groups with this prefix. It starts at the last row group that begins at or before
    /// the target, or at the first one if there is none.
    pub(super) fn seek(
        self,
        shard: u32,
        (prefix, target): (Vec<u8>, &[u8]),
        fill_cache: bool,
    ) -> Result<Cursor<'a>, StorageError> {
        let rows = match self {
            Self::Local(db) => {
                let mut options = ReadOptions::default();
                options.fill_cache(fill_cache);
                let mut rows = db.raw_iterator_cf_opt(&cf(db, shard, CF_CHUNKS)?, options);
                rows.seek_for_prev(target);
                if !rows.key().is_some_and(|key| key.starts_with(&prefix)) {
                    status(shard, &rows)?;
                    rows.seek(target);
                }
                status(shard, &rows)?;
                Rows::Local(rows)
            }
            Self::Archived(rows) => archived(rows, (&prefix, target), false)?,
        };
        Ok(Cursor { shard, prefix, rows })
    }

    /// A cursor at the first row group of one kind, for reading them all.
    pub(super) fn scan(
        self,
        key: ReplicaKey,
        block: u64,
        kind: RowGroupKind,
    ) -> Result<Cursor<'a>, StorageError> {
        let range = row_group_range(key, block, kind);
        let rows = match self {
            Self::Local(db) => {
                let mut rows = range_iterator(db, key.shard, &range)?;
                rows.seek(&range.from);
                status(key.shard, &rows)?;
                Rows::Local(rows)
            }
            Self::Archived(rows) => archived(rows, (&range.from, &range.from), true)?,
        };
        Ok(Cursor {
            shard: key.shard,
            prefix: range.from,
            rows,
        })
    }
}

fn archived<'a>(
    rows: &'a ArchivedRows,
    (prefix, target): (&[u8], &[u8]),
    is_scan: bool,
) -> Result<Rows<'a>, StorageError> {
    let mut cursor = ArchivedCursor::seek(rows, target, is_scan)?;
    if cursor.key().is_some_and(|key| key < prefix) {
        cursor.next()?;
    }
    Ok(Rows::Archived(cursor))
}

fn status(shard: u32, rows: &DBRawIteratorWithThreadMode<'_, Db>) -> Result<(), StorageError> {
    rows.status()
        .map_err(StorageError::rocks(shard, "reading samples"))
}

enum Rows<'a> {
    Local(DBRawIteratorWithThreadMode<'a, Db>),
    Archived(ArchivedCursor<'a>),
}

/// A cursor over a block's row groups of one kind.
pub(super) struct Cursor<'a> {
    shard: u32,
    prefix: Vec<u8>,
    rows: Rows<'a>,
}

impl Cursor<'_> {
    /// Returns the key of the current row group, or `None` after the last one.
    pub(super) fn key(&self) -> Option<&[u8]> {
        let key = match &self.rows {
            Rows::Local(rows) => rows.key(),
            Rows::Archived(rows) => rows.key(),
        };
        key.filter(|key| key.starts_with(&self.prefix))
    }

    pub(super) fn value(&mut self) -> Result<&[u8], StorageError> {
        match &mut self.rows {
            Rows::Local(rows) => Ok(rows.value().unwrap_or_default()),
            Rows::Archived(rows) => rows.value(),
        }
    }

    pub(super) fn next(&mut self) -> Result<(), StorageError> {
        match &mut self.rows {
            Rows::Local(rows) => {
                rows.next();
                status(self.shard, rows)
            }
            Rows::Archived(rows) => rows.next(),
        }
    }
}
