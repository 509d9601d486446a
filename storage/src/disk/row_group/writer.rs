//! Writes a block. Series are added in order of metric and id. Floats and histograms go to separate kinds of row
//! groups, and their timestamps to rows that both share.

use std::sync::Arc;

use quorate_fault::mutant;
use quorate_series::Histogram;

use super::layout::RowGroupBuilder;
use super::times::{FinishedRow, TimesBuilder};
use super::{BUCKET_MS, COLUMN_SAMPLES};
use crate::codec::histograms::{HistogramsEncoder, column_len};
use crate::codec::values::ValuesEncoder;
use crate::disk::block::{Block, Level};
use crate::disk::rows::{CF_CHUNKS, ReplicaKey, RowGroupKey, RowGroupKind};
use crate::disk::sst::{Destination, SstFile};
use crate::error::StorageError;

/// Rows of timestamps are buffered in memory up to this size, so that they can be appended to the file of the row
/// groups. If they exceed it, they get a file of their own.
const WAITING_BYTES: usize = 4 << 20;
/// The lengths of the time windows into which long series are split. If a series has too many samples for one column,
/// its columns end at multiples of one of these lengths. So series that began at different times still share their
/// columns of timestamps.
const WINDOWS_MS: [i64; 14] = [
    BUCKET_MS,
    BUCKET_MS / 2,
    BUCKET_MS / 3,
    BUCKET_MS / 4,
    BUCKET_MS / 6,
    BUCKET_MS / 8,
    BUCKET_MS / 12,
    BUCKET_MS / 24,
    30 * 60_000,
    15 * 60_000,
    5 * 60_000,
    60_000,
    10_000,
    1_000,
];

/// A block whose files are not ingested yet.
pub(crate) struct WrittenBlock {
    files: Vec<SstFile>,
    pub(crate) block: Block,
}

impl WrittenBlock {
    /// Ingests the rows, which are durable when this returns.
    pub(crate) fn ingest(&mut self) -> Result<(), StorageError> {
        SstFile::ingest_all(&mut self.files)
    }
}

/// The row groups of one kind: their file, and the row group that is still being filled.
struct RowGroups {
    kind: RowGroupKind,
    file: SstFile,
    open: RowGroupBuilder,
    /// The key of the open row group.
    key: Vec<u8>,
}

impl RowGroups {
    fn new(to: Destination<'_>, number: u64, kind: RowGroupKind, name: &str) -> Self {
        Self {
            kind,
            file: SstFile::new(to, CF_CHUNKS, &format!("{number}-{name}")),
            open: RowGroupBuilder::default(),
            key: Vec::new(),
        }
    }

    /// Writes the open row group, and returns whether there was one. `lost` skips the write, and is set only by a
    /// planted bug.
    fn close(&mut self, lost: bool) -> Result<bool, StorageError> {
        if self.open.is_empty() {
            return Ok(false);
        }
        let bytes = self.open.finish();
        if !lost {
            self.file.put(&self.key, &bytes)?;
        }
        Ok(true)
    }
}

/// Writes the rows of one block.
pub(crate) struct BlockWriter {
    key: ReplicaKey,
    values: RowGroups,
    histograms: RowGroups,
    /// The file for the rows of timestamps, once they exceed [`WAITING_BYTES`].
    times_file: SstFile,
    waiting: Vec<FinishedRow>,
    waiting_bytes: usize,
    times: TimesBuilder,
    encoder: ValuesEncoder,
    histograms_encoder: HistogramsEncoder,
    block: Block,
}

impl BlockWriter {
    pub(crate) fn new(to: Destination<'_>, number: u64, level: Level) -> Self {
        Self {
            key: to.key,
            values: RowGroups::new(to, number, RowGroupKind::Values, "slabs"),
            histograms: RowGroups::new(to, number, RowGroupKind::Histograms, "histograms"),
            times_file: SstFile::new(to, CF_CHUNKS, &format!("{number}-times")),
            waiting: Vec::new(),
            waiting_bytes: 0,
            times: TimesBuilder::default(),
            encoder: ValuesEncoder::new(),
            histograms_encoder: HistogramsEncoder::default(),
            block: Block::empty(number, level),
        }
    }

    /// Adds a series with its floats, in order of time. Series must be added in order of metric and id.
    pub(crate) fn series(
        &mut self,
        metric: u32,
        series: u64,
        timestamps: &[i64],
        bits: &[u64],
    ) -> Result<(), StorageError> {
        let mut timestamps = timestamps;
        let mut bits = bits;
        let window_ms = window_ms(timestamps);
        while !timestamps.is_empty() {
            let end = column_end(timestamps, window_ms);
            if let Some(address) = self.begin(RowGroupKind::Values, metric, series, &timestamps[..end])? {
                let encoder = &mut self.encoder;
                let bits = &bits[..end];
                let bytes = self
                    .values
                    .open
                    .push(series, address, |out| encoder.encode(bits, out));
                self.block.bytes += bytes;
            }
            if self.values.open.is_full() {
                self.close_values()?;
            }
            timestamps = &timestamps[end..];
            bits = &bits[end..];
        }
        Ok(())
    }

