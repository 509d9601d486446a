//! Reading: selection of series, and their samples merged from RocksDB and memory.
//!
//! A selection locks the shard only while it finds the series and copies their open chunks. Flushed rows are read
//! later, without the lock.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_series::{Labels, Matcher, Needs, STALE_NAN_BITS, SampleColumns};
use roaring::RoaringBitmap;
use smallvec::SmallVec;

use crate::disk::flushed::Flushed;
use crate::disk::meta_row::Generation;
use crate::disk::rows::{Db, ReplicaKey};
use crate::disk::slab::{SlabReader, Window};
use crate::disk::tombstones::Tombstones;
use crate::error::StorageError;
use crate::head::HeadCopy;
use crate::head::chunk::Sample;
use crate::head::histogram_chunk::HistogramWindow;
use crate::head::histogram_head::HistogramCopy;
use crate::head::series::SeriesTable;
use crate::index::label_order::Reduced;
use crate::index::pairs::Pairs;
use crate::read::starts::{self, companion_labels};
use crate::shard::{Shard, State};

/// Bytes of rows that a thread keeps between the series that it reads of a selection.
const READER_BYTES_MAX: usize = 16 << 20;
/// Series whose open chunks are fetched into the cache together.
const PREFETCH_SERIES: usize = 32;

/// Bounds of one selection.
#[derive(Clone, Copy, Debug)]
pub struct SelectLimits {
    /// The most series that may match.
    pub max_series: u64,
    /// The most bytes of unflushed chunks copied.
    pub max_head_bytes: u64,
}

impl Default for SelectLimits {
    fn default() -> Self {
        Self {
            max_series: 1_000_000,
            max_head_bytes: 1 << 30,
        }
    }
}

/// A series that matched, with a view of its samples that later writes do not change.
#[derive(Clone, Debug)]
pub struct SelectedSeries {
    /// The series' labels.
    pub labels: Labels,
    held: Held,
}

/// What a selection takes along of a series. Small, because instant queries select very many.
#[derive(Clone, Debug)]
enum Held {
    /// The only sample that is looked at, and how many series it stands for.
    Newest(Sample, u32),
    Window(Box<SeriesWindow>),
    /// The series, and the one that holds the start timestamps of its samples.
    WithStarts(Box<[Held; 2]>),
}

/// What is unflushed of a series; the rest is read when it is asked for.
#[derive(Clone, Debug)]
struct SeriesWindow {
    id: u64,
    /// No sample is older than the first or newer than the second.
    life_ms: (i64, i64),
    /// Whether it may have native histograms.
    with_histograms: bool,
    head: HeadCopy,
    view: Arc<View>,
}

/// What the series of one selection share.
#[derive(Debug)]
struct View {
    db: Arc<Db>,
    key: ReplicaKey,
    /// Pins the rows that samples are read from.
    flushed: Arc<Flushed>,
    /// Those that overlap the window, in order of time: by number, a merged one comes behind later flushes, and the
    /// samples of every series would have to be sorted.
    generations: Vec<Generation>,
    tombstones: Arc<Tombstones>,
    start_ms: i64,
    end_ms: i64,
    /// One for each thread that reads at the same time. Those that are here are used by none.
    readers: Mutex<Vec<SlabReader>>,
}

impl View {
    /// Calls `read` with a reader of this thread's own for as long as that takes.
    fn with_reader<T>(
        &self,
        read: impl FnOnce(&mut SlabReader) -> Result<T, StorageError>,
    ) -> Result<T, StorageError> {
        let idle = self.readers.lock().pop();
        let mut reader = idle.unwrap_or_else(|| SlabReader::new(self.key, READER_BYTES_MAX, true));
        let found = read(&mut reader);
        self.readers.lock().push(reader);
        found
    }
}

impl SelectedSeries {
    /// Replaces `out` by the samples in the selection's window, in time order, with their exact bits.
    pub fn samples(&self, out: &mut SampleColumns) -> Result<(), StorageError> {
        out.clear();
        self.held.samples(out)
    }

    /// How many series it stands for; more than one only under [`Needs::count_only`].
    pub fn stands_for(&self) -> u32 {
        match self.held {
            Held::Newest(_, series) => series,
            _ => 1,
        }
    }
}

impl Held {
    /// How many bytes of unflushed chunks were copied.
    fn copied_bytes(&self) -> u64 {
        match self {
            Held::Newest(..) => 0,
            Held::Window(window) => window.head.bytes(),
            Held::WithStarts(both) => both.iter().map(Held::copied_bytes).sum(),
        }
    }

