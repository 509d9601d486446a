//! The columnar form of one write request.

mod append;
mod copy;
mod deltas;
mod list;

use std::ops::Range;
use std::time::Duration;

pub use self::list::SeriesList;
use crate::error::too_many_samples;
use crate::extras::{ExemplarEntry, ExemplarRef, MetadataEntry, MetadataRef};
use crate::histogram::{HistogramRef, Histograms};
use crate::raw_labels::{field_len, put_label};
use crate::refused::RefusedSeries;
use crate::starts::Start;
use crate::symbols::Request2;
use crate::{CanonicalLabels, DecodeError, DecodeLimits, SeriesError, canonicalize};

/// Whether a delay of a write would hold up its sender. A node uses this to decide whether the write may wait for other
/// writes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Pace {
    /// The sender may have more to send as soon as this write has ended.
    #[default]
    Prompt,
    /// The sender was idle for this long after its previous write, so a much shorter delay doesn't hold it up.
    AfterIdle(Duration),
    /// The node has made the samples itself, and nothing waits for them.
    Background,
}

/// The series and samples of one request, in request order.
///
/// A batch is meant to be reused. Decoding into it replaces its content and keeps its memory, so that in steady state
/// nothing is allocated, neither per series nor per label.
#[derive(Debug, Default)]
pub struct Batch {
    /// The bytes of the request. If a series' labels are scattered in the request, a contiguous copy of them is
    /// appended. All ranges of labels and texts point into this buffer. It may also hold stale bytes that no range
    /// points to.
    pub(crate) bytes: Vec<u8>,
    /// Collects the copies of scattered labels while a request is decoded. Empty otherwise.
    pub(crate) gathered: Vec<u8>,
    pub(crate) entries: Vec<Entry>,
    pub(crate) timestamps: Vec<i64>,
    pub(crate) values: Vec<f64>,
    pub(crate) histograms: Histograms,
    pub(crate) exemplars: Vec<ExemplarEntry>,
    pub(crate) metadata: Vec<MetadataEntry>,
    pub(crate) metadata_repeats: bool,
    backfill: bool,
    pace: Pace,
    leader_term: Option<u64>,
    pub(crate) refused: Vec<RefusedSeries>,
    /// The start timestamps of the series (the times from which cumulative values count), ordered by series.
    pub(crate) starts: Vec<Start>,
    /// Positions of the series whose samples are deltas, ascending.
    pub(crate) deltas: Vec<u32>,
    /// The buffers for decoding a request of remote write 2.0. Their content is stale between requests.
    pub(crate) request_2: Request2,
}

/// The ranges of one series in the batch's buffers. 32 bits are enough: see [`crate::MAX_REQUEST_BYTES`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct Entry {
    labels_start: u32,
    labels_end: u32,
    samples_start: u32,
    pub(crate) samples_end: u32,
    exemplars: (u32, u32),
    histograms: (u32, u32),
}

impl Entry {
    pub(crate) fn new(
        labels: Range<usize>,
        samples: Range<usize>,
        exemplars: Range<usize>,
        histograms: Range<usize>,
    ) -> Self {
        Entry {
            labels_start: labels.start as u32,
            labels_end: labels.end as u32,
            samples_start: samples.start as u32,
            samples_end: samples.end as u32,
            exemplars: (exemplars.start as u32, exemplars.end as u32),
            histograms: (histograms.start as u32, histograms.end as u32),
        }
    }
}

impl Batch {
    /// An empty batch; memory is reserved as requests need it.
    pub fn new() -> Self {
        Self::default()
    }

    /// Drops all series and samples, and keeps the memory.
    pub fn clear(&mut self) {
        // `bytes` keeps its length on purpose, so that it needs no zeroing before the next decompression. Its stale
        // content is harmless, because no entry points into it any more.
        self.entries.clear();
        self.timestamps.clear();
        self.values.clear();
        self.histograms.clear();
        self.exemplars.clear();
        self.metadata.clear();
        self.metadata_repeats = false;
        self.backfill = false;
        self.pace = Pace::Prompt;
        self.leader_term = None;
        self.refused.clear();
        self.starts.clear();
        self.deltas.clear();
    }

    /// Number of series.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether there is no series.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Number of samples, native histograms included.
    pub fn samples(&self) -> usize {
        self.timestamps.len() + self.histograms.len()
    }

