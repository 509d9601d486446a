//! Which days of a shard are in the archive. All of this state follows from the log, so it is the same on all replicas.
//!
//! Archiving takes two log entries. The *opening entry* starts the archiving, and *closes* days: a closed day accepts
//! only backfill. A later entry has a *listing* for each day, which replaces the shard's whole content for that day by
//! an item of the archive. So a listing is invalid if the day has received backfill since the listing was prepared.

use std::collections::BTreeMap;

use quorate_archive::ItemRef;
use quorate_fault::mutant;
use quorate_series::varint::{Reader, put_i64, put_u64};

use crate::disk::block::{BUCKET_MS, Block, Level};
use crate::disk::tombstones::{Tombstone, Tombstones};
use crate::entry::{ArchivedDay, Listing};

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Archived {
    /// The start of the first day that is not closed.
    pub(crate) closed_ms: i64,
    /// The index of the last opening entry, or of a later entry that reopened days by setting the clock back. Listings
    /// that were prepared before it are invalid.
    pub(crate) opened: u64,
    /// For each closed day, the index of the last entry since `opened` that wrote backfill to the day.
    pub(crate) backfilled: BTreeMap<i64, u64>,
    pub(crate) days: BTreeMap<i64, ArchivedDay>,
    /// The deletions in the archived days. Here a tombstone's `before` is a log index instead of a block number, and is
    /// compared with a day's `as_of`.
    pub(crate) tombstones: Tombstones,
}

impl Default for Archived {
    fn default() -> Self {
        Self {
            closed_ms: i64::MIN,
            opened: 0,
            backfilled: BTreeMap::new(),
            days: BTreeMap::new(),
            tombstones: Tombstones::default(),
        }
    }
}

pub(crate) fn day_of(time_ms: i64) -> i64 {
    time_ms.div_euclid(BUCKET_MS)
}

/// The first and the last time of a day.
pub(crate) fn window_of(day: i64) -> (i64, i64) {
    let start_ms = day.saturating_mul(BUCKET_MS);
    (start_ms, start_ms.saturating_add(BUCKET_MS - 1))
}

/// Returns a block without rows whose time range is `min_ms` to `max_ms`. It serves to check tombstones against that
/// range.
pub(crate) fn spanning(number: u64, (min_ms, max_ms): (i64, i64)) -> Block {
    Block {
        min_ms,
        max_ms,
        ..Block::empty(number, Level::Bucket)
    }
}

/// Describes an archived day as a `Block`, for code that reads blocks.
pub(crate) fn block_of(day: &ArchivedDay) -> Block {
    Block {
        samples: day.samples,
        histogram_row_groups: day.histogram_row_groups,
        ..spanning(day.as_of, (day.min_ms, day.max_ms))
    }
}

/// Returns the latest allowed value of `Archived::closed_ms`. A day stays open for one more day after its end, even if
/// an opening entry asks to close it.
fn latest_closed_ms(now_ms: i64) -> i64 {
    window_of(day_of(now_ms).saturating_sub(1)).0
}

impl Archived {
    /// Whether the shard has ever closed a day.
    pub(crate) fn is_used(&self) -> bool {
        self.opened > 0
    }

    /// Returns the end of the latest archived day.
    pub(crate) fn until_ms(&self) -> Option<i64> {
        let (day, _) = self.days.last_key_value()?;
        Some(window_of(*day).1.saturating_add(1))
    }

    /// The days that may have samples in an inclusive window, ascending.
    pub(crate) fn within(&self, (start_ms, end_ms): (i64, i64)) -> impl Iterator<Item = &ArchivedDay> {
        let later = self.days.range(day_of(start_ms)..).map(|(_, day)| day);
        later
            .take_while(move |day| day.min_ms <= end_ms)
            .filter(move |day| day.max_ms >= start_ms)
    }

    pub(crate) fn item_of(&self, day: i64) -> Option<ItemRef> {
        self.days.get(&day).map(|listed| listed.item)
    }

