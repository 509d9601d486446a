//! Caches the id of each series, keyed by a hash of its label bytes as they arrived, so that labels are neither sorted
//! nor compared again. This is only a cache: a miss costs time, and if an id is stale, the shard asks for the labels.
//!
//! The series of a scrape come in the same order every time. So series are kept in the order in which they were learnt,
//! and a look-up first tries the entry after the last hit. Memory is then read from front to back, whereas a hash table
//! would miss the CPU's caches for every series.

use std::num::NonZeroU16;
use std::time::{Duration, Instant};

use hashbrown::HashTable;
use parking_lot::{RwLock, RwLockReadGuard};

/// The cache has two *generations* of entries, `young` and `old`. When `young` ends, it replaces `old`, whose entries
/// are dropped. A generation with fewer series than this is never ended early: it ends only when it is full.
const GENERATION_MIN: usize = 1 << 16;
/// A generation with at least `GENERATION_MIN` series ends after this time, so that series that nobody sends any more
/// are forgotten.
const GENERATION_AGE_MAX: Duration = Duration::from_secs(2 * 3600);

/// The shard and the id of a series.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KnownSeries {
    /// The shard of the series.
    pub shard: u32,
    /// The id of the series in its shard.
    pub id: u64,
}

/// A bounded map from hash to series. When it is full, or much of it is stale, its older half is dropped.
pub struct SeriesCache {
    state: RwLock<State>,
    per_generation: usize,
}

#[derive(Default)]
struct State {
    young: Generation,
    old: Generation,
    epoch: u64,
    /// The number of entries that `young` may reach before [`SeriesCache::forget_stale`] asks again how many series are
    /// receiving samples.
    expected: usize,
}

impl State {
    fn begin_generation(&mut self) {
        self.old = std::mem::take(&mut self.young);
    }
}

#[derive(Default)]
struct Generation {
    entries: Vec<Entry>,
    /// Positions in `entries` by key.
    index: HashTable<u32>,
    /// When [`SeriesCache::forget_stale`] first saw this generation with [`GENERATION_MIN`] series.
    since: Option<Instant>,
}

/// A cached series. The struct has no padding, because a node has millions of them.
#[repr(C, packed(2))]
struct Entry {
    key: u128,
    id: u64,
    /// `None` once the series is forgotten.
    shard: Option<NonZeroU16>,
}

impl SeriesCache {
    /// A cache of at most `capacity` series.
    pub fn new(capacity: usize) -> SeriesCache {
        SeriesCache {
            state: RwLock::default(),
            per_generation: (capacity / 2).clamp(1, u32::MAX as usize),
        }
    }

    /// Clears the cache if the ring has changed. An id is valid only within its shard, and a series may now belong to
    /// another shard.
    pub(super) fn enter_epoch(&self, epoch: u64) {
        if self.state.read().epoch == epoch {
            return;
        }
        let mut state = self.state.write();
        if state.epoch != epoch {
            *state = State {
                epoch,
                ..State::default()
            };
        }
    }

    /// Begins the look-ups for the series of one request, which should be made in the request's order.
    pub(super) fn look_up(&self) -> LookUp<'_> {
        LookUp {
            state: self.state.read(),
            expected: 0,
            strayed: 0,
            learnt: Vec::new(),
        }
    }

    /// Remembers series, in the order in which they will be looked up.
    pub fn insert(&self, series: impl IntoIterator<Item = (u128, KnownSeries)>) {
        let mut series = series.into_iter().peekable();
        if series.peek().is_none() {
            return;
        }
        let mut state = self.state.write();
        for (key, known) in series {
            // Count `entries` rather than `index`, because a forgotten series still occupies its entry.
            if state.young.entries.len() >= self.per_generation {
                state.begin_generation();
            }
            state.young.put(key, known);
        }
    }

    /// Drops the older generation if the younger generation has reached `GENERATION_AGE_MAX`, or has twice as many
    /// entries as there are series that receive samples. `open_series` returns the number of such series, if this node
    /// knows it.
    ///
    /// Series that are in use survive, because a look-up moves them to the younger generation.
    pub(super) fn forget_stale(&self, now: Instant, open_series: impl FnOnce() -> Option<u64>) {
        let is_old = |state: &State| {
            state
                .young
                .since
                .is_some_and(|since| now >= since + GENERATION_AGE_MAX)
        };
        {
            let state = self.state.read();
            let series = state.young.entries.len();
            if series < GENERATION_MIN
                || (state.young.since.is_some() && series < state.expected && !is_old(&state))
            {
                return;
            }
        }
        let expected = open_series().and_then(|series| usize::try_from(2 * series).ok());
        let mut state = self.state.write();
        state.expected = expected.unwrap_or(usize::MAX).max(GENERATION_MIN);
        state.young.since.get_or_insert(now);
        if state.young.entries.len() >= state.expected || is_old(&state) {
            state.begin_generation();
        }
    }

    /// Forgets a series.
    pub(super) fn remove(&self, key: u128) {
        let mut state = self.state.write();
        state.young.remove(key);
        state.old.remove(key);
    }

    /// Returns the number of cached series.
    pub(super) fn len(&self) -> usize {
        let state = self.state.read();
        state.young.index.len() + state.old.index.len()
    }
}

