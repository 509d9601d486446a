//! The unflushed samples of one series.

pub(crate) mod arena;
pub(crate) mod chunk;
pub(crate) mod heads;
pub(crate) mod histogram_chunk;
pub(crate) mod histogram_head;
mod id_table;
pub(crate) mod series;

use std::collections::BTreeMap;

use quorate_series::SampleColumns;

use crate::head::arena::Arena;
use crate::head::chunk::{Chunk, ChunkError, OpenChunk, OpenCopy, SAMPLES_MAX, Sample};
use crate::head::histogram_head::{HistogramCopy, HistogramHead};

/// The state of a series that each applied sample touches. It is small and kept apart from the labels, because nearly
/// every sample touches a different head. Adjacent ids share cache lines.
#[derive(Debug)]
pub(crate) struct Head {
    /// The time of the newest sample, or `i64::MIN` while the series has none.
    pub(crate) newest_ms: i64,
    /// The bits of the newest float; meaningless when the newest sample is a histogram.
    pub(crate) newest_bits: u64,
    rest: Option<Box<Rest>>,
    open: OpenChunk,
    pub(crate) tenant: u32,
    /// The hash of the labels, stored here because the struct has room for it.
    pub(crate) hash: u32,
}

const _: () = assert!(size_of::<Head>() <= 56);

/// The parts of a head that most series don't need.
#[derive(Debug, Default)]
struct Rest {
    sealed: Vec<Chunk>,
    /// Samples that came out of order.
    late: BTreeMap<i64, u64>,
    /// The unflushed histograms, or `None` in a series of floats.
    histograms: Option<Box<HistogramHead>>,
}

/// The value of `tenant` in the head of a retired series.
const NO_TENANT: u32 = u32::MAX;
/// A flag in `Head::tenant` that marks an ended series. With the flag the number matches no tenant, so that no write
/// finds the series.
pub(crate) const ENDED: u32 = 1 << 31;

impl Head {
    /// Returns the placeholder for a retired series.
    pub(crate) fn retired() -> Self {
        Self::new(NO_TENANT, 0)
    }

    pub(crate) fn is_retired(&self) -> bool {
        self.tenant == NO_TENANT
    }

    pub(crate) fn new(tenant: u32, hash: u32) -> Self {
        Self {
            newest_ms: i64::MIN,
            newest_bits: 0,
            rest: None,
            open: OpenChunk::EMPTY,
            tenant,
            hash,
        }
    }

    /// Prefetches what [`Self::append`] will write to.
    #[inline]
    pub(crate) fn prefetch(&self, arena: &Arena) {
        self.open.prefetch(arena);
    }

    /// Appends a sample later than `newest_ms`.
    #[inline(always)]
    pub(crate) fn append(&mut self, arena: &mut Arena, timestamp_ms: i64, bits: u64) {
        let last = (self.newest_ms, self.newest_bits);
        if arena.is_full() || !self.open.append(arena, last, (timestamp_ms, bits)) {
            self.append_to_next(arena, (timestamp_ms, bits));
        }
        self.newest_ms = timestamp_ms;
        self.newest_bits = bits;
    }

    #[cold]
    fn append_to_next(&mut self, arena: &mut Arena, sample: Sample) {
        self.seal_open(arena);
        if arena.is_full() {
            // The arena is exhausted, which takes billions of samples. Store the sample in the tree of late samples,
            // which has no such limit.
            self.insert_late(sample.0, sample.1);
        } else {
            self.open.begin(sample);
        }
    }

    fn seal_open(&mut self, arena: &mut Arena) {
        if !self.open.is_empty() {
            let chunk = self.open.seal(arena, self.newest_ms);
            self.rest.get_or_insert_default().sealed.push(chunk);
        }
    }

    /// Appends an encoded histogram later than `newest_ms`. The open chunk of floats is sealed first, because that
    /// chunk takes the time of its last sample from `newest_ms`, which this call overwrites.
    pub(crate) fn append_histogram(
        &mut self,
        arena: &mut Arena,
        timestamp_ms: i64,
        encoded: &[u8],
    ) -> Result<(), ChunkError> {
        self.seal_open(arena);
        self.histograms_mut().append(timestamp_ms, encoded)?;
        self.newest_ms = timestamp_ms;
        self.newest_bits = 0;
        Ok(())
    }

    fn histograms_mut(&mut self) -> &mut HistogramHead {
        self.rest
            .get_or_insert_default()
            .histograms
            .get_or_insert_default()
    }

    pub(crate) fn histograms(&self) -> Option<&HistogramHead> {
        self.rest.as_ref()?.histograms.as_deref()
    }

