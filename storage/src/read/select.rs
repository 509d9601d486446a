//! Selecting series.
//!
//! A selection locks the shard only while it finds the series in memory and copies their open chunks. Index blocks and
//! flushed samples are read later, without the lock.

use quorate_series::{Labels, Matcher, Needs, STALE_NAN_BITS, SampleColumns};
use roaring::RoaringBitmap;

use crate::error::StorageError;
use crate::index::label_order::Reduced;
use crate::index::pairs::Pairs;
use crate::read::held::{Held, View, hold, newest};
use crate::read::starts::{self, hidden_start_labels};
use crate::shard::{Shard, State};

/// The number of series whose open chunks are prefetched together.
const PREFETCH_SERIES: usize = 32;

/// Bounds of one selection.
#[derive(Clone, Copy, Debug)]
pub struct SelectLimits {
    /// The maximum number of series that may match.
    pub max_series: u64,
    /// The maximum size of the unflushed chunks that are copied.
    pub max_head_bytes: u64,
    /// Whether the rows that the selection reads may go into the block cache.
    pub fills_block_cache: bool,
}

impl Default for SelectLimits {
    fn default() -> Self {
        Self {
            max_series: 1_000_000,
            max_head_bytes: 1 << 30,
            fills_block_cache: true,
        }
    }
}

impl SelectLimits {
    pub(super) fn check_series(&self, series: u64) -> Result<(), StorageError> {
        check("series", series, self.max_series)
    }

    pub(super) fn check_bytes(&self, bytes: u64) -> Result<(), StorageError> {
        check("bytes of recent samples", bytes, self.max_head_bytes)
    }
}

fn check(what: &'static str, count: u64, max: u64) -> Result<(), StorageError> {
    if count > max {
        return Err(StorageError::TooMuch { what, max });
    }
    Ok(())
}

/// A series that matched, with a view of its samples that later writes do not change.
#[derive(Clone, Debug)]
pub struct SelectedSeries {
    /// The series' labels.
    pub labels: Labels,
    pub(super) held: Held,
}

impl SelectedSeries {
    /// Replaces the content of `out` by the samples in the selection's window, in time order, with their exact bits.
    pub fn samples(&self, out: &mut SampleColumns) -> Result<(), StorageError> {
        out.clear();
        self.held.samples(out)
    }

    /// Returns the number of series that this value represents, which is more than one only with [`Needs::count_only`].
    pub fn stands_for(&self) -> u32 {
        match self.held {
            Held::Newest(_, series) => series,
            _ => 1,
        }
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
        let start_ms = start_ms.max(state.watermark_ms(tenant));
        let window_ms = (start_ms, end_ms);
        let ids = Self::resolve(&state, tenant, matchers, window_ms);
        let on_disk = self
            .disk_index(&state.flushed)
            .index_blocks(tenant, window_ms)
            .next()
            .is_some();
        let wants_starts = !needs.without_starts && needs.labels.is_none();
        let any_starts = wants_starts && state.table.index_of(tenant).is_some_and(starts::any);
        // A hidden series with start timestamps may have ended before the series that it belongs to. Only
        // `begin_joined` finds it then, so take that path if any ended series reaches into the window.
        let starts_ended = any_starts && state.table.ended_ms() >= Some(start_ms);
        if on_disk || starts_ended || !ids.is_disjoint(state.table.ended()) {
            let view = View::new(self, &state, window_ms, limits.fills_block_cache);
            let begun = Self::begin_joined(&state, (tenant, matchers), (&ids, view), needs, limits)?;
            drop(state);
            return self.finish_joined(begun, tenant, needs);
        }
        limits.check_series(ids.len())?;
        let table = &state.table;
        let Some(index) = table.index_of(tenant).filter(|_| !ids.is_empty()) else {
            return Ok(Vec::new());
        };
        let view = View::new(self, &state, window_ms, limits.fills_block_cache);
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
        for (at, id) in ids.iter().copied().enumerate() {
            if !needs.newest_only && at.is_multiple_of(PREFETCH_SERIES) {
                table.prefetch_chunks(&ids[at..ids.len().min(at + PREFETCH_SERIES)], start_ms);
            }
            let labels = match &mut reduced {
                Some(reduced) => reduced.labels(index.pairs(), pairs_of(id)).1.clone(),
                None => index.labels(pairs_of(id)),
            };
            let mut held = take(id);
            if any_starts
                && let Some(hidden_series) = table.find(tenant, hidden_start_labels(&labels).as_bytes())
            {
                // The cast is lossless, because ids fit in 32 bits (see `SERIES_MAX`).
                held = Held::WithStarts(Box::new([held, take(hidden_series as u32)]));
            }
            bytes += held.copied_bytes();
            limits.check_bytes(bytes)?;
            selected.push(SelectedSeries { labels, held });
        }
        Ok(selected)
    }

    /// The series in memory that pass all matchers and may have samples in the inclusive window.
    pub(super) fn resolve(
        state: &State,
        tenant: &str,
        matchers: &[Matcher],
        window_ms: (i64, i64),
    ) -> RoaringBitmap {
        let ids = Self::resolve_by_spans(state, tenant, matchers, window_ms);
        state.table.living_in(ids, window_ms)
    }

    /// Like `resolve`, but checks only the activity spans that the window touches. So it also returns series whose
    /// samples in those spans all lie before or after the window.
    pub(super) fn resolve_by_spans(
        state: &State,
        tenant: &str,
        matchers: &[Matcher],
        (start_ms, end_ms): (i64, i64),
    ) -> RoaringBitmap {
        let table = &state.table;
        let Some(index) = table.index_of(tenant).filter(|index| !index.rules_out(matchers)) else {
            return RoaringBitmap::new();
        };
        let active = state.activity.within(start_ms, end_ms);
        let mut ids = index.resolve(matchers, Some(&*active), |id| table.pairs_of(u64::from(id)));
        starts::leave_out(index, matchers, &mut ids);
        ids
    }
}

/// Counts series without reading their samples. `counted`, which must be empty, gets one element with a count for each
/// distinct label set that `reduced` produces. Returns the series that can't be counted this way, because `newest` has
/// no sample for them or that sample is a stale marker. Their samples have to be read instead.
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