impl Generation {
    /// The position of a series.
    fn find(&self, key: u128) -> Option<u32> {
        self.index
            .find(key as u64, |at| {
                self.entries.get(*at as usize).is_some_and(|s| s.key == key)
            })
            .copied()
    }

    fn at(&self, position: u32, key: u128) -> Option<KnownSeries> {
        let entry = self.entries.get(position as usize)?;
        (entry.key == key).then_some(KnownSeries {
            shard: entry.shard?.get().into(),
            id: entry.id,
        })
    }

    fn put(&mut self, key: u128, known: KnownSeries) {
        let entry = Entry {
            key,
            id: known.id,
            shard: u16::try_from(known.shard).ok().and_then(NonZeroU16::new),
        };
        if let Some(position) = self.find(key)
            && let Some(old) = self.entries.get_mut(position as usize)
        {
            *old = entry;
            return;
        }
        let position = self.entries.len() as u32;
        self.entries.push(entry);
        let entries = &self.entries;
        let hash = |at: &u32| entries.get(*at as usize).map_or(0, |entry| entry.key as u64);
        self.index.insert_unique(key as u64, position, hash);
    }

    fn remove(&mut self, key: u128) {
        let entries = &mut self.entries;
        let is = |at: &u32| entries.get(*at as usize).is_some_and(|entry| entry.key == key);
        if let Ok(indexed) = self.index.find_entry(key as u64, is) {
            let (position, _) = indexed.remove();
            if let Some(entry) = entries.get_mut(position as usize) {
                entry.shard = None;
            }
        }
    }
}

/// The look-ups of one request.
pub(super) struct LookUp<'a> {
    state: RwLockReadGuard<'a, State>,
    /// The position at which the next series is expected.
    expected: u32,
    /// The position that is tried second: the entry after the last series that was found through the hash table. If
    /// this guess is right, the two guesses swap.
    strayed: u32,
    learnt: Vec<(u128, KnownSeries)>,
}