    /// Adds an encoded histogram that arrived out of order. The series must not have a sample with this timestamp yet.
    pub(crate) fn insert_late_histogram(&mut self, timestamp_ms: i64, encoded: &[u8]) {
        self.histograms_mut().insert_late(timestamp_ms, encoded);
    }

    /// Adds a float that arrived out of order. The series must not have a sample with this timestamp yet.
    pub(crate) fn insert_late(&mut self, timestamp_ms: i64, bits: u64) {
        self.rest.get_or_insert_default().late.insert(timestamp_ms, bits);
    }

    /// The value bits of a float at a timestamp.
    pub(crate) fn lookup(&self, arena: &Arena, timestamp_ms: i64) -> Result<Option<u64>, ChunkError> {
        if !self.open.is_empty() {
            let found = self.open.find(arena, self.newest_ms, timestamp_ms);
            if found.is_some() {
                return Ok(found);
            }
        }
        let Some(rest) = &self.rest else { return Ok(None) };
        if let Some(bits) = rest.late.get(&timestamp_ms) {
            return Ok(Some(*bits));
        }
        find_in(&rest.sealed, timestamp_ms)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.open.is_empty() && self.rest.is_none()
    }

    /// Copies the chunks and samples that overlap the inclusive window to `out`.
    pub(crate) fn copy_into(&self, arena: &Arena, start_ms: i64, end_ms: i64, out: &mut HeadCopy) {
        if let Some(rest) = &self.rest {
            out.chunks.extend(
                rest.sealed
                    .iter()
                    .filter(|c| c.overlaps(start_ms, end_ms))
                    .cloned(),
            );
            if start_ms <= end_ms {
                out.late
                    .extend(rest.late.range(start_ms..=end_ms).map(|(t, v)| (*t, *v)));
            }
            if let Some(histograms) = &rest.histograms {
                histograms.copy_into(start_ms, end_ms, &mut out.histograms);
            }
        }
        if !self.open.is_empty() && self.newest_ms >= start_ms {
            out.open = Some(self.open.copy(arena, self.newest_ms)).filter(|open| open.first_ms() <= end_ms);
        }
    }

    /// Returns all samples as sealed chunks, and leaves the head empty.
    pub(crate) fn take(&mut self, arena: &mut Arena) -> Result<HeadChunks, ChunkError> {
        let mut rest = self.rest.take().map(|rest| *rest).unwrap_or_default();
        let histograms = match rest.histograms.take() {
            Some(histograms) => histograms.into_chunks()?,
            None => Vec::new(),
        };
        Ok(HeadChunks {
            floats: self.take_floats(rest, arena)?,
            histograms,
        })
    }

    fn take_floats(&mut self, rest: Rest, arena: &mut Arena) -> Result<Vec<Chunk>, ChunkError> {
        let mut chunks = rest.sealed;
        if !self.open.is_empty() {
            // Reserve exactly one element: this is usually the only chunk, and `push` alone would allocate room for
            // four.
            chunks.reserve_exact(1);
            chunks.push(self.open.seal(arena, self.newest_ms));
        }
        let disjoint = chunks.windows(2).all(|two| two[0].last_ms < two[1].first_ms);
        if disjoint && rest.late.is_empty() {
            return Ok(chunks);
        }
        let mut samples = rest.late;
        for chunk in &chunks {
            chunk::decode(&chunk.bytes, |t, v| {
                samples.insert(t, v);
                true
            })?;
        }
        let samples: Vec<Sample> = samples.into_iter().collect();
        Ok(chunk::encode_in(&samples, arena))
    }

    /// Puts back chunks from [`Self::take`].
    pub(crate) fn put_back(&mut self, chunks: &[Chunk]) {
        self.rest
            .get_or_insert_default()
            .sealed
            .splice(0..0, chunks.iter().cloned());
    }

    /// Puts back chunks of histograms from [`Self::take`].
    pub(crate) fn put_back_histograms(&mut self, chunks: &[Chunk]) {
        self.histograms_mut().put_back(chunks);
    }

    /// Returns the number of chunks, and the bytes of the sealed chunks and the late samples. The arena counts the
    /// bytes of the open chunk.
    pub(crate) fn size(&self) -> (u64, u64) {
        let open = u64::from(!self.open.is_empty());
        let Some(rest) = &self.rest else { return (open, 0) };
        let sealed: usize = rest
            .sealed
            .iter()
            .map(|c| c.bytes.len() + size_of::<Chunk>() + 16)
            .sum();
        let bytes = size_of::<Rest>() + sealed + rest.late.len() * 32;
        let (chunks, encoded) = rest
            .histograms
            .as_ref()
            .map_or((0, 0), |histograms| histograms.size());
        (open + rest.sealed.len() as u64 + chunks, bytes as u64 + encoded)
    }
}

