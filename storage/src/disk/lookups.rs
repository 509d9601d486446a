//! Looks up single samples in flushed blocks, for entries whose samples may already be stored.

use std::ops::RangeInclusive;
use std::sync::Arc;

use hashbrown::HashMap;
use quorate_series::Histogram;

use crate::codec::histograms::{HistogramsDecoder, MAX_HISTOGRAM_CELLS, cells};
use crate::codec::values::ValuesDecoder;
use crate::disk::block::Block;
use crate::disk::flushed::Flushed;
use crate::disk::row_group::{RowGroupReader, Source, corrupt_series};
use crate::disk::rows::{Db, ReplicaKey, RowGroupKind, SeriesKey};
use crate::disk::tombstones::Mask;
use crate::error::StorageError;

/// The maximum size of the cached rows. Decoded columns are limited separately.
const ROWS_BYTES_MAX: usize = 4 << 20;
/// The fixed weight of a cached column, in addition to that of its values. The *weight* is the measure by which the
/// cache is limited, so this bounds the number of empty columns in the cache.
const COLUMN_WEIGHT: usize = 16;
/// How far beyond a timestamp to search for a series' next column. The distances are tried in this order. Short ones
/// come first, because a search visits all columns in its time range.
const LOOK_AHEAD_MS: [u64; 3] = [60_000, 3_600_000, u64::MAX];

/// The data that lookups search.
#[derive(Clone, Copy)]
pub(crate) struct LookupSource<'a> {
    pub(crate) db: &'a Db,
    pub(crate) key: ReplicaKey,
    pub(crate) flushed: &'a Flushed,
    /// The series' sort key, if the series has ended. It is given here because `flushed` may not know an ended series.
    pub(crate) ended: Option<SeriesKey>,
}

/// Caches decoded columns between lookups, so that resending a large batch decodes each column once. It also caches
/// where a series has no samples, so that a backfill searches a block once per series, not once per sample.
#[derive(Debug, Default)]
pub(crate) struct LookupCache {
    reader: Option<RowGroupReader>,
    floats: Columns<ValuesDecoder>,
    histograms: Columns<HistogramsDecoder>,
}

impl LookupCache {
    /// Returns the value bits of a series at a timestamp, from any flushed block in which that sample isn't deleted.
    pub(crate) fn float(
        &mut self,
        source: LookupSource<'_>,
        mask: &Mask,
        series: u64,
        timestamp_ms: i64,
    ) -> Result<Option<u64>, StorageError> {
        let found = self
            .floats
            .lookup(&mut self.reader, source, mask, series, timestamp_ms)?;
        Ok(found.map(f64::to_bits))
    }

    /// Returns the native histogram of a series at a timestamp, from any flushed block in which that sample isn't
    /// deleted.
    pub(crate) fn histogram(
        &mut self,
        source: LookupSource<'_>,
        mask: &Mask,
        series: u64,
        timestamp_ms: i64,
    ) -> Result<Option<Arc<Histogram>>, StorageError> {
        self.histograms
            .lookup(&mut self.reader, source, mask, series, timestamp_ms)
    }
}

/// A decoder for the columns of one kind of row group.
trait Decode {
    type Value: Clone;
    const KIND: RowGroupKind;
    /// The maximum total weight of the cached columns.
    const WEIGHT_MAX: usize;

    fn decode_column(&mut self, bytes: &[u8], samples: usize) -> Result<Vec<Self::Value>, String>;

    fn weight(value: &Self::Value) -> usize;
}

/// Each float has a weight of 1.
impl Decode for ValuesDecoder {
    type Value = f64;
    const KIND: RowGroupKind = RowGroupKind::Values;
    const WEIGHT_MAX: usize = 1 << 20;

    fn decode_column(&mut self, bytes: &[u8], samples: usize) -> Result<Vec<f64>, String> {
        let mut values = Vec::with_capacity(samples);
        self.decode(bytes, samples, &mut values)
            .map_err(|error| error.to_string())?;
        Ok(values)
    }

    fn weight(_: &f64) -> usize {
        1
    }
}

/// The weight of a histogram is its number of cells. No single column reaches `WEIGHT_MAX`.
impl Decode for HistogramsDecoder {
    type Value = Arc<Histogram>;
    const KIND: RowGroupKind = RowGroupKind::Histograms;
    const WEIGHT_MAX: usize = 64 * MAX_HISTOGRAM_CELLS;

