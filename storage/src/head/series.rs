//! The series of a shard: ids in order of registration, labels, index, and each series' head.

use hashbrown::HashMap;
use quorate_series::{LabelError, Labels, labels};
use roaring::RoaringBitmap;
use smallvec::SmallVec;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::head::arena::{Arena, prefetch};
use crate::head::chunk::{Chunk, ChunkError};
use crate::head::heads::Heads;
use crate::head::id_table::IdTable;
use crate::head::{ENDED, Head, HeadChunks, HeadCopy};
use crate::index::pair_lists::{PairIter, PairLists};
use crate::index::postings::TenantIndex;

/// The maximum number of series that a shard ever registers, whatever its limits say, because postings hold 32-bit ids.
pub(crate) const SERIES_MAX: u64 = u32::MAX as u64 - 1;

/// The minimum number of retired series that triggers a rebuild of the index. Their number must also be at least a
/// quarter of the number of live series.
const REBUILD_MIN: u64 = 1024;

/// While a series is looked up, the hash table's bucket is prefetched for the series that comes this many positions
/// later.
const LOOK_AHEAD: usize = 4;

/// The chunks of several series, by ascending id. The chunks of each series are disjoint and in time order.
pub(crate) type SeriesChunks = Vec<(u64, Vec<Chunk>)>;

/// The id of each series in a part, or `None` for a series without an id.
pub(crate) type SeriesIds = SmallVec<Option<u64>, 1>;

/// The state of a series that is needed to apply entries, apart from its samples.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SeriesState {
    pub(crate) oldest_ms: i64,
    pub(crate) newest_ms: i64,
    pub(crate) newest_bits: u64,
}

#[derive(Debug)]
struct Tenant {
    name: Box<str>,
    index: TenantIndex,
}

/// All series of a shard that are in memory. Ids start at 1 and are assigned in order. Here a series counts as
/// *retired* as soon as it is removed from the table, even if it is an ended series that lives on in an index block.
/// Its id is never reused.
///
/// The data is stored in columns: heads for applying samples, pairs for the labels, and a hash table for finding ids.
#[derive(Debug, Default)]
pub(crate) struct SeriesTable {
    tenants: Vec<Tenant>,
    tenant_numbers: HashMap<Box<str>, u32>,
    heads: Heads,
    arena: Arena,
    pairs: PairLists,
    by_hash: IdTable,
    /// The number of retired series that are still in the index, the pairs and `by_hash`.
    dead: u64,
    /// Series that take no more samples, and wait for a flush to move them to disk.
    ended: RoaringBitmap,
    /// An upper bound of the ended series' timestamps.
    ended_ms: Option<i64>,
}

/// A breakdown of a table's memory, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TableBytes {
    /// Heads without their samples, and the table that finds ids.
    pub(crate) series: u64,
    /// The pairs of each series.
    pub(crate) labels: u64,
    /// Names and values.
    pub(crate) symbols: u64,
    pub(crate) postings: u64,
    /// Open and sealed chunks.
    pub(crate) chunks: u64,
    /// The number of open and sealed chunks.
    pub(crate) chunk_count: u64,
}

impl SeriesTable {
    /// How many series there are, retired ones not included.
    pub(crate) fn len(&self) -> u64 {
        self.heads.live()
    }

    /// How many series there are that have not ended.
    pub(crate) fn open_series(&self) -> u64 {
        self.len() - self.ended.len()
    }

    /// Returns the series that have not ended, each with the time of its newest sample.
    pub(crate) fn newest_of_open(&self) -> impl Iterator<Item = (u32, i64)> {
        let open = self.heads.iter().filter(|(_, head)| head.tenant & ENDED == 0);
        open.map(|(slot, head)| (slot as u32 + 1, head.newest_ms))
    }

    /// The series that have ended and are still in memory.
    pub(crate) fn ended(&self) -> &RoaringBitmap {
        &self.ended
    }

    /// An upper bound of the ended series' timestamps.
    pub(crate) fn ended_ms(&self) -> Option<i64> {
        self.ended_ms
    }