    /// Adds the native histograms of a series, which must sort after all series whose histograms were added before.
    pub(crate) fn histogram_series(
        &mut self,
        metric: u32,
        series: u64,
        timestamps: &[i64],
        histograms: &[Arc<Histogram>],
    ) -> Result<(), StorageError> {
        let mut timestamps = timestamps;
        let mut histograms = histograms;
        let window_ms = window_ms(timestamps);
        while !timestamps.is_empty() {
            let end = column_end(timestamps, window_ms).min(column_len(histograms));
            if let Some(address) = self.begin(RowGroupKind::Histograms, metric, series, &timestamps[..end])? {
                let encoder = &mut self.histograms_encoder;
                let column = &histograms[..end];
                let bytes = self
                    .histograms
                    .open
                    .push(series, address, |out| encoder.encode(column, out));
                self.block.bytes += bytes;
                self.block.histograms += end as u64;
            }
            if self.histograms.open.is_full() {
                self.close_histograms()?;
            }
            timestamps = &timestamps[end..];
            histograms = &histograms[end..];
        }
        Ok(())
    }

    /// Starts a new column: adds it to the block's statistics, stores its timestamps, and returns their address.
    /// Returns `None` if `timestamps` is empty.
    fn begin(
        &mut self,
        kind: RowGroupKind,
        metric: u32,
        series: u64,
        timestamps: &[i64],
    ) -> Result<Option<u64>, StorageError> {
        let (Some(first), Some(last)) = (timestamps.first(), timestamps.last()) else {
            return Ok(None);
        };
        let row_groups = match kind {
            RowGroupKind::Values => &mut self.values,
            RowGroupKind::Histograms => &mut self.histograms,
        };
        if row_groups.open.is_empty() {
            let at = RowGroupKey {
                metric,
                series,
                first_ms: *first,
            };
            row_groups.key = self.key.row_group(self.block.number, row_groups.kind, at);
        }
        let (address, row) = self.times.address_of(timestamps);
        if let Some(row) = row {
            self.keep(row)?;
        }
        self.block.columns += 1;
        self.block.samples += timestamps.len() as u64;
        self.block.min_ms = self.block.min_ms.min(*first);
        self.block.max_ms = self.block.max_ms.max(*last);
        Ok(Some(address))
    }

    fn close_values(&mut self) -> Result<(), StorageError> {
        let lost = mutant!("slab_lost") && self.block.row_groups == 0;
        self.block.row_groups += u64::from(self.values.close(lost)?);
        Ok(())
    }

    fn close_histograms(&mut self) -> Result<(), StorageError> {
        self.block.histogram_row_groups += u64::from(self.histograms.close(false)?);
        Ok(())
    }

    fn keep(&mut self, row: FinishedRow) -> Result<(), StorageError> {
        self.block.time_rows += 1;
        self.block.bytes += row.bytes.len() as u64;
        self.waiting_bytes += row.bytes.len();
        self.waiting.push(row);
        if self.waiting_bytes > WAITING_BYTES {
            self.spill()?;
        }
        Ok(())
    }

    fn spill(&mut self) -> Result<(), StorageError> {
        self.waiting_bytes = 0;
        for row in self.waiting.drain(..) {
            let key = self.key.times(self.block.number, row.number);
            self.times_file.put(&key, &row.bytes)?;
        }
        Ok(())
    }

    /// Writes the open row groups and the remaining timestamps, and returns the block. Returns `None` if no series was
    /// added.
    pub(crate) fn finish(mut self) -> Result<Option<WrittenBlock>, StorageError> {
        self.close_values()?;
        self.close_histograms()?;
        if let Some(row) = self.times.finish() {
            self.keep(row)?;
        }
        if self.block.columns == 0 {
            return Ok(None);
        }
        if self.times_file.is_empty() {
            // Append the rows of timestamps to the last file of row groups, since they sort after all row groups.
            std::mem::swap(&mut self.times_file, &mut self.values.file);
            self.spill()?;
        } else {
            self.spill()?;
        }
        Ok(Some(WrittenBlock {
            files: vec![self.histograms.file, self.values.file, self.times_file],
            block: self.block,
        }))
    }
}

/// Returns how many of `timestamps` go into the next column: all if they fit, or else those in the same window as the
/// first, up to `COLUMN_SAMPLES`.
fn column_end(timestamps: &[i64], window_ms: i64) -> usize {
    let end = timestamps.len();
    let Some(first) = timestamps.first().filter(|_| end > COLUMN_SAMPLES) else {
        return end;
    };
    let window = first.div_euclid(window_ms);
    timestamps
        .partition_point(|t| t.div_euclid(window_ms) == window)
        .min(COLUMN_SAMPLES)
}

/// Returns the longest of the `WINDOWS_MS` in which a series with these timestamps has, on average, no more samples
/// than fit into a column.
fn window_ms(timestamps: &[i64]) -> i64 {
    let (Some(first), Some(last)) = (timestamps.first(), timestamps.last()) else {
        return BUCKET_MS;
    };
    let span = last.abs_diff(*first) as f64;
    let windows = timestamps.len() as f64 / COLUMN_SAMPLES as f64;
    let fits = |window: &i64| *window as f64 * windows <= span;
    WINDOWS_MS.into_iter().find(fits).unwrap_or(1_000)
}
