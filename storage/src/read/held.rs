//! The data that a selection copies for each series, and the merging of its samples from the archive, RocksDB and
//! memory.

use std::sync::Arc;

use parking_lot::Mutex;
use quorate_series::SampleColumns;
use roaring::RoaringBitmap;
use smallvec::SmallVec;

use super::archived::{ArchiveLookup, ArchivedView, drop_repeats};
use crate::damage::DamageNote;
use crate::disk::block::Block;
use crate::disk::flushed::Flushed;
use crate::disk::index::EndedSeries;
use crate::disk::row_group::{RowGroupReader, Source, Window, metric_number};
use crate::disk::rows::{Db, ReplicaKey, SeriesKey};
use crate::disk::tombstones::Tombstones;
use crate::error::StorageError;
use crate::head::HeadCopy;
use crate::head::chunk::Sample;
use crate::head::histogram_chunk::HistogramWindow;
use crate::head::histogram_head::HistogramCopy;
use crate::shard::{Shard, State};

/// The maximum size of the rows that a thread caches while it reads the series of a selection.
const READER_BYTES_MAX: usize = 16 << 20;

/// The data that a selection copies for one series. It is kept small, because instant queries select very many series.
#[derive(Clone, Debug)]
pub(super) enum Held {
    /// Only the newest sample, because the query needs no more. The second field is the number of series that this
    /// value represents, which is more than 1 only if the query just counts series.
    Newest(Sample, u32),
    Window(Box<SeriesWindow>),
    /// The series, and the hidden series that holds the start timestamps of its samples.
    WithStarts(Box<[Held; 2]>),
    /// A series that ended and was registered again. The list has one element, called a *part* in this file, for each
    /// of the series' ids.
    #[expect(clippy::box_collection, reason = "a vector would make every `Held` larger")]
    Joined(Box<Vec<Held>>),
}

/// A copy of a series' unflushed samples. Its other samples are read on demand.
#[derive(Clone, Debug)]
pub(super) struct SeriesWindow {
    id: u64,
    /// The sort key of the series on disk. It is `None` if the series was never flushed and the window has no archived
    /// days.
    key: Option<SeriesKey>,
    /// The lower and the upper bound of the series' timestamps.
    life_ms: (i64, i64),
    /// Whether the series may have native histograms.
    with_histograms: bool,
    head: HeadCopy,
    view: Arc<View>,
}

/// What the series of one selection share.
#[derive(Debug)]
pub(super) struct View {
    db: Arc<Db>,
    key: ReplicaKey,
    /// Pins the rows that samples are read from.
    pub(super) flushed: Arc<Flushed>,
    /// The blocks that overlap the window, in order of time. If they were ordered by number, a merged block would come
    /// after later flushes, and the samples of every series would have to be sorted.
    blocks: Vec<Block>,
    tombstones: Arc<Tombstones>,
    archived: Option<ArchivedView>,
    start_ms: i64,
    end_ms: i64,
    fills_block_cache: bool,
    /// A pool of idle readers, one for each thread that reads concurrently.
    readers: Mutex<Vec<RowGroupReader>>,
    damage: Arc<DamageNote>,
}

impl View {
    pub(super) fn new(
        shard: &Shard,
        state: &State,
        (start_ms, end_ms): (i64, i64),
        fills_block_cache: bool,
    ) -> Arc<Self> {
        let mut blocks = state.flushed.blocks().to_vec();
        blocks.retain(|block| block.min_ms <= end_ms && block.max_ms >= start_ms);
        blocks.sort_by_key(|block| block.min_ms);
        Arc::new(Self {
            db: shard.db.clone(),
            key: shard.key,
            flushed: state.flushed.clone(),
            blocks,
            tombstones: state.tombstones.clone(),
            archived: ArchivedView::new(&shard.archive, shard.key, &state.archived, (start_ms, end_ms)),
            start_ms,
            end_ms,
            fills_block_cache,
            readers: Mutex::default(),
            damage: shard.damage.clone(),
        })
    }

    pub(super) fn window_ms(&self) -> (i64, i64) {
        (self.start_ms, self.end_ms)
    }

    /// Calls `read` with a reader from the pool, which this thread has to itself until the call returns.
    fn with_reader<T>(
        &self,
        read: impl FnOnce(&mut RowGroupReader) -> Result<T, StorageError>,
    ) -> Result<T, StorageError> {
        let idle = self.readers.lock().pop();
        let mut reader =
            idle.unwrap_or_else(|| RowGroupReader::new(self.key, READER_BYTES_MAX, self.fills_block_cache));
        let found = read(&mut reader);
        self.readers.lock().push(reader);
        found.inspect_err(|error| self.damage.note(error))
    }
}

impl Held {
    /// The approximate memory of one part of a `Joined` series, in bytes.
    pub(super) const PART_BYTES: u64 = (size_of::<Self>() + size_of::<SeriesWindow>()) as u64;

