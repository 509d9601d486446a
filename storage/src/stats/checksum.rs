//! A checksum of a shard's logical content. It is equal on all replicas at the same log position, regardless of what
//! they have flushed and of the ids of their series.

use quorate_series::{Labels, SampleColumns, varint::put_bytes};
use quorate_sorting::Order as _;
use xxhash_rust::xxh3::Xxh3;

use crate::disk::flushed::Flushed;
use crate::disk::index::Selection;
use crate::disk::row_group::{RowGroupReader, Source, Window};
use crate::disk::rows::SeriesKey;
use crate::disk::tombstones::Tombstones;
use crate::error::StorageError;
use crate::exemplars::StoredExemplar;
use crate::head::HeadCopy;
use crate::head::histogram_chunk::{HistogramSample, HistogramWindow};
use crate::head::histogram_head::encoded;
use crate::read::exemplars_and_metadata::series_labels;
use crate::read::held::copy_head;
use crate::shard::{LogPosition, Shard, State};

/// The maximum size of the rows that are cached while all series are read.
const READER_BYTES_MAX: usize = 32 << 20;

/// A shard's content in a few numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogicalChecksum {
    /// The last entry contained.
    pub position: Option<LogPosition>,
    /// xxh3 over tenants, labels, timestamps, value bits and encoded histograms in canonical order, and over
    /// metadata and exemplars.
    pub checksum: u64,
    /// The number of series with samples. A label set that ended and was registered again counts once for each id.
    pub series: u64,
    /// The number of samples.
    pub samples: u64,
}

struct Row {
    tenant: String,
    labels: Labels,
    id: u64,
    key: Option<SeriesKey>,
    life_ms: (i64, i64),
    head: HeadCopy,
    watermark_ms: i64,
}

/// Reads the samples of series, and digests them.
struct Pass<'a> {
    shard: &'a Shard,
    flushed: &'a Flushed,
    tombstones: &'a Tombstones,
    reader: RowGroupReader,
    digest: Digest,
}

impl Shard {
    /// Reads every local sample within the retention, from RocksDB and from memory, and digests it. The shard is locked
    /// only while the unflushed data is copied.
    pub fn checksum(&self) -> Result<LogicalChecksum, StorageError> {
        self.digest().inspect_err(|error| self.damage.note(error))
    }

    fn digest(&self) -> Result<LogicalChecksum, StorageError> {
        self.check_poison()?;
        let state = self.state.read();
        let rows = state.table.ids().filter_map(|id| {
            let tenant = state.table.tenant_name(state.table.tenant_of(id)?).to_owned();
            let watermark_ms = state.watermark_ms(&tenant);
            Some(Row {
                tenant,
                labels: state.table.labels(id)?,
                id,
                key: state.flushed.series_key(id),
                life_ms: state.table.life_ms(id),
                head: copy_head(&state, id, watermark_ms, i64::MAX),
                watermark_ms,
            })
        });
        let mut rows: Vec<Row> = rows.collect();
        let flushed = state.flushed.clone();
        let tombstones = state.tombstones.clone();
        let deleted = state.deleted.clone();
        let index = self.disk_index(&flushed).uncached();
        let watermarks: Vec<(&str, i64)> = index
            .tenants()
            .map(|tenant| (tenant, state.watermark_ms(tenant)))
            .collect();
        let mut digest = Digest {
            hasher: Xxh3::new(),
            sum: state.clock.limits().active_series.then_some(0),
            series: 0,
            samples: 0,
        };
        digest.exemplars_and_metadata(&exemplars_and_metadata_bytes(&state));
        let position = state.applied;
        drop(state);
        let mut pass = Pass {
            shard: self,
            flushed: &flushed,
            tombstones: &tombstones,
            reader: RowGroupReader::new(self.key, READER_BYTES_MAX, false),
            digest,
        };
        rows.order_by(|a, b| (&a.tenant, a.labels.as_bytes()).cmp(&(&b.tenant, b.labels.as_bytes())));
        rows.iter().try_for_each(|row| pass.add(row))?;
        for (tenant, watermark_ms) in watermarks {
            let selection = Selection::within((watermark_ms, i64::MAX), &deleted);
            for index_block in index.index_blocks(tenant, selection.window_ms) {
                index_block.each(selection, |mut found| {
                    pass.add(&Row {
                        tenant: tenant.to_owned(),
                        labels: found.labels()?,
                        id: found.series.id.into(),
                        key: Some(found.series.key()),
                        life_ms: (found.series.oldest_ms, found.series.newest_ms),
                        head: HeadCopy::default(),
                        watermark_ms,
                    })
                })?;
            }
        }
        Ok(LogicalChecksum {
            position,
            checksum: pass.digest.sum.unwrap_or_else(|| pass.digest.hasher.digest()),
            series: pass.digest.series,
            samples: pass.digest.samples,
        })
    }
}

