//! Merges blocks into one. Its columns are in order of metric and series, and the samples of each series are in order
//! of time. Deleted samples and those before the retention watermark are left out.

use std::ops::ControlFlow;
use std::sync::Arc;

use quorate_fault::mutant;
use quorate_series::{Histogram, SampleColumns};
use roaring::RoaringBitmap;

use super::plan::{bucket_of, end_ms};
use crate::disk::block::Block;
use crate::disk::flushed::Flushed;
use crate::disk::meta_row::ShardMeta;
use crate::disk::row_group::{ArchivedRows, BUCKET_MS, BlockWriter, RowGroupScan, Source, WrittenBlock};
use crate::disk::rows::{RowGroupKind, SeriesKey};
use crate::disk::tombstones::Mask;
use crate::error::StorageError;
use crate::head::histogram_chunk::HistogramSample;
use crate::shard::Shard;

/// The maximum size of the timestamps that all inputs cache together.
pub(super) const TIMES_BYTES_MAX: usize = 64 << 20;

/// The blocks that a compaction reads, and the state that decides which of their samples it keeps.
pub(super) struct Inputs<'a> {
    pub(super) shard: &'a Shard,
    pub(super) flushed: &'a Flushed,
    pub(super) meta: &'a ShardMeta,
    pub(super) shorter: &'a [(RoaringBitmap, i64)],
    /// The archived rows of the same day, if there are any. They count as the oldest input.
    pub(super) archived: Option<&'a ArchivedRows>,
    pub(super) blocks: &'a [Block],
}

impl<'a> Inputs<'a> {
    /// Returns the time before which the samples of a series are gone.
    pub(super) fn watermark_ms(&self, series: u64) -> i64 {
        let own = self.shorter.iter();
        let own = own.filter(|(ids, _)| u32::try_from(series).is_ok_and(|id| ids.contains(id)));
        own.map(|(_, watermark_ms)| *watermark_ms)
            .fold(self.meta.clock.watermark_ms, i64::max)
    }

    /// Returns the mask of a series' deleted samples.
    pub(super) fn mask(&self, series: u64) -> Mask {
        // All inputs lie in the same bucket, so the first one determines the window.
        let Some(bucket) = self.blocks.first().map(bucket_of) else {
            return Mask::default();
        };
        let start_ms = bucket.saturating_mul(BUCKET_MS);
        self.meta.tombstones.within(series, start_ms, end_ms(bucket))
    }

    /// All inputs, the oldest first.
    fn sources(&self) -> impl Iterator<Item = (Source<'a>, &'a Block)> + use<'a> {
        let archived = self.archived.map(|rows| (Source::Archived(rows), &rows.block));
        let db = &*self.shard.db;
        archived
            .into_iter()
            .chain(self.blocks.iter().map(move |block| (Source::Local(db), block)))
    }

    fn masks(&self, series: u64) -> Masks {
        let of_day = |rows: &ArchivedRows| {
            self.meta
                .archived
                .tombstones
                .within(series, rows.block.min_ms, rows.block.max_ms)
        };
        Masks {
            local: self.mask(series),
            archived: self.archived.map(of_day).unwrap_or_default(),
        }
    }
}

/// The masks of a series' deleted samples. Local blocks and archived days have separate tombstones.
struct Masks {
    local: Mask,
    archived: Mask,
}

impl Masks {
    fn of(&self, source: Source<'_>) -> &Mask {
        match source {
            Source::Local(_) => &self.local,
            Source::Archived(_) => &self.archived,
        }
    }
}

/// Writes the samples of all inputs into one block. `pace` is called with the number of bytes that were read. Returns
/// `None` if `pace` returns `Break`, and `Some(None)` if no sample is left.
pub(super) fn merge(
    inputs: &Inputs<'_>,
    mut writer: BlockWriter,
    pace: &mut dyn FnMut(u64) -> ControlFlow<()>,
) -> Result<Option<Option<WrittenBlock>>, StorageError> {
    if merge_floats(inputs, &mut writer, pace)?.is_break() {
        return Ok(None);
    }
    let any = inputs.sources().any(|(_, g)| g.histogram_row_groups > 0);
    if any && merge_histograms(inputs, &mut writer, pace)?.is_break() {
        return Ok(None);
    }
    writer.finish().map(Some)
}

fn scans<'a>(inputs: &Inputs<'a>, kind: RowGroupKind) -> Result<Vec<RowGroupScan<'a>>, StorageError> {
    let shard = inputs.shard;
    let budget = TIMES_BYTES_MAX / inputs.sources().count().max(1);
    let scans = inputs
        .sources()
        .map(|(source, g)| RowGroupScan::new(source, shard.key, (g.number, kind), budget));
    scans.collect()
}

fn merge_floats(
    inputs: &Inputs<'_>,
    writer: &mut BlockWriter,
    pace: &mut dyn FnMut(u64) -> ControlFlow<()>,
) -> Result<ControlFlow<()>, StorageError> {
    let mut scans = scans(inputs, RowGroupKind::Values)?;
    let mut merged = Merged::default();
    while let Some(key) = next_series(inputs, &mut scans)? {
        let masks = inputs.masks(key.series);
        let bytes = merged.take(inputs, &mut scans, key.series, &masks)?;
        merged.put_in_order();
        writer.series(key.metric, key.series, &merged.columns.timestamps, &merged.bits)?;
        if pace(bytes).is_break() {
            return Ok(ControlFlow::Break(()));
        }
    }
    Ok(ControlFlow::Continue(()))
}