    /// Marks series as ended, which hides them from writes. Their labels can then be registered again under new ids.
    pub(crate) fn end<I: IntoIterator<Item = u32>>(&mut self, ids: I) {
        for id in ids {
            if let Some((head, _)) = self.head_mut(id.into()) {
                head.tenant |= ENDED;
                let newest_ms = head.newest_ms;
                self.ended_ms = self.ended_ms.max(Some(newest_ms));
                self.ended.insert(id);
            }
        }
    }

    /// The ended series in memory that have these labels.
    pub(crate) fn find_ended(&self, tenant: u32, labels: &[u8]) -> SmallVec<u32, 1> {
        let hash = hash(tenant, labels);
        let mut found = SmallVec::new();
        self.by_hash.find(hash, |id| {
            if self.is_series(id, (tenant | ENDED, hash), labels) {
                found.push(id);
            }
            false
        });
        found
    }

    /// The names of the tenants that have, or had, series here.
    pub(crate) fn tenants(&self) -> impl Iterator<Item = &str> {
        self.tenants.iter().map(|tenant| &*tenant.name)
    }

    /// Returns the arena that holds the samples of the heads.
    pub(crate) fn arena(&self) -> &Arena {
        &self.arena
    }

    /// Bounds of a series' timestamps, inclusive.
    #[inline]
    pub(crate) fn life_ms(&self, id: u64) -> (i64, i64) {
        let newest_ms = self.head(id).map_or(i64::MIN, |head| head.newest_ms);
        (self.oldest_ms(id).unwrap_or(i64::MAX), newest_ms)
    }

    /// Whether a series may have samples in an inclusive window.
    #[inline]
    pub(crate) fn lives_in(&self, id: u32, (start_ms, end_ms): (i64, i64)) -> bool {
        let (oldest_ms, newest_ms) = self.life_ms(id.into());
        oldest_ms <= end_ms && newest_ms >= start_ms
    }

    /// Returns the series in `ids` that may have samples in the window.
    pub(crate) fn living_in(&self, ids: RoaringBitmap, window_ms: (i64, i64)) -> RoaringBitmap {
        let mut outside = RoaringBitmap::new();
        ids.iter().for_each(|id| {
            if !self.lives_in(id, window_ms) {
                outside.insert(id);
            }
        });
        ids - outside
    }

    /// The id that the next series gets.
    pub(crate) fn next_id(&self) -> u64 {
        self.heads.len() as u64 + 1
    }

    /// Skips the ids before `id`, as if their series had been retired.
    pub(crate) fn skip_to(&mut self, id: u64) {
        let slot = slot(id).unwrap_or_default();
        self.heads.skip_to(slot);
        self.pairs.skip_to(slot);
    }

    /// The ids of all series, ascending.
    pub(crate) fn ids(&self) -> impl Iterator<Item = u64> {
        self.heads.iter().map(|(slot, _)| slot as u64 + 1)
    }

    /// Returns the number by which this table refers to a tenant, or `None` if the tenant has had no series here.
    pub(crate) fn tenant(&self, name: &str) -> Option<u32> {
        self.tenant_numbers.get(name).copied()
    }

    pub(crate) fn tenant_name(&self, number: u32) -> &str {
        self.tenants
            .get(number as usize)
            .map_or("", |tenant| &tenant.name)
    }

    pub(crate) fn index(&self, tenant: u32) -> Option<&TenantIndex> {
        self.tenants.get(tenant as usize).map(|tenant| &tenant.index)
    }

    /// Returns the index of the tenant with this name, or `None` if the tenant has had no series here.
    pub(crate) fn index_of(&self, tenant: &str) -> Option<&TenantIndex> {
        self.index(self.tenant(tenant)?)
    }

    /// A series' head, with the arena that its samples lie in.
    #[inline]
    pub(crate) fn head_mut(&mut self, id: u64) -> Option<(&mut Head, &mut Arena)> {
        let head = self.heads.get_mut(slot(id)?).filter(|head| !head.is_retired())?;
        Some((head, &mut self.arena))
    }