impl Pass<'_> {
    fn add(&mut self, row: &Row) -> Result<(), StorageError> {
        let db = &self.shard.db;
        let mut columns = SampleColumns::new();
        let mut histograms = HistogramWindow::default();
        let damaged = || StorageError::chunk(self.shard.key.shard, row.id);
        if let Some(key) = row.key {
            let mask = self.tombstones.over(row.id);
            let window = Window {
                start_ms: row.watermark_ms,
                end_ms: i64::MAX,
                mask: &mask,
            };
            let blocks = self.flushed.blocks().iter();
            for block in blocks.filter(|g| g.max_ms >= row.life_ms.0 && g.min_ms <= row.life_ms.1) {
                self.reader
                    .read(Source::Local(db), block, key, window, &mut columns)?;
                self.reader
                    .read_histograms(Source::Local(db), block, key, window, &mut histograms)?;
            }
        }
        let mut samples: Vec<(i64, u64)> = columns.iter().map(|(t, value)| (t, value.to_bits())).collect();
        let mut add = |t: i64, bits: u64| {
            if t >= row.watermark_ms {
                samples.push((t, bits));
            }
            true
        };
        row.head.floats(&mut add).map_err(damaged())?;
        let unflushed = &row.head.histograms;
        unflushed
            .decode(row.watermark_ms, i64::MAX, &mut histograms)
            .map_err(damaged())?;
        self.digest
            .add(&row.tenant, &row.labels, &mut samples, &mut histograms.samples);
        Ok(())
    }
}

struct Digest {
    hasher: Xxh3,
    /// From format level 6 on, the sum of the hashes of the individual series. A sum is needed because replicas find
    /// ended series in any order.
    sum: Option<u64>,
    series: u64,
    samples: u64,
}

/// Encodes what the checksum covers besides samples: the metadata, the exemplars and the list of archived days.
/// Exemplars are encoded with the labels of their series instead of its id.
fn exemplars_and_metadata_bytes(state: &State) -> Vec<u8> {
    let mut out = Vec::new();
    if state.metadata.count() > 0 {
        state.metadata.encode(&mut out);
    }
    for (tenant, exemplar) in state.exemplars.iter() {
        let Some(labels) = series_labels(state, tenant, exemplar.series) else {
            continue;
        };
        put_bytes(&mut out, tenant.as_bytes());
        put_bytes(&mut out, labels.as_bytes());
        let exemplar = StoredExemplar {
            series: 0,
            ..exemplar.clone()
        };
        exemplar.encode(&mut out);
    }
    // Archived days aren't read, but replicas have to list the same ones.
    state.archived.days.values().for_each(|day| day.encode(&mut out));
    out
}

impl Digest {
    fn exemplars_and_metadata(&mut self, bytes: &[u8]) {
        self.hasher.update(bytes);
        self.add_to_sum();
    }

    fn add_to_sum(&mut self) {
        if let Some(sum) = &mut self.sum {
            *sum = sum.wrapping_add(self.hasher.digest());
            self.hasher.reset();
        }
    }

    /// Adds a series to the checksum. A series without samples doesn't affect the result.
    fn add(
        &mut self,
        tenant: &str,
        labels: &Labels,
        samples: &mut [(i64, u64)],
        histograms: &mut [HistogramSample],
    ) {
        if samples.is_empty() && histograms.is_empty() {
            return;
        }
        samples.sort_unstable();
        histograms.order_by_key(|(t, _)| *t);
        for bytes in [tenant.as_bytes(), labels.as_bytes()] {
            self.hasher.update(&(bytes.len() as u64).to_le_bytes());
            self.hasher.update(bytes);
        }
        self.hasher.update(&(samples.len() as u64).to_le_bytes());
        for (t, bits) in samples.iter() {
            self.hasher.update(&t.to_le_bytes());
            self.hasher.update(&bits.to_le_bytes());
        }
        for (t, histogram) in histograms.iter() {
            let encoded = encoded(histogram);
            self.hasher.update(&t.to_le_bytes());
            self.hasher.update(&(encoded.len() as u64).to_le_bytes());
            self.hasher.update(&encoded);
        }
        self.add_to_sum();
        self.series += 1;
        self.samples += (samples.len() + histograms.len()) as u64;
    }
}