    /// The series, in request order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = SeriesRef<'_>> {
        self.entries.iter().map(|entry| SeriesRef { batch: self, entry })
    }

    /// The series at `index`, if there is one.
    pub fn get(&self, index: usize) -> Option<SeriesRef<'_>> {
        self.entries
            .get(index)
            .map(|entry| SeriesRef { batch: self, entry })
    }

    /// Timestamps of all float samples, in ms since the Unix epoch; see [`SeriesRef::sample_range`].
    pub fn timestamps(&self) -> &[i64] {
        &self.timestamps
    }

    /// Values of all float samples, parallel to [`Batch::timestamps`], with the bits that were sent.
    pub fn values(&self) -> &[f64] {
        &self.values
    }

    /// The metadata in the request: type, help and unit of metrics.
    pub fn metadata(&self) -> impl ExactSizeIterator<Item = MetadataRef<'_>> {
        self.metadata.iter().map(|entry| entry.view(&self.bytes))
    }

    /// Whether the request's protocol sends the metadata again with every series. If so, most of the metadata is
    /// already known.
    pub fn metadata_repeats(&self) -> bool {
        self.metadata_repeats
    }

    /// Whether the sender asks to store samples no matter how much older they are than the newest sample of their
    /// series.
    pub fn is_backfill(&self) -> bool {
        self.backfill
    }

    /// Sets [`Batch::is_backfill`]. Decoding resets the value, so call this afterwards.
    pub fn set_backfill(&mut self, backfill: bool) {
        self.backfill = backfill;
    }

    /// Returns the sender's pace, which decides whether the write may wait to share a round of replication with other
    /// writes.
    pub fn pace(&self) -> Pace {
        self.pace
    }

    /// Sets [`Batch::pace`]. Decoding resets the value, so call this afterwards.
    pub fn set_pace(&mut self, pace: Pace) {
        self.pace = pace;
    }

    /// Returns the required Raft term, if any. If a term is required, the write fails unless this node leads the shards
    /// of the batch's series in that term.
    pub fn leader_term(&self) -> Option<u64> {
        self.leader_term
    }

    /// Sets [`Batch::leader_term`]. Decoding resets the value, so call this afterwards.
    pub fn set_leader_term(&mut self, term: Option<u64>) {
        self.leader_term = term;
    }

    /// Returns the series that were left out of the batch because they could not be read, grouped by reason.
    pub fn refused(&self) -> &[RefusedSeries] {
        &self.refused
    }

    /// Returns the start timestamps of each series that has any.
    pub fn starts(&self) -> impl Iterator<Item = &[Start]> {
        self.starts.chunk_by(|one, next| one.series == next.series)
    }

    /// The start timestamps of the series at `position`.
    pub fn starts_of(&self, position: u32) -> &[Start] {
        let from = self.starts.partition_point(|start| start.series < position);
        let to = self.starts.partition_point(|start| start.series <= position);
        &self.starts[from..to]
    }

    /// Whether the samples of the series at `position` are deltas. A shard adds each delta to the newest value of its
    /// series.
    #[inline]
    pub fn is_delta(&self, position: u32) -> bool {
        self.deltas.binary_search(&position).is_ok()
    }

    /// Marks the samples of the last series as deltas.
    pub fn mark_deltas(&mut self) {
        self.deltas.extend((self.len() as u32).checked_sub(1));
    }

    /// Whether any series has deltas.
    pub fn has_deltas(&self) -> bool {
        !self.deltas.is_empty()
    }

    /// Number of exemplars.
    pub fn exemplars(&self) -> usize {
        self.exemplars.len()
    }

    /// Returns the memory held for reuse, in bytes. A pool of batches uses this to drop a batch that a huge request has
    /// enlarged.
    pub fn retained_bytes(&self) -> usize {
        self.bytes.capacity()
            + self.gathered.capacity()
            + self.entries.capacity() * size_of::<Entry>()
            + self.timestamps.capacity() * size_of::<i64>()
            + self.values.capacity() * size_of::<f64>()
            + self.histograms.retained_bytes()
            + self.exemplars.capacity() * size_of::<ExemplarEntry>()
            + self.metadata.capacity() * size_of::<MetadataEntry>()
            + self.starts.capacity() * size_of::<Start>()
            + self.deltas.capacity() * size_of::<u32>()
            + self.request_2.retained_bytes()
    }

    /// Appends a series that did not arrive as remote write. Its raw label bytes are framed exactly as a remote write
    /// sender frames them, so that the cache key is the same for both paths.
    ///
    /// Labels may come in any order. They are not validated here, but later by [`SeriesRef::canonicalize`]. Samples are
    /// (ms since the Unix epoch, value).
    ///
    /// # Errors
    /// [`DecodeError::TooLarge`] when the batch would exceed a limit of a request. The batch is then unchanged.
    pub fn push_series<'a>(
        &mut self,
        labels: impl IntoIterator<Item = (&'a str, &'a str)>,
        samples: impl IntoIterator<Item = (i64, f64)>,
        limits: &DecodeLimits,
    ) -> Result<(), DecodeError> {
        self.forget_stale_bytes();
        let bytes_before = self.bytes.len();
        let samples_before = self.timestamps.len();
        let result = self.push_parts(labels, samples, limits);
        if result.is_err() {
            self.bytes.truncate(bytes_before);
            self.timestamps.truncate(samples_before);
            self.values.truncate(samples_before);
        }
        result
    }

    /// Sorts the series by the time of their sample. Series with equal times keep their order. Each series must have
    /// one float sample and nothing else.
    pub(crate) fn sort_single_samples(&mut self) {
        if self.timestamps.is_sorted() {
            return;
        }
        self.entries.sort_unstable_by_key(|entry| {
            (self.timestamps[entry.samples_start as usize], entry.samples_start)
        });
        self.timestamps.sort_unstable();
        let values = self.values.clone();
        for ((at, entry), value) in (0..).zip(&mut self.entries).zip(&mut self.values) {
            *value = values[entry.samples_start as usize];
            entry.samples_start = at;
            entry.samples_end = at + 1;
        }
    }

    fn forget_stale_bytes(&mut self) {
        if self.entries.is_empty() && self.metadata.is_empty() {
            self.bytes.clear();
        }
    }

    fn push_parts<'a>(
        &mut self,
        labels: impl IntoIterator<Item = (&'a str, &'a str)>,
        samples: impl IntoIterator<Item = (i64, f64)>,
        limits: &DecodeLimits,
    ) -> Result<(), DecodeError> {
        let max_series = limits.max_series_per_request;
        if self.entries.len() >= max_series {
            return Err(DecodeError::too_large(
                "max_series_per_request",
                max_series + 1,
                max_series,
            ));
        }
        let labels_start = self.bytes.len();
        for (name, value) in labels {
            push_label(&mut self.bytes, name, value, limits.request_bytes())?;
        }
        let samples_start = self.timestamps.len();
        let max_samples = limits.request_samples();
        for (timestamp_ms, value) in samples {
            if self.timestamps.len() >= max_samples {
                return Err(too_many_samples(max_samples));
            }
            self.timestamps.push(timestamp_ms);
            self.values.push(value);
        }
        let labels = labels_start..self.bytes.len();
        let exemplars = self.exemplars.len();
        let histograms = self.histograms.len();
        self.entries.push(Entry::new(
            labels,
            samples_start..self.timestamps.len(),
            exemplars..exemplars,
            histograms..histograms,
        ));
        Ok(())
    }

    /// Adds a native histogram to the series that [`Batch::push_series`] added last. Does nothing if the batch has no
    /// series.
    ///
    /// # Errors
    /// [`DecodeError::TooLarge`] when the batch would exceed a limit of a request.
    pub fn push_histogram(
        &mut self,
        histogram: &HistogramRef<'_>,
        limits: &DecodeLimits,
    ) -> Result<(), DecodeError> {
        let max_samples = limits.request_samples();
        if self.histograms.len() >= max_samples {
            return Err(too_many_samples(max_samples));
        }
        if let Some(entry) = self.entries.last_mut() {
            self.histograms.push(histogram);
            entry.histograms.1 = self.histograms.len() as u32;
        }
        Ok(())
    }

    /// Adds an exemplar to the series that [`Batch::push_series`] added last. Does nothing if the batch has no series.
    /// The exemplar's labels are not validated here.
    ///
    /// # Errors
    /// [`DecodeError::TooLarge`] when the batch would exceed a limit of a request.
    pub fn push_exemplar<'a>(
        &mut self,
        labels: impl IntoIterator<Item = (&'a str, &'a str)>,
        (timestamp_ms, value): (i64, f64),
        limits: &DecodeLimits,
    ) -> Result<(), DecodeError> {
        let max_exemplars = limits.request_samples();
        if self.exemplars.len() >= max_exemplars {
            return Err(too_many_samples(max_exemplars));
        }
        if let Some(entry) = self.entries.last_mut() {
            let start = self.bytes.len();
            for (name, value) in labels {
                push_label(&mut self.bytes, name, value, limits.request_bytes())?;
            }
            let labels = start..self.bytes.len();
            self.exemplars
                .push(ExemplarEntry::new(labels, timestamp_ms, value));
            entry.exemplars.1 = self.exemplars.len() as u32;
        }
        Ok(())
    }

    /// Adds a metric's metadata.
    ///
    /// # Errors
    /// [`DecodeError::TooLarge`] when the batch would exceed a limit of a request.
    pub fn push_metadata(
        &mut self,
        metadata: &MetadataRef<'_>,
        limits: &DecodeLimits,
    ) -> Result<(), DecodeError> {
        let max_families = limits.max_series_per_request;
        let max_bytes = limits.request_bytes();
        if self.metadata.len() >= max_families {
            return Err(DecodeError::too_large(
                "max_series_per_request",
                max_families + 1,
                max_families,
            ));
        }
        self.forget_stale_bytes();
        let bytes = self.bytes.len() + metadata.family.len() + metadata.help.len() + metadata.unit.len();
        if bytes > max_bytes {
            return Err(DecodeError::too_large("max_decompressed_bytes", bytes, max_bytes));
        }
        self.metadata.push(MetadataEntry::push(metadata, &mut self.bytes));
        Ok(())
    }
}

