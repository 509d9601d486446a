//! Applies the entries that move days to the archive. Nothing here reads the object store.

use std::sync::Arc;

use quorate_archive::ItemRef;
use quorate_fault::mutant;
use roaring::RoaringBitmap;

use crate::disk::archived::{day_of, window_of};
use crate::disk::tombstones::Tombstone;
use crate::entry::{Listing, PartView};
use crate::error::StorageError;
use crate::shard::{Shard, State};

/// Whether a part may write samples to days that are closed for the archive. Only a backfill without deltas may. Deltas
/// are excluded because writes don't check the archive for duplicates, so a resent delta would be added to its sum
/// again.
pub(super) fn passes_closed_days(part: &PartView<'_>) -> bool {
    part.backfill && part.deltas.is_empty()
}

impl State {
    pub(super) fn open_archive(&mut self, before_ms: i64) {
        // Ignore the entry if the shard has no removal time yet, because a meta row that lists archived days must have
        // one.
        if self.clock.removal_ms.is_some() {
            let index = self.next_index();
            let now_ms = self.clock.expiry_ms();
            Arc::make_mut(&mut self.archived).open(index, before_ms, now_ms);
        }
    }

    /// Adds to `vacant` the series whose newest sample is in one of these items, which are about to be discarded. Later
    /// writes then look that sample up instead of trusting the value in the head.
    pub(super) fn forget_newest_in(&mut self, items: &[ItemRef]) {
        let is_gone = |time_ms: i64| {
            let day = self.archived.days.get(&day_of(time_ms));
            day.is_some_and(|day| items.contains(&day.item))
        };
        for id in self.table.ids() {
            if self.table.head(id).is_some_and(|head| is_gone(head.newest_ms)) {
                // The cast is lossless, because ids fit in 32 bits (see `SERIES_MAX`).
                self.vacant.insert(id as u32);
            }
        }
    }

    pub(super) fn discard_archived(&mut self, items: &[ItemRef]) {
        let archived = Arc::make_mut(&mut self.archived);
        archived.days.retain(|_, day| !items.contains(&day.item));
        self.changes.mark_everything();
    }

    /// Records the closed days for which a part has samples. The part's floats must already be decoded into
    /// `self.columns`.
    pub(super) fn note_backfill(&mut self, part: &PartView<'_>) {
        let closed_ms = self.accepted_ms(part.tenant)..self.archived.closed_ms;
        if closed_ms.is_empty() || !passes_closed_days(part) {
            return;
        }
        let index = self.next_index();
        let histograms = part.histograms.iter().map(|row| &row.timestamp_ms);
        let times = self.columns.timestamps.iter().chain(histograms);
        let mut last = None;
        for day in times.filter(|t| closed_ms.contains(t)).map(|t| day_of(*t)) {
            if last.replace(day) != Some(day) {
                Arc::make_mut(&mut self.archived).backfilled.insert(day, index);
            }
        }
    }

    /// Forgets the archived days that have expired as a whole.
    pub(crate) fn expire_archived(&mut self) {
        while self.archived.has_expired(self.clock.watermark_ms) {
            Arc::make_mut(&mut self.archived).days.pop_first();
        }
    }
}

impl Shard {
    /// Records days as archived, and deletes their local samples as of this entry. That way, the outcome of later
    /// entries doesn't depend on when a replica drops its blocks. Invalid listings are skipped.
    pub(super) fn apply_listings(&self, state: &mut State, listings: &[Listing]) -> Result<(), StorageError> {
        let index = state.next_index();
        let durable_index = state.durable_position().map_or(0, |position| position.index);
        // The windows to delete. Consecutive days are merged into one window, and its flag says whether memory may have
        // samples in it.
        let mut windows: Vec<(i64, i64, bool)> = Vec::new();
        for listing in listings {
            if !state.archived.is_used() || !Arc::make_mut(&mut state.archived).list(index, listing) {
                continue;
            }
            let (start_ms, end_ms) = window_of(listing.day);
            let in_memory = durable_index < listing.as_of;
            match windows
                .last_mut()
                .filter(|last| last.1.saturating_add(1) == start_ms)
            {
                Some(last) => *last = (last.0, end_ms, last.2 || in_memory),
                None => windows.push((start_ms, end_ms, in_memory)),
            }
        }
        for (start_ms, end_ms, in_memory) in windows {
            let tombstone =
                Tombstone::of_all_series(state.table.next_id(), (start_ms, end_ms), state.next_block);
            if in_memory && !mutant!("delta_reads_closed_day") {
                let ids = state.table.ids().map(|id| id as u32);
                let ids = state
                    .table
                    .living_in(RoaringBitmap::from_iter(ids), (start_ms, end_ms));
                for id in ids {
                    self.remove_from_head(state, id.into(), (start_ms, end_ms))?;
                }
                self.remove_from_frozen(state, &tombstone.series, (start_ms, end_ms))?;
            }
            Arc::make_mut(&mut state.tombstones).add(tombstone);
        }
        Ok(())
    }
}
