//! Reading a block from one end to the other.

use std::sync::Arc;

use quorate_series::SampleColumns;

use super::cache::TimesCache;
use super::layout::{Column, RowGroup};
use super::reader::{corrupt_series, parse_row_group};
use super::source::{Cursor, Source};
use crate::codec::histograms::HistogramsDecoder;
use crate::codec::values::ValuesDecoder;
use crate::disk::rows::{ReplicaKey, RowGroupKind};
use crate::error::StorageError;
use crate::head::histogram_chunk::HistogramSample;

/// A scan over all of a block's columns of one kind, in their order on disk.
pub(crate) struct RowGroupScan<'db> {
    source: Source<'db>,
    key: ReplicaKey,
    block: u64,
    rows: Cursor<'db>,
    row_group: Option<Arc<RowGroup>>,
    next: usize,
    times: TimesCache,
    decoder: ValuesDecoder,
    histograms: HistogramsDecoder,
}

impl<'db> RowGroupScan<'db> {
    /// Starts a scan, which caches timestamps in about `budget` bytes.
    pub(crate) fn new(
        source: Source<'db>,
        key: ReplicaKey,
        (block, kind): (u64, RowGroupKind),
        budget: usize,
    ) -> Result<Self, StorageError> {
        let rows = source.scan(key, block, kind)?;
        let mut scan = Self {
            source,
            key,
            block,
            rows,
            row_group: None,
            next: 0,
            times: TimesCache::new(key, budget),
            decoder: ValuesDecoder::new(),
            histograms: HistogramsDecoder::default(),
        };
        scan.load()?;
        Ok(scan)
    }

    fn load(&mut self) -> Result<(), StorageError> {
        self.next = 0;
        self.row_group = match self.rows.key() {
            Some(_) => Some(parse_row_group(self.key.shard, &mut self.rows)?),
            None => None,
        };
        Ok(())
    }

    /// The column that comes next; `None` at the end.
    pub(crate) fn peek(&self) -> Option<Column> {
        self.row_group.as_ref()?.columns().get(self.next).copied()
    }

    /// Appends the samples of the next column, which must hold histograms, and advances. Returns the column's size in
    /// bytes.
    pub(crate) fn take_histograms(&mut self, out: &mut Vec<HistogramSample>) -> Result<u64, StorageError> {
        let (Some(row_group), Some(column)) = (self.row_group.clone(), self.peek()) else {
            return Ok(0);
        };
        let times = self.times.get(self.source, self.block, column.times)?;
        let data = row_group.data(&column);
        let mut histograms = Vec::with_capacity(times.len());
        self.histograms
            .decode(data, times.len(), &mut histograms)
            .map_err(|error| corrupt_series(self.key.shard, column.series, error.to_string()))?;
        out.extend(times.iter().copied().zip(histograms));
        self.skip()?;
        Ok(data.len() as u64)
    }

    /// Appends the samples of the next column and moves on; returns how many bytes its values take.
    pub(crate) fn take(&mut self, out: &mut SampleColumns) -> Result<u64, StorageError> {
        let (Some(row_group), Some(column)) = (self.row_group.clone(), self.peek()) else {
            return Ok(0);
        };
        let times = self.times.get(self.source, self.block, column.times)?;
        out.timestamps.extend_from_slice(&times);
        let data = row_group.data(&column);
        self.decoder
            .decode(data, times.len(), &mut out.values)
            .map_err(|error| corrupt_series(self.key.shard, column.series, error.to_string()))?;
        self.skip()?;
        Ok(data.len() as u64)
    }

    /// Returns the timestamps of the next column and the size of its values in bytes, and advances without decoding the
    /// values.
    pub(crate) fn take_times(&mut self) -> Result<(Arc<[i64]>, u64), StorageError> {
        let (Some(row_group), Some(column)) = (self.row_group.clone(), self.peek()) else {
            return Ok((Arc::default(), 0));
        };
        let times = self.times.get(self.source, self.block, column.times)?;
        self.skip()?;
        Ok((times, row_group.data(&column).len() as u64))
    }

    /// Moves on to the next column.
    pub(crate) fn skip(&mut self) -> Result<(), StorageError> {
        self.next += 1;
        if self
            .row_group
            .as_ref()
            .is_some_and(|row_group| self.next >= row_group.columns().len())
        {
            self.rows.next()?;
            self.load()?;
        }
        Ok(())
    }
}