    /// Fills `out`, which is empty.
    fn samples(&self, out: &mut SampleColumns) -> Result<(), StorageError> {
        match self {
            Held::Newest((t, bits), _) => out.push(*t, f64::from_bits(*bits)),
            Held::Window(window) => window.samples(out)?,
            Held::WithStarts(both) => {
                let mut starts = SampleColumns::new();
                both[0].samples(out)?;
                both[1].samples(&mut starts)?;
                out.set_starts(&starts);
            }
        }
        Ok(())
    }
}

impl SeriesWindow {
    fn samples(&self, out: &mut SampleColumns) -> Result<(), StorageError> {
        let view = &self.view;
        let (start_ms, end_ms) = (view.start_ms, view.end_ms);
        let mut ends = SmallVec::<[usize; 8]>::new();
        if !view.generations.is_empty()
            && let Some(key) = view.flushed.series_key(self.id)
        {
            let mask = view.tombstones.over(self.id);
            let window = Window {
                start_ms,
                end_ms,
                mask: &mask,
            };
            view.with_reader(|reader| {
                for generation in &view.generations {
                    // To find that a series is not there costs more than to read it, and many live for a short time.
                    if generation.max_ms < self.life_ms.0 || generation.min_ms > self.life_ms.1 {
                        continue;
                    }
                    reader.read(&view.db, generation, key, window, out)?;
                    ends.push(out.len());
                }
                Ok(())
            })?;
        }
        // A column ascends; where two meet is looked at.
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
        }
        Ok(())
    }

    /// Appends the native histograms in the window; whether there are any.
    fn histograms(&self, unflushed: &HistogramCopy, out: &mut SampleColumns) -> Result<bool, StorageError> {
        let view = &self.view;
        let (start_ms, end_ms) = (view.start_ms, view.end_ms);
        let mut found = HistogramWindow::default();
        if let Some(key) = view.flushed.series_key(self.id) {
            let mask = view.tombstones.over(self.id);
            let window = Window {
                start_ms,
                end_ms,
                mask: &mask,
            };
            view.with_reader(|reader| {
                let mut generations = view.flushed.generations().iter();
                generations.try_for_each(|generation| {
                    reader.read_histograms(&view.db, generation, key, window, &mut found)
                })
            })?;
        }
        let decoded = unflushed.decode(start_ms, end_ms, &mut found);
        decoded.map_err(StorageError::chunk(view.key.shard, self.id))?;
        out.lead = found.lead.map(|(_, histogram)| histogram);
        let any = !found.samples.is_empty();
        for (t, histogram) in found.samples {
            out.push_histogram(t, histogram);
        }
        Ok(any)
    }
}

impl Shard {
    /// The series of a tenant that pass all matchers and may have samples in the inclusive window of
    /// Unix milliseconds, sorted by labels.
    pub fn select(
        &self,
        tenant: &str,
        matchers: &[Matcher],
        start_ms: i64,
        end_ms: i64,
        limits: &SelectLimits,
    ) -> Result<Vec<SelectedSeries>, StorageError> {
        self.select_needed(tenant, matchers, (start_ms, end_ms), Needs::default(), limits)
    }