/// Appends a label with [`put_label`]. Fails if `bytes` would then be longer than `max_bytes`.
fn push_label(bytes: &mut Vec<u8>, name: &str, value: &str, max_bytes: usize) -> Result<(), DecodeError> {
    let total = bytes.len() + field_len(field_len(name.len()) + field_len(value.len()));
    if total > max_bytes {
        return Err(DecodeError::too_large("max_decompressed_bytes", total, max_bytes));
    }
    put_label(bytes, name.as_bytes(), &[value.as_bytes()]);
    Ok(())
}

/// One series of a [`Batch`].
#[derive(Debug, Clone, Copy)]
pub struct SeriesRef<'a> {
    batch: &'a Batch,
    entry: &'a Entry,
}

impl<'a> SeriesRef<'a> {
    /// Returns the label fields as they were sent. They are the key of the series cache, to be hashed by
    /// [`crate::CacheHasher`]. Equal bytes mean equal labels, but equal labels may have different bytes.
    #[inline]
    pub fn raw_labels(&self) -> &'a [u8] {
        &self.batch.bytes[self.entry.labels_start as usize..self.entry.labels_end as usize]
    }

    /// Where the samples are in [`Batch::timestamps`] and [`Batch::values`].
    #[inline]
    pub fn sample_range(&self) -> Range<usize> {
        self.entry.samples_start as usize..self.entry.samples_end as usize
    }

    /// Timestamps of the samples, in ms since the Unix epoch, in the order sent.
    #[inline]
    pub fn timestamps(&self) -> &'a [i64] {
        &self.batch.timestamps[self.sample_range()]
    }

    /// Values of the samples, parallel to [`SeriesRef::timestamps`].
    #[inline]
    pub fn values(&self) -> &'a [f64] {
        &self.batch.values[self.sample_range()]
    }

    /// Whether the series has neither histograms nor exemplars.
    #[inline]
    pub fn has_only_floats(&self) -> bool {
        self.entry.exemplars.0 == self.entry.exemplars.1 && self.entry.histograms.0 == self.entry.histograms.1
    }

    /// Exemplars sent with the series, in the order sent.
    pub fn exemplars(&self) -> impl ExactSizeIterator<Item = ExemplarRef<'a>> + use<'a> {
        let (from, to) = self.entry.exemplars;
        let batch = self.batch;
        let exemplars = &batch.exemplars[from as usize..to as usize];
        exemplars.iter().map(|entry| entry.view(&batch.bytes))
    }

    /// Native histograms sent with the series, in the order sent.
    pub fn histograms(&self) -> impl ExactSizeIterator<Item = HistogramRef<'a>> + use<'a> {
        let (from, to) = self.entry.histograms;
        let batch = self.batch;
        (from as usize..to as usize).map(|index| batch.histograms.get(index))
    }

    /// Validates the labels and writes their canonical bytes to `out`, replacing what it held; see
    /// [`canonicalize`].
    ///
    /// # Errors
    /// See [`canonicalize`].
    pub fn canonicalize<'o>(
        &self,
        limits: &DecodeLimits,
        out: &'o mut Vec<u8>,
    ) -> Result<CanonicalLabels<'o>, SeriesError> {
        canonicalize(self.raw_labels(), limits, out)
    }
}

#[cfg(test)]
mod tests;
