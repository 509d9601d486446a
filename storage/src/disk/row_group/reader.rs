//! Reading series of a block through a cache of rows.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use hashbrown::HashMap;
use quorate_series::SampleColumns;

use super::cache::TimesCache;
use super::layout::{Column, RowGroup};
use super::source::{Cursor, Source};
use crate::codec::histograms::HistogramsDecoder;
use crate::codec::values::ValuesDecoder;
use crate::disk::block::Block;
use crate::disk::rows::{ReplicaKey, RowGroupKey, RowGroupKind, SeriesKey, parse_row_group_key};
use crate::disk::tombstones::Mask;
use crate::error::StorageError;
use crate::head::histogram_chunk::HistogramWindow;

/// The samples to read: those in an inclusive time window that `mask` doesn't hide.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Window<'a> {
    pub(crate) start_ms: i64,
    pub(crate) end_ms: i64,
    pub(crate) mask: &'a Mask,
}

/// Reads the series of one replica. It keeps the rows it read last, since series that are read one
/// after another mostly share row groups and timestamps.
#[derive(Debug)]
pub(crate) struct RowGroupReader {
    key: ReplicaKey,
    fill_cache: bool,
    /// The maximum size of the cached row groups, in bytes.
    budget: usize,
    kept: usize,
    /// The cached row groups, keyed by block and kind.
    row_groups: HashMap<(u64, RowGroupKind), BTreeMap<RowGroupKey, Arc<RowGroup>>>,
    times: TimesCache,
    decoder: ValuesDecoder,
}

impl RowGroupReader {
    /// Creates a reader. `fill_cache` says whether rows go into the block cache of the database.
    pub(crate) fn new(key: ReplicaKey, budget: usize, fill_cache: bool) -> Self {
        Self {
            key,
            fill_cache,
            budget,
            kept: 0,
            row_groups: HashMap::new(),
            times: TimesCache::new(key, budget / 2),
            decoder: ValuesDecoder::new(),
        }
    }

    /// Appends the floats of a series in a block.
    pub(crate) fn read(
        &mut self,
        source: Source<'_>,
        block: &Block,
        series: SeriesKey,
        window: Window<'_>,
        out: &mut SampleColumns,
    ) -> Result<(), StorageError> {
        let mut decoder = std::mem::take(&mut self.decoder);
        let shard = self.key.shard;
        let result = self.visit(
            source,
            (block, RowGroupKind::Values),
            series,
            window.start_ms..=window.end_ms,
            |times, bytes| {
                append(&mut decoder, times, bytes, block.number, window, out)
                    .map_err(|detail| corrupt_series(shard, series.series, detail))
            },
        );
        self.decoder = decoder;
        result
    }

    /// Adds a series' native histograms in a block to `out`.
    pub(crate) fn read_histograms(
        &mut self,
        source: Source<'_>,
        block: &Block,
        series: SeriesKey,
        window: Window<'_>,
        out: &mut HistogramWindow,
    ) -> Result<(), StorageError> {
        let mut decoder = HistogramsDecoder::default();
        let mut histograms = Vec::new();
        let shard = self.key.shard;
        self.visit(
            source,
            (block, RowGroupKind::Histograms),
            series,
            window.start_ms..=window.end_ms,
            |times, bytes| {
                histograms.clear();
                decoder
                    .decode(bytes, times.len(), &mut histograms)
                    .map_err(|error| corrupt_series(shard, series.series, error.to_string()))?;
                let read = times.iter().copied().zip(histograms.drain(..));
                for sample in read.filter(|(t, _)| !window.mask.hides(block.number, *t)) {
                    out.take(window.start_ms, window.end_ms, sample);
                }
                Ok(())
            },
        )
    }