    /// [`Self::select`] for readers that don't need everything.
    pub fn select_needed(
        &self,
        tenant: &str,
        matchers: &[Matcher],
        (start_ms, end_ms): (i64, i64),
        needs: Needs<'_>,
        limits: &SelectLimits,
    ) -> Result<Vec<SelectedSeries>, StorageError> {
        self.check_poison()?;
        let state = self.state.read();
        let start_ms = start_ms.max(state.cut_ms(tenant));
        let ids = self.resolve(&state, tenant, matchers, start_ms, end_ms);
        if ids.len() > limits.max_series {
            return Err(StorageError::TooMuch {
                what: "series",
                max: limits.max_series,
            });
        }
        let table = &state.table;
        let Some(index) = table.index_of(tenant).filter(|_| !ids.is_empty()) else {
            return Ok(Vec::new());
        };
        let mut generations = state.flushed.generations().to_vec();
        generations.retain(|generation| generation.min_ms <= end_ms && generation.max_ms >= start_ms);
        generations.sort_by_key(|generation| generation.min_ms);
        let view = Arc::new(View {
            db: self.db.clone(),
            key: self.key,
            flushed: state.flushed.clone(),
            generations,
            tombstones: state.tombstones.clone(),
            start_ms,
            end_ms,
            readers: Mutex::default(),
        });
        let pairs_of = |id: u32| table.pairs_of(u64::from(id));
        let mut reduced = needs.labels.map(|names| Reduced::new(index.pairs(), names));
        let mut selected = Vec::new();
        let ids = match &mut reduced {
            Some(reduced) if needs.newest_only && needs.count_only => {
                count(&state, &view, &ids, (index.pairs(), reduced), &mut selected)
            }
            Some(_) => ids.iter().collect(),
            None => index.in_order(&ids, pairs_of),
        };
        selected.reserve_exact(ids.len());
        let mut bytes = 0;
        let take = |id: u32| hold(&state, &view, id, needs.newest_only);
        let any_starts = !needs.without_starts && needs.labels.is_none() && starts::any(index);
        for (at, id) in ids.iter().copied().enumerate() {
            if !needs.newest_only && at.is_multiple_of(PREFETCH_SERIES) {
                table.prefetch_chunks(&ids[at..ids.len().min(at + PREFETCH_SERIES)], start_ms);
            }
            let labels = match &mut reduced {
                Some(reduced) => reduced.labels(index.pairs(), pairs_of(id)).1.clone(),
                None => index.labels(pairs_of(id)),
            };
            let mut held = take(id);
            if any_starts && let Some(companion) = table.find(tenant, companion_labels(&labels).as_bytes()) {
                // Ids fit, see `SERIES_MAX`.
                held = Held::WithStarts(Box::new([held, take(companion as u32)]));
            }
            bytes += held.copied_bytes();
            if bytes > limits.max_head_bytes {
                return Err(StorageError::TooMuch {
                    what: "bytes of recent samples",
                    max: limits.max_head_bytes,
                });
            }
            selected.push(SelectedSeries { labels, held });
        }
        Ok(selected)
    }

    /// The label sets that pass any of the matcher sets and may have samples in the inclusive window,
    /// sorted. No matcher set selects every series of the tenant.
    pub fn series(
        &self,
        tenant: &str,
        matcher_sets: &[Vec<Matcher>],
        start_ms: i64,
        end_ms: i64,
    ) -> Result<Vec<Labels>, StorageError> {
        self.check_poison()?;
        let state = self.state.read();
        let ids = self.resolve_any(&state, tenant, matcher_sets, start_ms, end_ms);
        let mut labels = labels_of(&state.table, &ids);
        drop(state);
        labels.sort();
        Ok(labels)
    }

    /// The label names of those series, sorted.
    pub fn label_names(
        &self,
        tenant: &str,
        matcher_sets: &[Vec<Matcher>],
        start_ms: i64,
        end_ms: i64,
    ) -> Result<Vec<String>, StorageError> {
        self.check_poison()?;
        let state = self.state.read();
        let ids = self.resolve_any(&state, tenant, matcher_sets, start_ms, end_ms);
        let Some(index) = state.table.index_of(tenant) else {
            return Ok(Vec::new());
        };
        if index.are_few(&ids) {
            let labels = labels_of(&state.table, &ids);
            return Ok(distinct(labels.iter().flatten().map(|(name, _)| name)));
        }
        let within = index.unless_all(&ids);
        let mut names: Vec<String> = index.names(within).map(str::to_owned).collect();
        drop(state);
        names.sort_unstable();
        Ok(names)
    }

    /// The values of a label on those series, sorted.
    pub fn label_values(
        &self,
        tenant: &str,
        name: &str,
        matcher_sets: &[Vec<Matcher>],
        start_ms: i64,
        end_ms: i64,
    ) -> Result<Vec<String>, StorageError> {
        self.check_poison()?;
        let state = self.state.read();
        let ids = self.resolve_any(&state, tenant, matcher_sets, start_ms, end_ms);
        let Some(index) = state.table.index_of(tenant) else {
            return Ok(Vec::new());
        };
        if index.are_few(&ids) {
            let labels = labels_of(&state.table, &ids);
            return Ok(distinct(labels.iter().filter_map(|labels| labels.get(name))));
        }
        let within = index.unless_all(&ids);
        Ok(index.values(name, within).map(str::to_owned).collect())
    }