impl LookUp<'_> {
    /// Returns the cached series with this key.
    pub(super) fn get(&mut self, key: u128) -> Option<KnownSeries> {
        let young = &self.state.young;
        if let Some(known) = young.at(self.expected, key) {
            self.expected += 1;
            return Some(known);
        }
        if let Some(known) = young.at(self.strayed, key) {
            // The second guess was right, so the order has changed, or this is another sender. Continue from that
            // position.
            (self.expected, self.strayed) = (self.strayed + 1, self.expected + 1);
            return Some(known);
        }
        if let Some(position) = young.find(key) {
            // Either this series has replaced the expected one, or a new run of consecutive entries begins at
            // `position`. `expected` is the guess for the first case, and `strayed` for the second.
            self.expected += 1;
            self.strayed = position + 1;
            return young.at(position, key);
        }
        self.expected += 1;
        let known = self
            .state
            .old
            .find(key)
            .and_then(|at| self.state.old.at(at, key))?;
        self.learnt.push((key, known));
        Some(known)
    }

    /// Notes a series to be remembered.
    pub(super) fn learn(&mut self, key: u128, known: KnownSeries) {
        self.learnt.push((key, known));
    }

    /// Ends the look-ups. Returns the series that the caller has to [insert](SeriesCache::insert) now.
    pub(super) fn finish(self) -> Vec<(u128, KnownSeries)> {
        self.learnt
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(n: u64) -> u128 {
        u128::from(n.wrapping_mul(0x9e37_79b9_7f4a_7c15)) << 64 | u128::from(n)
    }

    fn known(id: u64) -> KnownSeries {
        KnownSeries { shard: 1, id }
    }

    fn get(cache: &SeriesCache, n: u64) -> Option<u64> {
        let mut look_up = cache.look_up();
        let found = look_up.get(key(n)).map(|known| known.id);
        let learnt = look_up.finish();
        cache.insert(learnt);
        found
    }

    #[test]
    fn stays_within_its_bound_and_keeps_what_is_used() {
        let cache = SeriesCache::new(1_000);
        for n in 0..100_000 {
            cache.insert([(key(n), known(n))]);
            assert_eq!(get(&cache, 7), (n >= 7).then_some(7));
            assert!(cache.len() <= 1_000);
        }
        assert_eq!(get(&cache, 50), None);
    }

    #[test]
    fn forgotten_series_count_towards_the_bound() {
        let cache = SeriesCache::new(100);
        for id in 0..1_000 {
            cache.insert([(key(1), known(id))]);
            cache.remove(key(1));
        }
        assert!(cache.state.read().young.entries.len() <= 50);
    }

    #[test]
    fn series_that_have_ended_are_forgotten_long_before_the_bound() {
        let start = Instant::now();
        let fill = |open_series: Option<u64>, pause: Duration| {
            let cache = SeriesCache::new(10_000_000);
            for round in 0..100 {
                let ids = u64::from(round) * 10_000..u64::from(round + 1) * 10_000;
                cache.insert(ids.map(|n| (key(n), known(n))));
                cache.forget_stale(start + pause * round, || open_series);
                assert_eq!(get(&cache, 7), Some(7));
            }
            cache.len()
        };
        assert!(fill(Some(10_000), Duration::ZERO) <= 140_002);
        assert!(fill(None, GENERATION_AGE_MAX) <= 160_002);
        assert_eq!(fill(Some(600_000), Duration::ZERO), 1_000_000);
        assert_eq!(fill(None, Duration::ZERO), 1_000_000);
    }

    #[test]
    fn a_new_epoch_forgets_all() {
        let cache = SeriesCache::new(1000);
        cache.enter_epoch(1);
        cache.insert([(key(1), known(1))]);
        cache.enter_epoch(1);
        assert_eq!(get(&cache, 1), Some(1));
        cache.enter_epoch(2);
        assert_eq!(get(&cache, 1), None);
    }

    #[test]
    fn whatever_the_order_each_series_is_found_as_last_put() {
        let cache = SeriesCache::new(10_000);
        cache.insert((0..1_000).map(|n| (key(n), known(n))));
        cache.remove(key(500));
        cache.insert([(key(600), known(6_000)), (key(2_000), known(2_000))]);
        let expect = |n: u64| match n {
            500 => None,
            600 => Some(6_000),
            n => Some(n),
        };
        let orders: [Vec<u64>; 4] = [
            (0..1_000).collect(),
            (0..1_000).rev().collect(),
            (0..1_000).map(|n| n * 7 % 1_000).collect(),
            (0..1_000).map(|n| if n % 20 == 3 { 2_000 } else { n }).collect(),
        ];
        for order in orders {
            let mut look_up = cache.look_up();
            for n in order {
                assert_eq!(look_up.get(key(n)).map(|k| k.id), expect(n), "{n}");
            }
        }
    }

    #[test]
    fn a_forgotten_series_can_be_learnt_again() {
        let cache = SeriesCache::new(100);
        cache.insert([(key(1), known(1))]);
        cache.remove(key(1));
        assert_eq!((get(&cache, 1), cache.len()), (None, 0));
        cache.insert([(key(1), known(2))]);
        assert_eq!(get(&cache, 1), Some(2));
    }
}