    /// Like `head_mut`, but only if the series belongs to `tenant` and has not ended.
    #[inline]
    pub(crate) fn head_of(&mut self, tenant: Option<u32>, id: u64) -> Option<(&mut Head, &mut Arena)> {
        // This also excludes retired series, whose `tenant` is no real tenant's number.
        let head = self
            .heads
            .get_mut(slot(id)?)
            .filter(|head| Some(head.tenant) == tenant)?;
        Some((head, &mut self.arena))
    }

    /// Prefetches the head of a series.
    #[inline]
    pub(crate) fn prefetch_head(&self, id: u64) {
        if let Some(head) = slot(id).and_then(|slot| self.heads.get(slot)) {
            prefetch(head);
        }
    }

    /// Prefetches what a sample of the series will be written to.
    #[inline]
    pub(crate) fn prefetch(&self, id: u64) {
        if let Some(head) = slot(id).and_then(|slot| self.heads.get(slot)) {
            head.prefetch(&self.arena);
        }
    }

    #[inline]
    pub(crate) fn head(&self, id: u64) -> Option<&Head> {
        self.heads.get(slot(id)?).filter(|head| !head.is_retired())
    }

    /// Builds the labels of a series from its pairs.
    pub(crate) fn labels(&self, id: u64) -> Option<Labels> {
        let index = self.index(self.tenant_of(id)?)?;
        Some(index.labels(self.pairs_of(id)))
    }