    fn resolve_any(
        &self,
        state: &State,
        tenant: &str,
        matcher_sets: &[Vec<Matcher>],
        start_ms: i64,
        end_ms: i64,
    ) -> RoaringBitmap {
        let start_ms = start_ms.max(state.cut_ms(tenant));
        if matcher_sets.is_empty() {
            return self.resolve(state, tenant, &[], start_ms, end_ms);
        }
        let mut all = RoaringBitmap::new();
        for matchers in matcher_sets {
            all |= self.resolve(state, tenant, matchers, start_ms, end_ms);
        }
        all
    }

    fn resolve(
        &self,
        state: &State,
        tenant: &str,
        matchers: &[Matcher],
        start_ms: i64,
        end_ms: i64,
    ) -> RoaringBitmap {
        let table: &SeriesTable = &state.table;
        let Some(index) = table.index_of(tenant) else {
            return RoaringBitmap::new();
        };
        if index.rules_out(matchers) {
            return RoaringBitmap::new();
        }
        let active = state.activity.within(start_ms, end_ms);
        let mut ids = index.resolve(matchers, Some(&*active), |id| table.pairs_of(u64::from(id)));
        starts::leave_out(index, matchers, &mut ids);
        let mut outside = RoaringBitmap::new();
        ids.iter().for_each(|id| {
            let (oldest_ms, newest_ms) = life_ms(table, u64::from(id));
            if oldest_ms > end_ms || newest_ms < start_ms {
                outside.insert(id);
            }
        });
        ids - outside
    }
}

fn labels_of(table: &SeriesTable, ids: &RoaringBitmap) -> Vec<Labels> {
    ids.iter().filter_map(|id| table.labels(u64::from(id))).collect()
}

/// Sorted, each once.
fn distinct<'t>(texts: impl Iterator<Item = &'t str>) -> Vec<String> {
    BTreeSet::from_iter(texts)
        .into_iter()
        .map(str::to_owned)
        .collect()
}

/// Gives `counted`, which is empty, one series for all that `reduced` leaves with the same labels. Returns the series
/// whose samples have to be looked at instead.
fn count(
    state: &State,
    view: &View,
    ids: &RoaringBitmap,
    (pairs, reduced): (&Pairs, &mut Reduced),
    counted: &mut Vec<SelectedSeries>,
) -> Vec<u32> {
    let mut others = Vec::new();
    ids.iter().for_each(|id| {
        let Some(sample) = newest(state, view, id).filter(|(_, bits)| *bits != STALE_NAN_BITS) else {
            return others.push(id);
        };
        let (number, labels) = reduced.labels(pairs, state.table.pairs_of(u64::from(id)));
        match counted.get_mut(number).map(|one| &mut one.held) {
            Some(Held::Newest(_, series)) => *series += 1,
            _ => counted.push(SelectedSeries {
                labels: labels.clone(),
                held: Held::Newest(sample, 1),
            }),
        }
    });
    others
}

/// The newest sample of a series, if it is in the window. A head knows it, unless it is a histogram or was deleted.
#[inline(always)]
fn newest(state: &State, view: &View, id: u32) -> Option<Sample> {
    let is_in = |set: &RoaringBitmap| !set.is_empty() && set.contains(id);
    let head = state.table.head(u64::from(id))?;
    let is_known = !is_in(&state.with_histograms) && !is_in(&state.vacant);
    (is_known && (view.start_ms..=view.end_ms).contains(&head.newest_ms))
        .then_some((head.newest_ms, head.newest_bits))
}

/// Takes along what is needed of a series.
fn hold(state: &State, view: &Arc<View>, id: u32, newest_only: bool) -> Held {
    if newest_only && let Some(sample) = newest(state, view, id) {
        return Held::Newest(sample, 1);
    }
    let with_histograms = state.with_histograms.contains(id);
    let id = u64::from(id);
    Held::Window(Box::new(SeriesWindow {
        id,
        life_ms: life_ms(&state.table, id),
        with_histograms,
        head: copy_head(state, id, view.start_ms, view.end_ms),
        view: view.clone(),
    }))
}

/// Bounds of a series' timestamps, inclusive.
fn life_ms(table: &SeriesTable, id: u64) -> (i64, i64) {
    let newest_ms = table.head(id).map_or(i64::MIN, |head| head.newest_ms);
    (table.oldest_ms(id).unwrap_or(i64::MAX), newest_ms)
}

/// Copies what memory holds of a series in the window, frozen chunks first.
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