    /// Applies the opening entry with this index, which closes the days that have ended by `before_ms`. `now_ms` is the
    /// current time as retention sees it (`Clock::expiry_ms`), and limits which days may be closed.
    pub(crate) fn open(&mut self, index: u64, before_ms: i64, now_ms: i64) {
        let wanted_ms = window_of(day_of(before_ms)).0.min(latest_closed_ms(now_ms));
        self.closed_ms = self.closed_ms.max(wanted_ms);
        self.void_listings(index);
    }

    /// Reopens the days that were closed only because the clock was ahead, after the clock was set back to `now_ms`.
    /// Otherwise samples with the present time would be refused.
    pub(crate) fn set_back(&mut self, index: u64, now_ms: i64) {
        if self.closed_ms > latest_closed_ms(now_ms) {
            self.closed_ms = latest_closed_ms(now_ms);
            self.void_listings(index);
        }
    }

    fn void_listings(&mut self, index: u64) {
        self.opened = index;
        self.backfilled.clear();
        self.tombstones = self.tombstones_of_days();
    }

    /// The tombstones that may hide samples of the listed days.
    pub(crate) fn tombstones_of_days(&self) -> Tombstones {
        let mut needed = self.tombstones.clone();
        needed.prune(&Vec::from_iter(self.days.values().map(block_of)));
        needed
    }

    /// Whether a deletion that starts at `start_ms` can affect a listed day, or a day that may be listed before the
    /// next opening entry.
    pub(crate) fn is_reached_from(&self, start_ms: i64) -> bool {
        start_ms < self.closed_ms || Some(start_ms) < self.until_ms()
    }

    /// Records a deletion. `index` is the index of the deletion's entry.
    pub(crate) fn delete(&mut self, index: u64, tombstone: &Tombstone) {
        let before = if mutant!("old_tombstone_masks_archive") {
            u64::MAX
        } else {
            index
        };
        self.tombstones.add(Tombstone {
            before,
            ..tombstone.clone()
        });
    }

    /// Applies a listing if it is valid, and returns whether it was. `index` is the index of the listing's entry.
    pub(crate) fn list(&mut self, index: u64, listing: &Listing) -> bool {
        let is_unchanged = self
            .backfilled
            .get(&listing.day)
            .is_none_or(|at| *at <= listing.as_of)
            || mutant!("backfill_passes_close");
        let is_valid = (self.opened..index).contains(&listing.as_of)
            && is_unchanged
            && window_of(listing.day).1 < self.closed_ms
            && self.item_of(listing.day) == listing.replaces;
        if is_valid {
            let as_of = if mutant!("deletion_lost_during_rewrite") {
                index
            } else {
                listing.as_of
            };
            match listing.content {
                Some(content) => self.days.insert(listing.day, ArchivedDay { as_of, ..content }),
                None => self.days.remove(&listing.day),
            };
        }
        is_valid
    }

    /// Whether all samples of the first archived day lie before the watermark.
    pub(crate) fn has_expired(&self, watermark_ms: i64) -> bool {
        self.days
            .first_key_value()
            .is_some_and(|(_, day)| day.max_ms < watermark_ms)
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_i64(out, self.closed_ms);
        put_u64(out, self.opened);
        put_u64(out, self.backfilled.len() as u64);
        for (day, index) in &self.backfilled {
            put_i64(out, *day);
            put_u64(out, *index);
        }
        put_u64(out, self.days.len() as u64);
        self.days.values().for_each(|day| day.encode(out));
        self.tombstones.encode(out);
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let mut archived = Self {
            closed_ms: reader.varint_i64()?,
            opened: reader.varint().filter(|opened| *opened > 0)?,
            ..Self::default()
        };
        for _ in 0..reader.varint_usize().filter(|n| *n <= reader.remaining())? {
            archived.backfilled.insert(reader.varint_i64()?, reader.varint()?);
        }
        for _ in 0..reader.varint_usize().filter(|n| *n <= reader.remaining())? {
            let day = ArchivedDay::decode(reader)?;
            archived.days.insert(day_of(day.min_ms), day);
        }
        archived.tombstones = Tombstones::decode(reader)?;
        Some(archived)
    }
}