    /// The pairs of a series, numbered by its tenant's index.
    #[inline]
    pub(crate) fn pairs_of(&self, id: u64) -> PairIter<'_> {
        self.pairs.get(slot(id).unwrap_or(usize::MAX))
    }

    /// The number of a series' tenant.
    pub(crate) fn tenant_of(&self, id: u64) -> Option<u32> {
        Some(self.head(id)?.tenant & !ENDED)
    }

    /// What recovery needs of a series.
    pub(crate) fn state_of(&self, id: u64) -> Option<SeriesState> {
        let head = self.head(id)?;
        Some(SeriesState {
            oldest_ms: self.oldest_ms(id)?,
            newest_ms: head.newest_ms,
            newest_bits: head.newest_bits,
        })
    }

    /// Restores a state from [`Self::state_of`]. Returns `false` if the series is not registered.
    #[must_use]
    pub(crate) fn restore(&mut self, id: u64, state: SeriesState) -> bool {
        let Some((head, _)) = self.head_mut(id) else {
            return false;
        };
        head.newest_ms = state.newest_ms;
        head.newest_bits = state.newest_bits;
        let oldest_ms = slot(id).and_then(|slot| self.heads.oldest_ms_mut(slot));
        oldest_ms.map(|oldest_ms| *oldest_ms = state.oldest_ms).is_some()
    }

    /// A lower bound of the series' timestamps; `i64::MAX` while it has no sample.
    #[inline]
    pub(crate) fn oldest_ms(&self, id: u64) -> Option<i64> {
        self.heads.oldest_ms(slot(id)?)
    }

    /// Notes a timestamp that may be the series' oldest.
    pub(crate) fn note_oldest(&mut self, id: u64, timestamp_ms: i64) {
        if let Some(oldest_ms) = slot(id).and_then(|slot| self.heads.oldest_ms_mut(slot)) {
            *oldest_ms = (*oldest_ms).min(timestamp_ms);
        }
    }

    /// Empties all heads, and returns their chunks of floats and of histograms, each in order of ids. The error names
    /// the series whose chunks are damaged.
    pub(crate) fn take_heads(&mut self) -> Result<(SeriesChunks, SeriesChunks), (u64, ChunkError)> {
        let mut floats = Vec::new();
        let mut histograms = Vec::new();
        for (slot, head) in self.heads.iter_mut() {
            if !head.is_empty() {
                let id = slot as u64 + 1;
                let taken = head.take(&mut self.arena).map_err(|error| (id, error))?;
                if !taken.floats.is_empty() {
                    floats.push((id, taken.floats));
                }
                if !taken.histograms.is_empty() {
                    histograms.push((id, taken.histograms));
                }
            }
        }
        self.arena.clear();
        Ok((floats, histograms))
    }

    /// Empties one head.
    pub(crate) fn take_head(&mut self, id: u64) -> Result<HeadChunks, ChunkError> {
        match self.head_mut(id).filter(|(head, _)| !head.is_empty()) {
            Some((head, arena)) => head.take(arena),
            None => Ok(HeadChunks::default()),
        }
    }

    /// Puts back chunks from [`Self::take_head`].
    pub(crate) fn put_back(&mut self, id: u64, chunks: &[Chunk]) {
        if let Some((head, _)) = self.head_mut(id) {
            head.put_back(chunks);
        }
    }

    /// Puts back chunks of histograms from [`Self::take_head`].
    pub(crate) fn put_back_histograms(&mut self, id: u64, chunks: &[Chunk]) {
        if let Some((head, _)) = self.head_mut(id) {
            head.put_back_histograms(chunks);
        }
    }

    /// Prefetches the open chunks of the series in `ids` whose newest sample is at or after `start_ms`.
    pub(crate) fn prefetch_chunks(&self, ids: &[u32], start_ms: i64) {
        let heads = ids.iter().filter_map(|id| self.head(u64::from(*id)));
        let mut chains: Vec<_> = heads
            .filter(|head| head.newest_ms >= start_ms)
            .map(|head| head.open.chain)
            .collect();
        self.arena.prefetch_whole(&mut chains);
    }

    /// Copies a head's samples in the inclusive window to `out`.
    pub(crate) fn copy_head(&self, id: u64, start_ms: i64, end_ms: i64, out: &mut HeadCopy) {
        if let Some(head) = self.head(id) {
            head.copy_into(&self.arena, start_ms, end_ms, out);
        }
    }

    pub(crate) fn find(&self, tenant: &str, labels: &[u8]) -> Option<u64> {
        let number = self.tenant(tenant)?;
        self.find_hashed(number, labels, hash(number, labels))
    }

    fn find_hashed(&self, tenant: u32, labels: &[u8], hash: u32) -> Option<u64> {
        let same = |id: u32| self.is_series(id, (tenant, hash), labels);
        self.by_hash.find(hash, same).map(u64::from)
    }

    /// Whether series `id` has this tenant, hash and labels. The hash only finds candidates, so the full bytes are
    /// compared. Retired series belong to no tenant.
    #[inline]
    fn is_series(&self, id: u32, (tenant, hash): (u32, u32), labels: &[u8]) -> bool {
        let slot = id as usize - 1;
        let of_tenant = |head: &Head| head.hash == hash && head.tenant == tenant;
        let same = |index: &TenantIndex| index.same(self.pairs.get(slot), labels);
        self.heads.get(slot).is_some_and(of_tenant) && self.index(tenant & !ENDED).is_some_and(same)
    }

    /// Returns the ids of series by their canonical label bytes, and registers those that are new. `admit` is called
    /// for each series with its index in `series` and the id that it has or would get. The result for a series is
    /// `None` if `admit` refuses it, or if the series is new and the table is full. Fails if the bytes of a new series
    /// are not canonical.
    pub(crate) fn find_or_register(
        &mut self,
        tenant: &str,
        series: &[&[u8]],
        mut admit: impl FnMut(usize, u64) -> bool,
    ) -> Result<SeriesIds, LabelError> {
        // A new tenant gets the next number.
        let number = self.tenant(tenant).unwrap_or(self.tenants.len() as u32);
        let hashes: SmallVec<u32, 1> = series.iter().map(|labels| hash(number, labels)).collect();
        let mut ids = SmallVec::with_capacity(series.len());
        for (at, (labels, hash)) in series.iter().zip(&hashes).enumerate() {
            if let Some(later) = hashes.get(at + LOOK_AHEAD) {
                self.by_hash.prefetch(*later);
            }
            let mut id = self.find_hashed(number, labels, *hash);
            if let Some(id) = id {
                ids.push(Some(id).filter(|id| admit(at, *id)));
                continue;
            }
            labels::check_canonical(labels)?;
            if self.next_id() <= SERIES_MAX && admit(at, self.next_id()) {
                if number as usize == self.tenants.len() {
                    self.tenants.push(Tenant {
                        name: tenant.into(),
                        index: TenantIndex::default(),
                    });
                    self.tenant_numbers.insert(tenant.into(), number);
                }
                id = self.add(number, *hash, labels);
            }
            ids.push(id);
        }
        Ok(ids)
    }

    fn add(&mut self, tenant: u32, hash: u32, labels: &[u8]) -> Option<u64> {
        let id = u32::try_from(self.next_id()).ok()?;
        let index = &mut self.tenants.get_mut(tenant as usize)?.index;
        let pairs = index.intern(labels::canonical_pairs(labels))?;
        if !self.pairs.push(pairs) {
            return None;
        }
        index.insert_last(id);
        self.heads.push(Head::new(tenant, hash));
        if !self.by_hash.insert(hash, id) {
            self.rehash();
        }
        Some(u64::from(id))
    }

    /// Rebuilds `by_hash` from the series that are not retired.
    fn rehash(&mut self) {
        let series = self.heads.iter().map(|(slot, head)| (head.hash, slot as u32 + 1));
        self.by_hash.replace(self.heads.live() as usize, series);
    }

    /// Retires series, whose heads must be empty.
    pub(crate) fn retire(&mut self, ids: &RoaringBitmap) {
        for id in ids {
            let slot = id as usize - 1;
            if self.head(u64::from(id)).is_some() {
                self.heads.retire(slot);
                self.dead += 1;
            }
        }
        self.ended -= ids;
        if self.ended.is_empty() {
            self.ended_ms = None;
        }
        for tenant in &mut self.tenants {
            tenant.index.retire(ids);
        }
        if self.dead >= REBUILD_MIN.max(self.len() / 4) {
            self.rebuild();
        }
    }

    /// Rebuilds the index and the pairs, dropping the pairs that only retired series had. The numbers of pairs change,
    /// but they are not visible outside.
    fn rebuild(&mut self) {
        let mut pairs = PairLists::default();
        let mut tenants: Vec<TenantIndex> = Vec::new();
        tenants.resize_with(self.tenants.len(), TenantIndex::default);
        let mut labels = Vec::new();
        for (slot, head) in self.heads.iter() {
            let number = (head.tenant & !ENDED) as usize;
            let (Some(old), Some(new)) = (self.tenants.get(number), tenants.get_mut(number)) else {
                continue;
            };
            labels.clear();
            old.index.write_labels(self.pairs.get(slot), &mut labels);
            pairs.skip_to(slot);
            // Neither `intern` nor `push` can fail, because there are no more pairs than before.
            if let Some(numbers) = new.intern(labels::canonical_pairs(&labels)) {
                let _ = pairs.push(numbers);
            }
            new.insert_last(slot as u32 + 1);
        }
        pairs.skip_to(self.heads.len());
        self.pairs = pairs;
        for (tenant, index) in self.tenants.iter_mut().zip(tenants) {
            tenant.index = index;
        }
        self.rehash();
        self.dead = 0;
    }

    /// Registers a series that [`Self::find`] does not know, by its canonical label bytes, and returns its id. Returns
    /// `None` if the bytes are not canonical or the table is full.
    pub(crate) fn register(&mut self, tenant: &str, labels: &[u8]) -> Option<u64> {
        self.find_or_register(tenant, &[labels], |_, _| true)
            .ok()?
            .pop()?
    }

    /// Returns a breakdown of the table's memory. This visits all heads.
    pub(crate) fn memory(&self) -> TableBytes {
        let mut bytes = TableBytes {
            series: self.heads.memory_bytes() + self.by_hash.memory_bytes(),
            labels: self.pairs.memory_bytes(),
            chunks: self.arena.bytes(),
            ..TableBytes::default()
        };
        for tenant in &self.tenants {
            let (symbols, postings) = tenant.index.memory_bytes();
            bytes.symbols += symbols;
            bytes.postings += postings;
        }
        for (_, head) in self.heads.iter() {
            let (count, size) = head.size();
            bytes.chunk_count += count;
            bytes.chunks += size;
        }
        bytes
    }
}

#[inline]
fn slot(id: u64) -> Option<usize> {
    usize::try_from(id.checked_sub(1)?).ok()
}

fn hash(tenant: u32, labels: &[u8]) -> u32 {
    xxh3_64_with_seed(labels, u64::from(tenant)) as u32
}