/// The samples that were taken out of a head. In each of the two lists, the chunks are disjoint and in time order.
#[derive(Debug, Default)]
pub(crate) struct HeadChunks {
    pub(crate) floats: Vec<Chunk>,
    pub(crate) histograms: Vec<Chunk>,
}

impl Chunk {
    pub(crate) fn overlaps(&self, start_ms: i64, end_ms: i64) -> bool {
        self.first_ms <= end_ms && self.last_ms >= start_ms
    }
}

/// The value bits at a timestamp in a chunk.
fn find(chunk: &Chunk, timestamp_ms: i64) -> Result<Option<u64>, ChunkError> {
    let mut found = None;
    chunk::decode(&chunk.bytes, |t, v| {
        if t == timestamp_ms {
            found = Some(v);
        }
        t < timestamp_ms
    })?;
    Ok(found)
}

/// The value bits at a timestamp in any of the chunks.
pub(crate) fn find_in(chunks: &[Chunk], timestamp_ms: i64) -> Result<Option<u64>, ChunkError> {
    for chunk in chunks
        .iter()
        .rev()
        .filter(|c| c.overlaps(timestamp_ms, timestamp_ms))
    {
        let found = find(chunk, timestamp_ms)?;
        if found.is_some() {
            return Ok(found);
        }
    }
    Ok(None)
}

/// A reader's copy of one series' unflushed samples.
#[derive(Clone, Debug, Default)]
pub(crate) struct HeadCopy {
    pub(crate) chunks: Vec<Chunk>,
    open: Option<OpenCopy>,
    late: Vec<(i64, u64)>,
    pub(crate) histograms: HistogramCopy,
}

impl HeadCopy {
    /// Calls `visit` with the timestamp and value bits of every float: first those that arrived in order, then the late
    /// ones. If `visit` returns false, the rest of the current chunk is skipped.
    pub(crate) fn floats(&self, mut visit: impl FnMut(i64, u64) -> bool) -> Result<(), ChunkError> {
        for chunk in &self.chunks {
            chunk::decode(&chunk.bytes, &mut visit)?;
        }
        if let Some(open) = &self.open {
            open.decode(&mut visit)?;
        }
        for (t, bits) in &self.late {
            visit(*t, *bits);
        }
        Ok(())
    }

    /// Appends the floats in an inclusive window to `out`. Returns whether the order of time was kept, that is, whether
    /// each float was later than the sample before it in `out`.
    pub(crate) fn append_floats(
        &self,
        window_ms: (i64, i64),
        out: &mut SampleColumns,
    ) -> Result<bool, ChunkError> {
        let mut sorted = true;
        let mut append = |timestamps: &[i64], values: &[f64]| {
            let from = timestamps.partition_point(|t| *t < window_ms.0);
            let to = timestamps.partition_point(|t| *t <= window_ms.1);
            if from < to {
                sorted &= out.timestamps.last().is_none_or(|last| *last < timestamps[from]);
                out.timestamps.extend_from_slice(&timestamps[from..to]);
                out.values.extend_from_slice(&values[from..to]);
            }
        };
        // Decode into arrays, so that the decoder's loop keeps its state in registers.
        let mut timestamps = [0; SAMPLES_MAX];
        let mut values = [0.0; SAMPLES_MAX];
        for sealed in self.chunks.iter().map(Some).chain([None]) {
            let mut count = 0;
            let take = |t, bits| {
                timestamps[count] = t;
                values[count] = f64::from_bits(bits);
                count += 1;
                t <= window_ms.1
            };
            match (sealed, &self.open) {
                (Some(chunk), _) => chunk::decode(&chunk.bytes, take)?,
                (None, Some(open)) => open.decode(take)?,
                (None, None) => {}
            }
            append(&timestamps[..count], &values[..count]);
        }
        for (t, bits) in &self.late {
            append(&[*t], &[f64::from_bits(*bits)]);
        }
        Ok(sorted)
    }

    pub(crate) fn bytes(&self) -> u64 {
        let sealed: usize = self.chunks.iter().map(|c| c.bytes.len()).sum();
        let chunks = sealed + self.open.as_ref().map_or(0, OpenCopy::bytes);
        (chunks + self.late.len() * 16) as u64 + self.histograms.bytes()
    }
}
