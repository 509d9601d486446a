//! A cache of timestamp columns.

use std::sync::Arc;

use hashbrown::HashMap;

use super::source::Source;
use super::times::{TimesRow, row_of};
use crate::disk::rows::ReplicaKey;
use crate::error::StorageError;

/// Timestamp columns, decoded, and the rows they came from.
#[derive(Debug)]
pub(super) struct TimesCache {
    key: ReplicaKey,
    budget: usize,
    kept: usize,
    /// The cached rows, keyed by block and row number.
    rows: HashMap<(u64, u64), Arc<TimesRow>>,
    /// The decoded columns, keyed by block and address (see `ROW_COLUMNS`).
    columns: HashMap<(u64, u64), Arc<[i64]>>,
}

impl TimesCache {
    pub(super) fn new(key: ReplicaKey, budget: usize) -> Self {
        Self {
            key,
            budget,
            kept: 0,
            rows: HashMap::new(),
            columns: HashMap::new(),
        }
    }

    pub(super) fn get(
        &mut self,
        source: Source<'_>,
        block: u64,
        address: u64,
    ) -> Result<Arc<[i64]>, StorageError> {
        if let Some(column) = self.columns.get(&(source.cache_key(block), address)) {
            return Ok(column.clone());
        }
        let row = self.row(source, block, row_of(address))?;
        let column: Arc<[i64]> = row
            .column(address)
            .map_err(|detail| corrupt_times(self.key.shard, block, row_of(address), detail))?
            .into();
        self.make_room(column.len() * 8 + 50);
        self.columns
            .insert((source.cache_key(block), address), column.clone());
        Ok(column)
    }

    fn row(&mut self, source: Source<'_>, block: u64, number: u64) -> Result<Arc<TimesRow>, StorageError> {
        if let Some(row) = self.rows.get(&(source.cache_key(block), number)) {
            return Ok(row.clone());
        }
        let shard = self.key.shard;
        let bytes = source
            .times(self.key, block, number)?
            .ok_or_else(|| corrupt_times(shard, block, number, "it is missing"))?;
        let row = TimesRow::parse(bytes).map_err(|detail| corrupt_times(shard, block, number, detail))?;
        let row = Arc::new(row);
        self.make_room(row.memory_bytes());
        self.rows.insert((source.cache_key(block), number), row.clone());
        Ok(row)
    }

    fn make_room(&mut self, bytes: usize) {
        if self.kept + bytes > self.budget {
            self.columns.clear();
            // Keep the rows if possible. They are small compared to their decoded columns, and much more expensive to
            // fetch again.
            self.kept = self.rows.values().map(|row| row.memory_bytes()).sum();
            if self.kept + bytes > self.budget / 4 * 3 {
                self.rows.clear();
                self.kept = 0;
            }
        }
        self.kept += bytes;
    }
}

fn corrupt_times(shard: u32, block: u64, row: u64, detail: &str) -> StorageError {
    let what = format!("row {row} of the timestamps of block {block}");
    StorageError::corrupt(shard, what, detail)
}
