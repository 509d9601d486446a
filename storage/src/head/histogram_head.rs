//! The unflushed native histograms of one series.
//!
//! Histograms are always kept apart from a series' floats: they have their own section in a part, their own chunks
//! here, and their own row groups on disk. So series without histograms pay nothing for them. The checks for order and
//! for duplicates consider both floats and histograms.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_series::{Histogram, histogram::HistogramDecodeError};

use crate::head::chunk::{Chunk, ChunkError};
use crate::head::histogram_chunk::{self, HistogramSample, HistogramWindow};

/// The maximum number of *open* histograms, which are encoded one by one. When another one arrives, they are sealed
/// into a chunk.
const OPEN_MAX: usize = 60;
/// The memory of an encoded histogram besides its bytes.
const OVERHEAD: usize = 48;

/// A native histogram as [`Histogram::encode`] writes it, and its time.
pub(crate) type EncodedSample = (i64, Arc<[u8]>);

/// The histograms of a head: sealed chunks, then open histograms, then late ones.
#[derive(Debug, Default)]
pub(crate) struct HistogramHead {
    sealed: Vec<Chunk>,
    /// The histograms after all sealed ones, in order of time.
    open: Vec<EncodedSample>,
    /// The histograms that arrived out of order.
    late: BTreeMap<i64, Arc<[u8]>>,
}

impl HistogramHead {
    /// Appends a histogram later than all before it.
    pub(crate) fn append(&mut self, timestamp_ms: i64, encoded: &[u8]) -> Result<(), ChunkError> {
        if self.open.len() >= OPEN_MAX {
            let samples = decode_all(std::mem::take(&mut self.open))?;
            self.sealed.extend(histogram_chunk::encode_all(&samples));
        }
        self.open.push((timestamp_ms, encoded.into()));
        Ok(())
    }

    /// Adds a histogram that arrived out of order. The head must not have a sample with its timestamp yet.
    pub(crate) fn insert_late(&mut self, timestamp_ms: i64, encoded: &[u8]) {
        self.late.insert(timestamp_ms, encoded.into());
    }

    /// The histogram at a timestamp, encoded.
    pub(crate) fn lookup(&self, timestamp_ms: i64) -> Result<Option<Arc<[u8]>>, ChunkError> {
        if let Ok(at) = self.open.binary_search_by_key(&timestamp_ms, |(t, _)| *t) {
            return Ok(Some(self.open[at].1.clone()));
        }
        if let Some(encoded) = self.late.get(&timestamp_ms) {
            return Ok(Some(encoded.clone()));
        }
        let found = histogram_chunk::find_in(&self.sealed, timestamp_ms)?;
        Ok(found.map(|histogram| encoded(&histogram)))
    }

    /// Copies the histograms in the inclusive window to `out`. Some histograms outside of the window may be copied too.
    pub(crate) fn copy_into(&self, start_ms: i64, end_ms: i64, out: &mut HistogramCopy) {
        let sealed = self
            .sealed
            .iter()
            .filter(|chunk| chunk.overlaps(start_ms, end_ms));
        out.chunks.extend(sealed.cloned());
        let first = self.open.partition_point(|(t, _)| *t < start_ms);
        let end = self.open.partition_point(|(t, _)| *t <= end_ms);
        if first < end {
            // Include the last histogram before the window; see `HistogramWindow`.
            out.encoded
                .extend_from_slice(&self.open[first.saturating_sub(1)..end]);
        }
        if start_ms <= end_ms {
            let late = self.late.range(start_ms..=end_ms);
            out.encoded.extend(late.map(|(t, encoded)| (*t, encoded.clone())));
        }
    }

    /// Converts all histograms to chunks that are disjoint and in time order.
    pub(crate) fn into_chunks(self) -> Result<Vec<Chunk>, ChunkError> {
        let mut chunks = self.sealed;
        chunks.extend(histogram_chunk::encode_all(&decode_all(self.open)?));
        let disjoint = chunks.windows(2).all(|two| two[0].last_ms < two[1].first_ms);
        if disjoint && self.late.is_empty() {
            return Ok(chunks);
        }
        let mut samples = histogram_chunk::decode_all(&chunks)?;
        samples.append(&mut decode_all(self.late)?);
        samples.sort_by_key(|(t, _)| *t);
        Ok(histogram_chunk::encode_all(&samples))
    }

    /// Puts back chunks from [`Self::into_chunks`].
    pub(crate) fn put_back(&mut self, chunks: &[Chunk]) {
        self.sealed.splice(0..0, chunks.iter().cloned());
    }

    /// Returns the number of chunks, and their memory in bytes.
    pub(crate) fn size(&self) -> (u64, u64) {
        let sealed: usize = self
            .sealed
            .iter()
            .map(|chunk| chunk.bytes.len() + size_of::<Chunk>() + 16)
            .sum();
        let encoded = self
            .open
            .iter()
            .map(|(_, encoded)| encoded)
            .chain(self.late.values());
        let encoded: usize = encoded.map(|encoded| encoded.len() + OVERHEAD).sum();
        let chunks = self.sealed.len() + usize::from(!self.open.is_empty());
        (chunks as u64, (size_of::<Self>() + sealed + encoded) as u64)
    }
}

/// A reader's copy of one series' unflushed histograms.
#[derive(Clone, Debug, Default)]
pub(crate) struct HistogramCopy {
    pub(crate) chunks: Vec<Chunk>,
    pub(crate) encoded: Vec<EncodedSample>,
}

impl HistogramCopy {
    pub(crate) fn bytes(&self) -> u64 {
        let chunks: usize = self.chunks.iter().map(|chunk| chunk.bytes.len()).sum();
        let encoded: usize = self.encoded.iter().map(|(_, encoded)| encoded.len() + 16).sum();
        (chunks + encoded) as u64
    }

    /// Decodes the histograms, and adds those in the inclusive window to `out`.
    pub(crate) fn decode(
        &self,
        start_ms: i64,
        end_ms: i64,
        out: &mut HistogramWindow,
    ) -> Result<(), ChunkError> {
        let sealed = histogram_chunk::decode_all(&self.chunks)?;
        let encoded = decode_all(self.encoded.iter().cloned())?;
        for sample in sealed.into_iter().chain(encoded) {
            out.take(start_ms, end_ms, sample);
        }
        Ok(())
    }
}

/// Encodes a histogram in the form in which it is compared and kept.
pub(crate) fn encoded(histogram: &Histogram) -> Arc<[u8]> {
    let mut out = Vec::new();
    histogram.encode(&mut out);
    out.into()
}

fn decode_all(samples: impl IntoIterator<Item = EncodedSample>) -> Result<Vec<HistogramSample>, ChunkError> {
    let decode = |(t, encoded): EncodedSample| -> Result<HistogramSample, HistogramDecodeError> {
        Ok((t, Arc::new(Histogram::decode(&encoded)?)))
    };
    let decoded: Result<Vec<_>, _> = samples.into_iter().map(decode).collect();
    decoded.map_err(|_| ChunkError::Malformed)
}