    /// Calls `visit` for each of a series' columns in a block that overlaps the time window, in time order. `visit`
    /// gets the column's timestamps and its encoded values.
    pub(crate) fn visit(
        &mut self,
        source: Source<'_>,
        (block, kind): (&Block, RowGroupKind),
        series: SeriesKey,
        window_ms: RangeInclusive<i64>,
        mut visit: impl FnMut(&Arc<[i64]>, &[u8]) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        let start_ms = *window_ms.start();
        let end_ms = *window_ms.end();
        if kind == RowGroupKind::Histograms && block.histogram_row_groups == 0 {
            return Ok(());
        }
        if block.min_ms > end_ms || block.max_ms < start_ms {
            return Ok(());
        }
        let mut visit_row_group = |times: &mut TimesCache, row_group: &RowGroup, columns: &[Column]| {
            for column in columns {
                let timestamps = times.get(source, block.number, column.times)?;
                let outside = timestamps.last().is_none_or(|last| *last < start_ms)
                    || timestamps.first().is_none_or(|first| *first > end_ms);
                if !outside {
                    visit(&timestamps, row_group.data(column))?;
                }
            }
            Ok::<(), StorageError>(())
        };
        // Search for the last row group that begins at or before the window's start, because it may have a column that
        // reaches into the window.
        let at = RowGroupKey {
            metric: series.metric,
            series: series.series,
            first_ms: start_ms,
        };
        let of = (source.cache_key(block.number), kind);
        // If a cached row group begins before the window and has the series' last column, no other row group needs to
        // be read.
        if let Some((_, row_group)) = self
            .row_groups
            .get(&of)
            .and_then(|row_groups| row_groups.range(..=at).next_back())
            && let (columns, true) = row_group.columns_of(series.series)
        {
            return visit_row_group(&mut self.times, row_group, columns);
        }
        let target = self.key.row_group(block.number, kind, at);
        let row_groups_of = self.key.row_groups(block.number, kind);
        let mut rows = source.seek(self.key.shard, (row_groups_of, &target), self.fill_cache)?;
        while let Some(key) = rows.key() {
            let at = parse_row_group_key(key).ok_or_else(|| malformed_key(self.key.shard))?;
            let behind = (at.metric, at.series) > (series.metric, series.series);
            if behind || (at.series == series.series && at.first_ms > end_ms) {
                break;
            }
            let row_group = self.keep(of, at, &mut rows)?;
            let (columns, is_last) = row_group.columns_of(series.series);
            visit_row_group(&mut self.times, &row_group, columns)?;
            if is_last {
                break;
            }
            rows.next()?;
        }
        Ok(())
    }

    fn keep(
        &mut self,
        of: (u64, RowGroupKind),
        at: RowGroupKey,
        rows: &mut Cursor<'_>,
    ) -> Result<Arc<RowGroup>, StorageError> {
        if let Some(row_group) = self
            .row_groups
            .get(&of)
            .and_then(|row_groups| row_groups.get(&at))
        {
            return Ok(row_group.clone());
        }
        let row_group = parse_row_group(self.key.shard, rows)?;
        if self.kept + row_group.memory_bytes() > self.budget {
            self.row_groups.clear();
            self.kept = 0;
        }
        self.kept += row_group.memory_bytes();
        self.row_groups
            .entry(of)
            .or_default()
            .insert(at, row_group.clone());
        Ok(row_group)
    }
}

/// Appends the samples of a column that lie in the window; the error describes the corruption.
fn append(
    decoder: &mut ValuesDecoder,
    times: &[i64],
    bytes: &[u8],
    block: u64,
    window: Window<'_>,
    out: &mut SampleColumns,
) -> Result<(), String> {
    // A fast path, because most columns lie entirely within the window.
    let (from, to) = match times {
        [first, .., last] if *first >= window.start_ms && *last <= window.end_ms => (0, times.len()),
        _ => {
            let from = times.partition_point(|t| *t < window.start_ms);
            (from, times.partition_point(|t| *t <= window.end_ms).max(from))
        }
    };
    let before = out.values.len();
    decoder
        .decode(bytes, times.len(), &mut out.values)
        .map_err(|error| error.to_string())?;
    out.values.truncate(before + to);
    out.values.drain(before..before + from);
    out.timestamps.extend_from_slice(&times[from..to]);
    if !window.mask.is_empty() {
        let mut kept = before;
        for at in before..out.timestamps.len() {
            if !window.mask.hides(block, out.timestamps[at]) {
                out.timestamps[kept] = out.timestamps[at];
                out.values[kept] = out.values[at];
                kept += 1;
            }
        }
        out.timestamps.truncate(kept);
        out.values.truncate(kept);
    }
    Ok(())
}

pub(crate) fn corrupt_series(shard: u32, series: u64, detail: String) -> StorageError {
    StorageError::corrupt(shard, format!("a column of series {series}"), &detail)
}

fn malformed_key(shard: u32) -> StorageError {
    StorageError::corrupt(shard, "a row group", "its key is malformed")
}

pub(super) fn parse_row_group(shard: u32, rows: &mut Cursor<'_>) -> Result<Arc<RowGroup>, StorageError> {
    RowGroup::parse(rows.value()?.to_vec())
        .map(Arc::new)
        .map_err(|detail| {
            let what = match rows.key().and_then(parse_row_group_key) {
                Some(at) => format!("the row group that begins with series {}", at.series),
                None => "a row group".to_owned(),
            };
            StorageError::corrupt(shard, what, detail)
        })
}