    fn decode_column(&mut self, bytes: &[u8], samples: usize) -> Result<Vec<Arc<Histogram>>, String> {
        let mut histograms = Vec::with_capacity(samples);
        self.decode(bytes, samples, &mut histograms)
            .map_err(|error| error.to_string())?;
        Ok(histograms)
    }

    fn weight(histogram: &Arc<Histogram>) -> usize {
        cells(histogram)
    }
}

/// A cache of the columns of one kind, with the most recently used column for each block and series.
#[derive(Debug)]
struct Columns<D: Decode> {
    decoder: D,
    kept: HashMap<(u64, u64), Column<D::Value>>,
    weight: usize,
}

#[derive(Debug)]
struct Column<V> {
    /// A time range in which this column has all samples that the block holds for the series.
    known_ms: RangeInclusive<i64>,
    timestamps: Arc<[i64]>,
    values: Vec<V>,
    weight: usize,
}

impl<D: Decode + Default> Default for Columns<D> {
    fn default() -> Self {
        Self {
            decoder: D::default(),
            kept: HashMap::new(),
            weight: 0,
        }
    }
}

impl<D: Decode> Columns<D> {
    fn lookup(
        &mut self,
        reader: &mut Option<RowGroupReader>,
        source: LookupSource<'_>,
        mask: &Mask,
        series: u64,
        timestamp_ms: i64,
    ) -> Result<Option<D::Value>, StorageError> {
        let Some(series) = source.ended.or_else(|| source.flushed.series_key(series)) else {
            return Ok(None);
        };
        for block in source.flushed.blocks().iter().rev() {
            let outside = timestamp_ms < block.min_ms || timestamp_ms > block.max_ms;
            if outside || mask.hides(block.number, timestamp_ms) {
                continue;
            }
            let key = (block.number, series.series);
            let hit = self.kept.get(&key);
            let found = match hit.filter(|column| column.known_ms.contains(&timestamp_ms)) {
                Some(column) => column.get(timestamp_ms),
                None => {
                    let reader =
                        reader.get_or_insert_with(|| RowGroupReader::new(source.key, ROWS_BYTES_MAX, true));
                    let column = self.load(reader, source, block, series, timestamp_ms)?;
                    let found = column.get(timestamp_ms);
                    self.keep(key, column);
                    found
                }
            };
            if found.is_some() {
                return Ok(found);
            }
        }
        Ok(None)
    }

    /// Loads the first column that doesn't end before the timestamp, or returns an empty one if there is none.
    fn load(
        &mut self,
        reader: &mut RowGroupReader,
        source: LookupSource<'_>,
        block: &Block,
        series: SeriesKey,
        timestamp_ms: i64,
    ) -> Result<Column<D::Value>, StorageError> {
        let decoder = &mut self.decoder;
        let mut loaded = None;
        for ahead_ms in LOOK_AHEAD_MS {
            let until_ms = timestamp_ms.saturating_add_unsigned(ahead_ms);
            reader.visit(
                Source::Local(source.db),
                (block, D::KIND),
                series,
                timestamp_ms..=until_ms,
                |timestamps, bytes| {
                    let (None, Some(first), Some(last)) = (&loaded, timestamps.first(), timestamps.last())
                    else {
                        return Ok(());
                    };
                    let values = decoder
                        .decode_column(bytes, timestamps.len())
                        .map_err(|detail| corrupt_series(source.key.shard, series.series, detail))?;
                    loaded = Some(Column {
                        known_ms: timestamp_ms.min(*first)..=*last,
                        timestamps: timestamps.clone(),
                        weight: COLUMN_WEIGHT + values.iter().map(D::weight).sum::<usize>(),
                        values,
                    });
                    Ok(())
                },
            )?;
            if loaded.is_some() || until_ms >= block.max_ms {
                break;
            }
        }
        Ok(loaded.unwrap_or_else(|| Column {
            known_ms: timestamp_ms..=i64::MAX,
            timestamps: Arc::default(),
            values: Vec::new(),
            weight: COLUMN_WEIGHT,
        }))
    }

    fn keep(&mut self, key: (u64, u64), column: Column<D::Value>) {
        if self.weight + column.weight > D::WEIGHT_MAX {
            self.kept.clear();
            self.weight = 0;
        }
        self.weight += column.weight;
        if let Some(old) = self.kept.insert(key, column) {
            self.weight -= old.weight;
        }
    }
}

impl<V: Clone> Column<V> {
    fn get(&self, timestamp_ms: i64) -> Option<V> {
        let at = self.timestamps.binary_search(&timestamp_ms).ok()?;
        self.values.get(at).cloned()
    }
}