    /// A series of an index block.
    pub(super) fn on_disk(series: EndedSeries, view: &Arc<View>) -> Self {
        Self::of(SeriesWindow {
            id: series.id.into(),
            key: Some(series.key()),
            life_ms: (series.oldest_ms, series.newest_ms),
            with_histograms: series.with_histograms,
            head: HeadCopy::default(),
            view: view.clone(),
        })
    }

    fn of(window: SeriesWindow) -> Self {
        if let Some((archived, series)) = window.in_archive() {
            archived.select(series);
        }
        Self::Window(Box::new(window))
    }

    /// Adds another part of the same series.
    pub(super) fn join(&mut self, part: Self) {
        if let Self::Joined(parts) = self {
            return parts.push(part);
        }
        let first = std::mem::replace(self, Self::Newest((0, 0), 0));
        *self = Self::Joined(Box::new(vec![first, part]));
    }

    /// How many bytes of unflushed chunks were copied.
    pub(super) fn copied_bytes(&self) -> u64 {
        match self {
            Held::Newest(..) => 0,
            Held::Window(window) => window.head.bytes(),
            Held::WithStarts(both) => both.iter().map(Held::copied_bytes).sum(),
            Held::Joined(parts) => parts.iter().map(Held::copied_bytes).sum(),
        }
    }

    fn oldest_ms(&self) -> i64 {
        match self {
            Held::Window(window) => window.life_ms.0,
            _ => i64::MAX,
        }
    }

    /// Returns the id of the series if this is a `Window` of a selection that includes archived days, and `None`
    /// otherwise.
    fn id_beside_archive(&self) -> Option<u64> {
        match self {
            Held::Window(window) => window.view.archived.as_ref().map(|_| window.id),
            _ => None,
        }
    }

    /// Appends the samples to `out`, which is empty unless this is one part of a joined series.
    pub(super) fn samples(&self, out: &mut SampleColumns) -> Result<(), StorageError> {
        match self {
            Held::Newest((t, bits), _) => out.push(*t, f64::from_bits(*bits)),
            Held::Window(window) => window.samples(out)?,
            Held::WithStarts(both) => {
                let mut starts = SampleColumns::new();
                both[0].samples(out)?;
                both[1].samples(&mut starts)?;
                out.set_starts(&starts);
            }
            Held::Joined(parts) => {
                // Read the parts in order of time. They rarely overlap, so the samples usually need no sorting
                // afterwards.
                let mut parts: SmallVec<&Held, 8> = parts.iter().collect();
                // If the selection includes archived days, two parts may have samples with the same timestamp. Then
                // sort by id, so that the sample of the part that was registered first is kept.
                parts.sort_by_key(|part| (part.id_beside_archive(), part.oldest_ms()));
                parts.iter().try_for_each(|part| part.samples(out))?;
                out.put_in_order();
                if parts.iter().any(|part| part.id_beside_archive().is_some()) {
                    drop_repeats(out);
                }
            }
        }
        Ok(())
    }
}

impl SeriesWindow {
    fn in_archive(&self) -> Option<(&ArchivedView, ArchiveLookup)> {
        let archived = self.view.archived.as_ref()?;
        Some((
            archived,
            ArchiveLookup {
                key: self.key?,
                life_ms: self.life_ms,
                with_histograms: self.with_histograms,
            },
        ))
    }

    fn samples(&self, out: &mut SampleColumns) -> Result<(), StorageError> {
        let view = &self.view;
        let start_ms = view.start_ms;
        let end_ms = view.end_ms;
        let mut ends = SmallVec::<usize, 8>::new();
        if let Some((archived, series)) = self.in_archive() {
            view.with_reader(|reader| {
                archived.each_day(series, |day, window| {
                    reader.read(Source::Archived(day), &day.block, series.key, window, out)
                })
            })?;
            ends.push(out.len());
        }
        if !view.blocks.is_empty()
            && let Some(key) = self.key
        {
            let mask = view.tombstones.within(self.id, start_ms, end_ms);
            let window = Window {
                start_ms,
                end_ms,
                mask: &mask,
            };
            view.with_reader(|reader| {
                for block in &view.blocks {
                    // Skip blocks outside of the series' time range. Searching a block for an absent series costs more
                    // than reading a series, and many series are short-lived.
                    if block.max_ms < self.life_ms.0 || block.min_ms > self.life_ms.1 {
                        continue;
                    }
                    reader.read(Source::Local(&view.db), block, key, window, out)?;
                    ends.push(out.len());
                }
                Ok(())
            })?;
        }
        // The samples from each block are sorted, so check the order only at `ends`, where one block follows another.
        let mut sorted = ends.iter().all(|end| {
            let two = end
                .checked_sub(1)
                .and_then(|before| out.timestamps.get(before..end + 1));
            two.is_none_or(|two| two[0] < two[1])
        });
        let damaged = StorageError::chunk(view.key.shard, self.id);
        sorted &= self
            .head
            .append_floats((start_ms, end_ms), out)
            .map_err(damaged)?;
        if self.with_histograms {
            sorted &= !self.histograms(&self.head.histograms, out)?;
        }
        if !sorted {
            out.put_in_order();
            if view.archived.is_some() {
                drop_repeats(out);
            }
        }
        Ok(())
    }