fn merge_histograms(
    inputs: &Inputs<'_>,
    writer: &mut BlockWriter,
    pace: &mut dyn FnMut(u64) -> ControlFlow<()>,
) -> Result<ControlFlow<()>, StorageError> {
    let mut scans = scans(inputs, RowGroupKind::Histograms)?;
    let mut merged: Vec<HistogramSample> = Vec::new();
    let mut one: Vec<HistogramSample> = Vec::new();
    while let Some(key) = next_series(inputs, &mut scans)? {
        let watermark_ms = inputs.watermark_ms(key.series);
        let masks = inputs.masks(key.series);
        merged.clear();
        let mut bytes = 0;
        for (scan, (source, block)) in scans.iter_mut().zip(inputs.sources()) {
            let mask = masks.of(source);
            while scan.peek().is_some_and(|column| column.series == key.series) {
                bytes += scan.take_histograms(&mut one)?;
            }
            let lost = mutant!("tombstone_forgotten_at_merge");
            let kept =
                |(t, _): &HistogramSample| *t >= watermark_ms && (lost || !mask.hides(block.number, *t));
            merged.extend(one.drain(..).filter(kept));
        }
        // As with floats, of two samples with the same timestamp the one that was flushed first is kept.
        merged.sort_by_key(|(t, _)| *t);
        merged.dedup_by_key(|(t, _)| *t);
        let (timestamps, histograms): (Vec<i64>, Vec<Arc<Histogram>>) = merged.drain(..).unzip();
        writer.histogram_series(key.metric, key.series, &timestamps, &histograms)?;
        if pace(bytes).is_break() {
            return Ok(ControlFlow::Break(()));
        }
    }
    Ok(ControlFlow::Continue(()))
}

/// The next series of all inputs, in the order on disk. Columns of retired series are skipped.
fn next_series(
    inputs: &Inputs<'_>,
    scans: &mut [RowGroupScan<'_>],
) -> Result<Option<SeriesKey>, StorageError> {
    let mut first: Option<SeriesKey> = None;
    for scan in scans {
        let Some(key) = skip_retired(inputs, scan)? else {
            continue;
        };
        if first.is_none_or(|first| (key.metric, key.series) < (first.metric, first.series)) {
            first = Some(key);
        }
    }
    Ok(first)
}

/// Skips the columns of retired series, and returns the next series of a scan.
fn skip_retired(inputs: &Inputs<'_>, scan: &mut RowGroupScan<'_>) -> Result<Option<SeriesKey>, StorageError> {
    while let Some(column) = scan.peek() {
        if let Some(key) = inputs.flushed.series_key(column.series) {
            return Ok(Some(key));
        }
        if column.series >= inputs.meta.next_id {
            let what = format!("a column of series {}", column.series);
            let shard = inputs.shard.key.shard;
            return Err(StorageError::corrupt(
                shard,
                what,
                "no such series was ever registered",
            ));
        }
        scan.skip()?;
    }
    Ok(None)
}

/// The samples of one series.
#[derive(Default)]
struct Merged {
    columns: SampleColumns,
    bits: Vec<u64>,
    one: SampleColumns,
}

impl Merged {
    /// Reads a series from all inputs, older blocks first, and returns the number of bytes read.
    fn take(
        &mut self,
        inputs: &Inputs<'_>,
        scans: &mut [RowGroupScan<'_>],
        series: u64,
        masks: &Masks,
    ) -> Result<u64, StorageError> {
        self.columns.clear();
        let watermark_ms = inputs.watermark_ms(series);
        let mut bytes = 0;
        for (scan, (source, block)) in scans.iter_mut().zip(inputs.sources()) {
            let mask = masks.of(source);
            self.one.clear();
            while scan.peek().is_some_and(|column| column.series == series) {
                bytes += scan.take(&mut self.one)?;
            }
            for (t, value) in self.one.iter() {
                let lost = mutant!("tombstone_forgotten_at_merge");
                if t >= watermark_ms && (lost || !mask.hides(block.number, t)) {
                    self.columns.push(t, value);
                }
            }
        }
        Ok(bytes)
    }

    /// Sorts the samples by time. A shard stores only one sample per timestamp. If there are two anyway, the one that
    /// was flushed first is kept.
    fn put_in_order(&mut self) {
        let timestamps = &self.columns.timestamps;
        if timestamps.windows(2).any(|two| two[0] >= two[1]) {
            let mut rows: Vec<(i64, f64)> = self.columns.iter().collect();
            rows.sort_by_key(|row| row.0);
            rows.dedup_by_key(|row| row.0);
            self.columns.clear();
            for (t, value) in rows {
                self.columns.push(t, value);
            }
        }
        if mutant!("sample_dropped_at_merge") && self.columns.len() > 1 {
            self.columns.timestamps.pop();
            self.columns.values.pop();
        }
        self.bits.clear();
        self.bits
            .extend(self.columns.values.iter().map(|value| value.to_bits()));
    }
}