    /// Appends the native histograms in the window, and returns whether there are any.
    fn histograms(&self, unflushed: &HistogramCopy, out: &mut SampleColumns) -> Result<bool, StorageError> {
        let view = &self.view;
        let start_ms = view.start_ms;
        let end_ms = view.end_ms;
        let mut found = HistogramWindow::default();
        if let Some((archived, series)) = self.in_archive() {
            view.with_reader(|reader| {
                archived.each_day(series, |day, window| {
                    reader.read_histograms(Source::Archived(day), &day.block, series.key, window, &mut found)
                })
            })?;
        }
        if let Some(key) = self.key {
            let mask = view.tombstones.over(self.id);
            let window = Window {
                start_ms,
                end_ms,
                mask: &mask,
            };
            view.with_reader(|reader| {
                let is_in_life = |g: &&Block| g.max_ms >= self.life_ms.0 && g.min_ms <= self.life_ms.1;
                let mut blocks = view.blocks.iter().filter(is_in_life);
                blocks.try_for_each(|block| {
                    reader.read_histograms(Source::Local(&view.db), block, key, window, &mut found)
                })
            })?;
        }
        let decoded = unflushed.decode(start_ms, end_ms, &mut found);
        decoded.map_err(StorageError::chunk(view.key.shard, self.id))?;
        if let Some((_, lead)) = found.lead {
            out.lead = Some(lead);
        }
        let any = !found.samples.is_empty();
        for (t, histogram) in found.samples {
            out.push_histogram(t, histogram);
        }
        Ok(any)
    }
}

/// Returns the newest sample of a series from its head. Returns `None` if that sample is outside of the window or may
/// have been deleted, or if the series may have histograms.
#[inline(always)]
pub(super) fn newest(state: &State, view: &View, id: u32) -> Option<Sample> {
    let is_in = |set: &RoaringBitmap| !set.is_empty() && set.contains(id);
    let head = state.table.head(u64::from(id))?;
    let is_known = !is_in(&state.with_histograms) && !is_in(&state.vacant);
    (is_known && (view.start_ms..=view.end_ms).contains(&head.newest_ms))
        .then_some((head.newest_ms, head.newest_bits))
}

/// Copies what the query needs of a series.
pub(super) fn hold(state: &State, view: &Arc<View>, id: u32, newest_only: bool) -> Held {
    // Don't take this shortcut if the window has archived days. Backfill may repeat the timestamp of an archived
    // sample, and then the archived sample wins over the one in the head.
    if newest_only
        && view.archived.is_none()
        && let Some(sample) = newest(state, view, id)
    {
        return Held::Newest(sample, 1);
    }
    let with_histograms = state.with_histograms.contains(id);
    let id = u64::from(id);
    Held::of(SeriesWindow {
        id,
        key: view
            .flushed
            .series_key(id)
            .or_else(|| unflushed_key(state, view, id)),
        life_ms: state.table.life_ms(id),
        with_histograms,
        head: copy_head(state, id, view.start_ms, view.end_ms),
        view: view.clone(),
    })
}

/// Computes the sort key of a series that this replica has never flushed, because the archive may still have samples of
/// it.
fn unflushed_key(state: &State, view: &View, id: u64) -> Option<SeriesKey> {
    view.archived.as_ref()?;
    let tenant = state.table.tenant_name(state.table.tenant_of(id)?);
    Some(SeriesKey {
        metric: metric_number(tenant, &state.table.labels(id)?),
        series: id,
    })
}

/// Copies a series' samples in the window that are in memory. The chunks that a running flush has taken out of the head
/// (`State::frozen`) come first.
pub(crate) fn copy_head(state: &State, id: u64, start_ms: i64, end_ms: i64) -> HeadCopy {
    let mut copy = HeadCopy::default();
    if let Some(frozen) = &state.frozen {
        let chunks = frozen.chunks_of(id).iter();
        copy.chunks
            .extend(chunks.filter(|chunk| chunk.overlaps(start_ms, end_ms)).cloned());
        let histograms = frozen.histograms_of(id).iter();
        let histograms = histograms.filter(|chunk| chunk.overlaps(start_ms, end_ms));
        copy.histograms.chunks.extend(histograms.cloned());
    }
    state.table.copy_head(id, start_ms, end_ms, &mut copy);
    copy
}
